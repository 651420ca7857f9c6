//! Targets with roles, lifecycle commands, custom faults, upgrades and evidence from inside their
//! nodes. `tests/layered` is the system under test.

use crate::leaks::processes_of;
use crate::script::{assert_contains, assert_error, assert_exit};
use crate::{
    Array, Finish, Results, copy_files, edit, finding, ordeal, prerequisite, stderr, stdout,
    transcript, words,
};
use serde_json::{Value, json};
use std::path::Path;
use std::process::Output;

tests! {
    scenario_uses_every_declaration: Cluster(26),
    custom_fault_is_a_nemesis_and_is_stored,
    process_that_requests_a_restart_serves_again: Cluster(7),
    log_pattern_and_digests_fail_a_run: Cluster(5),
    python_sdk_assertion_is_reported_with_its_location: Cluster(5),
    campaign_reports_rust_sdk_assertions: Cluster(11),
    wrong_declarations_are_rejected_with_their_key,
    failing_commands_are_errors_and_not_verdicts: Slow("takes a minute"),
    one_group_fails_over_while_the_other_keeps_its_leader: Cluster(13),
}

/// Copies the directory `from` of this package into `results`, with text replaced in its
/// `target.toml`. Returns the copy's path.
fn copy(results: &Results, from: &str, changes: &[(&str, &str)]) -> String {
    prerequisite::python();
    let to = results.at("target");
    copy_files(from, &to);
    for (old, new) in changes {
        edit(&to.join("target.toml"), old, new);
    }
    to.display().to_string()
}

fn run_layered(results: &Results, changes: &[(&str, &str)], flags: &[&str]) -> Output {
    let target = copy(results, "tests/layered", changes);
    results.run(&[&["--target", &target, "--seed", "1"], flags].concat())
}

/// Writes a scenario with these `steps`, and returns its path.
fn scenario(results: &Results, steps: &[&str]) -> String {
    results.write_scenario("rate = 60\nconcurrency = 3\nwarm_up = '0s'", steps)
}

fn first_anomaly(results: &Results) -> Value {
    results.verdict()["assertions"]["findings"][0]["anomalies"][0].clone()
}

const EVERY_DECLARATION: &str = "
    inject = 'disk all: slow-fsync 5ms'
    wait = '1s'
    heal = 'all'
    inject = 'failpoint n1', as = 'failpoint'
    wait = 'down n1'
    heal = 'failpoint'
    admin = 'compact all'
    inject = 'upgrade all'
    inject = 'partition proxy | store', as = 'cut'
    heal = 'cut'
    inject = 'kill one of proxy'
    wait = 'ok 60'
    heal = 'all'
    wait = 'serves $proxy'
    inject = 'read-only store'
    heal = 'all'
    wait = 'ok 30'";

fn scenario_uses_every_declaration() {
    prerequisite::fuse();
    let results = Results::new();
    // The second proxy fails unless the first one, which is slow to start, already listens.
    let ordered = "count = 2\nstart_in_order = true\nprepare = [['bash', '-c', \
                   'if [ {index} = 1 ]; then sleep 0.3; else : </dev/tcp/{first_ip}/8080; fi']]";
    let slow_heal = "heal = ['sh', '-c', 'sleep 2; exec \"$@\"', 'sh', 'bash'";
    let snapshot =
        "snapshot = ['sh', '-c', 'touch {shared}/snapshot-{host}; sync {data}/log']\ncompact =";
    let changes = [
        ("count = 2", ordered),
        ("heal = [\"bash\"", slow_heal),
        ("disk = \"the store ignores errors\"", ""),
        ("compact =", snapshot),
    ];
    let plan = scenario(&results, &[EVERY_DECLARATION]);
    let output = run_layered(&results, &changes, &[&plan]);
    assert_exit(&output, 0);
    let verdict = results.verdict();
    let counts = &finding(&verdict, "events")["details"]["counts"];
    // The upgrade restarts the only store, which therefore founds its group again.
    let expected = json!({"founded": 2, "upgraded": 1, "compacted": 1, "never": 0});
    assert_eq!(*counts, expected);
    let assertions = &verdict["assertions"]["findings"][0];
    assert_eq!(assertions["details"]["excused"], 1);
    assert!(results.latest("shared/bootstrapped-by-n1").exists());
    assert!(!Path::new("/tmp/layered-n1").exists());
    ordeal(&["check"]).arg(results.latest("")).exits(0);
    assert!(results.has_proof("command"));
    // A fault on an idle disk requests a snapshot, but only from the role that has admin commands.
    let requested =
        ["n1", "n2", "n3"].map(|node| results.latest(&format!("shared/snapshot-{node}")).exists());
    assert_eq!(requested, [false, false, true], "{}", transcript(&output));
    // A custom fault lasts until its heal command ends.
    let course = results.json("course.json");
    let injected = course["faults"].items().last().unwrap()["window_ns"][0].as_u64();
    let last_heal = course["phases"]["last_heal"].as_u64().unwrap();
    assert!(last_heal - injected.unwrap() >= 2_000_000_000, "{course}");
    let mut faults = course["faults"].items().iter();
    let excuse = faults.find(|it| it["met_by"].is_array()).unwrap();
    assert!(excuse["began_ns"].as_u64().unwrap() <= excuse["window_ns"][0].as_u64().unwrap());
}

fn custom_fault_is_a_nemesis_and_is_stored() {
    let results = Results::new();
    let planned = run_layered(&results, &[], &["--nemesis", "read-o", "--dry-run"]);
    let fault = "fault = \"custom read-only one of store\"";
    assert!(stdout(&planned).contains(fault), "{}", transcript(&planned));
    let plan = results.plan(&stdout(&planned));
    let again = ordeal(&["run", "--dry-run"]).arg(plan).finish();
    assert!(stdout(&again).contains(fault), "{}", transcript(&again));
    let target = copy(&results, "tests/layered", &[]);
    let mut flags = words("--nemesis=read-o --time=6s --rate 20 --target");
    flags.push(&target);
    assert_exit(&results.simulate(&flags), 0);
    assert!(results.has_proof("command"));
}

fn process_that_requests_a_restart_serves_again() {
    let results = Results::new();
    // The store prints a panic and exits at its tenth write, which no fault explains.
    let changes = [("fail = [", "restart = [")];
    let plan = scenario(&results, &["wait = 'ok 150'"]);
    let flags = [&plan, "--option", "bug=restart"];
    assert_exit(&run_layered(&results, &changes, &flags), 0);
    let log = std::fs::read_to_string(results.latest("nodes/n3/log.txt")).unwrap();
    let (_, after_exit) = log.split_once("PANIC: failpoint").unwrap();
    assert!(after_exit.contains("started version="), "{log}");
}

fn log_pattern_and_digests_fail_a_run() {
    for (bug, kind) in [
        ("bug=log", "error_in_log"),
        ("bug=digest", "diverged_state"),
    ] {
        let results = Results::new();
        let plan = scenario(&results, &["wait = 'ok 30'"]);
        let flags = [&plan, "--option", bug, "--stop-on-violation"];
        assert_exit(&run_layered(&results, &[], &flags), 1);
        assert_eq!(first_anomaly(&results)["kind"], kind);
        assert_eq!(results.verdict()["consistency"]["validity"], "valid");
    }
}

fn python_sdk_assertion_is_reported_with_its_location() {
    let Ok(python) = std::env::var("ORDEAL_ANTITHESIS_PYTHON") else {
        prerequisite::missing(
            "antithesis",
            "set ORDEAL_ANTITHESIS_PYTHON to a Python with that package",
        );
    };
    let results = Results::new();
    let server = "\"python3\", \"{dir}/server.py\"";
    let own = server.replace("python3", &python);
    let plan = scenario(&results, &["wait = 'ok 60'"]);
    let flags = [&plan, "--option", "bug=sdk"];
    let output = run_layered(&results, &[(server, &own), (server, &own)], &flags);
    assert_exit(&output, 1);
    assert_eq!(first_anomaly(&results)["key"], "the cache holds one key");
    assert_contains(&transcript(&output), &["server.py:"]);
}

fn campaign_reports_rust_sdk_assertions() {
    let sidecar = prerequisite::example("asserting_sidecar");
    let results = Results::new();
    let key = format!(
        "count = 1\nsidecars.sdk.command = ['{}']",
        sidecar.display()
    );
    let plan = scenario(&results, &["wait = 'ok 30'"]);
    let flags = [&plan, "--runs", "2", "--jobs", "1"];
    let output = run_layered(&results, &[("count = 1", &key)], &flags);
    assert_exit(&output, 1);
    let expected = [
        "\"the queue starts empty\" (harness/examples/asserting_sidecar.rs:",
        "2 of 2 runs: the sidecar started",
        "0 of 2 runs: the queue is full",
    ];
    assert_contains(&transcript(&output), &expected);
}

fn wrong_declarations_are_rejected_with_their_key() {
    let results = Results::new();
    let cases = [
        ("after = [\"store\"]", "after = [\"stor\"]"),
        ("count = 1", "count = 1\nafter = ['proxy']"),
        ("count = 1", "count = 0"),
        ("count = 1", "count = 1\njoiner_flags = ['{first}']"),
        ("available = \"any\"", "available = 3"),
        ("after = [\"store\"]", "serves_clients = false"),
        ("[roles.proxy]", "[roles.leader]"),
        ("port = 8080", "port = 8080\ncommand = ['kv']"),
        ("user = \"4242\"", "user = 'no-such-user'"),
        ("{ role = \"store\",", "{ role = 'db',"),
        ("[admin]\nrole = \"store\"", "[admin]\nrole = 'db'"),
        ("compact = [\"bash\"", "compact = [\"kv-ctl\""),
        ("compact = [", "add_member = ["),
        ("compact = [", "step_down = ["),
        ("\"compact\"]", "\"{member}\"]"),
        ("stops_node = true", "nodes = 'some'"),
        ("[faults.failpoint]", "[faults.halves]"),
        ("inject = \"client\"", "inject = []"),
        ("\"^PANIC\"", "\"(PANIC\""),
        ("\"^no\"", "\"x*\""),
    ];
    let messages = cases.map(|change| {
        let output = run_layered(&results, &[change], &["--nemesis", "none"]);
        assert_exit(&output, 64);
        results.mask(&stderr(&output))
    });
    results.assert_no_run();
    insta::assert_snapshot!(messages.concat());
}

fn failing_commands_are_errors_and_not_verdicts() {
    let never_ready = [
        ("ready = [\"bash\"", "ready = ['false'"),
        ("[logs]", "[timeouts]\nstartup = '2s'\n[logs]"),
    ];
    let hangs = [
        ("inject = [\"bash\",", "inject = ['sh', '-c', 'sleep 100',"),
        ("[logs]", "[timeouts]\ncommand = '3s'\n[logs]"),
    ];
    for (changes, step, key) in [
        (&never_ready[..], "wait = 'ok 30'", "roles.store.ready"),
        (
            &hangs,
            "inject = 'read-only store'",
            "faults.read-only.inject",
        ),
        (
            &[("compact = [\"bash\"", "compact = ['false'")],
            "admin = 'compact all'",
            "admin.compact",
        ),
        (
            &[("wc -l <", "echo")],
            "inject = 'upgrade all'",
            "roles.store.recover",
        ),
        (
            &[("\"none\", ", "\"garbage\", ")],
            "wait = 'ok 30'",
            "malformed assertion",
        ),
        (
            &[(
                r#""python3", "{dir}/client.py""#,
                r#""sh", "-c", "echo x >$ANTITHESIS_SDK_LOCAL_OUTPUT; exec python3 $0 $1",
                "{dir}/client.py""#,
            )],
            "wait = 'ok 30'",
            "malformed assertion",
        ),
    ] {
        let results = Results::new();
        let output = run_layered(&results, changes, &[&scenario(&results, &[step])]);
        assert_error(&output, 70, &[key]);
        assert!(!results.latest("verdict.json").exists());
        assert!(processes_of(results.path()).is_empty());
    }

    // `target check` runs the recovery step too.
    let results = Results::new();
    let target = copy(&results, "tests/layered", &[("wc -l <", "false")]);
    let mut command = ordeal(&["target", "check", &target]);
    let output = command.env("TMPDIR", results.path()).exits(70);
    let message = transcript(&output);
    assert!(message.contains("roles.store.recover"), "{message}");
}

fn one_group_fails_over_while_the_other_keeps_its_leader() {
    let results = Results::new();
    let target = copy(&results, "examples/raft", &[]);
    let role = |name: &str| {
        format!(
            "[roles.{name}]\nserves_clients = {}\nreports_leader = true\ncommand = ['sh', '-c', \
             '{} node --id={{id}} --cluster={name} --data-dir={{data}} --profile=fast \
             --listen-client={{node}} --listen-admin=127.0.0.1:8001 {{{name}}}']\n\
             [lists.{name}]\nrole = '{name}'\neach = '--peer={{id}}={{ip}}:7000'\njoin = ' '\n",
            name == "a",
            format_args!("exec {}", env!("CARGO_BIN_EXE_ordeal")),
        )
    };
    let head = "name = 'two'\nworkloads = ['register']\nport = 8000\nstatus_interval = '100ms'\n\
                [client]\nmax_concurrent_requests = 8\n\
                command = ['python3', '{dir}/client.py', '{node}', '127.0.0.1:8001']\n";
    let description = [head, &role("a"), &role("b")].concat();
    results.write("target/target.toml", &description);
    let steps = [
        "let = 'old', is = '$leader of b'",
        "inject = 'kill leader of b'",
        "wait = 'leader is not $old'",
        "wait = 'ok 100'",
        "heal = 'all'",
        "wait = 'caught-up $old'",
    ];
    let plan = scenario(&results, &steps);
    assert_exit(&results.run(&[&plan, "--target", &target]), 0);
    let killed = &results.json("course.json")["faults"][0]["nodes"][0];
    let is_of_b = ["n4", "n5", "n6"].iter().any(|node| killed == node);
    assert!(is_of_b, "{killed}");
    assert!(results.finding("operations")["details"]["ok_during_faults"].as_u64() > Some(50));
}
