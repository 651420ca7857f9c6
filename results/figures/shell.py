"""Executes the commands of one job, accounts for their CPU time, and stops them on request."""

import os
import signal
import subprocess
import threading
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from .errors import Interrupted

NOBODY = 65534
POLL_SECONDS = 0.02
# The time that ordeal's other processes get to clean up after the first one was killed.
CLEANUP_SECONDS = 5


@dataclass(frozen=True)
class Completed:
    code: int
    stdout: str
    cpu: float


@dataclass
class Shell:
    # The worktree of the measured commit.
    root: Path
    ordeal: Path
    # An empty directory for the job's files. The commands' stderr goes to `output.txt` there.
    directory: Path
    environment: Mapping[str, str]
    stop: threading.Event
    # Whether commands run as the user `nobody`, and in `directory` instead of `root`.
    is_nobody: bool = False
    # The CPU seconds of all commands so far, including their descendants.
    cpu: float = 0

    def run(self, command: Sequence[str | Path]) -> Completed:
        if self.stop.is_set():
            raise Interrupted
        # The command must not outlive this program, even after SIGKILL.
        wrapper = ["setpriv", "--pdeathsig=KILL"]
        if self.is_nobody:
            os.chown(self.directory, NOBODY, NOBODY)
            wrapper += [f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
        printed = self.directory / "stdout.txt"
        with printed.open("w") as stdout, (self.directory / "output.txt").open("a") as stderr:
            process = subprocess.Popen(
                [*wrapper, "--", *command],
                cwd=self.directory if self.is_nobody else self.root,
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=stdout,
                stderr=stderr,
                # Ctrl-C must not reach ordeal, which would return a verdict on a partial run.
                process_group=0,
            )
        while not (ended := os.wait4(process.pid, os.WNOHANG))[0]:
            if self.stop.is_set():
                kill(process)
                raise Interrupted
            time.sleep(POLL_SECONDS)
        _, status, usage = ended
        process.returncode = os.waitstatus_to_exitcode(status)
        cpu = usage.ru_utime + usage.ru_stime
        self.cpu += cpu
        text = printed.read_text(errors="replace")
        return Completed(process.returncode, text, cpu)


def kill(process: subprocess.Popen[bytes]) -> None:
    """Kills `process`, and then the members of its group that do not exit by themselves."""
    process.kill()
    process.wait()
    deadline = time.monotonic() + CLEANUP_SECONDS
    with suppress(ProcessLookupError):
        while time.monotonic() < deadline:
            os.killpg(process.pid, 0)
            time.sleep(POLL_SECONDS)
        os.killpg(process.pid, signal.SIGKILL)
