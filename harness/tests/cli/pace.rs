//! The timeouts, the rate and the number of clients, which follow the system unless they are set.

use crate::script::{assert_contains, assert_exit};
use crate::simulation::Behavior;
use crate::{Results, copy_files, edit, stdout};
use std::time::Duration;

tests! {
    slow_system_is_measured_and_its_replay_keeps_the_pace,
    verdict_begins_with_failures_that_needed_no_fault,
    target_sets_its_pace_and_its_size,
}

fn with_latency(ms: u64) -> Behavior {
    Behavior {
        latency: Duration::from_millis(ms),
        ..Behavior::default()
    }
}

fn slow_system_is_measured_and_its_replay_keeps_the_pace() {
    let results = Results::new();
    let plan = results.plan("nodes = 3\nworkload = 'register'\nnemesis = 'none'\ntime = '30s'");
    assert_exit(&results.simulate_with(with_latency(1200), &[&plan]), 0);
    let pace = || {
        let stored: toml::Table = results.read("plan.toml").parse().unwrap();
        assert!(!stored.contains_key("measure"));
        ["op_timeout", "rate", "patient"].map(|key| stored[key].to_string())
    };
    assert_eq!(pace(), ["\"10s\"", "4", "9"]);
    let history = results.json_lines("history.jsonl");
    let mut main = history.iter().filter(|it| it["phase"].is_null());
    assert!(main.all(|it| it["type"] == "invoke" || it["type"] == "ok"));

    let stored = results.plan(&results.read("plan.toml"));
    assert_exit(&results.simulate_with(with_latency(0), &[&stored]), 0);
    assert_eq!(pace(), ["\"10s\"", "4", "9"]);
}

fn verdict_begins_with_failures_that_needed_no_fault() {
    let results = Results::new();
    let clients = "op_timeout = '1s'\nconcurrency = 3\nreaders = 9";
    let plan = results.plan(&format!(
        "nodes = 3\nnemesis = 'none'\ntime = '10s'\nrate = 60\n{clients}"
    ));
    let verdict = stdout(&results.simulate_with(with_latency(400), &[&plan]));
    let (headline, details) = verdict.split_once("\n\n").unwrap();
    assert_contains(headline, &["failed without any fault"]);
    assert_contains(details, &["--op-timeout"]);
}

fn target_sets_its_pace_and_its_size() {
    let results = Results::new();
    copy_files("tests/sharded", &results.at("kv"));
    let keys = "op_timeout = '4s'\nconcurrency = 2\nreaders = 1\nport =";
    edit(&results.at("kv/target.toml"), "port =", keys);

    let plan = |flags| stdout(&results.exits(&format!("run --target ./kv --dry-run {flags}"), 0));
    let own: toml::Table = plan("--nemesis kill").parse().unwrap();
    let values = ["op_timeout", "concurrency", "readers", "nodes"].map(|key| own[key].to_string());
    assert_eq!(values, ["\"4s\"", "2", "1", "3"]);

    let overridden: toml::Table = plan("--op-timeout 2s").parse().unwrap();
    assert_eq!(overridden["op_timeout"].as_str(), Some("2s"));
}
