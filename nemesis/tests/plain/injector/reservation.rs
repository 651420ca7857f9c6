//! Faults that need a node that another fault has reserved.

use super::*;

/// Returns a fixture in which `kill` blocks, and the sender that unblocks it. There is no
/// leader until the kill has begun, and then it is `next_leader`.
fn with_blocked_kill(next_leader: Option<Node>) -> (Fixture, mpsc::Sender<()>) {
    let (Fixture { processes, .. }, release) = Fixture::with_blocked_kill();
    let fixture = Fixture {
        processes,
        next_leader,
        ..Fixture::patient()
    };
    fixture.set_leader(None);
    (fixture, release)
}

#[test]
fn fault_waits_for_node_then_lasts_full_duration() {
    let (fixture, release) = with_blocked_kill(Some(Node(3)));
    let records = fixture.run_while(&["0+20 kill n1", "5+20 pause followers"], || {
        // Wait until well after the second fault's planned end.
        std::thread::sleep(Duration::from_millis(100));
        assert!(fixture.events_of(2).is_empty(), "the pause still waits");
        release.send(()).unwrap();
    });
    records.iter().for_each(|it| assert_status(it, "installed"));
    let (first, second) = (fixture.events_of(1), fixture.events_of(2));
    assert!(first.last().unwrap().time_ns <= second[0].time_ns);
    let (free, (_, to)) = (first.last().unwrap().time_ns, records[1].window_ns.unwrap());
    assert!(to - free >= 20_000_000, "{} ns", to - free);
    assert!(fixture.all_run());
}

#[test]
fn fault_is_skipped_if_node_stays_reserved() {
    let (mut fixture, release) = with_blocked_kill(Some(Node(3)));
    fixture.serving_timeout = None;
    let records = fixture.run_while(&["0+20 kill n1", "5+20 pause followers"], || {
        eventually("the pause is skipped", || {
            fixture.has_reached(2, FaultPhase::Skipped)
        });
        release.send(()).unwrap();
    });
    insta::assert_snapshot!(records[1].effect);
    assert!(records[0].effect.is_installed() && fixture.all_run());
}

#[test]
fn leader_fault_waits_for_reserved_nodes() {
    let (mut fixture, release) = with_blocked_kill(None);
    fixture.leader_timeout = None;
    let records = fixture.run_while(&["0+20 kill all", "30+20 pause leader"], || {
        // Wait until well after the timeout for a leader.
        std::thread::sleep(Duration::from_millis(400));
        assert!(fixture.events_of(2).is_empty(), "the pause still waits");
        fixture.set_leader(Some(Node(3)));
        (0..NODES).for_each(|_| release.send(()).unwrap());
    });
    assert!(records[1].effect.is_installed(), "{records:?}");
    assert_eq!(records[1].nodes, [Node(3)]);
}

#[test]
fn partition_is_extended_while_all_nodes_are_down() {
    let (fixture, release) = with_blocked_kill(Some(Node(3)));
    fixture.network.quiet.store(true, Relaxed);
    let records = fixture.run_while(&["0+20 kill all", "5+20 isolate leader"], || {
        std::thread::sleep(Duration::from_millis(100));
        assert!(!fixture.has_reached(2, FaultPhase::Healing));
        fixture.network.quiet.store(false, Relaxed);
        (0..NODES).for_each(|_| release.send(()).unwrap());
    });
    assert!(records[1].effect.is_installed(), "{records:?}");
    assert!(fixture.all_run());
}
