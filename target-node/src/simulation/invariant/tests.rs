//! Tests that each invariant check detects a hand-built violation.

use std::collections::BTreeSet;

use rand::SeedableRng;
use rand::rngs::ChaCha8Rng;

use super::super::{Broken, Invariant};
use super::*;
use crate::protocol::Digest;
use crate::raft::{AppendOutcome, Body, Config, HardState, Message, Opaque, Payload};

const GRANTED: Body = Body::VoteResponse {
    granted: true,
    committed: LogId::ZERO,
};

/// Returns disk contents with one no-op entry for each element of `terms`.
fn disk(hard_state: HardState, terms: &[Term]) -> Recovered {
    Recovered {
        hard_state,
        ..Recovered::of_terms(LogId::ZERO, terms)
    }
}

/// Returns the hard state of a node that voted for `candidate` in `term`.
fn voted(term: Term, candidate: NodeId) -> HardState {
    let vote = Some(candidate);
    HardState { term, vote }
}

fn in_term(term: Term) -> HardState {
    HardState { term, vote: None }
}

fn follower(id: NodeId, recovered: Recovered) -> Raft {
    member(id, &[1, 2, 3], recovered)
}

/// Creates a node with leases disabled, so that it can vote immediately after a restart.
fn member(id: NodeId, voters: &[NodeId], recovered: Recovered) -> Raft {
    let config = Config {
        leases: false,
        ..Config::new(id, voters.iter().copied().collect())
    };
    Raft::new(config, recovered, ChaCha8Rng::seed_from_u64(id)).unwrap()
}

/// Marks all pending writes of `raft` as durable.
fn persist(raft: &mut Raft) {
    let barrier = raft.take_output().barrier;
    raft.persisted(barrier);
}

/// Returns the leader of a single-node cluster in term `term + 1`. Its log has entries with the
/// given `terms`, followed by one entry of its own term.
fn lone_leader(id: NodeId, term: Term, terms: &[Term]) -> Raft {
    let mut raft = member(id, &[id], disk(in_term(term), terms));
    raft.campaign_with(false);
    persist(&mut raft);
    assert_eq!((raft.role(), raft.term()), (Role::Leader, term + 1));
    raft
}

/// Returns a [`lone_leader`] that has committed its entire log.
fn lone_committer(id: NodeId, term: Term, terms: &[Term]) -> Raft {
    let mut raft = lone_leader(id, term, terms);
    persist(&mut raft);
    assert_eq!(raft.commit(), raft.last().index);
    raft
}

/// Checks `rafts` in order, each with a fully synced disk, and returns the invariant that the last
/// one violates.
fn broken_by(rafts: &[&Raft]) -> Option<Invariant> {
    let mut invariants = Invariants::new(3);
    let mut last = Ok(());
    for raft in rafts {
        assert_eq!(last, Ok(()));
        let full = Recovered {
            entries: raft.entries(1, Index::MAX).to_vec(),
            ..disk(in_term(raft.term()), &[])
        };
        last = invariants.check_node(raft, &|_| &full);
    }
    last.err().map(|broken| broken.invariant)
}

fn invariant(result: Result<(), Broken>) -> Option<Invariant> {
    result.err().map(|broken| broken.invariant)
}

fn message_from(from: NodeId, to: NodeId, term: Term, body: Body) -> Message {
    Message {
        from,
        to,
        term,
        body,
    }
}

#[test]
fn detects_conflicts_between_two_observations() {
    use Invariant::{ElectionSafety, LeaderAppendOnly, LeaderCompleteness, LogMatching, Order};
    let with_log = |id, terms| follower(id, disk(in_term(4), terms));
    let mut other_payload = disk(in_term(4), &[1, 1]);
    other_payload.entries[1].payload = Payload::Command(Opaque::from(&b"x"[..]));
    let (leader, committer) = (lone_leader(1, 4, &[]), lone_committer(1, 4, &[]));
    let (long, short) = (lone_leader(1, 4, &[1, 1]), lone_leader(1, 4, &[1]));
    let (same_log, other_log) = (with_log(1, &[1, 1]), with_log(1, &[1, 3]));
    let two_commits = Invariant::StateMachineSafety;
    for (first, second, expected) in [
        (&leader, lone_leader(2, 4, &[]), Some(ElectionSafety)),
        (&leader, lone_leader(2, 5, &[]), None),
        (&long, lone_leader(1, 4, &[1]), Some(LeaderAppendOnly)),
        (&short, lone_leader(1, 4, &[1]), None),
        (&same_log, follower(2, other_payload), Some(LogMatching)),
        (&other_log, with_log(2, &[2, 3]), Some(LogMatching)),
        (&committer, lone_committer(2, 3, &[]), Some(two_commits)),
        (&committer, lone_leader(2, 5, &[]), Some(LeaderCompleteness)),
        (&committer, lone_leader(2, 5, &[5]), None),
        (&committer, follower(1, disk(in_term(6), &[5])), Some(Order)),
    ] {
        assert_eq!(broken_by(&[first, &second]), expected, "{second:?}");
    }
}

#[test]
fn detects_second_vote_after_a_crash() {
    let mut invariants = Invariants::new(3);
    let granted = |to| message_from(1, to, 4, GRANTED);
    let first = invariants.sent(&granted(2), None, &disk(voted(4, 2), &[]));
    assert_eq!(first, Ok(()));
    invariants.crashed(1);
    let second = invariants.sent(&granted(3), None, &disk(voted(4, 3), &[]));
    assert_eq!(invariant(second), Some(Invariant::OneVote));
}

#[test]
fn detects_term_or_vote_regression() {
    let state = |term, vote| HardState { term, vote };
    let before = state(4, Some(2));
    for (now, is_broken) in [
        (state(3, None), true),
        (state(4, None), true),
        (state(4, Some(3)), true),
        (state(4, Some(2)), false),
        (state(5, None), false),
    ] {
        let expected = is_broken.then_some(Invariant::MonotonicTerm);
        let mut invariants = Invariants::new(3);
        invariants.persisted(1, before).unwrap();
        invariants.crashed(1);
        assert_eq!(invariant(invariants.persisted(1, now)), expected, "{now:?}");
        let [first, second] = [before, now].map(|state| follower(1, disk(state, &[])));
        assert_eq!(broken_by(&[&first, &second]), expected, "{now:?}");
    }
}

#[test]
fn detects_message_sent_before_persisting() {
    let vote = Body::Vote {
        last: LogId::ZERO,
        is_transfer: false,
        committed: LogId::ZERO,
    };
    let log = |terms| disk(in_term(4), terms);
    for (body, has, lacks) in [
        (accepted_to(3), log(&[1, 1, 4]), log(&[1, 1])),
        (GRANTED, disk(voted(4, 2), &[]), disk(in_term(4), &[])),
        (vote, disk(voted(4, 1), &[]), disk(in_term(3), &[])),
    ] {
        let message = message_from(1, 2, 4, body);
        let sent = |disk| invariant(Invariants::new(3).sent(&message, None, disk));
        assert_eq!(sent(&has), None, "{message}");
        assert_eq!(
            sent(&lacks),
            Some(Invariant::PersistBeforeSend),
            "{message}"
        );
    }
    // The disk has the right number of entries, but they differ from the log's.
    let message = message_from(1, 2, 4, accepted_to(2));
    let raft = follower(1, disk(in_term(4), &[1, 4]));
    let sent = Invariants::new(3).sent(&message, Some(&raft), &disk(in_term(4), &[1, 3]));
    assert_eq!(invariant(sent), Some(Invariant::PersistBeforeSend));
}

fn accepted_to(matched: Index) -> Body {
    Body::AppendResponse(AppendOutcome::Accepted { matched })
}

#[test]
fn full_log_check_detects_modified_old_entry() {
    let mut changed = disk(in_term(4), &[1, 1]);
    changed.entries[0].payload = Payload::Command(Opaque::from(&b"x"[..]));
    let mut invariants = Invariants::new(3);
    let before = follower(1, disk(in_term(4), &[1, 1]));
    let whole = invariants.check_whole_log(&before);
    assert_eq!(whole, Ok(()));
    let whole = invariants.check_whole_log(&follower(1, changed));
    assert_eq!(invariant(whole), Some(Invariant::LogMatching));
}

#[test]
fn detects_invalid_applies_and_snapshots() {
    let state = |index, state| StateHash {
        index,
        state: Digest(state),
        ..StateHash::default()
    };
    let id = |index| LogId::new(5, index);
    let committed = || {
        let mut invariants = Invariants::new(3);
        let raft = lone_committer(1, 4, &[]);
        let full = disk(in_term(5), &[5]);
        invariants.check_node(&raft, &|_| &full).unwrap();
        invariants.applied(1, id(1), state(1, 7)).unwrap();
        invariants
    };
    assert_eq!(committed().applied(2, id(1), state(1, 7)), Ok(()));
    let bad = [(2, state(1, 8)), (3, state(2, 7)), (1, state(2, 7))];
    for (node, state) in bad {
        let result = committed().applied(node, id(state.index), state);
        assert_eq!(
            invariant(result),
            Some(Invariant::StateMachineSafety),
            "{state:?}"
        );
    }
    let last = LogId::new(5, 1);
    let valid = Some(state(1, 7));
    assert_eq!(committed().restored(2, last, valid), Ok(()));
    for (last, hash) in [
        (last, Some(state(1, 8))),
        (LogId::new(4, 1), valid),
        (last, None),
    ] {
        let result = committed().restored(2, last, hash);
        assert_eq!(invariant(result), Some(Invariant::SnapshotEquality));
    }
}

#[test]
fn detects_indexes_out_of_order() {
    let valid = NodeState {
        role: Role::Follower,
        hard_state: in_term(4),
        base: LogId::new(1, 1),
        snapshot: 2,
        applied: 3,
        commit: 4,
        durable: 4,
        last: LogId::new(4, 5),
    };
    assert_eq!(check_order(1, &valid), Ok(()));
    let corruptions: [fn(&mut NodeState); 6] = [
        |it| it.base.index = 3,
        |it| it.snapshot = 4,
        |it| it.applied = 5,
        |it| it.commit = 6,
        |it| it.durable = 2,
        |it| it.durable = 6,
    ];
    for corrupt in corruptions {
        let mut state = valid;
        corrupt(&mut state);
        let result = check_order(1, &state);
        assert_eq!(invariant(result), Some(Invariant::Order), "{state:?}");
    }
}

#[test]
fn detects_pre_vote_changing_term_or_vote() {
    let raft = follower(1, disk(in_term(4), &[]));
    let pre_candidate = |hard_state| NodeState {
        role: Role::PreCandidate,
        hard_state,
        ..NodeState::of(&raft)
    };
    let cases = [
        (in_term(4), None),
        (in_term(5), None),
        (in_term(6), Some(Invariant::PreVoteIsFree)),
        (voted(5, 1), Some(Invariant::PreVoteIsFree)),
    ];
    for (hard_state, expected) in cases {
        let [before, now] = [in_term(4), hard_state].map(pre_candidate);
        let result = check_steps(&raft, &before, &now, 5);
        assert_eq!(invariant(result), expected, "{hard_state:?}");
    }
}

/// Returns the leader of a three-node cluster in term 5. Only the leader has persisted its entry.
fn leader_of_three() -> Raft {
    let mut raft = follower(1, disk(in_term(4), &[]));
    raft.campaign_with(false);
    persist(&mut raft);
    raft.step(message_from(2, 1, 5, GRANTED));
    persist(&mut raft);
    assert_eq!((raft.role(), raft.commit()), (Role::Leader, 0));
    raft
}

#[test]
fn detects_match_index_beyond_follower_disk() {
    let mut raft = leader_of_three();
    let (full, empty) = (disk(in_term(5), &[5]), disk(in_term(5), &[]));
    let mut invariants = Invariants::new(3);
    invariants.check_node(&raft, &|_| &empty).unwrap();
    raft.step(message_from(3, 1, 5, accepted_to(1)));
    // The commit is valid, because nodes 1 and 2 have the entry. Node 3's match index is not.
    let disks = |id| if id == 3 { &empty } else { &full };
    let result = invariants.check_node(&raft, &disks);
    assert_eq!(invariant(result), Some(Invariant::MatchOnDisk));
}

#[test]
fn detects_commit_without_durable_quorum() {
    let mut raft = leader_of_three();
    let (full, empty) = (disk(in_term(5), &[5]), disk(in_term(5), &[]));
    raft.step(message_from(2, 1, 5, accepted_to(1)));
    assert_eq!(raft.commit(), 1);
    for (holders, expected) in [(&[1][..], Some(Invariant::CommitOnQuorum)), (&[1, 2], None)] {
        let disks = |id| if holders.contains(&id) { &full } else { &empty };
        let result = Invariants::new(3).check_node(&raft, &disks);
        assert_eq!(invariant(result), expected, "{holders:?}");
    }
}

#[test]
fn quorum_requires_majority_of_each_voter_set() {
    let members = Members {
        voters: BTreeSet::from([3, 4, 5]),
        outgoing: BTreeSet::from([1, 2, 3]),
        learners: BTreeSet::from([6]),
    };
    assert!(is_quorum(&members, |id| [1, 3, 4].contains(&id)));
    assert!(!is_quorum(&members, |id| id >= 3));
    assert!(!is_quorum(&members, |id| id <= 3));
    assert!(!is_quorum(&Members::default(), |_| true));
}
