//! `ordeal maelstrom test`, with the example node in its correct and its broken forms.

use crate::script::{assert_contains, scenario};
use crate::{
    Finish, Results, anomalies, finding, ordeal, prerequisite, read, stderr, stdout, transcript,
};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Output;

tests! {
    correct_node_passes_every_other_workload: Slow("nine clusters"),
    wrong_echo_is_reported_with_its_messages:
        Cluster(3) => assert_reported("echo", "forget", "wrong_echo"),
    defects_are_reported_as_their_anomalies: Slow("five clusters"),
    partitions_lose_messages: Cluster(5),
    partitions_affect_stability_and_availability: Slow("three clusters"),
    adapter_counts_delays_and_reinitializes: Cluster(6),
    protocol_errors_are_reported_with_their_line: Cluster(4),
    invalid_flags_are_usage_errors,
    every_flag_of_maelstrom_is_accepted,
    plan_of_every_challenge_can_be_read_again,
    every_challenge_passes_and_fails_at_full_size: SlowAlone("takes 6 min"),
    violation_can_be_replayed_and_shrunk: Slow("takes about twenty runs"),
}

const PAGE: &str = include_str!("../../../docs/reference/maelstrom.md");
const NODE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/maelstrom_node.py");

/// Runs the command `line` in the results directory, and asserts its exit code.
#[track_caller]
fn exits(results: &Results, line: &str, code: i32) -> Output {
    prerequisite::python();
    let words = line.split_whitespace();
    let words = Vec::from_iter(words.map(|word| if word == "NODE" { NODE } else { word }));
    results.enter(ordeal(&words)).exits(code)
}

/// Returns the command for a short test of the example node. `flags` may override the defaults, and
/// name a defect.
fn short(workload: &str, flags: &str) -> String {
    format!(
        "maelstrom test -w {workload} --bin NODE {workload} --node-count 2 --time-limit 1 \
         --rate 100 --settle-time 1 --seed 1 --results . {flags}"
    )
}

fn run(workload: &str, flags: &str, code: i32) -> (Results, Output) {
    let results = Results::new();
    let output = exits(&results, &short(workload, flags), code);
    (results, output)
}

/// Like [`run`], but the main phase consists of the scenario `steps` instead of a fixed time.
#[track_caller]
fn run_steps(workload: &str, flags: &str, steps: &[&str], code: i32) -> (Results, Output) {
    let results = Results::new();
    let line = short(workload, &format!("{flags} --dry-run"));
    let mut plan: toml::Table = stdout(&exits(&results, &line, 0)).parse().unwrap();
    plan.retain(|key, _| !["time", "fault"].contains(&key));
    results.plan(&(plan.to_string() + &scenario(steps)));
    let output = exits(&results, "run plan.toml --results .", code);
    (results, output)
}

/// Runs a correct node until it has served enough operations to be valid.
#[track_caller]
fn passes(workload: &str, flags: &str) -> Results {
    run_steps(workload, flags, &["wait = 'ok 80'"], 0).0
}

fn details(results: &Results, check: &str) -> Value {
    results.finding(check)["details"].take()
}

fn has_anomaly(results: &Results, kind: &str) -> bool {
    anomalies(&results.verdict()).any(|anomaly| anomaly["kind"] == kind)
}

fn correct_node_passes_every_other_workload() {
    // Echo also covers named nodes and repeated tests.
    let results = Results::new();
    let line = short("echo", "--nodes cat,dog --test-count 2").replace("--node-count 2", "");
    exits(&results, &line, 0);
    let journal = read(results.at("campaigns/seeds-1/journal.jsonl"));
    assert_eq!(journal.lines().count(), 2);
    for workload in ["g-set", "g-counter", "txn-list-append", "kafka"] {
        assert_eq!(passes(workload, "").verdict()["workload"], workload);
    }
    passes("pn-counter", "--latency 2 --latency-dist exponential");
    let models = "--consistency-models read-uncommitted,read-committed";
    passes("txn-rw-register", models);
    assert_large_messages_and_ids_arrive_intact();
}

fn defects_are_reported_as_their_anomalies() {
    for (workload, flags, kind) in [
        ("unique-ids", "local", "duplicate-id"),
        ("g-counter", "forget", "unexplained-final-value"),
        (
            "lin-kv",
            "weak-store --node-count 4 --rate 400",
            "nonlinearizable",
        ),
        ("kafka", "local", "inconsistent-offsets"),
        (
            "txn-rw-register",
            "dirty --consistency-models read-committed --max-writes-per-key 999 --rate 400",
            "G1b",
        ),
    ] {
        assert_reported(workload, flags, kind);
    }
}

fn assert_reported(workload: &str, flags: &str, kind: &str) {
    let is_fast = flags.contains("--rate 400");
    let count = if is_fast { 400 } else { 80 };
    let (results, output) = run_steps(workload, flags, &[&format!("wait = 'ok {count}'")], 1);
    assert!(has_anomaly(&results, kind), "{kind}: {}", stdout(&output));
    let page = results.read("report.html");
    assert_contains(&page, &["nearest messages", "<circle"]);
}

const ISOLATION: [&str; 4] = [
    "inject = 'isolate n1'",
    "wait = 'ok 30'",
    "wait = '400ms'",
    "wait = 'ok 30'",
];

fn partitions_lose_messages() {
    let (results, _) = run_steps("broadcast", "no-retry", &ISOLATION, 1);
    assert!(has_anomaly(&results, "stale_read"));
    exits(&results, "check runs/latest", 1);
}

fn partitions_affect_stability_and_availability() {
    // One node of two is no majority, so a valid run needs operations after the heal.
    let healed = [&ISOLATION[..], &["heal = 'all'", "wait = 'ok 30'"]].concat();
    let (results, _) = run_steps("broadcast", "--settle-time 3", &healed, 0);
    assert!(details(&results, "stability")["max_ms"].as_u64() > Some(300));

    // These nodes never send each other a message.
    let (results, _) = run_steps("unique-ids", "--availability total", &healed, 0);
    assert!(results.has_proof("cut"));
    assert_eq!(details(&results, "messages")["per_operation"], 0.0);

    let flags = "refuse --time-limit 4 --nemesis partition --availability total \
                 --consistency-models read-committed";
    let (results, _) = run("txn-rw-register", flags, 3);
    assert!(has_anomaly(&results, "unavailable"));
}

fn adapter_counts_delays_and_reinitializes() {
    let results = passes("lin-kv", "--latency 20 --concurrency 3n");
    assert_eq!(results.verdict()["workload"], "lin-kv");
    let messages = details(&results, "messages");
    let history = results.json_lines("history.jsonl");
    let operations = history.len() / 2;
    // Each operation is one request to the service. Each node also answers `init`.
    let expected = json!([2 * operations, 0, 2 * operations + 4]);
    let counts = ["service", "node", "client"].map(|name| &messages[name]);
    assert_eq!(json!(counts), expected);
    let is_probe = |event: &&Value| event["phase"] == "warm-up" || event["phase"] == "recovery";
    let counted = operations - history.iter().filter(is_probe).count() / 2;
    assert!(counted < operations, "{messages}");
    assert_eq!(messages["operations"], counted, "{messages}");
    let times = history.iter().map(|event| event["time"].as_u64().unwrap());
    let first = Vec::from_iter(times.take(2));
    assert!(first[1] - first[0] >= 40_000_000);

    let steps = [
        "inject = 'kill n2'",
        "wait = 'ok 20'",
        "heal = 'all'",
        "wait = 'ok 20'",
    ];
    let flags = "--node-count 3 --log-net-recv --log-stderr";
    let (results, output) = run_steps("lin-kv", flags, &steps, 0);
    let printed = transcript(&output);
    assert_contains(&printed, &["kill n1", "s  n0         recv {"]);
    assert!(!printed.contains("kill n2"), "{printed}");
    assert_contains(&results.read("report.html"), &["End of the log of n0"]);
    let logs = [1, 2, 3].map(|node| results.read(&format!("nodes/n{node}/log.txt")));
    assert!(logs[0].contains(r#""node_id":"n0","node_ids":["n0","n1","n2"]"#));
    assert!(logs.concat().matches(r#""type":"init""#).count() > 3);
}

fn protocol_errors_are_reported_with_their_line() {
    for (defect, line) in [
        ("garbage", "`got request 10`"),
        ("malformed", r#""type":"echo_ok"}"#),
        ("crash", "RuntimeError: request 10 is too many"),
    ] {
        let flags = format!("{defect} --node-count 1 --time-limit 120");
        let (results, output) = run("echo", &flags, 3);
        let verdict = results.verdict();
        assert_eq!(verdict["workload"], "echo");
        let message = &finding(&verdict, "unplanned_deaths")["anomalies"][0]["message"];
        let (message, printed) = (message.as_str().unwrap(), transcript(&output));
        assert!(message.starts_with("n1 exited"), "{message}");
        assert_contains(message, &[line]);
        assert_contains(&printed, &["n0 exited"]);
        assert!(!printed.contains("n1 exited"), "{printed}");
    }

    // Before the first request, an error gives no verdict.
    let results = Results::new();
    let reply = |body| format!(r#"read l; echo '{{"src":"n0","dest":{body}}}'; read l"#);
    for (script, quoted) in [
        ("echo hello; read l".to_owned(), "`hello`"),
        (reply(r#""n7","body":{}"#), r#"id "n7""#),
        (
            reply(r#""c0","body":{"type":"ok","in_reply_to":1}"#),
            "`init_ok`",
        ),
    ] {
        let script = results.write("node.sh", script);
        let line = format!("maelstrom test -w echo --node-count 1 --bin /bin/sh {script}");
        let text = transcript(&exits(&results, &line, 70));
        assert_contains(&text, &[quoted, "n0 exited during"]);
    }
}

/// A broadcast node that sends each value in a message of many datagrams, and issues huge ids.
const LARGE: &str = r#"import json, sys
seen, count = [], 0
def send(dest, **body):
    print(json.dumps({"src": me, "dest": dest, "body": body}), flush=True)
for line in sys.stdin:
    message, count = json.loads(line), count + 1
    body = message["body"]
    if body["type"] == "init":
        me = body["node_id"]
    if body["type"] == "broadcast":
        send("n1" if me == "n0" else "n0", type="copy", message=body["message"], pad="x" * 20000)
    if "message" in body:
        seen.append(body["message"])
    if "msg_id" in body:
        reply = {"messages": seen, "id": (int(me[1]) + 1 << 80) + count}
        send(message["src"], type=body["type"] + "_ok", in_reply_to=body["msg_id"], **reply)
"#;

fn assert_large_messages_and_ids_arrive_intact() {
    let results = Results::new();
    let script = results.write("node.py", LARGE);
    for workload in ["broadcast", "unique-ids"] {
        let line = format!(
            "maelstrom test -w {workload} --node-count 2 --time-limit 1 --rate 30 --settle-time 1 \
             --seed 1 --results . --bin /usr/bin/env python3 {script}"
        );
        exits(&results, &line, 0);
    }
}

fn every_flag_of_maelstrom_is_accepted() {
    let results = Results::new();
    results.write("ids", "x\n\n y\n");
    let applied = "--workload broadcast --nodes a,b -n c --node d --nodes-file ids --test-count 3 \
        --concurrency 2n --time-limit 9 --rate 0.5 --latency 1 --latency-dist uniform \
        --nemesis partition --nemesis-interval 1.5 --availability total --topology tree \
        --consistency-models serializable --key-count 2 --max-txn-length 2 \
        --max-writes-per-key 2 --log-net-send --log-net-recv --log-stderr";
    let noted = "--username u --password p --ssh-private-key k --strict-host-key-checking \
        --no-ssh --leave-db-running --logging-json";
    let line = format!("maelstrom test --bin NODE --dry-run {applied} {noted}");
    let output = exits(&results, &line, 0);
    let (plan, notes) = (stdout(&output), stderr(&output));
    let ids = r#"node_ids = ["x", "y", "a", "b", "c", "d"]"#;
    assert_contains(&plan, &[ids, "concurrency = 12"]);
    let notes = notes
        .lines()
        .filter_map(|it| it.strip_prefix("ordeal: note: ")?.split(' ').next());
    assert!(notes.eq(noted.split(' ').filter(|it| it.starts_with("--"))));
    results.write("plan.toml", &plan);
    assert_eq!(stdout(&exits(&results, "run plan.toml --dry-run", 0)), plan);
    exits(&results, "run plan.toml --dry-run --nodes 7", 64);
    let counted = exits(&results, &format!("{line} --node-count 2"), 0);
    assert!(!stdout(&counted).contains("node_ids") && stderr(&counted).contains("overrides"));
}

fn invalid_flags_are_usage_errors() {
    let results = Results::new();
    let plain = results.write("plain", "");
    fs::set_permissions(plain, fs::Permissions::from_mode(0o644)).unwrap();
    for flags in [
        "--bin missing",
        "--bin plain",
        "--bin .",
        "--bin NODE --availability 1.5",
        "--bin NODE --concurrency 0",
        "--bin NODE --test-count 0",
        "--bin NODE --nodes ,",
        "--bin NODE --nodes a -n a",
        "--bin NODE --nodes c1",
        "--bin NODE --nodes lin-kv",
        "--bin NODE --nodes a/b",
        "--bin NODE --nodes-file missing",
        "--bin NODE --nodes-file /dev/zero",
        "--bin NODE --time-limit nan",
        "--bin NODE --nemesis power-loss",
        "--bin NODE -w txn-rw-register --consistency-models linearizable",
        "--bin NODE -w txn-rw-register --consistency-models serializable,strong-read-committed",
    ] {
        exits(&results, &format!("maelstrom test --dry-run {flags}"), 64);
    }
}

/// Returns the flags and the defect of each challenge in the manual.
fn challenges() -> Vec<(&'static str, &'static str)> {
    let (_, table) = PAGE.split_once("| challenge |").unwrap();
    let rows = table.lines().map(|row| Vec::from_iter(row.split('`')));
    let rows = rows.filter(|cells| cells[0].starts_with('|') && cells.len() == 5);
    rows.map(|cells| (cells[1], cells[3])).collect()
}

fn plan_of_every_challenge_can_be_read_again() {
    let results = Results::new();
    assert_eq!(challenges().len(), 13);
    for (flags, _) in challenges() {
        let line = format!("maelstrom test {flags} --bin NODE --dry-run");
        let plan = stdout(&exits(&results, &line, 0));
        assert_eq!(plan.contains("[[fault]]"), flags.contains("--nemesis"));
        results.write("plan.toml", &plan);
        assert_eq!(stdout(&exits(&results, "run plan.toml --dry-run", 0)), plan);
    }
    exits(&results, "run plan.toml --dry-run --workload set", 64);
    exits(&results, "run plan.toml --dry-run --target etcd", 64);
}

fn every_challenge_passes_and_fails_at_full_size() {
    for (flags, defect) in challenges() {
        let workload = flags.split(' ').nth(1).unwrap();
        // This seed isolates a node. A ring leaves other paths, so it can hide a defect.
        let line = format!("maelstrom test {flags} --seed 2 --bin NODE {workload}");
        let code = if defect == "refuse" { 3 } else { 1 };
        std::thread::scope(|scope| {
            scope.spawn(|| exits(&Results::new(), &format!("{line} {defect}"), code));
            exits(&Results::new(), &line, 0);
        });
    }
}

fn violation_can_be_replayed_and_shrunk() {
    let flags = "no-retry --node-count 3 --topology line --time-limit 6 --nemesis partition";
    let (results, _) = run("broadcast", flags, 1);
    let run = results.latest("").canonicalize().unwrap();
    let flags = format!("{} --jobs 1 --times 2 --results .", run.display());
    exits(&results, &format!("replay {flags}"), 1);
    exits(&results, &format!("shrink {flags}"), 0);
    let shrunk = results.at("shrinks").join(run.file_name().unwrap());
    let plan = read(shrunk.join("plan.toml"));
    assert_contains(&plan, &["[maelstrom]"]);
    assert_eq!(plan.matches("[[fault]]").count(), 1, "{plan}");
}
