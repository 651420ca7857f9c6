"""Tests the whole program with a mock of ordeal."""

import contextlib
import io
import json
import os
import select
import signal
import subprocess
import sys
import time
import tomllib
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from unittest import mock

from .. import journal, procedures, source
from ..command import main
from ..markdown import FINDINGS, LIBRARIES
from ..measurements import sample
from ..outcome import Entry
from ..shell import Completed, Shell
from .fixture import Repository

GALERA = "published --only published/galera-crash/[123]"
TARGET = 'protocol_events = true\ncommand = ["kv"]\n\n[client]\ncommand = ["client"]\n'
# The mock of ordeal numbers its calls, so the two runs of a pair must come in a fixed order.
IN_TURN = mock.patch.object(procedures, "ThreadPoolExecutor", partial(ThreadPoolExecutor, 1))


class Command(Repository):
    def setUp(self) -> None:
        super().setUp()
        for name in ("drivers", "paxlib-1.0", "paxlib-1.1"):
            self.write(f"results/systems/{name}/installed", "")
        self.enterContext(mock.patch.dict(os.environ, self.environment, clear=True))

    def call(self, arguments: str, *script: object) -> tuple[int, list[str]]:
        """Returns the exit code, and the arguments of each run. Sets `self.output`."""
        self.prepare(*script)
        output = io.StringIO()
        with contextlib.redirect_stdout(output), contextlib.redirect_stderr(output):
            code = main(self.root, ["--jobs", "1", *arguments.split()])
        self.output = output.getvalue()
        return code, (self.mock / "calls").read_text().splitlines()

    def prepare(self, *script: object) -> None:
        (self.mock / "script").write_text("".join(f"{line}\n" for line in script))
        (self.mock / "calls").write_text("")

    def entries(self) -> list[Entry]:
        return journal.read(self.root / "results/journal.jsonl")

    def set_verdict(self, run: int, events: int, operations: int = 100, violated: str = "") -> None:
        """Gives a run of the next call a verdict that has at most the axis `trace`."""
        finding = {
            "validity": "invalid" if violated else "valid",
            "anomalies": [{"kind": violated, "message": "n1 did: this"}] if violated else [],
            "statistics": {"lines": events},
        }
        verdict = {"operations": {"ok": operations, "fail": 0, "info": 0}, "timing": {"main_ms": 1}}
        trace = {"trace": {"findings": [finding]}} if events else {}
        (self.mock / f"verdict-{run}").write_text(json.dumps(verdict | trace))

    def test_violated_invariant_alone_finds_a_defect(self) -> None:
        self.set_verdict(2, events=7, violated="term_fell")
        _, calls = self.call("events-defects --only events-defect/no_jitter/*", 0, 1)

        self.assertEqual(len(calls), 2)
        self.assertEqual(self.entries()[-1].outcome.kinds, ["trace term_fell"])
        plan = tomllib.loads((self.mock / "plan.toml").read_text())
        self.assertEqual((plan["defects"], plan["node_flags"]), (["no_jitter"], ["--redeliver"]))

    def test_control_is_valid_only_with_events(self) -> None:
        self.set_verdict(1, events=7)
        self.set_verdict(2, events=0)
        self.set_verdict(3, events=0)
        _, calls = self.call("events-controls --only events-control/*/[123]", 0, 0, 2)

        self.assertIn("systems/paxlib-1.1 --option fast=off --seed 1", calls[0])
        outcomes = [(it.outcome.exit, it.outcome.numbers) for it in self.entries()]
        self.assertEqual(outcomes, [(0, {"events": 7}), (70, {}), (2, {"events": 0})])

    @IN_TURN
    def test_pairs_divide_by_the_silent_run(self) -> None:
        self.write("results/systems/paxlib-1.1/target.toml", TARGET)
        for run, events in enumerate([7, 0, 7, 0], 1):
            self.set_verdict(run, events)
        run_command = Shell.run

        def with_fixed_cost(shell: Shell, command: list[str]) -> Completed:
            before, completed = shell.cpu, run_command(shell, command)
            shell.cpu = before + (10 if "silent-target" in str(command) else 11)
            return completed

        with mock.patch.object(Shell, "run", with_fixed_cost):
            _, calls = self.call("events-costs --only events-cost/*/[12]")

        targets = [Path(call.split()[2]).name for call in calls]
        self.assertEqual(targets, ["paxlib-1.1", "silent-target"] * 2)
        numbers = [it.outcome.numbers for it in self.entries()]
        self.assertEqual(numbers, [{"ratio": 1.1, "events": 7}] * 2)

    @IN_TURN
    def test_pair_of_unequal_runs_is_an_error(self) -> None:
        self.write("results/systems/paxlib-1.1/target.toml", TARGET)
        self.set_verdict(1, events=7)
        for events, operations, code, error in [
            (0, 80, 0, "100 and 80 operations"),
            (7, 100, 0, "exited with 0 after 7 events"),
            (0, 100, 2, "exited with 2 after 0 events"),
        ]:
            self.set_verdict(2, events, operations)
            arguments = "events-costs --repeat-errors --only events-cost/*/1"
            self.assertEqual(self.call(arguments, 0, code)[0], 70)
            [output] = self.root.glob("results/campaigns/measure/events-cost-*/output.txt")
            self.assertIn(error, output.read_text())

    def test_partial_measurement_resumes_and_leaves_the_documents(self) -> None:
        before = self.read("README.md"), self.read("results/benchmark/README.md")
        code, calls = self.call("published --only published/galera-crash/2", 1)
        self.assertEqual((code, len(calls)), (2, 1))
        self.assertIn("published is incomplete", self.output)
        outcome = self.entries()[0].outcome
        self.assertEqual((outcome.is_expected, outcome.version), (True, "1.2.3"))
        _, calls = self.call(GALERA)
        self.assertEqual([call.split()[-3] for call in calls], ["1", "3"])
        self.assertEqual((self.read("README.md"), self.read("results/benchmark/README.md")), before)
        self.assertNotIn(str(self.mock), self.read("results/journal.jsonl"))

    def test_error_is_repeated_only_on_request_and_then_reported(self) -> None:
        self.assertEqual(self.call("libraries", 64, 0, 0)[0], 70)
        self.assertEqual(self.call("libraries"), (70, []))
        self.assertEqual(self.call("libraries --repeat-errors", 0)[0], 0)
        self.assertEqual([it.outcome.exit for it in self.entries()], [64, 0, 0, 0])
        self.assertIn("1 of 3 jobs ended with an error", self.read("results/README.md"))

    def test_campaign_without_any_verdict_is_an_error(self) -> None:
        self.assertEqual(self.call("libraries", "70 70", 0, 0)[0], 70)

    def test_library_bug_counts_only_after_its_attribution(self) -> None:
        before = self.read("README.md")
        code, calls = self.call("libraries", 0, "1 70", 3, 1, 1, 0)
        self.assertEqual((code, self.read("README.md")), (2, before))
        seeds = [call.split()[-3] for call in calls]
        self.assertEqual(seeds, ["1", "1001", "2001", "3001", "4001", "1"])
        self.assertIn("systems/paxlib-1.0 --option fast=on --budget 15m --stop-at-first", calls[0])
        self.assertIn("systems/paxlib-1.1 --budget", calls[5])

        runs = [line.split()[0] for line in self.output.splitlines() if "needs a cause" in line]
        kept = {it.name for it in (self.root / "results/campaigns/measure").glob("library-*")}
        self.assertEqual(kept, {Path(run).parent.name for run in runs})
        entry = '[[attribution]]\nruns = {}\ncause = "{}"\nevidence = "The log."\n'.format
        self.write("results/attributions.toml", entry(runs[:3], "lost") + entry(runs[3:], "typo"))
        self.assertEqual(self.call("libraries --write"), (64, []))
        self.write(
            "results/attributions.toml", entry(runs[:3], "lost") + entry(runs[3:], "unknown")
        )
        self.assertEqual(self.call("libraries --write"), (0, []))
        self.assertIn("<!-- libraries -->1 of 1<", self.read("README.md"))
        runs_cell = "1 of 6 valid; 3: this bug; 1: an unknown cause; 1: errors without a verdict"
        self.assertRegex(self.read(LIBRARIES), rf"\| 3 of 5 \| \d+ s \| {runs_cell} \|")

    def test_finding_is_repeated_on_its_library_and_its_runs_are_kept(self) -> None:
        self.write(
            "results/findings.toml",
            '[[finding]]\nname = "a"\nsystem = "Paxlib 1.0"\ntitle = "a"\nstatus = "known bug"\n'
            'repeat = { command = "run --target {uses}", expect = "lost", library = "paxlib-1.0" }',
        )
        self.commit()
        code, calls = self.call("findings", 1, 1, 1, 1, 1)
        self.assertEqual(code, 0)
        self.assertIn(f"--target {self.root}/results/systems/paxlib-1.0 --seed 1", calls[0])
        row = "`ordeal run --target NAME` with `results/systems/paxlib-1.0` as NAME: 5 of 5 seeds"
        self.assertIn(row, self.read(FINDINGS))
        self.assertEqual(len([*(self.root / "results/campaigns/measure").glob("finding-*")]), 5)
        declared = self.read("results/findings.toml")
        self.write("results/findings.toml", declared.replace("known bug", "partly known"))
        self.assertEqual(self.call("findings"), (0, []))
        self.assertIn("5 of 5 seeds on Paxlib 1.2.3 | partly known", self.read(FINDINGS))

    def test_table_lists_later_findings_and_drops_withdrawn_ones(self) -> None:
        def finding(name: str) -> str:
            return (
                f'[[finding]]\nname = "{name}"\nsystem = "Paxlib 1.0"\ntitle = "{name}"\n'
                'status = "known bug"\nrepeat = { command = "run", expect = "lost" }\n'
            )

        self.write("results/findings.toml", finding("kept") + finding("withdrawn"))
        self.commit()
        self.call("findings")
        later = finding("later") + finding("unproven") + "must_repeat = true\n"
        self.write("results/findings.toml", finding("kept") + later)
        self.assertEqual(self.call("findings"), (0, []))
        page = self.read(FINDINGS)
        self.assertIn("The 2 findings that count", page)
        self.assertIn("| Paxlib 1.0 | later | known bug |", page)
        self.assertNotRegex(page, r"Paxlib 1.0 \| (withdrawn|unproven)")

    def test_defect_runs_extend_the_default_plan_until_one_finds_it(self) -> None:
        _, calls = self.call("defects --only defect/no_jitter/*", 0, 3)
        self.assertEqual(len(calls), 2)
        plan = tomllib.loads((self.mock / "plan.toml").read_text())
        flags = ["--trace=/dev/null", "--redeliver"]
        self.assertEqual(plan, {"seed": 1, "defects": ["no_jitter"], "node_flags": flags})

    def test_measurement_stays_with_its_commit_while_the_checkout_moves_on(self) -> None:
        plan = "harness/examples/plans/zookeeper-rejoin.toml"
        first, original = source.resolve(self.root, "HEAD"), self.read(plan)
        self.call("published --only published/zookeeper-rejoin/1")
        self.write(plan, "# Edited.\n")
        self.commit()
        self.write("harness/src/uncommitted.rs", "")
        self.assertEqual(len(self.call("published --only published/zookeeper-rejoin/[12]")[1]), 1)
        worktree = Path((self.mock / "directory").read_text().strip())
        self.assertEqual((worktree / plan).read_text(), original)
        self.assertEqual([entry.commit for entry in self.entries()], [first, first])
        (worktree / plan).unlink()
        self.assertEqual(self.call("--list"), (64, []))

    def test_jobs_from_before_a_move_keep_their_results(self) -> None:
        former, current = "results/plans", "harness/examples/plans"
        selection = "unprivileged --only unprivileged/stale-read/1"
        self.git("mv", current, former)
        self.commit()
        self.assertIn(former, self.call(selection, 1)[1][0])

        self.git("mv", former, current)
        self.commit()
        self.assertIn(current, self.call(f"{selection} --commit HEAD", 1)[1][0])
        before, after = self.entries()
        self.assertEqual(before.job, after.job)

    def test_table_never_mixes_commits_and_older_results_are_kept(self) -> None:
        first = source.resolve(self.root, "HEAD")
        self.assertEqual(self.call("libraries", 0, 0, 0)[0], 0)
        self.commit()
        second, table = source.resolve(self.root, "HEAD"), self.read("results/README.md")
        self.assertEqual(self.call("libraries --commit HEAD --only library/*/1", 0)[0], 2)
        self.assertEqual(self.read("results/README.md"), table)
        self.assertEqual(len(self.call("libraries", 0, 0)[1]), 2)
        self.assertIn(f"Measured at commit {second}", self.read("results/README.md"))
        self.assertEqual(self.call(f"libraries --commit {first}"), (0, []))
        self.assertEqual(self.read("results/README.md"), table)

    def test_sample_compares_each_case_with_the_newest_commit_that_has_it(self) -> None:
        found, missed = sample.DEFECTS[:2]
        old = source.resolve(self.root, "HEAD")
        self.call("defaults --only default/raft/20[12]", 0, 0)
        self.commit()
        new = source.resolve(self.root, "HEAD")
        self.call("defaults --commit HEAD --only default/raft/202", 2)
        self.call(f"defects --only defect/{missed}/*", 0, 0, 0)
        # A search that has only begun is no baseline.
        self.call(f"defects --only defect/{found}/1", 0)
        self.call(f"defects --commit {old} --only defect/{found}/*", 1)
        self.call(f"defects --only defect/{missed}/*", 1)
        self.commit()
        self.call("libraries --commit HEAD --only library/*/1", 0)

        self.assertEqual(self.call(f"--sample --only defect/{missed}/*", 0, 0, 0)[0], 2)
        self.assertEqual(self.call("--sample --only default/raft/202", 2)[0], 2)
        self.assertIn(f"| `{missed}` | missed at {new} | missed |", self.output)
        self.assertIn(f"| `default/raft/202` | undecided at {new} | undecided |", self.output)

        self.assertEqual(self.call(f"--sample --only defect/{found}/*", 0, 0, 2)[0], 1)
        self.assertEqual(self.call("--sample --only default/raft/201", 3)[0], 1)
        self.assertIn(f"| `{found}` | found in run 1 at {old} | missed |", self.output)
        self.assertIn(f"worse than the baseline: {found}, default/raft/201\n", self.output)

    def test_sample_does_not_count_a_case_without_a_baseline_as_worse(self) -> None:
        (found, missed), before = sample.DEFECTS[:2], self.read("README.md")
        self.call(f"--sample --only defect/{found}/*", 0, 1)
        self.call(f"--sample --only defect/{missed}/*", 0, 0, 0)

        self.assertEqual(self.call("--sample --only default/raft/201", 3)[0], 2)
        self.assertIn(f"| `{found}` | none | found in run 2 |", self.output)
        self.assertIn(f"| `{missed}` | none | missed |", self.output)
        self.assertRegex(self.output, f"has no baseline: .*{missed}, .*default/raft/201, ")
        self.assertEqual((self.entries(), self.read("README.md")), ([], before))

    def test_commits_outside_the_history_are_the_last_choice_for_a_baseline(self) -> None:
        head = source.resolve(self.root, "HEAD")
        self.assertEqual(source.newest_first(self.root, ["f2", head, "f1"]), [head, "f2", "f1"])

    def test_signal_kills_the_running_job_and_keeps_the_finished_one(self) -> None:
        for number, code in [(signal.SIGINT, 130), (signal.SIGTERM, 143), (signal.SIGKILL, -9)]:
            (self.root / "results/journal.jsonl").unlink(missing_ok=True)
            (self.mock / "pid").unlink(missing_ok=True)
            self.prepare(1, "hang")
            command = [sys.executable, "results/measure.py", "--jobs", "1", *GALERA.split()]
            with subprocess.Popen(
                command, cwd=self.root, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
            ) as script:
                while not (self.mock / "pid").exists() and script.poll() is None:
                    time.sleep(0.01)
                job = os.pidfd_open(int((self.mock / "pid").read_text()))
                self.addCleanup(os.close, job)
                script.send_signal(number)
            self.assertEqual(script.returncode, code)
            self.assertEqual(select.select([job], [], [], 300)[0], [job])
            self.assertEqual([it.outcome.exit for it in self.entries()], [1])

    def test_concurrent_jobs_are_each_recorded_once(self) -> None:
        code, calls = self.call("defaults --only default/raft/* --jobs 4")
        self.assertEqual((code, len(calls)), (2, 20))
        names = [it.job.partition("@")[0] for it in self.entries()]
        self.assertCountEqual(names, [f"default/raft/{seed}" for seed in range(201, 221)])

    def test_nothing_starts_without_time_faults_or_the_system(self) -> None:
        self.assertEqual(self.call("libraries --time 10m"), (2, []))
        self.assertEqual(self.call("defaults --only default/consul/*"), (2, []))
        self.assertRegex(self.output, "skipping 5 jobs: .*consul-1.7 is not installed")
        (self.mock / "doctor").write_text("power-loss NO\nclock      yes\n")
        self.assertEqual(self.call("libraries"), (64, []))

    def test_list_estimates_the_remaining_work(self) -> None:
        self.assertEqual(self.call("libraries --list"), (0, []))
        self.assertIn("| libraries | 3, 22 CPU min | 3, 22 CPU min |", self.output)

    def test_scratch_directory_protects_the_repository(self) -> None:
        scratch = f"--scratch {self.mock}/scratch --ordeal {self.mock}/ordeal"
        before = self.read("README.md")
        self.assertEqual(self.call(f"libraries {scratch}", 0, 0, 0)[0], 0)
        self.assertIn("ordeal finds 0 of 1 bugs", self.output)
        self.assertEqual((self.entries(), self.read("README.md")), ([], before))

    def test_invalid_arguments_are_named_and_start_nothing(self) -> None:
        flags = ["--jobs 0", "--time 3", "--ordeal file", "--only typo", "--commit typo"]
        for arguments in ["typo", "--sample defects", *flags]:
            self.assertEqual(self.call(arguments), (64, []), arguments)
            self.assertIn(arguments.split()[-1], self.output)
