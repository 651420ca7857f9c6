"""The kinds of work that a job can do. Each returns an outcome, or raises `JobError`."""

import json
import math
import re
import shlex
import shutil
import statistics
import tomllib
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from .errors import FAILURE, JobError
from .outcome import VALID, VERDICTS, Outcome
from .saboteur import ABORT, HANG, LOSS, Sabotage, Saboteur
from .shell import Completed, Shell

# The axis of the invariants on protocol events.
TRACE = "trace"
AXES = ("consistency", "durability", "progress", "assertions", TRACE)
# In the order of their exit codes.
VALIDITIES = ("valid", "invalid", "unknown")
# A plan fixes the rate and the time, so two runs of it differ slightly in their operations.
OPERATIONS_TOLERANCE = 0.05


def ordeal(shell: Shell, *arguments: str | Path) -> Completed:
    """Runs ordeal, which must reach a verdict."""
    completed = shell.run([shell.ordeal, *arguments])
    if completed.code not in VERDICTS:
        raise JobError(completed.code, f"`ordeal {arguments[0]}` exited with {completed.code}")
    return completed


def anomalies(verdict: dict[str, Any]) -> list[str]:
    """Describes each violation in a verdict as `AXIS KIND: MESSAGE`."""
    return [
        f"{axis} {anomaly['kind']}: {anomaly['message']}"
        for axis in AXES
        for finding in verdict.get(axis, {}).get("findings", [])
        if finding["validity"] == "invalid"
        for anomaly in finding["anomalies"]
    ]


def latest_verdict(shell: Shell) -> dict[str, Any]:
    verdict: dict[str, Any] = json.loads((shell.directory / "runs/latest/verdict.json").read_text())
    return verdict


def checked_events(verdict: dict[str, Any]) -> int:
    """Returns the number of protocol events on which a verdict rests."""
    findings = verdict.get(TRACE, {}).get("findings", [])
    return sum(finding.get("statistics", {}).get("lines", 0) for finding in findings)


@dataclass(frozen=True)
class Run:
    """One run."""

    arguments: str
    # A regular expression for the expected anomaly, as `anomalies` describes it.
    expect: str = ""

    def perform(self, shell: Shell) -> Outcome:
        code = ordeal(shell, *shlex.split(self.arguments), "--results", shell.directory).code
        run = shell.directory / "runs/latest"
        verdict = latest_verdict(shell)
        if verdict.get("signal"):
            raise JobError(FAILURE, "a signal from another program cut the run short")
        facts = dict(json.loads((run / "course.json").read_text())["facts"])
        # A JVM's warning starts with its uptime, such as `[0.002s]`.
        version = re.search(r"(?<![\[\d.])\d+(\.\d+)+", facts.get("version", ""))
        found = anomalies(verdict)
        return Outcome(
            code,
            kinds=list(dict.fromkeys(text.split(":")[0] for text in found)),
            is_expected=bool(self.expect) and any(re.search(self.expect, it) for it in found),
            operations=sum(verdict["operations"][it] for it in ("ok", "fail", "info")),
            main_ms=verdict["timing"]["main_ms"],
            version=version[0] if version else "",
        )


@dataclass(frozen=True)
class RunWithEvents(Run):
    """A run of a store with an adapter. The number `events` counts those that were checked."""

    def perform(self, shell: Shell) -> Outcome:
        outcome = super().perform(shell)
        events = checked_events(latest_verdict(shell))

        if outcome.exit == VALID and not events:
            fix = "delete the installed store, and run results/libraries/install"
            raise JobError(FAILURE, f"`ordeal {self.arguments}` checked no events; {fix}")
        return replace(outcome, numbers={"events": events})


@dataclass(frozen=True)
class RunWithDamage:
    """A run with events, which may damage files even if the target declares that unsupported."""

    # The directory of a target that has `protocol_events`.
    target: str
    flags: str

    def perform(self, shell: Shell) -> Outcome:
        path = copy_target(shell.root / self.target, shell.directory / "target")
        path.write_text(re.sub(r"(?m)^(unsupported_faults\.)?damage = .*$", "", path.read_text()))

        target = shlex.quote(str(path.parent))
        return RunWithEvents(f"run --target {target} {self.flags}").perform(shell)


@dataclass(frozen=True)
class SabotagedRun:
    """A run in which the system is made to fail. The expected anomaly is that failure.

    The numbers are whether the saboteur `has_struck`, and the `node` and the `fault` at which it
    did. The text names the verdict's excuses.
    """

    arguments: str
    sabotage: Sabotage

    def perform(self, shell: Shell) -> Outcome:
        saboteur = Saboteur(self.sabotage, shell.directory.resolve(), shell.environment)
        with saboteur.lurking():
            outcome = Run(self.arguments).perform(shell)
        if not (strike := saboteur.strike):
            return replace(outcome, numbers={"has_struck": 0})

        expected = {
            ABORT: rf"progress unplanned_death: {strike.node} ",
            HANG: rf"progress (?!unplanned_death).*\b{strike.node}\b",
            LOSS: r"(durability|consistency) ",
        }[self.sabotage.kind]
        verdict = latest_verdict(shell)
        excuses = sorted({f"`{it['excuse']}`" for it in verdict.get("excuses", [])})
        return replace(
            outcome,
            is_expected=any(re.match(expected, it) for it in anomalies(verdict)),
            numbers={"has_struck": 1, "node": int(strike.node[1:]), "fault": strike.fault},
            text=", ".join(excuses),
        )


@dataclass(frozen=True)
class DefectRun:
    """One of the runs of `ordeal mutants`: a default plan, plus a defect if any.

    That command cannot execute a single run, or one without namespaces.
    """

    defect: str
    flags: str

    def plan(self, shell: Shell) -> str:
        flags = shlex.split(self.flags)
        return ordeal(shell, "run", "--dry-run", "--stop-on-violation", *flags).stdout

    def perform(self, shell: Shell) -> Outcome:
        plan, start = self.plan(shell), "\ndefects = ["
        if plan.count(start) != 1:
            raise JobError(FAILURE, "the plan does not have exactly one list `defects`")
        plan = plan.replace(start, f'{start}"{self.defect}", ' if self.defect else start)
        path = shell.directory / "plan.toml"
        path.write_text(plan)
        return Run(shlex.join(["run", str(path)])).perform(shell)


@dataclass(frozen=True)
class BlackBoxRun(DefectRun):
    """One of the runs of `ordeal mutants --trace off`, whose nodes report no events."""

    def plan(self, shell: Shell) -> str:
        # A flag replaces the settings that the seed selects, so they are repeated. The plan is
        # generated again, because its faults must not wait for events.
        default = tomllib.loads(super().plan(shell))
        node_flags = [*default["node_flags"], "--trace=/dev/null"]
        flags = [f"--nodes={default['nodes']}", *(f"--node-flag={it}" for it in node_flags)]
        return DefectRun(self.defect, f"{self.flags} {shlex.join(flags)}").plan(shell)


@dataclass(frozen=True)
class MutantsTable:
    """Has `ordeal mutants` format finished runs, because only it knows each defect's tier."""

    arguments: str
    # The content of that command's own journal. It must have every run.
    runs: str

    def perform(self, shell: Shell) -> Outcome:
        (shell.directory / "mutants.jsonl").write_text(self.runs)
        ordeal(shell, *shlex.split(self.arguments), "--results", shell.directory)
        return Outcome(0, text=(shell.directory / "mutants.md").read_text())


@dataclass(frozen=True)
class RecheckedRun:
    """A run, and a second check of its history at `level`.

    The numbers are that check's `cpu`, `peak_mib`, the `stale_reads` that it permitted, and the
    `exit` code for consistency alone.
    """

    arguments: str
    level: str

    def perform(self, shell: Shell) -> Outcome:
        outcome = Run(self.arguments).perform(shell)
        run = shell.directory / "runs/latest"
        # The peak memory of this script's own child would include that of the script.
        peak = shell.directory / "peak.txt"
        timed = ["time", "--quiet", "--format=%M", f"--output={peak}", str(shell.ordeal)]
        check = shell.run([*timed, "check", "--json", "--level", self.level, run])
        if check.code not in VERDICTS:
            raise JobError(check.code, f"`time ordeal check` exited with {check.code}")
        file = json.loads(check.stdout)[0]
        permitted = [it.get("statistics", {}).get("permitted", {}) for it in file["findings"]]
        numbers = {
            "exit": VALIDITIES.index(file["verdict"]["consistency"]["validity"]),
            "cpu": round(check.cpu, 2),
            "peak_mib": round(int(peak.read_text()) / 1024),
            "stale_reads": sum(it.get("stale-read", 0) for it in permitted),
        }
        return replace(outcome, numbers=numbers)


@dataclass(frozen=True)
class CostRatio:
    """Two runs on one machine. The number `ratio` compares their CPU time per operation."""

    numerator: str
    denominator: str

    def perform(self, shell: Shell) -> Outcome:
        costs = []
        for arguments in (self.numerator, self.denominator):
            before = shell.cpu
            operations = Run(arguments).perform(shell).operations
            if not operations:
                raise JobError(FAILURE, f"`ordeal {arguments}` had no operations")
            costs.append((shell.cpu - before) / operations)
        return Outcome(0, numbers={"ratio": round(costs[0] / costs[1], 3)})


@dataclass(frozen=True)
class EventCost:
    """Two valid runs of one plan, side by side, of which only one has protocol events.

    The number `ratio` compares their whole CPU time. The operations and the number `events` are
    those of the run with events.
    """

    # The directory of a target that has `protocol_events`.
    target: str
    flags: str

    def perform(self, shell: Shell) -> Outcome:
        silent_target = shell.directory / "silent-target"
        copy_without_events(shell.root / self.target, silent_target)

        # Both runs see the same machine, whose speed varies from minute to minute.
        with ThreadPoolExecutor() as threads:
            first = threads.submit(self._run, shell, self.target, has_events=True)
            second = threads.submit(self._run, shell, str(silent_target), has_events=False)
        reporting, silent = first.result(), second.result()
        shell.cpu += reporting.numbers["cpu"] + silent.numbers["cpu"]

        if not math.isclose(reporting.operations, silent.operations, rel_tol=OPERATIONS_TOLERANCE):
            counts = f"{reporting.operations} and {silent.operations} operations"
            raise JobError(FAILURE, f"the runs had {counts}; repeat them on an idle machine")

        ratio = round(reporting.numbers["cpu"] / silent.numbers["cpu"], 3)
        return replace(reporting, numbers={"ratio": ratio, "events": reporting.numbers["events"]})

    def _run(self, parent: Shell, target: str, has_events: bool) -> Outcome:
        directory = parent.directory / ("with-events" if has_events else "without-events")
        directory.mkdir()
        shell = replace(parent, directory=directory, cpu=0)

        arguments = f"run --target {shlex.quote(target)} {self.flags}"
        outcome = Run(arguments).perform(shell)
        events = checked_events(latest_verdict(shell))

        if outcome.exit != VALID or bool(events) != has_events:
            result = f"exited with {outcome.exit} after {events} events"
            expected = f"a valid run {'with' if has_events else 'without'} events"
            raise JobError(FAILURE, f"`ordeal {arguments}` {result}; the ratio needs {expected}")
        return replace(outcome, numbers={"cpu": shell.cpu, "events": events})


def copy_target(target: Path, copy: Path) -> Path:
    """Copies the files of a target, and returns the path of the new `target.toml`."""
    copy.mkdir()
    for file in filter(Path.is_file, target.iterdir()):
        shutil.copy(file, copy)
    return copy / "target.toml"


def copy_without_events(target: Path, copy: Path) -> None:
    """Copies the files of a target, such that its nodes do not get `ORDEAL_EVENTS`."""
    path = copy_target(target, copy)

    # The client has a `command` too, but in a table.
    top, table_start, tables = f"\n{path.read_text()}".partition("\n[")
    for old, new in [
        ("\nprotocol_events = true", ""),
        ("\ncommand = [", '\ncommand = ["env", "-u", "ORDEAL_EVENTS", '),
    ]:
        if old not in top:
            raise JobError(FAILURE, f"{target}/target.toml lacks `{old.strip()}`; add it")
        top = top.replace(old, new)
    path.write_text(top + table_start + tables)


@dataclass(frozen=True)
class Campaign:
    """A campaign. It has an outcome if any of its runs has a verdict, and lists the others too."""

    arguments: str

    def perform(self, shell: Shell) -> Outcome:
        command = [str(shell.ordeal), *shlex.split(self.arguments)]
        code = shell.run([*command, "--results", shell.directory]).code
        journals = shell.directory.glob("campaigns/*/journal.jsonl")
        lines = [json.loads(line) for it in journals for line in it.read_text().splitlines()]
        runs = {line["case"]: line["exit"] for line in lines}
        verdicts = [it for it in (1, 3, 2, 0) if it in runs.values()]
        has_failed_run = any(it not in VERDICTS for it in runs.values())
        if not (code in VERDICTS or (code == FAILURE and has_failed_run)):
            raise JobError(code, f"the campaign exited with {code}")
        if not verdicts:
            raise JobError(FAILURE, "no run of the campaign has a verdict")
        return Outcome(verdicts[0], runs=runs)


@dataclass(frozen=True)
class Program:
    """A benchmark or a test that must succeed. `{ordeal}` in its command is the binary."""

    command: str
    # A regular expression for its output. Each named group gives a number: the median of all
    # matches. A group that ends in `s` or `ms` gives seconds.
    pattern: str

    def perform(self, shell: Shell) -> Outcome:
        words = [word.format(ordeal=shell.ordeal) for word in shlex.split(self.command)]
        completed = shell.run(words)
        if completed.code != 0:
            raise JobError(FAILURE, f"`{self.command}` exited with {completed.code}")
        matches = [it.groupdict() for it in re.finditer(self.pattern, completed.stdout)]
        if not matches:
            raise JobError(FAILURE, f"the output of `{self.command}` lacks `{self.pattern}`")
        medians = {key: statistics.median(number(it[key]) for it in matches) for key in matches[0]}
        return Outcome(0, numbers=medians)


def number(text: str) -> float:
    return float(text[:-2]) / 1000 if text.endswith("ms") else float(text.removesuffix("s"))


Procedure = (
    Run
    | RunWithDamage
    | SabotagedRun
    | DefectRun
    | MutantsTable
    | RecheckedRun
    | CostRatio
    | EventCost
    | Campaign
    | Program
)
