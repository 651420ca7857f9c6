//! Schedules that wait for elections and for recovery.

use std::{
    sync::{
        OnceLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    thread,
    time::{Duration, Instant},
};

use ordeal_nemesis::{
    Node,
    injector::FaultPhase,
    internal::{PacedRun, Pacing},
};

use super::{Fixture, eventually, fakes::NODES};

/// Runs `faults` with both kinds of waiting, for at most `time_ms`.
fn run(
    fixture: &Fixture,
    faults: &[&str],
    time_ms: u64,
    writes: &(dyn Fn() -> u64 + Sync),
) -> PacedRun {
    let pacing = Pacing {
        awaits_elections: true,
        awaits_recovery: true,
        has_leader: true,
        time: Duration::from_millis(time_ms),
        writes,
    };
    fixture.with_injector(NODES, &fixture.backends(), faults, |injector, schedule| {
        injector.drive(|driver| driver.run(&schedule.clone().into(), &pacing))
    })
}

/// Returns the start and end of each fault that was active, in milliseconds.
fn windows(run: &PacedRun) -> Vec<(u64, u64)> {
    let windows = run.records.iter().filter_map(|record| record.window_ns);
    windows
        .map(|(from, to)| (from / 1_000_000, to / 1_000_000))
        .collect()
}

/// Returns a count of writes that grows whenever it is read.
fn steady_writes() -> impl Fn() -> u64 + Sync {
    let count = AtomicU64::new(0);
    move || count.fetch_add(1, Relaxed)
}

#[test]
fn leader_fault_lasts_until_another_node_leads() {
    let fixture = Fixture::patient();
    let faults = [
        "0+10 isolate leader",
        "20+10 isolate n1",
        "120+10 isolate n3",
    ];
    let run = thread::scope(|scope| {
        scope.spawn(|| {
            eventually("the first fault starts", || !fixture.steps_of(1).is_empty());
            thread::sleep(Duration::from_millis(100));
            fixture.set_leader(Some(Node(1)));
        });
        run(&fixture, &faults, 60_000, &steady_writes())
    });
    let windows = windows(&run);
    assert!(
        windows[0].1 >= 100 && windows[1].0 >= windows[0].1,
        "{windows:?}"
    );
    assert!(windows[2].0 >= 200, "the delay is kept: {windows:?}");
    assert!(run.unstarted.is_empty());
}

#[test]
fn election_timeout_ends_the_wait_and_late_faults_do_not_start() {
    let fixture = Fixture::default();
    let faults = ["0+10 pause leader", "20+300 isolate n1"];
    let run = run(&fixture, &faults, 500, &steady_writes());
    let windows = windows(&run);
    assert!(matches!(windows[..], [(_, 250..)]), "{windows:?}");
    assert_eq!(run.unstarted, [2]);
    assert!(fixture.all_run());
}

#[test]
fn only_a_fault_after_a_gap_waits_for_a_write() {
    let fixture = Fixture::patient();
    let faults = ["0+20 isolate n1", "10+20 isolate n3", "40+10 isolate n1"];
    // Writes begin 100 ms after the second fault, which therefore cannot wait for one.
    let (healed, steady) = (OnceLock::new(), steady_writes());
    let writes = || {
        let is_up = fixture.has_reached(2, FaultPhase::Healed)
            && healed.get_or_init(Instant::now).elapsed() >= Duration::from_millis(100);
        if is_up { steady() } else { 0 }
    };
    let windows = windows(&run(&fixture, &faults, 20_000, &writes));
    assert!(windows[2].0 >= windows[1].1 + 100, "{windows:?}");
}

#[test]
fn wait_for_recovery_is_bounded() {
    let faults = ["0+10 isolate n1", "20+10 isolate n3"];
    let windows = windows(&run(&Fixture::default(), &faults, 60_000, &|| 0));
    assert!(windows[1].0 >= windows[0].1 + 250, "{windows:?}");
}
