"""Reads the TOML files that declare the measurements."""

import tomllib
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

from .errors import UsageError

Row = TypeVar("Row")


def rows(path: Path, key: str, row: Callable[..., Row]) -> list[Row]:
    """Calls `row` with the keys of each `[[key]]` table in a file."""
    try:
        return [row(**table) for table in tomllib.loads(path.read_text()).get(key, [])]
    except (OSError, TypeError, ValueError) as error:
        raise UsageError(f"cannot read [[{key}]] in {path}: {error}; correct the file") from error
