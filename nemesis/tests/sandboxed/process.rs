//! Tests starting and signaling node processes, and verifies each effect independently through
//! `/proc`.

mod tree;

use std::{
    collections::BTreeSet,
    fs,
    io::ErrorKind,
    net::TcpListener,
    sync::mpsc,
    time::{Duration, Instant},
};

use nix::sys::signal::{SigSet, SigmaskHow, Signal};
use ordeal_nemesis::process::internal::Irregularity;
use ordeal_nemesis::{
    Node,
    process::{Lifecycle, NodeCommand, ProcessError, SpawnOptions, State},
    sandbox::Sandbox,
};
use tree::*;

use crate::{
    cases,
    runner::Case,
    support::{
        self, N1, TIMEOUT, case, exists, matched, node_command, single::Single, thread_states,
    },
};

pub(crate) fn cases() -> Vec<Case> {
    cases![
        Inside kill_reaps_and_restart_gets_a_new_pid,
        Inside pause_and_resume_affect_every_thread,
        Inside stop_allows_a_graceful_exit,
        Inside stop_kills_a_process_that_ignores_sigterm,
        Inside unexpected_exit_is_reported_with_its_panic,
        Inside crash_during_stop_is_an_unexpected_exit,
        Inside kill_during_the_report_of_a_crash_does_not_hide_it,
        Inside kill_after_a_survived_report_is_expected,
        Inside kill_of_a_silent_survivor_is_expected,
        Inside irregular_stops_are_recorded,
        Inside pause_does_not_count_as_surviving_a_report,
        Inside faults_reach_detached_descendants,
        Inside faults_work_after_the_main_thread_exits,
        Inside wrapped_server_gets_exactly_one_sigterm,
        Inside wrapped_server_that_ignores_sigterm_is_killed,
        Inside kill_prevents_a_supervisor_from_respawning,
        Inside kill_does_not_wake_the_children,
        Inside daemon_keeps_the_node_alive,
        Inside crash_of_a_daemon_during_a_stop_is_reported,
        Inside kill_just_after_daemonizing_is_expected,
        Inside children_of_a_failed_root_are_killed,
        Inside memory_limit_reaches_a_wrapped_server,
        Inside restarted_server_keeps_its_memory_limit,
        Inside allocation_failure_before_a_long_dump_explains_the_exit,
        Inside allocation_failure_of_a_respawned_server_is_reported,
        Inside clock_skew_reaches_every_process,
        Inside clock_skew_works_with_the_seccomp_disk_backend,
        Inside process_inherits_no_signals_or_descriptors,
        Inside start_error_names_the_missing_file,
        Inside operations_in_the_wrong_state_are_rejected,
        Inside dropping_the_processes_kills_them,
        Program sleeps,
        Program has_threads,
        Program ignores_sigterm,
        Program panics,
        Program aborts_on_sigterm,
        Program reports_a_crash_slowly,
        Program survives_the_crash_of_a_child,
        Program works,
        Program loses_its_main_thread,
        Program counts_sigterms,
        Program listens,
        Program allocates,
        Program supervises,
        Program prints_the_time,
        Program prints_its_environment,
    ]
}

// ---------------------------------------------------------------- programs

fn sleeps(_: &[String]) {
    println!("ready");
    loop {
        std::thread::park();
    }
}

fn has_threads(args: &[String]) {
    for _ in 0..4 {
        std::thread::spawn(|| sleeps(&[]));
    }
    sleeps(args);
}

/// Waits for SIGTERM, then runs `then`.
fn on_sigterm(then: impl FnOnce()) {
    let term: SigSet = [Signal::SIGTERM].into_iter().collect();
    term.thread_swap_mask(SigmaskHow::SIG_BLOCK).unwrap();
    println!("ready");
    term.wait().unwrap();
    then();
}

fn ignores_sigterm(args: &[String]) {
    on_sigterm(|| sleeps(&[]));
    sleeps(args);
}

fn aborts_on_sigterm(_: &[String]) {
    on_sigterm(|| std::process::abort());
}

fn panics(_: &[String]) {
    println!("about to fail");
    panic!("the log is corrupt");
}

/// The beginning of the report of a panic in Go.
const GO_PANIC: &str =
    "panic: the log is corrupt\n\ngoroutine 1 [running]:\nmain.apply()\n\t./main.go:7";

fn reports_a_crash_slowly(_: &[String]) {
    println!("ready\n{GO_PANIC}");
    loop {
        std::thread::sleep(Duration::from_millis(20));
        println!("main.run()\n\t./main.go:9");
    }
}

fn survives_the_crash_of_a_child(args: &[String]) {
    println!("{GO_PANIC}");
    sleeps(args);
}

fn works(_: &[String]) {
    println!("worker {}", std::process::id());
    loop {
        std::hint::spin_loop();
    }
}

fn prints_its_environment(args: &[String]) {
    println!("args {args:?}");
    println!("env {:?}", std::env::var("ORDEAL_TEST").unwrap());
    println!("cwd {}", std::env::current_dir().unwrap().display());
    let mask = SigSet::thread_get_mask().unwrap();
    println!("mask {:?}", Vec::from_iter(&mask));
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let (_, ignored) = status.split_once("SigIgn:\t").unwrap();
    let ignored = u64::from_str_radix(ignored.lines().next().unwrap(), 16).unwrap();
    // Signals 32 and 33 are reserved by the C library and cannot be changed.
    let known = (1..=64).filter(|number| !(32..=33).contains(number));
    let ignored: Vec<u32> = known
        .filter(|number| ignored >> (number - 1) & 1 == 1)
        .collect();
    println!("ignored {ignored:?}");
    let listener = TcpListener::bind("10.77.0.1:7000").unwrap();
    println!("bound {}", listener.local_addr().unwrap());
    sleeps(&[]);
}

// ---------------------------------------------------------------- tests

fn kill_reaps_and_restart_gets_a_new_pid(sandbox: &Sandbox) {
    let node = Single::new(sandbox, &case("sleeps"));
    let mut pid = node.start();
    for is_paused in [false, true] {
        assert!(exists(pid));
        if is_paused {
            node.processes.pause(N1).unwrap();
        }
        assert_eq!(node.processes.kill(N1).unwrap().pid, pid);
        assert!(!exists(pid), "the process was reaped");
        assert_eq!(node.processes.state(N1), State::Ended { pid });
        let before = std::mem::replace(&mut pid, node.start());
        assert_ne!(pid, before);
        assert_eq!(node.processes.state(N1), State::Running { pid });
    }
    assert_eq!(node.log(), "ready\n".repeat(3), "the log is appended to");
    node.assert_no_deaths();
}

fn pause_and_resume_affect_every_thread(sandbox: &Sandbox) {
    let node = Single::new(sandbox, &case("has_threads"));
    let pid = node.start();
    support::eventually("five threads", || thread_states(pid).len() == 5);
    for _ in 0..20 {
        let paused = node.processes.pause(N1).unwrap();
        assert_eq!((paused.pid, paused.threads), (pid, 5));
        assert_eq!(thread_states(pid), "TTTTT");
        assert_eq!(node.processes.state(N1), State::Paused { pid });
        assert_eq!(node.processes.resume(N1).unwrap(), pid);
        assert!(!thread_states(pid).contains('T'));
        assert_eq!(node.processes.state(N1), State::Running { pid });
    }
    node.assert_no_deaths();
}

fn stop_allows_a_graceful_exit(sandbox: &Sandbox) {
    let node = Single::new(sandbox, &case("counts_sigterms"));
    node.start();
    node.processes.pause(N1).unwrap();
    let status = node.processes.stop(N1, TIMEOUT).unwrap();
    assert!(status.success(), "{status}");
    assert!(node.log().contains("goodbye\n"));
    node.assert_no_deaths();
}

fn stop_kills_a_process_that_ignores_sigterm(sandbox: &Sandbox) {
    let node = Single::new(sandbox, &case("ignores_sigterm"));
    let pid = node.start();
    let (began, timeout) = (Instant::now(), Duration::from_millis(100));
    let status = node.processes.stop(N1, timeout).unwrap();
    assert_eq!(status.to_string(), "signal: 9 (SIGKILL)");
    assert!(began.elapsed() >= timeout, "SIGKILL follows the timeout");
    assert!(!exists(pid));
    node.assert_no_deaths();
}

fn unexpected_exit_is_reported_with_its_panic(sandbox: &Sandbox) {
    let node = Single::new(sandbox, &case("panics"));
    let pid = node.processes.start(N1).unwrap();
    let exit = node.await_exit();
    assert_eq!((exit.node, exit.pid), (N1, pid));
    assert_eq!(exit.status, "exit status: 101");
    let tail = exit.log_tail.join("\n");
    assert!(
        tail.starts_with("about to fail") && tail.contains("the log is corrupt"),
        "{tail}"
    );
    let panic = exit.panic.as_deref().unwrap();
    assert!(
        panic.contains(" panicked at ") && panic.contains(": the log is corrupt"),
        "{panic}"
    );
    assert_eq!(exit.exit_message(), Some(panic));
    assert_eq!(node.processes.state(N1), State::Died(exit));
}

fn crash_during_stop_is_an_unexpected_exit(sandbox: &Sandbox) {
    let node = Single::new(sandbox, &case("aborts_on_sigterm"));
    node.start();
    let error = node.processes.stop(N1, TIMEOUT).unwrap_err();
    matched!(error, ProcessError::State { node: N1, .. });
    let status = node.await_exit().status;
    assert!(status.starts_with("signal: 6 (SIGABRT)"), "{status}");
}

fn kill_during_the_report_of_a_crash_does_not_hide_it(sandbox: &Sandbox) {
    let node = Single::new(sandbox, &case("reports_a_crash_slowly"));
    node.start();
    node.await_count("main.go:7", 1);
    let error = node.processes.kill(N1).unwrap_err();
    matched!(error, ProcessError::State { node: N1, .. });

    let exit = node.await_exit();
    assert_eq!(
        exit.status,
        "signal: 9 (SIGKILL), while it reported a crash"
    );
    let message = exit.exit_message();
    assert_eq!(message, Some("panic: the log is corrupt [in main.apply]"));
    // A disk fault excuses this exit, as it would if the process had finished its report.
    assert!(exit.is_self_terminated());
}

fn kill_after_a_survived_report_is_expected(sandbox: &Sandbox) {
    let node = Single::new(sandbox, &case("survives_the_crash_of_a_child"));
    node.start();
    node.processes.kill(N1).unwrap();
    node.assert_no_deaths();
}

fn kill_of_a_silent_survivor_is_expected(sandbox: &Sandbox) {
    let text = format!("echo ready; (echo '{GO_PANIC}' >&2; exit 2); exec sleep 600");
    let node = Single::new(sandbox, &script(&text));
    node.start();
    node.await_count("main.go:7", 1);

    std::thread::sleep(Duration::from_millis(1100));
    node.processes.kill(N1).unwrap();
    node.assert_no_deaths();

    let [exit] = &node.processes.irregular_exits()[..] else {
        panic!("the report was not recorded");
    };
    assert_eq!(exit.irregularity, Irregularity::SurvivedReport);
}

fn irregular_stops_are_recorded(sandbox: &Sandbox) {
    let server = |line: String| {
        format!("trap 'echo {line}; exit 0' TERM; echo ready; while :; do sleep 0.1; done")
    };
    let detached = "setsid sh -c 'sleep 0.2; echo ready; exec sleep 600' &".to_owned();
    for (text, expected) in [
        (server("bye".to_owned()), None),
        (
            server(Irregularity::stop_code_line(3)),
            Some(Irregularity::DeclaredStopCode),
        ),
        (
            server(Irregularity::sidecar_line("proxy", 1)),
            Some(Irregularity::StoppedSidecar),
        ),
        (detached, Some(Irregularity::DetachedServer)),
    ] {
        let node = Single::new(sandbox, &script(&text));
        node.start();
        node.processes.stop(N1, Duration::from_secs(30)).unwrap();
        node.assert_no_deaths();

        let exits = node.processes.irregular_exits();
        assert_eq!(
            exits.first().map(|exit| exit.irregularity),
            expected,
            "{text}"
        );
    }
}

fn pause_does_not_count_as_surviving_a_report(sandbox: &Sandbox) {
    let node = Single::new(sandbox, &case("reports_a_crash_slowly"));
    node.start();
    node.await_count("main.go:7", 1);
    node.processes.pause(N1).unwrap();

    std::thread::sleep(Duration::from_millis(1100));
    node.processes.kill(N1).unwrap_err();
    let status = node.await_exit().status;
    assert!(status.ends_with("while it reported a crash"), "{status}");
}

fn faults_reach_detached_descendants(sandbox: &Sandbox) {
    // An ordinary child, one in its own session, and a grandchild whose parent has exited.
    let text = r#"$NODE works & setsid $NODE works & setsid sh -c "$NODE works & true"
        exec $NODE sleeps"#;
    let node = Single::new(sandbox, &script(text));
    let first = node.start();
    node.await_count("worker ", 3);
    let workers = node.logged("worker ");
    let all_states = || [first, workers[0], workers[1], workers[2]].map(thread_states);
    let paused = node.processes.pause(N1).unwrap();
    assert_eq!(all_states(), ["T"; 4]);
    assert_eq!((paused.pid, paused.processes), (first, 4));
    assert_eq!(paused.threads, 4);
    node.processes.resume(N1).unwrap();
    assert!(!all_states().concat().contains('T'), "all processes resume");
    node.processes.slow(N1, 20).unwrap();
    support::eventually("all processes are stopped periodically", || {
        all_states() == ["T"; 4]
    });
    support::eventually("stops are counted", || {
        let slowed = node.processes.slowed(N1);
        slowed.is_some_and(|slowed| slowed.stops > 2 && slowed.cpu_us > 0)
    });
    let slowed = node.processes.hasten(N1).unwrap();
    assert!(
        slowed.cpu_us > 0,
        "the workers' CPU time is counted: {slowed:?}"
    );
    assert!(!all_states().concat().contains('T'), "all processes resume");
    node.processes.pause(N1).unwrap();
    node.processes.kill(N1).unwrap();
    for pid in workers {
        support::eventually("the workers are gone too", || !exists(pid));
    }
    node.assert_no_deaths();
}

fn process_inherits_no_signals_or_descriptors(sandbox: &Sandbox) {
    // The node must not inherit the harness's blocked or ignored signals.
    SigSet::all().thread_block().unwrap();
    // Like a descriptor that the harness itself has inherited, this one stays open across exec.
    let _inherited = rustix::event::eventfd(0, rustix::event::EventfdFlags::empty()).unwrap();
    let mut command = case("prints_its_environment");
    let node = Single::new(sandbox, command.arg("--flag=1 2").env("ORDEAL_TEST", "yes"));
    let pid = node.start();
    let output = node.log();
    let cwd = format!("cwd {}", node.directory.path().display());
    for line in [
        "args [\"--flag=1 2\"]",
        "env \"yes\"",
        cwd.as_str(),
        "mask []",
        // Rust's runtime ignores SIGPIPE itself.
        "ignored [13]",
        "bound 10.77.0.1:7000",
    ] {
        assert!(
            output.lines().any(|other| other == line),
            "no `{line}` in:\n{output}"
        );
    }
    // The node must not inherit the harness's namespaces, devices, pidfds or epoll descriptors.
    for entry in fs::read_dir(format!("/proc/{pid}/fd")).unwrap() {
        let target = fs::read_link(entry.unwrap().path()).unwrap();
        let target = target.to_string_lossy();
        for prefix in ["net:[", "/dev/net/tun", "anon_inode:"] {
            assert!(!target.starts_with(prefix), "the node holds {target}");
        }
    }
}

fn start_error_names_the_missing_file(sandbox: &Sandbox) {
    let fails = |change: fn(&mut NodeCommand)| {
        let node = Single::with(sandbox, &SpawnOptions::default(), |directory| {
            let mut command = node_command(&case("sleeps"), directory, "log");
            change(&mut command);
            command
        });
        let error = node.processes.start(N1).unwrap_err();
        assert_eq!(node.processes.state(N1), State::Absent);
        matched!(error, ProcessError::Start { node: N1, what, source }
            if source.kind() == ErrorKind::NotFound => what)
    };
    let file = fails(|command| command.program = "/no/such/program".into());
    assert!(file.contains("/no/such/program"), "{file}");
    let file = fails(|command| command.cwd = "/no/such/directory".into());
    assert!(file.contains("/no/such/directory"), "{file}");
    let file = fails(|command| command.log = "/no/such/log".into());
    assert!(file.contains("/no/such/log"), "{file}");
}

fn operations_in_the_wrong_state_are_rejected(sandbox: &Sandbox) {
    let node = Single::new(sandbox, &case("sleeps"));
    let rejected = |result: Result<(), ProcessError>| match result {
        Err(ProcessError::State { node: N1, is, .. }) => is,
        other => panic!("{other:?}"),
    };
    let kill = || rejected(node.processes.kill(N1).map(drop));
    let never_started = kill();
    let pid = node.start().to_string();
    let running = rejected(node.processes.start(N1).map(drop));
    let not_paused = rejected(node.processes.resume(N1).map(drop));
    node.processes.pause(N1).unwrap();
    let paused = rejected(node.processes.pause(N1).map(drop));
    node.processes.kill(N1).unwrap();
    let stopped = kill();
    assert!(running.contains(&pid) && stopped.contains(&pid));
    let states = BTreeSet::from([never_started, running, not_paused, paused, stopped]);
    assert_eq!(states.len(), 5, "each state has its own description");
    let unknown = node.processes.start(Node(2));
    assert!(matches!(unknown, Err(ProcessError::NoSuchNode(Node(2)))));
}

fn dropping_the_processes_kills_them(sandbox: &Sandbox) {
    let node = Single::new(sandbox, &case("sleeps"));
    let pid = node.start();
    drop(node.processes);
    assert!(!exists(pid));
    // The watcher thread drops the channel without reporting an exit.
    let last = node.exits.recv_timeout(TIMEOUT);
    assert_eq!(last, Err(mpsc::RecvTimeoutError::Disconnected));
}
