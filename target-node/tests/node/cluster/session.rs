//! Tests that sessions apply a retried write exactly once, even across leader changes.

use serde_json::{Value, json};

use super::process::{Cluster, Node, Response, eventually};

pub(crate) fn cases() -> Vec<crate::Case> {
    cases![
        retried_write_applies_once_across_failover_and_restart,
        stale_session_errors_are_definite_only_on_first_attempt,
        idle_session_expires_through_the_log,
    ]
}

fn open(node: &Node, ttl_ms: u64) -> Value {
    let opened = node.post("/v1/session/open", &json!({"ttl_ms": ttl_ms}));
    opened.ok()["session"].clone()
}

fn append(node: &Node, session: &Value, seq: u64, retry: bool) -> Response {
    let stamp = json!({"id": session, "seq": seq, "retry": retry});
    let append = json!({"key": "list", "element": seq, "session": stamp});
    node.post("/v1/kv/append", &append)
}

fn retried_write_applies_once_across_failover_and_restart() {
    let flags = ["--snapshot-entries", "5", "--snapshot-trailing", "1"];
    let mut cluster = Cluster::start(3, &flags);
    let first = cluster.leader();
    let follower = cluster.follower();
    let session = open(cluster.node(follower), 60_000);
    let once = append(cluster.node(first), &session, 1, false).ok();
    assert_eq!(once["length"], 1);
    assert_eq!(once["meta"].get("session_dup"), None);
    for number in 0..10 {
        cluster.node(first).put("x", number).ok();
    }
    cluster.kill(first);
    let second = cluster.leader();
    let again = append(cluster.node(second), &session, 1, true).ok();
    assert_eq!(again["meta"]["session_dup"], true);
    assert_eq!(again["length"], once["length"]);
    assert_eq!(again["meta"]["index"], once["meta"]["index"]);
    assert_eq!(again["meta"]["term"], once["meta"]["term"]);
    cluster.restart(first);
    (1..=3).for_each(|id| cluster.kill(id));
    (1..=3).for_each(|id| cluster.restart(id));
    let third = cluster.leader();
    let again = append(cluster.node(third), &session, 1, true).ok();
    assert_eq!(again["meta"]["index"], once["meta"]["index"]);
    assert_eq!(cluster.node(third).value("list"), json!([1]));
}

fn stale_session_errors_are_definite_only_on_first_attempt() {
    let cluster = Cluster::single(&[]);
    let node = cluster.node(1);
    let session = open(node, 60_000);
    append(node, &session, 1, false).ok();
    // Sequence number 1 belongs to that append, so it cannot be reused for another request.
    let stamp = json!({"id": session, "seq": 1});
    let put = json!({"key": "list", "value": 7, "session": stamp});
    let other = node.post("/v1/kv/put", &put);
    assert_eq!(other.error(), (400, "INVALID", true), "{}", other.body);
    let stamp = json!({"id": session, "seq": 2, "acked_below": 2});
    let add = json!({"key": "n", "delta": 1, "session": stamp});
    assert_eq!(node.post("/v1/kv/add", &add).ok()["value"], 1);
    assert_eq!(node.post("/v1/kv/add", &add).ok()["value"], 1);
    let old = append(node, &session, 1, false);
    assert_eq!(old.error(), (409, "SEQ_TOO_OLD", true));
    let old = append(node, &session, 1, true);
    assert_eq!(old.error(), (409, "SEQ_TOO_OLD", false));

    let body = json!({"session": session});
    node.post("/v1/session/keepalive", &body).ok();
    node.post("/v1/session/close", &body).ok();
    for path in ["/v1/session/close", "/v1/session/keepalive"] {
        let closed = node.post(path, &body);
        assert_eq!(closed.error(), (410, "SESSION_UNKNOWN", true));
    }
    let unknown = append(node, &session, 2, false);
    assert_eq!(unknown.error(), (410, "SESSION_UNKNOWN", true));
    let unknown = append(node, &session, 2, true);
    assert_eq!(unknown.error(), (410, "SESSION_UNKNOWN", false));

    let stamp = json!({"id": session, "seq": 2, "acked_below": 3});
    let wrong = node.post("/v1/kv/delete", &json!({"key": "n", "session": stamp}));
    assert_eq!(wrong.error(), (400, "INVALID", true));
    let wrong = node.post("/v1/session/open", &json!({"ttl_ms": 1}));
    assert_eq!(wrong.error(), (400, "INVALID", true));
}

fn idle_session_expires_through_the_log() {
    let cluster = Cluster::start(3, &[]);
    let leader = cluster.leader();
    let node = cluster.node(leader);
    let (idle, alive) = (open(node, 300), open(node, 60_000));
    eventually("a log entry expires the session", || {
        let log = node.fetch("/v1/log")?.ok();
        let entries = log["entries"].as_array()?;
        let expiry = entries.iter().any(|entry| {
            entry["applied"] == true && entry["command"]["command"] == "expire_sessions"
        });
        expiry.then_some(())
    });
    let late = append(cluster.node(leader % 3 + 1), &idle, 1, false);
    assert_eq!(late.error(), (410, "SESSION_UNKNOWN", true));
    append(node, &alive, 1, false).ok();
}
