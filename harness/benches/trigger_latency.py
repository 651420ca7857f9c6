#!/usr/bin/env python3
"""Measures how long a node keeps running after it prints a line that triggers a fault.

    harness/benches/trigger_latency.py BINARY

The starter's server gets a thread that prints the line, and then reads the clock until it notices
that it was paused. That thread occupies one core.
"""

import re
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

FAULTS = 30
PROBE = """
def probe():
    while True:
        time.sleep(0.3)
        printed = last = time.monotonic()
        print("pause me", flush=True)
        while (now := time.monotonic()) - last < 0.25 and now - printed < 0.3:
            last = now
        if now - last >= 0.25:
            print(f"ran for {1000 * (last - printed):.2f} ms", flush=True)
threading.Thread(target=probe, daemon=True).start()
is_primary ="""


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as scratch:
        target, plan = Path(scratch, "kv"), Path(scratch, "plan.toml")
        subprocess.run([sys.argv[1], "target", "new", target], check=True, capture_output=True)
        server = target / "server.py"
        server.write_text(server.read_text().replace("\nis_primary =", PROBE, 1))
        faults = "".join(
            f"[[fault]]\nid = {index + 1}\nat_ms = {1700 * index}\nfor_ms = 700\n"
            "fault = 'pause n1 on log pause me'\n"
            for index in range(FAULTS)
        )
        plan.write_text(f"nodes = 1\nrate = 10\ntime = '{2 * FAULTS}s'\n{faults}")
        command = [sys.argv[1], "run", str(plan), "--target", str(target), "--results", scratch]
        run = subprocess.run(command, capture_output=True, text=True, check=False)
        if run.returncode not in (0, 2):
            sys.exit(f"the run exited with {run.returncode}:\n{run.stderr}{run.stdout}")
        log = Path(scratch, "runs/latest/nodes/n1/log.txt").read_text()
    times = [float(time) for time in re.findall(r"ran for (\S+) ms", log)]
    print(f"{len(times)} of {FAULTS} pauses came within 300 ms of the line")
    print(f"median {statistics.median(times):.1f} ms, maximum {max(times):.1f} ms")


if __name__ == "__main__":
    main()
