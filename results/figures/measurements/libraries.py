"""The campaigns on Raft libraries in libraries/bugs.toml, which documents the keys."""

import shlex
import statistics
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from ..attributions import Cause
from ..declarations import rows
from ..job import Cost, Job, Violations
from ..markdown import FINDINGS, LIBRARIES, TRACK_RECORD, fraction, headline, section, table
from ..outcome import UNDECIDED, VALID, VERDICTS
from ..procedures import Campaign
from ..results import Block, Measurement, Results
from .defaults import LABELS
from .seeds import for_a_cpu_hour

FILE = "results/libraries/bugs.toml"
CAMPAIGNS, CAMPAIGNS_MIN = 5, 3
# After this many campaigns without a violation, the bug can no longer count as found.
MISSES_MAX = CAMPAIGNS - CAMPAIGNS_MIN + 1
# A campaign takes consecutive seeds, so the first seeds of two must be far apart.
SEEDS_APART = 1000
BUG_BUDGET, SEARCH_FLAGS = "--budget 15m", "--budget 10m"
# A campaign's last runs end after its budget.
CAMPAIGN_SECONDS = 1100
THIS_BUG = Cause("", "this bug")


@dataclass(frozen=True)
class Setup:
    target: str
    version: str
    uses: str
    options: list[str] = field(default_factory=list)
    flags: str = ""
    cores: float = 0.4
    known: str = ""
    stop_at_first: bool = True

    @property
    def title(self) -> str:
        title = " with ".join([self.version, *(f"`{option}`" for option in self.options)])
        if self.known:
            title += f", with [known findings]({self.known.removeprefix('results/libraries/')})"
        return title if self.stop_at_first else f"{title}, for the whole budget"

    @property
    def bug_flags(self) -> str:
        """The flags that end a campaign for one bug."""
        return f"{BUG_BUDGET} --stop-at-first" if self.stop_at_first else BUG_BUDGET

    @property
    def arguments(self) -> list[str]:
        """The arguments of `ordeal run` that follow the target."""
        options = [word for option in self.options for word in ("--option", option)]
        options += ["--known", self.known] if self.known else []
        return [*options, *shlex.split(self.flags)]

    @property
    def command(self) -> str:
        return shlex.join(["run", "--target", self.target, *self.arguments])

    def campaign(self, series: str, index: int, flags: str, after: str = "") -> Job:
        return Job(
            f"{series}/{index + 1}",
            Campaign(f"{self.command} {flags} --seed {index * SEEDS_APART + 1}"),
            Cost(self.cores * CAMPAIGN_SECONDS, CAMPAIGN_SECONDS),
            (self.uses,),
            Violations.ATTRIBUTED,
            after,
        )


@dataclass(frozen=True)
class Bug:
    cause: Cause
    library: str
    affected: Setup
    control: Setup


def load_bugs(root: Path) -> list[Bug]:
    def bug(
        name: str,
        library: str,
        title: str,
        source: str,
        target: str,
        affected: dict[str, Any],
        control: dict[str, Any],
        **_: object,
    ) -> Bug:
        setups = Setup(target, **affected), Setup(target, **control)
        return Bug(Cause(name, title, source), library, *setups)

    return rows(root / FILE, "bug", bug)


def describe(
    results: Results, jobs: Sequence[Job], causes: Mapping[str, Cause], prefix: str = ""
) -> str:
    """Counts the runs of some campaigns by their result. `prefix` leads to results/."""
    codes = [code for it in results.outcomes(jobs) for code in it.runs.values()]
    counts = Counter(causes[name].link(prefix) for job in jobs for name in results.causes(job))
    counts["undecided"] = codes.count(UNDECIDED)
    counts["errors without a verdict"] = sum(code not in VERDICTS for code in codes)
    parts = [f"{count}: {what}" for what, count in counts.items() if count]
    return "; ".join([f"{fraction(code == VALID for code in codes)} valid", *parts])


@dataclass(frozen=True)
class Experiment:
    """A bug with all of its campaigns, of which the first `MISSES_MAX` are certain to run."""

    bug: Bug
    campaigns: list[Job]
    control: Job

    def jobs(self, results: Results) -> list[Job]:
        first, later = self.campaigns[:MISSES_MAX], [*self.campaigns[MISSES_MAX:], self.control]
        if any(it in results and results[it].outcome.is_violation for it in first):
            return first + later
        if pending := [it for it in first if it not in results]:
            return first + [replace(it, after=pending[0].key) for it in later]
        return first

    def trials(self, results: Results) -> list[Job]:
        """Returns the campaigns without the control."""
        return [job for job in self.jobs(results) if job.key != self.control.key]

    def hits(self, results: Results) -> list[Job]:
        """Returns the campaigns, including the control, in which this bug caused a violation."""
        return [job for job in self.jobs(results) if self.bug.cause.name in results.causes(job)]

    def is_found(self, results: Results) -> bool:
        hits = self.hits(results)
        return len(hits) >= CAMPAIGNS_MIN and self.control not in hits

    def row(self, results: Results, causes: Mapping[str, Cause]) -> list[str]:
        bug, jobs = self.bug, self.jobs(results)
        campaigns = self.trials(results)
        seconds = [results[job].wall for job in self.hits(results) if job != self.control]
        is_rejected = bool(seconds) and not self.is_found(results)
        control = "not run"
        if self.control in jobs:
            control = f"{bug.control.title}: {describe(results, [self.control], causes, '../')}"
        return [
            f"{bug.library} {bug.affected.title}",
            bug.cause.link(),
            f"{len(seconds)} of {len(campaigns)}" + ", not counted" * is_rejected,
            f"{statistics.median(seconds):.0f} s" if seconds else "–",
            describe(results, campaigns, {**causes, bug.cause.name: THIS_BUG}, "../"),
            control,
        ]


def experiment(bug: Bug) -> Experiment:
    series, flags = f"library/{bug.cause.name}", bug.affected.bug_flags
    campaigns = [bug.affected.campaign(series, it, flags) for it in range(CAMPAIGNS)]
    # Bugs with the same control share its campaign.
    control = bug.control.campaign(f"control/{bug.control.uses}", 0, bug.control.bug_flags)
    return Experiment(bug, campaigns, control)


def released_bugs(bugs: Sequence[Bug], causes: Mapping[str, Cause]) -> Measurement:
    experiments = [experiment(bug) for bug in bugs]

    def jobs(results: Results) -> list[Job]:
        return [job for it in experiments for job in it.jobs(results)]

    def blocks(results: Results) -> list[Block]:
        controlled = [it for it in experiments if it.control in it.jobs(results)]
        controls = {it.control.key: results[it.control].outcome for it in controlled}
        flagged = sum(outcome.is_violation for outcome in controls.values())
        recurred = {it.control.key for it in controlled if it.control in it.hits(results)}
        attributed = f", and a language model attributes {len(recurred)} of those to such a bug"
        found = [it for it in experiments if it.is_found(results)]
        at_once = sum(it.campaigns[0] in it.hits(results) for it in found)
        summary = (
            f"ordeal finds {len(found)} of {len(experiments)} bugs that "
            f"{len({bug.library for bug in bugs})} libraries have released, each in at least "
            f"{CAMPAIGNS_MIN} of {CAMPAIGNS} searches with a budget of 15 minutes, and "
            f"{at_once} of them in the first. With the bugs "
            f"fixed or disabled, {flagged} of {len(controls)} searches report a "
            f"violation{attributed if flagged else ''}."
        )
        head = ["library", "bug", "campaigns", "median length", "runs", "control"]
        text = table(head, (it.row(results, causes) for it in experiments))
        provenance = f"{results.provenance(jobs(results))} {LABELS}"
        return [
            section(TRACK_RECORD, "libraries", summary, provenance),
            section(LIBRARIES, "libraries", text, provenance),
            headline("libraries", len(found), len(experiments)),
        ]

    return Measurement("libraries", jobs, blocks)


@dataclass(frozen=True)
class Search:
    name: str
    library: str
    setup: Setup

    def campaign(self, index: int, after: str) -> Job:
        return self.setup.campaign(f"search/{self.name}", index, SEARCH_FLAGS, after)


def newest_versions(root: Path, causes: Mapping[str, Cause]) -> Measurement:
    def search(name: str, library: str, **keys: Any) -> Search:
        return Search(name, library, Setup(**keys))

    searches = rows(root / FILE, "search", search)

    def jobs(results: Results) -> list[Job]:
        return [job for it in searches for job in for_a_cpu_hour(results, it.campaign)]

    def row(results: Results, search: Search) -> list[str]:
        campaigns = for_a_cpu_hour(results, search.campaign)
        minutes = f"{sum(results[job].cpu for job in campaigns) / 60:.0f}"
        title = f"{search.library} {search.setup.title}"
        return [title, minutes, describe(results, campaigns, causes)]

    def blocks(results: Results) -> list[Block]:
        text = table(["library", "CPU minutes", "runs"], (row(results, it) for it in searches))
        provenance = f"{results.provenance(jobs(results))} {LABELS}"
        return [section(FINDINGS, "searches", text, provenance)]

    return Measurement("searches", jobs, blocks)
