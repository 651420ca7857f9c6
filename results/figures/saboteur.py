"""Makes a correct system fail during a run, without ordeal's knowledge.

The saboteur acts from outside, so the target and its plan stay those of a default run. It touches
only processes that write to a node's log in the run's own directory.
"""

import json
import os
import random
import re
import signal
import subprocess
import threading
import time
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ABORT, HANG, LOSS = "abort", "hang", "loss"
ANY_FAULT = "any"
POLL_SECONDS = 0.1
# The time for which a hung node can run after ordeal has resumed or restarted it.
REPRIEVE_SECONDS = 0.02
# The time within which a new process becomes a server, if it ever does.
START_SECONDS = 3
LONGEST_DELAY_SECONDS = 1
ERASE_TIMEOUT_SECONDS = 3


@dataclass(frozen=True)
class Victim:
    """A system that can be sabotaged."""

    # The name of its server's processes.
    program: str
    # A shell command that deletes all data through the node `$1`. It exits with 0 only if the
    # system has acknowledged that.
    erase: str


@dataclass(frozen=True)
class Sabotage:
    victim: Victim
    # ABORT, HANG or LOSS.
    kind: str
    # The class of the fault during which it strikes, or ANY_FAULT.
    moment: str
    # The fault is one of so many first ones of that class.
    faults: int
    seed: int


@dataclass(frozen=True)
class Strike:
    node: str
    # The number of the fault after whose start it happened.
    fault: int


@dataclass(frozen=True)
class Server:
    """A process of a node."""

    pid: int
    parent: int
    node: str
    is_stopped: bool
    # The pid namespace, which all processes of its run share.
    namespace: str | None

    def send(self, number: signal.Signals) -> None:
        with suppress(ProcessLookupError):
            os.kill(self.pid, number)


def process_ids() -> list[int]:
    return [int(name) for name in os.listdir("/proc") if name.isdigit()]


def newest_id() -> int:
    """Returns the id of the process or thread that was created last."""
    return int(Path("/proc/loadavg").read_text().split()[-1])


def pid_namespace(pid: int) -> str | None:
    with suppress(OSError):
        return os.readlink(f"/proc/{pid}/ns/pid")
    return None


def is_process(pid: int) -> bool:
    """Returns false for the id of a further thread, and for an unused one."""
    with suppress(OSError):
        return f"\nTgid:\t{pid}\n" in Path(f"/proc/{pid}/status").read_text()
    return False


def processes_between(older: int, newer: int, namespace: str | None) -> list[int]:
    """Returns the processes in `namespace` that were created after the id `older`, up to `newer`.

    Listing /proc visits every thread of the machine, which is too slow for each poll.
    """
    ids = range(older + 1, newer + 1) if older <= newer else process_ids()
    return [pid for pid in ids if pid_namespace(pid) == namespace and is_process(pid)]


def servers(
    results: Path, program: str, nodes: str = r"\w+", among: Iterable[int] | None = None
) -> list[Server]:
    """Returns the processes of `program` in the runs under `results`. `nodes` is a pattern."""
    log = re.compile(rf"{re.escape(str(results))}/runs/[^/]+/nodes/({nodes})/log\.txt")
    found = []
    for pid in process_ids() if among is None else among:
        with suppress(OSError):
            if node := log.fullmatch(os.readlink(f"/proc/{pid}/fd/1")):
                name, _, rest = Path(f"/proc/{pid}/stat").read_text().rpartition(") ")
                state, parent = rest.split()[:2]
                if name.partition("(")[2] == program:
                    found.append(
                        Server(pid, int(parent), node[1], state == "T", pid_namespace(pid))
                    )
    return found


class Saboteur:
    """Waits for its moment in the next run under `results`, and strikes once."""

    def __init__(self, sabotage: Sabotage, results: Path, environment: Mapping[str, str]) -> None:
        self.strike: Strike | None = None
        self._sabotage, self._results, self._environment = sabotage, results, environment
        self._random = random.Random(sabotage.seed)
        self._has_run_ended = threading.Event()

    @contextmanager
    def lurking(self) -> Iterator[None]:
        thread = threading.Thread(target=self._work)
        thread.start()
        try:
            yield
        finally:
            self._has_run_ended.set()
            thread.join()

    def _polls(self, seconds: float = POLL_SECONDS) -> Iterator[None]:
        while not self._has_run_ended.wait(seconds):
            yield

    def _work(self) -> None:
        fault = self._await_moment()
        if not fault:
            return

        # A node that the fault affects is the likeliest to be excused, so it gets half the strikes.
        preferred = fault.get("nodes", []) if self._random.random() < 0.5 else []
        for _ in self._polls():
            server = self._choose(preferred)
            if server and self._attempt(server):
                self.strike = Strike(server.node, fault["fault"])
                if self._sabotage.kind == HANG:
                    self._keep_stopped(server)
                return
            preferred = []

    def _await_moment(self) -> dict[str, Any] | None:
        """Returns the record of the chosen fault soon after its start, or `None` at the end."""
        remaining = self._random.randint(1, self._sabotage.faults)
        for record in self._fault_records():
            is_wanted = self._sabotage.moment in (ANY_FAULT, record.get("class"))
            remaining -= is_wanted and record["what"] == "injecting"
            if remaining == 0:
                self._has_run_ended.wait(self._random.uniform(0, LONGEST_DELAY_SECONDS))
                return record
        return None

    def _fault_records(self) -> Iterator[dict[str, Any]]:
        consumed = 0
        for _ in self._polls():
            for path in self._results.glob("runs/[0-9]*/faults.jsonl"):
                with path.open("rb") as file:
                    file.seek(consumed)
                    *lines, _partial = file.read().split(b"\n")
                consumed += sum(len(line) + 1 for line in lines)
                yield from map(json.loads, lines)

    def _choose(self, preferred: list[str]) -> Server | None:
        """Returns the main process of a node that runs, and is not paused."""
        processes = servers(self._results, self._sabotage.victim.program)
        pids = {it.pid for it in processes}
        running = [it for it in processes if it.parent not in pids and not it.is_stopped]

        candidates = [it for it in running if it.node in preferred] or running
        candidates.sort(key=lambda it: it.node)
        return self._random.choice(candidates) if candidates else None

    def _attempt(self, server: Server) -> bool:
        """Returns true if the sabotage has taken effect."""
        if self._sabotage.kind == LOSS:
            return self._erase(server)

        server.send(signal.SIGABRT if self._sabotage.kind == ABORT else signal.SIGSTOP)
        return True

    def _erase(self, server: Server) -> bool:
        """Sends the command to `server` inside its network namespace, where no partition is."""
        address = f"10.77.0.{server.node.removeprefix('n')}"
        enter = ["nsenter", f"--target={server.pid}", "--net"]
        limit = ["timeout", "--signal=KILL", str(ERASE_TIMEOUT_SECONDS)]
        command = [*enter, *limit, "sh", "-c", self._sabotage.victim.erase, "erase", address]
        return subprocess.run(command, env=self._environment, capture_output=True).returncode == 0

    def _keep_stopped(self, first: Server) -> None:
        """Stops the node of `first` again whenever ordeal has resumed or restarted it."""
        # Examining every process this often would take a tenth of a core from the run.
        # An id is assigned shortly before its process appears, so each is examined in two polls.
        marks = deque([newest_id()], maxlen=3)
        watched_until = dict.fromkeys(process_ids(), time.monotonic() + START_SECONDS)
        for _ in self._polls(REPRIEVE_SECONDS):
            now = time.monotonic()
            marks.append(newest_id())
            for pid in processes_between(marks[0], marks[-1], first.namespace):
                watched_until.setdefault(pid, now + START_SECONDS)

            program = self._sabotage.victim.program
            for server in servers(self._results, program, first.node, watched_until):
                watched_until[server.pid] = now + START_SECONDS
                if not server.is_stopped:
                    server.send(signal.SIGSTOP)
            watched_until = {pid: until for pid, until in watched_until.items() if now < until}
