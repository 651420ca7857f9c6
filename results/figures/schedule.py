"""Decides which work remains, how much it costs, and which job starts next."""

import statistics
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from .job import Cost, Job, series
from .outcome import Entry
from .results import Measurement, Results

# The share of the cores that jobs fill on average. Their peaks need the rest.
UTILIZATION = 0.9


def remaining(measurements: Iterable[Measurement], results: Results) -> list[Job]:
    """Returns the jobs without a verdict. A shared job appears once."""
    jobs = {job.key: job for it in measurements for job in it.jobs(results)}
    return [job for job in jobs.values() if job not in results]


def is_ready(job: Job, results: Results) -> bool:
    return not job.after or job.after in results.finished


class Estimates:
    """Costs: the means of a series in the journal, for any commit, or else the declared ones."""

    def __init__(self, entries: Iterable[Entry]) -> None:
        self._series: dict[str, list[Entry]] = defaultdict(list)
        for entry in entries:
            if not entry.outcome.is_error:
                self._series[series(entry.job)].append(entry)

    def __getitem__(self, job: Job) -> Cost:
        entries = self._series.get(series(job.name))
        if not entries:
            return job.cost
        cpu = statistics.fmean(it.cpu for it in entries)
        return replace(job.cost, cpu=cpu, wall=statistics.fmean(it.wall for it in entries))


@dataclass(frozen=True)
class Capacity:
    jobs: int
    cores: int

    def admits(self, costs: Sequence[Cost]) -> bool:
        """Returns true if jobs with these costs may run at the same time."""
        load = sum(it.load for it in costs)
        is_shareable = not any(it.is_exclusive for it in costs)
        has_room = len(costs) <= self.jobs and load <= UTILIZATION * self.cores
        return len(costs) == 1 or (is_shareable and has_room)


def startable(
    ready: Iterable[Job],
    active: Iterable[Job],
    estimates: Estimates,
    capacity: Capacity,
    seconds_left: float,
) -> list[Job]:
    """Returns the jobs to start now: the longest first, and shorter ones in the remaining room."""

    def seconds(job: Job) -> float:
        # A campaign that may stop early still needs time for its entire budget.
        return max(job.cost.wall, estimates[job].wall)

    costs, chosen = [estimates[job] for job in active], []
    for job in sorted(ready, key=lambda it: (not it.cost.is_exclusive, -seconds(it))):
        if seconds(job) <= seconds_left and capacity.admits([*costs, estimates[job]]):
            costs.append(estimates[job])
            chosen.append(job)
    return chosen
