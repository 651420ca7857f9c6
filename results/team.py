#!/usr/bin/env python3
"""Measures known findings, `replay --confirm` and `--bisect`; see results/benchmark/README.md.

    results/team.py ORDEAL WORK_DIRECTORY {pairs|alike|alike_with_events|confirm|bisect}

Each measurement prints a Markdown table, and leaves its runs in the work directory.
"""

import argparse
import json
import subprocess
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path

WITH_EVENTS = ("--nodes", "3")
BLACK_BOX = (*WITH_EVENTS, "--node-flag=--trace=/dev/null")
EPISODES = ["--workload", "mixed", "--nemesis", "mixed", "--time", "30s"]
# The accepted defect and the added one.
PAIRS = [
    ("ack_on_append", "torn_tail_refused"),
    ("read_leader_local", "ack_on_append"),
    ("cas_result_guessed", "transaction_split"),
    ("transaction_split", "cas_result_guessed"),
    ("forward_retried", "commit_on_half"),
    ("torn_tail_refused", "read_leader_local"),
    ("read_any_local", "no_log_check_in_vote"),
    ("commit_on_half", "transaction_split"),
    ("read_unconfirmed", "cas_result_guessed"),
    ("no_log_check_in_vote", "proposed_again_on_apply"),
    ("second_header", "proposed_again_on_apply"),
    ("fsync_never", "transaction_split"),
]
# Each first defect is one of PAIRS, whose entries are reused.
ALIKE = [
    ("read_leader_local", "read_any_local"),
    ("ack_on_append", "commit_on_half"),
    ("cas_result_guessed", "ack_on_append"),
    ("torn_tail_refused", "fsync_never"),
    ("second_header", "ack_on_append"),
]
# Plans that are too short or too sparse to show their defects every time.
UNFIXED = [
    ("read_leader_local", "--workload register --nemesis isolate-leader --time 4s --rate 20"),
    ("ack_on_append", "--workload set --nemesis isolate --time 4s --rate 40"),
    ("no_log_check_in_vote", "--workload set --nemesis isolate --time 5s --rate 40"),
]
TRIES = 7
# The published figures used this rule for FIXED, which is more lenient than the default.
ANY_GAIN = ["--rarer", "1"]
SEEDS_MAX = 30
COMMITS, BAD_COMMIT = 8, 5
CAS_CHECK = 'values.get(key, "") != expected'


@dataclass(frozen=True)
class Workplace:
    """A directory, and the `ordeal` executable that runs in it."""

    executable: Path
    directory: Path
    node_flags: tuple[str, ...] = BLACK_BOX

    def below(self, name: str) -> "Workplace":
        (self.directory / name).mkdir(parents=True, exist_ok=True)
        return replace(self, directory=self.directory / name)

    def execute(self, *command: str) -> subprocess.CompletedProcess[str]:
        done = subprocess.run(command, cwd=self.directory, capture_output=True, text=True)
        with (self.directory / "log.txt").open("a") as log:
            log.write(f"$ {' '.join(command)}\n{done.stderr}{done.stdout}exit {done.returncode}\n")
        return done

    def ordeal(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        return self.execute(str(self.executable), *arguments)

    def campaign(self, seed: int, defects: list[str], *flags: str) -> int:
        """Runs three seeds from `seed`, and returns the exit code."""
        enabled = [f"--defect={defect}" for defect in defects]
        seeds = ["--runs", "3", "--jobs", "2", "--seed", str(seed)]
        return self.ordeal("run", *seeds, *enabled, *self.node_flags, *EPISODES, *flags).returncode

    def accept(self, defect: str) -> str:
        """Accepts a campaign with `defect`, and returns the result of another with new seeds."""
        self.campaign(1, [defect])
        self.ordeal("accept", "results/campaigns/seeds-1", "--reason", defect)
        (self.directory / "known.toml").touch()

        code = self.campaign(11, [defect], "--known", "known.toml")
        return "green" if code == 0 else f"exit {code}: {self.kinds(11, False)}"

    def kinds(self, seed: int, is_known: bool) -> str:
        """Lists the kinds of the findings of a campaign that are known, or that are not."""
        journal = self.directory / f"results/campaigns/seeds-{seed}/journal.jsonl"
        runs = map(json.loads, journal.read_text().splitlines())
        findings = [finding for run in runs for finding in run.get("findings", [])]
        kinds = {one["kind"] for one in findings if ("known" in one) == is_known}
        return ", ".join(sorted(kinds)) or "–"

    def reports_new(self, seed: int, defects: list[str]) -> str:
        """Runs a campaign with known findings, and says whether it fails for a new one."""
        flags = ["--known", "known.toml", "--baseline", "results/campaigns/seeds-11"]
        code = self.campaign(seed, defects, *flags)
        summary = self.directory / f"results/campaigns/seeds-{seed}/summary.md"
        is_new = code in (1, 3) and "### new: " in summary.read_text()
        return f"yes: {self.kinds(seed, False)}" if is_new else f"no (exit {code})"


def print_table(heads: list[str], rows: list[list[str]]) -> None:
    for cells in (heads, ["---"] * len(heads), *rows):
        print(f"| {' | '.join(cells)} |")


def pairs(root: Workplace) -> None:
    def measure(pair: tuple[str, str]) -> list[str]:
        first, second = pair
        place = root.below(first)
        alone = place.accept(first)
        both = place.reports_new(21, [first, second])
        return [f"`{first}`", place.kinds(1, False), alone, f"`{second}`", both]

    with ThreadPoolExecutor(2) as pool:
        rows = list(pool.map(measure, PAIRS))
    print_table(["accepted", "its kinds", "alone", "added", "reported as new"], rows)


def alike(root: Workplace) -> None:
    """Needs the work directory of `pairs`."""

    def measure(pair: tuple[str, str]) -> list[str]:
        first, second = pair
        return [f"`{first}`", f"`{second}`", root.below(first).reports_new(31, [first, second])]

    with ThreadPoolExecutor(2) as pool:
        rows = list(pool.map(measure, ALIKE))
    print_table(["accepted", "added", "reported as new"], rows)


def alike_with_events(root: Workplace) -> None:
    def measure(pair: tuple[str, str]) -> list[str]:
        first, second = pair
        place = replace(root, node_flags=WITH_EVENTS).below(f"events-{first}")
        alone = place.accept(first)
        return [f"`{first}`", alone, f"`{second}`", place.reports_new(31, [first, second])]

    with ThreadPoolExecutor(2) as pool:
        rows = list(pool.map(measure, ALIKE))
    print_table(["accepted", "alone", "added", "reported as new"], rows)


def confirm(root: Workplace) -> None:
    def measure(case: tuple[str, str]) -> list[str]:
        defect, flags = case
        place = root.below(f"confirm-{defect}")
        for seed in range(1, SEEDS_MAX):
            arguments = [f"--defect={defect}", f"--seed={seed}", *BLACK_BOX, *flags.split()]
            if place.ordeal("run", *arguments).returncode == 1:
                break
        command = ["replay", "results", "--confirm", "--jobs", "1", "--budget", "5m", *ANY_GAIN]
        codes = [place.ordeal(*command).returncode for _ in range(TRIES)]
        [rates] = place.directory.glob("results/replays/*/rates.jsonl")
        series = [json.loads(line) for line in rates.read_text().splitlines()]
        hits, runs = (sum(one[key] for one in series) for key in ("hits", "runs"))
        counts = [str(codes.count(code)) for code in (1, 2, 0)]
        return [f"`{defect}`", f"`{flags}`", f"{hits} of {runs}", *counts]

    with ThreadPoolExecutor(len(UNFIXED)) as pool:
        rows = list(pool.map(measure, UNFIXED))
    print_table(["defect", "plan", "measured rate", "not fixed", "undecided", "fixed"], rows)


def bisect(root: Workplace) -> None:
    """Breaks compare-and-set in one of several commits of the starter's server, and fixes it."""
    place = root.below("bisect")
    place.ordeal("target", "new", "kv")
    server = place.directory / "kv/server.py"
    git = ["git", "-c", "user.name=ordeal", "-c", "user.email=ordeal@example.invalid"]
    place.execute(*git, "init")
    for number in range(1, COMMITS + 1):
        text = server.read_text() + f"# commit {number}\n"
        server.write_text(text.replace(CAS_CHECK, "False") if number == BAD_COMMIT else text)
        place.execute(*git, "add", "kv")
        place.execute(*git, "commit", "--message", f"commit {number}")
    plan = "--option reads=primary --nodes 3 --nemesis none --time 3s --seed 1"
    place.ordeal("run", "--target", "./kv", *plan.split())
    replay = [str(place.executable), "replay", "results", "--target", "./kv", *ANY_GAIN]
    place.execute(*git, "bisect", "start", "HEAD", f"HEAD~{COMMITS - 1}")
    place.execute(*git, "bisect", "run", *replay, "--bisect")
    found = place.execute(*git, "log", "-1", "--format=%s", "refs/bisect/bad").stdout.strip()
    place.execute(*git, "bisect", "reset")
    server.write_text(server.read_text().replace("None and False", f"None and {CAS_CHECK}"))
    lines = place.execute(*replay, "--confirm").stdout.splitlines()
    result = next(line for line in lines if line.startswith(("FIXED", "NOT FIXED", "UNDECIDED")))
    print_table(["bad", "found", "after the fix"], [[f"commit {BAD_COMMIT}", found, result]])


def main() -> None:
    measurements = {one.__name__: one for one in (pairs, alike, alike_with_events, confirm, bisect)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("ordeal", type=Path)
    parser.add_argument("directory", type=Path)
    parser.add_argument("measurement", choices=measurements)
    arguments = parser.parse_args()
    root = Workplace(arguments.ordeal.resolve(), arguments.directory.resolve())
    measurements[arguments.measurement](root)


if __name__ == "__main__":
    main()
