"""Builds the jobs that repeat one command with several seeds."""

from collections.abc import Callable

from ..job import Cost, Job, Violations
from ..procedures import Run
from ..results import Results

SEEDS = 10
# `install` creates this directory after Debian's packages, so it stands for those too.
DRIVERS = "drivers"
CPU_HOUR = 3600


def installed(version: str = "") -> tuple[str, ...]:
    """Returns `Job.uses` for a built-in system: Debian 12's, or the one in directory `version`."""
    return (DRIVERS, version) if version else (DRIVERS,)


def runs(
    series: str,
    command: str,
    cost: Cost,
    *,
    seeds: int = SEEDS,
    first_seed: int = 1,
    expect: str = "",
    uses: tuple[str, ...] = (),
    violations: Violations = Violations.EXPECTED,
) -> list[Job]:
    return [
        Job(
            f"{series}/{seed}",
            Run(f"{command} --seed {seed}", expect),
            cost,
            uses,
            violations,
        )
        for seed in range(first_seed, first_seed + seeds)
    ]


def for_a_cpu_hour(results: Results, job: Callable[[int, str], Job]) -> list[Job]:
    """Returns as many of the jobs `job(0, after)`, `job(1, after)`, … as fill one CPU hour."""
    jobs: list[Job] = []
    spent = 0.0
    while spent < CPU_HOUR:
        jobs.append(job(len(jobs), jobs[-1].key if jobs else ""))
        spent += results[jobs[-1]].cpu if jobs[-1] in results else jobs[-1].cost.cpu
    return jobs
