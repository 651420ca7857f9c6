//! Tests of startup. While a node recovers its data, it rejects requests with a definite error.

use std::os::unix::process::ExitStatusExt;

use serde_json::{Value, json};

use super::process::{Cluster, Node, assert_exits, eventually, node_command};

pub(crate) fn cases() -> Vec<crate::Case> {
    cases![
        accepts_an_optional_node_subcommand,
        recovering_node_rejects_requests_and_then_serves,
        node_recovers_from_crashes_during_startup,
    ]
}

const STALL_RECOVERY: &str = r#"{"site": "before_recover", "action": {"sleep": {"ms": 600000}}}"#;

fn requests() -> Vec<(&'static str, Value)> {
    vec![
        ("/v1/kv/put", json!({"key": "x", "value": 2})),
        ("/v1/kv/get", json!({"key": "x"})),
        ("/v1/kv/get", json!({"key": "x", "consistency": "local"})),
        ("/v1/txn", json!({"then": [["w", "x", 2]]})),
        ("/v1/session/open", json!({})),
        ("/v1/dump", json!({})),
    ]
}

fn check_is_starting(node: &Node) {
    let first = eventually("the node responds", || node.fetch("/v1/status"));
    assert_eq!(first.error(), (503, "STARTING", true));
    for (path, body) in requests() {
        let response = node.post(path, &body);
        assert_eq!(response.error(), (503, "STARTING", true), "{path}");
        assert_eq!(response.body["error"]["stage"], "pre_append");
    }
    let command = node.admin_post("/v1/admin/snapshot", &Value::Null);
    assert_eq!(command.error(), (503, "STARTING", true));
    let health = node.admin("GET", "/v1/health");
    assert_eq!(health.error(), (503, "STARTING", true));
    let points = node.admin("GET", "/v1/admin/failpoints").ok();
    assert_eq!(points["set"][0]["site"], "before_recover");
}

/// The flags are parsed before the node fails to create its data directory.
fn accepts_an_optional_node_subcommand() {
    let flags = "--id=1 --cluster=c --listen-client=127.0.0.1:0 --peer=1=127.0.0.1:0";
    for first in [None, Some("node")] {
        let mut command = node_command();
        command.args(first).args(flags.split(' '));
        assert_exits(command.arg("--data-dir=/proc/none"), 70, &[]);
    }
}

fn recovering_node_rejects_requests_and_then_serves() {
    for flags in [
        &[][..],
        &["--replication", "async"],
        &["--replication", "quorum"],
    ] {
        let mut cluster = Cluster::start(1, flags);
        cluster.node(1).await_put("x", 1);
        cluster.kill(1);
        cluster.restart_with(1, &["--failpoint", STALL_RECOVERY]);
        check_is_starting(cluster.node(1));
        assert_eq!(cluster.stop(1).code(), Some(0), "{}", cluster.log(1));
        cluster.restart(1);
        cluster.node(1).await_start();
        eventually("the node serves the recovered value", || {
            let read = cluster.node(1).get("x");
            (read.status == 200).then(|| assert_eq!(read.body["value"], 1))
        });
    }
}

fn node_recovers_from_crashes_during_startup() {
    let mut cluster = Cluster::single(&[]);
    cluster.node(1).put("x", 1).ok();
    cluster.kill(1);
    for site in [
        "before_recover",
        "after_recover",
        "before_persist",
        "before_write",
    ] {
        let crash = json!({"site": site, "action": "crash"}).to_string();
        cluster.restart_with(1, &["--failpoint", &crash]);
        assert_eq!(cluster.wait(1).signal(), Some(9), "{site}");
    }
    cluster.restart(1);
    cluster.leader();
    assert_eq!(cluster.node(1).value("x"), 1);
}
