"""Writes the blocks of the complete measurements, and describes the work that remains."""

from collections.abc import Iterable, Sequence
from pathlib import Path

from . import attributions
from .job import Job
from .markdown import placed, table
from .results import Block, Measurement, Results
from .schedule import Estimates, is_ready, remaining


def gaps(measurement: Measurement, results: Results) -> list[str]:
    """Returns the reasons why a measurement is incomplete."""
    jobs = {job.key: job for job in measurement.jobs(results)}.values()
    missing = [job for job in jobs if job not in results]
    lines = [f"{len(missing)} of up to {len(jobs)} jobs have no verdict"] if missing else []
    for job in missing:
        if job.key in results.errors:
            directory = results.directory(job)
            lines.append(f"{directory} ended with an error; fix it, then use --repeat-errors")
    return lines + [
        f"{run} needs a cause in {attributions.FILE}" for run in results.unattributed(jobs)
    ]


def write(root: Path, blocks: Iterable[Block]) -> None:
    """Updates the documents, or none of them if a marker is missing."""
    pages: dict[str, str] = {}
    for block in blocks:
        page = pages.get(block.document) or (root / block.document).read_text()
        pages[block.document] = placed(page, block)
    for name, page in pages.items():
        partial = root / f"{name}.part"
        partial.write_text(page)
        partial.replace(root / name)


def listing(measurements: Sequence[Measurement], results: Results, estimates: Estimates) -> str:
    """Returns a table of the remaining jobs and their estimated CPU time."""

    def cell(jobs: Sequence[Job]) -> str:
        return f"{len(jobs)}, {sum(estimates[job].cpu for job in jobs) / 60:.0f} CPU min"

    def row(name: str, jobs: Sequence[Job]) -> list[str]:
        ready = [job for job in jobs if is_ready(job, results)]
        return [name, cell(ready), cell([job for job in jobs if not is_ready(job, results)])]

    rows = [row(it.name, remaining([it], results)) for it in measurements]
    rows.append(row("all, with shared jobs once", remaining(measurements, results)))
    return table(["measurement", "jobs that can start", "later jobs, at most"], rows)
