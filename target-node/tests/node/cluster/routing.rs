//! Tests of how followers route writes, including during a leadership transfer.

use std::os::unix::process::ExitStatusExt;
use std::thread;
use std::time::Duration;

use serde_json::json;

use super::process::{Cluster, FOLLOWER_RATE, assert_has, eventually, mask_numbers};

pub(crate) fn cases() -> Vec<crate::Case> {
    cases![
        rejecting_follower_returns_the_leader_address,
        redirecting_follower_points_to_leader_without_appending,
        leader_hint_uses_the_advertised_address,
        writes_wait_during_a_leadership_transfer,
        writes_resume_after_a_failed_transfer,
        oversized_forwarded_response_fails_without_breaking_link => last,
        forwarded_write_is_indeterminate_after_leader_crash,
    ]
}

fn rejecting_follower_returns_the_leader_address() {
    let cluster = Cluster::start(3, &["--client-routing", "reject"]);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let rejected = eventually("the follower learns the leader's client address", || {
        let rejected = cluster.node(follower).put("x", 1);
        let has_url = rejected.body["error"]["leader"]["url"].is_string();
        has_url.then_some(rejected)
    });
    assert_eq!(rejected.error(), (421, "NOT_LEADER", true));
    let hint = &rejected.body["error"]["leader"];
    let url = format!("http://{}", cluster.node(leader).client);
    assert_eq!((&hint["id"], &hint["url"]), (&json!(leader), &json!(url)));
    assert_eq!(rejected.body["error"]["stage"], "pre_append");
    assert_eq!(rejected.header("location"), None);
    assert_eq!(cluster.node(follower).get("x").ok()["found"], false);
}

fn redirecting_follower_points_to_leader_without_appending() {
    let cluster = Cluster::start(3, &["--client-routing", "redirect"]);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let path = "/v1/kv/append";
    let append = json!({"key": "l", "element": "once"});
    let redirected = eventually("the follower redirects the request", || {
        let redirected = cluster.node(follower).post(path, &append);
        (redirected.status == 307).then_some(redirected)
    });
    assert_eq!(redirected.error(), (307, "NOT_LEADER", true));
    let location = redirected.header("location").unwrap();
    let address = cluster.node(leader).client;
    assert_eq!(location, format!("http://{address}{path}"));

    assert_eq!(cluster.node(leader).post(path, &append).ok()["length"], 1);
    assert_eq!(cluster.node(follower).value("l"), json!(["once"]));
    let status = cluster.node(follower).status().unwrap();
    assert_eq!(status["modes"]["client_routing"], "redirect");
}

fn leader_hint_uses_the_advertised_address() {
    let flags = [
        "--client-routing=reject",
        "--advertise-client=db.example:80",
    ];
    let cluster = Cluster::start(3, &flags);
    let follower = cluster.follower();
    eventually("the follower returns the advertised address", || {
        let rejected = cluster.node(follower).put("x", 1);
        (rejected.body["error"]["leader"]["url"] == "http://db.example:80").then_some(())
    });
}

/// Drops the `timeout_now` message until all three nodes have received a write. Every write must
/// succeed, regardless of the node at which it waited.
fn writes_wait_during_a_leadership_transfer() {
    let cluster = Cluster::start(3, &[]);
    let first = cluster.leader();
    let (second, third) = (first % 3 + 1, (first + 1) % 3 + 1);
    cluster.node(third).put("x", 0).ok();
    let held = json!({"action": "drop", "to": [second], "types": ["timeout_now"]});
    let node = cluster.node(first);
    node.add_rule(&held);
    // The transfer must not time out.
    node.set_clock_rate(FOLLOWER_RATE);
    node.command("/v1/cluster/transfer", &json!({"to": second}));
    let term = node.status().unwrap()["term"].as_u64().unwrap();
    thread::scope(|scope| {
        let writes = [first, second, third].map(|id| {
            let node = cluster.node(id);
            scope.spawn(move || node.put(&format!("from {id}"), id))
        });
        // Give the writes time to arrive. A node that does not defer them rejects them by then.
        thread::sleep(Duration::from_millis(50));
        // The transfer can complete before its timeout only if the rule is removed.
        node.clear_rules();
        for write in writes {
            write.join().unwrap().ok();
        }
    });
    node.await_status("the term increases", |it| it["term"].as_u64() > Some(term));
    for id in 1..=3 {
        assert_eq!(node.value(&format!("from {id}")), id);
    }
}

/// A transfer to a stopped node times out, and the deferred writes then proceed.
fn writes_resume_after_a_failed_transfer() {
    let mut cluster = Cluster::start(3, &[]);
    let first = cluster.leader();
    let (second, third) = (first % 3 + 1, (first + 1) % 3 + 1);
    cluster.node(third).put("x", 0).ok();
    cluster.kill(second);
    let node = cluster.node(first);
    let term = node.status().unwrap()["term"].clone();
    node.command("/v1/cluster/transfer", &json!({"to": second}));
    cluster.node(third).put("x", 1).ok();
    node.put("x", 2).ok();
    let status = node.status().unwrap();
    assert_has(&status, &json!({"role": "leader", "term": term}));
}

/// A response that exceeds the peer frame limit fails without breaking the link. The same request
/// succeeds if it is sent to the leader. Building it takes a part of the node's request timeout.
fn oversized_forwarded_response_fails_without_breaking_link() {
    let cluster = Cluster::start(3, &[]);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    // Building the response can stall the leader for seconds.
    for id in (1..=3).filter(|&id| id != leader) {
        cluster.node(id).set_clock_rate(0.01);
    }
    let (leader, follower) = (cluster.node(leader), cluster.node(follower));
    // JSON needs six bytes for this character, which shortens the stall.
    let append = json!({"key": "l", "element": "\u{1}".repeat(170_000)});
    for _ in 0..12 {
        leader.post("/v1/kv/append", &append).ok();
    }
    let thrice = json!({"then": [["r", "l", null], ["r", "l", null], ["r", "l", null]]});
    let failed = follower.post("/v1/txn", &thrice);
    assert_eq!(failed.error(), (502, "FORWARD_FAILED", false), "{failed:?}");
    let message = failed.body["error"]["message"].as_str().unwrap();
    insta::assert_snapshot!(mask_numbers(message));
    assert_eq!(leader.post("/v1/txn", &thrice).ok()["succeeded"], true);
    follower.put("x", 1).ok();
}

/// The follower cannot know whether the leader applied the write before it crashed, so it returns
/// the same indeterminate error in both cases.
fn forwarded_write_is_indeterminate_after_leader_crash() {
    for (site, is_applied) in [("before_persist", false), ("after_apply", true)] {
        let mut cluster = Cluster::start(3, &[]);
        let leader = cluster.leader();
        let follower = cluster.node(leader % 3 + 1);
        follower.put("before", 1).ok();
        let crash = json!({"site": site, "action": "crash"});
        let leader_node = cluster.node(leader);
        leader_node.set_failpoint(&crash);
        let response = follower.put("x", "forwarded");
        assert_eq!(response.error(), (502, "FORWARD_FAILED", false), "{site}");
        assert_eq!(response.body["error"]["stage"], "unknown");
        assert_eq!(cluster.wait(leader).signal(), Some(9));
        let next = cluster.leader();
        let read = cluster.node(next).get("x").ok();
        assert_eq!(read["found"], is_applied, "{site}");
        cluster.restart(leader);
        cluster.leader();
        let read = cluster.node(leader).get("x").ok();
        assert_eq!(read["found"], is_applied, "{site}: on the restarted node");
    }
}
