#!/usr/bin/env python3
"""Reproduces the published findings in published.toml, and writes their table to README.md.

Run `install` first. After an interruption, repeat the command to resume. No run is retried.
"""

from __future__ import annotations

import argparse
import hashlib
import json
import os
import re
import shlex
import shutil
import signal
import statistics
import subprocess
import sys
import time
import tomllib
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NoReturn

HERE = Path(__file__).resolve().parent
REPOSITORY = HERE.parent.parent
SYSTEMS = Path(os.environ.get("ORDEAL_SYSTEMS", HERE.parent / "systems"))
START, END = "<!-- published -->\n", "<!-- /published -->\n"
AXES = ("consistency", "durability", "progress", "assertions")
VALID, VIOLATIONS, UNDECIDED = 0, (1, 3), 2


@dataclass(frozen=True)
class Finding:
    """A `[[finding]]` of published.toml, which documents the keys."""

    name: str
    system: str
    title: str
    source: str
    kind: str
    command: str
    expect: str
    uses: str = ""
    cores: float = 0.5
    scripted: bool = False
    control: dict[str, str] = field(default_factory=dict)

    @property
    def plans(self) -> list[Path]:
        return [REPOSITORY / word for word in shlex.split(self.command) if word.endswith(".toml")]


@dataclass(frozen=True)
class Run:
    finding: Finding
    is_control: bool
    seed: int

    @property
    def uses(self) -> str:
        changes = self.finding.control if self.is_control else {}
        return changes.get("uses", self.finding.uses)

    @property
    def command(self) -> list[str]:
        changes = self.finding.control if self.is_control else {}
        command = self.finding.command.replace(changes.get("replace", ""), changes.get("with", ""))
        return [*shlex.split(command), "--seed", str(self.seed)]

    @property
    def key(self) -> str:
        """Identifies the run in the journal, so that an edited command or plan is run again."""
        digests = [hashlib.sha256(it.read_bytes()).hexdigest()[:12] for it in self.finding.plans]
        return shlex.join([self.uses, *self.command, *digests])


def reject(message: str) -> NoReturn:
    """Exits with ordeal's code for invalid arguments."""
    print(f"reproduce.py: {message}", file=sys.stderr)
    sys.exit(64)


class Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        """Replaces argparse's exit code 2, which means "undecided" in ordeal."""
        reject(f"{message}; see --help")


def environment(uses: str) -> dict[str, str]:
    """Returns an environment that prefers the installed version `uses` to Debian's."""
    directories = [SYSTEMS / name for name in ("drivers", uses) if name]
    for directory in directories:
        if not (directory / "installed").exists():
            reject(f"{directory} is not installed; run {HERE / 'install'}")
    path = [str(directory / "bin") for directory in directories]
    result = {**os.environ, "PATH": os.pathsep.join([*path, "/usr/bin", os.environ["PATH"]])}
    if uses.startswith("zookeeper"):
        result["ZOOKEEPER_JARS"] = str(SYSTEMS / uses / "usr/share/java")
    return result


def anomalies(verdict: dict[str, Any]) -> list[str]:
    """Describes each violation in a verdict as `AXIS KIND: MESSAGE`."""
    return [
        f"{axis} {anomaly['kind']}: {anomaly['message']}"
        for axis in AXES
        for finding in verdict.get(axis, {}).get("findings", [])
        if finding["validity"] == "invalid"
        for anomaly in finding["anomalies"]
    ]


class Journal:
    """The outcomes of the finished runs, one JSON object per line."""

    def __init__(self, path: Path) -> None:
        self.path = path
        lines = path.read_text().splitlines(keepends=True) if path.exists() else []
        # An interrupted write leaves a partial last line.
        complete = [line for line in lines if line.endswith("\n")]
        if complete != lines:
            os.truncate(path, len("".join(complete).encode()))
        self.outcomes: dict[str, Any] = {}
        for number, line in enumerate(complete, 1):
            match json.loads(line):
                case {"key": str(key), "exit": int(), "seconds": float(), "found": list()} as it:
                    self.outcomes[key] = it
                case _:
                    raise ValueError(f"line {number} of {path.name} is not the outcome of a run")

    def add(self, outcome: dict[str, Any]) -> None:
        with self.path.open("a") as file:
            file.write(json.dumps(outcome) + "\n")
        self.outcomes[outcome["key"]] = outcome


def start(run: Run, ordeal: str, directory: Path) -> subprocess.Popen[bytes]:
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir()
    with (directory / "output.txt").open("w") as output:
        return subprocess.Popen(
            [ordeal, *run.command, "--results", directory],
            cwd=REPOSITORY,
            env=environment(run.uses),
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
        )


def record(run: Run, code: int, seconds: float, directory: Path, journal: Journal) -> bool:
    """Adds a finished run to the journal. Returns false if it has no verdict."""
    print(f"{directory.name}: exit {code} after {seconds:.0f} s", flush=True)
    if code not in (VALID, *VIOLATIONS, UNDECIDED):
        return False
    latest = directory / "runs/latest"
    found = anomalies(json.loads((latest / "verdict.json").read_text()))
    # One message for each kind keeps the journal small.
    kinds = {text.split(":")[0]: text for text in reversed(found)}
    journal.add({"key": run.key, "exit": code, "seconds": seconds, "found": [*kinds.values()]})
    for data in latest.glob("nodes/*/data"):
        shutil.rmtree(data)
    return True


def execute(runs: list[Run], ordeal: str, cores: float, journal: Journal) -> list[Path]:
    """Executes as many runs at a time as fit on `cores`. Returns those without a verdict."""
    active: dict[subprocess.Popen[bytes], tuple[Run, Path, float]] = {}
    failed = []
    try:
        while runs or active:
            used = sum(run.finding.cores for run, _, _ in active.values())
            if runs and (not active or used + runs[0].finding.cores <= cores):
                run = runs.pop(0)
                name = f"{run.finding.name}{'-control' * run.is_control}-{run.seed}"
                directory = journal.path.with_name(name)
                active[start(run, ordeal, directory)] = run, directory, time.monotonic()
            time.sleep(0.2)
            for process in [process for process in active if process.poll() is not None]:
                run, directory, started = active.pop(process)
                seconds = time.monotonic() - started
                if not record(run, process.returncode, seconds, directory, journal):
                    failed.append(directory)
    finally:
        for process in active:
            process.kill()  # The kernel removes everything that a run has created.
            process.wait()
    return failed


def row(finding: Finding, runs: list[Any], controls: list[Any]) -> tuple[str, bool]:
    """Returns a finding's line of the table, and whether it counts as reproduced."""
    hits = [run for run in runs if any(re.search(finding.expect, it) for it in run["found"])]
    median = statistics.median(run["seconds"] for run in hits) if hits else None
    flagged = sum(run["exit"] in VIOLATIONS for run in controls)
    undecided = sum(run["exit"] == UNDECIDED for run in controls)
    control = "none"
    if finding.control:
        control = f"{finding.control['title']}: {flagged} of {len(controls)} flagged"
        control += f", {undecided} undecided" if undecided else ""
    is_frequent = len(runs) >= 10 and len(hits) >= 0.7 * len(runs)
    is_controlled = not finding.control or (len(controls) == len(runs) and not flagged)
    is_reproduced = is_frequent and median is not None and median < 120 and is_controlled
    cells = [
        finding.system,
        f"[{finding.title}]({finding.source})",
        finding.kind,
        f"`ordeal {finding.command}`" + " (scripted)" * finding.scripted,
        f"{len(hits)} of {len(runs)}" + ("" if is_reproduced else ", not counted"),
        "–" if median is None else f"{median:.0f} s",
        control,
    ]
    return f"| {' | '.join(cells)} |", is_reproduced


def table(findings: list[Finding], seeds: range, journal: Journal) -> str:
    lines = ["| system | finding | kind | command | seeds | median | control |", "|---" * 7 + "|"]
    reproduced = []
    for finding in findings:
        runs, controls = (
            [
                journal.outcomes[run.key]
                for seed in seeds
                if (run := Run(finding, is_control, seed)).key in journal.outcomes
            ]
            for is_control in (False, True)
        )
        line, is_reproduced = row(finding, runs, controls if finding.control else [])
        lines.append(line)
        reproduced += [finding] * is_reproduced
    bugs = sum(finding.kind == "bug" for finding in reproduced)
    systems = {finding.system.split()[0] for finding in reproduced}
    headline = (
        f"**{len(reproduced)} published findings in {len(systems)} systems are reproduced: "
        f"{bugs} bugs, and {len(reproduced) - bugs} cases of documented behavior.**"
    )
    return "\n".join([headline, "", *lines, ""])


def main() -> int:
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    cores = len(os.sched_getaffinity(0))
    parser = Parser(description=__doc__)
    parser.add_argument("names", nargs="*", help="run only these findings")
    parser.add_argument("--seeds", type=int, default=10, help="seeds per finding and control")
    parser.add_argument("--cores", type=float, default=cores, help="CPU cores to fill with runs")
    parser.add_argument("--only", choices=["findings", "controls", "table"])
    parser.add_argument("--results", type=Path, default=HERE.parent / "campaigns/published")
    arguments = parser.parse_args()
    entries = tomllib.loads((HERE / "published.toml").read_text())["finding"]
    findings = [Finding(**entry) for entry in entries]
    if missing := [plan for finding in findings for plan in finding.plans if not plan.is_file()]:
        reject(f"the plan {missing[0]} does not exist; restore it, or correct published.toml")
    known = [finding.name for finding in findings]
    if unknown := set(arguments.names) - set(known):
        reject(f"unknown finding {min(unknown)}; expected one of: {', '.join(known)}")
    ordeal = shutil.which("ordeal")
    if ordeal is None:
        reject("ordeal is not in PATH; run `cargo install --locked --path harness`")
    if arguments.seeds < 1:
        reject(f"--seeds must be at least 1, got {arguments.seeds}")
    if not arguments.cores > 0:
        reject(f"--cores must be a positive number, got {arguments.cores}")

    seeds = range(1, arguments.seeds + 1)
    kinds = {None: [False, True], "findings": [False], "controls": [True], "table": []}
    runs = [
        Run(finding, is_control, seed)
        for seed in seeds
        for finding in findings
        for is_control in kinds[arguments.only]
        if finding.name in (arguments.names or known) and (finding.control or not is_control)
    ]
    for run in runs:
        environment(run.uses)  # Reports a missing version before anything is written.
    try:
        arguments.results.mkdir(parents=True, exist_ok=True)
        journal = Journal(arguments.results.resolve() / "journal.jsonl")
    except (OSError, ValueError) as error:
        reject(f"cannot use --results {arguments.results}: {error}; choose another directory")
    pending = [run for run in runs if run.key not in journal.outcomes]
    failed = execute(pending, os.path.abspath(ordeal), arguments.cores, journal)
    text = table(findings, seeds, journal)
    print(text, flush=True)
    for directory in failed:
        print(f"no verdict; see {directory / 'output.txt'}", file=sys.stderr)
    # A partial table must not replace the recorded one.
    if (
        all(
            Run(finding, is_control, seed).key in journal.outcomes
            for finding in findings
            for is_control in (False, True)
            for seed in {*seeds, *range(1, 11)}
        )
        and len(seeds) >= 10
    ):
        readme = HERE / "README.md"
        before, _, rest = readme.read_text().partition(START)
        readme.write_text(before + START + text + END + rest.partition(END)[2])
    return 70 if failed else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
    except BrokenPipeError:
        # Python would fail again when it flushes the closed pipe at exit.
        os._exit(128 + signal.SIGPIPE)
