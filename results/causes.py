#!/usr/bin/env python3
"""Measures how often a verdict names a wrong cause; see results/benchmark/README.md.

    results/causes.py ORDEAL WORK_DIRECTORY [--only {cases,held_out}] [--controls]

It prints a Markdown table. Runs that the work directory already has are only checked again.
"""

import argparse
import json
import subprocess
import tomllib
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from itertools import chain
from pathlib import Path
from typing import Any

SEEDS_MAX = 2
ROUNDS = 2
JOBS = 3
TABLES = ["cases", "held_out"]
VERDICTS = range(4)
HEADS = ["defect", "trigger", "first anomaly", "cause", "candidates", "listed", "wrong/named"]
CONTROL_HEADS = ["defect", "findings without the trigger"]
SETTINGS = """
nodes = 3
workload = "mixed"
rate = 200
long_timeout_clients = 9
readers = 3
recovery_bound = "8s"
directories = "strict"
unsurvivable = true
node_flags = [
  "--trace=/dev/null", "--check-quorum=off", "--snapshot-entries=100", "--log-file-bytes=32768",
  "--snapshot-trailing=0", "--redeliver",
]
"""
Json = dict[str, Any]


@dataclass(frozen=True)
class Case:
    defect: str
    trigger: str
    steps: list[str]
    decoy: str

    def round_steps(self, has_trigger: bool) -> list[str]:
        settle = "wait serves $all or 3s"

        def briefly(fault: str) -> list[str]:
            return [f"inject {fault}", "wait 200ms", "heal all", settle]

        return [
            "wait leader within 20s",
            "let $bystander = $follower",
            *briefly(self.decoy),
            *briefly("packets $bystander: delay 2ms"),
            "inject clock $bystander: +200ms",
            *(self.steps if has_trigger else ["wait 1s"]),
            "heal all",
            settle,
            *briefly("disk $bystander: slow-fsync 2ms"),
            *briefly("clients $bystander"),
        ]

    def plan(self, has_trigger: bool) -> str:
        steps = f"[{{ repeat = {ROUNDS}, steps = {json.dumps(self.round_steps(has_trigger))} }}]"
        scenario = f'[scenario]\nname = "causes"\nsummary = "{self.trigger}"\nstep = {steps}\n'
        return f'{SETTINGS}defects = ["{self.defect}"]\n\n{scenario}'

    def true_faults(self) -> set[int]:
        """Returns the ids of the trigger's faults. A scenario numbers its faults from 1."""
        faults = [it for it in self.round_steps(True) * ROUNDS if it.startswith("inject ")]
        return {number for number, step in enumerate(faults, 1) if step in self.steps}


@dataclass(frozen=True)
class Explanation:
    """What a verdict states about its first anomaly."""

    kind: str
    cause: int | None
    candidates: list[int]

    @staticmethod
    def of(incident: Json) -> "Explanation":
        cause = incident.get("cause", {}).get("fault")
        # Version 0.1.1 names only its likely cause.
        candidates = incident.get("candidates", [cause] if cause else [])
        return Explanation(incident.get("symptom") or incident["kind"], cause, candidates)

    def is_wrong(self, true_faults: set[int]) -> bool:
        return self.cause is not None and self.cause not in true_faults


@dataclass(frozen=True)
class Bench:
    executable: Path
    directory: Path

    def verdict(self, case: Case, seed: int, has_trigger: bool) -> Json:
        results = self.directory / case.defect / f"{'seed' if has_trigger else 'control'}-{seed}"
        if not (results / "runs/latest/verdict.json").exists():
            results.mkdir(parents=True, exist_ok=True)
            (results / "plan.toml").write_text(case.plan(has_trigger))
            self._ordeal("run", results / "plan.toml", f"--seed={seed}", "--results", results)

        [checked] = json.loads(self._ordeal("check", "--json", results / "runs/latest"))
        verdict: Json = checked["verdict"]
        return verdict

    def first_violation(self, case: Case) -> Json | None:
        verdicts = (self.verdict(case, seed, True) for seed in range(1, SEEDS_MAX + 1))
        return next((it for it in verdicts if it.get("findings")), None)

    def _ordeal(self, *arguments: str | Path) -> str:
        done = subprocess.run([self.executable, *arguments], capture_output=True, text=True)
        if done.returncode not in VERDICTS:
            raise SystemExit(f"ordeal {arguments[0]} exited with {done.returncode}: {done.stderr}")
        return done.stdout


def load_cases(tables: list[str]) -> list[Case]:
    declared = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
    return [
        Case(defect, trigger, **declared["trigger"][trigger])
        for table in tables
        for defect, trigger in declared[table].items()
    ]


def row(bench: Bench, case: Case) -> list[str]:
    cells = [f"`{case.defect}`", case.trigger]
    verdict = bench.first_violation(case)
    if not verdict:
        return [*cells, "not exposed", "", "", "", ""]

    true_faults = case.true_faults()
    incidents = [it for group in verdict["groups"] for it in (group, *group.get("later", []))]
    first, *_ = explanations = [Explanation.of(it) for it in incidents]
    cause = "–" if first.cause is None else "wrong" if first.is_wrong(true_faults) else "right"
    wrong = sum(it.is_wrong(true_faults) for it in explanations)
    named = sum(it.cause is not None for it in explanations)

    listed = "yes" if true_faults & set(first.candidates) else "no" if true_faults else "–"
    return [*cells, first.kind, cause, str(len(first.candidates)), listed, f"{wrong}/{named}"]


def control_row(bench: Bench, case: Case) -> list[str]:
    findings = bench.verdict(case, 1, False).get("findings", [])
    return [f"`{case.defect}`", ", ".join(sorted({it["kind"] for it in findings})) or "none"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("ordeal", type=Path)
    parser.add_argument("directory", type=Path)
    parser.add_argument("--only", choices=TABLES)
    parser.add_argument("--controls", action="store_true", help="run without the triggers")
    arguments = parser.parse_args()
    if not arguments.ordeal.is_file():
        parser.error(f"{arguments.ordeal} is not a file; pass the path of the ordeal binary")

    bench = Bench(arguments.ordeal.resolve(), arguments.directory.resolve())
    cases = load_cases([arguments.only] if arguments.only else TABLES)
    if arguments.controls:
        cases = [it for it in cases if it.true_faults()]

    heads, measure = (CONTROL_HEADS, control_row) if arguments.controls else (HEADS, row)
    with ThreadPoolExecutor(JOBS) as pool:
        rows = pool.map(lambda case: measure(bench, case), cases)
        for cells in chain([heads, ["---"] * len(heads)], rows):
            print(f"| {' | '.join(cells)} |", flush=True)


if __name__ == "__main__":
    main()
