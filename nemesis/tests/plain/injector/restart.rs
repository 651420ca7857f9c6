//! The outcomes of stops, crash loops, startup kills, CPU throttling and memory limits.

use super::*;

#[test]
fn graceful_exit_and_restart_confirm_a_stop() {
    for fault in ["0+20 stop leader", "0+20 restart n2"] {
        let fixture = Fixture::default();
        let records = fixture.run(&[fault]);
        let Effect::Installed(Proof::Stopped { processes }) = &records[0].effect else {
            panic!("{records:?}")
        };
        assert!(processes[0].node == Node(2) && processes[0].successor.is_some());
        assert_eq!(fixture.steps_of(1), LIFECYCLE);
        assert!(fixture.all_run() && records[0].healed);
    }
}

#[test]
fn unclean_exit_is_indeterminate_and_restarted() {
    let fixture = Fixture::with_processes(FakeProcesses {
        ignores_sigterm: true,
        ..FakeProcesses::default()
    });
    let records = fixture.run(&["0+20 stop n1 n3"]);
    insta::assert_snapshot!(why(&records[0]));
    assert!(matches!(records[0].effect, Effect::Indeterminate(_)));
    assert!(fixture.all_run() && records[0].healed);
}

#[test]
fn crash_loop_kills_repeatedly_then_recovers() {
    let fixture = Fixture::default();
    let records = fixture.run(&["0+* crash-loop n1 n2: 4"]);
    let Effect::Installed(Proof::CrashLooped { nodes }) = &records[0].effect else {
        panic!("{records:?}")
    };
    for node in nodes {
        assert!(node.pids.len() == 4 && node.successor.is_some());
    }
    assert_eq!(fixture.steps_of(1), LIFECYCLE);
    assert!(fixture.all_run());
}

#[test]
fn crash_loop_without_recovery_is_indeterminate() {
    let fixture = Fixture::default();
    fixture.observer.serving.store(false, Relaxed);
    let records = fixture.run(&["0+30 crash-loop n1: 4"]);
    // The node is killed once and never serves again, which is worse than no effect.
    assert_status(&records[0], "indeterminate");
    insta::assert_snapshot!(why(&records[0]));
    assert!(fixture.all_run() && records[0].healed);
}

#[test]
fn kill_after_startup_has_no_effect() {
    // The observer reports every process as serving, so no kill lands during startup.
    let fixture = Fixture::default();
    let records = fixture.run(&["0+30 kill-starting n1: 1ms"]);
    insta::assert_snapshot!(why(&records[0]));
    assert!(matches!(records[0].effect, Effect::NoEffect(_)));
    assert!(fixture.all_run() && records[0].healed);
}

#[test]
fn throttle_without_observed_stop_has_no_effect() {
    let fixture = Fixture::with_processes(FakeProcesses {
        stops_and_goes: false,
        ..FakeProcesses::default()
    });
    let records = fixture.run(&["0+20 slow-cpu n1: 20%"]);
    assert!(matches!(records[0].effect, Effect::NoEffect(_)));
    insta::assert_snapshot!(why(&records[0]));
    let records = Fixture::default().run(&["0+20 slow-cpu leader: 20%"]);
    assert_status(&records[0], "installed");
    assert!(records[0].healed);
}

#[test]
fn memory_limit_must_be_reached_and_lifted() {
    let met = Fixture::default().run(&["0+20 memory n1: 1mb"]);
    assert!(met[0].effect.is_installed() && met[0].healed, "{met:?}");
    let unhit = Fixture::default().run(&["0+20 memory n1: 100mb"]);
    assert!(matches!(unhit[0].effect, Effect::NoEffect(_)), "{unhit:?}");
    let stuck = Fixture::failing("allow_memory").run(&["0+20 memory n1: 1mb"]);
    assert!(why(&stuck[0]).contains(BROKEN), "{stuck:?}");
    assert!(!stuck[0].healed);
}

#[test]
fn only_out_of_memory_exit_confirms_limit() {
    let limited = |status, last_line| {
        let fixture = Fixture::with_processes(FakeProcesses {
            exits_when_limited: Some((status, last_line)),
            ..FakeProcesses::default()
        });
        let records = fixture.run(&["0+20 memory n1: 2mb"]);
        (records[0].clone(), fixture)
    };
    let out_of_memory = "memory allocation of 64 bytes failed";
    let (record, fixture) = limited("signal: 6 (SIGABRT)", out_of_memory);
    let Effect::Installed(Proof::Starved { processes }) = &record.effect else {
        panic!("{record:?}")
    };
    assert_eq!(processes[0].ended.as_deref(), Some("signal: 6 (SIGABRT)"));
    assert!(fixture.all_run() && record.healed);
    for (status, last_line) in [
        ("signal: 11 (SIGSEGV)", out_of_memory),
        ("signal: 9 (SIGKILL)", out_of_memory),
        ("exit status: 101", "entry 9 is not there"),
    ] {
        let (record, fixture) = limited(status, last_line);
        assert!(matches!(record.effect, Effect::NoEffect(_)), "{record:?}");
        let State::Died(exit) = fixture.processes.state(Node(1)) else {
            panic!("a node that exited for another reason was restarted: {record:?}")
        };
        assert!(!record.explains(&exit), "{record:?}");
    }
}
