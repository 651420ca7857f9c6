//! The usual ways of writing events by hand are understood. Where they are ambiguous, or steps are
//! missing, the report has a gap. Neither hides a similar violation.

use std::fmt::Write as _;

use ordeal_checker::protocol::Invariant::{self, *};
use ordeal_checker::protocol::{Checker, GapCause, Kind, Report};
use serde_json::json;

use super::notation::{after_first_commit, by_member, causes, check, events};

/// Member 2 syncs and acknowledges one entry.
const ACKNOWLEDGED: &str =
    "2 log term=1 from=1 entries=1; 2 synced entry=1@1; 2 ack term=1 index=1";

/// Members 1 and 2 have five committed entries. Member 1 has applied all, and member 2 the first.
const BEHIND: &str = "
    1 log term=1 from=2 entries=1+1+1+1; 1 commit index=5
    1 applied index=2; 1 applied index=3; 1 applied index=4; 1 applied index=5
    2 log term=1 from=2 entries=1+1+1+1; 2 commit index=5";
const RESTART: &str = "2 start term=1 vote=1 entries=1/7+1+1+1+1";

/// Returns the violated invariants of `report`, which must have no gap.
fn decided(report: &Report) -> Vec<Invariant> {
    assert_eq!(report.gaps, []);
    causes(report)
}

/// Returns the only gap of `report`, which must have no violation.
fn undecided(report: &Report) -> &GapCause {
    assert_eq!(report.violations, []);
    assert_eq!(report.gaps.len(), 1, "{:?}", report.gaps);
    &report.gaps[0].cause
}

fn alone(text: &str) -> Report {
    check(&events(text))
}

fn continued(text: &str) -> Report {
    check(&after_first_commit(text))
}

/// Checks the same events as [`continued`], as those of a cluster that has stopped.
fn completed(text: &str) -> Report {
    let mut checker = Checker::new();
    let source = checker.add_source("test");
    for event in after_first_commit(text) {
        let line = format!("{event}\n");
        checker.push(source, line.as_bytes()).unwrap();
    }
    checker.end_whole(source).unwrap();
    checker.report()
}

#[test]
fn placeholder_is_no_vote_unless_a_member_has_that_name() {
    for none in ["0", "\"0\"", "-1", "\"\""] {
        let votes = format!("2 start term=1 vote={none}; 2 save term=2 vote={none}");
        let votes = format!("{votes}; 2 save term=2 vote=1; 2 vote term=2 to=1");
        let violated = |more: &str| decided(&alone(&format!("{votes}; {more}")));

        assert_eq!(violated(""), [], "{none}");
        assert_eq!(violated(&format!("2 save term=2 vote={none}")), [VoteStays]);
        assert_eq!(
            violated(&format!("2 start term=2 vote={none}")),
            [VoteStays]
        );
        assert_eq!(violated(&format!("{none} start")), [VoteStays]);
        assert_eq!(violated(&format!("3 members voters=[{none}]")), [VoteStays]);
    }
}

#[test]
fn many_placeholders_leave_room_for_a_forgotten_vote() {
    let mut text = String::new();
    for term in 1..=300 {
        write!(
            text,
            "2 save term={term} vote=0; 2 save term={term} vote=1;"
        )
        .unwrap();
    }
    assert_eq!(decided(&alone(&(text + "2 save term=300"))), [VoteStays]);
}

#[test]
fn vote_that_the_leader_supersedes_still_binds() {
    let superseded = "3 save term=2 vote=2; 3 vote term=2 to=2; 3 save term=2 leader=1";
    let violated = |more: &str| decided(&continued(&format!("{superseded}; {more}")));

    assert_eq!(violated("3 start term=2 vote=1 leader=1 entries="), []);
    assert_eq!(violated("3 start term=2 leader=-1 entries="), [VoteStays]);
    assert_eq!(violated("3 save term=2 vote=3 leader=1"), [VoteStays]);

    let second_vote = continued(&format!("{superseded}; 3 vote term=2 to=1"));
    assert!((second_vote.violations.iter()).any(|it| it.invariant == OneVote));
}

#[test]
fn null_entries_are_an_empty_log_if_the_start_describes_one() {
    let restarted = |first: &str, fields: &str| {
        alone(&format!(
            "2 start {first}; {ACKNOWLEDGED}; 2 start term=1 {fields}"
        ))
    };

    for fields in ["snapshot=0@0:[1,2,3] entries=null", "from=1 entries=null"] {
        assert_eq!(decided(&restarted(fields, fields)), [EntriesStay]);
    }
    let ambiguous = restarted("entries=null", "entries=null");
    assert_eq!(undecided(&ambiguous), &GapCause::NullEntries);
    assert_eq!(decided(&restarted("entries=null", "entries=1")), []);
}

#[test]
fn omitted_entries_are_a_gap_if_no_list_is_ever_empty() {
    let restarts = format!("{ACKNOWLEDGED}; 2 start term=1 entries=1; 2 start term=1");
    let omits_empty_lists = alone(&format!("2 start; {restarts}"));
    assert_eq!(undecided(&omits_empty_lists), &GapCause::OmittedEntries);

    assert_eq!(
        decided(&alone(&format!("2 start entries=; {restarts}"))),
        []
    );
    assert_eq!(
        decided(&alone(&format!("2 start; {ACKNOWLEDGED}; 2 start"))),
        []
    );
}

#[test]
fn each_kill_hides_at_most_one_applied_entry() {
    let violated = |more: &str| decided(&continued(&format!("{BEHIND}; {RESTART}; {more}")));

    for index in 1..=3 {
        assert_eq!(violated(&format!("2 applied index={index}")), []);
    }
    assert_eq!(violated("2 applied index=4"), [ApplyInOrder]);
    assert_eq!(violated(&format!("{RESTART}; 2 applied index=4")), []);
    assert_eq!(
        violated(&format!("{RESTART}; 2 applied index=5")),
        [ApplyInOrder]
    );

    for state in [
        "2 applied index=4 restored=true",
        "2 log term=1 snapshot=4@1",
    ] {
        assert_eq!(violated(&format!("{state}; 2 applied index=5")), []);
    }
    let from_snapshot = "2 start term=1 vote=1 snapshot=4@1 entries=1; 2 applied index=5";
    assert_eq!(violated(from_snapshot), []);
}

#[test]
fn skip_at_a_restart_is_a_gap_if_snapshots_are_unknown() {
    let report = alone(
        "1 start; 1 applied index=1; 1 applied index=2; 1 applied index=3
         2 start; 2 applied index=1; 2 start; 2 applied index=4",
    );
    assert!(matches!(
        undecided(&report),
        GapCause::UnreportedState { index: 3, .. }
    ));
}

#[test]
fn durable_state_machine_compacts_what_it_has_flushed() {
    let applied = "3 log term=1 snapshot=5@1; 3 snapshot entry=5@1; 3 log term=1 from=6 entries=1+1
                   3 synced entry=7@1; 3 commit index=7; 3 applied index=5 restored=true
                   3 applied index=6; 3 applied index=7";
    let report = |more: &str| continued(&format!("{applied}; {more}"));

    let unreported = report("3 compact index=6");
    assert!(matches!(
        undecided(&unreported),
        GapCause::UnreportedFlush { index: 6, .. }
    ));
    assert_eq!(
        decided(&report("3 snapshot entry=6@1; 3 compact index=6")),
        []
    );
    let early = report("3 snapshot entry=6@1; 3 compact index=7");
    assert_eq!(decided(&early), [SnapshotBeforeCompaction]);

    let resumed = "1 snapshot entry=1@1; 3 start term=1 snapshot=5@1 entries=1+1
                   3 applied index=6 restored=true";
    assert_eq!(
        decided(&report(&format!("{resumed}; 3 compact index=6"))),
        []
    );
    let beyond = report(&format!("{resumed}; 3 compact index=7"));
    assert_eq!(decided(&beyond), [SnapshotBeforeCompaction]);
}

#[test]
fn stopped_member_is_checked_again_from_its_next_start() {
    let stray = "2 save term=0; 2 applied index=9";
    let resumed = "2 start term=4 vote=2 snapshot=0@0:[1,2,3] entries=3+4; 2 leader term=4";
    let report = |more: &str| continued(&format!("2 stopped; {stray}; {resumed}; {more}"));

    assert!(matches!(undecided(&report("")), GapCause::Stopped { .. }));
    assert_eq!(causes(&report("2 save term=3")), [TermRises]);
    assert_eq!(
        causes(&report("2 save term=5 vote=2; 2 leader term=5")),
        [ElectedByQuorum]
    );
    assert_eq!(causes(&continued("2 save term=0; 2 stopped")), [TermRises]);
}

#[test]
fn events_without_a_member_reach_every_member_of_the_file() {
    let report = |kinds: &[&str]| {
        let mut all = events("1 save group=1 term=5; 1 save group=2 term=5");
        all.extend(kinds.iter().map(|kind| json!({"event": kind})));
        all.extend(events(
            "1 start group=1 term=1; 1 save group=2 term=5; 1 start group=2 term=1",
        ));
        check(&all)
    };

    assert_eq!(decided(&report(&[])), [TermRises, TermRises]);
    assert!(matches!(
        undecided(&report(&["stopped"])),
        GapCause::Stopped { .. }
    ));
    assert_eq!(decided(&report(&["wiped"])), [TermRises]);
    assert_eq!(
        decided(&report(&["wiped", "damaged", "wiped", "damaged"])),
        []
    );
    assert_eq!(
        decided(&report(&["damaged", "wiped", "damaged", "wiped"])),
        [TermRises]
    );
}

#[test]
fn events_for_a_group_reach_only_its_members_in_their_order() {
    let fallen_groups = |notices: &[(&str, Option<u32>)]| {
        let mut all = events("1 save group=1 term=5; 1 save group=2 term=5");
        let notice = |(kind, group): &(_, _)| json!({"event": kind, "group": group});
        all.extend(notices.iter().map(notice));
        all.extend(events(
            "1 start group=1 term=1; 1 save group=1 term=5; 1 start group=1 term=1
             1 start group=2 term=1",
        ));
        Vec::from_iter(check(&all).violations.into_iter().flat_map(|it| it.group))
    };

    // Damage excuses every later start, but a wipe only the first.
    assert_eq!(fallen_groups(&[("damaged", Some(1))]), ["2"]);
    assert_eq!(fallen_groups(&[("wiped", Some(2))]), ["1"]);
    assert_eq!(
        fallen_groups(&[("damaged", Some(1)), ("wiped", None)]),
        ["1"]
    );
    assert!(fallen_groups(&[("wiped", None), ("damaged", Some(1))]).is_empty());
}

#[test]
fn fields_of_other_kinds_are_named() {
    assert!(continued("").ignored_fields.is_empty());

    let report = continued("2 applied index=2 term=1; 2 commit index=1 log_term=1 peer=null");
    assert_eq!(report.ignored_fields, ["commit.log_term", "applied.term"]);
}

#[test]
fn entry_that_no_event_announced_shows_a_gap() {
    let replaced = continued("2 start term=2 entries=2");
    assert!(matches!(
        undecided(&replaced),
        GapCause::UnreportedEntry { .. }
    ));

    // An entry that the member has had before proves no gap, so its return is a loss.
    let resurrected = "2 log term=1 from=2 entries=1; 2 save term=2; 2 log term=2 from=2 entries=2
                       2 synced entry=2@2; 2 start term=2 entries=1/7+1";
    assert_eq!(decided(&continued(resurrected)), [EntriesStay]);
}

#[test]
fn responses_that_only_their_receivers_report_are_named() {
    let without = |kinds: &[&str]| {
        let mut all = after_first_commit("");
        all.retain(|event| kinds.iter().all(|kind| event["event"] != *kind));
        check(&all).unreported_responses()
    };

    assert_eq!(without(&["vote", "ack"]), [Kind::Vote, Kind::Ack]);
    assert_eq!(without(&["vote", "got_vote", "ack"]), [Kind::Ack]);
    assert_eq!(without(&[]), []);
}

#[test]
fn gaps_are_worded_with_their_place_and_fix() {
    let reports = [
        continued("2 stopped reason=\"full\\n\""),
        continued("2 start term=2 entries=2"),
        continued("2 start term=1 vote=1 entries=null"),
        alone(&format!(
            "2 start; {ACKNOWLEDGED}; 2 start entries=1; 2 start"
        )),
        continued(&format!("{BEHIND}; 2 start; 2 applied index=5")),
        continued("2 log term=1 snapshot=5@1; 2 snapshot entry=5@1; 2 compact index=6"),
        completed(
            "1 log term=1 from=2 entries=1; 1 got_ack term=1 peer=2 index=2
             2 start term=1 vote=1 snapshot=0@0:[1,2,3] entries=1/7",
        ),
    ];
    let gaps = reports.iter().map(|report| format!("{}\n", report.gaps[0]));
    insta::assert_snapshot!(String::from_iter(gaps));
}

#[test]
fn short_skip_of_one_member_does_not_hide_a_long_one_of_another() {
    let started = |member| format!("{member} start term=1 snapshot=0@0 entries=1+1+1+1+1+1");
    let skipping = |member, before: &str, after: &str| {
        let applied = |indexes: &str| {
            let each = indexes
                .chars()
                .map(|it| format!("{member} applied index={it};"));
            each.collect::<String>()
        };
        let (start, before, after) = (started(member), applied(before), applied(after));
        format!("{start}; {member} log term=1 from=7; {before} {start}; {after}")
    };

    let all = events(&(skipping(2, "1", "6") + &skipping(3, "12", "456")));
    for order in by_member(&all) {
        assert_eq!(decided(&check(&order)), [ApplyInOrder]);
    }
}

#[test]
fn received_acknowledgment_binds_its_sender_until_a_leader_replaces_the_entry() {
    let received = "1 log term=1 from=2 entries=1; 1 got_ack term=1 peer=3 index=2";
    let logged = "3 save term=1; 3 log term=1 from=1 entries=1/7+1";
    let restart = |term| format!("3 start term={term} snapshot=0@0:[1,2,3] entries=1/7");
    let violated = |steps: &str, term| {
        decided(&continued(&format!(
            "{received}; {steps}; {}",
            restart(term)
        )))
    };

    assert_eq!(violated(logged, 1), [EntriesStay]);
    assert_eq!(
        violated(&format!("{logged}; 3 save term=2"), 2),
        [EntriesStay]
    );
    let never_logged = "3 save term=1; 3 log term=1 from=1 entries=1/7";
    assert_eq!(violated(never_logged, 1), []);
    let whole = completed(&format!("{received}; {never_logged}; {}", restart(1)));
    assert!(matches!(
        undecided(&whole),
        GapCause::UnloggedAck { index: 2, .. }
    ));
    let later = format!("{never_logged}; {}; 3 save term=2", restart(1));
    assert_eq!(violated(&later, 2), [EntriesStay]);

    let replaced = format!("{logged}; 3 save term=2; 3 log term=2 from=2 entries=2");
    assert_eq!(violated(&replaced, 2), []);

    // A wipe frees a member only from the promises of the terms that it had reached.
    let empty = "3 wiped; 3 start term=0 snapshot=0@0:[1,2,3] entries=";
    assert_eq!(violated(&format!("{empty}; {logged}"), 1), [EntriesStay]);
    assert_eq!(
        violated(&format!("{logged}; {empty}; {never_logged}"), 1),
        []
    );

    let unknown = continued(&format!(
        "{received}; {logged}; 3 start term=1 entries=null"
    ));
    assert_eq!(undecided(&unknown), &GapCause::NullEntries);
}

#[test]
fn leader_zero_needs_a_member_of_that_name() {
    let forgotten = "2 save term=1 vote=1; 2 start term=1 vote=0 leader=0";
    assert_eq!(undecided(&alone(forgotten)), &GapCause::LeaderZero);
    assert_eq!(decided(&alone(&format!("{forgotten}; 0 start"))), []);
}

#[test]
fn vote_for_member_zero_binds_where_another_value_means_none() {
    let steps = "1 start term=0; 1 save term=1 vote=-1; 1 save term=1 vote=0; 1 vote term=1 to=0
                 1 start term=1 vote=-1";
    assert_eq!(decided(&alone(steps)), [VoteStays]);
}
