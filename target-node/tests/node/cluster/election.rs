//! Tests of elections with pre-vote and check-quorum enabled.

use serde_json::json;

use super::process::Cluster;

pub(crate) fn cases() -> Vec<crate::Case> {
    cases![isolated_leader_steps_down_without_raising_its_term,]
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
