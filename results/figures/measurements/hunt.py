"""Searches built-in systems for new bugs. It yields kept runs, and no figures."""

from functools import partial

from ..job import Cost, Job, Violations
from ..procedures import Campaign
from ..results import Measurement, Results
from .defaults import THIRD_PARTY, System
from .seeds import for_a_cpu_hour

# The smallest and the usual number of nodes. Sweeps also run on a single node, because peers can
# repair what a crash broke. Valkey needs its Sentinels, and on a single NATS server, every sweep
# ends at the known loss of the stream.
NODES = {
    "etcd": (1, 3),
    "mongodb": (1, 3),
    "nats": (3, 3),
    "rabbitmq": (1, 3),
    "valkey": (4, 6),
    "zookeeper": (1, 3),
}
ROUNDS = (
    "--nemesis crash-points --nodes {0}",
    "--nemesis crash-points --nodes {0} --crash-first-start",
    "--nemesis mixed --nodes {1}",
    "--nemesis crash-points --nodes {1}",
    "--nemesis swarm --nodes {1}",
    "--nemesis crash-points --nodes {1} --crash-first-start",
)
# Long runs at a low rate spend their CPU time on faults, instead of on start-up and clients.
EFFORT = "--time 120s --rate 80"
RUNS = 4


def campaign(system: System, index: int, after: str) -> Job:
    faults = ROUNDS[index % len(ROUNDS)].format(*NODES[system.name])
    command = f"run {system.flags} {faults} {EFFORT} --seed {index * RUNS + 1} --runs {RUNS}"
    cost = Cost(260, 600, is_exclusive=True)
    name = f"hunt/{system.name}/{index + 1}"
    return Job(name, Campaign(command), cost, system.uses, violations=Violations.KEPT, after=after)


def jobs(results: Results) -> list[Job]:
    systems = (system for system in THIRD_PARTY if system.name in NODES)
    return [job for it in systems for job in for_a_cpu_hour(results, partial(campaign, it))]


def measurement() -> Measurement:
    return Measurement("hunt", jobs, lambda _: [], is_optional=True)
