//! The output of a run in progress, and its report of the situations that it has missed.

use crate::script::{assert_contains, assert_exit};
use crate::simulation::{Behavior, NO_FSYNC, simulated};
use crate::{Array, Results, read, stderr, stdout, words};
use serde_json::json;
use std::time::Duration;

tests! {
    loss_is_seen_and_announced_in_its_own_episode,
    run_is_never_silent_for_long,
    silent_schedule_waits_for_its_next_fault,
    every_workload_meets_an_episode_that_prefers_one,
    default_run_names_the_situations_that_it_has_missed,
    snapshot_without_a_lag_counts_as_tested,
    hung_request_leaves_a_limited_run_its_recovery,
}

const CLIENTS: &str = "nodes = 3\nconcurrency = 3\nrate = 30\n";

fn episode(theme: &str, steps: &str) -> String {
    format!("[[episode]]\ntheme = '{theme}'\nround = [{{ steps = [{steps}] }}]\n")
}

/// Returns the time in seconds and the text of each line of the live log.
fn timed_lines(log: &str) -> Vec<(f64, &str)> {
    let lines = log.lines().filter_map(|line| {
        let (seconds, text) = line.trim_start().split_once(" s  ")?;
        Some((seconds.parse().ok()?, text))
    });
    lines.collect()
}

fn loss_is_seen_and_announced_in_its_own_episode() {
    let crash = episode(
        "crash",
        "'wait ok 30', 'inject power-loss all', 'heal all', 'wait ok 3'",
    );
    let later = episode("later", "'inject pause n1', 'wait ok 300', 'heal all'");
    let plan = format!("{CLIENTS}workload = 'set'\n{crash}{later}");
    let (results, output) = simulated(Behavior::with(NO_FSYNC), &plan, 1);

    let first_end = results.json("course.json")["episodes"][0]["end_ns"].as_u64();
    let mut reads = results.json_lines("history.jsonl");
    reads.retain(|it| {
        it["f"] == "read-set" && it["type"] == "ok" && it["time"].as_u64() <= first_end
    });
    let mut nodes = Vec::from_iter(reads.iter().map(|read| read["node"].as_str().unwrap()));
    nodes.sort_unstable();
    assert_eq!(nodes, ["n1", "n2", "n3"]);

    let log = stderr(&output);
    let position = |text| {
        log.find(text)
            .unwrap_or_else(|| panic!("no {text} in {log}"))
    };
    assert!(position("VIOLATION") < position("2 of 2: later"), "{log}");
    assert!(results.verdict()["interrupted"].is_null());
}

fn run_is_never_silent_for_long() {
    let behavior = Behavior {
        start_time: Duration::from_secs(18),
        ..Behavior::default()
    };
    let nap = episode(
        "nap",
        "'inject pause n1', 'wait 50s', 'heal all', 'wait ok 1'",
    );
    let results = Results::new();
    let log =
        stderr(&results.simulate_plan(behavior, &format!("{CLIENTS}workload = 'set'\n{nap}")));

    assert_contains(
        &log,
        &[
            "the first acknowledged write",
            "wait 50s, in nap; active: pause n1",
        ],
    );
    let mut previous = 0.0;
    for (seconds, _) in timed_lines(&log) {
        assert!(seconds - previous <= 15.0, "{log}");
        previous = seconds;
    }
    assert!(previous > 68.0, "{log}");
}

fn silent_schedule_waits_for_its_next_fault() {
    let fault = "{ id = 1, at_ms = 25000, for_ms = 500, fault = 'pause n2' }";
    let plan = format!("{CLIENTS}workload = 'register'\ntime = '30s'\nfault = [{fault}]");
    let (_, output) = simulated(Behavior::default(), &plan, 0);

    let log = stderr(&output);
    assert_contains(&log, &["the next fault or heal"]);
    assert!(!log.contains("end of the warm-up"), "{log}");
}

fn every_workload_meets_an_episode_that_prefers_one() {
    let nap = episode("nap", "'inject pause n1', 'heal all', 'wait 30s'");
    let plan = format!("{CLIENTS}readers = 0\n{nap}workloads = ['counter']");
    let (results, _) = simulated(Behavior::default(), &plan, 0);

    let round = &results.json("course.json")["episodes"][0]["rounds"][0];
    let during = round["start_ns"].as_u64()..round["end_ns"].as_u64();
    let mut sent = results.json_lines("history.jsonl");
    sent.retain(|it| it["type"] == "invoke" && during.contains(&it["time"].as_u64()));
    let count = |function: &str| sent.iter().filter(|it| it["f"] == function).count();
    assert!(
        count("add") > sent.len() / 2,
        "{} of {}",
        count("add"),
        sent.len()
    );
    assert!(count("write") > 0 && count("txn") > 0);
}

fn default_run_names_the_situations_that_it_has_missed() {
    let missed = |steps: &str| {
        let plan = format!("{CLIENTS}workload = 'set'\n{}", episode("mine", steps));
        let (results, output) = simulated(Behavior::default(), &plan, 0);
        let situations = results.verdict()["not_exercised"]["situations"].clone();
        let types = Vec::from_iter(situations.items().iter().map(|it| it["type"].clone()));
        (types, words(&stdout(&output).replace('\n', " ")).join(" "))
    };

    let (types, printed) = missed(
        "'inject disk n1: slow-fsync 20ms', 'inject isolate n2', 'lag n2', 'heal all', 'wait ok 3'",
    );
    assert!(types.contains(&json!("disk_error")) && types.contains(&json!("snapshot")));
    assert_contains(
        &printed,
        &["a disk error", "logs.events.snapshot-installed"],
    );

    let (types, printed) =
        missed("'inject disk n1: write-error as error', 'await error', 'heal all', 'wait ok 3'");
    assert!(!types.contains(&json!("disk_error")), "{printed}");
    assert!(!printed.contains("snapshot-installed"), "{printed}");
}

fn snapshot_without_a_lag_counts_as_tested() {
    let has_missed_snapshot = |pattern: &str| {
        let results = Results::new();
        results.build_kv(&[]);
        let target = read(results.at("kv/target.toml"));
        let logs = format!("[logs]\nevents = {{ snapshot-installed = '{pattern}' }}\n");
        results.write("kv/target.toml", target + &logs);
        let steps = "'inject kill n2', 'heal all', 'wait ok 9'";
        let plan = format!("{CLIENTS}workload = 'set'\n{}", episode("mine", steps));
        results.write("plan.toml", plan);

        results.simulated("run plan.toml --target ./kv --results . --yes", 0);
        let situations = results.verdict()["not_exercised"]["situations"].clone();
        situations.items().iter().any(|it| it["type"] == "snapshot")
    };

    assert!(has_missed_snapshot("a line that no node prints"));
    assert!(!has_missed_snapshot("wrote entry"));
}

fn hung_request_leaves_a_limited_run_its_recovery() {
    let results = Results::new();
    let behavior = Behavior {
        forgetful: Duration::from_secs(7)..Duration::from_secs(8),
        ..Behavior::default()
    };
    let flags = "--nemesis none --workload set --time 7s --limit 60s --op-timeout 20s";
    assert_exit(&results.simulate_with(behavior, &words(flags)), 0);
    let history = results.read("history.jsonl");
    assert!(history.contains("--limit ended the request after"));
}
