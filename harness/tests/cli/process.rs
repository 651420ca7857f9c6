//! Tests process faults, recovery from them, and node crashes.

use crate::phases::crashes;
use crate::script::{LIGHT, assert_contains, assert_exit, assert_valid, script};
use crate::simulation::{Behavior, PANIC};
use crate::{Results, finding, stderr, stdout, transcript, words};
use serde_json::json;

tests! {
    process_faults_are_confirmed_and_survived,
    worker_operations_show_recovery_after_an_early_heal,
    crash_explains_the_failure_to_recover,
    wrapped_node_gets_its_signals_and_its_panic_is_reported: Cluster(6),
}

const FAULTS: &str = r#"
seed = 1
nodes = 5
time = "17s"
rate = 20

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
    let output = results.simulate_plan(Behavior::default(), FAULTS);
    let printed = transcript(&output);
    assert_exit(&output, 0);
    for kind in words("stopped crash-looped start-killed slowed starved") {
        assert!(results.has_proof(kind), "no {kind} proof:\n{printed}");
    }
    let page = results.read("report.html");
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
    let output = results.simulate_plan(Behavior::default(), EARLY);
    assert_exit(&output, 0);
    let verdict = results.verdict();
    let recovery = &finding(&verdict, "recovery")["statistics"];
    let served = recovery["served_after_ms"].as_array().unwrap();
    assert_eq!(served.len(), 3);
    for served in served {
        assert!(served.as_u64().unwrap() < 2000, "{recovery}");
    }
}

fn crash_explains_the_failure_to_recover() {
    let results = Results::new();
    let plan = "nodes = 3\nnemesis = 'none'\ntime = '2s'\nrate = 40";
    let output = results.simulate_plan(crashes(2, &[2]), plan);
    assert_exit(&output, 3);
    let verdict = results.verdict();
    for check in ["unplanned_deaths", "recovery"] {
        let anomaly = &finding(&verdict, check)["anomalies"][0];
        assert_eq!(anomaly["nodes"], json!(["n2"]), "{anomaly:#}");
        let output = json!({ "type": "panic", "message": PANIC });
        assert_eq!(anomaly["details"]["output"], output, "{anomaly:#}");
    }
}

/// A script that runs the bundled node as its child instead of replacing itself. That of n2 appears
/// to panic once its memory is limited.
const WRAPPER: &str = r#"#!/bin/sh
ORDEAL "$@" &
case " $* " in
*" --id=2 "*) ;;
*) wait $!; exit ;;
esac
until grep -q memory ../../faults.jsonl; do sleep 0.1; done
sleep 0.5
echo "thread 'applier' (7) panicked at src/log.rs:3:5:" >&2
echo "entry 9 is not there" >&2
echo "stack backtrace:" >&2
seq 100 | sed 's/.*/  &: stack_frame/' >&2
exit 101
"#;

/// The memory limit is far above a node's usage, so that it cannot explain the crash.
const SIGNALS: &str = "
    wait = 'ok 10'
    inject = 'kill n1'
    heal = 'all'
    inject = 'pause n3'
    heal = 'all'
    inject = 'stop n3'
    heal = 'all'
    wait = 'serves $all'
    inject = 'memory n2: 2000mb'
    wait = 'down n2'";

fn wrapped_node_gets_its_signals_and_its_panic_is_reported() {
    let results = Results::new();
    let wrapper = WRAPPER.replace("ORDEAL", env!("CARGO_BIN_EXE_ordeal"));
    let node = results.program("node", &wrapper);
    let settings = format!("{LIGHT}\nnodes = 3\nworkload = 'set'");
    let plan = results.plan(&script(&settings, SIGNALS));
    let output = results.run(&[&plan, "--node-binary", &node]);
    assert_exit(&output, 3);
    let (verdict, printed) = (results.verdict(), stderr(&output));
    for kind in ["killed", "paused", "stopped"] {
        assert!(results.has_proof(kind), "no {kind} proof:\n{printed}");
    }
    assert_valid(&verdict, &["consistency", "durability"]);
    let message = "thread 'applier' (7) panicked at src/log.rs:3:5: entry 9 is not there";
    assert_contains(&printed, &[message]);
    let deaths = finding(&verdict, "unplanned_deaths")["anomalies"]
        .as_array()
        .unwrap();
    assert_eq!(
        (deaths.len(), &deaths[0]["nodes"]),
        (1, &json!(["n2"])),
        "{printed}"
    );
    let panic = json!({ "type": "panic", "message": message });
    assert_eq!(deaths[0]["details"]["output"], panic, "{printed}");
    let report = stdout(&output);
    assert!(report.contains("src/log.rs:3:5"), "{report}");
    assert!(!transcript(&output).contains("stack_frame"), "{report}");
}
