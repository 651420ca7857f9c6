//! Tests that a run leaves no processes or system state behind, however it ends.

use crate::leaks::{Machine, child_of, processes_of, send};
use crate::script::{DEADLINE, LIGHT, assert_exit, script, start_until, wait_until};
use crate::simulation::{Behavior, Incident};
use crate::{Results, has_text, prerequisite, stderr, stdout};
use nix::sys::signal::Signal;
use std::fs;
use std::io::{Read, Write};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

tests! {
    sigkill_leaves_nothing_behind: Cluster(6) => assert_sigkill_cleans_up(DEADLINE),
    sigterm_stops_gracefully_and_leaves_nothing_behind:
        Cluster(3) => assert_sigterm_stops(DEADLINE),
    interrupt_heals_the_faults_and_gives_a_verdict,
    interrupt_during_startup_is_not_a_harness_failure,
    ctrl_c_ends_a_shell_loop: Cluster(1),
    sigkill_cleans_up_within_a_second:
        Benchmark() => assert_sigkill_cleans_up(Duration::from_secs(1)),
    sigterm_ends_a_run_quickly: Benchmark() => assert_sigterm_stops(Duration::from_secs(25)),
}

/// Returns a plan whose faults last until the run is stopped.
fn endless() -> String {
    let steps = "wait = 'ok 3'\ninject = 'isolate n1'\ninject = 'pause n1'\nwait = '3m'";
    script(&format!("{LIGHT}\nnodes = 3"), steps)
}

/// Starts a run and waits until a fault is active, so that all of its resources exist.
fn run_with_a_fault_installed(results: &Results) -> Child {
    let mut run = results.command(&[&results.plan(&endless())]);
    start_until(&mut run, &results.latest("faults.jsonl"), "\"paused\"")
}

fn assert_sigkill_cleans_up(within: Duration) {
    // Kill, in turn, the process that the user started, the sandbox's init, and the harness.
    for generation in 0..3 {
        let (results, before) = (Results::new(), Machine::snapshot());
        let mut child = run_with_a_fault_installed(&results);
        let processes = processes_of(results.path());
        assert!(
            processes.len() >= 6,
            "expected three ordeal processes and three nodes: {processes:?}"
        );
        let victim = (0..generation).fold(child.id(), |parent, _| child_of(parent).unwrap());
        send(victim, Signal::SIGKILL);
        let killed = Instant::now();
        let status = child.wait().unwrap();
        assert!(!status.success(), "a killed run must not exit with 0");
        let left = within.saturating_sub(killed.elapsed());
        before.assert_clean(results.path(), &processes, left);
        assert!(results.latest("plan.toml").exists() && results.latest("history.jsonl").exists());
    }
}

fn assert_sigterm_stops(within: Duration) {
    let (results, before) = (Results::new(), Machine::snapshot());
    let child = run_with_a_fault_installed(&results);
    let processes = processes_of(results.path());
    send(child.id(), Signal::SIGTERM);
    let (start, output) = (Instant::now(), child.wait_with_output().unwrap());
    assert!(start.elapsed() < within, "{:?}", start.elapsed());
    assert_interrupted(&results, &output, Signal::SIGTERM);
    before.assert_clean(results.path(), &processes, DEADLINE);
}

/// Returns the behavior of a cluster whose harness receives SIGINT after `seconds`.
fn interrupted_after(seconds: u64) -> Behavior {
    let incidents = vec![(Duration::from_secs(seconds), Incident::Signal(2))];
    Behavior {
        incidents,
        ..Behavior::default()
    }
}

fn interrupt_heals_the_faults_and_gives_a_verdict() {
    let results = Results::new();
    let output = results.simulate_plan(interrupted_after(2), &endless());
    assert_interrupted(&results, &output, Signal::SIGINT);
    results.assert_validity("progress", "valid");
    assert!(results.main_ms() < 3000);
}

fn assert_interrupted(results: &Results, output: &Output, signal: Signal) {
    // The run found no violation, so the signal determines the exit code.
    let (code, printed) = (128 + signal as i32, stdout(output));
    assert_exit(output, code);
    assert!(printed.contains(&code.to_string()), "{printed}");
    let verdict = results.verdict();
    assert_eq!(verdict["signal"], signal as i32, "{verdict:#}");
    assert!(verdict["interrupted"].is_string(), "{verdict:#}");
    assert!(results.latest("report.html").exists());
}

fn interrupt_during_startup_is_not_a_harness_failure() {
    for flags in [&[][..], &["--keep-data"]] {
        let (results, mut behavior) = (Results::new(), interrupted_after(1));
        behavior.start_time = Duration::from_secs(10);
        let output = results.simulate_with(behavior, flags);
        let printed = stderr(&output);
        assert_exit(&output, 130);
        assert!(!results.latest("verdict.json").exists());
        assert_eq!(results.journal(&["stopped"]).len(), 3);
        let data = results.latest("nodes/n1/data");
        assert_eq!(data.exists(), !flags.is_empty(), "{printed}");
    }
}

/// On a terminal, Ctrl-C also reaches the shell. The shell leaves its loop only if the child was
/// killed by SIGINT.
fn ctrl_c_ends_a_shell_loop() {
    let (results, before) = (Results::new(), Machine::snapshot());
    // This node never serves requests.
    let program = results.program("sleeper", "#!/bin/sh\necho asleep\nexec sleep 120\n");
    // `script` runs the loop on a pseudo-terminal and forwards its own stdin to it.
    let line = format!(
        "for seed in 1 2 3; do {} run --nodes 3 --nemesis none --node-binary {} --results {} \
         --seed $seed; echo \"seed $seed ended with $?\"; done; echo the loop went on",
        env!("CARGO_BIN_EXE_ordeal"),
        program,
        results.path().display(),
    );
    let script = Command::new("script")
        .args(["--quiet", "--return", "--command"])
        .arg(format!("bash -c '{line}'"))
        .arg("/dev/null")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn();
    let mut script = match script {
        Ok(script) => script,
        Err(error) => prerequisite::missing("terminal", &format!("`script`: {error}")),
    };
    let log = results.latest("nodes/n3/log.txt");
    wait_until("a node", || has_text(&log, "asleep"));
    let processes = processes_of(results.path());
    let mut keys = script.stdin.take().unwrap();
    keys.write_all(b"\x03").unwrap();
    let mut printed = String::new();
    let mut screen = script.stdout.take().unwrap();
    screen.read_to_string(&mut printed).unwrap();
    drop(keys);
    script.wait().unwrap();
    let runs = fs::read_dir(results.at("runs")).unwrap();
    let runs = runs.filter(|run| run.as_ref().unwrap().file_name() != "latest");
    assert_eq!(runs.count(), 1, "{printed}");
    // The harness removes the node data if it handled the signal.
    assert!(!results.latest("nodes/n1/data").exists(), "{printed}");
    assert!(!printed.contains("the loop went on"), "{printed}");
    let reports = printed
        .lines()
        .filter_map(|line| Some(&line[line.find("ordeal: interrupted")?..]));
    let last_lines = Vec::from_iter(reports).join("\n");
    insta::assert_snapshot!(last_lines);
    before.assert_clean(results.path(), &processes, DEADLINE);
}
