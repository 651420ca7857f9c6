//! The commands, roles and log patterns of a description, on the simulated cluster.

use crate::Results;
use crate::phases::{crashes, only};
use crate::script::{assert_error, assert_exit};
use crate::simulation::{Behavior, NO_RESTART};
use serde_json::json;
use std::process::Output;
use std::time::Duration;

tests! {
    roles_start_in_order_after_their_bootstrap,
    failing_bootstrap_gets_no_verdict,
    group_restarts_after_its_recovery_step,
    failing_custom_fault_is_an_error_of_the_description,
    log_pattern_stops_the_run,
    silent_group_violates_progress,
    silent_node_violates_progress_although_its_clients_are_served,
    node_that_requests_a_restart_has_not_crashed,
    restart_request_of_an_earlier_process_excuses_nothing,
    restart_request_excuses_no_failure_to_start,
}

/// A proxy that starts after a store of two nodes.
const LAYERED: &str = "
    name = 'layered'\nworkloads = ['register']\nport = 1\nbootstrap = [['true']]
    [roles.proxy]\ncount = 1\ncommand = ['true']\nafter = ['store']
    [roles.store]\ncount = 2\ncommand = ['true']\nserves_clients = false\nready = ['true']
    bootstrap = [['true']]\nrecover = ['true']\navailable = 'any'
    [faults.freeze]\nrole = 'store'\ninject = ['true']\nconfirm = ['true']\nheal = ['true']
    [logs]\nfail = ['^wrote entry 40$']
    [client]\nprotocol = 2\ncommand = ['true']\nhas_status = true";

/// Simulates the plan `text` on [`LAYERED`], with too few writes for its log pattern.
fn run_layered(behavior: Behavior, text: &str) -> (Results, Output) {
    let results = Results::new();
    let settings = "rate = 20\nconcurrency = 2\nwarm_up = '0s'\nrecovery_bound = '2s'";
    let plan = results.plan(&format!("{settings}\n{text}"));
    let target = results.description(LAYERED);
    let output = results.simulate_with(behavior, &[&plan, "--target", &target]);
    (results, output)
}

const IDLE: &str = "nemesis = 'none'\ntime = '2s'";

fn failing(key: &'static str, failures: usize) -> Behavior {
    let failing = vec![(key, failures)];
    Behavior {
        failing,
        ..Behavior::default()
    }
}

fn roles_start_in_order_after_their_bootstrap() {
    let (results, output) = run_layered(failing("roles.store.bootstrap", 1), IDLE);
    assert_exit(&output, 0);
    let mut steps = results.journal(&["started", "ran"]);
    steps
        .iter_mut()
        .for_each(|step| step.truncate(step.find(" as pid").unwrap_or(step.len())));
    insta::assert_snapshot!(steps.join("\n"));
}

fn failing_bootstrap_gets_no_verdict() {
    let (results, output) = run_layered(failing("roles.store.bootstrap", usize::MAX), IDLE);
    assert_error(&output, 70, &["roles.store.bootstrap"]);
    assert_eq!(results.journal(&["started"]).len(), 2);
}

fn group_restarts_after_its_recovery_step() {
    let plan = format!("time = '2s'\n{}", only("kill all of store"));
    let (results, output) = run_layered(Behavior::default(), &plan);
    results.assert_no_violation(&output);
    let steps = results.journal(&["started", "recover"]);
    let is_recovery = Vec::from_iter(steps[3..].iter().map(|step| step.contains("recover")));
    assert_eq!(is_recovery, [true, true, false, false], "{steps:?}");
}

fn failing_custom_fault_is_an_error_of_the_description() {
    let plan = format!("time = '2s'\n{}", only("freeze n2"));
    let (results, output) = run_layered(Behavior::default(), &plan);
    results.assert_no_violation(&output);
    let steps = ["inject", "confirm", "heal"].map(|step| format!("n2 ran faults.freeze.{step}"));
    assert_eq!(results.journal(&["freeze"])[..3], steps);
    let (_, output) = run_layered(failing("faults.freeze.heal", usize::MAX), &plan);
    assert_error(&output, 70, &["faults.freeze.heal"]);
}

fn log_pattern_stops_the_run() {
    let plan = "nemesis = 'none'\ntime = '10m'\nstop_on_violation = true";
    let (results, output) = run_layered(Behavior::default(), plan);
    assert_exit(&output, 1);
    results.assert_validity("assertions", "invalid");
    assert!(results.main_ms() < 10_000);
}

fn silent_group_violates_progress() {
    let (results, output) = run_layered(crashes(1, &[3]), IDLE);
    assert_exit(&output, 3);
    let groups = results.finding("groups");
    assert_eq!(groups["anomalies"][0]["nodes"], json!(["n3"]), "{groups:#}");
}

fn silent_node_violates_progress_although_its_clients_are_served() {
    let results = Results::new();
    let plan = results.plan(&format!(
        "nodes = 3\nrate = 20\nrecovery_bound = '2s'\n{IDLE}"
    ));
    let behavior = Behavior {
        hangs_unnoticed: Some((3, Duration::from_secs(2))),
        ..Behavior::default()
    };

    assert_exit(&results.simulate_with(behavior, &[&plan]), 3);
    assert_eq!(results.finding("recovery")["validity"], "valid");
    let groups = results.finding("groups");
    assert_eq!(groups["anomalies"][0]["nodes"], json!(["n3"]), "{groups:#}");
}

/// Simulates a kill of n2, which restarts within two seconds, with `pattern` in `logs.restart`.
fn run_with_restarts(pattern: &str, behavior: Behavior) -> (Results, Output) {
    let results = Results::new();
    let target = results.described(&format!("[logs]\nrestart = ['{pattern}']"));
    let settings = "nodes = 3\nrate = 40\ntime = '6s'\nrecovery_bound = '3s'";
    let plan = results.plan(&format!("{settings}\n{}", only("kill n2")));
    let output = results.simulate_with(behavior, &[&plan, "--target", &target]);
    (results, output)
}

fn node_that_requests_a_restart_has_not_crashed() {
    let (results, output) = run_with_restarts("is not there", crashes(4, &[2, 3]));
    assert_exit(&output, 0);
    assert_eq!(results.journal(&["started"]).len(), 6);
    assert_exit(&run_with_restarts("is corrupt", crashes(4, &[2])).1, 3);
}

fn restart_request_of_an_earlier_process_excuses_nothing() {
    let first_start = "^started as pid 10[1-3]$";
    assert_exit(&run_with_restarts(first_start, crashes(4, &[3])).1, 0);
    assert_exit(&run_with_restarts(first_start, crashes(4, &[2])).1, 3);
}

fn restart_request_excuses_no_failure_to_start() {
    let mut slow_start = crashes(1, &[2]);
    slow_start.start_time = Duration::from_secs(2);
    let (_results, output) = run_with_restarts("is not there", slow_start);
    assert_exit(&output, 70);
    let behavior = Behavior::with(NO_RESTART);
    let (results, output) = run_with_restarts("is not there", behavior);
    assert_exit(&output, 3);
    assert_eq!(results.finding("recovery")["validity"], "invalid");
}
