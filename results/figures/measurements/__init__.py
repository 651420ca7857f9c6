"""The measurements. Each module declares its jobs and formats their outcomes."""

from pathlib import Path

from .. import attributions
from ..results import Measurement
from . import (
    costs,
    defaults,
    defects,
    findings,
    hunt,
    levels,
    libraries,
    published,
    unprivileged,
)


def load(root: Path) -> tuple[list[Measurement], list[str]]:
    """Returns the measurements in the order in which they run, and the names of all causes."""
    found, bugs, seeded = findings.load(root), libraries.load_bugs(root), defects.load(root)
    listed = [*(it.cause for it in found), *(it.cause for it in bugs)]
    causes = {it.name: it for it in [*listed, *attributions.other_causes(root)]}
    measurements = [
        defects.targeted(),
        defects.black_box(seeded),
        defaults.built_in(causes),
        defaults.false_alarms(causes),
        published.measurement(root),
        findings.measurement(root, found),
        levels.isolation(),
        levels.sequential(),
        unprivileged.measurement(root, seeded, causes),
        costs.harness(root),
        costs.simulated_disk(root),
        libraries.released_bugs(root, bugs, causes),
        libraries.added_themes(root, bugs, causes),
        libraries.newest_versions(root, causes),
        hunt.measurement(),
    ]
    return measurements, list(causes)
