"""The result of one job, as the journal stores it."""

from dataclasses import dataclass, field

VALID, UNDECIDED, VIOLATIONS = 0, 2, (1, 3)
VERDICTS = (VALID, UNDECIDED, *VIOLATIONS)


@dataclass(frozen=True)
class Outcome:
    """An exit code, and the facts that the tables need. It has no messages and no paths."""

    exit: int
    # Each kind of anomaly, as `AXIS KIND`.
    kinds: list[str] = field(default_factory=list)
    # Whether an anomaly is the expected one.
    is_expected: bool = False
    operations: int = 0
    main_ms: int = 0
    # The version that the system reported.
    version: str = ""
    # The exit code of each run of a campaign, by the run's name.
    runs: dict[str, int] = field(default_factory=dict)
    # Further results, which each procedure names.
    numbers: dict[str, float] = field(default_factory=dict)
    text: str = ""

    @property
    def is_violation(self) -> bool:
        return self.exit in VIOLATIONS

    @property
    def is_error(self) -> bool:
        return self.exit not in VERDICTS

    @property
    def axes(self) -> list[str]:
        return list(dict.fromkeys(kind.split()[0] for kind in self.kinds))


@dataclass(frozen=True)
class Entry:
    """One line of the journal. Times are in seconds."""

    job: str
    commit: str
    outcome: Outcome
    wall: float
    cpu: float
    machine: str
