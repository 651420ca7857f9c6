//! Tests that the node rejects invalid requests, invalid flags, unusable data and unknown peers.

use std::fs;
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::os::unix::fs::FileExt;

use proptest::prelude::*;
use serde_json::json;

use super::process::{
    Cluster, Node, TIMEOUT, assert_exits, exchange, free_addresses, lone_node, mask_numbers,
    node_command, wait_until,
};

pub(crate) fn cases() -> Vec<crate::Case> {
    cases![
        invalid_requests_return_definite_errors,
        each_startup_failure_has_its_exit_code,
        peers_with_foreign_cluster_or_unknown_id_are_rejected,
        node_with_wiped_data_directory_exits_with_65,
        invalid_flags_exit_with_64_and_create_no_directory,
        mutated_bodies_return_success_or_an_error_code,
        peer_port_tolerates_garbage_and_idle_connections,
        server_survives_arbitrary_bytes,
    ]
}

/// Bodies that are rejected with status 400, by the last part of their path.
const INVALID_BODIES: &[(&str, &str)] = &[
    ("kv/put", "not json"),
    ("kv/put", ""),
    ("kv/put", r#"["x", 1]"#),
    ("kv/put", r#"{"key":"x","value":[18446744073709551616]}"#),
    ("kv/put", r#"{"key":"x"}"#),
    ("kv/put", r#"{"key":7,"value":1}"#),
    ("kv/put", r#"{"key":"x","value":1,"ttl":9}"#),
    ("kv/put", r#"{"key":"x","value":null}"#),
    ("kv/cas", r#"{"key":"x","expect":1,"value":null}"#),
    ("kv/append", r#"{"key":"x","element":null}"#),
    ("kv/append", r#"{"key":"text","element":1}"#),
    ("kv/get", r#"{"key":"x","consistency":"vague"}"#),
    ("kv/get", "\u{0}\u{1}"),
    (
        "kv/cas",
        r#"{"key":"x","expect":1,"expect_version":1,"value":2}"#,
    ),
    ("kv/add", r#"{"key":"text","delta":1}"#),
    ("txn", r#"{"then":[["w","x",1],["append","text",1]]}"#),
    ("txn", r#"{"then":[["swap","x",1]]}"#),
];

/// The method, path, body and HTTP status of other invalid requests.
const INVALID_REQUESTS: &[(&str, &str, &str, u16)] = &[
    ("GET", "hash?index=many", "", 400),
    ("GET", "hash?index=1000000", "", 400),
    ("GET", "log?since=1", "", 400),
    ("POST", "kv/drop", "{}", 404),
    ("GET", "kv/put", "", 405),
    ("POST", "status", "{}", 405),
];

fn check_rejected(node: &Node, method: &str, path: &str, body: &str, expected: (u16, &str)) {
    let path = format!("/v1/{path}");
    let shown: String = body.chars().take(60).collect();
    let response = exchange(node.client, method, &path, body.as_bytes(), TIMEOUT);
    let response = response.unwrap_or_else(|error| panic!("{method} {path} {shown}: {error}"));
    let expected = (expected.0, expected.1, true);
    assert_eq!(response.error(), expected, "{method} {path} {shown}");
    let message = response.body["error"]["message"].as_str().unwrap();
    assert_ne!(message, "", "{}", response.body);
    let url = &response.body["error"]["leader"]["url"];
    assert_eq!(url, &json!(format!("http://{}", node.client)));
}

fn invalid_requests_return_definite_errors() {
    let cluster = Cluster::single(&[]);
    let node = cluster.node(1);
    node.put("text", "no list").ok();
    let long = format!(r#"{{"key":"{}","value":1}}"#, "k".repeat(5000));
    let deep = format!(r#"{{"key":"x","value":{}}}"#, "[".repeat(100_000));
    let generated = [("kv/put", &*long), ("kv/put", &*deep)];
    for (path, body) in [INVALID_BODIES, &generated].concat() {
        check_rejected(node, "POST", path, body, (400, "INVALID"));
    }
    for &(method, path, body, status) in INVALID_REQUESTS {
        check_rejected(node, method, path, body, (status, "INVALID"));
    }
    for megabytes in [2, 100] {
        let huge = "x".repeat(megabytes * 1024 * 1024);
        let huge = format!(r#"{{"key":"x","value":"{huge}"}}"#);
        check_rejected(node, "POST", "kv/put", &huge, (413, "TOO_LARGE"));
    }
    assert!(
        node.get("x").ok().get("value").is_none(),
        "no invalid request should have been applied"
    );
}

fn each_startup_failure_has_its_exit_code() {
    let mut cluster = Cluster::single(&[]);
    cluster.node(1).put("x", 1).ok();
    let data = cluster.data(1);
    assert_exits(node_command().arg("--help"), 0, &[]);
    let taken = cluster.node(1).client.to_string();
    let mut on_taken = node_command();
    on_taken.args(["--id=1", "--cluster=test", "--listen-client", &taken]);
    on_taken.arg(format!("--peer=1={}", free_addresses(1)[0]));
    assert_exits(on_taken.arg("--data-dir").arg(&data), 69, &[&taken]);
    let again = || lone_node("1", "test", &data);
    assert_exits(&mut again(), 69, &[data.to_str().unwrap()]);

    assert_eq!(cluster.stop(1).code(), Some(0));
    let names = ["\"test\"", "\"other\""];
    assert_exits(&mut lone_node("1", "other", &data), 66, &names);
    let wal = data.join("wal/0000000000000001.wal");
    let file = fs::File::options().write(true).open(&wal).unwrap();
    file.write_all_at(b"?", 80).unwrap();
    assert_exits(&mut again(), 65, &[wal.to_str().unwrap()]);
    let nowhere = "/proc/no/such/place".as_ref();
    assert_exits(&mut lone_node("1", "test", nowhere), 70, &["/proc/no"]);
}

fn peers_with_foreign_cluster_or_unknown_id_are_rejected() {
    check_peer_is_rejected("elsewhere", "2", "elsewhere");
    check_peer_is_rejected("test", "987654321", "987654321");
}

/// Starts node `id` of cluster `name` as a peer of a single-node cluster, and checks that the
/// single node logs the `offending` value.
fn check_peer_is_rejected(name: &str, id: &str, offending: &str) {
    let cluster = Cluster::single(&[]);
    let target = cluster.node(1).peer;
    let dir = tempfile::tempdir().unwrap();
    let mut command = lone_node(id, name, dir.path());
    command.arg(format!("--peer=1={target}"));
    let mut foreign_node = command.stderr(std::process::Stdio::null()).spawn().unwrap();
    let is_logged = || cluster.log(1).contains(offending);
    wait_until("the node logs the rejected peer", is_logged);
    foreign_node.kill().unwrap();
    foreign_node.wait().unwrap();
}

fn node_with_wiped_data_directory_exits_with_65() {
    let mut cluster = Cluster::start(3, &[]);
    let leader = cluster.leader();
    cluster.node(leader).put("x", 1).ok();
    let follower = leader % 3 + 1;
    let commit = |id| cluster.node(id).status().unwrap()["commit"].as_u64();
    wait_until("it catches up", || commit(follower) == commit(leader));
    cluster.kill(follower);
    let dir = cluster.data(follower);
    fs::remove_dir_all(&dir).unwrap();
    cluster.restart(follower);
    assert_eq!(cluster.wait(follower).code(), Some(65));
    let log = cluster.log(follower);
    let (_, message) = log.lines().last().unwrap().split_once("] ").unwrap();
    insta::assert_snapshot!(mask_numbers(message));
}

fn invalid_flags_exit_with_64_and_create_no_directory() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let [peer, client] = free_addresses(2)[..] else {
        unreachable!()
    };
    let peer = format!("--peer=1={peer}");
    let listen = format!("--listen-client={client}");
    let data_dir = format!("--data-dir={}", data.display());
    let good = ["--id=1", "--cluster=c", &peer, &listen, &data_dir];
    let no_site = r#"--failpoint={"site":"nowhere","action":"crash"}"#;
    // The flags that replace or extend the good ones, and the texts that the message must contain.
    let wrong: &[(&[&str], &[&str])] = &[
        (&["--replication=semisync"], &[]),
        (&["--replication=quorum", "--w=0"], &[]),
        (&["--listen-client=nowhere"], &[]),
        (&["--listen-admin=127.0.0.1:99999"], &[]),
        (&["--cluster=c (quorum)"], &[]),
        (&["--id=one"], &[]),
        (&[&peer, "--peer=1=127.0.0.1:2"], &["--peer"]),
        (&[&peer, "--peer=2=nowhere"], &["nowhere"]),
        (&["--client-routing=guess"], &["redirect"]),
        (&["--snapshot-entries=0"], &["--snapshot-entries"]),
        (&["--defect=gremlins"], &["gremlins", "read_leader_local"]),
        (&["--seed=x"], &["--seed"]),
        (&["--failpoint=crash"], &["--failpoint"]),
        (&[no_site], &["before_recover"]),
        (&["--turbo"], &["--turbo"]),
    ];
    for (extra, texts) in wrong {
        let kept = |flag: &&&str| {
            let name = flag.split('=').next();
            !extra.iter().any(|other| other.split('=').next() == name)
        };
        let flags = good.iter().filter(kept).chain(*extra);
        assert_exits(node_command().args(flags), 64, texts);
        assert!(!data.exists(), "{extra:?}");
    }
    assert_exits(&mut node_command(), 64, &[]);
}

/// Generates raw requests: a valid one with a few bytes changed, random bytes, or a valid header
/// with a random body.
fn mangled() -> impl Strategy<Value = Vec<u8>> {
    const REQUEST: &str = "POST /v1/txn HTTP/1.1\r\nhost: t\r\ncontent-length: 40\r\n\r\n\
        {\"then\":[[\"add\",\"n\",1],[\"r\",\"n\",null]]}  ";
    prop_oneof![
        mutated(&[("", REQUEST)]).prop_map(|(_, request)| request),
        proptest::collection::vec(any::<u8>(), 0..300),
        proptest::collection::vec(any::<u8>(), 0..60).prop_map(move |body| {
            let length = body.len();
            let head =
                format!("POST /v1/kv/cas HTTP/1.1\r\nhost: t\r\ncontent-length: {length}\r\n\r\n");
            [head.as_bytes(), &body].concat()
        }),
    ]
}

/// A path and a valid body for each kind of client request.
const BODIES: &[(&str, &str)] = &[
    ("/v1/kv/get", r#"{"key":"k","consistency":"lease"}"#),
    (
        "/v1/kv/put",
        r#"{"key":"k","value":{"a":[1,2.5,"x"]},"prev":true}"#,
    ),
    ("/v1/kv/delete", r#"{"key":"k","prev":true}"#),
    (
        "/v1/kv/cas",
        r#"{"key":"k","expect_version":1,"value":[true]}"#,
    ),
    ("/v1/kv/append", r#"{"key":"l","element":1,"list":true}"#),
    ("/v1/kv/add", r#"{"key":"n","delta":-3}"#),
    (
        "/v1/txn",
        r#"{"guards":[{"key":"a","value":1},{"key":"b","version":0}],
            "then":[["add","n",1]],"else":[["r","k",null]]}"#,
    ),
    ("/v1/dump", r#"{"prefix":"k"}"#),
    ("/v1/session/open", r#"{"ttl_ms":1000}"#),
    ("/v1/session/keepalive", r#"{"session":3}"#),
    ("/v1/session/close", r#"{"session":3}"#),
    (
        "/v1/kv/put",
        r#"{"key":"k","value":1,"session":{"id":3,"seq":2,"acked_below":1,"retry":true}}"#,
    ),
];

/// A path and a valid body for each admin command. No mutation of these can stop the node.
const ADMIN_COMMANDS: &[(&str, &str)] = &[
    ("/v1/cluster/transfer", r#"{"to":2}"#),
    ("/v1/cluster/add-learner", r#"{"id":2}"#),
    ("/v1/cluster/promote", r#"{"id":2}"#),
    ("/v1/cluster/change", r#"{"voters":[1],"learners":[]}"#),
    ("/v1/admin/campaign", r#"{"pre":true}"#),
    ("/v1/admin/compact", r#"{"keep":5}"#),
    ("/v1/admin/clock", r#"{"rate":1.5}"#),
    (
        "/v1/admin/net-rules",
        r#"{"action":"drop","on":"receive","from":[2],"types":["vote"],"term_min":1,"limit":2}"#,
    ),
    (
        "/v1/admin/failpoints",
        r#"{"site":"before_apply","action":{"sleep":{"ms":0}},"skip":1,"limit":1}"#,
    ),
    ("/v1/admin/promote-primary", r#"{"epoch":2}"#),
];

/// Generates a path and a body from `templates`, with bytes replaced, inserted or truncated.
fn mutated(templates: &'static [(&str, &str)]) -> impl Strategy<Value = (String, Vec<u8>)> {
    let index = any::<prop::sample::Index>;
    let edits = proptest::collection::vec((index(), any::<u8>(), 0..3_u8), 0..5);
    (0..templates.len(), edits).prop_map(|(template, edits)| {
        let (path, body) = templates[template];
        let mut body = body.as_bytes().to_vec();
        for (index, byte, kind) in edits {
            let index = index.index(body.len().max(1));
            match kind {
                0 if index < body.len() => body[index] = byte,
                1 => body.truncate(index.max(1)),
                _ => body.insert(index.min(body.len()), byte),
            }
        }
        (path.to_owned(), body)
    })
}

fn config(cases: u32) -> ProptestConfig {
    ProptestConfig {
        failure_persistence: None,
        ..ProptestConfig::with_cases(cases)
    }
}

/// Sends `bytes` over a new connection, and returns everything that comes back.
fn send_raw(address: SocketAddr, bytes: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let _ = stream.write_all(bytes);
    let _ = stream.shutdown(Shutdown::Write);
    let mut response = Vec::new();
    let _ = stream.read_to_end(&mut response);
    response
}

fn mutated_bodies_return_success_or_an_error_code() {
    let cluster = Cluster::single(&[]);
    let node = cluster.node(1);
    let (requests, commands) = (mutated(BODIES), mutated(ADMIN_COMMANDS));
    proptest!(config(300), |((path, body) in requests, (admin_path, bytes) in commands)| {
        let response = exchange(node.client, "POST", &path, &body, TIMEOUT).unwrap();
        let is_valid = response.status == 200 || response.body["error"]["code"].is_string();
        prop_assert!(is_valid, "{path}: {} {}", response.status, response.text);
        let response = node.admin_bytes("POST", &admin_path, &bytes);
        let is_valid = response.status == 200 || response.body["error"]["code"].is_string();
        prop_assert!(is_valid, "{admin_path}: {} {}", response.status, response.text);
    });
    assert_eq!(node.clear_rules(), json!([]));
    cluster.leader();
    node.put("after", 1).ok();
    assert!(!cluster.log(1).contains("panicked"), "{}", cluster.log(1));
}

/// Invalid data on the peer port closes only that connection, and idle connections block nothing.
fn peer_port_tolerates_garbage_and_idle_connections() {
    let cluster = Cluster::start(3, &[]);
    let leader = cluster.leader();
    let peer = cluster.node(leader).peer;
    let silent: Vec<TcpStream> = (0..50).map(|_| TcpStream::connect(peer).unwrap()).collect();
    proptest!(config(100), |(bytes in proptest::collection::vec(any::<u8>(), 1..200))| {
        let response = send_raw(peer, &bytes);
        prop_assert!(response.is_empty(), "the peer listener should never send data");
    });
    cluster.node(leader).put("x", 1).ok();
    drop(silent);
    assert!(!cluster.log(leader).contains("panicked"));
}

fn server_survives_arbitrary_bytes() {
    let cluster = Cluster::single(&[]);
    let node = cluster.node(1);
    proptest!(config(300), |(bytes in mangled())| {
        let response = send_raw(node.client, &bytes);
        // An HTTP/1.0 request gets an HTTP/1.0 response.
        prop_assert!(response.is_empty() || response.starts_with(b"HTTP/1."));
    });
    assert!(node.status().is_some());
    assert!(!cluster.log(1).contains("panicked"), "{}", cluster.log(1));
}
