"""The command line."""

import argparse
import math
import os
import re
import signal
import sys
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path
from typing import NoReturn

from . import attributions, journal, measurements, pool, report, source
from .errors import FAILURE, USAGE, UsageError
from .job import Job
from .machine import Machine, cores, create_work_directory
from .measurements import sample
from .outcome import Entry
from .results import Measurement, Results
from .schedule import Capacity, Estimates, is_ready, remaining

REGRESSED, INCOMPLETE = 1, 2
DESCRIPTION = """Runs the jobs that results/journal.jsonl lacks for one commit, in a worktree of
that commit, and writes the figures of each complete measurement to the documents. Repeat the
command to resume."""
EXIT_CODES = """Exits with 0 if the measurements are complete, 1 if the sample shows a regression,
2 if work remains, 64 for invalid input, and 70 if a job has ended with an error."""
JOURNAL = "journal.jsonl"


class Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        raise UsageError(f"{message}; see --help")


def duration(text: str) -> float:
    if not re.fullmatch(r"[0-9]{1,9}[smh]", text):
        raise argparse.ArgumentTypeError(f"expected a time such as 90s, 170m or 2h, got {text}")
    return int(text[:-1]) * {"s": 1, "m": 60, "h": 3600}[text[-1]]


def parse(arguments: Sequence[str]) -> argparse.Namespace:
    parser = Parser(prog="results/measure.py", description=DESCRIPTION, epilog=EXIT_CODES)
    add, mode = parser.add_argument, parser.add_mutually_exclusive_group().add_argument
    add("names", nargs="*", metavar="MEASUREMENT", help="by default, all that --list shows")
    add("--commit", metavar="REVISION", help="by default, the last that the journal has, or HEAD")
    mode("--sample", action="store_true", help="compare HEAD with the journal, in about 30 minutes")
    mode("--list", action="store_true", help="only list the remaining work and its CPU time")
    mode("--write", action="store_true", help="only write the documents")
    add(
        "--keep",
        action="append",
        default=[],
        metavar="REVISION",
        help="with --write or --list: take a series that --commit lacks from this commit",
    )
    add("--time", type=duration, default=math.inf, help="stop within this time, such as 170m")
    add("--jobs", type=int, default=4, metavar="N", help="run at most N jobs at a time; default 4")
    add("--only", default="*", metavar="GLOB", help="run only such jobs, as in 'default/etcd/*'")
    add("--repeat-errors", action="store_true", help="run jobs again that ended with an error")
    add("--scratch", type=Path, metavar="DIR", help="use a journal in DIR, and print the figures")
    add("--ordeal", type=Path, metavar="FILE", help="with --scratch: do not build, but use FILE")
    options = parser.parse_args(arguments)
    if options.jobs < 1:
        parser.error(f"--jobs must be at least 1, got {options.jobs}")
    if options.ordeal and not options.scratch:
        parser.error(f"{options.ordeal} may not match the commit, so --ordeal needs --scratch")
    if options.keep and not (options.write or options.list):
        parser.error("--keep runs no jobs, so it needs --write or --list")
    if options.sample and options.names:
        parser.error(f"--sample has its own jobs, so omit {options.names[0]}")
    return options


def select(known: Sequence[Measurement], names: Sequence[str]) -> list[Measurement]:
    by_name = {it.name: it for it in known}
    if unknown := [name for name in names if name not in by_name]:
        raise UsageError(f"unknown measurement {unknown[0]}; expected one of: {', '.join(by_name)}")
    return [by_name[name] for name in names] or [it for it in known if not it.is_optional]


@dataclass(frozen=True)
class Invocation:
    options: argparse.Namespace
    selected: Sequence[Measurement]
    causes: Mapping[str, str]
    machine: Machine
    journal: Path
    # The commits of --keep.
    kept: Sequence[str]

    def results(self, entries: Sequence[Entry]) -> Results:
        return Results(self.machine.source.commit, entries, self.causes, self.kept)

    def wanted(self, entries: Sequence[Entry]) -> list[Job]:
        """Returns the jobs that the options select, and that wait for no other job."""
        results = self.results(entries)
        return [
            job
            for job in remaining(self.selected, results)
            if fnmatchcase(job.name, self.options.only)
            and is_ready(job, results)
            and (self.options.repeat_errors or job.key not in results.errors)
        ]

    def measure(self) -> int:
        """Executes jobs. Returns the signal that stopped them, or 0."""
        machine, deadline = self.machine, time.monotonic() + self.options.time
        jobs = (job for it in self.selected for job in it.jobs(self.results([])))
        only = self.options.only
        if only != "*" and not any(fnmatchcase(job.name, only) for job in jobs):
            raise UsageError(f"no job matches --only {only}; their names are like default/etcd/201")
        with closing(journal.Journal(self.journal)) as opened:

            def ready() -> list[Job]:
                return [job for job in self.wanted(opened.entries) if not machine.obstacle(job)]

            obstacles = Counter(filter(None, map(machine.obstacle, self.wanted(opened.entries))))
            for obstacle, count in obstacles.items():
                print(f"skipping {count} jobs: {obstacle}")
            if not ready():
                return 0
            machine.prepare(self.options.ordeal or machine.source.build())
            capacity = Capacity(self.options.jobs, cores())
            return pool.work(ready, machine, opened, capacity, deadline)

    def publish(self) -> int:
        """Writes or prints the complete measurements, and describes the others."""
        results, code, blocks = self.results(journal.read(self.journal)), 0, []
        for measurement in self.selected:
            if gaps := report.gaps(measurement, results):
                code = INCOMPLETE
                print(f"{measurement.name} is incomplete, so its figures are unchanged:")
                print("".join(f"  {gap}\n" for gap in gaps), end="")
            else:
                print(f"{measurement.name} is complete")
                blocks += [*measurement.blocks(results)]
        if self.options.scratch:
            print("".join(f"{block.text}\n" for block in blocks), end="")
        else:
            report.write(self.machine.root, blocks)
        print(f"kept runs and the output of errors: {self.machine.work}")
        has_error = any(job.key in results.errors for job in remaining(self.selected, results))
        return FAILURE if has_error else code

    def compare(self, published: Sequence[Entry]) -> int:
        """Prints each case of the sample next to its newest result in `published`."""
        results = self.results(journal.read(self.journal))
        # The order of the journal's lines is not that of their commits.
        commits = list(dict.fromkeys(entry.commit for entry in reversed(published)))
        commits = source.newest_first(self.machine.root, commits)
        cases = sample.cases(results, [Results(commit, published, {}) for commit in commits])
        print(f"{sample.comparison(cases, results.commit)}\n")

        code = self.publish()
        if unmatched := [case.name for case in cases if not case.baseline]:
            print(f"not compared, because the journal has no baseline: {', '.join(unmatched)}")
        if worse := [case.name for case in cases if case.is_worse]:
            print(f"worse than the baseline: {', '.join(worse)}")
        return REGRESSED if worse else code


def execute(root: Path, options: argparse.Namespace) -> int:
    directory = options.scratch.resolve() if options.scratch else root / "results"
    # A sample is no figure, so it stays out of the journal that git tracks.
    work = directory / "campaigns" / ("sample" if options.sample else "measure")
    path = (work if options.sample else directory) / JOURNAL
    entries = journal.read(path)
    resumed = entries[-1].commit if entries and not options.sample else "HEAD"
    commit = source.resolve(root, options.commit or resumed)
    kept = [source.resolve(root, revision) for revision in options.keep]
    create_work_directory(work)
    machine = Machine(root, work, source.Source.check_out(root, commit, work))
    known, causes = measurements.load(root, machine.source.worktree)
    selected = [sample.measurement()] if options.sample else select(known, options.names)
    invocation = Invocation(options, selected, attributions.load(root, causes), machine, path, kept)
    print(f"commit {commit}, in {machine.source.worktree}", flush=True)
    if options.list:
        print(report.listing(selected, invocation.results(entries), Estimates(entries)))
        return 0
    if not options.write and (number := invocation.measure()):
        print("interrupted; repeat the command to resume", file=sys.stderr)
        return 128 + number
    if options.sample:
        return invocation.compare(journal.read(root / "results" / JOURNAL))
    return invocation.publish()


def main(root: Path, arguments: Sequence[str]) -> int:
    try:
        return execute(root, parse(arguments))
    except KeyboardInterrupt:
        return 128 + signal.SIGINT
    except BrokenPipeError:
        # Python would fail again when it flushes the closed pipe at exit.
        os._exit(128 + signal.SIGPIPE)
    except (UsageError, OSError) as error:
        print(f"measure.py: {error}", file=sys.stderr)
        return USAGE if isinstance(error, UsageError) else FAILURE
