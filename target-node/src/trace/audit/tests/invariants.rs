//! Tests the invariants beyond the Raft paper's figure 3: votes, acknowledgements and responses to
//! clients.

use super::*;

fn vote(term: Term, candidate: NodeId) -> Event {
    Event::Vote { term, candidate }
}

/// Extends the valid trace with each node's initial configuration and a campaign by node 3, whose
/// log is empty.
fn candidate() -> TraceBuilder {
    let mut trace = valid_trace();
    for node in 1..=3 {
        trace.push(node, configuration(&[1, 2, 3]));
    }
    trace
        .push(3, Event::Term { term: 2 })
        .push(3, vote(2, 3))
        .push(3, persisted(2, Some(3), None))
        .push(3, promise("vote", 1, 2, None));
    trace
}

#[test]
fn detects_vote_for_an_outdated_log() {
    assert_eq!(candidate().violated(), []);
    let vote = |trace: &mut TraceBuilder| {
        trace
            .push(2, vote(2, 3))
            .push(2, persisted(2, Some(3), None))
            .push(2, promise("vote_response", 3, 2, None));
        trace.violated()
    };
    let mut trace = candidate();
    trace.push(3, role(Role::Candidate, 2));
    assert_eq!(vote(&mut trace), [Invariant::VoteForComplete]);
    // A node that is no longer a candidate may have truncated its log since it requested the vote.
    trace = candidate();
    trace.push(3, role(Role::Follower, 2));
    assert_eq!(vote(&mut trace), []);
}

#[test]
fn detects_leader_without_majority() {
    let violated = candidate().push(3, lead(2)).violated();
    assert_eq!(
        violated,
        [Invariant::ElectedByMajority, Invariant::LeaderCompleteness]
    );
}

#[test]
fn detects_vote_lost_on_restart() {
    let last = LogId::new(1, 1);
    let again = |vote| valid_trace().push(2, restart(1, vote, last)).violated();
    assert_eq!(again(Some(1)), []);
    assert_eq!(again(None), [Invariant::Monotonic]);
}

#[test]
fn detects_truncation_of_acknowledged_entries() {
    let dropped = valid_trace()
        .push(2, Event::Truncate { from: 1 })
        .violated();
    assert_eq!(dropped, [Invariant::KeepAcknowledged]);
    // The acknowledgement does not bind the follower in a later term.
    let later = valid_trace()
        .push(2, Event::Term { term: 2 })
        .push(2, Event::Truncate { from: 1 })
        .violated();
    assert_eq!(later, []);
    let snapshot = Event::Snapshot {
        last: LogId::ZERO,
        source: SnapshotSource::Received,
        state: None,
    };
    assert_eq!(
        valid_trace().push(2, snapshot).violated(),
        [Invariant::KeepAcknowledged]
    );
}

#[test]
fn detects_acknowledgement_of_a_divergent_log() {
    let other = valid_trace()
        .push(3, Event::Term { term: 1 })
        .push(3, append(LogId::ZERO, 0, 7))
        .push(3, append(LogId::ZERO, 1, 7))
        .push(3, persisted(1, Some(1), Some(LogId::new(1, 1))))
        .push(3, promise("append_response", 1, 1, Some(1)))
        .violated();
    assert_eq!(other, []);
    let mut trace = candidate();
    trace
        .push(1, append(LogId::new(1, 1), 1, 9))
        .push(2, append(LogId::new(1, 1), 2, 9))
        .push(2, persisted(1, Some(1), Some(LogId::new(2, 2))))
        .push(2, promise("append_response", 1, 1, Some(2)));
    assert_eq!(trace.violated(), [Invariant::AcknowledgeTheSame]);
}

#[test]
fn detects_apply_before_persisting() {
    let early = valid_trace()
        .push(3, append(LogId::ZERO, 1, 7))
        .push(3, apply(LogId::new(1, 1), 5))
        .violated();
    assert_eq!(early, [Invariant::PersistBeforeApply]);
}

#[test]
fn detects_premature_commit_or_membership_change() {
    let mut trace = valid_trace();
    trace
        .push(1, append(LogId::new(1, 1), 1, 9))
        .push(1, Event::Term { term: 2 })
        .push(1, role(Role::Candidate, 2))
        .push(1, lead(2))
        .push(1, append(LogId::new(1, 2), 2, 9));
    let commit = Event::Commit { index: 2 };
    let mut saved = trace.records.clone();
    assert_eq!(trace.push(1, commit).violated(), [Invariant::CommitOwnTerm]);
    std::mem::swap(&mut trace.records, &mut saved);
    *trace.seqs.get_mut(&1).unwrap() -= 1;
    let changed = trace.push(1, configuration(&[1, 2])).violated();
    assert_eq!(changed, [Invariant::ChangeAfterCommit]);
}

#[test]
fn detects_incorrect_responses_to_clients() {
    use clients::{ACKNOWLEDGEMENT, ANSWER, DENIAL, QUESTION};
    let read = |shown| {
        let mut trace = valid_trace();
        trace
            .push(3, promise(QUESTION, 9, 1, None))
            .push(3, promise(ANSWER, 9, 1, Some(shown)));
        trace.violated()
    };
    assert_eq!((read(1), read(0)), (vec![], vec![Invariant::FreshRead]));
    let respond = |kind, term, index| {
        let mut trace = valid_trace();
        trace.push(1, promise(kind, 0, term, Some(index)));
        trace.violated()
    };
    assert_eq!(respond(ACKNOWLEDGEMENT, 1, 1), []);
    assert_eq!(respond(ACKNOWLEDGEMENT, 1, 2), [Invariant::TrueAnswer]);
    assert_eq!(respond(ACKNOWLEDGEMENT, 2, 1), [Invariant::TrueAnswer]);
    assert_eq!(respond(DENIAL, 2, 1), []);
    assert_eq!(respond(DENIAL, 1, 1), [Invariant::TrueAnswer]);
}

#[test]
fn monitor_violation_keeps_peer_term_and_index() {
    let mut trace = valid_trace();
    trace.push(
        2,
        promise(LapseKind::AcknowledgedUncompared.name(), 1, 4, Some(9)),
    );
    assert_eq!(trace.violated(), [Invariant::AcknowledgeTheSame]);
    let lapse = Lapse {
        kind: LapseKind::AcknowledgedUncompared,
        peer: 1,
        term: 4,
        index: 9,
    };
    assert_eq!(audit(trace.records).findings[0].detail, lapse.to_string());
}

#[test]
fn changing_several_voters_requires_joint_configuration() {
    let changed = |event| valid_trace().push(1, event).violated();
    assert_eq!(changed(configuration(&[1, 2])), []);
    assert_eq!(
        changed(configuration(&[1, 2, 4])),
        [Invariant::MajoritiesOverlap]
    );
    let (voters, outgoing) = (vec![1, 2, 4], vec![1, 2, 3]);
    assert_eq!(changed(Event::Configuration { voters, outgoing }), []);
}
