"""Reads attributions.toml, which records the cause of each violation that a figure counts."""

from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path

from .declarations import rows
from .errors import UsageError

FILE = "results/attributions.toml"
FALSE_ALARM, UNKNOWN = "false-alarm", "unknown"


@dataclass(frozen=True)
class Cause:
    name: str
    title: str
    # A URL, or a path relative to results/.
    page: str = ""

    def link(self, prefix: str = "") -> str:
        """Returns Markdown for a document from which `prefix` leads to results/."""
        target = self.page if "://" in self.page else prefix + self.page
        return f"[{self.title}]({target})" if self.page else self.title


@dataclass(frozen=True)
class Attribution:
    runs: list[str]
    cause: str
    evidence: str


def other_causes(root: Path) -> list[Cause]:
    """Returns the causes that are neither a finding nor one of the library bugs."""
    fixed = [Cause(FALSE_ALARM, "a false alarm"), Cause(UNKNOWN, "an unknown cause")]
    return fixed + rows(root / FILE, "cause", Cause)


def load(root: Path, causes: Collection[str]) -> dict[str, str]:
    """Returns the name of the cause of each attributed run."""
    result: dict[str, str] = {}
    for attribution in rows(root / FILE, "attribution", Attribution):
        if attribution.cause not in causes:
            known = ", ".join(causes)
            raise UsageError(f"{FILE}: unknown cause {attribution.cause}; expected one of: {known}")
        if not attribution.evidence.strip():
            raise UsageError(f"{FILE}: {attribution.runs} has no evidence; describe it")
        for run in attribution.runs:
            if run in result:
                raise UsageError(f"{FILE}: {run} has two attributions; remove one")
            result[run] = attribution.cause
    return result
