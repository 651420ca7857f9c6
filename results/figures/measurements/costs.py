"""The figures that benchmarks and tests print: the harness's costs, and the simulated disk."""

from dataclasses import dataclass

from ..job import Cost, Job
from ..markdown import TRACK_RECORD, section, table
from ..procedures import Program
from ..results import Block, Measurement, Results
from .seeds import installed


@dataclass(frozen=True)
class Benchmark:
    name: str
    title: str
    program: Program
    # Including the time to compile it.
    cost: Cost
    # A format string for the program's numbers.
    result: str
    uses: tuple[str, ...] = ()

    def job(self) -> Job:
        return Job(f"cost/{self.name}/1", self.program, self.cost, self.uses)


BENCHMARKS = (
    Benchmark(
        "report",
        "the report of 100,000 operations and ten minutes of synthetic logs",
        Program(
            "cargo test --workspace --test cli -- --bench large_report --nocapture",
            # Rust prints a duration as 1.5s or as 900.5ms.
            r"(?P<bytes>\d+) bytes, open after (?P<time>[\d.]+m?s) of work, "
            r"(?P<frame>[\d.]+m?s) a frame",
        ),
        Cost(300, 200, is_exclusive=True),
        "{bytes:,.0f} bytes; opens in {time:.1f} CPU seconds, and takes {frame:.3f} per frame",
    ),
    Benchmark(
        "overhead",
        "CPU time per operation of everything but the nodes, in a default etcd run",
        Program("harness/benches/overhead.py {ordeal} {ordeal} 2", r"\| (?P<ms>[\d.]+) ms \|"),
        Cost(360, 450, is_exclusive=True),
        "{ms:.1f} ms in the median of 4 runs, including the Python clients",
        installed(),
    ),
    Benchmark(
        "trigger",
        "the time for which a node runs on after it prints a line that triggers a pause",
        Program(
            "harness/benches/trigger_latency.py {ordeal}",
            r"(?P<seen>\d+) of (?P<all>\d+) pauses .*\n"
            r"median (?P<median>[\d.]+) ms, maximum (?P<most>[\d.]+) ms",
        ),
        Cost(35, 70, is_exclusive=True),
        "{median:.1f} ms in the median, and at most {most:.1f} ms, "
        "in {seen:.0f} of {all:.0f} pauses",
    ),
)
DIFFERENTIAL = Benchmark(
    "disk",
    "the simulated disk",
    Program(
        "env ORDEAL_SEEDS=all cargo test --workspace --test sandboxed model_keeps -- --nocapture",
        r"compared \d+ parts in seeds 0\.\.(?P<all>\d+)",
    ),
    # It runs alone because another program's sync(2) makes ext4 keep more.
    Cost(900, 1200, is_exclusive=True),
    "In none of {all:,.0f} sequences does the model lose anything that ext4 guarantees, or reach "
    "a state that ext4 rules out.",
)


def harness() -> Measurement:
    jobs = [benchmark.job() for benchmark in BENCHMARKS]

    def blocks(results: Results) -> list[Block]:
        rows = [
            [
                benchmark.title,
                f"`{benchmark.program.command.format(ordeal='BINARY')}`",
                benchmark.result.format_map(outcome.numbers),
            ]
            for benchmark, outcome in zip(BENCHMARKS, results.outcomes(jobs), strict=True)
        ]
        text = table(["measurement", "command", "result"], rows)
        return [section(TRACK_RECORD, "costs", text, results.provenance(jobs))]

    return Measurement("costs", lambda _: jobs, blocks)


def simulated_disk() -> Measurement:
    job = DIFFERENTIAL.job()

    def blocks(results: Results) -> list[Block]:
        # The test fails on any difference, which is an error of the job.
        text = DIFFERENTIAL.result.format_map(results[job].outcome.numbers)
        return [section(TRACK_RECORD, "disk", f"{text} {results.provenance([job])}")]

    return Measurement("disk", lambda _: [job], blocks)
