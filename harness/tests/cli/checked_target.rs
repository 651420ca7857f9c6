//! `ordeal target check`: it tells a wrong description or client from a system that promises less,
//! explains a failed start, and leaks nothing however it exits.

use crate::leaks::{processes_of, send};
use crate::own_target::StarterTarget;
use crate::prerequisite::as_root;
use crate::script::{assert_contains, assert_exit, wait_until};
use crate::systems::is_not_installed;
use crate::{Finish, Results, has_text, ordeal, prerequisite, read, stderr, stdout, unshared};
use nix::sys::signal::Signal;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

tests! {
    local_reads_are_named_and_accepted_once_declared: Cluster(6),
    early_acknowledgement_is_not_blamed_on_the_client: Cluster(3),
    write_that_never_arrives_is_wrong: Cluster(6),
    node_that_misses_only_an_early_write_is_told_to_wait: Cluster(6),
    nodes_that_never_serve_are_wrong: Cluster(5),
    followers_that_refuse_requests_pass_by_voting: Cluster(8),
    fixed_primary_is_a_weaker_promise: Cluster(5),
    data_outside_the_disk_is_named: Cluster(3),
    log_outside_the_disk_is_harmless: Cluster(3),
    target_that_declares_no_persistence_is_not_restarted: Cluster(5),
    refused_restart_is_told_from_a_crash: Cluster(3),
    declared_command_waits_until_the_restart_has_settled: Cluster(8),
    declared_command_gets_one_attempt: Cluster(4),
    failed_start_names_its_cause: Cluster(5),
    further_port_of_a_role_is_not_named_as_the_cause: Cluster(3),
    unreachable_listener_is_named_while_the_start_continues: Cluster(8),
    failed_start_quotes_the_failure_of_the_status: Cluster(10),
    bundled_node_passes_every_cluster_test: Cluster(8),
    faulty_clients_that_use_peers_are_detected: Cluster(8),
    false_failure_is_detected_for_every_operation: Slow("a second check of etcd"),
    client_that_backs_off_is_still_tested: Cluster(4),
    check_honors_versions_node_counts_and_noexec: Cluster(4),
    check_fails_if_an_unused_node_has_exited: Cluster(2),
    suggested_commands_quote_unusual_directory_names,
    interrupted_check_leaks_nothing_after_clean: Cluster(5),
}

/// The names of the connection tests.
const UNREACHABLE: &str = "connection refused";
const REQUEST_LOST: &str = "request lost: ";
const RESPONSE_LOST: &str = "response lost: ";

/// Returns true if the test `label` ran. Its line then counts the broken connections.
fn was_run(text: &str, label: &str) -> bool {
    line(text, label).contains("connection broken at")
}

/// Returns the first line of `text` that contains `label`.
fn line<'a>(text: &'a str, label: &str) -> &'a str {
    let line = text.lines().find(|line| line.contains(label));
    line.unwrap_or_else(|| panic!("no {label:?} in {text}"))
}

/// Returns the mark and the detail of the test `name`.
#[track_caller]
fn result<'a>(text: &'a str, name: &str) -> (&'a str, &'a str) {
    let found = text.lines().find_map(|line| {
        let (mark, rest) = line.split_once("  ")?;
        let detail = rest.trim_start().strip_prefix(name)?.strip_prefix("  ")?;
        Some((mark, detail.trim_start()))
    });
    found.unwrap_or_else(|| panic!("no test {name:?} in {text}"))
}

/// Asserts the mark of each test in `expected`.
#[track_caller]
fn assert_marks(text: &str, expected: &[(&str, &str)]) {
    for (name, mark) in expected {
        assert_eq!(result(text, name).0, *mark, "{name}: {text}");
    }
}

/// Returns a starter whose check is short: it has no `cas`, and soon gives up on a node.
fn impatient_starter() -> StarterTarget {
    let starter = StarterTarget::new();
    starter.declare("timeouts = { restart = '1s', election = '1s' }");
    starter.change(
        "target.toml",
        "protocol = 2",
        "protocol = 2\nunsupported = ['cas']",
    );
    starter
}

/// A server for the starter's client. The running node with the lowest number leads, and commits a
/// write on a majority. The others refuse all requests. With `SEALED`, n1 is the only member.
const QUORUM_SERVER: &str = r#"
import http.client, os, sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
SEALED = False
me, nodes = int(sys.argv[1]), sys.argv[3].split(",")
members = nodes[:1] if SEALED else nodes

def accepts(node, path, body):
    try:
        connection = http.client.HTTPConnection(node, timeout=5)
        connection.request("POST", path, body)
        return connection.getresponse().status == 200
    except (OSError, http.client.HTTPException):
        return False

class Handler(BaseHTTPRequestHandler):
    def answer(self):
        size = int(self.headers["Content-Length"] or 0)
        body, file = self.rfile.read(size), sys.argv[2] + self.path
        if len(body) < size:
            return 400, b""
        if self.command == "POST":
            if body:
                open(file, "wb").write(body)
            return 200, b""
        if me > len(members) or any(accepts(node, "/", b"") for node in nodes[:me - 1]):
            return 503, b""
        if self.command == "GET":
            return (200, open(file, "rb").read()) if os.path.exists(file) else (404, b"")
        votes = sum(accepts(node, self.path, body) for node in members)
        return 200 if 2 * votes > len(members) else 504, b""

    def do_GET(self):
        status, body = self.answer()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_PUT = do_POST = do_GET

ThreadingHTTPServer(("0.0.0.0", 8080), Handler).serve_forever()
"#;

fn quorum_starter() -> StarterTarget {
    let starter = impatient_starter();
    fs::write(starter.path().join("server.py"), QUORUM_SERVER).unwrap();
    starter.change("target.toml", "failover = false", "");
    starter
}

fn local_reads_are_named_and_accepted_once_declared() {
    let starter = StarterTarget::new();
    starter.change("server.py", "time.sleep(0.02)", "time.sleep(0.5)");
    let text = starter.checked(&[], 0);
    assert!(result(&text, "start").1.contains("3 nodes"), "{text}");
    assert_marks(
        &text,
        &[("register", "ok"), ("reads", "WEAK"), ("nodes", "ok")],
    );
    assert_contains(
        &text,
        &["local copy", "add: `guarantees.reads = \"local\"`"],
    );

    starter.declare("guarantees.reads = 'local'");
    let text = starter.checked(&[], 0);
    assert_marks(&text, &[("reads", "ok"), ("restart", "ok"), ("disk", "ok")]);
    assert!(!text.contains("WEAK"), "{text}");
}

fn early_acknowledgement_is_not_blamed_on_the_client() {
    let starter = impatient_starter();
    let late = "threading.Timer(0.2, apply, [[key, value]]).start()";
    starter.change("server.py", "apply([key, value])", late);
    let text = starter.checked(&["--nodes", "1"], 0);
    assert_marks(&text, &[("register", "ok"), ("reads", "WEAK")]);
    assert_contains(&text, &["the leader acknowledges a write before"]);
}

fn write_that_never_arrives_is_wrong() {
    // The client reads another key than it writes.
    let starter = impatient_starter();
    starter.change(
        "client.py",
        "f\"/{request.key}\"",
        "f\"/{method}{request.key}\"",
    );
    let text = starter.checked(&["--nodes", "1"], 1);
    assert!(
        line(&text, "got null, expected 3").starts_with("WRONG"),
        "{text}"
    );
    assert!(!text.contains("guarantees.reads"), "{text}");

    // Each node is a cluster of its own, which no weaker promise excuses.
    let starter = impatient_starter();
    starter.declare("guarantees.reads = 'local'");
    starter.change("server.py", "is_primary = me == 1", "is_primary = True");
    starter.change("server.py", "in nodes[1:]:", "in []:");
    let text = starter.checked(&["--nodes", "2"], 1);
    assert_marks(&text, &[("register", "ok"), ("nodes", "WRONG")]);
    assert!(
        result(&text, "nodes").1.starts_with("n2 never returned"),
        "{text}"
    );
}

fn node_that_misses_only_an_early_write_is_told_to_wait() {
    let starter = impatient_starter();
    // The keys of the writes that are read at every node begin with these digits.
    let store = "    values[entry[0]] = entry[1]";
    let is_first = "[key for key, _ in log if key.startswith('/300000005')] == [entry[0]]";
    let skip = format!("    if me == 2 and {is_first}: return\n{store}");
    starter.change("server.py", store, &skip);
    let text = starter.checked(&["--nodes", "2"], 0);
    assert_marks(&text, &[("nodes", "ok")]);
    assert_contains(&text, &["never reached n2"]);
}

fn nodes_that_never_serve_are_wrong() {
    let starter = quorum_starter();
    starter.change("server.py", "SEALED = False", "SEALED = True");
    let text = starter.checked(&[], 1);
    assert_marks(
        &text,
        &[
            ("register", "ok"),
            ("nodes", "WRONG"),
            ("failover", "WRONG"),
        ],
    );
    assert_contains(&text, &["n2 and n3 never served", "`after_start`"]);

    // Without a failover, nothing can tell them from standbys, and the summary says so.
    starter.declare("failover = false");
    let text = starter.checked(&[], 0);
    assert_marks(&text, &[("nodes", "skip")]);
    assert_contains(&text, &["It will not test: the nodes that never served"]);
}

fn followers_that_refuse_requests_pass_by_voting() {
    // With five nodes, the failover alone does not need every follower.
    let text = quorum_starter().checked(&["--nodes", "5"], 0);
    assert_marks(
        &text,
        &[("nodes", "ok"), ("failover", "ok"), ("restart", "ok")],
    );
    assert_contains(&text, &["n2, n3, n4 and n5 vote"]);
}

fn fixed_primary_is_a_weaker_promise() {
    let starter = impatient_starter();
    starter.change("target.toml", "failover = false", "");
    let text = starter.checked(&["--option", "reads=primary"], 0);
    assert_marks(
        &text,
        &[("nodes", "ok"), ("failover", "WEAK"), ("restart", "ok")],
    );
    assert_contains(&text, &["add: `failover = false`"]);
}

fn data_outside_the_disk_is_named() {
    let starter = impatient_starter();
    starter.change("server.py", "os.path.join(data, \"log\")", "\"wal\"");
    let text = starter.checked(&["--nodes", "1"], 1);
    assert_marks(&text, &[("restart", "ok"), ("disk", "WRONG")]);
    assert_contains(&text, &["write to {home}/wal,", "`workdir = \"{data}\"`"]);

    // A log on the disk must not hide that.
    let log = "print(key, file=open(f'{data}/requests', 'a'), flush=True); file.write(";
    starter.change("server.py", "file.write(", log);
    let text = starter.checked(&["--nodes", "1"], 1);
    assert_marks(&text, &[("restart", "ok"), ("disk", "WRONG")]);
    assert_contains(&text, &["write to {home}/wal,"]);
}

fn log_outside_the_disk_is_harmless() {
    let starter = impatient_starter();
    let log = "print(key, file=open('requests', 'a'), flush=True); file.write(";
    starter.change("server.py", "file.write(", log);
    let text = starter.checked(&["--nodes", "1"], 0);
    assert_marks(&text, &[("restart", "ok"), ("disk", "ok")]);
}

fn target_that_declares_no_persistence_is_not_restarted() {
    let starter = impatient_starter();
    starter.change("server.py", "os.path.join(data, \"log\")", "os.devnull");
    starter.change("server.py", "os.fsync(file.fileno())", "");
    starter.change("server.py", "if os.path.exists(path):", "if False:");
    let text = starter.checked(&["--nodes", "1"], 0);
    assert_marks(&text, &[("restart", "WEAK"), ("disk", "WEAK")]);
    assert_contains(&text, &["add: `guarantees.persistence = \"none\"`"]);
    let (_, untested) = text.split_once("It will not test").unwrap();
    assert!(untested.contains("losses"), "{text}");

    starter.declare("guarantees.persistence = 'none'");
    let text = starter.checked(&["--nodes", "1"], 0);
    assert_marks(&text, &[("restart", "skip"), ("disk", "skip")]);
}

fn refused_restart_is_told_from_a_crash() {
    let starter = impatient_starter();
    let exists = "if os.path.exists(path):";
    let refusal = format!("{exists}\n        sys.exit('already initialized')");
    starter.change("server.py", exists, &refusal);
    let text = starter.checked(&["--nodes", "1"], 1);
    let (mark, detail) = result(&text, "restart");
    assert!(
        mark == "WRONG" && detail.contains("already initialized"),
        "{text}"
    );

    starter.change(
        "server.py",
        "sys.exit('already",
        "raise ValueError('already",
    );
    let text = starter.checked(&["--nodes", "1"], 1);
    assert_marks(&text, &[("restart", "CRASH")]);
}

fn failed_start_names_its_cause() {
    let listen = "(ip, int(port))";
    let cases = [
        (
            listen,
            "('127.0.0.1', int(port))",
            ["only on 127.0.0.1:8080", "`{ip}`"],
        ),
        (listen, "(ip, 9090)", ["port 9090", "says 8080"]),
        (
            "if not is_primary:",
            "if len(nodes) < 3: return self.answer(503)\n        if 0:",
            ["only 1 node", "`min_nodes = 3`"],
        ),
    ];
    let explain = |(from, to, expected): (&str, &str, [&str; 2])| {
        let starter = StarterTarget::new();
        starter.declare("timeouts.startup = '2s'");
        starter.change("server.py", from, to);
        let checked = starter.checked(&["--nodes", "1"], 70);
        let run = stderr(
            &starter
                .0
                .exits("run --target ./kv --nodes 1 --nemesis none", 70),
        );
        for text in [checked, run] {
            assert_contains(line(&text, "likely cause"), &expected);
        }
    };
    std::thread::scope(|scope| {
        for case in cases {
            scope.spawn(move || explain(case));
        }
    });
}

fn further_port_of_a_role_is_not_named_as_the_cause() {
    let starter = StarterTarget::new();
    starter.declare("timeouts.startup = '4s'");
    starter.change("server.py", "(ip, int(port))", "(ip, 9090)");
    let role = "[roles.store]\nports = { api = 9090 }\ncommand = [\"python3\", \"{dir}/server";
    starter.change(
        "target.toml",
        "command = [\"python3\", \"{dir}/server",
        role,
    );

    let text = starter.checked(&["--nodes", "3"], 70);
    let cause = line(&text, "likely cause");
    assert_contains(cause, &["does not listen on port 8080"]);
}

fn unreachable_listener_is_named_while_the_start_continues() {
    // The server first listens on localhost, as some do to set themselves up, and then serves.
    let starter = StarterTarget::new();
    let limit = "http.client._MAXLINE = 1 << 20";
    let set_up = "import socket\nwith socket.create_server(('127.0.0.1', 8080)): time.sleep(4)";
    starter.change("server.py", limit, &format!("{limit}\n{set_up}"));

    let run = "run --target ./kv --nodes 1 --nemesis none --time 1s";
    let text = stderr(&starter.0.exits(run, 0));
    assert_contains(
        line(&text, "listens"),
        &["warning", "only on 127.0.0.1:8080"],
    );
}

/// Checks a target whose custom fault times out if the Python `condition` holds. Returns its mark.
///
/// The condition can use the node's `uptime` in seconds, and the number of the `attempt`.
fn check_fault_that_times_out_if(condition: &str, election: &str, code: i32) -> String {
    let starter = StarterTarget::new();
    starter.declare(&format!(
        "timeouts.election = '{election}'\nfaults.reshard.inject = 'client'"
    ));

    let started = starter.path().join("started");
    let role = "is_primary = me == 1\n";
    let record_start = format!("{role}open({started:?}, 'w').close()\n");
    starter.change("server.py", role, &record_start);

    let write = "    def write(";
    let inject = format!(
        r#"    attempts = []

    def inject(self, request):
        import os, time
        self.attempts.append(request)
        attempt, uptime = len(self.attempts), time.time() - os.path.getmtime({started:?})
        if {condition}:
            raise Indeterminate("timed out")

"#
    );
    starter.change("client.py", write, &format!("{inject}{write}"));

    let text = starter.checked(&["--nodes", "1"], code);
    result(&text, "custom reshard one").0.to_owned()
}

fn declared_command_waits_until_the_restart_has_settled() {
    assert_eq!(check_fault_that_times_out_if("uptime < 4", "5s", 0), "ok");
}

fn declared_command_gets_one_attempt() {
    let mark = check_fault_that_times_out_if("attempt == 1", "1s", 1);
    assert_eq!(mark, "WRONG");
}

fn failed_start_quotes_the_failure_of_the_status() {
    let starter = StarterTarget::new();
    starter.declare("ready = ['true']\ntimeouts.startup = '8s'");
    starter.change(
        "target.toml",
        "protocol = 2",
        "protocol = 2\nhas_status = true",
    );
    let write = "    def write(";
    let status = "    def connect(self, request): pass\n    \
                  def status(self, request): raise Failed('still a donor')\n";
    starter.change("client.py", write, &format!("{status}{write}"));

    let run = "run --target ./kv --nodes 1 --nemesis none --time 1s";
    let text = stderr(&starter.0.exits(run, 70));
    assert_contains(&text, &["status request to n1 failed: still a donor"]);
}

fn bundled_node_passes_every_cluster_test() {
    let results = Results::new();
    let mut check = results.ordeal("target check raft");
    let text = stderr(&check.env("TMPDIR", results.path()).exits(0));
    let tests = ["nodes", "reads", "failover", "restart", "disk"];
    assert_marks(&text, &tests.map(|name| (name, "ok")));
    assert!(
        result(&text, "failover").1.contains("the leader n"),
        "{text}"
    );
}

fn faulty_clients_that_use_peers_are_detected() {
    let starter = StarterTarget::with_plain_client();
    starter.change("target.toml", "\"{node}\"]", "\"--all={peers}\"]");
    starter.change(
        "client.py",
        "sys.argv[1]",
        "sys.argv[1][6:].split(\",\")[-1]",
    );
    let client = starter.path().join("client.py");
    let source = read(&client);
    let honest = "{\"info\": repr(error)}";
    let text = starter.checked(&["--nodes", "2", "--option", "reads=primary"], 0);
    assert!(line(&text, UNREACHABLE).starts_with("ok"), "{text}");
    for lost in [REQUEST_LOST, RESPONSE_LOST] {
        assert!(line(&text, lost).starts_with("ok"), "{text}");
        assert!(was_run(&text, lost), "{text}");
    }
    for (lie, lost) in [
        ("{\"ok\": True}", format!("{REQUEST_LOST}write")),
        ("{\"fail\": repr(error)}", format!("{RESPONSE_LOST}cas")),
    ] {
        fs::write(&client, source.replace(honest, lie)).unwrap();
        let text = starter.checked(&["--nodes", "2", "--option", "reads=primary"], 1);
        assert!(line(&text, &lost).starts_with("WRONG"), "{lie}: {text}");
    }
    // The log of a client that exits is quoted, and each failed check keeps its files.
    let words = "for word in \"early\", \"late\":\n    print(word, \"words\", file=sys.stderr)\n";
    let from = "for line in sys.stdin:";
    starter.change("client.py", from, &format!("{words}sys.exit(3)\n{from}"));
    let text = starter.checked(&["--nodes", "1"], 70);
    assert!(text.contains("clients.log"), "{text}");
    assert!(text.contains("\n  early words\n  late words\n"), "{text}");
    assert_eq!(starter.left().len(), 3, "{text}");
}

fn client_that_backs_off_is_still_tested() {
    let starter = StarterTarget::with_plain_client();
    let back_off = r#"
send, refusals = answer, 0
def answer(request):
    global refusals
    if refusals > 0:
        refusals -= 1
        return {"fail": "backing off"}
    response = send(request)
    refusals = 5 if "info" in response else 0
    return response
"#;
    let ready = "print(\"ready\"";
    starter.change("client.py", ready, &format!("{back_off}{ready}"));
    let text = starter.checked(&["--nodes", "2", "--option", "reads=primary"], 0);
    for lost in [REQUEST_LOST, RESPONSE_LOST] {
        for operation in ["write", "cas"] {
            assert!(was_run(&text, &format!("{lost}{operation} ")), "{text}");
        }
    }
}

/// Asserts that the client of the built-in `system` passes the check, and that the check tests
/// every write operation of the `served` workloads.
pub(crate) fn assert_client_passes(system: &str, served: &[toml::Value]) {
    let dir = tempfile::tempdir().unwrap();
    let mut command = ordeal(&["target", "check", system]);
    let output = command.env("TMPDIR", dir.path()).exits(0);
    let text = stdout(&output) + &stderr(&output);
    let writes = [
        ("register", "write"),
        ("set", "add"),
        ("queue", "enqueue dequeue drain"),
        ("lock", "acquire release"),
        ("unique-ids", "generate"),
    ];
    let writes = writes.iter();
    let writes = writes.filter(|(workload, _)| served.contains(&(*workload).into()));
    for operation in writes.flat_map(|(_, operations)| operations.split(' ')) {
        for lost in [REQUEST_LOST, RESPONSE_LOST] {
            assert!(was_run(&text, &format!("{lost}{operation} ")), "{text}");
        }
    }
}

fn false_failure_is_detected_for_every_operation() {
    let dir = Results::new();
    dir.exits("target new --like etcd etcd", 0);
    let client = dir.at("etcd/client.py");
    let honest = "answer = {\"info\" if sent else \"fail\"";
    // For these operations the client reports `fail` instead of `info`.
    let lies = [
        "txn", "transfer", "enqueue", "dequeue", "release", "generate",
    ];
    let lie = format!("answer = {{\"info\" if sent and asked[\"f\"] not in {lies:?} else \"fail\"");
    let more = (
        "if self.taken is not None:",
        "if \"info\" in answer and self.taken is not None:",
    );
    assert!(has_text(&client, honest));
    let text = read(&client).replace(honest, &lie).replace(more.0, more.1);
    fs::write(&client, text).unwrap();
    let output = dir.ordeal("target check ./etcd").finish();
    let text = stdout(&output) + &stderr(&output);
    if is_not_installed("etcd", &output) {
        prerequisite::missing("etcd", &text);
    }
    assert_exit(&output, 1);
    let lines = text.lines().filter(|line| line.contains(RESPONSE_LOST));
    for line in lines {
        let operation = line.split(RESPONSE_LOST).nth(1).unwrap();
        let is_silent_loss = lies.iter().any(|lie| operation.starts_with(lie));
        assert_eq!(line.starts_with("WRONG"), is_silent_loss, "{text}");
    }
}

fn check_honors_versions_node_counts_and_noexec() {
    let starter = StarterTarget::new();
    starter.change(
        "target.toml",
        "[options.reads]",
        "[options.reads]\nneeds = { primary = \"kv-server 2.10\" }",
    );
    let version = "port = 8080\nversion = [\"echo\", \"kv-server: v2.9.1\"]";
    starter.change("target.toml", "port = 8080", version);
    let text = starter.checked(&["--option", "reads=primary"], 64);
    let expected = ["reads=primary", "kv-server 2.10", "kv-server: v2.9.1"];
    assert_contains(&text, &expected);

    // This server fails unless the check starts the declared minimum of two nodes.
    starter.declare("nodes = 2");
    starter.change(
        "server.py",
        "is_primary = me == 1",
        "is_primary = me == 1; nodes[1]",
    );
    let text = starter.checked(&["--nodes", "1"], 64);
    assert!(text.contains("nodes") && text.contains("50"), "{text}");

    let program = starter.path().join("client");
    // The invalid UTF-8 byte makes ordeal treat this script as a binary executable.
    let script = b"#!/bin/sh\n# \xff\nexec python3 \"$(dirname \"$0\")/client.py\" \"$@\"\n";
    fs::write(&program, script).unwrap();
    fs::set_permissions(&program, Permissions::from_mode(0o755)).unwrap();
    let (from, to) = ("\"python3\", \"{dir}/client.py\"", "\"{dir}/client\"");
    starter.change("target.toml", from, to);
    starter.declare("files = [\"client.py\"]");
    let mount = "mount -t tmpfs -o noexec none \"$TMPDIR\"";
    let mut command = unshared(&format!("{} --mount", as_root()), mount);
    let temporary = tempfile::tempdir().unwrap();
    command.args(["target", "check", "--option", "reads=local"]);
    command.env("TMPDIR", temporary.path());
    command.arg(starter.path()).exits(0);
}

fn check_fails_if_an_unused_node_has_exited() {
    let starter = StarterTarget::new();
    // n1 kills n2 at its second write, when the startup is over.
    let link = starter.path().join("pid");
    let killer = format!(
        "if me == 2: os.symlink(str(os.getpid()), {link:?})
while not os.path.islink({link:?}): time.sleep(0.01)
def apply(entry):
    if me == 1 and len(log) == 1: os.kill(int(os.readlink({link:?})), 9)"
    );
    starter.change("server.py", "def apply(entry):", &killer);
    let text = starter.checked(&["--nodes", "2"], 70);
    assert_contains(&text, &["n2 exited", "SIGKILL"]);
}

fn suggested_commands_quote_unusual_directory_names() {
    let dir = tempfile::tempdir().unwrap();
    for (language, name) in [("python", "my sys"), ("rust", "it's"), ("python", "-dash")] {
        let mut command = ordeal(&["target", "new", "--client", language, "--", name]);
        let output = command.current_dir(dir.path()).exits(0);
        let text = stdout(&output);
        let commands = text.lines().filter_map(|line| line.strip_prefix("  "));
        for line in commands {
            // Let a shell split the command, and check that every path in it exists.
            let line = line.trim_matches(['(', ')']).replace(" && ", " ");
            let script = format!("for word in {line}; do echo \"$word\"; done");
            let shell = Command::new("sh").args(["-c", &script]).output();
            let words = stdout(&shell.unwrap());
            let paths: Vec<&str> = words.lines().filter(|word| word.contains('/')).collect();
            assert!(!paths.is_empty(), "{line}: {words}");
            for path in paths {
                let path = dir.path().join(path);
                assert!(path.exists(), "{line}: {path:?} does not exist");
            }
        }
    }
}

fn interrupted_check_leaks_nothing_after_clean() {
    let starter = StarterTarget::new();
    // The server never starts serving, so the check keeps waiting.
    starter.change(
        "server.py",
        "if is_primary:",
        "print('asleep', flush=True); time.sleep(600)\nif 1:",
    );
    starter.change(
        "target.toml",
        "[client]",
        "[timeouts]\nstartup = '10m'\n[client]",
    );
    let none: [PathBuf; 0] = [];
    for (signal, code) in [
        (Signal::SIGINT, Some(130)),
        (Signal::SIGTERM, Some(143)),
        (Signal::SIGKILL, None),
    ] {
        let mut child = starter.check().args(["--nodes", "1"]).start();
        let is_asleep =
            |dir: &PathBuf| has_text(dir.join("runs/latest/nodes/n1/log.txt"), "asleep");
        wait_until("the node", || starter.left().iter().any(is_asleep));
        let clean = |flags: &[&str]| {
            let dir = starter.path();
            let mut command = ordeal(&["clean", "--results"]);
            command.arg(&dir).args(flags);
            let temporary = dir.parent().unwrap();
            stderr(&command.env("TMPDIR", temporary).exits(0))
        };
        clean(&[]);
        assert_eq!(starter.left().len(), 1, "the check is still running");
        send(child.id(), signal);
        assert_eq!(child.wait().unwrap().code(), code, "{signal}");
        if signal == Signal::SIGKILL {
            // The kernel kills the remaining processes.
            wait_until("their exit", || processes_of(&starter.path()).is_empty());
            let left = starter.left().pop().unwrap().display().to_string();
            // An exiting process keeps its files open for a moment.
            wait_until("the lock's release", || {
                clean(&["--dry-run"]).contains(&left)
            });
            let text = clean(&[]);
            assert!(text.contains(&left), "{text}");
        }
        assert_eq!(starter.left(), none, "{signal}");
    }
}
