//! Tests of the admin API.

use std::os::unix::process::ExitStatusExt;

use serde_json::{Value, json};

use super::process::{Cluster, Node, eventually, try_post, wait_until};

pub(crate) fn cases() -> Vec<crate::Case> {
    cases![
        transfer_step_down_and_campaign_change_leadership,
        invalid_admin_commands_return_definite_errors,
        snapshot_and_compact_commands_shorten_the_log,
        net_rules_drop_hold_and_duplicate_matching_messages,
        follower_with_fast_clock_campaigns_against_live_leader,
        crash_failpoint_kills_the_node_without_data_loss,
        log_error_stops_the_node_without_acknowledging,
        failpoints_are_validated_counted_and_cleared,
    ]
}

/// Waits until the counter `name` of the node's first rule is positive, and returns the rule.
fn await_rule(node: &Node, name: &str) -> Value {
    eventually(&format!("the rule has {name} a message"), || {
        let rule = node.admin("GET", "/v1/admin/net-rules").ok()[0].take();
        (rule[name].as_u64()? > 0).then_some(rule)
    })
}

fn transfer_step_down_and_campaign_change_leadership() {
    let cluster = Cluster::start(3, &[]);
    let first = cluster.node(cluster.leader());
    let second = cluster.node(first.id % 3 + 1);
    first.put("x", 1).ok();
    first.command("/v1/cluster/transfer", &json!({"to": second.id}));
    second.await_status("the target leads", |it| it["role"] == "leader");
    let down = second.command("/v1/admin/step-down", &Value::Null);
    assert_eq!(down["role"], "follower");
    let third = cluster.node(cluster.leader());
    let follower = cluster.node(third.id % 3 + 1);
    follower.command("/v1/admin/campaign", &json!({"pre": false}));
    eventually("the old leader and the candidate agree on the term", || {
        let (before, after) = (third.status()?, follower.status()?);
        (before["term"] == after["term"] && before["role"] != "candidate").then_some(())
    });
    cluster.leader();
    assert_eq!(first.value("x"), 1);
}

fn invalid_admin_commands_return_definite_errors() {
    let cluster = Cluster::start(3, &[]);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let (leader, follower) = (cluster.node(leader), cluster.node(follower));
    let (invalid, not_leader) = ((400, "INVALID", true), (421, "NOT_LEADER", true));
    let (unsupported, lost) = ((501, "UNSUPPORTED", true), (404, "INVALID", true));
    let to_leader = json!({"to": leader.id});
    for (node, path, body, expected) in [
        (leader, "admin/campaign", Value::Null, invalid),
        (follower, "admin/step-down", Value::Null, not_leader),
        (follower, "cluster/transfer", to_leader, not_leader),
        (leader, "cluster/transfer", json!({"to": 9}), invalid),
        (leader, "admin/clock", json!({"rate": 0.0}), invalid),
        (leader, "admin/clock", json!({"rate": "fast"}), invalid),
        (leader, "admin/promote-primary", Value::Null, unsupported),
        (leader, "admin/reboot", Value::Null, lost),
    ] {
        let response = node.admin_post(&format!("/v1/{path}"), &body);
        assert_eq!(response.error(), expected, "{path} {body}");
    }
    let wrong = leader.admin("DELETE", "/v1/admin/net-rules/7");
    assert_eq!(wrong.error(), (400, "INVALID", true));
}

fn snapshot_and_compact_commands_shorten_the_log() {
    let cluster = Cluster::start(3, &[]);
    let leader = cluster.leader();
    let node = cluster.node(leader);
    for number in 0..20 {
        node.put("x", number).ok();
    }
    let taken = node.command("/v1/admin/snapshot", &Value::Null);
    assert_eq!(taken["snapshot"], taken["applied"]);
    assert_eq!(taken["first"], 1, "trailing entries should be kept");
    let cut = node.command("/v1/admin/compact", &json!({"keep": 3}));
    assert_eq!(
        cut["first"].as_u64(),
        cut["snapshot"].as_u64().map(|last| last - 2)
    );
    node.put("x", "after").ok();
    assert_eq!(node.value("x"), "after");
}

fn net_rules_drop_hold_and_duplicate_matching_messages() {
    let cluster = Cluster::start(3, &[]);
    let leader = cluster.node(cluster.leader());
    let cut = cluster.node(leader.id % 3 + 1);
    leader.put("x", 0).ok();
    let applied = |node: &Node| node.status().unwrap()["applied"].as_u64();
    let has_caught_up = || applied(cut) == applied(leader);
    wait_until("the follower applies the first write", has_caught_up);
    leader.add_rule(&json!({"action": "drop", "to": [cut.id], "types": ["append"]}));
    let kept = cut.status().unwrap()["last"].clone();
    leader.put("x", 1).ok();
    await_rule(leader, "matched");
    assert_eq!(cut.status().unwrap()["last"], kept);

    leader.clear_rules();
    wait_until("the follower catches up", has_caught_up);

    let held = json!({"action": "hold", "on": "receive", "from": [leader.id], "types": ["append"]});
    cut.add_rule(&held);
    leader.put("x", 2).ok();
    let path = format!("/v1/admin/net-rules/{}", await_rule(cut, "held")["id"]);
    cut.admin("DELETE", &path).ok();
    cut.add_rule(&json!({"action": "duplicate", "types": ["append", "append_response"]}));
    let last = leader.put("x", 3).ok()["meta"]["index"].clone();
    wait_until("the follower applies it", || applied(cut) >= last.as_u64());
    await_rule(cut, "matched");
    let hash = |node: &Node| node.fetch(&format!("/v1/hash?index={last}")).unwrap().ok();
    assert_eq!(hash(cut), hash(leader));
}

fn follower_with_fast_clock_campaigns_against_live_leader() {
    let switches = ["--pre-vote", "off", "--check-quorum", "off"];
    let cluster = Cluster::start(3, &switches);
    let before = cluster.node(cluster.leader()).status().unwrap()["term"].as_u64();
    let follower = cluster.node(cluster.follower());
    let rate = json!({"rate": 50.0});
    assert_eq!(follower.command("/v1/admin/clock", &rate), rate);
    follower.await_status("the term increases", |it| it["term"].as_u64() > before);
    follower.set_clock_rate(1.0);
    let rate = follower.admin("GET", "/v1/admin/clock").ok();
    assert_eq!(rate, json!({"rate": 1.0}));
    cluster.leader();
}

fn crash_failpoint_kills_the_node_without_data_loss() {
    let mut cluster = Cluster::start(3, &[]);
    let leader = cluster.leader();
    cluster.node(leader).put("x", 0).ok();
    let crash = json!({"site": "after_apply", "action": "crash"});
    let set = cluster.node(leader).set_failpoint(&crash);
    assert_eq!(set["set"][0]["site"], "after_apply");
    let put = json!({"key": "x", "value": 1});
    let response = try_post(cluster.node(leader).client, "/v1/kv/put", &put);
    assert!(response.is_err(), "{response:?}");
    assert_eq!(cluster.wait(leader).signal(), Some(9));
    let next = cluster.leader();
    assert_eq!(cluster.node(next).value("x"), 1);
    cluster.restart(leader);
    let node = cluster.node(leader);
    node.await_status("it recovers", |it| it["applied"].as_u64() > Some(1));
}

fn log_error_stops_the_node_without_acknowledging() {
    for (site, error, code) in [("before_sync", "EIO", 70), ("before_write", "ENOSPC", 73)] {
        let mut cluster = Cluster::single(&[]);
        let before = cluster.node(1).put("x", "kept").ok();
        assert!(before["meta"]["index"].is_u64());
        let failpoint = json!({"site": site, "action": {"error": error}, "limit": 1});
        cluster.node(1).set_failpoint(&failpoint);
        let put = json!({"key": "y", "value": 1});
        let response = try_post(cluster.node(1).client, "/v1/kv/put", &put);
        assert!(response.is_err() || response.unwrap().status != 200);
        assert_eq!(cluster.wait(1).code(), Some(code));
        let log = cluster.log(1);
        assert!(log.contains("0000000000000001.wal"), "{log}");
        cluster.restart(1);
        cluster.leader();
        assert_eq!(cluster.node(1).value("x"), "kept");
        // A record that was written but not synced may be recovered.
        assert!(site == "before_sync" || cluster.node(1).get("y").ok()["found"] == false);
    }
}

fn failpoints_are_validated_counted_and_cleared() {
    let cluster = Cluster::start(1, &[]);
    let node = cluster.node(1);
    node.await_start();
    let path = "/v1/admin/failpoints";
    for wrong in [
        json!({"site": "nowhere", "action": "crash"}),
        json!({"site": "before_apply", "action": {"error": "EIO"}}),
        json!({"site": "before_sync", "action": {"error": "EPERM"}}),
        json!({"site": "before_sync", "action": "explode"}),
    ] {
        let response = node.admin_post(path, &wrong);
        assert_eq!(response.error(), (400, "INVALID", true), "{wrong}");
    }
    let sleep = json!({"site": "before_apply", "action": {"sleep": {"ms": 1}}, "skip": 1});
    node.command(path, &sleep);
    cluster.leader();
    node.put("x", 1).ok();
    node.put("x", 2).ok();
    let state = node.admin("GET", path).ok()["set"][0].clone();
    assert!(state["hits"].as_u64() > state["fired"].as_u64(), "{state}");
    assert!(state["fired"].as_u64() > Some(0), "{state}");
    let cleared = node.admin("DELETE", &format!("{path}/before_apply"));
    assert_eq!(cleared.ok()["set"], json!([]));
    let health = node.admin("GET", "/v1/health").ok();
    assert_eq!(health["has_leader"], true);
}
