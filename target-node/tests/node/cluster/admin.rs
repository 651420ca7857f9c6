//! Tests of the admin API.

use std::os::unix::process::ExitStatusExt;

use serde_json::{Value, json};

use super::process::{Cluster, Node, eventually};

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

fn rules(node: &Node) -> Value {
    node.admin("GET", "/v1/admin/net-rules", &Value::Null).ok()
}

fn transfer_step_down_and_campaign_change_leadership() {
    let cluster = Cluster::start(3, &[]);
    let first = cluster.leader();
    let second = first % 3 + 1;
    cluster.node(first).put("x", &json!(1)).ok();
    cluster
        .node(first)
        .admin_post("/v1/cluster/transfer", &json!({"to": second}))
        .ok();
    eventually("the transfer target becomes the leader", || {
        (cluster.node(second).status()?["role"] == "leader").then_some(())
    });
    let down = cluster
        .node(second)
        .admin_post("/v1/admin/step-down", &Value::Null);
    assert_eq!(down.ok()["role"], "follower");
    let third = cluster.leader();
    let follower = third % 3 + 1;
    cluster
        .node(follower)
        .admin_post("/v1/admin/campaign", &json!({"pre": false}))
        .ok();
    eventually(
        "the previous leader and the candidate agree on the term",
        || {
            let before = cluster.node(third).status()?;
            let after = cluster.node(follower).status()?;
            (before["term"] == after["term"] && before["role"] != "candidate").then_some(())
        },
    );
    cluster.leader();
    assert_eq!(cluster.node(first).get("x").ok()["value"], 1);
}

fn invalid_admin_commands_return_definite_errors() {
    let cluster = Cluster::start(3, &[]);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let (leader, follower) = (cluster.node(leader), cluster.node(follower));
    let rejection = |node: &Node, path: &str, body: Value| {
        let response = node.admin_post(path, &body);
        let (status, code, definite) = response.error();
        assert!(definite, "{}", response.body);
        (status, code.to_owned())
    };
    let invalid = (400, "INVALID".to_owned());
    let not_leader = (421, "NOT_LEADER".to_owned());
    let no_body = Value::Null;
    assert_eq!(
        rejection(leader, "/v1/admin/campaign", no_body.clone()),
        invalid
    );
    assert_eq!(
        rejection(follower, "/v1/admin/step-down", no_body.clone()),
        not_leader
    );
    let to = json!({"to": leader.id});
    assert_eq!(rejection(follower, "/v1/cluster/transfer", to), not_leader);
    assert_eq!(
        rejection(leader, "/v1/cluster/transfer", json!({"to": 9})),
        invalid
    );
    assert_eq!(
        rejection(leader, "/v1/admin/clock", json!({"rate": 0.0})),
        invalid
    );
    assert_eq!(
        rejection(leader, "/v1/admin/clock", json!({"rate": "fast"})),
        invalid
    );
    let unsupported = (501, "UNSUPPORTED".to_owned());
    assert_eq!(
        rejection(leader, "/v1/admin/promote-primary", no_body),
        unsupported
    );
    let lost = (404, "INVALID".to_owned());
    assert_eq!(rejection(leader, "/v1/admin/reboot", Value::Null), lost);
    let wrong = leader.admin("DELETE", "/v1/admin/net-rules/7", &Value::Null);
    assert_eq!(wrong.error(), (400, "INVALID", true));
}

fn snapshot_and_compact_commands_shorten_the_log() {
    let cluster = Cluster::start(3, &[]);
    let leader = cluster.leader();
    let node = cluster.node(leader);
    for number in 0..20 {
        node.put("x", &json!(number)).ok();
    }
    let taken = node.admin_post("/v1/admin/snapshot", &Value::Null).ok();
    assert_eq!(taken["snapshot"], taken["applied"]);
    assert_eq!(taken["first"], 1, "trailing entries should be kept");
    let cut = node
        .admin_post("/v1/admin/compact", &json!({"keep": 3}))
        .ok();
    assert_eq!(
        cut["first"].as_u64(),
        cut["snapshot"].as_u64().map(|last| last - 2)
    );
    node.put("x", &json!("after")).ok();
    assert_eq!(node.get("x").ok()["value"], "after");
}

fn net_rules_drop_hold_and_duplicate_matching_messages() {
    let cluster = Cluster::start(3, &[]);
    let leader = cluster.leader();
    let cut = leader % 3 + 1;
    let node = cluster.node(leader);
    node.put("x", &json!(0)).ok();
    let has_caught_up =
        || (cluster.node(cut).status()?["applied"] == node.status()?["applied"]).then_some(());
    eventually("the follower applies the first write", has_caught_up);
    let lost = json!({"action": "drop", "to": [cut], "types": ["append"]});
    node.admin_post("/v1/admin/net-rules", &lost).ok();
    let kept = cluster.node(cut).status().unwrap()["last"].clone();
    node.put("x", &json!(1)).ok();
    eventually("the drop rule matches a message", || {
        (rules(node)[0]["matched"].as_u64()? > 0).then_some(())
    });
    assert_eq!(cluster.node(cut).status().unwrap()["last"], kept);

    node.admin("DELETE", "/v1/admin/net-rules", &Value::Null)
        .ok();
    eventually("the follower catches up", has_caught_up);

    let held = json!({"action": "hold", "on": "receive", "from": [leader], "types": ["append"]});
    cluster
        .node(cut)
        .admin_post("/v1/admin/net-rules", &held)
        .ok();
    node.put("x", &json!(2)).ok();
    let state = eventually("an append is held", || {
        let state = rules(cluster.node(cut))[0].clone();
        (state["held"].as_u64()? > 0).then_some(state)
    });
    let path = format!("/v1/admin/net-rules/{}", state["id"]);
    cluster.node(cut).admin("DELETE", &path, &Value::Null).ok();
    let doubled = json!({"action": "duplicate", "types": ["append", "append_response"]});
    cluster
        .node(cut)
        .admin_post("/v1/admin/net-rules", &doubled)
        .ok();
    let last = node.put("x", &json!(3)).ok()["meta"]["index"].clone();
    eventually("the follower applies the last write", || {
        let applied = cluster.node(cut).status()?["applied"].as_u64();
        (applied >= last.as_u64()).then_some(())
    });
    eventually("the duplicate rule matches a message", || {
        (rules(cluster.node(cut))[0]["matched"].as_u64()? > 0).then_some(())
    });
    let hash = |id| cluster.node(id).fetch(&format!("/v1/hash?index={last}"));
    assert_eq!(hash(cut).unwrap().ok(), hash(leader).unwrap().ok());
}

fn follower_with_fast_clock_campaigns_against_live_leader() {
    let switches = ["--pre-vote", "off", "--check-quorum", "off"];
    let cluster = Cluster::start(3, &switches);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let before = cluster.node(leader).status().unwrap();
    let rate = json!({"rate": 50.0});
    let response = cluster
        .node(follower)
        .admin_post("/v1/admin/clock", &rate)
        .ok();
    assert_eq!(response, rate);
    let term = eventually("the term increases", || {
        let status = cluster.node(follower).status()?;
        (status["term"].as_u64() > before["term"].as_u64()).then(|| status["term"].clone())
    });
    assert!(term.as_u64() > before["term"].as_u64());
    let normal = json!({"rate": 1.0});
    cluster
        .node(follower)
        .admin_post("/v1/admin/clock", &normal)
        .ok();
    let rate = cluster
        .node(follower)
        .admin("GET", "/v1/admin/clock", &Value::Null);
    assert_eq!(rate.ok(), normal);
    cluster.leader();
}

fn crash_failpoint_kills_the_node_without_data_loss() {
    let mut cluster = Cluster::start(3, &[]);
    let leader = cluster.leader();
    cluster.node(leader).put("x", &json!(0)).ok();
    let crash = json!({"site": "after_apply", "action": "crash"});
    let set = cluster
        .node(leader)
        .admin_post("/v1/admin/failpoints", &crash)
        .ok();
    assert_eq!(set["set"][0]["site"], "after_apply");
    let timeout = super::process::TIMEOUT;
    let put = json!({"key": "x", "value": 1}).to_string();
    let address = cluster.node(leader).client;
    let response = super::process::exchange(address, "POST", "/v1/kv/put", put.as_bytes(), timeout);
    assert!(response.is_err(), "{response:?}");
    assert_eq!(cluster.wait(leader).signal(), Some(9));
    let next = cluster.leader();
    assert_eq!(cluster.node(next).get("x").ok()["value"], 1);
    cluster.restart(leader);
    eventually("the old leader recovers", || {
        (cluster.node(leader).status()?["applied"].as_u64() > Some(1)).then_some(())
    });
}

fn log_error_stops_the_node_without_acknowledging() {
    let mut cluster = Cluster::start(1, &[]);
    cluster.leader();
    let before = cluster.node(1).put("x", &json!("before")).ok();
    assert!(before["meta"]["index"].is_u64());
    let error = json!({"site": "before_sync", "action": {"error": "EIO"}, "limit": 1});
    cluster
        .node(1)
        .admin_post("/v1/admin/failpoints", &error)
        .ok();
    let body = json!({"key": "x", "value": "lost"}).to_string();
    let timeout = super::process::TIMEOUT;
    let address = cluster.node(1).client;
    let response =
        super::process::exchange(address, "POST", "/v1/kv/put", body.as_bytes(), timeout);
    assert!(response.is_err() || response.unwrap().status != 200);
    assert_eq!(cluster.wait(1).code(), Some(70));
    let log = cluster.log(1);
    assert!(log.contains("0000000000000001.wal"), "{log}");
    cluster.restart(1);
    cluster.leader();
    assert!(cluster.node(1).get("x").ok()["found"].as_bool().unwrap());
}

fn failpoints_are_validated_counted_and_cleared() {
    let cluster = Cluster::start(1, &[]);
    let node = cluster.node(1);
    eventually("the node starts", || node.status());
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
    node.admin_post(path, &sleep).ok();
    cluster.leader();
    node.put("x", &json!(1)).ok();
    node.put("x", &json!(2)).ok();
    let state = node.admin("GET", path, &Value::Null).ok()["set"][0].clone();
    assert!(state["hits"].as_u64() > state["fired"].as_u64(), "{state}");
    assert!(state["fired"].as_u64() > Some(0), "{state}");
    let cleared = node.admin("DELETE", &format!("{path}/before_apply"), &Value::Null);
    assert_eq!(cleared.ok()["set"], json!([]));
    let health = node.admin("GET", "/v1/health", &Value::Null).ok();
    assert_eq!(health["has_leader"], true);
}
