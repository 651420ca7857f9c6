//! Targets with roles, lifecycle commands, custom faults, upgrades and evidence from inside their
//! nodes. `tests/layered` is the system under test.

use crate::leaks::processes_of;
use crate::{Results, finding, ordeal, prerequisite, stderr, transcript};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;

tests! {
    scenario_uses_every_declaration: Cluster(5),
    custom_fault_is_a_nemesis_and_replays: Cluster(5),
    log_pattern_and_digests_fail_a_run: Cluster(5),
    python_sdk_assertion_is_reported_with_its_location: Cluster(5),
    campaign_reports_rust_sdk_assertions: Cluster(5),
    wrong_declarations_are_rejected_with_their_key,
    failing_commands_are_errors_and_not_verdicts: Cluster(5),
    one_group_fails_over_while_the_other_keeps_its_leader: Cluster(5),
    target_check_runs_the_recovery_step: Cluster(5),
    custom_fault_lasts_until_its_heal_command_ends: Cluster(5),
    idle_disk_requests_a_snapshot_only_from_the_admin_role: Cluster(5),
}

/// The flags of a run that only starts the cluster and sends a few requests.
const SHORT: [&str; 8] = [
    "--nemesis",
    "none",
    "--time",
    "2s",
    "--concurrency",
    "2",
    "--rate",
    "40",
];

/// Copies the directory `from` of this package into `results`, with text replaced in its
/// `target.toml`. Returns the copy's path.
fn copy(results: &Results, from: &str, changes: &[(&str, &str)]) -> String {
    let to = results.path().join("target");
    fs::create_dir_all(&to).unwrap();
    let files = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join(from)
        .read_dir()
        .unwrap();
    for file in files.flatten().filter(|file| file.path().is_file()) {
        fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
    let mut text = fs::read_to_string(to.join("target.toml")).unwrap();
    for (old, new) in changes {
        assert!(text.contains(old), "{old}");
        text = text.replacen(old, new, 1);
    }
    fs::write(to.join("target.toml"), text).unwrap();
    to.display().to_string()
}

fn run_layered(results: &Results, changes: &[(&str, &str)], flags: &[&str]) -> Output {
    let target = copy(results, "tests/layered", changes);
    results.run(&[&["--target", &target, "--seed", "1"], flags].concat())
}

/// Writes a scenario with these `steps`, and returns its path.
fn scenario(results: &Results, steps: &[&str]) -> String {
    let steps = steps
        .iter()
        .map(|step| format!("[[scenario.step]]\n{}\n", step.replace("; ", "\n")));
    let head = "rate = 60\nconcurrency = 3\n[scenario]\nname = 's'\nsummary = 's'\n";
    let path = results.path().join("scenario.toml");
    fs::write(&path, head.to_owned() + &steps.collect::<String>()).unwrap();
    path.display().to_string()
}

fn assert_exit(output: &Output, code: i32) {
    assert_eq!(output.status.code(), Some(code), "{}", transcript(output));
}

fn first_anomaly(results: &Results) -> Value {
    results.verdict()["assertions"]["findings"][0]["anomalies"][0].clone()
}

fn scenario_uses_every_declaration() {
    let results = Results::new();
    let plan = scenario(
        &results,
        &[
            "inject = 'read-only store'; for = '500ms'",
            "wait = '700ms'",
            "inject = 'failpoint n1'; as = 'failpoint'",
            "wait = 'down n1'",
            "heal = 'failpoint'",
            "admin = 'compact all'",
            "inject = 'upgrade all'",
            "inject = 'partition proxy | store'; as = 'cut'",
            "heal = 'cut'",
            "inject = 'kill one of proxy'",
            "wait = 'ok 60'; within = '20s'",
            "heal = 'all'",
            "wait = 'serves $proxy'",
        ],
    );
    let target = copy(&results, "tests/layered", &[]);
    assert_exit(&results.run(&[&plan, "--target", &target]), 0);
    let verdict = results.verdict();
    let counts = &finding(&verdict, "events")["details"]["counts"];
    // The upgrade restarts the only store, which therefore founds its group again.
    for (name, count) in [
        ("founded", 2),
        ("upgraded", 1),
        ("compacted", 1),
        ("never", 0),
    ] {
        assert_eq!(counts[name], count, "{name}");
    }
    assert_eq!(
        verdict["assertions"]["findings"][0]["details"]["excused"],
        1
    );
    assert!(results.latest("shared/bootstrapped-by-n1").exists());
    assert!(!Path::new("/tmp/layered-n1").exists());
    let rechecked = ordeal(&["check"]).arg(results.latest("")).output().unwrap();
    assert_exit(&rechecked, 0);
}

fn custom_fault_is_a_nemesis_and_replays() {
    let results = Results::new();
    let flags = [
        "--nemesis",
        "read-o",
        "--fault-duration",
        "500ms",
        "--time",
        "4s",
        "--concurrency",
        "2",
    ];
    assert_exit(&run_layered(&results, &[], &flags), 0);
    assert!(results.has_proof("command"));
    let plan = fs::read_to_string(results.latest("plan.toml")).unwrap();
    assert!(
        plan.contains("fault = \"custom read-only one of store\""),
        "{plan}"
    );
    let again = ordeal(&["run", "--dry-run"])
        .arg(results.latest("plan.toml"))
        .output()
        .unwrap();
    assert!(transcript(&again).contains("custom read-only one of store"));
}

fn log_pattern_and_digests_fail_a_run() {
    for (bug, kind) in [
        ("bug=log", "error_in_log"),
        ("bug=digest", "diverged_state"),
    ] {
        let results = Results::new();
        let flags = [&SHORT[..], &["--option", bug, "--stop-on-violation"]].concat();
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
    let flags = [&SHORT[..], &["--option", "bug=sdk"]].concat();
    let output = run_layered(&results, &[(server, &own), (server, &own)], &flags);
    assert_exit(&output, 1);
    assert_eq!(first_anomaly(&results)["key"], "the cache holds one key");
    assert!(
        transcript(&output).contains("server.py:"),
        "{}",
        transcript(&output)
    );
}

fn campaign_reports_rust_sdk_assertions() {
    let sidecar = prerequisite::example("asserting_sidecar");
    let results = Results::new();
    let key = format!(
        "count = 1\nsidecars.sdk.command = ['{}']",
        sidecar.display()
    );
    let flags = [&SHORT[..], &["--runs", "2", "--jobs", "1"]].concat();
    let output = run_layered(&results, &[("count = 1", &key)], &flags);
    assert_exit(&output, 1);
    for expected in [
        "\"the queue starts empty\" (harness/examples/asserting_sidecar.rs:",
        "2 of 2 runs: the sidecar started",
        "0 of 2 runs: the queue is full",
    ] {
        assert!(
            transcript(&output).contains(expected),
            "{}",
            transcript(&output)
        );
    }
}

fn wrong_declarations_are_rejected_with_their_key() {
    let results = Results::new();
    let cases = [
        ("after = [\"store\"]", "after = [\"stor\"]"),
        ("count = 1", "count = 1\nafter = ['proxy']"),
        ("count = 1", "count = 0"),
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
        let output = run_layered(&results, &[change], &SHORT);
        assert_exit(&output, 64);
        stderr(&output).replace(&results.path().display().to_string(), "DIR")
    });
    assert!(!results.path().join("runs").exists());
    insta::assert_snapshot!(messages.concat());
}

fn failing_commands_are_errors_and_not_verdicts() {
    let timeouts = (
        "[logs]",
        "[timeouts]\ncommand = '1s'\nstartup = '6s'\n[logs]",
    );
    let hangs = ("inject = [\"bash\",", "inject = ['sh', '-c', 'sleep 100',");
    for (change, flags, key) in [
        (
            ("ready = [\"bash\"", "ready = ['false'"),
            "--nemesis=none",
            "roles.store.ready",
        ),
        (hangs, "--nemesis=read-only", "faults.read-only.inject"),
        (
            ("compact = [\"bash\"", "compact = ['false'"),
            "--nemesis=compact",
            "admin.compact",
        ),
        (
            ("wc -l <", "echo"),
            "--nemesis=upgrade",
            "roles.store.recover",
        ),
        (
            ("\"none\", ", "\"garbage\", "),
            "--nemesis=none",
            "malformed assertion",
        ),
    ] {
        let results = Results::new();
        let timing = [
            "--time",
            "4s",
            "--fault-duration",
            "500ms",
            "--concurrency",
            "1",
            flags,
        ];
        let output = run_layered(&results, &[change, timeouts], &timing);
        assert_exit(&output, 70);
        assert!(stderr(&output).contains(key), "{}", transcript(&output));
        assert!(!results.latest("verdict.json").exists());
        assert!(processes_of(results.path()).is_empty());
    }
}

fn one_group_fails_over_while_the_other_keeps_its_leader() {
    let results = Results::new();
    let target = PathBuf::from(copy(&results, "examples/raft", &[]));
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
    fs::write(
        target.join("target.toml"),
        [head, &role("a"), &role("b")].concat(),
    )
    .unwrap();
    let plan = scenario(
        &results,
        &[
            "let = 'old'; is = '$leader of b'",
            "inject = 'kill leader of b'",
            "wait = 'leader is not $old'; within = '10s'",
            "wait = 'ok 100'; within = '20s'",
            "heal = 'all'",
            "wait = 'caught-up $old'; within = '10s'",
        ],
    );
    assert_exit(
        &results.run(&[&plan, "--target", &target.display().to_string()]),
        0,
    );
    let killed = &results.json("course.json")["faults"][0]["nodes"][0];
    assert!(
        ["n4", "n5", "n6"].iter().any(|node| killed == node),
        "{killed}"
    );
    assert!(
        finding(&results.verdict(), "operations")["details"]["ok_during_faults"].as_u64()
            > Some(50)
    );
}

fn target_check_runs_the_recovery_step() {
    let results = Results::new();
    let target = copy(&results, "tests/layered", &[("wc -l <", "false")]);
    let mut command = ordeal(&["target", "check", &target]);
    let output = command.env("TMPDIR", results.path()).output().unwrap();
    assert_exit(&output, 70);
    let message = transcript(&output);
    assert!(message.contains("roles.store.recover"), "{message}");
}

fn custom_fault_lasts_until_its_heal_command_ends() {
    let results = Results::new();
    let slow = (
        "heal = [\"bash\"",
        "heal = ['sh', '-c', 'sleep 2; exec \"$@\"', 'sh', 'bash'",
    );
    let plan = scenario(
        &results,
        &[
            "inject = 'read-only store'",
            "heal = 'all'",
            "wait = 'ok 50'",
        ],
    );
    assert_exit(&run_layered(&results, &[slow], &[&plan]), 0);
    let course = fs::read_to_string(results.latest("course.json")).unwrap();
    let course: Value = serde_json::from_str(&course).unwrap();
    let injected = course["faults"][0]["window_ns"][0].as_u64().unwrap();
    let last_heal = course["phases"]["last_heal"].as_u64().unwrap();
    assert!(last_heal - injected >= 2_000_000_000, "{course}");
}

fn idle_disk_requests_a_snapshot_only_from_the_admin_role() {
    let results = Results::new();
    let snapshot = "snapshot = ['touch', '{shared}/snapshot-{host}']\ncompact =";
    let changes = [
        ("disk = \"the store ignores errors\"", ""),
        ("compact =", snapshot),
    ];
    let plan = scenario(
        &results,
        &["inject = 'disk all: slow-fsync 5ms'; for = '2s'"],
    );
    let target = copy(&results, "tests/layered", &changes);
    let output = results.run(&[&plan, "--target", &target]);
    let requested =
        ["n1", "n2", "n3"].map(|node| results.latest(&format!("shared/snapshot-{node}")).exists());
    assert_eq!(requested, [false, false, true], "{}", transcript(&output));
}
