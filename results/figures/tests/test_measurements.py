"""Tests the real measurements on constructed journals."""

import json
import re
import tomllib
from collections import defaultdict
from collections.abc import Callable
from dataclasses import replace

from .. import measurements, report
from ..job import Job
from ..markdown import BENCHMARK, FINDINGS, LIBRARIES, README, TRACK_RECORD
from ..measurements import costs, defects, events, libraries
from ..outcome import Entry, Outcome
from ..procedures import MutantsTable, copy_without_events
from ..results import Measurement, Results
from ..schedule import is_ready, remaining
from .fixture import BUGS, ROOT, Repository

DOCUMENTS = (README, TRACK_RECORD, BENCHMARK, FINDINGS, LIBRARIES)
COMMIT = "c0ffee00"
VALID = Outcome(0, version="1.2.3", numbers=defaultdict(float, has_struck=1), text="A summary.")
VIOLATED = replace(VALID, exit=1, kinds=["durability lost"], is_expected=True)


class Measurements(Repository):
    def measure(
        self, names: str, outcome: Callable[[Job], Outcome], cause: str = "unknown"
    ) -> tuple[list[Measurement], Results]:
        """Completes some measurements, or all, and writes their blocks."""
        known, _ = measurements.load(self.root, self.root)
        selected = [it for it in known if it.name in names or not names]
        entries: list[Entry] = []
        results = Results(COMMIT, entries, {})
        while jobs := remaining(selected, results):
            ready = [job for job in jobs if is_ready(job, results)]
            self.assertTrue(ready, jobs)
            entries += [Entry(it.key, COMMIT, outcome(it), 30, 900, "a machine") for it in ready]
            results = Results(COMMIT, entries, {})
        runs = results.unattributed(job for it in selected for job in it.jobs(results))
        results = Results(COMMIT, entries, dict.fromkeys(runs, cause))
        self.assertEqual([gap for it in selected for gap in report.gaps(it, results)], [])
        report.write(self.root, [block for it in selected for block in it.blocks(results)])
        return selected, results

    def assert_says(self, document: str, *texts: str) -> None:
        page = " ".join(self.read(document).split())
        for text in texts:
            self.assertIn(text, page)

    def test_every_marker_gets_one_block_and_a_commit(self) -> None:
        markers = [
            (document, name)
            for document in DOCUMENTS
            for name in re.findall(r"<!-- ([a-z-]+) -->", self.read(document))
        ]
        for outcome in (lambda _: VALID, lambda _: VIOLATED):
            selected, results = self.measure("", outcome)
            blocks = [block for it in selected for block in it.blocks(results)]
            self.assertCountEqual([(it.document, it.name) for it in blocks], markers)
            for block in blocks:
                expected = r"^\d+ of \d+$" if block.document == README else COMMIT
                self.assertRegex(block.text, expected)
                self.assertNotRegex(block.text, r"[ \t]\n")
                for table in re.findall(r"(?:^\|.*\n)+", block.text, re.MULTILINE):
                    self.assertEqual(len({row.count("|") for row in table.splitlines()}), 1, table)

    def test_repeated_series_replaces_the_kept_one_whole(self) -> None:
        [measurement], old = self.measure("false-alarms", lambda _: VALID)
        entries = list(old.finished.values())
        repeated = [replace(it, commit="f1") for it in entries if "/etcd/" in it.job]
        begun = Results("f1", entries + repeated[:1], {}, kept=[COMMIT])
        self.assertEqual(len(remaining([measurement], begun)), 4)
        complete = Results("f1", entries + repeated, {}, kept=[COMMIT])
        report.write(self.root, measurement.blocks(complete))
        self.assert_says(TRACK_RECORD, f"at commit {COMMIT}", "`default/etcd` ran at f1 instead")

    def test_results_in_the_readme_have_at_most_150_words(self) -> None:
        text = self.read(README).split("\n## Results\n")[1].split("\n## ")[0]
        self.assertLessEqual(len(re.findall(r"\w\S*", re.sub(r"<!--.*?-->", "", text))), 150)

    def test_published_finding_needs_seven_seeds_and_clean_controls(self) -> None:
        def outcome(job: Job) -> Outcome:
            _, name, *control, seed = job.name.split("/")
            if control:
                return VIOLATED if (name, seed) == ("galera-crash", "4") else VALID
            hits = {"nats-corruption": 6, "galera-lost-update": 0, "nats-lock": 7}.get(name, 10)
            return replace(VIOLATED, is_expected=int(seed) <= hits)

        self.measure("published", outcome)
        self.assert_says(
            BENCHMARK,
            "--time 8s --stop-on-violation` | 7 of 10 | 30 s | NATS 2.12.1: 0 of 10 flagged |",
            "(scripted) | 6 of 10, not counted | 30 s | none |",
            "| 10 of 10, not counted | 30 s | `flush=1`: 1 of 10 flagged |",
            "| 0 of 10 seeds find it. Jepsen tested 12.1 |",
            "issues/4320) | bug, which ordeal had found before the selection |",
        )
        self.assert_says(
            TRACK_RECORD,
            "reproduces 15 of a selection of 21, in 9 third-party systems",
            "6 are bugs, and 9 are documented behavior. Of those bugs, 3 need a scripted plan",
        )

    def test_finding_that_must_be_repeated_is_otherwise_not_counted(self) -> None:
        finding = (
            '[[finding]]\nname = "{0}"\nsystem = "S 1"\ntitle = "{0}"\nstatus = "{1}"\n'.format
        )
        self.write(
            "results/findings.toml",
            finding("a", "known bug")
            + finding("b", "apparently unreported")
            + 'minor = true\nmust_repeat = true\nrepeat = { command = "run", expect = "lost" }\n',
        )
        self.measure("findings", lambda job: VIOLATED if job.name.endswith("/2") else VALID)
        self.assert_says(FINDINGS, "The 2 findings", "unreported (1)", "1 are minor")
        self.assert_says(FINDINGS, "1 of those recur")
        self.measure("findings", lambda _: replace(VIOLATED, is_expected=False))
        self.assert_says(FINDINGS, "The 1 findings", "unreported (0)")
        row = (
            "| b; `ordeal run`: 0 of 5 seeds on S 1.2.3 | apparently unreported; minor; not counted"
        )
        self.assert_says(FINDINGS, row)
        self.measure("findings", lambda _: replace(VALID, exit=2))
        self.assert_says(FINDINGS, "0 of 5 seeds on S 1.2.3, and 5 undecided")

    def test_default_runs_are_shared_and_listed_by_cause(self) -> None:
        exits = {"default/consul/201": 1, "default/consul/203": 3, "default/consul/204": 2}

        def outcome(job: Job) -> Outcome:
            return replace(VALID, exit=exits.get(job.name, 0))

        _, results = self.measure("defaults false-alarms", outcome, "consul-node-id")
        self.assertEqual(len(results.finished), 85)
        self.assert_says(
            BENCHMARK,
            "| Consul 1.2.3 | 2 of 5 | 900 s | seeds 201 and 203: [a power loss leaves an empty "
            "node id](../findings/2026-12-27-consul-node-id/README.md); seed 204: undecided |",
        )
        self.assert_says(README, "<!-- false-alarms -->0 of 65<")
        self.assert_says(TRACK_RECORD, "| 20 | 0 | 0 | 0 | 0 |", "| 65 | 0 | 0 | 2 | 1 |")
        self.measure("false-alarms", outcome, "false-alarm")
        self.assert_says(README, "<!-- false-alarms -->2 of 65<")

    def test_false_passes_list_each_unreported_sabotage(self) -> None:
        special = {
            "1": replace(VALID, numbers={"has_struck": 0}),
            "2": replace(VALID, text=""),
            "3": replace(VALID, text="`disk_fault`"),
            "4": replace(VIOLATED, is_expected=False, text=""),
            "5": replace(VALID, exit=2, text=""),
        }
        self.measure("false-passes", lambda job: special.get(job.name.split("/")[-1], VIOLATED))
        self.assert_says(
            TRACK_RECORD,
            "| all | 30 | 26 | 1 | 1 | 1 | 1 |",
            "| 2 | postgres | one node hangs | any | valid, without one | – |",
            "| 3 | valkey | all data is lost | any | valid, with an excuse | `disk_fault` |",
            "1 further runs ended before their sabotage.",
        )

    def test_defects_are_counted_from_their_first_three_seeds(self) -> None:
        names, tables = defects.load(self.root), []

        def outcome(job: Job) -> Outcome:
            if isinstance(job.procedure, MutantsTable):
                tables.append([json.loads(line) for line in job.procedure.runs.splitlines()])
                return replace(VALID, text="A summary.\n\nA table.")
            hits = (f"defect/{names[4]}/2", f"defect/{names[8]}/1", "defect/fsync_never/4")
            return VIOLATED if job.name in (*hits, f"unprivileged/{names[4]}/3") else VALID

        self.measure("defects unprivileged", outcome)
        self.assert_says(README, f"<!-- defects -->2 of {len(names)}<")
        self.assert_says(BENCHMARK, "`fsync_never` in 1 of 10 seeds")
        self.assert_says(BENCHMARK, f"missed `{names[0]}`, ", f"`{names[3]}`, `{names[5]}`")
        self.assert_says(TRACK_RECORD, "<!-- mutants --> A summary. Measured at")
        self.assert_says(BENCHMARK, "| 1 of 2 found |")
        self.assertEqual([len(runs) for runs in tables], [3 + 3 * len(names) - 1 - 2])

    def test_library_bug_in_the_control_is_not_found(self) -> None:
        self.measure("libraries", lambda _: replace(VIOLATED, runs={"a": 1}), "lost")
        self.assert_says(TRACK_RECORD, "finds 0 of 1 bugs", "1 of 1 searches report a violation")
        self.assert_says(LIBRARIES, "| 5 of 5, not counted |")

    def test_bug_that_the_first_campaign_misses_is_counted_separately(self) -> None:
        for missed, at_once in [("library/lost/1", 0), ("library/lost/2", 1)]:

            def outcome(job: Job, missed: str = missed) -> Outcome:
                is_valid = job.name.startswith(("control/", missed))
                return replace(VALID if is_valid else VIOLATED, runs={"a": int(not is_valid)})

            self.measure("libraries", outcome, "lost")
            self.assert_says(TRACK_RECORD, "finds 1 of 1 bugs", f"{at_once} of them in the first")

    def test_other_bugs_need_not_end_a_campaign(self) -> None:
        keys = '["fast=on"], known = "results/libraries/k.toml", stop_at_first = false'
        self.write(libraries.FILE, BUGS.replace('["fast=on"]', keys))

        def outcome(job: Job) -> Outcome:
            if job.name.startswith("control/"):
                self.assertIn("--budget 15m --stop-at-first --seed", job.procedure.arguments)
                return replace(VALID, runs={"a": 0})
            flags = "--known results/libraries/k.toml .*15m --seed"
            self.assertRegex(job.procedure.arguments, flags)
            return replace(VIOLATED, runs={"a": 0, "b": 1, "c": 1})

        self.measure("libraries", outcome, "lost")
        self.assert_says(
            LIBRARIES,
            "`fast=on`, with [known findings](k.toml), for the whole budget |",
            "| 5 of 5 | 30 s | 5 of 15 valid; 10: this bug | 1.1: 1 of 1 valid |",
        )

    def test_causes_of_library_campaigns_link_to_their_findings(self) -> None:
        self.measure("libraries", lambda _: replace(VIOLATED, runs={"a": 1}), "consul-node-id")
        link = "](../findings/2026-12-27-consul-node-id/README.md)"
        self.assert_says(LIBRARIES, f"{link} | 1.1: 0 of 1 valid;", f"{link} | Measured")

    def test_known_findings_exist_and_controls_accept_none(self) -> None:
        for bug in libraries.load_bugs(ROOT):
            self.assertTrue(not bug.affected.known or (ROOT / bug.affected.known).is_file(), bug)
            self.assertFalse(bug.control.known, bug)

    def test_search_ends_after_one_cpu_hour(self) -> None:
        self.measure("searches", lambda _: replace(VALID, runs={"a": 0, "b": 2}))
        self.assert_says(FINDINGS, "| Paxlib 1.1 | 60 | 4 of 8 valid; 4: undecided |")

    def test_targeted_runs_count_invariants_only_if_nothing_else_failed(self) -> None:
        kinds = {"1": ["trace term_fell"], "2": ["durability lost", "trace term_fell"]}

        def outcome(job: Job) -> Outcome:
            found = kinds.get(job.name.rpartition("/")[2])
            return replace(VIOLATED, kinds=found) if found else VALID

        self.measure("targeted", outcome)
        self.assert_says(
            BENCHMARK,
            "2 of 10 seeds find each of `read_leader_local`, `ack_on_append`, ",
            "In 8 of these runs, only an invariant was violated.",
        )

    def test_defects_with_events_are_counted_and_the_missed_ones_named(self) -> None:
        names = defects.load(self.root)
        kinds = {
            f"events-defect/{names[0]}/1": ["durability lost", "trace term_fell", "trace other"],
            f"events-defect/{names[1]}/3": ["trace term_fell"],
            f"events-defect/{names[2]}/2": ["durability lost"],
            "events-defect/none/2": ["trace term_fell"],
        }

        def outcome(job: Job) -> Outcome:
            return replace(VIOLATED, kinds=kinds[job.name]) if job.name in kinds else VALID

        self.measure("events-defects", outcome)
        self.assert_says(
            BENCHMARK,
            f"3 of {len(names)} defects were found, 1 of them in the first run. Of 3 control runs "
            "without a defect, 1 reported a violation and 0 were undecided.",
            f"The runs missed `{names[3]}`, ",
        )

    def test_false_violations_of_adapters_are_counted(self) -> None:
        def outcome(job: Job) -> Outcome:
            code = {"2": 1, "5": 3, "30": 2}.get(job.name.rpartition("/")[2], 0)
            return replace(VALID, exit=code, numbers={"events": 100})

        self.measure("events-controls", outcome, "false-alarm")
        self.assert_says(
            LIBRARIES,
            "2 of 30 runs reported a false violation, and 0 a violation of unknown cause. ordeal "
            "checked 3,000 events",
            "| Paxlib 1.1 with `fast=off` | 27 of 30 | 1 | 2 | 2 | seeds 2 and 5: a false alarm; ",
        )

        self.measure("events-controls", outcome, "lost")
        self.assert_says(LIBRARIES, "| 27 of 30 | 1 | 2 | 0 | seeds 2 and 5: [a write is lost]")

    def test_cost_of_an_adapter_is_the_median_of_its_pairs(self) -> None:
        def outcome(job: Job) -> Outcome:
            ratio = [1.3, 0.98, 1.05, 1.1, 1.02][int(job.name[-1]) - 1]
            numbers = defaultdict(float, ratio=ratio, events=9000)
            return replace(VALID, operations=6000, numbers=numbers)

        self.measure("events-costs", outcome)
        self.assert_says(LIBRARIES, "| 6,000 | 9,000 | 1.05 | 0.98 to 1.30 |")

    def test_commit_without_adapters_has_no_figures_on_events(self) -> None:
        self.write(libraries.FILE, BUGS.partition("[[adapter]]")[0])
        known, _ = measurements.load(self.root, self.root)
        self.assertEqual([it.name for it in known if it.name.startswith("events")], [])

    def test_silent_copy_of_each_store_differs_only_in_its_events(self) -> None:
        for name in ("hashicorp-raft", "etcd-raft", "openraft"):
            store, copy = ROOT / "harness/examples" / name, self.mock / name
            copy_without_events(store, copy)

            expected = tomllib.loads((store / "target.toml").read_text())
            del expected["protocol_events"]
            expected["command"] = ["env", "-u", "ORDEAL_EVENTS", *expected["command"]]
            self.assertEqual(tomllib.loads((copy / "target.toml").read_text()), expected)

    def test_patterns_match_the_output_of_the_benchmarks(self) -> None:
        outputs = [
            "1300000 bytes, open after 900.5ms of work, 3ms a frame",
            "| 1 | old | 9000 | 50.0 s | 36.0 s | 4.00 ms |",
            "29 of 30 pauses came within 300 ms of the line\nmedian 3.5 ms, maximum 6.0 ms",
            "compared 81 parts in seeds 0..10000, with 2 repeats on ext4",
            "10010505 events: parsing 912.50ms, checking 2.10s, 2.30 times\n"
            "48.5 bytes per log index",
        ]
        benchmarks = [*costs.BENCHMARKS, costs.DIFFERENTIAL, events.CHECKER]
        for benchmark, output in zip(benchmarks, outputs, strict=True):
            self.assertRegex(output, benchmark.program.pattern)
