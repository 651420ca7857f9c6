//! The outcomes of stops, crash loops, startup kills, CPU throttling and memory limits.

use ordeal_nemesis::fault::PacketEffect;

use super::*;

#[test]
fn graceful_exit_and_restart_confirm_a_stop() {
    for fault in ["0+20 stop leader", "0+20 restart n2"] {
        let fixture = Fixture::default();
        let records = fixture.run(&[fault]);
        let processes = matched!(proof(&records[0]), Proof::Stopped { processes } => processes);
        assert!(processes[0].node == Node(2) && processes[0].successor.is_some());
        assert_eq!(fixture.steps_of(1), LIFECYCLE);
        assert!(fixture.all_run() && records[0].healed);
    }
}

#[test]
fn unconfirmed_fault_reports_why_and_is_healed() {
    let mut lines = Vec::new();
    let mut check = |fault: &str, status, prepare: fn(&mut FakeProcesses, &Fixture)| {
        let (mut processes, mut fixture) = (FakeProcesses::default(), Fixture::default());
        prepare(&mut processes, &fixture);
        fixture.processes = Arc::new(processes);
        let record = fixture.run(&[&format!("0+30 {fault}")]).remove(0);
        assert_status(&record, status);
        assert!(record.healed && fixture.all_run(), "{record:?}");
        lines.push(format!("{fault} => {}", why(&record)));
    };
    // A node that never serves again is worse than no effect.
    for fault in ["kill n1", "crash-loop n1: 4"] {
        check(fault, "indeterminate", |_, it| {
            it.observer.serving.store(false, Relaxed);
        });
    }
    check("stop n1 n3", "indeterminate", |it, _| {
        it.ignores_sigterm = true;
    });
    check("pause n1", "indeterminate", |it, _| {
        it.unpausable = Some(Node(1));
    });
    check("slow-cpu n1: 20%", "no effect", |it, _| {
        it.stops_and_goes = false;
    });
    check(
        "packets n1: delay 50ms, reorder 10%",
        "no effect",
        |_, it| {
            *it.network.unhit.lock().unwrap() = Some(PacketEffect::Reorder);
        },
    );
    // The observer reports every process as serving, so no kill lands during startup.
    check("kill-starting n1: 1ms", "no effect", |_, _| {});
    check("memory n1: 100mb", "no effect", |_, _| {});
    insta::assert_snapshot!(lines.join("\n"));
}

#[test]
fn crash_loop_kills_repeatedly_then_recovers() {
    let fixture = Fixture::default();
    let records = fixture.run(&["0+* crash-loop n1 n2: 4"]);
    let nodes = matched!(proof(&records[0]), Proof::CrashLooped { nodes } => nodes);
    for node in nodes {
        assert!(node.pids.len() == 4 && node.successor.is_some());
    }
    assert_eq!(fixture.steps_of(1), LIFECYCLE);
    assert!(fixture.all_run());
}

#[test]
fn observed_stop_or_reached_limit_confirms_the_fault() {
    for fault in ["0+20 slow-cpu leader: 20%", "0+20 memory n1: 1mb"] {
        let record = Fixture::default().run(&[fault]).remove(0);
        assert!(record.effect.is_installed() && record.healed, "{record:?}");
    }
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
    let processes = matched!(proof(&record), Proof::Starved { processes } => processes);
    assert_eq!(processes[0].ended.as_deref(), Some("signal: 6 (SIGABRT)"));
    assert!(fixture.all_run() && record.healed);
    for (status, last_line) in [
        ("signal: 11 (SIGSEGV)", out_of_memory),
        ("signal: 9 (SIGKILL)", out_of_memory),
        ("exit status: 101", "entry 9 is not there"),
    ] {
        let (record, fixture) = limited(status, last_line);
        assert!(matches!(record.effect, Effect::NoEffect(_)), "{record:?}");
        // A node that exited for another reason is not restarted.
        let exit = matched!(fixture.processes.state(Node(1)), State::Died(exit) => exit);
        assert!(!record.explains(&exit), "{record:?}");
    }
}
