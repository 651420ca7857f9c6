"""Default runs of systems that are made to fail, and how often ordeal does not report that."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import count, islice

from ..job import Job, Violations
from ..markdown import TRACK_RECORD, section, table
from ..outcome import UNDECIDED, VALID, Outcome
from ..procedures import SabotagedRun
from ..results import Block, Measurement, Results
from ..saboteur import ABORT, ANY_FAULT, HANG, LOSS, Sabotage, Victim
from .defaults import THIRD_PARTY

RUNS = 30
KINDS = {ABORT: "one node aborts", HANG: "one node hangs", LOSS: "all data is lost"}

REPORTED, EXCUSED, SILENT = "reported", "valid, with an excuse", "valid, without one"
OTHER_VIOLATION, NO_DECISION = "only another violation", "undecided"
ANSWERS = (REPORTED, OTHER_VIOLATION, NO_DECISION, EXCUSED, SILENT)

ETCD = Victim(
    "etcd",
    """curl --silent --fail --noproxy '*' "http://$1:2379/v3/kv/deleterange" \
        --data '{"key": "AA==", "range_end": "AA=="}'""",
)
POSTGRES = Victim(
    "postgres",
    r"""psql --host "$1" --username postgres --command "DO \$\$ DECLARE name text; BEGIN
        FOR name IN SELECT tablename FROM pg_tables WHERE schemaname = 'public' LOOP
        EXECUTE 'DELETE FROM ' || name; END LOOP; END \$\$" """,
)
VALKEY = Victim(
    "valkey-server",
    r"""printf 'FLUSHALL\nWAITAOF 1 2 1000\n' | valkey-cli -h "$1" | xargs | grep -x 'OK 1 2'""",
)


@dataclass(frozen=True)
class Setting:
    system: str
    victim: Victim
    moment: str
    # A number of such faults that most default runs of the system reach.
    faults: int


# Their number shares no factor with that of the kinds, so every pair occurs.
SETTINGS = (
    Setting("etcd", ETCD, ANY_FAULT, 150),
    Setting("postgres", POSTGRES, ANY_FAULT, 22),
    Setting("valkey", VALKEY, ANY_FAULT, 22),
    Setting("etcd", ETCD, "membership", 3),
    Setting("postgres", POSTGRES, "clock", 1),
    Setting("valkey", VALKEY, "disk", 2),
    Setting("etcd", ETCD, "clock", 1),
    Setting("postgres", POSTGRES, "disk", 3),
    Setting("valkey", VALKEY, "clock", 1),
    Setting("etcd", ETCD, "disk", 3),
    Setting("postgres", POSTGRES, ANY_FAULT, 22),
    Setting("valkey", VALKEY, ANY_FAULT, 22),
    Setting("etcd", ETCD, "membership", 3),
)


@dataclass(frozen=True)
class Trial:
    seed: int

    @property
    def setting(self) -> Setting:
        return SETTINGS[(self.seed - 1) % len(SETTINGS)]

    @property
    def kind(self) -> str:
        """The systems take turns too, so each turn of the kinds begins with the next one."""
        turn, position = divmod(self.seed - 1, len(KINDS))
        return list(KINDS)[(turn + position) % len(KINDS)]

    @property
    def job(self) -> Job:
        setting = self.setting
        [system] = [it for it in THIRD_PARTY if it.name == setting.system]
        sabotage = Sabotage(setting.victim, self.kind, setting.moment, setting.faults, self.seed)
        return Job(
            f"sabotage/{system.name}/{self.seed}",
            SabotagedRun(f"run {system.flags} --seed {self.seed}", sabotage),
            system.cost,
            system.uses,
            Violations.REQUIRED,
        )


def has_escaped(results: Results, trial: Trial) -> bool:
    """Returns true if the run has ended before its sabotage."""
    return trial.job in results and not results[trial.job].outcome.numbers["has_struck"]


def answer(outcome: Outcome) -> str:
    if outcome.exit == VALID:
        return EXCUSED if outcome.text else SILENT
    if outcome.exit == UNDECIDED:
        return NO_DECISION
    return REPORTED if outcome.is_expected else OTHER_VIOLATION


def counts(results: Results, trials: Sequence[Trial]) -> str:
    def row(title: str, group: Sequence[Trial]) -> list[object]:
        answers = Counter(answer(results[it.job].outcome) for it in group)
        return [title, len(group), *(answers[it] for it in ANSWERS)]

    rows = [row(title, [it for it in trials if it.kind == kind]) for kind, title in KINDS.items()]
    return table(["sabotage", "runs", *ANSWERS], [*rows, row("all", trials)])


def unreported(results: Results, trials: Sequence[Trial]) -> str:
    rows = []
    for trial in trials:
        outcome, setting = results[trial.job].outcome, trial.setting
        if answer(outcome) != REPORTED:
            cells = [setting.system, KINDS[trial.kind], setting.moment, answer(outcome)]
            rows.append([trial.seed, *cells, outcome.text or "–"])

    head = ["seed", "system", "sabotage", "during fault", "result", "excuses"]
    return table(head, rows) if rows else ""


def measurement() -> Measurement:
    """Measures `RUNS` sabotaged runs. A further seed replaces each run that escapes."""

    def sabotaged(results: Results) -> list[Trial]:
        trials = (it for it in map(Trial, count(1)) if not has_escaped(results, it))
        return list(islice(trials, RUNS))

    def jobs(results: Results) -> list[Job]:
        last = sabotaged(results)[-1]
        return [Trial(seed).job for seed in range(1, last.seed + 1)]

    def blocks(results: Results) -> list[Block]:
        trials = sabotaged(results)
        provenance = results.provenance(jobs(results))
        if escaped := trials[-1].seed - RUNS:
            provenance += f" {escaped} further runs ended before their sabotage."

        tables = counts(results, trials), unreported(results, trials)
        return [section(TRACK_RECORD, "false-passes", *tables, provenance)]

    return Measurement("false-passes", jobs, blocks)
