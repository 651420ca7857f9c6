//! Tests of snapshot installation on a lagging node and of recovery from snapshots.

use serde_json::{Value, json};

use super::process::{Cluster, assert_has};

pub(crate) fn cases() -> Vec<crate::Case> {
    cases![lagging_node_installs_snapshot_and_all_recover_from_one,]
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
    assert!(
        number(&status, "first") + 5 > number(&status, "snapshot"),
        "{status}"
    );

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
