//! `ordeal target check`: it detects clients that misreport broken connections, and leaks nothing
//! however it exits.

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
    let text = starter.checked(&[], 70);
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
        let mut child = starter.check().start();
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
