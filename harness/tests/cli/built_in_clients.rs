//! Clients that `target.toml` describes with request templates.

use crate::{Finish, Results, copy_files, edit, prerequisite, read, transcript};
use std::fs;
use std::os::unix::fs::PermissionsExt;

tests! {
    starter_is_learned_once_and_shows_its_bug: Cluster(40),
    leader_is_found_without_a_status_request: Cluster(30),
    violation_names_the_wrong_fail_rule: Cluster(6),
    check_explains_rules_that_do_not_fit: Cluster(10),
    failed_start_quotes_the_response_to_the_status: Cluster(10),
    etcd_is_tested_over_grpc: Server(50),
    redis_is_learned_over_resp: Server(10),
    unknown_port_is_reported_with_the_real_ones: Cluster(4),
}

/// Returns the fraction of the latest run's `f` operations that succeeded.
fn success_rate(results: &Results, f: &str) -> f64 {
    let history = results.json_lines("history.jsonl");
    let count = |kind: &str| {
        let events = history.iter();
        events
            .filter(|it| it["f"] == f && it["type"] == kind)
            .count() as f64
    };
    count("ok") / count("invoke")
}

fn starter_is_learned_once_and_shows_its_bug() {
    prerequisite::python();
    let results = Results::new();
    results.exits("target new kv --client http", 0);
    let file = results.at("kv/target.toml");
    fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).unwrap();
    let written = read(&file);

    let refusal = transcript(&results.exits("run --target ./kv --results .", 64));
    assert!(refusal.contains("ordeal target check"), "{refusal}");
    assert_eq!(read(&file), written, "a run never learns");

    results.ordeal("target check ./kv").finish();
    let learned = read(&file);
    insta::assert_snapshot!(learned.strip_prefix(&written).unwrap());
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o640);

    let run = "run --target ./kv --results . --seed 1 --nemesis partition --time 30s";
    results.exits(&format!("{run} --stop-on-violation"), 1);
    assert_eq!(results.verdict()["consistency"]["validity"], "invalid");
    assert_eq!(read(&file), learned);
    assert_eq!(fs::read_dir(results.at("kv")).unwrap().count(), 3);
    assert!(learned.starts_with("#:schema ./target.schema.json\n"));
    assert!(read(results.at("kv/target.schema.json")).contains("after_start"));
}

/// A store whose nodes share one directory. The node that holds its lock leads, and the others
/// refuse all requests. A connection without a request makes a node crash.
const LOCKING_STORE: &str = r#"
import fcntl, os, socket, sys
port, shared = int(sys.argv[1]), sys.argv[2]
lock = open(f"{shared}/lock", "w")

def respond(command, key, value=None):
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return "ERR not the leader"
    path = f"{shared}/k{key}"
    if command == "GET":
        return f"VALUE {open(path).read()}" if os.path.exists(path) else "NIL"
    with open(f"{shared}/new", "w") as file:
        file.write(value)
    os.rename(f"{shared}/new", path)
    return "OK"

server = socket.create_server(("127.0.0.1", port))
while True:
    with server.accept()[0] as client:
        try:
            client.sendall(f"{respond(*client.recv(1024).decode().split())}\n".encode())
        except OSError:
            pass
"#;

fn leader_is_found_without_a_status_request() {
    prerequisite::python();
    let results = Results::new();
    results.write("kv/store.py", LOCKING_STORE);
    let description = "name = 'kv'\nguarantees.persistence = 'none'\n\
        unsupported_faults.pause = 'a paused leader keeps its lock'\n\
        commands = ['python3 store.py 7001 {shared}', 'python3 store.py 7002 {shared}',\n\
                    'python3 store.py 7003 {shared}']\n\
        [client.line]\nport = 7002\nwrite = 'SET {key} {value}'\nread = 'GET {key}'\n";
    results.write("kv/target.toml", description);
    results.exits("target check ./kv", 0);
    let file = results.at("kv/target.toml");
    assert!(read(&file).contains("write.at = \"leader\""));

    // The shared directory survives any fault.
    edit(&file, "guarantees.persistence = 'none'\n", "");
    results.exits(
        "run --target ./kv --results . --seed 1 --nemesis kill-leader --time 6s",
        0,
    );
    let events = results.json_lines("cluster.jsonl");
    let leaders = events.iter().filter(|event| event["role"] == "leader");
    assert!(leaders.count() > 1, "{events:?}");
    assert!(success_rate(&results, "write") > 0.7);
}

/// Writes a target with one node of the locking store, whose `from` is replaced by `to`. Its rules
/// are written by hand, and `more` is added to its client.
fn single_node(from: &str, to: &str, more: &str) -> Results {
    prerequisite::python();
    let results = Results::new();
    results.write("kv/store.py", LOCKING_STORE.replace(from, to));
    let description = r"
        name = 'kv'
        commands = ['python3 store.py 7001 .']
        ports = [7001]
        timeouts.startup = '3s'
        [client.line]
        write = { request = 'SET {key} {value}', ok.body = '^OK$' }
        read = { request = 'GET {key}', ok.body = 'V', value = '(\d+)', absent.body = 'NIL' }
    ";
    results.write("kv/target.toml", format!("{description}{more}"));
    results
}

/// The store answers some writes with an error after it has applied them.
fn violation_names_the_wrong_fail_rule() {
    let sometimes_busy = "return 'BUSY' if value[-1] in '123' else 'OK'";
    let run = "run --target ./kv --results . --seed 1 --nemesis none --time 1s";
    single_node("return \"OK\"", sometimes_busy, "").exits(run, 0);

    let results = single_node("return \"OK\"", sometimes_busy, "fail.body = 'BUSY'");
    let printed = transcript(&results.exits(run, 1));
    assert!(printed.contains("client.line.fail"), "{printed}");
    let hints = results.verdict()["hints"].to_string();
    assert!(hints.contains(r#""rules":["client.line.fail"]"#), "{hints}");
}

fn check_explains_rules_that_do_not_fit() {
    let check = "target check ./kv --results .";
    let printed = transcript(&single_node("NIL", "NONE", "").exits(check, 1));
    assert!(
        printed.contains("`NONE`") && printed.contains("[learned]"),
        "{printed}"
    );

    let printed = transcript(&single_node("\"OK\"", "'STORED'", "").exits(check, 70));
    assert!(
        printed.contains("client.line.write matches `STORED`"),
        "{printed}"
    );
}

fn failed_start_quotes_the_response_to_the_status() {
    let status = "status = { request = 'GET role', ok.body = 'V', is_leader.body = 'VALUE 1' }";
    let results = single_node("NIL", "JOINING", status);
    edit(&results.at("kv/target.toml"), "'3s'", "'8s'");

    let run = "run --target ./kv --results . --nemesis none --time 1s";
    let printed = transcript(&results.exits(run, 70));
    let reason = "a status request to n1 failed: the response was `JOINING`";
    assert!(printed.contains(reason), "{printed}");
}

fn etcd_is_tested_over_grpc() {
    prerequisite::program("etcd");
    let results = Results::new();
    copy_files("examples/templates", &results.at("etcd"));
    results.exits("target check etcd/etcd-grpc.toml --nodes 1", 0);

    // These steps wait for the cluster, whose election may outlast a schedule on a busy machine.
    let steps = [
        "wait = 'ok 200'",
        "inject = 'kill leader'",
        "wait = 'ok 50'",
        "heal = 'all'",
        "wait = 'ok 100'",
    ];
    results.write_scenario(
        "nodes = 3\nseed = 1\nrate = 100\nworkload = 'register'",
        &steps,
    );
    results.exits(
        "run scenario.toml --target etcd/etcd-grpc.toml --results .",
        0,
    );
    for f in ["read", "write", "cas", "delete"] {
        assert!(success_rate(&results, f) > 0.0, "{f}");
    }

    // The plan has the `.proto` file.
    fs::remove_file(results.at("etcd/etcd.proto")).unwrap();
    let plan = results.latest("plan.toml");
    results.ordeal("run --dry-run").arg(plan).exits(0);
}

fn redis_is_learned_over_resp() {
    prerequisite::program("redis-server");
    let results = Results::new();
    let description = "name = 'redis'\n\
        commands = ['redis-server --port 7001 --protected-mode no --appendonly yes']\n\
        [client.resp]\nport = 7001\nwrite = 'SET {key} {value}'\nread = 'GET {key}'\n\
        delete = 'DEL {key}'\n";
    let file = results.write("redis/target.toml", description);
    let printed = transcript(&results.exits("target check ./redis", 0));
    assert!(!printed.contains("No disk fault reaches"), "{printed}");
    insta::assert_snapshot!(read(file).strip_prefix(description).unwrap());
}

fn unknown_port_is_reported_with_the_real_ones() {
    prerequisite::python();
    let results = Results::new();
    results.exits("target new kv --client http", 0);
    let file = results.at("kv/target.toml");
    edit(&file, "port = 8081", "port = 9000");
    edit(&file, "failover", "timeouts.startup = '3s'\nfailover");

    let printed = transcript(&results.exits("target check ./kv --results .", 70));
    assert!(
        printed.contains("no node listens on the client's `port`, 9000"),
        "{printed}"
    );
    assert!(!read(&file).contains("[learned]"));
}
