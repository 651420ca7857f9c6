//! Systems of others on trial, where they are installed: all that each serves, without a fault; and
//! the plans of `results/plans`, each with the outcome that is known of it.

use crate::{Results, lacks, ordeal, room_for_a_cluster, stderr, stdout};
use ordeal_checker::history::{Event, EventKind};
use ordeal_workloads::Mix;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Output;

/// Why a run with that output never began, if its system is not here.
fn not_here(output: &Output) -> Option<String> {
    let said = stderr(output);
    let mut lines = said.lines();
    let line = lines.find(|line| line.contains("is not on this machine"));
    line.map(str::to_owned)
}

/// How many requests of each workload of a mix succeeded.
fn successes(mix: &Mix, history: &Path) -> BTreeMap<String, usize> {
    let (load, mut asked) = (mix.build(1), BTreeMap::new());
    let names = mix.parts().into_iter().map(|part| (part.to_string(), 0));
    let mut successes: BTreeMap<String, usize> = names.collect();
    for line in fs::read_to_string(history).unwrap().lines() {
        let event: Event = serde_json::from_str(line).unwrap();
        if event.kind == EventKind::Invoke {
            asked.insert(event.process, load.part_of(&event).unwrap());
        } else if event.kind == EventKind::Ok {
            *successes.get_mut(asked[&event.process]).unwrap() += 1;
        }
    }
    successes
}

/// The workloads of a mix in which something was wrong.
fn violated(verdict: &Path) -> BTreeSet<String> {
    let verdict: Value = serde_json::from_str(&fs::read_to_string(verdict).unwrap()).unwrap();
    let axes = ["consistency", "durability"].map(|axis| verdict[axis]["findings"].as_array());
    let findings = axes.into_iter().flatten().flatten();
    let wrong = findings.filter(|finding| finding["validity"] == "invalid");
    let summaries = wrong.map(|finding| finding["summary"].as_str().unwrap());
    let names = summaries.map(|summary| summary.split(": ").next().unwrap().to_owned());
    names.collect()
}

/// Two workers a node ask for all that the system serves, at once: nothing may be wrong with that,
/// but in workloads of which that is `known`, and nothing may be left out. `word` is what
/// `ORDEAL_REQUIRE` calls the system.
fn assert_served(word: &str, known: &[&str]) {
    let results = Results::new();
    let place = results.path().join(word);
    let mut new = ordeal(&["target", "new", "--like", word]);
    assert!(new.arg(&place).output().unwrap().status.success());
    // Replicas need that long after a fault, and there is none.
    let description = fs::read_to_string(place.join("target.toml")).unwrap();
    let description = description.replace("settle = \"15s\"", "settle = \"1s\"");
    fs::write(place.join("target.toml"), &description).unwrap();
    let description: toml::Table = description.parse().unwrap();
    let served = description["workloads"].as_array().unwrap().iter();
    let shares = served.map(|name| format!("{} = 1", name.as_str().unwrap()));
    let shares = shares.collect::<Vec<_>>().join(", ");
    let mix = format!("shares = {{ {shares} }}\n");
    let path = results.path().join("mix.toml");
    fs::write(&path, &mix).unwrap();
    let target = place.to_str().unwrap();
    let plan = ["--target", target, "--nodes", "3", "--nemesis", "none"];
    let work = ["--time", "4s", "--concurrency", "6", "--rate", "60"];
    let mixed = ["--workload", path.to_str().unwrap()];
    let room = room_for_a_cluster();
    let output = results.run(&[&plan[..], &work, &mixed, &["--seed", "1"]].concat());
    drop(room);
    if let Some(line) = not_here(&output) {
        return lacks(word, &line);
    }
    let said = stderr(&output) + &stdout(&output);
    let is_right = match output.status.code() {
        Some(1) => {
            let violated = violated(&results.latest("verdict.json"));
            let is_known = |name: &String| known.contains(&name.as_str());
            !violated.is_empty() && violated.iter().all(is_known)
        }
        // All is right, and less was asked for than planned.
        Some(2) => said.contains("this machine was too busy"),
        code => code == Some(0),
    };
    assert!(is_right, "{said}");
    let successes = successes(
        &toml::from_str(&mix).unwrap(),
        &results.latest("history.jsonl"),
    );
    let is_served = successes.values().all(|count| *count > 0);
    assert!(is_served, "{successes:?}: {said}");
}

#[test]
fn etcd_serves_all_its_workloads_at_once() {
    assert_served("etcd", &[]);
}

#[test]
fn redis_serves_all_its_workloads_at_once() {
    assert_served("redis", &[]);
}

#[test]
fn nats_serves_all_its_workloads_at_once() {
    // It takes two messages that name the same last message, which only one of them can follow:
    // results/findings/2026-12-24-nats-lock-held-twice.
    assert_served("nats", &["lock", "register"]);
}

#[test]
fn postgres_serves_all_its_workloads_at_once() {
    assert_served("postgres", &[]);
}

#[test]
fn zookeeper_serves_all_its_workloads_at_once() {
    assert_served("zookeeper", &[]);
}

/// What is to be seen on the four axes: consistency, durability, progress and coverage. A busy
/// machine leaves some of them undecided, which `_` stands for.
type ExpectedValidities = [&'static str; 4];

/// Runs the plan; `word` is what `ORDEAL_REQUIRE` calls the system.
fn assert_validities(
    word: &str,
    plan: &str,
    option: &str,
    code: Option<i32>,
    expected: ExpectedValidities,
) {
    let _room = room_for_a_cluster();
    let results = Results::new();
    let place = env!("CARGO_MANIFEST_DIR");
    let plan = format!("{place}/../results/plans/{plan}.toml");
    let output = results.run(&[&plan, "--option", option, "--seed", "1"]);
    let said = format!("{}\n{}", stderr(&output), stdout(&output));
    if let Some(line) = not_here(&output) {
        return lacks(word, &line);
    }
    let verdict = fs::read_to_string(results.latest("verdict.json"));
    let verdict: Value = serde_json::from_str(&verdict.expect(&said)).unwrap();
    for (axis, wanted) in ["consistency", "durability", "progress", "coverage"]
        .iter()
        .zip(expected)
    {
        let validity = &verdict[axis]["validity"];
        assert!(
            wanted == "_" || validity == wanted,
            "{axis} is {validity}: {said}"
        );
    }
    assert!(code.is_none() || output.status.code() == code, "{said}");
}

#[test]
fn etcd_is_convicted_of_stale_reads_where_they_are_asked_for() {
    let plan = "etcd-serializable-reads";
    let expected = ["invalid", "_", "_", "_"];
    assert_validities("etcd", plan, "reads=serializable", Some(1), expected);
    let expected = ["valid", "valid", "_", "_"];
    assert_validities("etcd", plan, "reads=linearizable", None, expected);
}

#[test]
fn redis_loses_acknowledged_writes_with_a_fail_over() {
    let expected = ["_", "invalid", "_", "_"];
    assert_validities("redis", "redis-fail-over", "wait=0", Some(1), expected);
}

#[test]
fn nats_loses_what_it_did_not_sync_when_all_nodes_lose_power() {
    let expected = ["_", "invalid", "_", "_"];
    assert_validities("nats", "nats-power-loss", "sync=default", Some(1), expected);
}

#[test]
fn postgres_keeps_what_a_majority_has_on_disk_when_all_nodes_lose_power() {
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
fn zookeeper_does_not_start_without_its_first_snapshot() {
    let expected = ["valid", "valid", "invalid", "_"];
    let plan = "zookeeper-power-loss";
    assert_validities("zookeeper", plan, "snapshots=unsynced", Some(3), expected);
}
