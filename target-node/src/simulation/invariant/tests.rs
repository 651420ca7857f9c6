//! Tests that each invariant check detects a hand-built violation.

use std::collections::BTreeSet;

use rand::SeedableRng;
use rand::rngs::ChaCha8Rng;

use super::super::{Broken, Invariant};
use super::*;
use crate::raft::{AppendOutcome, Body, Config, HardState, Message};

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

/// Creates one of three nodes. Leases are disabled, so that it can vote immediately.
fn follower(id: NodeId, recovered: Recovered) -> Raft {
    let config = Config {
        leases: false,
        ..Config::new(id, BTreeSet::from([1, 2, 3]))
    };
    Raft::new(config, recovered, ChaCha8Rng::seed_from_u64(id)).unwrap()
}

/// Marks all pending writes of `raft` as durable.
fn persist(raft: &mut Raft) {
    let barrier = raft.take_output().barrier;
    raft.persisted(barrier);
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

fn accepted_to(matched: Index) -> Body {
    Body::AppendResponse(AppendOutcome::Accepted { matched })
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
    assert_eq!(valid.check_order(1), Ok(()));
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
        let result = state.check_order(1);
        assert_eq!(invariant(result), Some(Invariant::Order), "{state:?}");
    }
}

#[test]
fn detects_falling_commit_index() {
    let now = NodeState::of(&follower(1, disk(in_term(4), &[4])));
    let before = NodeState { commit: 1, ..now };
    assert_eq!(before.check_step(1, &now, 4), Ok(()));
    let result = now.check_step(1, &before, 4);
    assert_eq!(invariant(result), Some(Invariant::Order));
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
        let result = now.check_step(1, &before, 5);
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
