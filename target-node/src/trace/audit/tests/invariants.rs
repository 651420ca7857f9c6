//! What is finer than the rules of the paper: votes, acknowledgements, and what clients are told.

use super::*;

fn vote(term: Term, candidate: NodeId) -> Event {
    Event::Vote { term, candidate }
}

fn configuration(voters: &[NodeId]) -> Event {
    Event::Configuration {
        voters: voters.to_vec(),
        outgoing: Vec::new(),
    }
}

/// The same three nodes once they have told what they are; the third has nothing in its log, and
/// wants to lead.
fn candidate() -> TraceBuilder {
    let mut trace = good();
    for node in 1..=3 {
        trace.say(node, configuration(&[1, 2, 3]));
    }
    trace
        .say(3, Event::Term { term: 2 })
        .say(3, vote(2, 3))
        .say(3, persisted(2, Some(3), None))
        .say(3, promise("vote", 1, 2, None));
    trace
}

#[test]
fn a_vote_for_a_log_that_lacks_something_is_found() {
    assert_eq!(candidate().violated(), []);
    let vote = |trace: &mut TraceBuilder| {
        trace
            .say(2, vote(2, 3))
            .say(2, persisted(2, Some(3), None))
            .say(2, promise("vote_response", 3, 2, None));
        trace.violated()
    };
    let mut trace = candidate();
    trace.say(3, role(Role::Candidate, 2));
    assert_eq!(vote(&mut trace), [Invariant::VoteForComplete]);
    // Who does not want to lead any more may have lost since what it had when it asked.
    trace = candidate();
    trace.say(3, role(Role::Follower, 2));
    assert_eq!(vote(&mut trace), []);
}

#[test]
fn a_leader_without_votes_is_found() {
    let led = candidate().say(3, lead(2)).violated();
    assert_eq!(
        led,
        [Invariant::ElectedByMajority, Invariant::LeaderCompleteness]
    );
}

#[test]
fn a_vote_that_a_restart_forgets_is_found() {
    let again = |vote| {
        let mut trace = good();
        let last = LogId::new(1, 1);
        let Event::Start {
            cluster,
            base,
            voters,
            defects,
            ..
        } = start()
        else {
            unreachable!("it is a start")
        };
        let found = Event::Start {
            cluster,
            hard_state: HardStateView { term: 1, vote },
            base,
            last,
            voters,
            defects,
        };
        trace.say(2, found).violated()
    };
    assert_eq!(again(Some(1)), []);
    assert_eq!(again(None), [Invariant::Monotonic]);
}

#[test]
fn a_follower_that_drops_what_it_acknowledged_is_found() {
    let dropped = good().say(2, Event::Truncate { from: 1 }).violated();
    assert_eq!(dropped, [Invariant::KeepAcknowledged]);
    // To a later leader it owes nothing yet.
    let later = good()
        .say(2, Event::Term { term: 2 })
        .say(2, Event::Truncate { from: 1 })
        .violated();
    assert_eq!(later, []);
    let snapshot = Event::Snapshot {
        last: LogId::ZERO,
        source: SnapshotSource::Received,
        state: None,
    };
    assert_eq!(
        good().say(2, snapshot).violated(),
        [Invariant::KeepAcknowledged]
    );
}

#[test]
fn an_acknowledgement_of_another_log_than_the_leaders_is_found() {
    let other = good()
        .say(3, Event::Term { term: 1 })
        .say(3, append(LogId::ZERO, 0, 7))
        .say(3, append(LogId::ZERO, 1, 7))
        .say(3, persisted(1, Some(1), Some(LogId::new(1, 1))))
        .say(3, promise("append_response", 1, 1, Some(1)))
        .violated();
    assert_eq!(other, []);
    let mut trace = candidate();
    trace
        .say(1, append(LogId::new(1, 1), 1, 9))
        .say(2, append(LogId::new(1, 1), 2, 9))
        .say(2, persisted(1, Some(1), Some(LogId::new(2, 2))))
        .say(2, promise("append_response", 1, 1, Some(2)));
    assert_eq!(trace.violated(), [Invariant::AcknowledgeTheSame]);
}

#[test]
fn what_is_applied_before_the_disk_has_it_is_found() {
    let early = good()
        .say(3, append(LogId::ZERO, 1, 7))
        .say(3, apply(LogId::new(1, 1), 5))
        .violated();
    assert_eq!(early, [Invariant::PersistBeforeApply]);
}

#[test]
fn a_leader_that_commits_an_earlier_term_or_changes_the_members_first_is_found() {
    let mut trace = good();
    trace
        .say(1, append(LogId::new(1, 1), 1, 9))
        .say(1, Event::Term { term: 2 })
        .say(1, role(Role::Candidate, 2))
        .say(1, lead(2))
        .say(1, append(LogId::new(1, 2), 2, 9));
    let commit = Event::Commit { index: 2 };
    let mut told = trace.records.clone();
    assert_eq!(trace.say(1, commit).violated(), [Invariant::CommitOwnTerm]);
    std::mem::swap(&mut trace.records, &mut told);
    *trace.seqs.get_mut(&1).unwrap() -= 1;
    let changed = trace.say(1, configuration(&[1, 2])).violated();
    assert_eq!(changed, [Invariant::ChangeAfterCommit]);
}

#[test]
fn clients_that_are_told_what_is_not_so_are_found() {
    use clients::{ACKNOWLEDGEMENT, ANSWER, DENIAL, QUESTION};
    let read = |shown| {
        let mut trace = good();
        trace
            .say(3, promise(QUESTION, 9, 1, None))
            .say(3, promise(ANSWER, 9, 1, Some(shown)));
        trace.violated()
    };
    assert_eq!((read(1), read(0)), (vec![], vec![Invariant::FreshRead]));
    let told = |kind, term, index| {
        let mut trace = good();
        trace.say(1, promise(kind, 0, term, Some(index)));
        trace.violated()
    };
    assert_eq!(told(ACKNOWLEDGEMENT, 1, 1), []);
    assert_eq!(told(ACKNOWLEDGEMENT, 1, 2), [Invariant::TrueAnswer]);
    assert_eq!(told(ACKNOWLEDGEMENT, 2, 1), [Invariant::TrueAnswer]);
    assert_eq!(told(DENIAL, 2, 1), []);
    assert_eq!(told(DENIAL, 1, 1), [Invariant::TrueAnswer]);
}

#[test]
fn a_lapse_is_told_with_its_peer_term_and_index() {
    let mut trace = good();
    trace.say(
        2,
        promise(LapseKind::AcknowledgedUncompared.name(), 1, 4, Some(9)),
    );
    assert_eq!(trace.violated(), [Invariant::AcknowledgeTheSame]);
    let words = "acknowledges up to 9 in term 4, further than node 1 has compared";
    assert_eq!(audit(trace.records).findings[0].detail, words);
}

#[test]
fn more_than_one_voter_changes_only_through_a_joint_configuration() {
    let changed = |event| good().say(1, event).violated();
    assert_eq!(changed(configuration(&[1, 2])), []);
    assert_eq!(
        changed(configuration(&[1, 2, 4])),
        [Invariant::MajoritiesOverlap]
    );
    let (voters, outgoing) = (vec![1, 2, 4], vec![1, 2, 3]);
    assert_eq!(changed(Event::Configuration { voters, outgoing }), []);
}
