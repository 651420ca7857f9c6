//! Integration tests that run the node as real processes, with real sockets, files and signals.

pub(crate) mod admin;

pub(crate) mod machine;
pub(crate) mod membership;
pub(crate) mod mode;
pub(crate) mod process;

pub(crate) mod readme;
pub(crate) mod refusal;
pub(crate) mod routing;
pub(crate) mod session;

pub(crate) mod starting;
pub(crate) mod trace;

use std::fmt::Debug;
use std::thread;
use std::time::Duration;

use process::{Cluster, TIMEOUT, assert_has, exchange};
use serde_json::{Value, json};

pub(crate) fn cases() -> Vec<crate::Case> {
    cases![
        acknowledged_write_survives_leader_crash,
        acknowledged_writes_survive_crash_of_all_nodes,
        every_node_accepts_writes_and_serves_fresh_reads,
        minority_has_no_leader_and_rejects_requests,
        isolated_leader_serves_nothing_without_a_defect: 3,
        status_reports_identity_role_and_defects,
        isolated_leader_steps_down_without_raising_its_term,
        every_node_serves_fresh_reads_in_every_mode,
        lagging_node_installs_snapshot_and_all_recover_from_one,
    ]
}

/// Runs `test` for each of `cases` at the same time, because clusters mostly wait.
fn concurrently<T: Debug + Send>(cases: impl IntoIterator<Item = T>, test: fn(T)) {
    thread::scope(|scope| {
        for case in cases {
            let thread = thread::Builder::new().name(format!("{case:?}"));
            thread.spawn_scoped(scope, move || test(case)).unwrap();
        }
    });
}

fn acknowledged_write_survives_leader_crash() {
    let mut cluster = Cluster::start(3, &[]);
    let first = cluster.leader();
    let written = cluster.node(first).put("x", "kept").ok();
    assert_eq!(written["meta"]["leader"], first);

    cluster.kill(first);
    let second = cluster.leader();
    assert_ne!(second, first);
    let read = cluster.node(second).get("x").ok();
    assert_eq!(read["value"], "kept");
    assert_eq!(read["mod_index"], written["meta"]["index"]);
    let missed = cluster.node(second).put("y", "missed").ok();

    cluster.restart(first);
    let index = missed["meta"]["index"].as_u64();
    let node = cluster.node(first);
    node.await_status("it catches up", |it| it["applied"].as_u64() >= index);
    assert_eq!(node.get_local("y").ok()["value"], "missed");
}

fn acknowledged_writes_survive_crash_of_all_nodes() {
    let mut cluster = Cluster::start(3, &[]);
    let leader = cluster.leader();
    for number in 0..50 {
        let append = json!({"key": "list", "element": number});
        let appended = cluster.node(leader).post("/v1/kv/append", &append).ok();
        assert_eq!(appended["length"], number + 1);
    }
    let before = cluster.node(leader).status().unwrap();
    (1..=3).for_each(|id| cluster.kill(id));
    (1..=3).for_each(|id| cluster.restart(id));
    let leader = cluster.leader();
    let read = cluster.node(leader).get("list").ok();
    assert_eq!(read["value"], Value::from((0..50).collect::<Vec<_>>()));
    let after = cluster.node(leader).status().unwrap();
    assert!(number(&after, "term") > number(&before, "term"));
    assert_ne!(after["boot"], before["boot"]);
}

fn every_node_accepts_writes_and_serves_fresh_reads() {
    let cluster = Cluster::start(3, &[]);
    cluster.leader();
    for round in 0..30 {
        let (writer, reader) = (round % 3 + 1, (round + 1) % 3 + 1);
        cluster.node(writer).put("x", round).ok();
        let read = cluster.node(reader).get("x").ok();
        assert_eq!(read["value"], round);
        assert_eq!(read["meta"]["node"], reader);
    }
    let cas = |node: usize, expect: Value, value: i32| {
        let cas = json!({"key": "x", "expect": expect, "value": value});
        cluster.node(node).post("/v1/kv/cas", &cas).ok()
    };
    let won = cas(1, json!(29), 100);
    assert_has(&won, &json!({"succeeded": true, "current": 29}));
    let lost = cas(2, json!(29), 101);
    assert_has(&lost, &json!({"succeeded": false, "current": 100}));
    let absent = cas(3, Value::Null, 102);
    assert_eq!(absent["succeeded"], false);
}

fn minority_has_no_leader_and_rejects_requests() {
    let mut cluster = Cluster::start(3, &[]);
    let survivor = cluster.follower();
    for id in (1..=3).filter(|&id| id != survivor) {
        cluster.kill(id);
    }
    cluster.resume_clocks();
    let node = cluster.node(survivor);
    node.await_status("it reports no leader", |it| it.get("leader").is_none());
    assert_eq!(node.put("x", 1).error(), (503, "NO_LEADER", true));
    assert_eq!(node.get("x").error(), (503, "NO_LEADER", true));
}

/// Kills both followers of a leader that runs without check-quorum. Checks whether the leader
/// acknowledges a write and whether it serves a read, against `expected`.
fn check_isolated_leader((extra, expected): (&[&str], (bool, bool))) {
    let flags = [&["--check-quorum", "off"], extra].concat();
    let mut cluster = Cluster::start(3, &flags);
    let leader = cluster.leader();
    cluster.node(leader).put("x", 0).ok();
    for id in (1..=3).filter(|&id| id != leader) {
        cluster.kill(id);
    }
    let address = cluster.node(leader).client;
    let succeeds = |path: &str, body: Value, is_expected| {
        let timeout = if is_expected {
            TIMEOUT
        } else {
            Duration::from_secs(1)
        };
        let response = exchange(address, "POST", path, body.to_string().as_bytes(), timeout);
        response.is_ok_and(|response| response.status == 200)
    };
    let write = succeeds("/v1/kv/put", json!({"key": "x", "value": 1}), expected.0);
    let read = succeeds("/v1/kv/get", json!({"key": "x"}), expected.1);
    assert_eq!((write, read), expected, "{extra:?}");
}

fn isolated_leader_serves_nothing_without_a_defect() {
    let mut cases = vec![(&[][..], (false, false))];
    if target_node::defect::Defects::COMPILED_IN {
        cases.push((&["--defect", "ack_on_append"], (true, false)));
        cases.push((&["--defect", "read_leader_local"], (false, true)));
    }
    concurrently(cases, check_isolated_leader);
}

fn status_reports_identity_role_and_defects() {
    let defect = ["--defect", "read_leader_local"];
    let has_defects = target_node::defect::Defects::COMPILED_IN;
    let cluster = Cluster::single(if has_defects { &defect } else { &[] });
    let status = cluster.node(1).status().unwrap();
    assert_has(&status, &json!({"id": 1, "cluster": "test"}));
    assert_has(&status, &json!({"role": "leader", "voters": [1]}));
    if has_defects {
        assert_eq!(status["defects"], json!(["read_leader_local"]));
        assert!(cluster.log(1).contains("read_leader_local"));
    }
}

fn isolated_leader_steps_down_without_raising_its_term() {
    let flags = ["--pre-vote", "on", "--check-quorum", "on"];
    let mut cluster = Cluster::start(3, &flags);
    let leader = cluster.leader();
    let before = cluster.node(leader).status().unwrap();
    assert_eq!(before["modes"]["check_quorum"], json!(true));
    cluster.node(leader).put("x", 0).ok();
    let others: Vec<usize> = (1..=3).filter(|&id| id != leader).collect();
    others.iter().for_each(|&id| cluster.kill(id));
    cluster.resume_clocks();
    let node = cluster.node(leader);
    let after = node.await_status("it starts a pre-vote", |it| it["role"] == "pre_candidate");
    assert_eq!(after["term"], before["term"]);
    let rejected = cluster.node(leader).put("x", 1);
    assert_eq!(rejected.error(), (503, "NO_LEADER", true));
    cluster.restart(others[0]);
    cluster.leader();
    assert_eq!(cluster.node(leader).value("x"), json!(0));
}

fn every_node_serves_fresh_reads_in_every_mode() {
    let cluster = Cluster::start(3, &["--read-mode", "lease"]);
    let leader = cluster.leader();
    let status = cluster.node(leader).status().unwrap();
    assert_eq!(status["modes"]["read_mode"], json!("lease"));
    for (round, consistency) in ["linearizable", "lease", "log"].iter().enumerate() {
        cluster.node(leader).put("x", round).ok();
        for id in 1..=3 {
            let read = json!({"key": "x", "consistency": consistency});
            let response = cluster.node(id).post("/v1/kv/get", &read).ok();
            assert_eq!(response["value"], round, "{consistency} at node {id}");
            let meta = &response["meta"];
            let [read_index, applied] = ["read_index", "applied"].map(|name| meta[name].as_u64());
            assert!(read_index > Some(0) && read_index <= applied, "{meta}");
            assert_eq!(cluster.node(id).value("x"), json!(round));
        }
    }
    let response = cluster.node(leader).get_local("x").ok();
    assert_eq!(response["meta"].get("read_index"), None);
    let holders = (1..=3).filter(|&id| {
        let status = cluster.node(id).status().unwrap();
        status["lease_ms"].as_u64().is_some()
    });
    assert!(holders.count() <= 1, "at most one node should hold a lease");
}

const FREQUENT_SNAPSHOTS: [&str; 4] = ["--snapshot-entries", "20", "--snapshot-trailing", "5"];

fn number(status: &Value, name: &str) -> u64 {
    status[name].as_u64().unwrap()
}

fn lagging_node_installs_snapshot_and_all_recover_from_one() {
    let mut cluster = Cluster::start(3, &FREQUENT_SNAPSHOTS);
    let leader = cluster.leader();
    let lagging = leader % 3 + 1;
    cluster.node(leader).put("before", 1).ok();
    cluster.kill(lagging);
    for value in 0..120 {
        let key = format!("key {}", value % 7);
        cluster.node(leader).put(&key, value).ok();
    }
    let node = cluster.node(leader);
    let status = node.await_status("it takes a late snapshot", |it| {
        number(it, "snapshot") > 100
    });
    let kept = number(&status, "first") + 5 > number(&status, "snapshot");
    assert!(kept, "{status}");

    cluster.restart(lagging);
    let node = cluster.node(lagging);
    let status = node.await_status("it catches up", |it| number(it, "applied") > 120);
    assert!(number(&status, "installed") > 0);
    assert_eq!(node.value("key 0"), 119);

    (1..=3).for_each(|id| cluster.kill(id));
    (1..=3).for_each(|id| cluster.restart(id));
    cluster.leader();
    for id in 1..=3 {
        assert_eq!(cluster.node(id).value("before"), 1, "node {id}");
        let found = cluster.node(id).get("key 0").ok();
        assert_has(&found, &json!({"value": 119, "version": 18}));
    }
}
