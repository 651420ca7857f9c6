//! Faults that need a node that another fault has reserved.

use super::*;

/// Returns a fixture in which `kill` blocks, and the sender that unblocks it.
fn with_blocked_kill(serving_timeout: Option<Duration>) -> (Fixture, mpsc::Sender<()>) {
    let (release, wait) = mpsc::channel();
    let processes = FakeProcesses {
        kill_waits: Some(Mutex::new(wait)),
        ..FakeProcesses::default()
    };
    let fixture = Fixture {
        processes: Arc::new(processes),
        serving_timeout,
        ..Fixture::default()
    };
    (fixture, release)
}

fn events_of(fixture: &Fixture, fault: u32) -> Vec<FaultEvent> {
    let events = fixture.events.lock().unwrap();
    let of_fault = events.iter().filter(|event| event.fault == fault);
    of_fault.cloned().collect()
}

#[test]
fn fault_waits_for_node_then_lasts_full_duration() {
    let (fixture, release) = with_blocked_kill(Some(Duration::from_secs(20)));
    let records = std::thread::scope(|scope| {
        scope.spawn(|| {
            // Wait until well after the second fault's planned end.
            std::thread::sleep(Duration::from_millis(100));
            assert!(
                events_of(&fixture, 2).is_empty(),
                "the second fault is still waiting"
            );
            release.send(()).unwrap();
        });
        fixture.run(&["0+20 kill n1", "5+20 pause n1 n2"])
    });
    assert!(
        records.iter().all(|record| record.effect.is_installed()),
        "{records:?}"
    );
    let (first, second) = (events_of(&fixture, 1), events_of(&fixture, 2));
    assert!(first.last().unwrap().time_ns <= second[0].time_ns);
    let (from, to) = records[1].window_ns.unwrap();
    assert!(to - from >= 15_000_000, "{} ns", to - from);
    assert!(fixture.all_run());
}

#[test]
fn fault_is_skipped_if_node_stays_reserved() {
    let (fixture, release) = with_blocked_kill(None);
    let records = std::thread::scope(|scope| {
        scope.spawn(|| {
            let skipped = || {
                events_of(&fixture, 2)
                    .iter()
                    .any(|event| event.what == FaultPhase::Skipped)
            };
            while !skipped() {
                std::thread::sleep(Duration::from_millis(1));
            }
            release.send(()).unwrap();
        });
        fixture.run(&["0+20 kill n1", "5+20 pause n1"])
    });
    insta::assert_snapshot!(records[1].effect);
    assert!(records[0].effect.is_installed() && fixture.all_run());
}

#[test]
fn leader_fault_waits_for_reserved_nodes() {
    let (fixture, release) = with_blocked_kill(Some(Duration::from_secs(20)));
    *fixture.observer.leader.lock().unwrap() = None;
    let records = std::thread::scope(|scope| {
        scope.spawn(|| {
            std::thread::sleep(Duration::from_millis(100));
            assert!(
                events_of(&fixture, 2).is_empty(),
                "the second fault is still waiting"
            );
            *fixture.observer.leader.lock().unwrap() = Some(Node(3));
            (0..NODES).for_each(|_| release.send(()).unwrap());
        });
        fixture.run(&["0+20 kill all", "30+20 pause leader"])
    });
    assert!(records[1].effect.is_installed(), "{records:?}");
    assert_eq!(records[1].nodes, [Node(3)]);
}

#[test]
fn partition_is_extended_while_all_nodes_are_down() {
    let (fixture, release) = with_blocked_kill(Some(Duration::from_secs(20)));
    fixture.network.quiet.store(true, Relaxed);
    let records = std::thread::scope(|scope| {
        scope.spawn(|| {
            std::thread::sleep(Duration::from_millis(100));
            assert!(
                !events_of(&fixture, 2)
                    .iter()
                    .any(|event| event.what == FaultPhase::Healing)
            );
            fixture.network.quiet.store(false, Relaxed);
            (0..NODES).for_each(|_| release.send(()).unwrap());
        });
        fixture.run(&["0+20 kill all", "5+20 halves n1 | n2 n3"])
    });
    assert!(records[1].effect.is_installed(), "{records:?}");
    assert!(fixture.all_run());
}
