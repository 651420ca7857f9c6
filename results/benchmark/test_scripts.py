"""Tests the bookkeeping of the benchmark's scripts, with a mock of ordeal."""

import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent

# Logs its arguments, and writes a verdict with one lost write. The file `exits` has the exit codes
# of the next calls.
MOCK = """#!/bin/bash
echo "$*" >>"$MOCK/calls"
code=$(head -1 "$MOCK/exits")
sed -i 1d "$MOCK/exits"
if [[ ${*: -2:1} == --results ]]; then
    mkdir -p "${*: -1}/runs/latest"
    echo '{"durability": {"findings": [{"validity": "invalid", "anomalies":
        [{"kind": "lost_write", "message": "lost"}]}]}}' >"${*: -1}/runs/latest/verdict.json"
fi
exit "${code:-0}"
"""


class Scripts(unittest.TestCase):
    def setUp(self):
        self.root = Path(tempfile.mkdtemp()) / "results"
        self.addCleanup(shutil.rmtree, self.root.parent)
        shutil.copytree(HERE, self.root / "benchmark")
        shutil.copytree(HERE.parent / "plans", self.root / "plans")
        (self.root / "ordeal").write_text(MOCK)
        (self.root / "ordeal").chmod(0o755)
        for name in re.findall(r"^version (\S+)", (HERE / "install").read_text(), re.MULTILINE):
            (self.root / "systems" / name).mkdir(parents=True)
            (self.root / "systems" / name / "installed").touch()

    def call(self, command, exits=(), **variables):
        """Runs a script. Returns its result, and the arguments of its calls of ordeal."""
        (self.root / "exits").write_text("".join(f"{code}\n" for code in exits))
        (self.root / "calls").write_text("")
        script, *arguments = command.split()
        path = f"{self.root}{os.pathsep}{os.environ['PATH']}"
        result = subprocess.run(
            [self.root / "benchmark" / script, *arguments],
            env={"PATH": path, "MOCK": str(self.root), **variables},
            capture_output=True,
            text=True,
            check=False,
        )
        return result, (self.root / "calls").read_text().splitlines()

    def test_defaults_continues_after_a_failure_but_not_after_a_signal(self):
        result, calls = self.call("defaults etcd nats raft", [70, 1, 0])
        self.assertEqual((result.returncode, len(calls)), (70, 3))
        self.assertIn("--target nats --seed 1 --runs 10 --option sync=always", calls[1])
        result, calls = self.call("defaults etcd nats", [130])
        self.assertEqual((result.returncode, len(calls)), (130, 1))

    def test_defaults_reports_each_verdict(self):
        result, _ = self.call("defaults etcd raft", [1, 0])
        self.assertEqual(result.returncode, 1)
        self.assertRegex(result.stdout, "etcd: exit 1; .*\nraft: exit 0; ")

    def test_help_runs_nothing(self):
        for script in ["defaults", "hunt"]:
            result, calls = self.call(f"{script} --help")
            self.assertEqual((result.returncode, calls), (0, []))
            self.assertIn(f"{script} [SYSTEM…]", result.stdout)

    def test_hunt_repeats_an_interrupted_round_and_stops_at_its_budget(self):
        result, first = self.call("hunt etcd", [1, 130])
        self.assertEqual((result.returncode, len(first)), (130, 2))
        self.assertIn("--seed 5 ", first[1])
        _, again = self.call("hunt etcd", [130])
        self.assertEqual(again, first[1:])

        with (self.root / "campaigns/hunt/etcd/cpu-seconds").open("a") as ledger:
            ledger.write("50.5 9.5\n")
        result, calls = self.call("hunt etcd", HUNT_SECONDS="60")
        self.assertEqual((result.returncode, calls), (0, []))
        self.assertIn("etcd: 4 runs in 60 CPU seconds", result.stdout)
        _, calls = self.call("hunt etcd valkey", [130])
        self.assertIn("--target valkey", calls[0])

    def test_hunt_stops_if_runs_have_no_verdict(self):
        result, calls = self.call("hunt etcd", [70] * 9)
        self.assertEqual((result.returncode, len(calls)), (70, 3))

    def test_reproduce_resumes_and_keeps_the_table_of_a_partial_journal(self):
        command = "reproduce.py galera-crash --only findings --cores 0.1 --seeds 3"
        result, calls = self.call(command, [1, 70, 1])
        self.assertEqual((result.returncode, len(calls)), (70, 3))
        result, again = self.call(command, [1])
        self.assertEqual((result.returncode, again), (0, calls[1:2]))
        self.assertIn("| 3 of 3, not counted |", result.stdout)
        self.assertIn("**0 published findings", result.stdout)
        readme = (self.root / "benchmark/README.md").read_text()
        self.assertEqual(readme, (HERE / "README.md").read_text())

    def test_reproduce_repeats_an_edited_plan(self):
        command = "reproduce.py zookeeper-rejoin --only findings --seeds 1"
        self.assertEqual([len(self.call(command)[1]) for _ in range(2)], [1, 0])
        with (self.root / "plans/zookeeper-rejoin.toml").open("a") as plan:
            plan.write("# edited\n")
        self.assertEqual(len(self.call(command)[1]), 1)

    def test_reproduce_rejects_a_damaged_journal(self):
        journal = self.root / "campaigns/published/journal.jsonl"
        journal.parent.mkdir(parents=True)
        for line in ["{}", "[]", '{"key": "a"}', "text"]:
            journal.write_text(f"{line}\n")
            result, calls = self.call("reproduce.py")
            self.assertEqual((result.returncode, calls), (64, []), line)

    def test_bad_arguments_write_nothing(self):
        shutil.rmtree(self.root / "systems/nats-2.15")
        invalid = ["typo", "--cores nan", "--cores -1", "--seeds x"]
        arguments = [f"reproduce.py {it}" for it in invalid]
        for command in ["hunt typo", "hunt nats", "defaults raft typo", *arguments]:
            result, calls = self.call(command)
            self.assertEqual((result.returncode, calls), (64, []), command)
            self.assertIn(command.split()[-1], result.stderr)
        for command in ["hunt etcd", "defaults raft"]:
            result, calls = self.call(command, [130], JOBS="0")
            self.assertEqual((result.returncode, calls), (64, []), command)
        (self.root / "plans/zookeeper-rejoin.toml").unlink()
        result, calls = self.call("reproduce.py")
        self.assertEqual((result.returncode, calls), (64, []))
        self.assertIn("zookeeper-rejoin.toml does not exist", result.stderr)
        self.assertFalse((self.root / "campaigns").exists())
