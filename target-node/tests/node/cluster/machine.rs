//! Tests of the key-value operations and of state machine agreement between nodes.

use serde_json::{Value, json};

use super::process::{Cluster, Node, assert_has, eventually};

pub(crate) fn cases() -> Vec<crate::Case> {
    cases![
        key_operations_report_versions_and_previous_values,
        transactions_are_atomic_even_when_forwarded,
        state_hashes_match_across_nodes_and_restarts,
    ]
}

fn post_ok(node: &Node, path: &str, body: &Value) -> Value {
    node.post(path, body).ok()
}

fn key_operations_report_versions_and_previous_values() {
    let cluster = Cluster::single(&[]);
    let node = cluster.node(1);
    let put = |value: i32| json!({"key": "x", "value": value, "prev": true});
    let first = post_ok(node, "/v1/kv/put", &put(1));
    assert_eq!((&first["version"], first.get("prev")), (&json!(1), None));
    let second = post_ok(node, "/v1/kv/put", &put(2));
    assert_has(&second, &json!({"version": 2, "prev": 1}));
    let read = node.get("x").ok();
    assert_has(&read, &json!({"found": true, "version": 2}));
    assert_eq!(read["create_index"], first["meta"]["index"]);
    assert_eq!(read["mod_index"], second["meta"]["index"]);

    let cas = json!({"key": "x", "expect_version": 2, "value": 3});
    assert_eq!(post_ok(node, "/v1/kv/cas", &cas)["succeeded"], true);
    let late = post_ok(node, "/v1/kv/cas", &cas);
    assert_has(&late, &json!({"succeeded": false, "current": 3}));
    let added = post_ok(node, "/v1/kv/add", &json!({"key": "x", "delta": -5}));
    assert_eq!(added["value"], -2);

    let deleted = post_ok(node, "/v1/kv/delete", &json!({"key": "x", "prev": true}));
    assert_has(&deleted, &json!({"deleted": true, "prev": -2}));
    assert_eq!(node.get("x").ok()["found"], false);
    let again = post_ok(node, "/v1/kv/delete", &json!({"key": "x"}));
    assert_eq!(again["deleted"], false);

    let list = json!({"key": "l", "element": "a", "list": true});
    assert_eq!(post_ok(node, "/v1/kv/append", &list)["list"], json!(["a"]));
    let dump = post_ok(node, "/v1/dump", &json!({"prefix": "l"}));
    assert_eq!(dump["keys"][0]["value"], json!(["a"]));
}

fn transactions_are_atomic_even_when_forwarded() {
    let cluster = Cluster::start(3, &[]);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let transfer = json!({
        "guards": [{"key": "a", "value": 10}],
        "then": [["add", "a", -3], ["add", "b", 3], ["r", "a", null], ["r", "b", null]],
        "else": [["r", "a", null]]
    });
    cluster.node(leader).put("a", 10).ok();
    let done = post_ok(cluster.node(follower), "/v1/txn", &transfer);
    assert_eq!(done["succeeded"], true);
    assert_eq!(
        done["ops"],
        json!([
            ["add", "a", -3],
            ["add", "b", 3],
            ["r", "a", 7],
            ["r", "b", 3]
        ])
    );
    let not_done = post_ok(cluster.node(leader), "/v1/txn", &transfer);
    assert_eq!(not_done["succeeded"], false);
    assert_eq!(not_done["ops"], json!([["r", "a", 7]]));
    let broken = json!({"ops": [["w", "a", 0], ["append", "b", 1]]});
    let rejected = cluster.node(follower).post("/v1/txn", &broken);
    assert_eq!(rejected.error(), (400, "INVALID", true));
    assert_eq!(rejected.body["error"]["stage"], "applied");
    assert_eq!(cluster.node(follower).value("a"), 7);
}

/// Returns the node's state hashes at `index`, or `None` if the node is down or has not applied it.
fn hash(node: &Node, index: u64) -> Option<Value> {
    let response = node.fetch(&format!("/v1/hash?index={index}"))?;
    (response.status == 200).then_some(response.body)
}

fn state_hashes_match_across_nodes_and_restarts() {
    let mut cluster = Cluster::start(3, &["--snapshot-entries", "20", "--snapshot-trailing", "5"]);
    let leader = cluster.leader();
    let mut last = 0;
    for number in 0..30 {
        let path = ["/v1/kv/put", "/v1/kv/append", "/v1/kv/delete"][number % 3];
        let body = match number % 3 {
            0 => json!({"key": "x", "value": number}),
            1 => json!({"key": "l", "element": number}),
            _ => json!({"key": "x"}),
        };
        let response = post_ok(cluster.node(leader), path, &body);
        last = response["meta"]["index"].as_u64().unwrap();
    }
    let expected: Vec<_> = (1..=last)
        .map(|index| hash(cluster.node(leader), index).unwrap())
        .collect();
    for id in 1..=3 {
        for (index, expected) in (1..).zip(&expected) {
            let found = eventually("the node applies the entry", || {
                hash(cluster.node(id), index)
            });
            assert_eq!(&found, expected, "node {id}");
        }
    }
    let logged = cluster.node(leader).fetch(&format!("/v1/log?from={last}"));
    let delete = json!({"command": {"delete": {"key": "x"}}});
    assert_eq!(logged.unwrap().ok()["entries"][0]["command"], delete);

    cluster.kill(leader);
    cluster.restart(leader);
    let restored = eventually("the node recovers its state", || {
        hash(cluster.node(leader), last)
    });
    assert_eq!(Some(&restored), expected.last());
}
