"""Checks at weaker levels: PostgreSQL's isolation levels, and sequential consistency."""

from ..job import Cost, Job, Violations
from ..markdown import BENCHMARK, fraction, section, table
from ..outcome import VALID, VIOLATIONS
from ..procedures import RecheckedRun
from ..results import Block, Measurement, Results
from .defaults import versioned
from .seeds import SEEDS, installed

# For each setting, the level that the target declares for it, and the next stronger one.
SETTINGS = {
    "serializable": ("serializable", "strict-serializable"),
    "repeatable-read": ("snapshot-isolation", "serializable"),
    "read-committed": ("read-committed", "snapshot-isolation"),
}
ISOLATION = (
    "run --target postgres --option isolation={} --workload append --nemesis kill --nodes 3 "
    "--rate 100 --time 20s --seed {}"
)
STALE_READS = {"etcd": "reads=serializable", "ZooKeeper": "reads=local"}
LONG_HISTORY = (
    "run --target {} --option {} --level sequential --workload register --nodes 3 --rate 1500 "
    "--concurrency 18 --op-timeout 3s --nemesis isolate --fault-interval 30s --fault-duration 2s "
    "--time 2m --seed 1"
)


def isolation() -> Measurement:
    series = {
        setting: [
            Job(
                f"isolation/{setting}/{seed}",
                RecheckedRun(ISOLATION.format(setting, seed), stronger),
                Cost(15, 40),
                installed(),
                violations=Violations.KEPT,
            )
            for seed in range(1, SEEDS + 1)
        ]
        for setting, (_, stronger) in SETTINGS.items()
    }
    jobs = [job for it in series.values() for job in it]

    def blocks(results: Results) -> list[Block]:
        rows = []
        for setting, (level, stronger) in SETTINGS.items():
            outcomes = results.outcomes(series[setting])
            valid = fraction(it.exit == VALID for it in outcomes)
            flagged = fraction(it.is_violation for it in outcomes)
            violating = fraction(it.numbers["exit"] in VIOLATIONS for it in outcomes)
            again = f"`{stronger}` in {violating} runs"
            rows.append([f"`{setting}`", f"`{level}`", valid, flagged, again])
        text = table(["setting", "checked for", "exit 0", "flagged", "violates"], rows)
        operations = sum(it.operations for it in results.outcomes(jobs)) // len(jobs)
        system = versioned("PostgreSQL", results, jobs)
        method = (
            f"`ordeal {ISOLATION.format('serializable', 'N')}` on {system}, and the same for the "
            f"other settings. A run has {operations:,} transactions on average."
        )
        return [section(BENCHMARK, "isolation", method, text, results.provenance(jobs))]

    return Measurement("isolation", lambda _: jobs, blocks)


def sequential() -> Measurement:
    jobs = {
        title: Job(
            f"sequential/{title.lower()}/1",
            RecheckedRun(LONG_HISTORY.format(title.lower(), option), "sequential"),
            Cost(220, 160, is_exclusive=True),
            installed(),
            violations=Violations.KEPT,
        )
        for title, option in STALE_READS.items()
    }

    def row(results: Results, title: str, job: Job) -> list[str]:
        outcome = results[job].outcome
        numbers = outcome.numbers
        return [
            versioned(title, results, [job]),
            f"{outcome.operations:,}",
            f"{numbers['stale_reads']:,.0f}",
            f"{numbers['exit']:.0f}",
            f"{numbers['cpu']:.1f} s",
            f"{numbers['peak_mib']:.0f} MiB",
        ]

    def blocks(results: Results) -> list[Block]:
        head = ["system", "operations", "stale reads, at least", "exit", "time", "peak memory"]
        text = table(head, (row(results, *it) for it in jobs.items()))
        method = (
            f"`ordeal {LONG_HISTORY.format('etcd', STALE_READS['etcd'])}`, and the same on "
            f"ZooKeeper with `{STALE_READS['ZooKeeper']}`."
        )
        provenance = results.provenance(jobs.values())
        return [section(BENCHMARK, "sequential", method, text, provenance)]

    return Measurement("sequential", lambda _: list(jobs.values()), blocks)
