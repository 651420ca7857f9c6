//! Tests of the primary-backup and leaderless quorum replication modes.

use serde_json::{Value, json};

use super::concurrently;
use super::process::{Cluster, Node, eventually, wait_until};
use super::trace::wait_for_truncation;

pub(crate) fn cases() -> Vec<crate::Case> {
    cases![
        async_failover_loses_unreplicated_writes,
        sync_waits_for_missing_backup_unlike_semisync: 7,
        quorum_serves_with_any_majority_and_rejects_without,
        quorum_supports_conditional_operations_when_enabled,
        data_directory_of_another_replication_mode_is_rejected,
        each_mode_rejects_only_its_unsupported_admin_commands,
        quorum_replica_takes_and_recovers_from_a_snapshot,
        reads_can_go_backward_without_read_repair: 4,
    ]
}

fn async_failover_loses_unreplicated_writes() {
    let mut cluster = Cluster::start(3, &["--replication", "async"]);
    assert_eq!(cluster.leader(), 1);
    cluster.node(1).put("x", "old").ok();
    for backup in [2, 3].map(|id| cluster.node(id)) {
        backup.await_status("it applies", |it| it["applied"].as_u64() >= Some(1));
    }
    cluster.kill(2);
    cluster.kill(3);
    let acknowledged = cluster.node(1).put("x", "new").ok();
    assert_eq!(acknowledged["meta"]["term"], 1);
    cluster.kill(1);
    cluster.restart(2);
    cluster.restart(3);
    cluster.node(2).await_start();
    let promoted = cluster
        .node(2)
        .command("/v1/admin/promote-primary", &json!({}));
    assert_eq!(promoted["epoch"], 2);
    assert_eq!(cluster.leader(), 2);
    assert_eq!(cluster.node(3).value("x"), "old");

    let trace = cluster.dir.path().join("trace.ndjson");
    cluster.restart_with(1, &["--trace", trace.to_str().unwrap()]);
    assert_eq!(cluster.leader(), 2);
    assert_eq!(cluster.node(1).value("x"), "old");
    wait_for_truncation(&trace);
}

fn sync_waits_for_missing_backup_unlike_semisync() {
    let mut cluster = Cluster::start(3, &["--replication", "sync"]);
    cluster.leader();
    cluster.node(2).put("x", 1).ok();
    cluster.kill(3);
    let late = cluster.node(1).put("x", 2);
    assert_eq!(late.error(), (504, "TIMEOUT", false));
    cluster.restart(3);
    let backup = cluster.node(3);
    backup.await_status("it applies the timed-out write", |it| it["applied"] == 2);
    assert_eq!(cluster.node(3).value("x"), 2);

    let flags = ["--replication", "semisync", "--semisync-timeout-ms", "4000"];
    let mut cluster = Cluster::start(3, &flags);
    cluster.leader();
    cluster.kill(3);
    cluster.node(1).put("x", 1).ok();
    assert_eq!(cluster.node(1).status().unwrap()["is_alone"], false);
    cluster.kill(2);
    cluster.node(1).set_clock_rate(20.0);
    cluster.node(1).put("x", 2).ok();
    assert_eq!(cluster.node(1).status().unwrap()["is_alone"], true);
    cluster.node(1).set_clock_rate(1.0);
    cluster.restart(2);
    let primary = cluster.node(1);
    primary.await_status("it waits for backups again", |it| it["is_alone"] == false);
}

fn quorum_serves_with_any_majority_and_rejects_without() {
    let flags = ["--replication", "quorum", "--read-repair", "abd"];
    let mut cluster = Cluster::start(3, &flags);
    cluster.wait_for_links(&[1, 2, 3]);
    let node = cluster.node(1);
    node.await_put("x", 1);
    assert_eq!(node.status().unwrap()["role"], "replica");
    let cas = node.post("/v1/kv/cas", &json!({"key": "x", "expect": 1, "value": 2}));
    assert_eq!(cas.error(), (501, "UNSUPPORTED", true));
    let promoted = node.admin_post("/v1/admin/promote-primary", &json!({}));
    assert_eq!(promoted.error(), (501, "UNSUPPORTED", true));
    cluster.kill(3);
    cluster.node(2).put("x", 2).ok();
    cluster.kill(1);
    let is_alone = || cluster.node(2).get("x").status == 503;
    wait_until("the node notices that it is alone", is_alone);
    let rejected = cluster.node(2).put("x", 3);
    assert_eq!(rejected.error(), (503, "NO_QUORUM", true));
    cluster.restart(3);
    cluster.wait_for_links(&[2, 3]);
    let is_current = || cluster.node(3).get("x").shows(2);
    wait_until("the new majority serves the latest value", is_current);
}

fn quorum_supports_conditional_operations_when_enabled() {
    let flags = ["--replication", "quorum", "--conditional", "unsafe"];
    let cluster = Cluster::start(1, &flags);
    let node = cluster.node(1);
    node.await_start();
    eventually("the first write succeeds", || {
        let append = json!({"key": "l", "element": 1});
        (node.post("/v1/kv/append", &append).status == 200).then_some(())
    });
    let append = node.post("/v1/kv/append", &json!({"key": "l", "element": 2}));
    assert_eq!(append.ok()["length"], 2);
    let cas = json!({"key": "x", "value": 1});
    assert_eq!(node.post("/v1/kv/cas", &cas).ok()["succeeded"], true);
    assert_eq!(node.post("/v1/kv/cas", &cas).ok()["succeeded"], false);
    assert_eq!(node.value("x"), 1);
}

fn data_directory_of_another_replication_mode_is_rejected() {
    let mut cluster = Cluster::single(&["--replication", "async"]);
    cluster.stop(1);
    for (mode, code) in [("raft", 66), ("quorum", 66)] {
        assert_eq!(cluster.start_as(1, mode), Some(code), "{mode}");
        let log = cluster.log(1);
        assert!(log.contains("(primary-backup)"), "{log}");
    }
}

/// Sends an admin command and returns the HTTP status and the error code, which is empty on
/// success.
fn outcome(node: &Node, path: &str, body: &Value) -> (u16, String) {
    let response = node.admin_post(path, body);
    let code = response.body["error"]["code"].as_str().unwrap_or_default();
    (response.status, code.to_owned())
}

fn each_mode_rejects_only_its_unsupported_admin_commands() {
    let elections = [
        ("/v1/admin/campaign", json!({})),
        ("/v1/admin/step-down", Value::Null),
        ("/v1/cluster/transfer", json!({"to": 2})),
        ("/v1/cluster/add-learner", json!({"id": 2})),
        ("/v1/cluster/add-voter", json!({"id": 2})),
        ("/v1/cluster/promote", json!({"id": 2})),
        ("/v1/cluster/remove", json!({"id": 2})),
        ("/v1/cluster/change", json!({"voters": [1, 2]})),
    ];
    let success = (200, String::new());
    let unsupported = (501, "UNSUPPORTED".to_owned());
    for mode in ["sync", "semisync", "async", "quorum"] {
        let cluster = Cluster::start(3, &["--replication", mode]);
        let node = cluster.node(1);
        node.await_put("x", 1);
        for (path, body) in &elections {
            assert_eq!(outcome(node, path, body), unsupported, "{mode} {path}");
        }
        let has_primary = mode != "quorum";
        let expected = if has_primary { &success } else { &unsupported };
        for path in ["/v1/admin/compact", "/v1/admin/promote-primary"] {
            assert_eq!(&outcome(node, path, &json!({})), expected, "{mode} {path}");
        }
        for path in ["/v1/hash", "/v1/log"] {
            let response = node.fetch(path).unwrap();
            assert_eq!(response.status, expected.0, "{mode} {path}");
        }
        node.set_clock_rate(2.0);
        node.command("/v1/admin/trace", &json!({"on": true}));
        node.add_rule(&json!({"action": "drop", "types": ["vote"]}));
        node.set_failpoint(&json!({"site": "before_sync", "action": "crash", "skip": 9999}));
        assert_eq!(node.status().unwrap()["clock_rate"], 2.0);
        let none = json!({"action": "drop", "types": ["gossip"]});
        assert_eq!(outcome(node, "/v1/admin/net-rules", &none).0, 400, "{mode}");
    }
}

fn quorum_replica_takes_and_recovers_from_a_snapshot() {
    let mut cluster = Cluster::start(1, &["--replication", "quorum"]);
    let node = cluster.node(1);
    (0..20).for_each(|number| node.await_put("x", number));
    let trace = json!({"on": true});
    node.command("/v1/admin/trace", &trace);
    let taken = node.command("/v1/admin/snapshot", &Value::Null);
    assert_eq!(taken["snapshot"], taken["last"], "{taken}");
    assert!(taken["snapshot"].as_u64() > Some(0), "{taken}");
    let again = node.command("/v1/admin/snapshot", &Value::Null);
    assert_eq!(again["snapshot"], taken["snapshot"]);
    node.put("x", "after").ok();
    let lines = node.admin("GET", "/v1/admin/trace").text;
    for event in ["start", "snapshot", "append", "persisted"] {
        let field = format!(r#""event":"{event}""#);
        assert!(lines.contains(&field), "{event}: {lines}");
    }
    cluster.kill(1);
    cluster.restart(1);
    let status = cluster.node(1).await_start();
    assert_eq!(status["snapshot"], taken["snapshot"], "{status}");
    let read = cluster.node(1).get("x").ok();
    assert_eq!(read["value"], "after");
}

/// Reads a write that reached only one replica, kills that replica, and returns the result of a
/// second read. Without read repair, the second read returns the older value. With ABD's write-back
/// phase, it returns the newer one.
fn later_read(repair: &str) -> Value {
    let flags = ["--replication", "quorum", "--read-repair", repair];
    let mut cluster = Cluster::start(3, &flags);
    cluster.wait_for_links(&[1, 2, 3]);
    eventually("all replicas store the write", || {
        // Two replicas suffice for an acknowledgment, so the third may lag.
        let put = cluster.node(1).put("x", "old");
        if put.status != 200 {
            return None;
        }
        let has = |id| cluster.node(id).get_local("x").shows("old");
        (1..=3).all(has).then_some(())
    });
    let lost = json!({"action": "drop", "to": [2, 3], "types": ["store"]});
    cluster.node(1).add_rule(&lost);
    let put = cluster.node(1).put("x", "new");
    assert_eq!(put.error(), (504, "TIMEOUT", false));
    // Query only nodes 1 and 2, so that the read sees the new value.
    let cut = json!({"action": "drop", "to": [3], "types": ["query"]});
    cluster.node(2).add_rule(&cut);
    let read = cluster.node(2).get("x").ok();
    assert_eq!(read["value"], "new");
    cluster.kill(1);
    cluster.node(2).clear_rules();
    cluster.node(3).value("x")
}

fn reads_can_go_backward_without_read_repair() {
    concurrently([("none", "old"), ("abd", "new")], |(repair, expected)| {
        assert_eq!(later_read(repair), expected);
    });
}
