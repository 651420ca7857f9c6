"""Tests the saboteur on real processes, in a constructed run directory."""

import json
import os
import signal
import subprocess
import tempfile
import time
import unittest
from collections.abc import Callable
from pathlib import Path

from ..saboteur import ABORT, HANG, LOSS, Sabotage, Saboteur, Strike, Victim, servers

# Only a failing test waits this long.
PATIENCE_SECONDS = 60
# The nodes of these tests have no network namespace to enter.
NSENTER = '#!/bin/sh\nshift 2\nexec "$@"\n'


class Sabotaging(unittest.TestCase):
    def setUp(self) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        self.results = self.root / "ours"
        (self.root / "nsenter").write_text(NSENTER)
        (self.root / "nsenter").chmod(0o755)

    def start(self, node: str, results: str = "ours") -> subprocess.Popen[bytes]:
        directory = self.root / results / "runs/20270101T000000Z/nodes" / node
        directory.mkdir(parents=True, exist_ok=True)
        with (directory / "log.txt").open("a") as log:
            process = subprocess.Popen(["sleep", "600"], stdout=log, cwd=directory)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def saboteur(self, kind: str, erase: str = "") -> Saboteur:
        """Returns one that waits for the first clock fault, after recording two other lines."""
        self.record(1, "disk", "injecting")
        self.record(2, "clock", "skipped")
        sabotage = Sabotage(Victim("sleep", erase), kind, "clock", faults=1, seed=1)
        return Saboteur(sabotage, self.results, {"PATH": f"{self.root}:{os.environ['PATH']}"})

    def record(self, fault: int, of_class: str, what: str) -> None:
        with (self.results / "runs/20270101T000000Z/faults.jsonl").open("a") as file:
            print(json.dumps({"fault": fault, "class": of_class, "what": what}), file=file)

    def wait_until(self, condition: Callable[[], object]) -> None:
        deadline = time.monotonic() + PATIENCE_SECONDS
        while not condition():
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.01)

    def is_stopped(self) -> bool:
        return [it.is_stopped for it in servers(self.results, "sleep")] == [True]

    def test_abort_waits_for_its_fault_and_spares_other_runs(self) -> None:
        node, stranger = self.start("n2"), self.start("n1", "theirs")
        saboteur = self.saboteur(ABORT)

        with saboteur.lurking():
            self.record(3, "clock", "injecting")
            self.assertEqual(node.wait(PATIENCE_SECONDS), -signal.SIGABRT)

        self.assertEqual(saboteur.strike, Strike("n2", 3))
        self.assertIsNone(stranger.poll())

    def test_saboteur_gives_up_when_the_run_ends(self) -> None:
        node, saboteur = self.start("n1"), self.saboteur(ABORT)

        with saboteur.lurking():
            self.assertIsNone(saboteur.strike)

        self.assertIsNone(saboteur.strike)
        self.assertIsNone(node.poll())

    def test_hang_outlasts_a_resume_and_a_restart(self) -> None:
        node = self.start("n1")

        with self.saboteur(HANG).lurking():
            self.record(3, "clock", "injecting")
            self.wait_until(self.is_stopped)

            node.send_signal(signal.SIGCONT)
            self.wait_until(self.is_stopped)

            node.kill()
            node.wait()
            self.start("n1")
            self.wait_until(self.is_stopped)

    def test_loss_counts_only_once_it_is_acknowledged(self) -> None:
        self.start("n3")
        calls = self.root / "calls"
        saboteur = self.saboteur(LOSS, f'echo "$1" >>{calls}; test "$(wc -l <{calls})" = 2')

        with saboteur.lurking():
            self.record(3, "clock", "injecting")
            self.wait_until(lambda: saboteur.strike)

        self.assertEqual(calls.read_text().split(), ["10.77.0.3", "10.77.0.3"])
