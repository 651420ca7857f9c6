"""A short sample of the detection and false-alarm measurements, which shows a regression."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from ..job import Job, Violations
from ..markdown import table
from ..outcome import UNDECIDED, VALID
from ..results import Measurement, Results
from .defaults import BUNDLED, THIRD_PARTY
from .defects import is_found, until_found

# These cover different parts of the node, and the first seed usually finds each.
DEFECTS = (
    "no_log_check_in_vote",
    "no_stale_term_nudge",
    "ack_on_append",
    "commit_on_half",
    "match_from_refusal",
    "heartbeat_is_ack",
    "read_leader_local",
    "read_without_apply",
    "ack_before_fsync",
    "names_never_synced",
    "torn_tail_accepted",
    "snapshot_in_place",
    "snapshot_merged",
    "forward_retried",
    "dedup_in_leader_memory",
)
# Default runs are expected to find nothing in these systems. These are their numbers of seeds.
BUNDLED_CONTROLS = 4
CONTROLS = {"etcd": 2, "consul": 1, "mongodb": 1, "postgres": 1, "valkey": 1}


def controls() -> list[Job]:
    systems = {system.name: system for system in THIRD_PARTY}
    jobs = BUNDLED.fresh_jobs(BUNDLED_CONTROLS)
    jobs += [job for name, seeds in CONTROLS.items() for job in systems[name].fresh_jobs(seeds)]
    return [replace(job, violations=Violations.KEPT) for job in jobs]


def jobs(results: Results) -> list[Job]:
    searches = (until_found(results, defect) for defect in DEFECTS)
    return [*controls(), *(job for search in searches for job in search)]


def measurement() -> Measurement:
    return Measurement("sample", jobs, lambda _: [])


def detection(results: Results, defect: str) -> str:
    search = until_found(results, defect)
    if is_found(results, search):
        return f"found in run {len(search)}"
    return "missed" if search[-1] in results else ""


def verdict(results: Results, job: Job) -> str:
    if job not in results:
        return ""
    return {VALID: "valid", UNDECIDED: "undecided"}.get(results[job].outcome.exit, "violation")


def summaries(results: Results) -> dict[str, str]:
    """Returns the result of each case, which is empty unless its runs have finished."""
    detections = {defect: detection(results, defect) for defect in DEFECTS}
    return detections | {job.name: verdict(results, job) for job in controls()}


@dataclass(frozen=True)
class Baseline:
    commit: str
    result: str


@dataclass(frozen=True)
class Case:
    """The search for one defect, or one default run."""

    name: str
    result: str
    baseline: Baseline | None

    @property
    def is_worse(self) -> bool:
        is_bad = self.result in ("missed", "undecided", "violation")
        return is_bad and self.baseline is not None and self.result != self.baseline.result


def cases(results: Results, earlier: Sequence[Results]) -> list[Case]:
    """Returns the cases of `results`, each with the first of `earlier` that has its result."""
    baselines: dict[str, Baseline] = {}
    for candidate in earlier:
        for name, result in summaries(candidate).items():
            if result:
                baselines.setdefault(name, Baseline(candidate.commit, result))

    return [Case(name, result, baselines.get(name)) for name, result in summaries(results).items()]


def comparison(compared: Sequence[Case], commit: str) -> str:
    """Returns a table of the baselines and the results at `commit`."""

    def row(case: Case) -> list[str]:
        before = f"{case.baseline.result} at {case.baseline.commit}" if case.baseline else "none"
        return [f"`{case.name}`", before, case.result or "–"]

    return table(["case", "baseline", f"commit {commit}"], map(row, compared))
