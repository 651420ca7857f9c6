//! Tests what a run concludes from the nodes' statuses and the clients' responses.

use super::*;
use ordeal_workloads::Key;

const SECOND: u64 = 1_000_000_000;

fn report(shards: &Shards, node: u16, name: &str, replica: Replica) {
    shards.note_status(Node(node), Some(&[(name.to_owned(), replica)].into()));
}

fn leader(term: u64) -> Replica {
    Replica {
        leads: true,
        can_lead: true,
        term,
        ..Replica::default()
    }
}

fn request(key: u64) -> Request {
    Request::of("write", Key(key), 1)
}

/// Completes a write at `second`. Returns true if it counts for the shard in focus.
fn write(shards: &Shards, second: u64, key: u64, shard: Option<&str>, is_ok: bool) -> bool {
    shards.note_operation(&Completion {
        request: &request(key),
        shard,
        node: Node(1),
        sent: Time(second * SECOND),
        ended: Time(second * SECOND),
        is_write: true,
        is_ok,
    })
}

/// Returns the shard `a` with key 1, which is in focus, and `b` with key 2.
fn two_shards() -> Shards {
    let shards = Shards::new(Duration::from_secs(5));
    report(&shards, 1, "a", leader(1));
    report(&shards, 2, "b", leader(1));
    write(&shards, 0, 1, Some("a"), true);
    write(&shards, 0, 2, Some("b"), true);
    shards.set_interest(Interest::Focus, Time(0));
    shards
}

#[test]
fn healthy_shard_does_not_hide_a_dead_one() {
    for (key, named) in [(1, None), (7, Some("a")), (7, None)] {
        let shards = two_shards();
        for second in 1..20 {
            write(&shards, second, key, named, false);
            assert!(!write(&shards, second, 2, Some("b"), true));
        }
        assert_eq!(shards.unserved_since(Time(SECOND)), ["a"]);
    }
}

#[test]
fn shard_that_fails_after_its_recovery_is_unproven() {
    let shards = two_shards();
    write(&shards, 2, 1, Some("a"), true);
    write(&shards, 2, 2, Some("b"), true);
    assert!(shards.unproven_since(Time(SECOND)).is_empty());

    write(&shards, 3, 1, Some("a"), false);
    assert_eq!(shards.unproven_since(Time(SECOND)), ["a"]);

    write(&shards, 4, 1, Some("a"), true);
    assert!(shards.unproven_since(Time(SECOND)).is_empty());
}

#[test]
fn failed_write_is_forgotten_only_if_its_object_has_moved() {
    let shards = two_shards();
    write(&shards, 2, 1, Some("a"), false);
    write(&shards, 60, 2, Some("b"), true);
    assert_eq!(shards.unproven_since(Time(SECOND)), ["a"]);

    write(&shards, 61, 1, Some("b"), true);
    assert!(shards.unproven_since(Time(SECOND)).is_empty());
}

#[test]
fn shard_that_has_lost_its_objects_owes_no_answer() {
    let shards = two_shards();
    assert!(!write(&shards, 1, 1, Some("b"), true));
    assert!(write(&shards, 6, 1, Some("b"), true));
    assert!(shards.unserved_since(Time(SECOND)).is_empty());
}

#[test]
fn node_that_is_down_does_not_keep_an_empty_shard_in_use() {
    let shards = two_shards();
    for second in 1..8 {
        shards.note_operation(&Completion {
            request: &request(100 + second),
            shard: None,
            node: Node(2),
            sent: Time(second * SECOND),
            ended: Time(second * SECOND),
            is_write: true,
            is_ok: false,
        });
        write(&shards, second, 2, Some("b"), true);
    }
    assert!(shards.unserved_since(Time(SECOND)).is_empty());
}

#[test]
fn shard_without_objects_gets_no_turn_until_it_is_written_again() {
    let shards = two_shards();
    let turns = || [0, 1].map(|turn| shards.take_turn(turn).unwrap());
    assert_eq!(turns(), ["a", "b"]);

    write(&shards, 6, 2, Some("b"), true);
    shards.set_interest(Interest::All, Time(6 * SECOND));
    assert_eq!(turns(), ["b", "b"]);

    write(&shards, 7, 3, Some("a"), false);
    assert_eq!(turns(), ["a", "b"]);
}

#[test]
fn workers_seek_the_focus_and_then_the_unserved_shards() {
    let shards = two_shards();
    let are_elsewhere = || [1, 2, 3].map(|key| shards.is_elsewhere(&request(key)));
    assert_eq!(are_elsewhere(), [false, true, false]);

    shards.set_interest(Interest::UnservedSince(Time(SECOND)), Time(SECOND));
    write(&shards, 2, 1, Some("a"), true);
    assert_eq!(are_elsewhere(), [true, false, false]);
}

#[test]
fn layout_follows_failovers_and_moves() {
    let shards = two_shards();
    report(&shards, 3, "a", Replica::default());
    shards.note_status(Node(1), None);
    let shard = shards.focused().unwrap();
    assert_eq!(shard.members, [Node(1), Node(3)]);
    assert_eq!(shard.candidates, [Node(1)]);
    assert!(!shards.has_leader("a"));

    report(&shards, 3, "a", leader(2));
    report(&shards, 1, "b", Replica::default());
    let shard = shards.focused().unwrap();
    assert_eq!(shard.members, [Node(3)]);
    assert_eq!(shard.all_leaders, [Node(3), Node(2)]);
}
