//! Every invariant has a trace that violates it, in any order of the members.

use std::collections::BTreeSet;

use ordeal_checker::internal::named_by_sources;
use ordeal_checker::protocol::Invariant::{self, *};
use ordeal_checker::protocol::{Checker, Situation, quote};

use super::notation::{after_first_commit, by_member, causes, check, events};

/// Member 2 wins term 2 with the vote of member 3.
const SECOND_LEADER: &str = "2 save term=2 vote=2; 2 got_vote term=2 peer=3; 2 leader term=2";

/// Member 2 responds before it has synced or reported that, and then loses the entry.
const EARLY_RESPONSE: &str = "1 log term=1 from=2 entries=1; 1 got_ack term=1 peer=2 index=2
                              2 log term=1 from=2 entries=1; 2 start term=1 vote=1 entries=1/7";

/// Continuations of the first commit, and the one wrong step in each. `SECOND_LEADER` is expanded.
#[rustfmt::skip]
const CASES: &[(Invariant, &str)] = &[
    (SaveBeforePromise, "3 vote term=2 to=2; 3 save term=2 vote=2"),
    (SaveBeforePromise, "2 ack term=2 index=1"),
    (SyncBeforeAck, "2 log term=1 from=2 entries=1; 2 ack term=1 index=2"),
    (SyncBeforeAck, "2 log term=1 from=2 entries=1; 2 synced entry=2@1; 2 save term=2
                     2 log term=2 from=2 entries=2; 2 ack term=2 index=2"),
    (TermRises, "3 save term=5; 3 save term=4"),
    (TermRises, "3 save term=4 seq=2; 3 save term=5 seq=1"),
    (TermRises, "2 start term=0"),
    (VoteStays, "2 save term=1"),
    (VoteStays, "2 start term=1"),
    (SnapshotBeforeCompaction, "2 compact index=1; 2 snapshot entry=1@1"),
    (EntriesStay, "2 start term=1 vote=1 entries="),
    (EntriesStay, "2 log term=1 snapshot=5@1; 2 start term=1 vote=1 entries="),
    (OneVote, "3 save term=9; 3 vote term=2 to=1; 3 vote term=2 to=2"),
    (ElectionRestriction, "2 save term=2 vote=3; 2 vote term=2 to=3 entry=0@0"),
    (ElectionRestriction, "3 save term=1; 3 log term=1 from=1 entries=1; 3 synced entry=1@1
                           3 save term=2 vote=2; 3 vote term=2 to=2 entry=0@0"),
    (MembersFromLog, "2 log term=1 from=2 entries=1:[1,2]; 2 members voters=[1,2]
                      2 log term=2 from=2 entries=2; 2 members voters=[1,2]"),
    (MembersFromLog, "2 snapshot entry=1@1:[1,2]"),
    (MembersFromLog, "2 start term=1 vote=1 snapshot=0@0:[1,2,3] entries=1/7+1:[1,2] \
                      reconfigures=on_append; 2 members voters=[1,2,3]"),
    (CommitOnQuorum, "1 start term=1 vote=1 snapshot=0@0:[1,2,3] entries=1/7 reconfigures=on_commit
                      1 leader term=1; 1 log term=1 from=2 entries=1:[[1,2,3],[1,4,5]]
                      1 synced entry=2@1; 1 got_ack term=1 peer=2 index=2; 1 commit term=1 index=2
                      1 members voters=[[1,2,3],[1,4,5]]; 1 log term=1 from=3 entries=1:[1,4,5]
                      1 synced entry=3@1; 1 got_ack term=1 peer=4 index=3
                      1 commit term=1 index=3"),
    (QuorumsOverlap, "1 log term=1 from=2 entries=1:[1,4,5]"),
    (OneChangeAtATime, "1 log term=1 from=2 entries=1:[1,2,3,4]+1:[1,2,3,4,5]"),
    (OneChangeAtATime, "SECOND_LEADER; 2 log term=2 from=2 entries=2+2:[1,2]; 2 members voters=[1,2]
                        2 got_ack term=2 peer=1 index=1"),
    (ElectedByQuorum, "2 got_vote term=1 peer=3; 2 save term=2 vote=2; 2 leader term=2"),
    (ElectionSafety, "3 got_vote term=1 peer=2; 3 leader term=1"),
    (AckLeadersLog, "SECOND_LEADER; 3 save term=2; 3 log term=2 from=1 entries=1/7
                     3 synced entry=1@1; 3 ack term=2 to=1 index=1"),
    (AckLeadersLog, "1 log term=1 from=2 entries=1; 1 synced entry=2@1; SECOND_LEADER
                     1 save term=2; 1 ack term=2 to=2 index=2"),
    (LeaderAppendOnly, "1 log term=1 from=2 entries=1; 1 synced entry=2@1; 1 log term=1 from=2"),
    (AcknowledgedStays, "2 log term=1 from=2 entries=1+1; 2 synced entry=3@1; 2 ack term=1 index=3
                         2 log term=1 from=2 entries=1"),
    (NoGaps, "2 log term=1 from=4 entries=1"),
    (TermsRiseAlongLog, "2 log term=3 from=2 entries=3+2"),
    (LogMatching, "3 log term=1 from=1 entries=1/8; 3 synced entry=1@1"),
    (LogMatching, "2 log term=2 from=2 entries=2; 2 synced entry=2@2
                   3 log term=2 from=1 entries=1/7+1+2; 3 synced entry=3@2"),
    (CommitOwnTerm, "2 log term=1 from=2 entries=1; 2 synced entry=2@1; SECOND_LEADER
                     2 got_ack term=2 peer=3 index=2; 2 commit term=2 index=2"),
    (CommitOnQuorum, "1 log term=1 from=2 entries=1; 1 got_ack term=1 peer=2 index=2
                      1 commit term=1 index=2"),
    (CommitOnQuorum, "1 log term=1 from=2 entries=1; 1 synced entry=2@1
                      1 got_ack term=1 peer=4 index=2; 1 commit term=1 index=2"),
    (CommitOnQuorum, "1 log term=1 from=2 entries=1:[[1,2,3],[1,4,5]]; 1 synced entry=2@1
                      1 members voters=[[1,2,3],[1,4,5]]; 1 got_ack term=1 peer=2 index=2
                      1 commit term=1 index=2"),
    (LeaderCompleteness, "3 log term=1 from=1; 3 save term=2 vote=3; 3 got_vote term=2 peer=1
                          3 leader term=2"),
    (CommittedStays, "2 log term=2 from=1 entries=2"),
    (CommitBeforeApply, "2 applied index=2"),
    (ApplyInOrder, "2 applied index=1"),
    (ApplyInOrder, "1 commit index=3; 1 applied index=2; 2 commit index=3; 2 applied index=3"),
    (StateMachineSafety, "3 log term=2 from=1 entries=2; 3 commit index=1"),
    (StateMachineSafety, "3 commit index=1; 3 applied index=1 digest=8"),
    (SameState, "3 applied index=1 state=6 restored=true"),
    (SameState, "3 hashed index=1 state=6"),
    (RejectOlderTerms, "2 save term=2; 2 ack term=1 index=0 saved_term=2"),
    (RejectOlderTerms, "3 save term=3; 3 vote term=2 to=2 saved_term=3"),
    (RejectOlderTerms, "2 start term=2 entries=1/7; 2 ack term=1 index=1"),
    (RejectOlderTerms, "2 save term=2; 2 log term=2 from=2 entries=1; 2 ack term=1 index=2
                        2 log term=2 from=3 entries=1; 2 ack term=1 index=3
                        1 log term=1 from=2 entries=1; 1 got_ack term=1 peer=2 index=2
                        1 log term=1 from=3 entries=1; 1 got_ack term=1 peer=2 index=3"),
    (EntriesStay, EARLY_RESPONSE),
    (OneVote, "1 got_vote term=2 peer=3; 3 start term=0; 3 save term=2 vote=2; 3 vote term=2 to=2"),
    (ApplyInOrder, "1 commit index=4; 1 applied index=2; 1 applied index=3
                    2 start term=1 vote=1 entries=1/7+1+1+1; 2 commit index=4; 2 applied index=4"),
];

fn case(text: &str) -> Vec<serde_json::Value> {
    after_first_commit(&text.replace("SECOND_LEADER", SECOND_LEADER))
}

#[test]
fn every_invariant_is_violated_by_a_trace_in_any_order() {
    for &(invariant, text) in CASES {
        let events = case(text);
        for events in by_member(&events).chain([events.clone()]) {
            assert_eq!(causes(&check(&events)), [invariant], "{text}");
        }
    }

    let covered = BTreeSet::from_iter(CASES.iter().map(|(invariant, _)| *invariant));
    assert_eq!(Vec::from_iter(covered), Invariant::ALL);
}

#[test]
fn violations_are_worded_with_their_proof() {
    let mut text = String::new();
    for (_, continuation) in CASES {
        let events = case(continuation);
        let mut violations = check(&events).violations;
        let file = String::from_iter(events.iter().map(|event| format!("{event}\n")));
        quote(&mut violations, "test", file.as_bytes()).unwrap();

        let violation = &violations[0];
        text += &format!("{violation}\n");
        for event in violation.proof.iter().chain([&violation.step]) {
            text += &format!("    {event}\n");
        }
    }
    insta::assert_snapshot!(text);
}

#[test]
fn leader_and_applied_suffice_for_other_protocols() {
    // ZooKeeper's transaction ids have the epoch in their upper half.
    let zab = "1 leader term=1; 1 applied index=4294967297 digest=7; 2 leader term=2
               2 applied index=4294967297 digest=7; 2 applied index=8589934593 digest=8
               1 applied index=4294967297 digest=7";
    let violated = |more: &str| causes(&check(&events(&format!("{zab};{more}"))));

    assert_eq!(violated(""), []);
    assert_eq!(violated("3 leader term=2"), [ElectionSafety]);
    assert_eq!(
        violated("3 applied index=8589934593 digest=9"),
        [StateMachineSafety]
    );
}

#[test]
fn lost_entry_is_no_violation_if_the_member_may_have_acknowledged_it_later() {
    let violated = |more: &str| causes(&check(&case(&format!("{EARLY_RESPONSE}; {more}"))));
    let again = |term| format!("2 log term={term} from=2 entries=1");

    assert_eq!(violated(&again(1)), []);
    assert_eq!(violated(&again(2)), [EntriesStay]);
    let late = format!("{}; 2 ack term=1 index=2", again(2));
    assert_eq!(violated(&late), []);

    // While the events continue, the entry may still arrive.
    let mut checker = Checker::new();
    let source = checker.add_source("test");
    let text = String::from_iter(case(EARLY_RESPONSE).iter().map(|it| format!("{it}\n")));
    checker.push(source, text.as_bytes()).unwrap();
    assert_eq!(checker.report().violations, []);
}

#[test]
fn older_term_is_the_cause_of_what_its_request_does() {
    let report = check(&after_first_commit(
        "2 save term=2; 2 ack term=1 index=1 saved_term=2; 2 log term=2 from=1 entries=2",
    ));
    assert_eq!(causes(&report), [RejectOlderTerms]);
    assert_eq!(report.violations[1].follows, Some(RejectOlderTerms));
}

#[test]
fn reported_double_vote_is_blamed_on_the_second_vote() {
    let report = check(&after_first_commit(
        "3 start term=0; 3 save term=2 vote=1; 3 vote term=2 to=1
         3 start term=0; 3 save term=2 vote=2; 3 vote term=2 to=2; 2 got_vote term=2 peer=3",
    ));
    let double_votes = report.violations.iter();
    let double_votes = Vec::from_iter(double_votes.filter(|it| it.invariant == OneVote));

    assert_eq!(double_votes.len(), 1);
    let (first, second) = (&double_votes[0].proof[0], &double_votes[0].step);
    assert_eq!(second.line, first.line + 3);
}

#[test]
fn groups_are_checked_separately() {
    let report = check(&events(
        "1 leader group=1 term=1; 2 leader group=2 term=1; 3 leader group=2 term=1",
    ));
    assert_eq!((report.groups, report.members), (2, 3));
    assert_eq!(report.violations.len(), 1);
    assert_eq!(report.violations[0].group.as_deref(), Some("2"));
}

#[test]
fn consequences_do_not_hide_a_later_bug() {
    let double_vote = "2 save term=3; 2 vote term=1 to=3; 3 got_vote term=1 peer=2
                       3 leader term=1; 3 commit index=1; 3 applied entry=1@1 digest=8 state=6";
    let report = check(&after_first_commit(double_vote));
    let all = report.violations.iter();
    assert_eq!(
        Vec::from_iter(all.map(|it| (it.invariant, it.follows))),
        [
            (OneVote, None),
            (ElectionSafety, Some(OneVote)),
            (StateMachineSafety, Some(OneVote)),
            (SameState, Some(OneVote)),
        ]
    );

    let later = format!("{double_vote}; 4 leader term=7; 5 leader term=7");
    let report = check(&after_first_commit(&later));
    assert_eq!(causes(&report), [OneVote, ElectionSafety]);
}

#[test]
fn member_that_never_takes_a_step_is_held_to_the_kinds_of_the_others() {
    let report = check(&after_first_commit("2 save term=2 vote=2; 2 leader term=2"));
    assert_eq!(causes(&report), [ElectedByQuorum]);
}

#[test]
fn durable_snapshot_may_be_acknowledged_without_a_sync() {
    let received = "2 log term=1 snapshot=9@1";
    let report = |text: String| check(&after_first_commit(&text));

    let early = report(format!("{received}; 2 ack term=1 to=1 index=9"));
    assert_eq!(causes(&early), [SyncBeforeAck]);
    let durable = report(format!(
        "{received}; 2 snapshot entry=9@1; 2 ack term=1 to=1 index=9"
    ));
    assert_eq!(causes(&durable), []);
}

#[test]
fn acknowledged_entry_restricts_a_vote_if_syncs_are_not_reported() {
    let report = check(&events(
        "3 start term=0 entries=; 3 log term=1 from=1 entries=1; 3 ack term=1 index=1
         3 vote term=2 to=2 entry=0@0",
    ));
    assert_eq!(causes(&report), [ElectionRestriction]);
}

#[test]
fn later_step_is_not_the_cause_of_an_earlier_one() {
    let report = check(&after_first_commit("2 applied index=1; 2 start term=0"));
    assert_eq!(causes(&report), [TermRises, ApplyInOrder]);
}

#[test]
fn first_wrong_step_is_reported_although_later_ones_have_lower_terms() {
    let report = check(&events(
        "1 save term=7; 1 start term=0; 1 save term=2; 1 start term=0
         2 save term=8; 2 start term=0; 2 save term=1; 2 start term=0",
    ));
    assert_eq!(causes(&report), [TermRises]);
    let first = &report.violations[0];
    assert_eq!((first.member.as_str(), first.step.line), ("1", 2));
}

#[test]
fn destroyed_data_voids_only_the_promises_of_its_member() {
    // Member 2 forgets its entry, and helps member 3 to win without it.
    let amnesia = "2 start term=0 snapshot=0@0:[1,2,3] entries=; 2 save term=2 vote=3
                   2 vote term=2 to=3 entry=0@0; 3 log term=0 from=1; 3 save term=2 vote=3
                   3 got_vote term=2 peer=2; 3 leader term=2";
    let report = |text: &str| check(&after_first_commit(&text.replace("AMNESIA", amnesia)));

    for mark in ["damaged", "damaged; 2 wiped"] {
        let excused = report(&format!("2 {mark}; AMNESIA"));
        assert_eq!(excused.violations, [], "{mark}");
        assert_eq!(excused.excused.last(), Some(&LeaderCompleteness), "{mark}");

        let of_other_member = report("1 damaged; AMNESIA");
        assert_eq!(causes(&of_other_member), [TermRises], "{mark}");

        let in_other_term = report(&format!(
            "2 {mark}; AMNESIA; 4 leader term=3; 5 leader term=3"
        ));
        assert_eq!(causes(&in_other_term), [ElectionSafety], "{mark}");
    }

    // A later leader lacks the entry too, which member 1 still has and acknowledges.
    let later = "2 damaged; AMNESIA; 3 save term=4 vote=3; 3 got_vote term=4 peer=2
                 3 leader term=4; 1 save term=4";
    let lost = report(&format!("{later}; 1 ack term=4 to=3 index=1"));
    assert_eq!(lost.violations, []);
    assert!(lost.excused.contains(&AckLeadersLog));
    let invented = "1 log term=4 from=2 entries=3; 1 synced entry=2@3; 1 ack term=4 to=3 index=2";
    assert_eq!(
        causes(&report(&format!("{later}; {invented}"))),
        [AckLeadersLog]
    );

    // A wiped member is bound by its new promises, and a damaged one by rules that need no disk.
    let forgets_again = report("2 damaged; 2 wiped; AMNESIA; 2 start term=0");
    assert_eq!(causes(&forgets_again), [TermRises]);
    let votes_early = report("2 damaged; 2 vote term=2 to=1");
    assert_eq!(causes(&votes_early), [SaveBeforePromise]);

    // The member's own loss is named, and a later process has no excuse for forgetting itself.
    let restart = "2 damaged; 2 start term=0 entries=1/7";
    assert_eq!(report(restart).excused, [TermRises]);
    let falls = "2 save term=5; 2 save term=4";
    assert_eq!(causes(&report(&format!("{restart}; {falls}"))), [TermRises]);
    assert_eq!(causes(&report(&format!("2 damaged; {falls}"))), []);

    // A member that was removed before its wipe had no promises left on which others relied.
    assert_eq!(causes(&report("2 wiped; AMNESIA")), [LeaderCompleteness]);

    // A void term in which no entry was lost does not excuse a later difference of states.
    let diverged = "2 damaged; 2 start term=0 entries=; 2 save term=1 vote=1; 2 vote term=1 to=1
                    4 applied index=9 state=1 restored=true
                    5 applied index=9 state=2 restored=true";
    assert_eq!(causes(&report(diverged)), [SameState]);

    // Damage that has destroyed nothing excuses nothing.
    let intact = "2 damaged; 2 start term=1 vote=1 entries=1/7; 2 save term=2 vote=1
                  2 vote term=2 to=1; 1 leader term=2; 3 leader term=2; 1 got_vote term=2 peer=2";
    assert!(
        report(intact)
            .violations
            .iter()
            .any(|it| it.invariant == ElectionSafety)
    );
}

#[test]
fn violation_shows_the_log_before_a_wrong_truncation() {
    let report = check(&after_first_commit("2 log term=2 from=1 entries=2"));
    let violation = &report.violations[0];
    let log = violation.logs.iter().find(|log| log.member == "2").unwrap();

    assert_eq!((violation.index, violation.incarnation), (Some(1), 1));
    assert_eq!((log.first, log.entries[0].unwrap().round), (1, 1));
}

#[test]
fn dangerous_situations_are_counted() {
    let report = check(&after_first_commit(
        "1 log term=1 from=2 entries=1:[2,3]; 1 start term=1 vote=1 entries=1/7+1:[2,3]
         1 log term=2 from=2 entries=2
         2 log term=1 from=2 entries=1:[2,3]; 2 synced entry=2@1; 2 save term=2 vote=2
         3 save term=2 vote=2; 3 vote term=2 to=2; 3 start term=2 vote=2 entries=
         2 got_vote term=2 peer=3; 2 leader term=2; 2 log term=2 from=3 entries=2
         2 synced entry=3@2; 2 got_ack term=2 peer=3 index=3; 2 commit term=2 index=3
         3 log term=2 from=1 entries=1/7+1+1; 3 log term=2 snapshot=3@2
         3 start term=2 vote=2 snapshot=3@2 entries=",
    ));
    assert_eq!(report.violations, []);
    for situation in Situation::ALL {
        assert!(report.situations[situation] > 0, "{situation:?}");
    }

    let quiet = check(&after_first_commit(""));
    assert_eq!(quiet.situations.values().sum::<u64>(), 0);
    assert!(check(&events("1 leader term=1")).situations.is_empty());
}

#[test]
fn differing_states_name_their_last_agreement_and_the_steps_since() {
    let report = check(&after_first_commit(
        "1 applied index=2 state=6 restored=true
         2 start term=1 vote=1 entries=1/7; 2 applied index=2 state=7 restored=true",
    ));
    let violation = report
        .violations
        .iter()
        .find(|it| it.invariant == SameState);
    assert_eq!(
        violation.unwrap().divergence.as_ref().unwrap().to_string(),
        "The states last agreed after entry 1. Since then, 2 has restarted, and 1 has only applied \
         entries."
    );
}

#[test]
fn members_can_be_named_by_their_own_sources() {
    let mut checker = Checker::new();
    for (name, event) in ["n1", "n2"]
        .into_iter()
        .zip(events("7 leader term=1; 8 leader term=1"))
    {
        let source = checker.add_source(name);
        checker
            .push(source, format!("{event}\n").as_bytes())
            .unwrap();
    }
    let violation = &checker.finish().unwrap().violations[0];

    let named = named_by_sources(violation);
    assert_eq!(
        (violation.member.as_str(), named.member.as_str()),
        ("8", "n2")
    );
    assert!(named.fact.to_string().contains("n1"), "{named}");
}
