"""Stops a server that has met a write error, so that ordeal starts it again.

    restarter.py LOG PID_FILE

Such a server keeps running, but its stream stays disabled until an operator restarts it:
https://github.com/nats-io/nats-server/pull/7788
"""

import os
import signal
import sys
import time
from contextlib import suppress
from pathlib import Path

SIGN = b"Critical write error"
# The time for which the server can run on after its error.
POLL_SECONDS = 1


def main(log: Path, pid_file: Path) -> None:
    with log.open("rb") as output:
        # The earlier lines are those of other processes.
        output.seek(0, os.SEEK_END)
        recent = b""
        while SIGN not in recent:
            time.sleep(POLL_SECONDS)
            recent = recent[-len(SIGN) :] + output.read()

    with suppress(ProcessLookupError):
        os.kill(int(pid_file.read_text()), signal.SIGTERM)
    # The exit of a sidecar would be a failure of the node.
    signal.pause()


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
