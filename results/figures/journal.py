"""The journal: one JSON line for each job that has ended."""

import fcntl
import json
import os
import threading
from dataclasses import asdict
from pathlib import Path

from .errors import UsageError
from .outcome import Entry, Outcome


def encode(entry: Entry) -> str:
    """Returns the line for `entry`, without the fields that have their default."""
    fields = asdict(entry)
    outcome = fields["outcome"].items()
    fields["outcome"] = {key: value for key, value in outcome if value or key == "exit"}
    return json.dumps(fields, separators=(",", ":"), ensure_ascii=False) + "\n"


def read(path: Path) -> list[Entry]:
    """Returns the entries of a journal, ignoring the partial last line that a crash can leave."""
    lines = path.read_bytes().split(b"\n")[:-1] if path.exists() else []
    entries = []
    for number, line in enumerate(lines, 1):
        try:
            fields = json.loads(line)
            entries.append(Entry(**{**fields, "outcome": Outcome(**fields["outcome"])}))
        except (ValueError, TypeError, KeyError) as error:
            message = f"line {number} of {path} is not a journal entry ({error!r})"
            raise UsageError(f"{message}; restore the file from git") from error
    return entries


class Journal:
    """A journal that is open for appending. Only one process can have it open."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._file = path.open("ab")
        self._lock = threading.Lock()
        try:
            fcntl.flock(self._file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            self._file.close()
            raise UsageError(f"another measurement is using {path}; wait for it") from error
        self.entries = read(path)
        self._file.truncate(path.read_bytes().rfind(b"\n") + 1)

    def add(self, entry: Entry) -> None:
        # git replaces the file if the checkout moves to a commit with another journal.
        with self._lock, self._path.open("ab") as file:
            file.write(encode(entry).encode())
            file.flush()
            os.fsync(file.fileno())
            self.entries = [*self.entries, entry]

    def close(self) -> None:
        self._file.close()
