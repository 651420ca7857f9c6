//! End-to-end runs of real clusters, from the command line to the verdict.

use crate::leaks::Machine;
use crate::{Results, ordeal, stderr, stdout};

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

tests! {
    correct_cluster_is_valid_under_mixed_faults: Cluster(5),
    seeded_defect_is_reported_with_its_operations: Cluster(5),
    lost_writes_are_reported_with_their_nodes: Cluster(5),
    verdict_is_stored_if_output_fails: Cluster(5),
    single_node_without_faults_is_valid: Cluster(5),
    seed_determines_the_plan_and_operations,
    stored_plan_keeps_its_faults,
    stop_on_violation_ends_the_run_early: Cluster(5),
    run_without_writes_under_faults_is_undecided: Cluster(5),
    run_far_below_its_rate_is_undecided: Cluster(5),
    scripted_scenarios_detect_their_defects: Slow("takes 30 s"),
}

fn correct_cluster_is_valid_under_mixed_faults() {
    let (results, before) = (Results::new(), Machine::snapshot());
    let output = results.run(&["--time", "12s", "--seed", "7"]);
    let text = format!("{}\n{}", stderr(&output), stdout(&output));
    assert_eq!(output.status.code(), Some(0), "{text}");
    let verdict = results.verdict();
    for axis in ["consistency", "durability", "progress", "coverage", "trace"] {
        assert_eq!(verdict[axis]["validity"], "valid", "{axis}: {text}");
    }
    assert!(
        verdict["operations"]["ok"].as_u64().unwrap() > 400,
        "{text}"
    );
    for file in [
        "plan.toml",
        "history.jsonl",
        "faults.jsonl",
        "report.html",
        "junit.xml",
    ] {
        assert!(results.latest(file).exists(), "{file} is missing");
    }
    assert!(
        !results.latest("nodes/n1/data").exists(),
        "the data of a valid run was kept"
    );
    let last = stdout(&output)
        .trim_end()
        .lines()
        .last()
        .unwrap()
        .to_owned();
    assert!(
        last.contains("run") && last.contains("plan.toml"),
        "the last line: {last}"
    );
    before.assert_clean(results.path(), &BTreeSet::new(), Duration::from_secs(1));
}

/// Runs `attempt` on each item in its own thread. The cluster limit bounds the concurrency.
fn concurrently<T: Send>(all: impl IntoIterator<Item = T>, attempt: impl Fn(T) + Sync) {
    std::thread::scope(|scope| {
        for one in all {
            scope.spawn(|| attempt(one));
        }
    });
}

fn seeded_defect_is_reported_with_its_operations() {
    let results = Results::new();
    let output = results.run(&[
        "--defect",
        "read_leader_local",
        "--time",
        "20s",
        "--seed",
        "1",
    ]);
    let text = stdout(&output);
    assert_eq!(output.status.code(), Some(1), "{}\n{text}", stderr(&output));
    let verdict = results.verdict();
    assert_eq!(verdict["consistency"]["validity"], "invalid");
    assert_eq!(verdict["defects"][0], "read_leader_local");
    assert!(text.contains("read_leader_local"), "{text}");
    let findings = verdict["consistency"]["findings"].as_array().unwrap();
    let failed = findings
        .iter()
        .find(|one| one["validity"] == "invalid")
        .unwrap();
    let anomaly = &failed["anomalies"][0];
    assert!(anomaly["operations"][0]["node"].is_string(), "{anomaly}");
    assert_eq!(anomaly["nodes"][0], anomaly["operations"][0]["node"]);
    assert!(
        results.latest("nodes/n1/data").exists(),
        "the data of a violation was removed"
    );
    let page = fs::read_to_string(results.latest("report.html")).unwrap();
    assert!(page.contains("read_leader_local"));
}

fn lost_writes_are_reported_with_their_nodes() {
    concurrently(["ack_on_append", "no_log_check_in_vote"], |defect| {
        let results = Results::new();
        let output = results.run(&["--defect", defect, "--time", "15s", "--seed", "1"]);
        let text = stdout(&output);
        assert_eq!(
            output.status.code(),
            Some(1),
            "{defect}: {}\n{text}",
            stderr(&output)
        );
        assert_eq!(
            results.verdict()["durability"]["validity"],
            "invalid",
            "{defect}: {text}"
        );
        let trace = &results.verdict()["trace"];
        assert_eq!(trace["validity"], "invalid", "{defect}: {text}");
        let verdict = results.verdict();
        let findings = verdict["durability"]["findings"].as_array().unwrap();
        let failed = findings
            .iter()
            .find(|one| one["validity"] == "invalid")
            .unwrap();
        assert!(failed["anomalies"][0]["nodes"][0].is_string(), "{failed}");
    });
}

fn verdict_is_stored_if_output_fails() {
    let results = Results::new();
    let full = fs::OpenOptions::new()
        .write(true)
        .open("/dev/full")
        .unwrap();
    let status = results
        .command(&["--time", "4s", "--nemesis", "kill", "--seed", "3"])
        .stderr(full.try_clone().unwrap())
        .stdout(full)
        .status()
        .unwrap();
    assert_eq!(status.code(), Some(0));
    assert_eq!(results.verdict()["consistency"]["validity"], "valid");
}

fn single_node_without_faults_is_valid() {
    let results = Results::new();
    let output = results.run(&["--nodes", "1", "--nemesis", "none", "--time", "2s"]);
    assert_eq!(
        output.status.code(),
        Some(0),
        "{}\n{}",
        stderr(&output),
        stdout(&output)
    );
}

fn seed_determines_the_plan_and_operations() {
    let dry = |seed: &str| {
        let flags = ["run", "--dry-run", "--operations", "200", "--seed", seed];
        let output = ordeal(&flags).output().unwrap();
        assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
        output.stdout
    };
    assert_eq!(dry("42"), dry("42"));
    assert_ne!(dry("42"), dry("43"));
    let text = String::from_utf8(dry("42")).unwrap();
    assert!(
        text.contains("[[fault]]") && text.contains("# worker 9: "),
        "{text}"
    );
}

fn stored_plan_keeps_its_faults() {
    let dir = tempfile::tempdir().unwrap();
    let plan = dir.path().join("plan.toml");
    let first = ordeal(&["run", "--dry-run", "--seed", "5"])
        .output()
        .unwrap();
    fs::write(&plan, &first.stdout).unwrap();
    let again = ordeal(&["run", "--dry-run", plan.to_str().unwrap()])
        .output()
        .unwrap();
    assert_eq!(stdout(&again), stdout(&first));
}

fn stop_on_violation_ends_the_run_early() {
    let results = Results::new();
    let output = results.run(&[
        "--defect",
        "read_leader_local",
        "--time",
        "60s",
        "--seed",
        "1",
        "--stop-on-violation",
    ]);
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let verdict = results.verdict();
    // The history or the trace can show the violation first.
    let axes = ["consistency", "trace"].map(|axis| verdict[axis]["validity"].clone());
    assert!(axes.iter().any(|axis| axis == "invalid"), "{verdict}");
    let why = verdict["interrupted"].as_str().unwrap();
    assert!(!why.is_empty() && verdict["signal"].is_null(), "{verdict}");
    let main = verdict["timing"]["main_ms"].as_u64().unwrap();
    assert!(main < 60_000, "the run did not stop early: {main} ms");
    let plan = fs::read_to_string(results.latest("plan.toml")).unwrap();
    assert!(plan.contains("stop_on_violation = true"), "{plan}");
}

/// A plan in which reads succeed but writes time out, because every fsync outlasts the client
/// timeout.
const NO_WRITE: &str = "nodes = 3\ntime = '5s'\nop_timeout = '300ms'\n\
                        [[fault]]\nid = 1\nat_ms = 500\nfor_ms = 4000\n\
                        fault = 'disk all: slow-fsync 1500ms'\n";

fn run_without_writes_under_faults_is_undecided() {
    let results = Results::new();
    let plan = results.path().join("plan.toml");
    fs::write(&plan, NO_WRITE).unwrap();
    let output = results.run(&[plan.to_str().unwrap(), "--seed", "3"]);
    let text = format!("{}\n{}", stderr(&output), stdout(&output));
    assert_eq!(output.status.code(), Some(2), "{text}");
    let verdict = results.verdict();
    assert_eq!(verdict["coverage"]["validity"], "unknown", "{text}");
    let findings = verdict["coverage"]["findings"].as_array().unwrap();
    let operations = findings
        .iter()
        .find(|one| one["check"] == "operations")
        .unwrap();
    assert_eq!(operations["validity"], "unknown");
    // A write may still succeed as the fault starts or ends, so the count is not always 0.
    let details = &operations["details"];
    let shortfalls = details["shortfalls"].as_array().unwrap();
    let starved: Vec<_> = shortfalls.iter().map(|one| &one["kind"]).collect();
    assert_eq!(starved, ["write"], "{details}");
    assert_eq!(details["period"]["faults"][0]["id"], 1, "{details}");
}

fn run_far_below_its_rate_is_undecided() {
    let results = Results::new();
    let flags = "--nodes 1 --nemesis none --time 2s --rate 50000 --concurrency 2";
    let output = results.run(&flags.split(' ').collect::<Vec<_>>());
    let text = stdout(&output);
    assert_eq!(output.status.code(), Some(2), "{}\n{text}", stderr(&output));
    let verdict = results.verdict();
    assert_eq!(verdict["coverage"]["validity"], "unknown", "{text}");
    let findings = verdict["coverage"]["findings"].as_array().unwrap();
    let rate = findings.iter().find(|one| one["check"] == "rate").unwrap();
    assert_eq!(rate["validity"], "unknown");
    assert_eq!(rate["statistics"]["planned_per_s"], 50_000);
}

fn scripted_scenarios_detect_their_defects() {
    let scripted = [
        ("commit_prior_term", 1, "durability"),
        ("confchange_no_noop", 1, "durability"),
        ("conf_campaign_unapplied", 1, "durability"),
        ("no_stale_term_nudge", 3, "progress"),
    ];
    concurrently(scripted, |(defect, code, axis)| {
        let results = Results::new();
        let output = results.run(&["--defect", defect, "--time", "20s", "--seed", "1"]);
        let text = format!("{}\n{}", stderr(&output), stdout(&output));
        assert_eq!(output.status.code(), Some(code), "{defect}: {text}");
        assert_eq!(
            results.verdict()[axis]["validity"],
            "invalid",
            "{defect}: {text}"
        );
    });
}
