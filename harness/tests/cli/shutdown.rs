//! Tests that a run leaves no processes or system state behind, however it ends.

use crate::leaks::{Machine, processes_of};
use crate::{Results, prerequisite, stderr};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::fs;
use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

tests! {
    sigkill_cleans_up_within_a_second: Cluster(5),
    signal_stops_gracefully_with_its_exit_code: Cluster(5),
    interrupt_during_startup_is_not_a_harness_failure: Cluster(5),
    ctrl_c_ends_a_shell_loop: Cluster(5),
}

/// Starts a run and waits until a fault is active, so that all of its resources exist.
fn run_with_a_fault_installed(results: &Results) -> Child {
    let mut child = results
        .command(&["--time", "60s", "--seed", "4"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let start = Instant::now();
    loop {
        let faults = fs::read_to_string(results.latest("faults.jsonl")).unwrap_or_default();
        if faults.contains("\"installed\"") {
            return child;
        }
        let status = child.try_wait().unwrap();
        assert!(
            status.is_none(),
            "the run exited before the first fault: {status:?}"
        );
        assert!(
            start.elapsed() < Duration::from_secs(30),
            "no fault was installed in 30 s"
        );
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn signal(pid: u32, signal: Signal) {
    kill(Pid::from_raw(i32::try_from(pid).unwrap()), signal).unwrap();
}

/// Returns the child processes of `pid`.
fn children(pid: u32) -> Vec<u32> {
    let path = format!("/proc/{pid}/task/{pid}/children");
    let text = fs::read_to_string(path).unwrap_or_default();
    text.split_whitespace()
        .map(|child| child.parse().unwrap())
        .collect()
}

fn sigkill_cleans_up_within_a_second() {
    // Kill, in turn, the process that the user started, the sandbox's init, and the harness.
    for generation in 0..3 {
        let (results, before) = (Results::new(), Machine::snapshot());
        let mut child = run_with_a_fault_installed(&results);
        let processes = processes_of(results.path());
        assert!(
            processes.len() >= 8,
            "expected three ordeal processes and five nodes: {processes:?}"
        );
        let mut victim = child.id();
        for _ in 0..generation {
            victim = *children(victim)
                .first()
                .expect("the outer process is the parent of init, and init of the harness");
        }
        signal(victim, Signal::SIGKILL);
        let killed = Instant::now();
        let status = child.wait().unwrap();
        assert!(!status.success(), "a killed run must not exit with 0");
        let timeout = Duration::from_secs(1).saturating_sub(killed.elapsed());
        before.assert_clean(results.path(), &processes, timeout);
        assert!(results.latest("plan.toml").exists() && results.latest("history.jsonl").exists());
    }
}

fn signal_stops_gracefully_with_its_exit_code() {
    for (stop_signal, code) in [(Signal::SIGINT, 130), (Signal::SIGTERM, 143)] {
        assert_graceful_shutdown(stop_signal, code);
    }
}

fn assert_graceful_shutdown(stop_signal: Signal, code: i32) {
    let (results, before) = (Results::new(), Machine::snapshot());
    let mut child = run_with_a_fault_installed(&results);
    let processes = processes_of(results.path());
    signal(child.id(), stop_signal);
    let start = Instant::now();
    let status = child.wait().unwrap();
    assert!(
        start.elapsed() < Duration::from_secs(25),
        "shutdown took {:?}",
        start.elapsed()
    );
    let mut printed = String::new();
    child
        .stdout
        .take()
        .unwrap()
        .read_to_string(&mut printed)
        .unwrap();
    // The run found no violation, so the signal determines the exit code.
    assert_eq!(status.code(), Some(code), "{status}: {printed}");
    assert!(printed.contains(&code.to_string()), "{printed}");
    let verdict = results.verdict();
    assert_eq!(verdict["signal"], stop_signal as i32, "{verdict:#}");
    assert!(verdict["interrupted"].is_string(), "{verdict:#}");
    assert!(results.latest("report.html").exists());
    before.assert_clean(results.path(), &processes, Duration::from_secs(1));
}

/// Creates a node executable that never serves requests.
fn sleeper(results: &Results) -> PathBuf {
    let program = results.path().join("sleeper");
    fs::write(&program, "#!/bin/sh\necho asleep\nexec sleep 120\n").unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
    program
}

fn interrupt_during_startup_is_not_a_harness_failure() {
    for keep_data in [false, true] {
        let (results, before) = (Results::new(), Machine::snapshot());
        let program = sleeper(&results);
        let mut command = results.command(&["--nodes", "3"]);
        command.arg("--node-binary").arg(program);
        if keep_data {
            command.arg("--keep-data");
        }
        let child = command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let child = child.spawn().unwrap();
        let start = Instant::now();
        let log = || fs::read_to_string(results.latest("nodes/n3/log.txt")).unwrap_or_default();
        while !log().contains("asleep") {
            assert!(
                start.elapsed() < Duration::from_secs(15),
                "no node was started"
            );
            std::thread::sleep(Duration::from_millis(20));
        }
        let processes = processes_of(results.path());
        signal(child.id(), Signal::SIGINT);
        let output = child.wait_with_output().unwrap();
        let printed = stderr(&output);
        assert_eq!(output.status.code(), Some(130), "{printed}");
        // The run's header comes first. The last two lines report the interruption.
        let lines: Vec<&str> = printed.lines().collect();
        let last_lines = lines[lines.len() - 2..].join("\n");
        insta::allow_duplicates!(insta::assert_snapshot!(last_lines));
        assert!(!results.latest("verdict.json").exists());
        before.assert_clean(results.path(), &processes, Duration::from_secs(1));
        let data = results.latest("nodes/n1/data");
        assert_eq!(data.exists(), keep_data, "{printed}");
    }
}

/// On a terminal, Ctrl-C also reaches the shell. The shell leaves its loop only if the child was
/// killed by SIGINT.
fn ctrl_c_ends_a_shell_loop() {
    let results = Results::new();
    let program = sleeper(&results);
    // `script` runs the loop on a pseudo-terminal and forwards its own stdin to it.
    let line = format!(
        "for seed in 1 2 3; do {} run --nodes 3 --node-binary {} --results {} --seed $seed; \
         echo \"seed $seed ended with $?\"; done; echo the loop went on",
        env!("CARGO_BIN_EXE_ordeal"),
        program.display(),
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
    let start = Instant::now();
    let log = || fs::read_to_string(results.latest("nodes/n3/log.txt")).unwrap_or_default();
    while !log().contains("asleep") {
        let elapsed = start.elapsed();
        assert!(elapsed < Duration::from_secs(15), "no node was started");
        std::thread::sleep(Duration::from_millis(20));
    }
    let mut keys = script.stdin.take().unwrap();
    keys.write_all(b"\x03").unwrap();
    let mut printed = String::new();
    let mut screen = script.stdout.take().unwrap();
    screen.read_to_string(&mut printed).unwrap();
    drop(keys);
    script.wait().unwrap();
    let runs = fs::read_dir(results.path().join("runs")).unwrap();
    let runs = runs.filter(|run| run.as_ref().unwrap().file_name() != "latest");
    assert_eq!(runs.count(), 1, "{printed}");
    // The harness removes the node data if it handled the signal.
    assert!(!results.latest("nodes/n1/data").exists(), "{printed}");
    assert!(!printed.contains("the loop went on"), "{printed}");
}
