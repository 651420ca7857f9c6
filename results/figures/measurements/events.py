"""Raft's invariants on protocol events: what they find, their false violations, and their cost."""

import shlex
import statistics
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from ..attributions import FALSE_ALARM, UNKNOWN, Cause
from ..declarations import rows
from ..job import Cost, Job, Violations
from ..markdown import BENCHMARK, LIBRARIES, fraction, section, table
from ..outcome import UNDECIDED, VALID, Outcome
from ..procedures import (
    DefectRun,
    EventCost,
    Procedure,
    Program,
    RunWithDamage,
    RunWithEvents,
)
from ..results import Block, Measurement, Results
from .costs import Benchmark
from .defaults import LABELS, other_seeds
from .defects import ATTEMPTS, attempts, is_found, misses
from .libraries import FILE, Setup

CONTROL_SEEDS = 30
CONTROL_SECONDS = 240
DISK_SECONDS = 90
DISK_FLAGS = "--nemesis results/libraries/bad-disks.toml --unsurvivable"
PAIRS = 5
PAIR_FLAGS = "--workload register --nemesis none --nodes 3 --rate 200 --time 30s --seed 1"
CHECKER = Benchmark(
    "protocol",
    "the checker of protocol events",
    Program(
        "cargo bench -p ordeal-checker --bench protocol",
        r"(?P<events>\d+) events: parsing (?P<parsing>[\d.]+m?s), "
        r"checking (?P<checking>[\d.]+m?s), (?P<ratio>[\d.]+) times\n"
        r"(?P<bytes>[\d.]+) bytes per log index",
    ),
    Cost(150, 120, is_exclusive=True),
    "Checking {events:,.0f} events takes {checking:.1f} s, or {ratio:.2f} times as long as only "
    "parsing them, and needs {bytes:.1f} bytes per log index.",
)


@dataclass(frozen=True)
class Adapter:
    """An unmodified library, in a store that reports events through its adapter."""

    library: str
    setup: Setup

    @property
    def title(self) -> str:
        return f"{self.library} {self.setup.title}"

    def default_run(self, seed: int) -> Job:
        run = RunWithEvents(f"{self.setup.command} --seed {seed}")
        return self._control("events-control", seed, run, CONTROL_SECONDS)

    def run_on_bad_disks(self, seed: int) -> Job:
        flags = shlex.join([*self.setup.arguments, *DISK_FLAGS.split(), "--seed", str(seed)])
        run = RunWithDamage(self.setup.target, flags)
        return self._control("events-disks", seed, run, DISK_SECONDS)

    def _control(self, series: str, seed: int, run: Procedure, seconds: int) -> Job:
        return Job(
            f"{series}/{self.setup.uses}/{seed}",
            run,
            Cost(self.setup.cores * seconds, seconds),
            (self.setup.uses,),
            Violations.ATTRIBUTED,
        )

    def pair(self, number: int) -> Job:
        flags = shlex.join([*self.setup.arguments, *PAIR_FLAGS.split()])
        return Job(
            f"events-cost/{self.setup.uses}/{number}",
            EventCost(self.setup.target, flags),
            Cost(40, 40, is_exclusive=True),
            (self.setup.uses,),
        )


def load_adapters(root: Path) -> list[Adapter]:
    def adapter(library: str, **keys: Any) -> Adapter:
        return Adapter(library, Setup(**keys))

    return rows(root / FILE, "adapter", adapter)


def measurements(
    root: Path, defects: Sequence[str], causes: Mapping[str, Cause]
) -> list[Measurement]:
    """Returns none for a commit without adapters, because it has no protocol events."""
    adapters = load_adapters(root)
    if not adapters:
        return []

    def series(run: Callable[[Adapter, int], Job], seeds: int) -> dict[str, list[Job]]:
        return {it.title: [run(it, seed) for seed in range(1, seeds + 1)] for it in adapters}

    return [
        seeded_defects(defects),
        controls("events-controls", series(Adapter.default_run, CONTROL_SEEDS), causes),
        controls("events-disks", series(Adapter.run_on_bad_disks, CONTROL_SEEDS), causes),
        costs(adapters),
    ]


def defect_run(defect: str, seed: int, after: str = "") -> Job:
    """Returns a default run with `defect`, or a control run if that is empty."""
    name = f"events-defect/{defect or 'none'}/{seed}"
    procedure = DefectRun(defect, f"--seed {seed}")
    violations = Violations.EXPECTED if defect else Violations.KEPT
    return Job(name, procedure, Cost(30, 90), violations=violations, after=after)


def seeded_defects(defects: Sequence[str]) -> Measurement:
    without_defect = [defect_run("", seed) for seed in range(1, ATTEMPTS + 1)]

    def series(results: Results) -> dict[str, list[Job]]:
        return {defect: attempts(results, partial(defect_run, defect)) for defect in defects}

    def jobs(results: Results) -> list[Job]:
        return [*without_defect, *(job for runs in series(results).values() for job in runs)]

    def blocks(results: Results) -> list[Block]:
        counted = series(results)
        found = [runs for runs in counted.values() if is_found(results, runs)]
        at_once = sum(len(runs) == 1 for runs in found)

        outcomes = results.outcomes(without_defect)
        summary = (
            f"{len(found)} of {len(defects)} defects were found, {at_once} of them "
            f"in the first run. Of {len(outcomes)} control runs without a defect, "
            f"{sum(it.is_violation for it in outcomes)} reported a violation and "
            f"{sum(it.exit == UNDECIDED for it in outcomes)} were undecided."
        )

        text = f"{summary} {misses(results, counted)}".strip()
        return [section(BENCHMARK, "events-defects", text, results.provenance(jobs(results)))]

    return Measurement("events-defects", jobs, blocks)


def controls(
    name: str, series: Mapping[str, Sequence[Job]], causes: Mapping[str, Cause]
) -> Measurement:
    """Measures the false violations in `series`, which has the runs of each library."""
    jobs = [job for runs in series.values() for job in runs]

    def count(results: Results, runs: Sequence[Job], cause: str) -> int:
        return sum(cause in results.causes(job) for job in runs)

    def row(results: Results, title: str, runs: Sequence[Job]) -> list[object]:
        outcomes = results.outcomes(runs)
        return [
            title,
            fraction(it.exit == VALID for it in outcomes),
            sum(it.exit == UNDECIDED for it in outcomes),
            sum(it.is_violation for it in outcomes),
            count(results, runs, FALSE_ALARM),
            other_seeds(results, runs, causes, "../") or "–",
        ]

    def blocks(results: Results) -> list[Block]:
        events = sum(it.numbers["events"] for it in results.outcomes(jobs))
        summary = (
            f"{count(results, jobs, FALSE_ALARM)} of {len(jobs)} runs reported a false violation, "
            f"and {count(results, jobs, UNKNOWN)} a violation of unknown cause. "
            f"ordeal checked {events:,.0f} events in all."
        )

        head = ["library", "valid", "undecided", "violations", "false violations", "causes"]
        text = table(head, (row(results, *it) for it in series.items()))
        provenance = f"{results.provenance(jobs)} {LABELS}"
        return [section(LIBRARIES, name, summary, text, provenance)]

    return Measurement(name, lambda _: jobs, blocks)


def costs(adapters: Sequence[Adapter]) -> Measurement:
    benchmark = CHECKER.job()
    series = {it.title: [it.pair(number) for number in range(1, PAIRS + 1)] for it in adapters}
    jobs = [benchmark, *(job for pairs in series.values() for job in pairs)]

    def row(title: str, pairs: Sequence[Outcome]) -> list[str]:
        ratios = [it.numbers["ratio"] for it in pairs]
        return [
            title,
            f"{statistics.median(it.operations for it in pairs):,.0f}",
            f"{statistics.median(it.numbers['events'] for it in pairs):,.0f}",
            f"{statistics.median(ratios):.2f}",
            f"{min(ratios):.2f} to {max(ratios):.2f}",
        ]

    def blocks(results: Results) -> list[Block]:
        checker = CHECKER.result.format_map(results[benchmark].outcome.numbers)
        plan = f"The medians of {PAIRS} pairs of runs with `{PAIR_FLAGS}`:"

        head = ["library", "operations", "events", "ratio of CPU time", "range of the ratio"]
        text = table(head, (row(title, results.outcomes(it)) for title, it in series.items()))
        provenance = results.provenance(jobs)
        return [section(LIBRARIES, "events-costs", checker, plan, text, provenance)]

    return Measurement("events-costs", lambda _: jobs, blocks)
