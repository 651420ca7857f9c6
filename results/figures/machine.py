"""This machine: its description, its installed systems, and the execution of one job on it."""

import os
import re
import shutil
import stat
import subprocess
import threading
import time
from dataclasses import dataclass, replace
from pathlib import Path

from .errors import FAILURE, Interrupted, JobError, UsageError
from .job import Job, Violations
from .outcome import VALID, Entry, Outcome
from .procedures import Campaign, EventCost, Procedure, Run, RunWithDamage
from .shell import Shell
from .source import Source

# Without these, ordeal would leave faults out, and the figures would describe another test.
REQUIRED_FAULTS = ("power-loss", "clock")


def cores() -> int:
    return len(os.sched_getaffinity(0))


def description() -> str:
    model = re.search(r"^model name\s*: (.*)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    processor = " ".join(model[1].split()) if model else os.uname().machine
    kernel = ".".join(os.uname().release.split(".")[:2])
    noun = "core" if cores() == 1 else "cores"
    return f"{cores()} {noun} of {processor} with Linux {kernel}"


def create_work_directory(path: Path) -> None:
    path.mkdir(parents=True, exist_ok=True)
    # The repository's own tests skip a directory with this file.
    (path / "CACHEDIR.TAG").write_text("Signature: 8a477f597d28d172789f06886806bc55\n")


@dataclass(frozen=True)
class Machine:
    # The checkout, which has the documents and the installed systems.
    root: Path
    # The parent of the jobs' directories.
    work: Path
    source: Source

    @property
    def systems(self) -> Path:
        return Path(os.environ.get("ORDEAL_SYSTEMS", self.root / "results/systems")).resolve()

    @property
    def ordeal(self) -> Path:
        return self.work / "ordeal"

    def prepare(self, binary: Path) -> None:
        """Takes a copy of `binary`, which a build cannot change, and checks that it works here."""
        self.ordeal.unlink(missing_ok=True)
        shutil.copy(binary, self.ordeal)
        doctor = subprocess.run([self.ordeal, "doctor"], capture_output=True, text=True)
        for fault in REQUIRED_FAULTS:
            if not re.search(rf"^{fault} +yes", doctor.stdout, re.MULTILINE):
                raise UsageError(f"this machine cannot inject {fault} faults; see `ordeal doctor`")

    def obstacle(self, job: Job) -> str:
        """Returns the reason why `job` cannot run here, or an empty string."""
        for name in job.uses:
            if not (self.systems / name / "installed").exists():
                scripts = "results/benchmark/install or results/libraries/install"
                return f"{self.systems / name} is not installed; run {scripts}"
        if job.refuses_root and os.geteuid() == 0:
            for parent in filter(Path.exists, self.work.parents):
                if not parent.stat().st_mode & stat.S_IXOTH:
                    return f"the user nobody cannot enter {parent}; move the clone"
        return ""

    def execute(self, job: Job, stop: threading.Event) -> Entry | None:
        """Executes `job` from its start. Returns `None` if `stop` interrupted it."""
        directory = self.work / job.directory(self.source.commit)
        if directory.exists():
            shutil.rmtree(directory)
        directory.mkdir()
        is_nobody = job.refuses_root and os.geteuid() == 0
        environment = self._environment(job, directory)
        shell = Shell(self.source.worktree, self.ordeal, directory, environment, stop, is_nobody)
        procedure, started = self._procedure(job), time.monotonic()
        try:
            outcome = procedure.perform(shell)
        except Interrupted:
            shutil.rmtree(directory, ignore_errors=True)
            return None
        except (JobError, OSError, LookupError, ValueError) as error:
            with (directory / "output.txt").open("a") as output:
                print(f"measure.py: no verdict: {error!r}", file=output)
            outcome = Outcome(error.code if isinstance(error, JobError) else FAILURE)
        wall, cpu = round(time.monotonic() - started, 1), round(shell.cpu, 1)
        if not is_kept(job, outcome):
            shutil.rmtree(directory, ignore_errors=True)
        return Entry(job.key, self.source.commit, outcome, wall, cpu, description())

    def _procedure(self, job: Job) -> Procedure:
        """Returns the procedure of `job`, with `{uses}` replaced."""
        procedure = job.procedure
        if not job.uses:
            return procedure

        uses = str(self.systems / job.uses[-1])
        if isinstance(procedure, Campaign | Run):
            return replace(procedure, arguments=procedure.arguments.replace("{uses}", uses))
        if isinstance(procedure, EventCost | RunWithDamage):
            return replace(procedure, target=procedure.target.replace("{uses}", uses))
        return procedure

    def _environment(self, job: Job, directory: Path) -> dict[str, str]:
        result = {**os.environ, "ORDEAL_STATE_DIR": str(directory / "state")}
        if job.uses:
            installed = [str(self.systems / name / "bin") for name in job.uses]
            result["PATH"] = os.pathsep.join([*installed, "/usr/bin", os.environ["PATH"]])
        result.pop("ZOOKEEPER_JARS", None)
        for name in job.uses:
            if name.startswith("zookeeper"):
                result["ZOOKEEPER_JARS"] = str(self.systems / name / "usr/share/java")
        return result


def is_kept(job: Job, outcome: Outcome) -> bool:
    """Returns true if a person may need the files of a job that has ended."""
    if job.violations is Violations.REQUIRED:
        return not outcome.is_expected

    codes = {outcome.exit, *outcome.runs.values()}
    return outcome.is_error or (job.violations is not Violations.EXPECTED and codes != {VALID})
