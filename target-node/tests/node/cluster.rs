//! Integration tests that run the node as real processes, with real sockets, files and signals.

pub(crate) mod admin;
pub(crate) mod election;
pub(crate) mod machine;
pub(crate) mod membership;
pub(crate) mod mode;
pub(crate) mod process;
pub(crate) mod read;
pub(crate) mod readme;
pub(crate) mod refusal;
pub(crate) mod routing;
pub(crate) mod session;
pub(crate) mod snapshot;
pub(crate) mod starting;
pub(crate) mod trace;

use std::time::Duration;

use process::{Cluster, TIMEOUT, eventually, exchange};
use serde_json::{Value, json};

pub(crate) fn cases() -> Vec<crate::Case> {
    cases![
        acknowledged_write_survives_leader_crash,
        acknowledged_writes_survive_crash_of_all_nodes,
        every_node_accepts_writes_and_serves_fresh_reads,
        minority_has_no_leader_and_rejects_requests,
        isolated_leader_serves_nothing_without_a_defect: 6,
        status_reports_identity_role_and_defects,
    ]
}

fn acknowledged_write_survives_leader_crash() {
    let mut cluster = Cluster::start(3, &[]);
    let first = cluster.leader();
    let written = cluster.node(first).put("x", &json!("kept")).ok();
    assert_eq!(written["meta"]["leader"], first);

    cluster.kill(first);
    let second = cluster.leader();
    assert_ne!(second, first);
    let read = cluster.node(second).get("x").ok();
    assert_eq!(
        (&read["value"], &read["mod_index"]),
        (&json!("kept"), &written["meta"]["index"])
    );
    let missed = cluster.node(second).put("y", &json!("missed")).ok();

    cluster.restart(first);
    let index = missed["meta"]["index"].as_u64();
    eventually("the old leader catches up", || {
        (cluster.node(first).status()?["applied"].as_u64() >= index).then_some(())
    });
    let local = json!({"key": "y", "consistency": "local"});
    let read = cluster.node(first).post("/v1/kv/get", &local).ok();
    assert_eq!(read["value"], "missed");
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
    for id in 1..=3 {
        cluster.kill(id);
    }
    for id in 1..=3 {
        cluster.restart(id);
    }
    let leader = cluster.leader();
    let read = cluster.node(leader).get("list").ok();
    assert_eq!(read["value"], Value::from((0..50).collect::<Vec<_>>()));
    let after = cluster.node(leader).status().unwrap();
    assert!(
        after["term"].as_u64() > before["term"].as_u64(),
        "{before} {after}"
    );
    assert_ne!(after["boot"], before["boot"]);
}

fn every_node_accepts_writes_and_serves_fresh_reads() {
    let cluster = Cluster::start(3, &[]);
    cluster.leader();
    for round in 0..30 {
        let (writer, reader) = (round % 3 + 1, (round + 1) % 3 + 1);
        cluster.node(writer).put("x", &json!(round)).ok();
        let read = cluster.node(reader).get("x").ok();
        assert_eq!(
            (&read["value"], &read["meta"]["node"]),
            (&json!(round), &json!(reader))
        );
    }
    let cas = |node: usize, expect: Value, value: i32| {
        let cas = json!({"key": "x", "expect": expect, "value": value});
        cluster.node(node).post("/v1/kv/cas", &cas).ok()
    };
    let won = cas(1, json!(29), 100);
    assert_eq!(
        (&won["succeeded"], &won["current"]),
        (&json!(true), &json!(29))
    );
    let lost = cas(2, json!(29), 101);
    assert_eq!(
        (&lost["succeeded"], &lost["current"]),
        (&json!(false), &json!(100))
    );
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
    eventually("the surviving node reports no leader", || {
        node.status()?.get("leader").is_none().then_some(())
    });
    assert_eq!(node.put("x", &json!(1)).error(), (503, "NO_LEADER", true));
    assert_eq!(node.get("x").error(), (503, "NO_LEADER", true));
}

/// Kills both followers of a leader that runs without check-quorum. Checks whether the leader
/// acknowledges a write and whether it serves a read, against `expected`.
fn check_isolated_leader(extra: &[&str], expected: (bool, bool)) {
    let flags = [&["--check-quorum", "off"], extra].concat();
    let mut cluster = Cluster::start(3, &flags);
    let leader = cluster.leader();
    cluster.node(leader).put("x", &json!(0)).ok();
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
    check_isolated_leader(&[], (false, false));
    if target_node::defect::Defects::COMPILED_IN {
        check_isolated_leader(&["--defect", "ack_on_append"], (true, false));
        check_isolated_leader(&["--defect", "read_leader_local"], (false, true));
    }
}

fn status_reports_identity_role_and_defects() {
    let defect = ["--defect", "read_leader_local"];
    let has_defects = target_node::defect::Defects::COMPILED_IN;
    let cluster = Cluster::start(1, if has_defects { &defect } else { &[] });
    cluster.leader();
    let status = cluster.node(1).status().unwrap();
    assert_eq!(
        (&status["id"], &status["cluster"]),
        (&json!(1), &json!("test"))
    );
    assert_eq!(
        (&status["role"], &status["voters"]),
        (&json!("leader"), &json!([1]))
    );
    if has_defects {
        assert_eq!(status["defects"], json!(["read_leader_local"]));
        assert!(cluster.log(1).contains("read_leader_local"));
    }
}
