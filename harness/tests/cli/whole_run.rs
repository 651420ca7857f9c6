//! Whole runs, from the command line to the verdict.

use crate::evidence::assert_reproducible;
use crate::leaks::Machine;
use crate::script::{DEADLINE, LIGHT, assert_contains, assert_exit, assert_valid, script};
use crate::simulation::{Behavior, STALE_READS, simulated, simulated_ordeal};
use crate::{Array, Finish, Results, finding, ordeal, stdout, transcript, words};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;

tests! {
    bundled_cluster_survives_mixed_faults_and_leaks_nothing: Cluster(26),
    bundled_defects_are_found_in_history_and_trace: Cluster(18),
    correct_cluster_is_valid_under_mixed_faults,
    seeded_defect_is_reported_with_its_operations,
    verdict_is_stored_if_output_fails,
    seed_determines_the_plan_and_operations,
    stop_on_violation_ends_the_run_early,
    run_without_writes_under_faults_is_undecided,
    scripted_scenarios_detect_their_defects: Slow("takes 30 s"),
}

fn bundled_cluster_survives_mixed_faults_and_leaks_nothing() {
    let (results, before) = (Results::new(), Machine::snapshot());
    let plan = results.plan(&format!("{LIGHT}\nnodes = 3\ntime = '6s'\nseed = 7"));
    let output = results.run(&[&plan]);
    // A dequeue that times out can leave the durability of the queue undecided.
    let (verdict, printed) = (results.verdict(), transcript(&output));
    assert!(matches!(output.status.code(), Some(0 | 2)), "{printed}");
    assert_valid(&verdict, &["consistency", "progress", "trace"]);
    assert!(!results.proofs().is_empty(), "{printed}");
    let unhealed = &finding(&verdict, "faults")["details"]["unhealed"];
    assert!(unhealed.is_null(), "{printed}");
    before.assert_clean(results.path(), &BTreeSet::new(), DEADLINE);
}

/// Isolates the leader while it still answers clients, until its successor has served.
const DEPOSED: &str = "
    let = 'old', is = '$leader'
    let = 'others', is = '$followers'
    inject = 'isolate $old'
    wait = 'leader is not $old'
    wait = 'ok 20 at $others'
    wait = 'ok 10 at $old'
    heal = 'all'
    wait = 'converged'";

/// Elects a follower that has missed acknowledged writes. It campaigns alone at first, so its term
/// is too high for the old leader's late entries, and its requests wait for the only voter.
const STALE_CANDIDATE: &str = "
    let = 'stale', is = '$follower'
    inject = 'isolate $stale', as = 'away'
    wait = 'ok 10'
    workload = 'hold'
    let = 'old', is = '$leader'
    let = 'voter', is = '$all except $old $stale'
    inject = 'pause $voter', as = 'asleep'
    inject = 'kill $old'
    wait = '1s'
    heal = 'away'
    wait = '1s'
    heal = 'asleep'
    wait = 'leader is $stale'
    heal = 'all'
    workload = 'resume'
    wait = 'ok 5 at $stale'";

/// Returns the first anomaly of the first invalid finding on `axis`.
fn first_violation<'a>(verdict: &'a Value, axis: &str) -> &'a Value {
    let mut findings = verdict[axis]["findings"].items().iter();
    &findings.find(|one| one["validity"] == "invalid").unwrap()["anomalies"][0]
}

fn bundled_defects_are_found_in_history_and_trace() {
    // Events do not show what clients are told, so only the vote violates an invariant.
    for (defect, steps, axis, trace) in [
        ("read_leader_local", DEPOSED, "consistency", "valid"),
        ("ack_on_append", DEPOSED, "durability", "valid"),
        (
            "no_log_check_in_vote",
            STALE_CANDIDATE,
            "durability",
            "invalid",
        ),
    ] {
        let results = Results::new();
        let settings = format!("{LIGHT}\nnodes = 3\nop_timeout = '300ms'");
        let plan = results.plan(&script(&settings, steps));
        let output = results.run(&[&plan, "--defect", defect]);
        assert_exit(&output, 1);
        let (verdict, text) = (results.verdict(), transcript(&output));
        assert_eq!(verdict[axis]["validity"], "invalid", "{text}");
        let anomaly = first_violation(&verdict, axis);
        assert!(anomaly["nodes"][0].is_string(), "{anomaly}");
        // A wrong step may precede what the clients saw, and has no other cause.
        let mut groups = verdict["groups"].as_array().unwrap().iter();
        let seen = groups.find(|group| group["axis"] != "trace").unwrap();
        assert!(seen["candidates"][0].is_u64(), "{text}");
        let time = seen["time"].as_u64().unwrap();
        let mut logs = ordeal(&["logs", "--within=1h", &format!("--around={time}ns")]);
        let logs = stdout(&logs.arg(results.path()).exits(0));
        // The node that leads first has logged that before any fault began.
        let position = |text| logs.find(text).unwrap();
        assert!(position("became leader") < position(" begins"), "{logs}");
        assert_eq!(verdict["trace"]["validity"], trace, "{text}");
        if axis == "consistency" {
            assert_reproducible(&results, &output);
        }
    }
}

fn correct_cluster_is_valid_under_mixed_faults() {
    let results = Results::new();
    let output = results.simulate(&["--time", "12s", "--seed", "7"]);
    let text = transcript(&output);
    assert_exit(&output, 0);
    let verdict = results.verdict();
    let axes = ["consistency", "durability", "progress", "coverage"];
    assert_valid(&verdict, &axes);
    assert!(verdict["operations"]["ok"].as_u64() > Some(400), "{text}");
    assert!(results.main_ms() >= 12_000, "{text}");
    for file in words("plan.toml history.jsonl faults.jsonl report.html junit.xml") {
        assert!(results.latest(file).exists(), "{file} is missing");
    }
    assert!(!results.latest("nodes/n1/data").exists(), "data was kept");
    let report = stdout(&output);
    let last = report.trim_end().lines().last().unwrap();
    assert_contains(last, &["run", "plan.toml"]);
}

/// The flags of a run in which deposed leaders serve stale reads.
const DEPOSING: &str = "--defect stale_reads --workload register --nemesis isolate-leader";

fn seeded_defect_is_reported_with_its_operations() {
    let results = Results::new();
    let output = results.simulate(&words(&format!("{DEPOSING} --time 6s")));
    let text = stdout(&output);
    assert_exit(&output, 1);
    let verdict = results.verdict();
    assert_eq!(verdict["consistency"]["validity"], "invalid");
    assert_eq!(verdict["defects"][0], STALE_READS);
    assert!(text.contains(STALE_READS), "{text}");
    let anomaly = first_violation(&verdict, "consistency");
    assert!(anomaly["operations"][0]["node"].is_string(), "{anomaly}");
    assert_eq!(anomaly["nodes"][0], anomaly["operations"][0]["node"]);
    assert!(results.latest("nodes/n1/data").exists(), "data was removed");
    let page = results.read("report.html");
    assert!(page.contains(STALE_READS));
}

fn verdict_is_stored_if_output_fails() {
    let results = Results::new();
    let full = || fs::File::options().write(true).open("/dev/full").unwrap();
    let line = "run --target=simulated --rate=40 --seed=3 --time 4s --nemesis kill --results";
    let mut run = simulated_ordeal(&words(line));
    run.arg(results.path()).stderr(full()).stdout(full());
    run.exits(0);
    assert_eq!(results.verdict()["consistency"]["validity"], "valid");
}

fn seed_determines_the_plan_and_operations() {
    let dry = |seed: &str| {
        let flags = ["run", "--dry-run", "--operations", "200", "--seed", seed];
        ordeal(&flags).exits(0).stdout
    };
    assert_eq!(dry("42"), dry("42"));
    assert_ne!(dry("42"), dry("43"));
    let text = String::from_utf8(dry("42")).unwrap();
    assert_contains(&text, &["[[episode]]", "# worker 9: "]);
}

fn stop_on_violation_ends_the_run_early() {
    let results = Results::new();
    let flags = format!("{DEPOSING} --time 60s --stop-on-violation");
    assert_exit(&results.simulate(&words(&flags)), 1);
    let verdict = results.verdict();
    assert_eq!(verdict["consistency"]["validity"], "invalid", "{verdict}");
    let why = verdict["interrupted"].as_str().unwrap();
    assert!(!why.is_empty() && verdict["signal"].is_null(), "{verdict}");
    let main = results.main_ms();
    assert!(main < 10_000, "the run did not stop early: {main} ms");
    let plan = results.read("plan.toml");
    assert!(plan.contains("stop_on_violation = true"), "{plan}");
}

/// A plan in which reads succeed but writes time out, because every fsync outlasts the client
/// timeout.
const NO_WRITE: &str = "nodes = 3\ntime = '5s'\nop_timeout = '300ms'\nrate = 60\n\
                        workload = 'register'\nlong_timeout_clients = 0\n\
                        [[fault]]\nid = 1\nat_ms = 500\nfor_ms = 4000\n\
                        fault = 'disk all: slow-fsync 1500ms'\n";

fn run_without_writes_under_faults_is_undecided() {
    let (results, _) = simulated(Behavior::default(), NO_WRITE, 2);
    results.assert_validity("coverage", "unknown");
    let operations = results.finding("operations");
    assert_eq!(operations["validity"], "unknown");
    // A write may still succeed as the fault starts or ends, so the count is not always 0.
    let details = &operations["details"];
    let shortfalls = details["shortfalls"].items();
    let starved: Vec<_> = shortfalls.iter().map(|one| &one["kind"]).collect();
    assert_eq!(starved, ["write"], "{details}");
    assert_eq!(details["period"]["faults"][0]["id"], 1, "{details}");
}

fn scripted_scenarios_detect_their_defects() {
    let scripted = [
        ("commit_prior_term", 1, "durability"),
        ("confchange_no_noop", 1, "durability"),
        ("conf_campaign_unapplied", 1, "durability"),
        ("no_stale_term_nudge", 3, "progress"),
    ];
    for (defect, code, axis) in scripted {
        let results = Results::new();
        let output = results.run(&["--defect", defect, "--time", "20s", "--seed", "1"]);
        assert_exit(&output, code);
        results.assert_validity(axis, "invalid");
    }
}
