//! Faults that need a node that another fault has reserved.

use super::*;

/// Returns a fixture in which `kill` blocks, and the sender that unblocks it. There is no
/// leader until the kill has begun, and then it is `next_leader`.
fn with_blocked_kill(next_leader: Option<Node>) -> (Fixture, mpsc::Sender<()>) {
    let (release, wait) = mpsc::channel();
    let processes = FakeProcesses {
        kill_waits: Some(Mutex::new(wait)),
        ..FakeProcesses::default()
    };
    let fixture = Fixture {
        processes: Arc::new(processes),
        next_leader,
        ..Fixture::patient()
    };
    *fixture.observer.leader.lock().unwrap() = None;
    (fixture, release)
}

fn events_of(fixture: &Fixture, fault: u32) -> Vec<FaultEvent> {
    let events = fixture.events.lock().unwrap();
    let of_fault = events.iter().filter(|event| event.fault == fault);
    of_fault.cloned().collect()
}

#[test]
fn fault_waits_for_node_then_lasts_full_duration() {
    let (fixture, release) = with_blocked_kill(Some(Node(3)));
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
        fixture.run(&["0+20 kill n1", "5+20 pause followers"])
    });
    assert!(
        records.iter().all(|record| record.effect.is_installed()),
        "{records:?}"
    );
    let (first, second) = (events_of(&fixture, 1), events_of(&fixture, 2));
    assert!(first.last().unwrap().time_ns <= second[0].time_ns);
    let (free, (_, to)) = (first.last().unwrap().time_ns, records[1].window_ns.unwrap());
    assert!(to - free >= 20_000_000, "{} ns", to - free);
    assert!(fixture.all_run());
}

#[test]
fn fault_is_skipped_if_node_stays_reserved() {
    let (mut fixture, release) = with_blocked_kill(Some(Node(3)));
    fixture.serving_timeout = None;
    let records = std::thread::scope(|scope| {
        scope.spawn(|| {
            eventually("the pause is skipped", || {
                fixture.has_reached(2, FaultPhase::Skipped)
            });
            release.send(()).unwrap();
        });
        fixture.run(&["0+20 kill n1", "5+20 pause followers"])
    });
    insta::assert_snapshot!(records[1].effect);
    assert!(records[0].effect.is_installed() && fixture.all_run());
}

#[test]
fn leader_fault_waits_for_reserved_nodes() {
    let (mut fixture, release) = with_blocked_kill(None);
    fixture.leader_timeout = None;
    let records = std::thread::scope(|scope| {
        scope.spawn(|| {
            // Wait until well after the timeout for a leader.
            std::thread::sleep(Duration::from_millis(400));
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
    let (fixture, release) = with_blocked_kill(Some(Node(3)));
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
        fixture.run(&["0+20 kill all", "5+20 isolate leader"])
    });
    assert!(records[1].effect.is_installed(), "{records:?}");
    assert!(fixture.all_run());
}
