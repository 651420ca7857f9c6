//! Tests of the read consistency modes.

use serde_json::json;

use super::process::Cluster;

pub(crate) fn cases() -> Vec<crate::Case> {
    cases![every_node_serves_fresh_reads_in_every_mode,]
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
