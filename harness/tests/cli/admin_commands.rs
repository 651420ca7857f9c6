//! Tests admin commands against the bundled node. The test verifies their effects independently, by
//! polling each node's HTTP status from inside its namespace, which no partition affects.

use crate::leaks::processes_with;
use crate::{Results, transcript};
use nix::unistd::geteuid;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

tests! {
    admin_commands_take_effect_on_the_nodes: Cluster(5),
}

const FAULTS: &str = r#"
seed = 1
nodes = 3
rate = 100
time = "8s"

[[fault]]
id = 1
at_ms = 300
for_ms = 300
fault = "transfer any"

[[fault]]
id = 2
at_ms = 900
for_ms = 800
fault = "grow n4"

[[fault]]
id = 3
at_ms = 2300
for_ms = 800
fault = "shrink n2"

[[fault]]
id = 4
at_ms = 3700
for_ms = 800
fault = "replace n3 -> n4"

[[fault]]
id = 5
at_ms = 5100
for_ms = 300
fault = "snapshot n1"

[[fault]]
id = 6
at_ms = 5500
for_ms = 200
fault = "compact all"

[[fault]]
id = 7
at_ms = 5900
for_ms = 1200
fault = "shrink n2 n3: isolated"
"#;

/// A script that polls a node's status from the time it listens until it exits. For each poll, it
/// prints a line with the time, then the HTTP response.
const POLL: &str = r#"
    until (exec 3<>/dev/tcp/10.77.0.$1/8000) 2>/dev/null; do sleep 0.02; kill -0 $2 || exit; done
    while exec 3<>/dev/tcp/10.77.0.$1/8000; do
        echo "at $EPOCHREALTIME"
        printf 'GET /v1/status HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n' >&3
        cat <&3; echo; exec 3>&-; sleep 0.03
    done 2>/dev/null"#;

/// The processes that poll the four nodes.
struct Pollers(Vec<Child>);

impl Pollers {
    /// Waits for each node's process and starts polling it.
    fn start(results: &Results) -> Self {
        let start = Instant::now();
        let spawn_poller = |id: u16| {
            let pid = loop {
                let mut pids = processes_with(results.path()).into_iter();
                if let Some(pid) = pids.find(|pid| is_node(*pid, id)) {
                    break pid;
                }
                assert!(
                    start.elapsed() < Duration::from_secs(30),
                    "n{id} did not start"
                );
                std::thread::sleep(Duration::from_millis(5));
            };
            let mut command = Command::new("nsenter");
            command.args(["--target", &pid.to_string(), "--net"]);
            if !geteuid().is_root() {
                command.args(["--user", "--preserve-credentials"]);
            }
            command.args(["bash", "-c", POLL, "ask", &id.to_string(), &pid.to_string()]);
            let statuses = File::create(results.path().join(format!("n{id}.status"))).unwrap();
            command
                .stdin(Stdio::null())
                .stdout(statuses)
                .spawn()
                .unwrap()
        };
        Self((1..=4).map(spawn_poller).collect())
    }

    /// Waits for the pollers to exit. Returns each node id and status, ordered by the time of the
    /// poll.
    fn end(mut self, results: &Results) -> Vec<(u16, Value)> {
        for child in &mut self.0 {
            child.wait().unwrap();
        }
        let mut all = Vec::new();
        for id in 1..=4 {
            let text = fs::read_to_string(results.path().join(format!("n{id}.status"))).unwrap();
            let mut at = "";
            for line in text.lines() {
                match line.strip_prefix("at ") {
                    Some(time) => at = time,
                    None if line.starts_with("{\"id\"") => {
                        let status: Value = serde_json::from_str(line).unwrap();
                        all.push((at.to_owned(), id, status));
                    }
                    None => {}
                }
            }
        }
        all.sort_by(|one, other| one.0.cmp(&other.0));
        all.into_iter()
            .map(|(_, id, status)| (id, status))
            .collect()
    }
}

/// Returns true if `pid` is the process of node `id` itself, as opposed to the harness.
fn is_node(pid: u32, id: u16) -> bool {
    let read = fs::read(Path::new("/proc").join(pid.to_string()).join("cmdline"));
    let line = String::from_utf8(read.unwrap_or_default()).unwrap_or_default();
    line.contains("\0node\0") && line.contains(&format!("--id={id}\0"))
}

fn number(status: &Value, key: &str) -> u64 {
    status[key].as_u64().unwrap_or(0)
}

fn is_leader(status: &Value) -> bool {
    status["role"] == "leader"
}

fn voters(status: &Value) -> String {
    let voters = status["voters"].as_array().unwrap().iter();
    voters.map(ToString::to_string).collect::<Vec<_>>().concat()
}

/// Returns true if the node's configuration is committed and is not a joint configuration.
fn is_settled(status: &Value) -> bool {
    let outgoing = status["outgoing"]
        .as_array()
        .is_some_and(|nodes| !nodes.is_empty());
    !outgoing && number(status, "members_index") <= number(status, "commit")
}

/// Collects `all`, removing consecutive duplicates.
fn sequence<T: PartialEq>(all: impl Iterator<Item = T>) -> Vec<T> {
    let mut all: Vec<T> = all.collect();
    all.dedup();
    all
}

fn admin_commands_take_effect_on_the_nodes() {
    let results = Results::new();
    let plan = results.path().join("plan.toml");
    fs::write(&plan, FAULTS).unwrap();
    let mut command = results.command(&[plan.to_str().unwrap()]);
    let run = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn();
    let run = run.unwrap();
    let pollers = Pollers::start(&results);
    let output = run.wait_with_output().unwrap();
    let statuses = pollers.end(&results);
    let printed = transcript(&output);
    assert_eq!(output.status.code(), Some(0), "{printed}");
    assert_membership_changes(&statuses, &printed);
    assert_leadership_transfer(&statuses, &printed);
    assert_log_compaction(&statuses, &printed);
    assert_uncommitted_change_is_discarded(&statuses, &printed);
}

/// Asserts the sequence of configurations that leaders reported as committed.
fn assert_membership_changes(statuses: &[(u16, Value)], printed: &str) {
    let committed = statuses
        .iter()
        .filter(|(_, status)| is_leader(status) && is_settled(status));
    let seen = sequence(committed.map(|(_, status)| voters(status)));
    assert_eq!(
        seen,
        ["123", "1234", "123", "13", "123", "124", "123"],
        "{printed}"
    );
}

/// Asserts that another node became leader in a later term before the first membership change.
fn assert_leadership_transfer(statuses: &[(u16, Value)], printed: &str) {
    let grown = statuses
        .iter()
        .position(|(_, status)| voters(status) == "1234");
    let before = statuses[..grown.unwrap()].iter();
    let leads = before.filter(|(_, status)| is_leader(status));
    let seen = sequence(leads.map(|(id, status)| (number(status, "term"), *id)));
    let [(term, leader), (later, successor)] = seen[..] else {
        panic!("{seen:?}\n{printed}")
    };
    assert!(later > term && successor != leader, "{seen:?}\n{printed}");
}

/// Asserts that n1 took a snapshot while keeping its log, and that all nodes then compacted their
/// logs.
fn assert_log_compaction(statuses: &[(u16, Value)], printed: &str) {
    let mut logs: BTreeMap<u16, Vec<&str>> = BTreeMap::new();
    for (id, status) in statuses.iter().filter(|(id, _)| *id != 4) {
        let (snapshot, first) = (number(status, "snapshot"), number(status, "first"));
        let log = match (snapshot, first) {
            (0, 1) => "whole",
            (1.., _) if first <= snapshot => "snapshot",
            (1.., _) if first == snapshot + 1 => "cut",
            other => panic!("{other:?}: {status}"),
        };
        logs.entry(*id).or_default().push(log);
    }
    for (id, seen) in logs {
        let mut seen = sequence(seen.into_iter());
        if id != 1 {
            // Compaction takes a snapshot first, and a poll may fall between the two commands.
            seen.retain(|log| *log != "snapshot");
        }
        let expected = match id {
            1 => &["whole", "snapshot", "cut"][..],
            _ => &["whole", "cut"],
        };
        assert_eq!(seen, expected, "n{id}\n{printed}");
    }
}

/// Asserts that the isolated leader appended a configuration that it could not commit, and
/// discarded it after the partition healed.
fn assert_uncommitted_change_is_discarded(statuses: &[(u16, Value)], printed: &str) {
    let has_pending_change = |(_, status): &&(u16, Value)| {
        is_leader(status) && !is_settled(status) && voters(status) != "123"
    };
    let position = statuses
        .iter()
        .rposition(|(id, status)| has_pending_change(&&(*id, status.clone())));
    let position = position.expect(printed);
    let (leader, pending) = &statuses[position];
    let compacted = statuses[..position]
        .iter()
        .rfind(|(id, _)| id == leader)
        .unwrap();
    assert!(
        number(&compacted.1, "first") > 1,
        "the change must follow the compaction: {pending}"
    );
    let mut after = statuses[position..].iter().rev();
    let (_, last) = after.find(|(id, _)| id == leader).unwrap();
    assert_eq!(
        (voters(last), is_settled(last)),
        ("123".to_owned(), true),
        "{printed}"
    );
    assert!(
        number(last, "term") > number(pending, "term"),
        "{last}\n{printed}"
    );
}
