//! The built-in systems, if they are installed: each system's workloads without faults, and the
//! plans in `results/plans` with their known outcomes.

use crate::{Results, cluster_slot, is_overloaded, ordeal, skip_without, stderr, stdout};
use ordeal_checker::history::{Event, EventKind};
use ordeal_workloads::Mix;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Output;

/// Returns true if `output` is the usage error for a built-in system that is not installed. Only
/// that error quotes the `install` key of the system's description.
pub(crate) fn is_not_installed(system: &str, output: &Output) -> bool {
    let path = format!(
        "{}/systems/{system}/target.toml",
        env!("CARGO_MANIFEST_DIR")
    );
    let description: toml::Table = fs::read_to_string(path).unwrap().parse().unwrap();
    let install = description["install"].as_str().unwrap();
    output.status.code() == Some(64) && stderr(output).contains(install)
}

/// Counts the successful operations of each workload in `mix`.
fn successes(mix: &Mix, history: &Path) -> BTreeMap<String, usize> {
    let (load, mut pending) = (mix.build(1), BTreeMap::new());
    let names = mix.parts().into_iter().map(|part| (part.to_string(), 0));
    let mut successes: BTreeMap<String, usize> = names.collect();
    for line in fs::read_to_string(history).unwrap().lines() {
        let event: Event = serde_json::from_str(line).unwrap();
        if event.kind == EventKind::Invoke {
            pending.insert(event.process, load.part_of(&event).unwrap());
        } else if event.kind == EventKind::Ok {
            *successes.get_mut(pending[&event.process]).unwrap() += 1;
        }
    }
    successes
}

/// Returns the workloads that have a consistency or durability violation.
fn violated(verdict: &Path) -> BTreeSet<String> {
    let verdict: Value = serde_json::from_str(&fs::read_to_string(verdict).unwrap()).unwrap();
    let categories =
        ["consistency", "durability"].map(|category| verdict[category]["findings"].as_array());
    let findings = categories.into_iter().flatten().flatten();
    let invalid = findings.filter(|finding| finding["validity"] == "invalid");
    let names = invalid.map(|finding| finding["workload"].as_str().unwrap().to_owned());
    names.collect()
}

/// Runs all workloads of `system` together, with two workers per node and no faults. Asserts that
/// each workload has a successful operation, and that only the `known` ones have violations.
/// `system` is also the name for `ORDEAL_REQUIRE`.
fn assert_served(system: &str, known: &[&str]) {
    let results = Results::new();
    let directory = results.path().join(system);
    let mut new = ordeal(&["target", "new", "--like", system]);
    assert!(new.arg(&directory).output().unwrap().status.success());
    // Without faults, replicas need little time to converge.
    let description = fs::read_to_string(directory.join("target.toml")).unwrap();
    let description = description.replace("settle_time = \"15s\"", "settle_time = \"1s\"");
    fs::write(directory.join("target.toml"), &description).unwrap();
    let description: toml::Table = description.parse().unwrap();
    let served = description["workloads"].as_array().unwrap().iter();
    let shares = served.map(|name| format!("{} = 1", name.as_str().unwrap()));
    let shares = shares.collect::<Vec<_>>().join(", ");
    let mix = format!("shares = {{ {shares} }}\n");
    let path = results.path().join("mix.toml");
    fs::write(&path, &mix).unwrap();
    let target = directory.to_str().unwrap();
    let plan = ["--target", target, "--nodes", "3", "--nemesis", "none"];
    let work = ["--time", "4s", "--concurrency", "6", "--rate", "60"];
    let mixed = ["--workload", path.to_str().unwrap()];
    let slot = cluster_slot();
    let output = results.run(&[&plan[..], &work, &mixed, &["--seed", "1"]].concat());
    drop(slot);
    if is_not_installed(system, &output) {
        return skip_without(system, &stderr(&output));
    }
    let printed = stderr(&output) + &stdout(&output);
    let is_expected = match output.status.code() {
        Some(1) => {
            let violated = violated(&results.latest("verdict.json"));
            let is_known = |name: &String| known.contains(&name.as_str());
            !violated.is_empty() && violated.iter().all(is_known)
        }
        // No violation was found, but the machine was too busy to reach the planned rate.
        Some(2) => is_overloaded(&results),
        code => code == Some(0),
    };
    assert!(is_expected, "{printed}");
    let successes = successes(
        &toml::from_str(&mix).unwrap(),
        &results.latest("history.jsonl"),
    );
    let is_served = successes.values().all(|count| *count > 0);
    assert!(is_served, "{successes:?}: {printed}");
}

#[test]
fn etcd_serves_all_its_workloads_together() {
    assert_served("etcd", &[]);
}

#[test]
fn redis_serves_all_its_workloads_together() {
    assert_served("redis", &[]);
}

#[test]
fn nats_serves_all_its_workloads_together() {
    // NATS accepts two messages that expect the same last sequence number, although only one can
    // follow it. See results/findings/2026-12-24-nats-lock-held-twice.
    assert_served("nats", &["lock", "register"]);
}

#[test]
fn postgres_serves_all_its_workloads_together() {
    assert_served("postgres", &[]);
}

#[test]
fn zookeeper_serves_all_its_workloads_together() {
    assert_served("zookeeper", &[]);
}

/// The expected validity of consistency, durability, progress and coverage. `_` matches any value,
/// because a busy machine leaves some of them undecided.
type ExpectedValidities = [&'static str; 4];

/// Runs `plan` with `option` and checks the verdict. `system` is the name for `ORDEAL_REQUIRE`.
fn assert_validities(
    system: &str,
    plan: &str,
    option: &str,
    code: Option<i32>,
    expected: ExpectedValidities,
) {
    let _slot = cluster_slot();
    let results = Results::new();
    let directory = env!("CARGO_MANIFEST_DIR");
    let plan = format!("{directory}/../results/plans/{plan}.toml");
    let output = results.run(&[&plan, "--option", option, "--seed", "1"]);
    let printed = format!("{}\n{}", stderr(&output), stdout(&output));
    if is_not_installed(system, &output) {
        return skip_without(system, &stderr(&output));
    }
    let verdict = fs::read_to_string(results.latest("verdict.json"));
    let verdict: Value = serde_json::from_str(&verdict.expect(&printed)).unwrap();
    for (category, wanted) in ["consistency", "durability", "progress", "coverage"]
        .iter()
        .zip(expected)
    {
        let validity = &verdict[category]["validity"];
        assert!(
            wanted == "_" || validity == wanted,
            "{category} is {validity}: {printed}"
        );
    }
    assert!(code.is_none() || output.status.code() == code, "{printed}");
}

#[test]
fn etcd_reads_are_stale_only_if_serializable() {
    let plan = "etcd-serializable-reads";
    let expected = ["invalid", "_", "_", "_"];
    assert_validities("etcd", plan, "reads=serializable", Some(1), expected);
    let expected = ["valid", "valid", "_", "_"];
    assert_validities("etcd", plan, "reads=linearizable", None, expected);
}

#[test]
fn redis_loses_acknowledged_writes_on_failover() {
    let expected = ["_", "invalid", "_", "_"];
    assert_validities("redis", "redis-fail-over", "wait=0", Some(1), expected);
}

#[test]
fn nats_loses_unsynced_writes_on_power_loss() {
    let expected = ["_", "invalid", "_", "_"];
    assert_validities("nats", "nats-power-loss", "sync=default", Some(1), expected);
}

#[test]
fn postgres_keeps_flushed_writes_on_power_loss() {
    let expected = ["valid", "valid", "_", "_"];
    assert_validities(
        "postgres",
        "postgres-power-loss",
        "commit=on",
        None,
        expected,
    );
}

#[test]
fn zookeeper_cannot_restart_without_its_first_snapshot() {
    let expected = ["valid", "valid", "invalid", "_"];
    let plan = "zookeeper-power-loss";
    assert_validities("zookeeper", plan, "snapshots=unsynced", Some(3), expected);
}
