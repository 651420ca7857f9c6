"""The input and the output of a measurement."""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass

from .job import Job, Violations, series
from .outcome import VIOLATIONS, Entry, Outcome


class Results:
    """The journal's entries for one commit, and the recorded causes of their violations.

    A series that has no entry for that commit comes whole from the first of the `kept` commits
    that has one.
    """

    def __init__(
        self,
        commit: str,
        entries: Sequence[Entry],
        attributions: Mapping[str, str],
        kept: Sequence[str] = (),
    ) -> None:
        self.commit = commit
        self.attributions = attributions
        self.finished: dict[str, Entry] = {}
        self.errors: Counter[str] = Counter()
        self._commits = {
            series(entry.job): candidate
            for candidate in reversed([commit, *kept])
            for entry in entries
            if entry.commit == candidate
        }
        for entry in entries:
            if entry.commit != self._commits.get(series(entry.job)):
                continue
            if entry.outcome.is_error:
                self.errors[entry.job] += 1
            else:
                # Merged journals can have a job twice. A later verdict never replaces the first.
                self.finished.setdefault(entry.job, entry)

    def __contains__(self, job: Job) -> bool:
        return job.key in self.finished

    def __getitem__(self, job: Job) -> Entry:
        return self.finished[job.key]

    def directory(self, job: Job) -> str:
        """Returns the name of the directory with the files of a job that has ended."""
        return job.directory(self._commits[series(job.name)])

    def outcomes(self, jobs: Iterable[Job]) -> list[Outcome]:
        return [self[job].outcome for job in jobs]

    def violations(self, job: Job) -> list[str]:
        """Returns the names of a finished job's runs that had a violation."""
        directory, outcome = self.directory(job), self[job].outcome
        runs = {f"{directory}/{run}": code for run, code in outcome.runs.items()}
        runs = runs or {directory: outcome.exit}
        return [run for run, code in runs.items() if code in VIOLATIONS]

    def causes(self, job: Job) -> list[str]:
        """Returns the cause of each violation of a job. All must have been attributed."""
        return [self.attributions[run] for run in self.violations(job)]

    def unattributed(self, jobs: Iterable[Job]) -> list[str]:
        due = (job for job in jobs if job.violations is Violations.ATTRIBUTED and job in self)
        return [run for job in due for run in self.violations(job) if run not in self.attributions]

    def provenance(self, jobs: Iterable[Job]) -> str:
        """Returns the commit and the machines of finished jobs, and the errors that they had."""
        unique = {job.key: job for job in jobs}
        machines = sorted({self[job].machine for job in unique.values()})
        commits = Counter(self[job].commit for job in unique.values())
        main, *others = [commit for commit, _ in commits.most_common()] or [self.commit]
        text = f"Measured at commit {main}, on {'; '.join(machines)}."
        for commit in others:
            names = {f"`{series(it.name)}`" for it in unique.values() if self[it].commit == commit}
            text += f" {', '.join(sorted(names))} ran at {commit} instead."
        if failed := sum(key in self.errors for key in unique):
            text += f" {failed} of {len(unique)} jobs ended with an error, and ran again."
        return text


@dataclass(frozen=True)
class Block:
    """The text between `<!-- NAME -->` and `<!-- /NAME -->` in a document."""

    document: str
    name: str
    text: str


@dataclass(frozen=True)
class Measurement:
    name: str
    # Returns the jobs that are or may become necessary, including the finished ones. Measurements
    # share a job by returning the same one.
    jobs: Callable[[Results], Sequence[Job]]
    # Is called only if those have all finished, and their violations have been attributed.
    blocks: Callable[[Results], Sequence[Block]]
    # Whether it runs only if it is named.
    is_optional: bool = False
