//! Targets with many leaders or none. `tests/sharded` and the bundled node's quorum mode are the
//! systems under test.

use crate::script::{assert_contains, assert_error};
use crate::{Array, Results, copy_files, edit, prerequisite, source, stdout};
use serde_json::json;
use std::process::Output;

tests! {
    episode_fails_over_its_group_and_interrupts_its_move: Cluster(6),
    dead_group_is_reported_after_an_episode_of_another: Cluster(12),
    group_that_one_node_cannot_reach_is_reported: Cluster(8),
    dead_group_that_no_probe_reaches_is_undecided: Cluster(5),
    contradictory_declarations_are_rejected,
    plans_without_a_leader_never_name_one,
    quorum_may_be_as_large_as_the_smallest_cluster,
    partial_writes_need_a_read_repair: Slow("two clusters for 20 s each"),
}

/// A fault that has broken the fragile group by the time that it ends.
const DAMAGE: &str =
    "time = '3s'\nfault = [{ id = 1, at_ms = 100, for_ms = 100, fault = 'shock n1' }]";

/// An episode of group b.
const FAILOVER: &str = "
    [[episode]]
    theme = 'failover'
    group = 1
    [[episode.round]]
    steps = [
        'let $old = $leader', 'let $new = $follower', 'inject note $old as move', 'await move',
        'inject kill $old', 'wait leader is $new within 60s', 'wait ok 5', 'heal all',
    ]";

fn run_sharded(results: &Results, fragile: &str, faults: &str) -> Output {
    prerequisite::python();
    let target = source("tests/sharded").display().to_string();
    let plan = results.plan(&format!(
        "target = '{target}'\nconcurrency = 3\nrate = 60\noptions.fragile = '{fragile}'\n{faults}"
    ));
    results.run(&[&plan])
}

fn episode_fails_over_its_group_and_interrupts_its_move() {
    let results = Results::new();
    let output = run_sharded(&results, "none", FAILOVER);
    results.assert_no_violation(&output);

    let coverage = &results.finding("reported_groups")["details"];
    assert_eq!(coverage["failovers"]["b"], 1, "{coverage}");
    assert_eq!(coverage["interrupted_moves"], 1, "{coverage}");
    assert_eq!(results.read("shared/moved"), "b\n");
    assert_contains(&results.read("course.json"), &["keys_of_groups"]);
    assert_contains(&results.read("report.html"), &["group a", "leads b"]);
}

/// Asserts that `faults`, which break the fragile group, get it reported, and no other.
fn assert_dead_group_is_reported(fragile: &str, faults: &str) {
    let results = Results::new();
    let output = run_sharded(
        &results,
        fragile,
        &format!("recovery_bound = '3s'\n{faults}"),
    );
    assert_ne!(output.status.code(), Some(0));

    let stalled = &results.finding("groups")["details"]["groups"];
    let names = Vec::from_iter(stalled.items().iter().map(|it| &it["group"]));
    assert_eq!(json!(names), json!(["c"]));
}

fn dead_group_is_reported_after_an_episode_of_another() {
    assert_dead_group_is_reported("c", FAILOVER);
}

fn group_that_one_node_cannot_reach_is_reported() {
    assert_dead_group_is_reported("c2", DAMAGE);
}

fn dead_group_that_no_probe_reaches_is_undecided() {
    let results = Results::new();
    let output = run_sharded(&results, "c", &format!("options.last = '999'\n{DAMAGE}"));
    assert_eq!(output.status.code(), Some(2));
    let coverage = results.finding("reported_groups");
    assert!(
        coverage["details"]["unproven"]
            .items()
            .contains(&json!("c")),
        "{coverage}"
    );
}

fn contradictory_declarations_are_rejected() {
    for (old, new, key) in [
        ("reports_leader = true", "", "groups"),
        ("replicas = 2", "role = 'store'", "groups.role"),
        ("replicas = 2", "replicas = 0", "replicas"),
        ("port =", "has_leader = false\nport =", "has_leader"),
    ] {
        let results = Results::new();
        copy_files("tests/sharded", &results.at("kv"));
        edit(&results.at("kv/target.toml"), old, new);
        assert_error(
            &results.exits("run --target ./kv --dry-run", 64),
            64,
            &[key],
        );
    }
}

const QUORUMS: &str = "run --nodes 3 --seed 1 --node-flag=--replication=quorum";

fn plans_without_a_leader_never_name_one() {
    for nemesis in ["mixed", "swarm --time 5m", "partition,kill --time 2m"] {
        let output = Results::new().exits(&format!("{QUORUMS} --dry-run --nemesis {nemesis}"), 0);
        let plan: toml::Table = stdout(&output).parse().unwrap();
        let faults = plan
            .get("episode")
            .or(plan.get("fault"))
            .unwrap()
            .to_string()
            .replace("theme = \"busy-leader\"", "");
        assert!(
            !faults.contains("leader") && !faults.contains("follower"),
            "{faults}"
        );
        assert_eq!(faults.contains("partial-writes"), nemesis == "mixed");
    }
}

fn quorum_may_be_as_large_as_the_smallest_cluster() {
    for (available, code) in [(4, 0), (6, 64)] {
        let results = Results::new();
        results.description(&format!(
            "name = 'kv'\nport = 1\ncommand = ['true']\nworkloads = ['register']\n\
             has_leader = false\nmin_nodes = 5\navailable = {available}\nclient.command = ['cat']"
        ));
        results.exits("run --target ./described --dry-run", code);
    }
}

fn partial_writes_need_a_read_repair() {
    for (repair, code) in [("none", 1), ("abd", 0)] {
        let results = Results::new();
        let flags = format!("--node-flag=--read-repair={repair} --nemesis partial-writes");
        results.exits(&format!("{QUORUMS} {flags}"), code);
    }
}
