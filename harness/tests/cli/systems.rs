//! The built-in systems, if they are installed: each system's workloads without faults, and the
//! plans in `examples/plans` with their known outcomes.

use crate::checked_target::assert_client_passes;
use crate::script::{assert_exit, assert_valid};
use crate::{
    Array, Finish, Results, edit, findings, ordeal, prerequisite, read, source, stderr, stdout,
    transcript, words,
};
use ordeal_checker::history::{Event, EventKind};
use ordeal_workloads::Mix;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

tests! {
    etcd_serves_all_its_workloads_together: Server(30) => assert_served("etcd"),
    redis_serves_all_its_workloads_together: Server(30) => assert_served("redis"),
    nats_serves_all_its_workloads_together: Server(30) => assert_served("nats"),
    postgres_serves_all_its_workloads_together: Server(30) => assert_served("postgres"),
    zookeeper_serves_all_its_workloads_together: Server(30) => assert_served("zookeeper"),
    mongodb_serves_all_its_workloads_together: Server(30) => assert_served("mongodb"),
    sharded_mongodb_serves_all_its_workloads_together:
        Server(30) => assert_served("mongodb-sharded"),
    galera_serves_all_its_workloads_together: Server(30) => assert_served("galera"),
    redis_recovers_from_a_failed_fsync_and_a_power_loss: Slow("takes half a minute"),
    galera_recovers_from_a_shutdown_without_a_quorum: Slow("takes a minute"),
    patroni_serves_all_its_workloads_together: Server(30) => assert_served("patroni"),
    patroni_recovers_from_a_start_while_etcd_has_no_leader: Slow("takes a minute"),
    rabbitmq_serves_its_workload: Server(30) => assert_served("rabbitmq"),
    rabbitmq_member_returns_after_an_interrupted_removal: Slow("takes a minute"),
    consul_serves_all_its_workloads_together: Server(30),
    valkey_serves_all_its_workloads_together: Server(30) => assert_served("valkey"),
    valkey_cluster_serves_all_its_workloads_together:
        Server(30) => assert_served("valkey-cluster"),
    etcd_reads_are_stale_only_if_serializable: Slow("two clusters of etcd"),
    redis_loses_acknowledged_writes_on_failover: Slow("takes a minute")
        => assert_stored("redis-fail-over", "wait=0", "_ invalid _"),
    nats_loses_unsynced_writes_on_power_loss: Server(25),
    postgres_keeps_flushed_writes_on_power_loss: Slow("takes 30 s")
        => assert_on_fuse("postgres-power-loss", "commit=on", "valid valid _"),
    current_postgres_is_serializable: Slow("takes a minute")
        => assert_stored("postgres-serializable", "isolation=serializable", "valid valid valid"),
    zookeeper_cannot_restart_without_its_first_snapshot: Slow("takes 40 s")
        => assert_on_fuse("zookeeper-power-loss", "snapshots=unsynced", "valid valid invalid"),
    zookeeper_leader_loses_writes_after_a_failed_fsync:
        SlowAlone("takes 30 s, and depends on timing"),
    etcd_keeps_acknowledged_writes_after_a_failed_fsync:
        Slow("takes 30 s, and the panic depends on page boundaries")
        => assert_on_fuse("etcd-failed-fsync", "reads=linearizable", "valid valid _"),
    redis_restarts_after_a_torn_power_loss: Slow("takes 30 s")
        => assert_on_fuse("redis-torn-power-loss", "fsync=everysec", "valid valid valid"),
    zookeeper_quorum_reads_stay_linearizable_on_a_deposed_leader: Slow("takes a minute"),
    ordinary_truncation_is_not_taken_for_zookeeper_issue_4643,
    postgres_standbys_reconnect_after_a_power_loss_during_setup: Slow("takes 20 s")
        => assert_on_fuse("postgres-standby-reconnects", "commit=on", "valid valid valid"),
    nats_stream_is_gone_only_if_missing_continuously: Waiting(10),
    nats_is_stopped_only_after_a_new_critical_write_error: Waiting(4),
    example_on_hashicorp_raft_passes_without_snapshot_transfers: Slow("builds a Go program"),
    example_on_etcd_raft_passes_a_default_run: Slow("builds a Go program"),
}

/// Returns true if `output` is the usage error for a built-in system that is not installed. Only
/// that error quotes the `install` key of the system's description.
pub(crate) fn is_not_installed(system: &str, output: &Output) -> bool {
    let path = source(&format!("systems/{system}/target.toml"));
    let description: toml::Table = read(path).parse().unwrap();
    let install = description["install"].as_str().unwrap();
    output.status.code() == Some(64) && stderr(output).contains(install)
}

/// Counts the successful operations of each workload in `mix`.
fn successes(mix: &Mix, history: &Path) -> BTreeMap<String, usize> {
    let (load, mut pending) = (mix.build(1), BTreeMap::new());
    let names = mix.parts().into_iter().map(|part| (part.to_string(), 0));
    let mut successes: BTreeMap<String, usize> = names.collect();
    for line in read(history).lines() {
        let event: Event = serde_json::from_str(line).unwrap();
        if event.kind == EventKind::Invoke {
            pending.insert(event.process, load.part_of(&event).unwrap());
        } else if event.kind == EventKind::Ok {
            *successes.get_mut(pending[&event.process]).unwrap() += 1;
        }
    }
    successes
}

/// Returns true if two processes had overlapping operations on the key of `anomaly`, before its
/// last operation completed.
fn follows_a_race(anomaly: &Value, history: &[Value]) -> bool {
    let events = anomaly["events"].items().iter();
    let last = events.filter_map(Value::as_u64).max().unwrap();
    let last = history.iter().find(|event| event["index"] == last).unwrap();
    let mut pending = BTreeSet::new();
    for event in history {
        let process = event["process"].as_u64().unwrap();
        if event["type"] != "invoke" {
            pending.remove(&process);
            if event["process"] == last["process"]
                && event["index"].as_u64() > last["index"].as_u64()
            {
                break;
            }
        } else if event["key"] == last["key"] && pending.insert(process) && pending.len() > 1 {
            return true;
        }
    }
    false
}

/// Returns true if nats-server issue 4320 explains every violation of the latest run. Before
/// 2.9.21, a stream accepts two concurrent messages that expect the same last sequence number.
/// The client sends those for locks, registers and the committed offset of a log.
fn is_nats_issue_4320(results: &Results) -> bool {
    let script = "PATH=$PATH:/usr/local/sbin:/usr/sbin nats-server --version";
    let version = stdout(&Command::new("sh").args(["-c", script]).finish());
    let numbers = version.split(|c: char| !c.is_ascii_digit());
    let version: Vec<u32> = numbers.filter_map(|part| part.parse().ok()).collect();
    let (verdict, history) = (results.verdict(), results.json_lines("history.jsonl"));
    let findings = ["consistency", "durability"].map(|axis| verdict[axis]["findings"].as_array());
    let findings = findings.into_iter().flatten().flatten();
    let mut invalid = findings.filter(|finding| finding["validity"] == "invalid");
    let is_known = |finding: &Value| {
        let is_conditional = |anomaly: &Value| {
            let variant = anomaly["details"]["type"].as_str();
            matches!(finding["workload"].as_str(), Some("lock" | "register"))
                || matches!(variant, Some("stale_commit" | "lost_commit"))
        };
        let mut anomalies = finding["anomalies"].items().iter();
        anomalies.all(|anomaly| is_conditional(anomaly) && follows_a_race(anomaly, &history))
    };
    version.len() >= 3 && version < vec![2, 9, 21] && invalid.all(is_known)
}

/// Runs all workloads of `system` together, with six workers and no faults. Asserts that
/// each workload has a successful operation, and that there is no violation other than a known bug.
/// Then checks the client. `system` is also the name for `ORDEAL_REQUIRE`.
fn assert_served(system: &str) {
    let results = Results::new();
    let directory = results.path().join(system);
    let mut new = ordeal(&["target", "new", "--like", system]);
    new.arg(&directory).exits(0);
    // Without faults, replicas need little time to converge.
    let description = read(directory.join("target.toml"));
    let description = description.replace("settle_time = \"15s\"", "settle_time = \"1s\"");
    fs::write(directory.join("target.toml"), &description).unwrap();
    let description: toml::Table = description.parse().unwrap();
    let served = description["workloads"].as_array().unwrap().iter();
    let shares = served.map(|name| format!("{} = 1", name.as_str().unwrap()));
    let shares = shares.collect::<Vec<_>>().join(", ");
    let mix = format!("shares = {{ {shares} }}\n");
    let path = results.write("mix.toml", &mix);
    let target = directory.to_str().unwrap();
    let keys = "concurrency = 6\nrate = 100\nwarm_up = '0s'\nop_timeout = '20s'";
    let scenario = results.write_scenario(keys, &["wait = 'ok 200'"]);
    let mut plan = vec![&scenario, "--target", target];
    // A system with several roles needs its default number of nodes.
    if !["valkey", "valkey-cluster", "patroni", "mongodb-sharded"].contains(&system) {
        plan.extend(["--nodes", "3"]);
    }
    plan.extend(["--workload", &path]);
    let output = results.run(&plan);
    if is_not_installed(system, &output) {
        prerequisite::missing(system, &stderr(&output));
    }
    let printed = stderr(&output) + &stdout(&output);
    let is_known_bug =
        system == "nats" && output.status.code() == Some(1) && is_nats_issue_4320(&results);
    assert_exit(&output, i32::from(is_known_bug));
    let mix = toml::from_str(&mix).unwrap();
    let successes = successes(&mix, &results.latest("history.jsonl"));
    let is_served = successes.values().all(|count| *count > 0);
    assert!(is_served, "{successes:?}: {printed}");
    let names_responders = !["nats", "rabbitmq", "consul"].contains(&system);
    assert_eq!(results.verdict()["responders_known"], names_responders);
    let history = results.json_lines("history.jsonl");
    let responses = history.iter().filter(|event| event["type"] == "ok");
    let responders: BTreeSet<_> = responses.map(|event| event["node"].as_str()).collect();
    // This client sends everything to the primary, whichever node it was started for.
    if system == "postgres" {
        assert_eq!(responders.len(), 1, "{responders:?}");
    }
    assert_client_passes(system, description["workloads"].as_array().unwrap());
}

fn consul_serves_all_its_workloads_together() {
    // Every command of Consul 1.7 creates this directory, regardless of TMPDIR.
    let litter = Path::new("/tmp/consul-test");
    let existed = litter.exists();
    assert_served("consul");
    if !existed && litter.exists() {
        fs::remove_dir(litter).unwrap();
    }
}

/// Runs `steps` on the built-in `system`, and heals them. Returns the results and the output.
fn run_and_heal(system: &str, nodes: u16, steps: &[&str]) -> (Results, Output) {
    let results = Results::new();
    let steps = [steps, &["heal = 'all'", "wait = 'ok 30'"]].concat();
    let settings = format!("nodes = {nodes}\nrate = 50\nworkload = 'set'");
    let scenario = results.write_scenario(&settings, &steps);

    let output = results.run(&[&scenario, "--target", system]);
    if is_not_installed(system, &output) {
        prerequisite::missing(system, &stderr(&output));
    }
    (results, output)
}

/// Runs `steps` on the built-in `system`, and asserts that it recovers without a violation.
///
/// The steps take the quorum away, so whether a write succeeds before the last heal ends is a race.
fn assert_recovery(system: &str, nodes: u16, steps: &[&str]) {
    let (results, output) = run_and_heal(system, nodes, steps);
    results.assert_survived(&output);

    let verdict = results.verdict();
    for doubt in findings(&verdict).filter(|finding| finding["validity"] != "valid") {
        let details = &doubt["details"];
        let is_lost_race = doubt["check"] == "operations"
            && details["type"] == "starved"
            && details["period"]["type"] != "main_phase";
        assert!(is_lost_race, "{doubt:#}");
    }
}

fn redis_recovers_from_a_failed_fsync_and_a_power_loss() {
    prerequisite::fuse();
    let steps = [
        "inject = 'disk n1: fsync-error'",
        "wait = '3s'",
        "heal = 'all'",
        "wait = 'ok 10'",
        "wait = '2s'",
        "inject = 'power-loss n1'",
    ];
    let (results, _) = run_and_heal("redis", 3, &steps);

    // The run need not be valid, because a failover may lose writes, as the target documents.
    results.assert_validity("progress", "valid");
    assert!(results.verdict()["guarantees"]["documented_loss"].is_string());
}

fn galera_recovers_from_a_shutdown_without_a_quorum() {
    // n2 leaves before the others have evicted n1, so n3 loses the quorum.
    let steps = [
        "inject = 'isolate n1'",
        "inject = 'restart n2'",
        "wait = '8s'",
    ];
    assert_recovery("galera", 3, &steps);
}

fn patroni_recovers_from_a_start_while_etcd_has_no_leader() {
    let steps = [
        "inject = 'kill n5 n6'",
        "wait = '3s'",
        "inject = 'restart n2'",
        "wait = '15s'",
    ];
    assert_recovery("patroni", 6, &steps);
}

fn rabbitmq_member_returns_after_an_interrupted_removal() {
    let results = Results::new();
    let directory = results.path().join("rabbitmq");
    let mut new = ordeal(&["target", "new", "--like", "rabbitmq"]);
    new.arg(&directory).exits(0);
    // The removal ends as it would if its node were killed after the commit.
    let deletion = "false -> rabbit_quorum_queue:delete_member(Queue, Node)";
    edit(&directory.join("client.py"), deletion, "false -> ok");

    // A leader that is removed stops its replica, and a follower keeps it.
    let steps = [
        "inject = 'shrink $leader'",
        "heal = 'all'",
        "wait = 'ok 5'",
        "let = 'a', is = '$follower'",
        "inject = 'shrink $a'",
        "wait = '12s'",
        "heal = 'all'",
        "wait = 'ok 5'",
    ];
    let scenario = results.write_scenario("nodes = 3\nrate = 20", &steps);
    let output = results.run(&[&scenario, "--target", directory.to_str().unwrap()]);
    if is_not_installed("rabbitmq", &output) {
        prerequisite::missing("rabbitmq", &stderr(&output));
    }
    assert_exit(&output, 0);
}

/// Returns the path of the plan `name` in `examples/plans`.
fn stored(name: &str) -> String {
    format!("{}/{name}.toml", source("examples/plans").display())
}

/// Writes the stored plan `name` for a few clients, with the scenario `steps` instead of its timed
/// faults. Returns its path.
fn untimed(place: &Results, name: &str, steps: &[&str]) -> String {
    let mut plan: toml::Table = read(stored(name)).parse().unwrap();
    plan.retain(|key, _| !["nemesis", "time", "rate", "fault"].contains(&key));
    // A reader is never blocked by a write.
    let is_register = plan["workload"].as_str() == Some("register");
    let readers = if is_register { 3 } else { 0 };
    let keys = format!("concurrency = 3\nreaders = {readers}\nrate = 60\nwarm_up = '0s'\n{plan}");
    place.write_scenario(&keys, steps)
}

/// Runs the file `plan` with `option`, and asserts that it has a verdict. `system` is the name for
/// `ORDEAL_REQUIRE`.
fn run_with_option(system: &str, plan: &str, option: &str) -> (Results, Output) {
    let results = Results::new();
    let output = results.run(&[plan, "--option", option, "--seed", "1"]);
    if is_not_installed(system, &output) {
        prerequisite::missing(system, &stderr(&output));
    }
    let printed = transcript(&output);
    assert!(results.latest("verdict.json").exists(), "{printed}");
    (results, output)
}

/// Like [`run_with_option`], and asserts the outcome.
///
/// The words of `expected` are the validities of consistency, durability and progress, and an
/// `invalid` also determines the exit code. `_` matches any validity, because a busy machine leaves
/// some of them undecided.
fn assert_validities(system: &str, plan: &str, option: &str, expected: &str) {
    let (results, output) = run_with_option(system, plan, option);
    let axes = [("consistency", 1), ("durability", 1), ("progress", 3)];
    for ((axis, code), wanted) in axes.into_iter().zip(words(expected)) {
        if wanted != "_" {
            results.assert_validity(axis, wanted);
        }
        if wanted == "invalid" {
            assert_exit(&output, code);
        }
    }
}

/// Like [`assert_validities`], for the stored plan `name`, which starts with its system.
fn assert_stored(name: &str, option: &str, expected: &str) {
    let (system, _) = name.split_once('-').unwrap();
    assert_validities(system, &stored(name), option, expected);
}

/// Like [`assert_stored`], for a plan that needs simulated disks.
fn assert_on_fuse(name: &str, option: &str, expected: &str) {
    prerequisite::fuse();
    assert_stored(name, option, expected);
}

fn etcd_reads_are_stale_only_if_serializable() {
    let steps = [
        "let = 'old', is = '$leader'",
        "inject = 'isolate $old'",
        "wait = 'leader is not $old'",
        "wait = 'ok 60'",
        "wait = 'ok 15 at $old'",
    ];
    let (place, name) = (Results::new(), "etcd-serializable-reads");
    let plan = &untimed(&place, name, &steps);
    assert_validities("etcd", plan, "reads=serializable", "invalid _ _");
    // With these reads, the old leader serves nothing.
    let plan = &untimed(&place, name, &steps[..4]);
    assert_validities("etcd", plan, "reads=linearizable", "valid valid _");
}

/// The leader loses only what commits before it notices the failure, which can be nothing. So this
/// performs the plan's steps three times.
fn zookeeper_leader_loses_writes_after_a_failed_fsync() {
    prerequisite::fuse();
    let mut plan: toml::Table = read(stored("zookeeper-failed-fsync")).parse().unwrap();
    let steps = plan["scenario"]["step"].as_array_mut().unwrap();
    *steps = [steps.as_slice(); 3].concat();
    let place = Results::new();
    let plan = place.write("plan.toml", plan.to_string());
    assert_validities("zookeeper", &plan, "reads=quorum", "invalid _ _");
}

/// Returns true if the `logs` of all nodes show the finding `zookeeper-4643` of
/// `results/findings.toml`. A leader rejects a follower's early acknowledgment of a transaction of
/// its history. The follower then has the new epoch without that transaction, wins an election, and
/// makes another node truncate it. An ordinary truncation keeps the history of every leader.
fn is_zookeeper_issue_4643(logs: &str) -> bool {
    let final_zxids = |text: &'static str| {
        let lines = logs.lines().filter(move |line| line.contains(text));
        lines.filter_map(|line| u64::from_str_radix(line.rsplit_once("0x")?.1, 16).ok())
    };
    let epoch = |zxid: u64| zxid >> 32;

    final_zxids("is from a different epoch").any(|acknowledged| {
        let mut last_kept = final_zxids("Truncating log to get in sync");
        last_kept.any(|kept| epoch(kept) == epoch(acknowledged) && kept < acknowledged)
    })
}

fn ordinary_truncation_is_not_taken_for_zookeeper_issue_4643() {
    let rejection = "NEWLEADER ACK from sid: 2 is from a different epoch - \
                     current 0x400000000 received 0x300000028";
    let truncation = |zxid: &str| format!("Truncating log to get in sync with the leader {zxid}");
    let is_issue = |zxid| is_zookeeper_issue_4643(&format!("{rejection}\n{}", truncation(zxid)));

    assert!(is_issue("0x300000027"));
    // Every deposed leader may truncate what it alone has logged, in this epoch or in another.
    for ordinary in ["0x300000028", "0x200000011", "0x400000003"] {
        assert!(!is_issue(ordinary), "{ordinary}");
    }
    assert!(!is_zookeeper_issue_4643(&truncation("0x300000027")));
    assert!(!is_zookeeper_issue_4643(rejection));
}

/// On a busy machine, the plan's failovers can also trigger a bug that loses committed writes. The
/// reads after such a loss look stale, so the test is then reported as ignored.
fn zookeeper_quorum_reads_stay_linearizable_on_a_deposed_leader() {
    let plan = stored("zookeeper-deposed-leader");
    let (results, output) = run_with_option("zookeeper", &plan, "reads=quorum");

    let logs = ["n1", "n2", "n3"].map(|node| results.read(&format!("nodes/{node}/log.txt")));
    if output.status.code() == Some(1) && is_zookeeper_issue_4643(&logs.concat()) {
        prerequisite::ignore("the run hit zookeeper-4643, so it says nothing about reads".into());
    }
    assert_valid(&results.verdict(), &["consistency", "durability"]);
}

fn nats_loses_unsynced_writes_on_power_loss() {
    prerequisite::fuse();
    let steps = [
        "wait = 'ok 60'",
        "inject = 'power-loss all'",
        "heal = 'all'",
    ];
    let place = Results::new();
    let plan = untimed(&place, "nats-power-loss", &steps);
    assert_validities("nats", &plan, "sync=default", "_ invalid _");
}

/// Debian's server is older than the versions that disable a stream, so a script stands in for it.
fn nats_is_stopped_only_after_a_new_critical_write_error() {
    prerequisite::python();
    let exit_code = |line: &str, seconds: u32| {
        let place = Results::new();
        let log = place.write("log", "[ERR] Critical write error: of an earlier process\n");
        let print = format!("echo '{line}' >>'{log}'; sleep 1");
        let script = format!("for _ in $(seq {seconds}); do {print}; done");
        let mut server = Command::new("sh").args(["-c", &script]).start();

        let pid_file = place.write("pid", server.id().to_string());
        let mut restarter = Command::new("python3");
        restarter.arg(source("systems/nats/restarter.py"));
        let mut restarter = restarter.args([log, pid_file]).start();

        let status = server.wait().unwrap();
        assert_eq!(restarter.try_wait().unwrap(), None);
        restarter.kill().unwrap();
        restarter.wait().unwrap();
        status.code()
    };

    assert_eq!(exit_code("[ERR] Critical write error: EIO", 60), None);
    assert_eq!(exit_code("[WRN] Slow write", 3), Some(0));
}

/// Acts as a NATS server that answers every request with "stream not found".
fn deny_the_stream(mut connection: &TcpStream) -> std::io::Result<()> {
    let body = r#"{"error":{"err_code":10059}}"#;
    for line in BufReader::new(connection).lines() {
        let response = match line?.split_whitespace().collect::<Vec<_>>()[..] {
            ["PING"] => "PONG\r\n".to_owned(),
            ["PUB", _, inbox, _] => format!("MSG {inbox} 1 {}\r\n{body}\r\n", body.len()),
            _ => continue,
        };
        connection.write_all(response.as_bytes())?;
    }
    Ok(())
}

fn nats_stream_is_gone_only_if_missing_continuously() {
    prerequisite::python();
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = server.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for connection in server.incoming().flatten() {
            std::thread::spawn(move || deny_the_stream(&connection));
        }
    });
    let program = concat!(env!("CARGO_MANIFEST_DIR"), "/systems/nats/client.py");
    let mut client = Command::new("python3");
    client.args([program, &address, "--name=n1", "--nodes=1"]);
    let client = client.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut client = client.spawn().unwrap();
    let mut requests = client.stdin.take().unwrap();
    let mut responses = BufReader::new(client.stdout.take().unwrap())
        .lines()
        .skip(1);
    let mut read_set = |ms: u32| -> Value {
        writeln!(requests, r#"{{"id":1,"f":"read-set","timeout_ms":{ms}}}"#).unwrap();
        serde_json::from_str(&responses.next().unwrap().unwrap()).unwrap()
    };
    assert_eq!(read_set(500).get("ok"), None);
    std::thread::sleep(Duration::from_secs(3));
    assert_eq!(read_set(500).get("ok"), None);
    assert_eq!(read_set(30_000)["ok"], serde_json::json!([]));
    drop(requests);
    assert!(client.wait().unwrap().success());
}

/// The library has several bugs in its snapshot transfers, which default runs often find: see
/// `results/findings.md`. With so many trailing entries, no follower needs a snapshot.
fn example_on_hashicorp_raft_passes_without_snapshot_transfers() {
    let flags = "node_flags = ['--snapshot-threshold=50', '--trailing-logs=1000000']";
    assert_go_example_passes("hashicorp-raft", "github.com/hashicorp/raft-boltdb", flags);
}

fn example_on_etcd_raft_passes_a_default_run() {
    assert_go_example_passes("etcd-raft", "go.etcd.io/etcd/raft", "");
}

/// Builds the example `name`, which imports `package`, and tests it with its protocol events in a
/// default run that has these further `settings`.
fn assert_go_example_passes(name: &'static str, package: &str, settings: &str) {
    if !Path::new("/usr/share/gocode/src").join(package).exists() {
        prerequisite::missing(name, &format!("see harness/examples/{name}/README.md"));
    }

    let results = Results::new();
    let source = &format!("{}/examples/{name}", env!("CARGO_MANIFEST_DIR"));
    let mut build = Command::new("go");
    build.args(["build", "-o"]).arg(results.at("raftkv"));
    let packages = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/examples/gopath:/usr/share/gocode"
    );
    build.envs([("GO111MODULE", "off"), ("GOPATH", packages)]);
    assert!(build.current_dir(source).status().unwrap().success());
    let target = results.at("target.toml");
    fs::copy(format!("{source}/target.toml"), &target).unwrap();
    let plan = results.plan(&format!("seed = 1\n{settings}"));
    let output = results.run(&[&plan, "--target", target.to_str().unwrap()]);
    assert_exit(&output, 0);
    results.assert_validity("trace", "valid");
}
