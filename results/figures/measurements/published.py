"""The published findings in benchmark/published.toml, which documents the keys."""

import statistics
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from ..declarations import rows
from ..job import Cost, Job, Violations
from ..markdown import BENCHMARK, TRACK_RECORD, fraction, section, table
from ..outcome import UNDECIDED
from ..results import Block, Measurement, Results
from .seeds import SEEDS, installed, runs

FILE = "results/benchmark/published.toml"
SEEDS_MIN, MEDIAN_SECONDS_MAX = 7, 120
RUN_SECONDS = 40


@dataclass(frozen=True)
class Finding:
    name: str
    system: str
    title: str
    source: str
    kind: str
    command: str
    expect: str
    uses: str = ""
    cores: float = 0.5
    scripted: bool = False
    found_first: bool = False
    if_missed: str = ""
    control: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class Untested:
    title: str
    source: str
    reason: str


@dataclass(frozen=True)
class Reproduction:
    finding: Finding
    runs: list[Job]
    controls: list[Job]

    def seconds(self, results: Results) -> list[float]:
        """Returns the duration of each run that counts."""
        return [results[job].wall for job in self.runs if results[job].outcome.is_expected]

    def shortfall(self, results: Results) -> str:
        """Returns the reason why the finding is not reproduced, or an empty string."""
        seconds = self.seconds(results)
        if len(seconds) < SEEDS_MIN:
            return f"{len(seconds)} of {len(self.runs)} seeds find it"
        if statistics.median(seconds) >= MEDIAN_SECONDS_MAX:
            return f"The median time is at least {MEDIAN_SECONDS_MAX} s"
        is_flagged = any(it.is_violation for it in results.outcomes(self.controls))
        return "A control is flagged" if is_flagged else ""

    def row(self, results: Results) -> list[str]:
        finding, seconds, control = self.finding, self.seconds(results), "none"
        if outcomes := results.outcomes(self.controls):
            flagged = fraction(it.is_violation for it in outcomes)
            control = f"{finding.control['title']}: {flagged} flagged"
            undecided = sum(it.exit == UNDECIDED for it in outcomes)
            control += f", {undecided} undecided" if undecided else ""
        return [
            finding.system,
            f"[{finding.title}]({finding.source})",
            finding.kind + ", which ordeal had found before the selection" * finding.found_first,
            f"`ordeal {finding.command}`" + " (scripted)" * finding.scripted,
            f"{len(seconds)} of {len(self.runs)}" + ", not counted" * bool(self.shortfall(results)),
            f"{statistics.median(seconds):.0f} s" if seconds else "–",
            control,
        ]


def reproduction(finding: Finding) -> Reproduction:
    name, control = f"published/{finding.name}", finding.control
    cost = Cost(finding.cores * RUN_SECONDS, RUN_SECONDS)
    uses = installed(finding.uses)
    found = runs(name, finding.command, cost, expect=finding.expect, uses=uses)
    controls = runs(
        f"{name}/control",
        finding.command.replace(control.get("replace", ""), control.get("with", "")),
        cost,
        uses=installed(control.get("uses", finding.uses)),
        violations=Violations.KEPT,
    )
    return Reproduction(finding, found, controls if control else [])


def summary(reproduced: Sequence[Finding], tested: int, untested: int, commit: str) -> str:
    bugs = [it for it in reproduced if it.kind == "bug"]
    systems = {it.system.split()[0] for it in reproduced}
    return (
        f"ordeal reproduces {len(reproduced)} of a selection of {tested + untested}, in "
        f"{len(systems)} third-party systems, each in at least {SEEDS_MIN} of {SEEDS} seeds "
        f"(commit {commit}). {len(bugs)} are bugs, and {len(reproduced) - len(bugs)} are "
        f"documented behavior. Of those bugs, {sum(it.scripted for it in bugs)} need a "
        f"scripted plan, and ordeal had itself found {sum(it.found_first for it in bugs)} "
        f"before they were selected. Of the {tested + untested - len(reproduced)} that are not "
        f"reproduced, {untested} have no targeted command."
    )


def measurement(root: Path) -> Measurement:
    tested = [reproduction(it) for it in rows(root / FILE, "finding", Finding)]
    untested = rows(root / FILE, "untested", Untested)
    jobs = [job for it in tested for job in (*it.runs, *it.controls)]

    def blocks(results: Results) -> list[Block]:
        reproduced, missed = [], []
        for one in tested:
            finding = one.finding
            if shortfall := one.shortfall(results):
                reason = ". ".join(filter(None, [shortfall, finding.if_missed]))
                missed.append([f"{finding.system}: [{finding.title}]({finding.source})", reason])
            else:
                reproduced.append(finding)
        missed += [[f"[{it.title}]({it.source})", it.reason] for it in untested]
        commits = ", ".join(sorted({results[job].commit for job in jobs}))
        text = summary(reproduced, len(tested), len(untested), commits)
        head = ["system", "finding", "kind", "command", "seeds", "median", "control"]
        rates = table(head, (it.row(results) for it in tested))
        reasons = table(["finding", "reason"], missed)
        return [
            section(BENCHMARK, "published", rates, results.provenance(jobs)),
            section(BENCHMARK, "not-reproduced", reasons, results.provenance(jobs)),
            section(TRACK_RECORD, "published", text),
        ]

    return Measurement("published", lambda _: jobs, blocks)
