//! Tests of snapshot installation on a lagging node and of recovery from snapshots.

use serde_json::{Value, json};

use super::process::{Cluster, eventually};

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
    cluster.node(leader).put("before", &json!(1)).ok();
    cluster.kill(lagging);
    for value in 0..120 {
        let key = format!("key {}", value % 7);
        cluster.node(leader).put(&key, &json!(value)).ok();
    }
    let status = eventually("the leader takes a late snapshot", || {
        cluster
            .node(leader)
            .status()
            .filter(|status| number(status, "snapshot") > 100)
    });
    assert!(
        number(&status, "first") + 5 > number(&status, "snapshot"),
        "{status}"
    );

    cluster.restart(lagging);
    eventually("the node catches up", || {
        let status = cluster.node(lagging).status()?;
        (number(&status, "applied") > 120).then_some(())
    });
    assert!(number(&cluster.node(lagging).status().unwrap(), "installed") > 0);
    assert_eq!(cluster.node(lagging).get("key 0").ok()["value"], json!(119));

    (1..=3).for_each(|id| cluster.kill(id));
    (1..=3).for_each(|id| cluster.restart(id));
    cluster.leader();
    for id in 1..=3 {
        assert_eq!(
            cluster.node(id).get("before").ok()["value"],
            json!(1),
            "node {id}"
        );
        let found = cluster.node(id).get("key 0").ok();
        assert_eq!(
            (&found["value"], &found["version"]),
            (&json!(119), &json!(18))
        );
    }
}
