"""The findings in findings.toml, which documents the keys, and their counts by status."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from ..attributions import Cause
from ..declarations import rows
from ..job import Cost, Job, Violations
from ..markdown import FINDINGS, enumeration, fraction, section, table
from ..outcome import UNDECIDED
from ..results import Block, Measurement, Results
from .defaults import versioned
from .seeds import installed, runs

FILE = "results/findings.toml"
SEEDS = 5
UNREPORTED = "apparently unreported"
STATUSES = (UNREPORTED, "partly known", "known bug", "known trade-off", "documented behavior")


@dataclass(frozen=True)
class Finding:
    name: str
    system: str
    title: str
    status: str
    page: str = ""
    detail: str = ""
    note: str = ""
    minor: bool = False
    no_promise: bool = False
    must_repeat: bool = False
    repeat: dict[str, str] = field(default_factory=dict)
    seconds: int = 45

    def __post_init__(self) -> None:
        if self.status not in STATUSES:
            raise ValueError(f"the status {self.status!r} is none of {STATUSES}")
        if (self.repeat or self.must_repeat) and not {"command", "expect"} <= set(self.repeat):
            raise ValueError(f"{self.name} needs `repeat.command` and `repeat.expect`")

    @property
    def cause(self) -> Cause:
        return Cause(self.name, self.title, self.page)


def load(root: Path) -> list[Finding]:
    return rows(root / FILE, "finding", Finding)


def as_described_now(measured: Sequence[Finding], current: Sequence[Finding]) -> list[Finding]:
    """Returns the `current` findings, with the repetitions that the `measured` commit declares.

    A later finding has none, so it is left out if it counts only when repeated.
    """
    repeats = {finding.name: finding.repeat for finding in measured}
    return [
        replace(finding, repeat=repeats.get(finding.name, {}))
        for finding in current
        if repeats.get(finding.name) or not finding.must_repeat
    ]


def repetitions(finding: Finding) -> list[Job]:
    if not finding.repeat:
        return []
    command, library = finding.repeat["command"], finding.repeat.get("library")
    return runs(
        f"finding/{finding.name}",
        command,
        Cost(20, finding.seconds),
        seeds=SEEDS,
        expect=finding.repeat["expect"],
        # A library may have its own Python, which that of the drivers would hide.
        uses=(library,) if library else installed(finding.repeat.get("uses", "")),
        violations=Violations.KEPT,
    )


def recurs(results: Results, jobs: Sequence[Job]) -> bool:
    return any(it.is_expected for it in results.outcomes(jobs))


def is_counted(finding: Finding, results: Results, jobs: Sequence[Job]) -> bool:
    return not finding.must_repeat or recurs(results, jobs)


def row(finding: Finding, results: Results, jobs: Sequence[Job]) -> list[str]:
    description = [finding.cause.link(), finding.detail]
    if jobs:
        rate = fraction(it.is_expected for it in results.outcomes(jobs))
        version = versioned(finding.system.split()[0], results, jobs)
        command = f"`ordeal {finding.repeat['command']}`"
        if "{uses}" in command:
            directory = f"results/systems/{jobs[0].uses[-1]}"
            command = f"{command.replace('{uses}', 'NAME')} with `{directory}` as NAME"
        description.append(f"{command}: {rate} seeds on {version}")
        if undecided := sum(it.exit == UNDECIDED for it in results.outcomes(jobs)):
            description[-1] += f", and {undecided} undecided"
    status = [finding.status, finding.note, "minor" * finding.minor]
    status.append("" if is_counted(finding, results, jobs) else "not counted")
    return [finding.system, *("; ".join(filter(None, it)) for it in (description, status))]


def measurement(findings: Sequence[Finding]) -> Measurement:
    series = [(finding, repetitions(finding)) for finding in findings]
    jobs = [job for _, it in series for job in it]

    def blocks(results: Results) -> list[Block]:
        counted = [finding for finding, seeds in series if is_counted(finding, results, seeds)]
        counts = (f"{name} ({sum(it.status == name for it in counted)})" for name in STATUSES)
        totals = f"The {len(counted)} findings that count, by status: {enumeration(counts)}."
        lines = (row(finding, results, seeds) for finding, seeds in series)
        text = table(["system", "finding", "status"], lines)
        new = [it for it in counted if it.status == UNREPORTED]
        repeated = [seeds for finding, seeds in series if finding in new and seeds]
        recurred = sum(recurs(results, seeds) for seeds in repeated)
        summary = (
            f"{totals} Of the {UNREPORTED} ones, {sum(it.minor or it.no_promise for it in new)} "
            f"are minor or violate no promise. {len(repeated)} had a stored plan at the measured "
            f"commit, and {recurred} of those recur in at least one of {SEEDS} runs."
        )
        return [section(FINDINGS, "findings", summary, text, results.provenance(jobs))]

    return Measurement("findings", lambda _: jobs, blocks)
