"""The seeded defects that a search finds within five CPU minutes each."""

from collections.abc import Sequence

from ..job import Cost, Job
from ..markdown import enumeration, section
from ..procedures import SearchRun
from ..results import Block, Measurement, Results
from .defects import ATTEMPTS, default_run, is_found

DOCUMENT = "results/steering.md"
BUDGET_SECONDS = 300
# No run starts after this CPU time, because most of it would exceed the budget.
LAST_START_SECONDS = 260


def spent(results: Results, jobs: Sequence[Job]) -> float:
    """Returns the CPU seconds of `jobs`, with estimates for those that have not run."""
    return sum(results[job].cpu if job in results else job.cost.cpu for job in jobs)


def measurement(defects: Sequence[str], *, has_election_commands: bool) -> Measurement:
    name = "defect-search" if has_election_commands else "defect-search-outside"

    def run(defect: str, seed: int, after: str) -> Job:
        # These runs are shared with the measurement of default runs.
        if has_election_commands and seed <= ATTEMPTS:
            return default_run(defect, seed, after=after)
        procedure = SearchRun(defect, f"--seed {seed}", has_election_commands)
        return Job(f"{name}/{defect}/{seed}", procedure, Cost(50, 220), after=after)

    def search(results: Results, defect: str) -> list[Job]:
        jobs = [run(defect, 1, "")]
        while not is_found(results, jobs) and spent(results, jobs) < LAST_START_SECONDS:
            jobs.append(run(defect, len(jobs) + 1, jobs[-1].key))
        return jobs

    def jobs(results: Results) -> list[Job]:
        return [job for defect in defects for job in search(results, defect)]

    def is_found_in_time(results: Results, defect: str) -> bool:
        runs = search(results, defect)
        return is_found(results, runs) and spent(results, runs) <= BUDGET_SECONDS

    def blocks(results: Results) -> list[Block]:
        missed = [f"`{it}`" for it in defects if not is_found_in_time(results, it)]
        text = f"{len(defects) - len(missed)} of {len(defects)} defects were found."
        if missed:
            text += f" The others are {enumeration(missed)}."
        return [section(DOCUMENT, name, text, results.provenance(jobs(results)))]

    return Measurement(name, jobs, blocks, is_optional=True)
