"""A short sample of the detection and false-alarm measurements, which shows a regression."""

from collections.abc import Sequence
from dataclasses import replace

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
    jobs = BUNDLED.jobs(BUNDLED_CONTROLS)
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


def comparison(results: Results, baseline: Results) -> tuple[str, Sequence[str]]:
    """Returns a table of both commits' results, and the cases that have become worse."""
    cases = {name: (detection(baseline, name), detection(results, name)) for name in DEFECTS}
    cases |= {job.name: (verdict(baseline, job), verdict(results, job)) for job in controls()}
    bad = ("missed", "undecided", "violation")
    worse = [name for name, (before, now) in cases.items() if now in bad and now != before]
    rows = [[f"`{name}`", before or "–", now or "–"] for name, (before, now) in cases.items()]
    return table(["case", f"commit {baseline.commit}", f"commit {results.commit}"], rows), worse
