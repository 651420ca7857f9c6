//! Tests process faults, recovery from them, and node crashes.

use crate::{Results, finding, stderr, stdout, transcript};
use serde_json::json;
use std::fs;
use std::os::unix::fs::PermissionsExt;

tests! {
    process_faults_are_confirmed_and_survived: Cluster(5),
    worker_operations_show_recovery_after_an_early_heal: Cluster(5),
    crash_is_reported_with_its_panic_message: Cluster(5),
}

const FAULTS: &str = r#"
seed = 1
nodes = 5
time = "17s"
rate = 100

[[fault]]
id = 1
at_ms = 500
for_ms = 1500
fault = "stop leader"

[[fault]]
id = 2
at_ms = 3200
for_ms = 2500
fault = "crash-loop n1: 3"

[[fault]]
id = 3
at_ms = 3300
for_ms = 2500
fault = "slow-cpu n2: 20%"

[[fault]]
id = 4
at_ms = 7000
for_ms = 1000
fault = "kill-starting n3: 10ms"

[[fault]]
id = 5
at_ms = 7100
for_ms = 4000
fault = "memory n4: 0mb"

[[fault]]
id = 6
at_ms = 13000
for_ms = 1500
fault = "restart all"
"#;

fn process_faults_are_confirmed_and_survived() {
    let results = Results::new();
    let plan = results.path().join("plan.toml");
    fs::write(&plan, FAULTS).unwrap();
    let output = results.run(&[plan.to_str().unwrap()]);
    let printed = transcript(&output);
    assert_eq!(output.status.code(), Some(0), "{printed}");
    for kind in [
        "stopped",
        "crash-looped",
        "start-killed",
        "slowed",
        "starved",
    ] {
        assert!(results.has_proof(kind), "no {kind} proof:\n{printed}");
    }
    let page = fs::read_to_string(results.latest("report.html")).unwrap();
    for class in ["stop", "crash-loop", "kill-starting", "slow-cpu", "memory"] {
        assert!(page.contains(&format!("tint {class}")), "{class}");
    }
}

/// A plan whose only fault is healed more than one recovery bound before the main phase ends.
const EARLY: &str = r#"
seed = 1
nodes = 3
time = "3500ms"
recovery_bound = "2s"

[[fault]]
id = 1
at_ms = 100
for_ms = 300
fault = "packets n1: delay 1ms"
"#;

fn worker_operations_show_recovery_after_an_early_heal() {
    let results = Results::new();
    let plan = results.path().join("plan.toml");
    fs::write(&plan, EARLY).unwrap();
    let output = results.run(&[plan.to_str().unwrap()]);
    let printed = transcript(&output);
    assert_eq!(output.status.code(), Some(0), "{printed}");
    let verdict = results.verdict();
    let recovery = &finding(&verdict, "recovery")["statistics"];
    let served = recovery["served_after_ms"].as_array().unwrap();
    assert_eq!(served.len(), 3);
    for served in served {
        assert!(served.as_u64().unwrap() < 2000, "{recovery}");
    }
}

/// A wrapper around the bundled node that makes n2 appear to panic after 3 s.
const PANICS: &str = r#"#!/bin/sh
case " $* " in
*" --id=2 "*) ;;
*) exec ORDEAL "$@" ;;
esac
ORDEAL "$@" &
sleep 3
echo "thread 'applier' (7) panicked at src/log.rs:3:5:" >&2
echo "entry 9 is not there" >&2
echo "stack backtrace:" >&2
seq 100 | sed 's/.*/  &: stack_frame/' >&2
exit 101
"#;

/// A plan whose memory limit is far above a node's usage, so that it cannot explain a crash.
const UNTOUCHED: &str = r#"
seed = 1
nodes = 3
warm_up = "0s"
time = "5s"
recovery_bound = "2s"

[[fault]]
id = 1
at_ms = 0
for_ms = 4900
fault = "memory n2: 2000mb"
"#;

fn crash_is_reported_with_its_panic_message() {
    let results = Results::new();
    let node = results.path().join("node");
    fs::write(
        &node,
        PANICS.replace("ORDEAL", env!("CARGO_BIN_EXE_ordeal")),
    )
    .unwrap();
    fs::set_permissions(&node, fs::Permissions::from_mode(0o755)).unwrap();
    let plan = results.path().join("plan.toml");
    fs::write(&plan, UNTOUCHED).unwrap();
    let binary = ["--node-binary", node.to_str().unwrap()];
    let output = results.run(&[&[plan.to_str().unwrap()], &binary[..]].concat());
    let printed = stderr(&output);
    assert_eq!(output.status.code(), Some(3), "{printed}");
    let message = "thread 'applier' (7) panicked at src/log.rs:3:5: entry 9 is not there";
    assert!(
        printed.contains(message),
        "missing from the live log: {printed}"
    );
    let verdict = results.verdict();
    assert_eq!(verdict["progress"]["validity"], "invalid");
    for check in ["unplanned_deaths", "recovery"] {
        let anomaly = &finding(&verdict, check)["anomalies"][0];
        assert_eq!(anomaly["nodes"], json!(["n2"]), "{anomaly:#}");
        let output = json!({ "type": "panic", "message": message });
        assert_eq!(anomaly["details"]["output"], output, "{anomaly:#}");
    }
    let report = stdout(&output);
    assert!(report.contains("src/log.rs:3:5"), "{report}");
    assert!(!transcript(&output).contains("stack_frame"), "{report}");
}
