"""Default runs of the built-in systems in their safe configurations, and their false alarms."""

import statistics
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from ..attributions import FALSE_ALARM, UNKNOWN, Cause
from ..job import Cost, Job, Violations
from ..markdown import BENCHMARK, TRACK_RECORD, enumeration, fraction, headline, section, table
from ..outcome import UNDECIDED, VALID
from ..results import Block, Measurement, Results
from .seeds import installed, runs

LABELS = "The causes are model-labelled."
# False alarms are counted on seeds that development has not used.
FIRST_FRESH_SEED = 201
THIRD_PARTY_SEEDS, BUNDLED_SEEDS = 5, 20


@dataclass(frozen=True)
class System:
    name: str
    title: str
    # The arguments that select it.
    flags: str
    uses: tuple[str, ...]
    # The estimated cost of a default run.
    cost: Cost

    def jobs(self, seeds: int, first_seed: int = 1) -> list[Job]:
        return runs(
            f"default/{self.name}",
            f"run {self.flags}",
            self.cost,
            seeds=seeds,
            first_seed=first_seed,
            uses=self.uses,
            violations=Violations.ATTRIBUTED,
        )

    def fresh_jobs(self, seeds: int = THIRD_PARTY_SEEDS) -> list[Job]:
        return self.jobs(seeds, FIRST_FRESH_SEED)


def third_party(target: str, title: str, cpu: int, version: str = "", option: str = "") -> System:
    flags = f"--target {target} --option {option}" if option else f"--target {target}"
    return System(target, title, flags, installed(version), Cost(cpu, max(150, 1.8 * cpu)))


BUNDLED = System("raft", "the bundled node", "--target raft", (), Cost(35, 105))
POSTGRES = third_party("postgres", "PostgreSQL", 100)
# The newest version of each that `install` provides.
THIRD_PARTY = (
    third_party("consul", "Consul", 110, "consul-1.7"),
    third_party("etcd", "etcd", 120, "etcd-unstable"),
    third_party("galera", "MariaDB Galera", 270),
    third_party("mongodb", "MongoDB", 170, "mongodb-8.3"),
    third_party("mongodb-sharded", "sharded MongoDB", 260, "mongodb-8.3"),
    third_party("nats", "NATS", 200, "nats-unstable", "sync=always"),
    third_party("patroni", "Patroni", 300),
    POSTGRES,
    third_party("rabbitmq", "RabbitMQ", 330, "rabbitmq-4.2"),
    third_party("redis", "Redis", 60),
    third_party("valkey", "Valkey", 55, "valkey-9.1"),
    third_party("valkey-cluster", "Valkey in cluster mode", 55, "valkey-9.1"),
    third_party("zookeeper", "ZooKeeper", 260, "zookeeper-unstable"),
)


def versioned(title: str, results: Results, jobs: Sequence[Job]) -> str:
    """Returns `title` with the versions that the runs reported."""
    versions = sorted({it.version for it in results.outcomes(jobs) if it.version})
    return f"{title} {', '.join(versions)}".strip()


def other_seeds(
    results: Results, jobs: Sequence[Job], causes: Mapping[str, Cause], prefix: str = ""
) -> str:
    """Lists the seeds that were not valid, by their cause."""
    seeds = defaultdict(list)
    for job in jobs:
        seed = int(job.name.rpartition("/")[2])
        for cause in results.causes(job):
            seeds[causes[cause].link(prefix)].append(seed)
        if results[job].outcome.exit == UNDECIDED:
            seeds["undecided"].append(seed)
    groups = (f"seed{'s' * (len(it) > 1)} {enumeration(it)}: {why}" for why, it in seeds.items())
    return "; ".join(groups)


def built_in(causes: Mapping[str, Cause]) -> Measurement:
    series = {BUNDLED.title: BUNDLED.fresh_jobs(BUNDLED_SEEDS)}
    series |= {system.title: system.fresh_jobs() for system in THIRD_PARTY}
    jobs = [job for it in series.values() for job in it]

    def blocks(results: Results) -> list[Block]:
        rows = [
            [
                versioned(title, results, seeds),
                fraction(it.exit == VALID for it in results.outcomes(seeds)),
                f"{statistics.median(results[job].cpu for job in seeds):.0f} s",
                other_seeds(results, seeds, causes, "../"),
            ]
            for title, seeds in series.items()
        ]
        text = table(["system", "exit 0", "median CPU time", "other seeds"], rows)
        return [section(BENCHMARK, "defaults", text, f"{results.provenance(jobs)} {LABELS}")]

    return Measurement("defaults", lambda _: jobs, blocks)


def false_alarms(causes: Mapping[str, Cause]) -> Measurement:
    bundled = BUNDLED.fresh_jobs(BUNDLED_SEEDS)
    others = [job for system in THIRD_PARTY for job in system.fresh_jobs()]
    jobs = [*bundled, *others]

    def count(results: Results, group: Sequence[Job], cause: str) -> int:
        return sum(cause in results.causes(job) for job in group)

    def row(results: Results, title: str, group: Sequence[Job], details: str) -> list[object]:
        outcomes = results.outcomes(group)
        violations = sum(it.is_violation for it in outcomes)
        alarms, unknown = count(results, group, FALSE_ALARM), count(results, group, UNKNOWN)
        undecided = sum(it.exit == UNDECIDED for it in outcomes)
        return [
            title,
            len(group),
            alarms,
            unknown,
            violations - alarms - unknown,
            undecided,
            details,
        ]

    def blocks(results: Results) -> list[Block]:
        rows = [
            row(results, BUNDLED.title, bundled, other_seeds(results, bundled, causes)),
            row(
                results,
                f"all {len(THIRD_PARTY)} third-party targets",
                others,
                "[by system](benchmark/README.md#default-runs)",
            ),
        ]
        head = ["target", "runs", "false alarms", "unknown cause", "true violations", "undecided"]
        text = table([*head, "details"], rows)
        return [
            section(TRACK_RECORD, "false-alarms", text, f"{results.provenance(jobs)} {LABELS}"),
            headline("false-alarms", count(results, others, FALSE_ALARM), len(others)),
        ]

    return Measurement("false-alarms", lambda _: jobs, blocks)
