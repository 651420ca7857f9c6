"""Executes jobs concurrently until none is left, the time is up, or a signal arrives."""

import signal
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait

from .job import Job
from .journal import Journal
from .machine import Machine
from .schedule import Capacity, Estimates, startable

SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
POLL_SECONDS = 0.1


def work(
    ready: Callable[[], Sequence[Job]],
    machine: Machine,
    journal: Journal,
    capacity: Capacity,
    deadline: float,
) -> int:
    """Attempts each job that `ready` returns once. Returns the signal that stopped it, or 0."""
    stop, signals = threading.Event(), [0]
    active: dict[Future[None], Job] = {}
    attempted: set[str] = set()

    def attempt(job: Job) -> None:
        if entry := machine.execute(job, stop):
            journal.add(entry)
            kind = "ERROR, exit" if entry.outcome.is_error else "exit"
            times = f"{entry.wall:.0f} s, {entry.cpu:.0f} CPU seconds"
            print(f"{job.name}: {kind} {entry.outcome.exit} after {times}\n", end="", flush=True)

    def is_stopping() -> bool:
        return len(signals) > 1 or time.monotonic() >= deadline

    handlers = {it: signal.signal(it, lambda number, _: signals.append(number)) for it in SIGNALS}
    threads = ThreadPoolExecutor(capacity.jobs)
    try:
        while not is_stopping():
            fresh = [job for job in ready() if job.key not in attempted]
            estimates, left = Estimates(journal.entries), deadline - time.monotonic()
            for job in startable(fresh, active.values(), estimates, capacity, left):
                attempted.add(job.key)
                active[threads.submit(attempt, job)] = job
            if not active:
                break
            while not is_stopping() and not wait(active, POLL_SECONDS, FIRST_COMPLETED).done:
                pass
            for future in [it for it in active if it.done()]:
                del active[future]
                future.result()
    finally:
        stop.set()
        threads.shutdown()
        for number, handler in handlers.items():
            signal.signal(number, handler)
    for future in active:
        future.result()
    return signals[-1]
