#!/usr/bin/env python3
"""Compares the CPU time that two builds of ordeal spend per operation in default etcd runs.

    harness/benches/overhead.py OLD_BINARY NEW_BINARY [SEEDS]

Both run each seed at the same time, so that other load affects them equally. Everything except the
etcd processes counts: the harness, its fault backends, the clients and the checks.
"""

import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

# A killed node's CPU time since its last sample counts against ordeal.
SAMPLE_SECONDS = 0.1


def sample_nodes(pid: int, seconds: dict[int, float]) -> None:
    """Updates `seconds` with the CPU time of every etcd process below `pid`."""
    with suppress(OSError):
        name, _, fields = Path(f"/proc/{pid}/stat").read_text().rpartition(") ")
        if name.endswith("(etcd"):
            user, system = fields.split()[11:13]
            seconds[pid] = (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")
            return
        if "(python" not in name:
            for children in Path(f"/proc/{pid}/task").glob("*/children"):
                for child in children.read_text().split():
                    sample_nodes(int(child), seconds)


def measure(binary: str, seed: int) -> tuple[int, float, float]:
    """Returns the operations of one run, the nodes' CPU seconds, and all other CPU seconds."""
    with tempfile.TemporaryDirectory() as results:
        command = [binary, "run", "--target", "etcd", "--seed", str(seed), "--results", results]
        run = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        nodes: dict[int, float] = {}
        while not (ended := os.wait4(run.pid, os.WNOHANG))[0]:
            sample_nodes(run.pid, nodes)
            time.sleep(SAMPLE_SECONDS)
        run.returncode = os.waitstatus_to_exitcode(ended[1])
        if run.returncode not in range(4):
            sys.exit(f"`{' '.join(command[:6])}` has no verdict (exit {run.returncode})")
        lines = Path(results, "runs/latest/history.jsonl").read_text().splitlines()
    operations = sum(json.loads(line)["type"] == "invoke" for line in lines)
    in_nodes = sum(nodes.values())
    return operations, in_nodes, ended[2].ru_utime + ended[2].ru_stime - in_nodes


def main() -> None:
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    binaries, seeds = sys.argv[1:3], int(sys.argv[3]) if len(sys.argv) == 4 else 3
    print("| seed | build | operations | nodes | all else | per operation |")
    print("|---|---|---:|---:|---:|---:|")
    ratios = []
    for seed in range(1, seeds + 1):
        with ThreadPoolExecutor() as pool:
            runs = list(pool.map(measure, binaries, [seed, seed]))
        costs = [1000 * other / operations for operations, _, other in runs]
        for build, (count, nodes, other), cost in zip(["old", "new"], runs, costs):
            print(f"| {seed} | {build} | {count} | {nodes:.1f} s | {other:.1f} s | {cost:.2f} ms |")
        ratios.append(costs[1] / costs[0])
    print(f"\nnew / old, median: {statistics.median(ratios):.2f}")


if __name__ == "__main__":
    main()
