//! Tests of membership changes with each algorithm, taking effect on append or on apply.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use target_node::trace::audit::audit;

use super::concurrently;
use super::process::{Cluster, FOLLOWER_RATE, Node, eventually, inspect, wait_until};
use super::trace::{read, wait_for_truncation};

pub(crate) fn cases() -> Vec<crate::Case> {
    cases![
        initial_voters_must_match_and_persist_across_restarts,
        nodes_join_and_leave_without_disruption,
        readded_node_with_empty_disk_catches_up,
        removed_leader_commits_its_removal_and_steps_down,
        multi_node_change_requires_joint_consensus: 3,
        truncated_membership_change_is_rolled_back,
        direct_change_causes_split_brain_unlike_joint_consensus: 6,
    ]
}

const ALGORITHMS: [&str; 3] = ["joint", "single", "direct-unsafe"];
const EFFECTS: [&str; 2] = ["append", "apply"];

/// Runs `test` with each algorithm and each moment of taking effect.
fn in_each_mode(test: fn((&'static str, &'static str))) {
    let modes = ALGORITHMS.map(|algorithm| EFFECTS.map(|effect| (algorithm, effect)));
    concurrently(modes.concat(), test);
}

/// Starts a cluster in which nodes 1 to 3 are voters and the other nodes wait to be added.
fn start(size: usize, algorithm: &'static str, effect: &'static str) -> Cluster {
    let flags = ["--conf-change", algorithm, "--conf-effective", effect];
    start_with(size, &flags)
}

fn start_with(size: usize, flags: &[&str]) -> Cluster {
    let cluster = Cluster::start_each(size, |id| {
        let role: &[&str] = match id {
            1..=3 => &["--initial-voters", "1,2,3"],
            _ => &["--join"],
        };
        [flags, role].concat()
    });
    for node in &cluster.nodes {
        node.await_start();
        if node.id > 3 {
            node.set_clock_rate(FOLLOWER_RATE);
        }
    }
    cluster
}

/// Retries a membership change until it is accepted. Every rejection must be a definite
/// `CONFCHANGE_*` error.
fn change(node: &Node, name: &str, body: &Value) {
    let path = format!("/v1/cluster/{name}");
    eventually("the membership change is accepted", || {
        let response = node.admin_post(&path, body);
        if response.status == 200 {
            return Some(());
        }
        let (status, code, definite) = response.error();
        assert_eq!((status, definite), (409, true), "{path}: {}", response.body);
        assert!(code.starts_with("CONFCHANGE_"), "{path}: {code}");
        None
    });
}

/// Waits until the nodes in `ids` have the given voters and learners, and no joint configuration.
fn wait_for(cluster: &Cluster, ids: &[usize], voters: &[usize], learners: &[usize]) {
    for &id in ids {
        eventually("the node has the expected configuration", || {
            let status = cluster.node(id).status()?;
            let current_learners = status.get("learners").cloned().unwrap_or(json!([]));
            let matches = status["voters"] == json!(voters) && current_learners == json!(learners);
            (matches && status.get("outgoing").is_none()).then_some(())
        });
    }
}

fn term(node: &Node) -> u64 {
    node.status().unwrap()["term"].as_u64().unwrap()
}

/// Checks that the removed node `outsider` rejects all requests and cannot disrupt the cluster.
fn check_outside(cluster: &Cluster, outsider: usize, members: &[usize]) {
    let node = cluster.node(outsider);
    eventually("the removed node reports NOT_MEMBER", || {
        let rejected = node.put("x", "outside");
        (rejected.status != 200 && rejected.error() == (421, "NOT_MEMBER", true)).then_some(())
    });
    assert_eq!(node.get("x").error(), (421, "NOT_MEMBER", true));
    assert_eq!(node.get_local("x").error(), (421, "NOT_MEMBER", true));

    let leader = cluster.leader_of(members);
    let before = term(cluster.node(leader));
    // Make the removed node's election timer expire often, and also force it to campaign.
    node.set_clock_rate(50.0);
    for number in 0..20 {
        let _ = node.admin_post("/v1/admin/campaign", &json!({"pre": false}));
        let put = cluster.node(leader).put("y", number);
        let logs = || cluster.log(leader) + &cluster.log(outsider);
        assert_eq!(put.status, 200, "{}\n{}", put.body, logs());
    }
    node.set_clock_rate(1.0);
    assert_eq!(cluster.leader_of(members), leader);
    assert_eq!(term(cluster.node(leader)), before);
}

/// Checks that a learner can become the leader neither by a transfer nor by campaigning.
fn check_learner(cluster: &Cluster, leader: usize, learner: usize) {
    let (leader, learner) = (cluster.node(leader), cluster.node(learner));
    let transfer = leader.admin_post("/v1/cluster/transfer", &json!({"to": learner.id}));
    assert_eq!(transfer.error(), (409, "LEARNER", true));
    let campaign = learner.admin_post("/v1/admin/campaign", &Value::Null);
    assert_eq!(campaign.error(), (409, "LEARNER", true));
}

/// Nodes with different initial voters are separate clusters, even if the cluster name is the same.
/// Restarting a node with other flags does not change its initial voters.
fn initial_voters_must_match_and_persist_across_restarts() {
    let mut cluster = Cluster::start_each(3, |id| match id {
        1 | 2 => vec!["--initial-voters", "1,2"],
        _ => vec!["--initial-voters", "1,2,3"],
    });
    let leader = cluster.leader_of(&[1, 2]);
    cluster.node(leader).put("x", 1).ok();
    for id in [1, 3] {
        wait_until("the node logs both sets of initial voters", || {
            cluster.has_log_line(id, &["{1, 2}", "{1, 2, 3}"])
        });
    }
    assert!(cluster.node(3).status().unwrap().get("leader").is_none());

    // Stop node 3 for a moment, because rejecting it logs the same two sets.
    cluster.kill(3);
    cluster.stop(1);
    cluster.restart_with(1, &["--initial-voters", "3"]);
    wait_until("the node logs its stored and ignored voters", || {
        cluster.has_log_line(1, &["{1, 2}", "{1, 2, 3}"])
    });
    cluster.restart(3);
    let leader = cluster.leader_of(&[1, 2]);
    assert_eq!(
        cluster.node(leader).status().unwrap()["voters"],
        json!([1, 2])
    );
    assert_eq!(cluster.node(1).value("x"), 1);
}

fn nodes_join_and_leave_without_disruption() {
    in_each_mode(|(algorithm, effect)| {
        let cluster = start(4, algorithm, effect);
        let leader = cluster.leader_of(&[1, 2, 3]);
        let node = cluster.node(leader);
        node.put("x", "kept").ok();
        assert!(cluster.node(4).status().unwrap().get("leader").is_none());

        change(node, "add-learner", &json!({"id": 4}));
        wait_for(&cluster, &[1, 2, 3, 4], &[1, 2, 3], &[4]);
        let has_log = || cluster.node(4).get_local("x").shows("kept");
        wait_until("the learner has the log", has_log);
        check_learner(&cluster, leader, 4);
        change(node, "promote", &json!({"id": 4}));
        wait_for(&cluster, &[1, 2, 3, 4], &[1, 2, 3, 4], &[]);

        let removed = leader % 3 + 1;
        let remaining: Vec<usize> = (1..=4).filter(|&id| id != removed).collect();
        change(node, "remove", &json!({"id": removed}));
        wait_for(&cluster, &remaining, &remaining, &[]);
        check_outside(&cluster, removed, &remaining);

        // Add the removed node again, with its old data.
        change(node, "add-learner", &json!({"id": removed}));
        change(node, "promote", &json!({"id": removed}));
        wait_for(&cluster, &[1, 2, 3, 4], &[1, 2, 3, 4], &[]);
        let serves = || cluster.node(removed).get("y").shows(19);
        wait_until("the re-added node serves reads", serves);
    });
}

/// The leader keeps replicating to a removed node for two election timeouts. If the node is added
/// again in that time, the leader must not rely on its earlier progress.
fn readded_node_with_empty_disk_catches_up() {
    let mut cluster = start(4, "joint", "append");
    let leader = cluster.leader_of(&[1, 2, 3]);
    change(cluster.node(leader), "add-voter", &json!({"id": 4}));
    wait_for(&cluster, &[1, 2, 3, 4], &[1, 2, 3, 4], &[]);
    cluster.node(leader).put("x", "kept").ok();
    cluster.kill(4);
    let data = cluster.data(4);
    std::fs::remove_dir_all(&data).unwrap();
    change(cluster.node(leader), "remove", &json!({"id": 4}));
    change(cluster.node(leader), "add-voter", &json!({"id": 4}));
    cluster.restart(4);
    wait_for(&cluster, &[1, 2, 3, 4], &[1, 2, 3, 4], &[]);
    let has_log = || cluster.node(4).get_local("x").shows("kept");
    wait_until("the node catches up", has_log);
}

fn removed_leader_commits_its_removal_and_steps_down() {
    in_each_mode(|(algorithm, effect)| {
        let cluster = start(3, algorithm, effect);
        let first = cluster.leader();
        cluster.node(first).put("x", 1).ok();
        let remaining: Vec<usize> = (1..=3).filter(|&id| id != first).collect();
        change(cluster.node(first), "remove", &json!({"id": first}));
        wait_for(&cluster, &remaining, &remaining, &[]);
        let second = cluster.leader_of(&remaining);
        assert_ne!(second, first);
        assert_eq!(cluster.node(second).value("x"), 1);
        cluster.node(second).put("x", 2).ok();
        check_outside(&cluster, first, &remaining);
    });
}

fn multi_node_change_requires_joint_consensus() {
    concurrently(EFFECTS, |effect| {
        // Trace from the start. A trace that begins during an election is not consistent.
        let dir = tempfile::tempdir().unwrap();
        let trace = format!("--trace={}/{{id}}", dir.path().display());
        let cluster = start_with(5, &["--conf-effective", effect, &trace]);
        let leader = cluster.leader_of(&[1, 2, 3]);
        cluster.node(leader).put("x", 1).ok();
        let voters = [leader, 4, 5];
        let mut sorted = voters;
        sorted.sort_unstable();
        change(cluster.node(leader), "change", &json!({"voters": voters}));
        wait_for(&cluster, &voters, &sorted, &[]);
        assert_eq!(cluster.node(4).value("x"), 1);
        cluster.node(leader).put("x", 2).ok();
        let records = (1..=5).flat_map(|id| read(&dir.path().join(id.to_string())));
        let found = audit(records.collect());
        assert!(found.findings.is_empty() && found.commits > 3, "{found:?}");
        let removed = leader % 3 + 1;
        check_outside(&cluster, removed, &voters);

        let cluster = start(5, "single", effect);
        let leader = cluster.leader_of(&[1, 2, 3]);
        let node = cluster.node(leader);
        node.put("x", 1).ok();
        let rejected = node.admin_post("/v1/cluster/change", &json!({"voters": [1, 4, 5]}));
        assert_eq!(rejected.error(), (400, "INVALID", true));
        for (path, body) in [
            ("/v1/cluster/promote", json!({"id": 2})),
            ("/v1/cluster/remove", json!({"id": 4})),
            ("/v1/cluster/add-learner", json!({"id": 9})),
            ("/v1/cluster/change", json!({"voters": []})),
        ] {
            let rejected = node.admin_post(path, &body);
            assert_eq!(rejected.error(), (400, "INVALID", true), "{path}");
        }
        let follower = cluster.node(leader % 3 + 1);
        let rejected = follower.admin_post("/v1/cluster/add-voter", &json!({"id": 4}));
        assert_eq!(rejected.error(), (421, "NOT_LEADER", true));
    });
}

/// An uncommitted change that only the leader has blocks the next change. If a new leader truncates
/// it, the previous configuration applies again.
fn truncated_membership_change_is_rolled_back() {
    in_each_mode(|(algorithm, effect)| {
        let mut cluster = start(4, algorithm, effect);
        let first = cluster.leader_of(&[1, 2, 3]);
        let node = cluster.node(first);
        node.put("x", 1).ok();
        let lost = json!({"action": "drop", "types": ["append"]});
        node.add_rule(&lost);
        let status = node.command("/v1/cluster/add-voter", &json!({"id": 4}));
        let is_in_effect = status["voters"] == json!([1, 2, 3, 4]);
        assert_eq!(is_in_effect, effect == "append", "{status}");
        let second = node.admin_post("/v1/cluster/remove", &json!({"id": 4}));
        assert_eq!(second.error(), (409, "CONFCHANGE_PENDING", true));

        // Wait until the entry is durable, or the crash would leave nothing to truncate.
        let last = node.status().unwrap()["last"].clone();
        let data = cluster.data(first);
        let is_durable = || inspect(&data, &[]).1["last"]["index"] == last;
        wait_until("the change is on the leader's disk", is_durable);
        cluster.kill(first);
        let others: Vec<usize> = (1..=3).filter(|&id| id != first).collect();
        let next = cluster.leader_of(&others);
        cluster.node(next).put("x", 2).ok();
        let trace = cluster.dir.path().join("trace.ndjson");
        cluster.restart_with(first, &["--trace", trace.to_str().unwrap()]);
        wait_for(&cluster, &[1, 2, 3], &[1, 2, 3], &[]);
        wait_for_truncation(&trace);
        let is_current = || cluster.node(first).get("x").shows(2);
        wait_until("the old leader reads the new value", is_current);
        // Node 4 may have received heartbeats, but no entries.
        assert_eq!(cluster.node(4).status().unwrap()["last"], 0);
    });
}

/// Partitions the leader and nodes 4 and 5 from the other two voters, and changes the voters to the
/// leader's side. Returns whether the old majority and the new one each acknowledge a write.
fn split(algorithm: &'static str) -> (bool, bool) {
    let cluster = start(5, algorithm, "append");
    let leader = cluster.leader_of(&[1, 2, 3]);
    let others: Vec<usize> = (1..=3).filter(|&id| id != leader).collect();
    cluster.node(leader).put("x", 0).ok();
    let drop_from = |from: usize| json!({"action": "drop", "on": "receive", "from": [from]});
    for &old in &others {
        for new in [leader, 4, 5] {
            cluster.node(old).add_rule(&drop_from(new));
            cluster.node(new).add_rule(&drop_from(old));
        }
    }
    let voters = json!({"voters": [leader, 4, 5]});
    cluster.node(leader).command("/v1/cluster/change", &voters);
    let old = cluster.leader_of(&others);
    let puts = |id: usize, value: &str| cluster.node(id).put("x", value).status == 200;
    let acknowledged = (puts(old, "old"), puts(leader, "new"));
    heal_and_converge(&cluster);
    acknowledged
}

/// Heals the partition and waits until all voters follow one leader. One side's acknowledged writes
/// may be lost, but no process may exit.
fn heal_and_converge(cluster: &Cluster) {
    for node in &cluster.nodes {
        node.clear_rules();
    }
    eventually("all voters follow the same leader", || {
        let statuses = (1..=5).map(|id| cluster.node(id).status());
        let statuses: Vec<Value> = statuses.collect::<Option<_>>()?;
        let latest = statuses
            .iter()
            .max_by_key(|status| status["term"].as_u64())?;
        let voters = latest["voters"].as_array()?;
        let inside = statuses
            .iter()
            .filter(|status| voters.contains(&status["id"]));
        let view = |status: &Value| (status["term"].clone(), status["leader"].clone());
        let views: BTreeSet<String> = inside.map(|status| format!("{:?}", view(status))).collect();
        (views.len() == 1 && latest["leader"].is_u64()).then_some(())
    });
}

fn direct_change_causes_split_brain_unlike_joint_consensus() {
    let cases = [("direct-unsafe", (true, true)), ("joint", (true, false))];
    concurrently(cases, |(algorithm, expected)| {
        assert_eq!(split(algorithm), expected);
    });
}
