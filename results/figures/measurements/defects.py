"""The seeded defects of the bundled node, with targeted faults and with default runs."""

import json
import re
from collections import defaultdict
from collections.abc import Callable, Sequence
from pathlib import Path

from ..job import Cost, Job, Violations
from ..markdown import BENCHMARK, TRACK_RECORD, enumeration, fraction, headline, section
from ..procedures import TRACE, BlackBoxRun, MutantsTable
from ..results import Block, Measurement, Results
from .seeds import SEEDS, runs

CATALOGUE = "target-node/src/defect/catalogue.rs"
ATTEMPTS = 3
MUTANTS = f"mutants --trace off --until-found --seeds {ATTEMPTS}"
# These get all ten seeds, which shows how reliably one run finds a simple bug.
TEXTBOOK = ("read_leader_local", "ack_on_append", "fsync_never")
# For these, `--defect` selects a workload and faults; see harness/src/plan/recipe.rs.
TARGETED = (
    "read_leader_local",
    "ack_on_append",
    "no_log_check_in_vote",
    "commit_prior_term",
    "confchange_no_noop",
    "conf_campaign_unapplied",
    "no_stale_term_nudge",
    "page_cache_trusted",
)


def load(root: Path) -> list[str]:
    """Returns the names of all seeded defects."""
    return re.findall(r'^ +\w+ "(\w+)" \d "', (root / CATALOGUE).read_text(), re.MULTILINE)


def targeted() -> Measurement:
    series = {
        name: runs(f"targeted/{name}", f"run --defect {name} --time 20s", Cost(6, 25))
        for name in TARGETED
    }
    jobs = [job for it in series.values() for job in it]

    def blocks(results: Results) -> list[Block]:
        by_rate = defaultdict(list)
        for name, seeds in series.items():
            by_rate[fraction(it.is_violation for it in results.outcomes(seeds))].append(f"`{name}`")
        rates = [f"{rate} seeds find each of {enumeration(it)}." for rate, it in by_rate.items()]

        traced = sum(it.is_violation and set(it.axes) <= {TRACE} for it in results.outcomes(jobs))
        text = " ".join([*rates, f"In {traced} of these runs, only an invariant was violated."])
        return [section(BENCHMARK, "targeted", f"{text} {results.provenance(jobs)}")]

    return Measurement("targeted", lambda _: jobs, blocks)


def default_run(defect: str, seed: int, sandbox: str = "", after: str = "") -> Job:
    """Returns a black-box run with `defect`, or a control run if that is empty."""
    flags = f"--seed {seed} --sandbox {sandbox}" if sandbox else f"--seed {seed}"
    name = f"{sandbox or 'defect'}/{defect or 'none'}/{seed}"
    violations = Violations.EXPECTED if defect else Violations.KEPT
    return Job(name, BlackBoxRun(defect, flags), Cost(30, 90), violations=violations, after=after)


def until_found(results: Results, defect: str, sandbox: str = "", after: str = "") -> list[Job]:
    """Returns a defect's black-box runs up to the first that has found it."""
    return attempts(results, lambda seed, key: default_run(defect, seed, sandbox, key or after))


def attempts(results: Results, run: Callable[[int, str], Job]) -> list[Job]:
    """Returns the jobs `run(1, after)`, `run(2, after)`, … up to the first with a violation."""
    jobs: list[Job] = []
    for seed in range(1, ATTEMPTS + 1):
        jobs.append(run(seed, jobs[-1].key if jobs else ""))
        if is_found(results, jobs):
            break
    return jobs


def is_found(results: Results, jobs: Sequence[Job]) -> bool:
    return jobs[-1] in results and results[jobs[-1]].outcome.is_violation


def misses(results: Results, series: dict[str, list[Job]]) -> str:
    """Returns a sentence that names the defects that their runs did not find, if there are any."""
    names = [f"`{name}`" for name, jobs in series.items() if name and not is_found(results, jobs)]
    return f"The runs missed {enumeration(names)}." if names else ""


def table_job(results: Results, series: dict[str, list[Job]]) -> Job:
    """Returns the job that formats the runs of each defect, once they have all finished."""
    lines, after = [], ""
    for defect, jobs in series.items():
        for seed, job in enumerate(jobs, 1):
            if job not in results:
                after = job.key
                continue
            outcome = results[job].outcome
            run = {"defect": defect or None, "seed": seed, "black_box": True, "time_ms": 0}
            result = {"exit": outcome.exit, "by": outcome.axes, "took_ms": outcome.main_ms}
            lines.append(json.dumps(run | result) + "\n")
    return Job("defect-table/1", MutantsTable(MUTANTS, "".join(lines)), Cost(0, 1), after=after)


def black_box(defects: Sequence[str]) -> Measurement:
    controls = [default_run("", seed) for seed in range(1, ATTEMPTS + 1)]
    textbook = {it: [default_run(it, seed) for seed in range(1, SEEDS + 1)] for it in TEXTBOOK}

    def series(results: Results) -> dict[str, list[Job]]:
        return {"": controls} | {defect: until_found(results, defect) for defect in defects}

    def jobs(results: Results) -> list[Job]:
        counted = series(results)
        all_runs = [job for it in (*counted.values(), *textbook.values()) for job in it]
        return [*all_runs, table_job(results, counted)]

    def blocks(results: Results) -> list[Block]:
        counted = series(results)
        rates = (
            f"`{defect}` in {fraction(it.is_violation for it in results.outcomes(seeds))} seeds"
            for defect, seeds in textbook.items()
        )
        # The tables of single defects follow the first paragraph.
        summary = results[table_job(results, counted)].outcome.text.strip().partition("\n\n")[0]
        single = f"A single run finds {enumeration(rates)}."
        found = sum(is_found(results, counted[defect]) for defect in defects)
        details = f"{single} {misses(results, counted)}".strip()
        provenance = results.provenance(jobs(results))
        return [
            section(TRACK_RECORD, "mutants", summary, provenance),
            section(BENCHMARK, "mutants", details, provenance),
            headline("defects", found, len(defects)),
        ]

    return Measurement("defects", jobs, blocks)
