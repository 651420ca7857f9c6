//! Tests the incidents that the real checks' findings give, on three nodes.
//!
//! The operations of a script begin at 1 s, 2 s and so on, take 10 ms, and go to n1, n2 and n3 in
//! turn. Other times are in milliseconds, and a fault's id is its start.

mod kinds;

use super::evidence::leaves_majority;
use super::*;
use crate::checks::diagnosis::{diagnose, written_elements};
use crate::finding::facts::{Link, Window};
use crate::finding::traits::Responder;
use crate::tests::{events_of, observation, verdict_of};
use crate::timeline;
use ordeal_checker::finding::{Anomaly, Finding};
use ordeal_checker::history::Event;
use serde_json::{from_value, json};
use std::convert::Infallible;

/// The notation of a fault, its nodes, its start and its end.
type Fault<'a> = (&'a str, &'a str, u64, u64);

const BLACKOUT: &str = "power-loss all";
const ALL: &str = "n1 n2 n3";

fn ms(count: u64) -> Time {
    Time(count * 1_000_000)
}

fn window(from: u64, to: u64) -> Window {
    Window {
        from: ms(from),
        to: ms(to),
    }
}

/// Groups the anomalies of `verdict`, in a cluster that n1 leads.
fn groups_of(verdict: &Verdict, events: &[Event], faults: &[Fault<'_>]) -> Vec<Group> {
    let history = || Ok::<_, Infallible>(events.iter().cloned().map(Ok));
    let class = |event: &Event| (!written_elements(event).is_empty()).then_some("");
    let Ok(diagnoses) = diagnose(verdict, true, history);
    let Ok(witnesses) = Witnesses::of(&diagnoses, history, &class);

    let faults = faults
        .iter()
        .map(|(what, nodes, from, to)| timeline::Fault::sample(what, nodes, ms(*from), ms(*to)));
    let statuses = [observation(0, "n1", "leader", Some(1))];
    let timeline = Timeline::sample(3, faults.collect(), &statuses);
    groups(verdict, &diagnoses, &witnesses, &timeline)
}

fn groups_in(workload: &str, events: &[Event], faults: &[Fault<'_>]) -> Vec<Group> {
    groups_of(&verdict_of(workload, events), events, faults)
}

/// Returns the only incident of `script`.
fn incident_of(workload: &str, script: &str, faults: &[Fault<'_>]) -> Incident {
    let groups = groups_in(workload, &events_of(script), faults);
    assert!(
        groups.len() == 1 && groups[0].later.is_empty(),
        "{groups:?}"
    );
    groups[0].first.clone()
}

fn cause_of(incident: Incident) -> Option<(u32, Link)> {
    incident.cause.map(|cause| (cause.fault, cause.link))
}

/// n3 returns the new value at 3 s, and the old one at 6 s. n1 and n2 are right in between.
const STALE_AT_N3: &str = "write 1 ok; write 2 ok; read null 2; read null 2; read null 2;
    read null 1; final read null 2";

#[test]
fn window_begins_when_the_same_node_was_last_right() {
    let faults = [
        ("pause n2", "n2", 1_100, 1_200),
        ("packets all: delay 5ms", ALL, 2_500, 3_500),
        ("kill n1", "n1", 3_600, 3_700),
        (BLACKOUT, ALL, 6_100, 6_200),
    ];
    let incident = incident_of("register", STALE_AT_N3, &faults);

    assert_eq!(incident.window, Some(window(3_000, 6_010)));
    assert_eq!(incident.candidates, [2_500, 3_600]);
    assert_eq!(incident.cause, None);
}

#[test]
fn read_of_another_node_does_not_shorten_the_window() {
    // n3 last answers at 3 s. n2 shows at 5 s that the indeterminate write took effect.
    let script = "write 1 ok; read null 1; read null 1; write 2 info; read null 2; read null 1;
        final read null 2";
    let incident = incident_of("register", script, &[("kill n3", "n3", 4_100, 4_200)]);

    assert_eq!(incident.window, Some(window(3_000, 6_010)));
    assert_eq!(incident.candidates, [4_100]);
}

#[test]
fn final_reads_alone_do_not_clear_earlier_faults() {
    let script = "add 1 ok; final read-set null [1,7]";
    let incident = incident_of("set", script, &[("kill n2", "n2", 1_100, 1_200)]);

    assert_eq!(incident.window, Some(window(0, 2_010)));
    assert_eq!(incident.candidates, [1_100]);
}

#[test]
fn window_of_a_wrong_sum_includes_every_write_that_would_account_for_it() {
    let from = |transfers: &str, last: &str| {
        let script = format!("{transfers} final read null {last}");
        incident_of("bank", &script, &[]).window.map(|it| it.from)
    };
    let other = r#"transfer {"from":2,"to":3,"amount":1} ok;"#;
    let equal = r#"transfer {"from":0,"to":1,"amount":4} ok;"#;
    let rest = r#""2":99,"3":101,"4":100,"5":100,"6":100,"7":100"#;

    let two = [other, equal, equal].concat();
    assert_eq!(
        from(&two, &format!(r#"{{"0":96,"1":104,{rest}}}"#)),
        Some(ms(2_000))
    );
    // The check lists only the newest five.
    let eight = other.to_owned() + &equal.repeat(8);
    assert_eq!(
        from(&eight, &format!(r#"{{"0":72,"1":128,{rest}}}"#)),
        Some(ms(0))
    );
}

#[test]
fn result_without_a_proof_ends_the_window_where_the_search_failed() {
    let script = "write 1 ok; write 2 ok; cas [2,5] false; write 3 ok; final read null 3";
    let incident = incident_of("register", script, &[]);

    assert_eq!(incident.window.map(|it| it.to), Some(ms(3_010)));
    assert_eq!(incident.traits.operation.as_deref(), Some("cas"));
}

#[test]
fn read_is_stale_if_only_the_search_proves_it() {
    let script = "write 1 ok; write 1 info; write 2 ok; read null 1; write 3 ok; read null 1;
        final read null 3";
    let incident = incident_of("register", script, &[]);

    assert_eq!(incident.anomaly_kind(), AnomalyKind::StaleRead);
}

#[test]
fn fault_is_in_effect_until_its_nodes_have_served() {
    let script = "write 1 ok; write 2 ok; write 3 ok; read null 2; final read null 3";
    let faults = [("kill n2", "n2", 100, 200), ("kill n3", "n3", 300, 400)];
    let incident = incident_of("register", script, &faults);

    // n2 acknowledged a write at 2 s, but n3 only the one that the read missed.
    assert_eq!(incident.window, Some(window(3_000, 4_010)));
    assert_eq!(incident.candidates, [300]);
}

#[test]
fn cut_is_the_cause_only_if_a_node_answered_during_it() {
    let cause = |faults: &[Fault<'_>]| cause_of(incident_of("register", STALE_AT_N3, faults));
    let observer = ("isolate n3", "n3", 5_900, 6_100);

    assert_eq!(cause(&[observer]), Some((5_900, Link::AnsweredAlone)));
    assert_eq!(cause(&[("isolate n3", "n3", 5_000, 5_900)]), None);
    assert_eq!(cause(&[("isolate n1", "n1", 5_900, 6_100)]), None);
    // The missed write was acknowledged in isolation too, so the evidence points at two faults.
    assert_eq!(cause(&[("isolate n2", "n2", 1_900, 3_100), observer]), None);
}

#[test]
fn incident_is_cut_off_even_if_no_single_cut_is_its_cause() {
    let cut_off =
        |faults: &[Fault<'_>]| incident_of("register", STALE_AT_N3, faults).traits.cut_off;
    let both = [
        ("isolate n2", "n2", 1_900, 3_100),
        ("isolate n3", "n3", 5_900, 6_100),
    ];

    assert_eq!(cut_off(&both), Some(true));
    assert_eq!(cut_off(&[("isolate n1", "n1", 5_900, 6_100)]), Some(false));
}

#[test]
fn stale_read_fits_a_loss_only_if_the_missed_write_is_never_seen_again() {
    let overwritten = "write 1 ok; write 2 ok; read null 1; write 3 ok; final read null 3";
    let incident = incident_of("register", overwritten, &[]);

    assert_eq!(incident.anomaly_kind(), AnomalyKind::StaleRead);
    assert!(incident.fits_loss);
    assert!(!incident_of("register", STALE_AT_N3, &[]).fits_loss);
}

#[test]
fn power_loss_is_the_cause_only_if_it_took_the_latest_writes() {
    let cause = |survivors: &str, faults: &[Fault<'_>]| {
        let script = format!("add 1 ok; add 2 ok; add 3 ok; final read-set null {survivors}");
        cause_of(incident_of("set", &script, faults))
    };
    let blackout = (BLACKOUT, ALL, 2_500, 2_600);

    assert_eq!(cause("[1,3]", &[blackout]), Some((2_500, Link::Destroyed)));
    assert_eq!(cause("[2,3]", &[blackout]), None, "a later write survived");
    assert_eq!(
        cause("[1,3]", &[("pause n2", "n2", 2_100, 2_200), blackout]),
        None
    );
    assert_eq!(cause("[1,3]", &[("kill all", ALL, 2_500, 2_600)]), None);
    assert_eq!(
        cause("[1,3]", &[("power-loss n2", "n2", 2_500, 2_600)]),
        None
    );

    let harmless = ("slow-cpu n2: 10%", "n2", 2_100, 2_200);
    assert_eq!(
        cause("[1,3]", &[harmless, blackout]),
        Some((2_500, Link::Destroyed))
    );
}

#[test]
fn later_anomalies_of_an_object_are_consequences_of_its_first() {
    let script = "write 1 ok; write 2 ok; read null 1; read null 2; write 3 ok; final read null 2";
    let incident = incident_of("register", script, &[(BLACKOUT, ALL, 5_500, 5_600)]);

    assert_eq!(incident.anomaly_kind(), AnomalyKind::StaleRead);
    assert_eq!(
        (incident.consequences, incident.window),
        (1, Some(window(2_000, 3_010)))
    );
    assert!(incident.candidates.is_empty() && incident.cause.is_none());
}

#[test]
fn loss_is_shown_by_its_first_illegal_result() {
    let script = "write 1 ok; write 2 ok; read null 1; read null 1; final read null 1";
    let incident = incident_of("register", script, &[(BLACKOUT, ALL, 3_500, 3_600)]);

    assert_eq!(incident.anomaly_kind(), AnomalyKind::LostWrite);
    assert_eq!(incident.window, Some(window(2_000, 3_010)));
    assert_eq!(incident.axis, Axis::Consistency);
    assert!(incident.candidates.is_empty() && incident.cause.is_none());
}

#[test]
fn group_does_not_split_by_cause() {
    let script = "add 1 ok; add 2 ok; add 3 ok; add 4 ok; add 5 ok; final read-set null [2,3,4]";
    let events = events_of(script);
    let faults = [
        ("isolate n1", "n1", 900, 1_100),
        (BLACKOUT, ALL, 5_500, 5_600),
    ];
    let groups = groups_in("set", &events, &faults);

    assert_eq!((groups.len(), groups[0].count), (1, 2));
    let causes = Vec::from_iter(groups[0].incidents().cloned().filter_map(cause_of));
    assert_eq!(
        causes,
        [(900, Link::AnsweredAlone), (5_500, Link::Destroyed)]
    );
}

#[test]
fn kind_that_precedes_every_fault_gets_no_cause() {
    // The second half of the script is on a key of its own.
    let causes = |first_read: &str| {
        let script = format!("write 1 ok; read null {first_read}; write 2 ok; read null null");
        let mut events = events_of(&script);
        (events[4..].iter_mut()).for_each(|event| event.key = Some(4.into()));

        let groups = groups_in("register", &events, &[("isolate n1", "n1", 3_900, 4_100)]);
        groups[0]
            .incidents()
            .filter(|it| it.cause.is_some())
            .count()
    };
    assert_eq!((causes("1"), causes("null")), (1, 0));
}

/// Returns the incident of a crash of n1 at 4.5 s with `message`. The node serves at 1 s and 4 s.
fn crash(message: &str, faults: &[Fault<'_>]) -> Incident {
    let details = json!({ "time": ms(4_500), "output": { "line": message } });
    let mut crash = Anomaly::new("unplanned_death", &details);
    crash.nodes = vec!["n1".to_owned()];
    let mut finding = Finding::new("check", Validity::Invalid, &"");
    finding.anomalies = vec![crash];

    let events = events_of("write 1 ok; write 2 ok; write 3 ok; write 4 ok");
    let mut verdict = verdict_of("register", &events);
    verdict.progress.findings = vec![finding];
    groups_of(&verdict, &events, faults).remove(0).first
}

#[test]
fn crash_is_tied_to_destroyed_data_only_if_the_node_names_the_file() {
    let (recent, earlier) = (
        ("power-loss n1", "n1", 4_100, 4_400),
        ("power-loss n1", "n1", 1_100, 1_400),
    );
    let cause = |message, fault| cause_of(crash(message, &[fault]));

    let named = "cannot open \"/data/wal\": bad checksum";
    assert_eq!(cause(named, recent), Some((4_100, Link::Destroyed)));
    assert_eq!(cause(named, earlier), None);
    for other in ["the wal is corrupt", "/data/old-wal is corrupt"] {
        assert_eq!(cause(other, recent), None, "{other}");
    }
}

#[test]
fn window_of_a_failed_start_begins_at_the_previous_start() {
    let (first_kill, pause, last_kill) = (
        ("kill n1", "n1", 500, 800),
        ("pause n2", "n2", 1_200, 1_500),
        ("kill n1", "n1", 4_100, 4_400),
    );

    let at_start = crash("", &[first_kill, pause, last_kill]);
    assert_eq!(at_start.window, Some(window(800, 4_500)));
    assert_eq!(at_start.candidates, [500, 1_200, 4_100]);

    let while_running = crash("", &[first_kill, pause]);
    assert_eq!(while_running.window, Some(window(4_000, 4_500)));
    assert_eq!(while_running.candidates, [0_u32; 0]);
}

#[test]
fn traits_describe_the_operation_that_went_wrong() {
    let stale = incident_of("register", STALE_AT_N3, &[]).traits;
    assert_eq!(stale.operation.as_deref(), Some("read"));
    assert_eq!(stale.answered_by, Some(Responder::Follower));

    let script = "add 1 ok; final read-set null []; final read-set null [1]";
    let late = incident_of("set", script, &[]).traits;
    assert_eq!(late.operation.as_deref(), Some("read-set"));

    let lost = incident_of("set", "add 1 ok; final read-set null []", &[]).traits;
    assert_eq!(lost.operation.as_deref(), Some("add"));
    assert_eq!(lost.answered_by, Some(Responder::Leader));
}

#[test]
fn only_full_partitions_leave_a_majority() {
    for (notation, nodes, expected) in [
        ("isolate n1", 3, true),
        ("isolate n1", 2, false),
        ("halves n1 n2 | n3 n4 n5", 5, true),
        ("halves n1 n2 | n3 n4", 4, false),
        ("ring n1 n2 n3 n4", 4, false),
        ("bridge n1 | n2 | n3", 3, false),
        ("one-way n1 -> n3", 3, false),
    ] {
        let found = leaves_majority(&notation.parse().unwrap(), nodes);
        assert_eq!(found, expected, "{notation}");
    }
}

/// Returns the axis of the first group, given a wrong step at 20 s, a report in a node's log at
/// 19.9 s, and a read at `read_at` that is not linearizable.
fn first_axis(read_at: u64) -> Axis {
    let events = [("invoke", read_at), ("ok", read_at + 10)].map(|(kind, at)| {
        let event = json!({
            "index": 0, "process": 0, "type": kind, "f": "read", "time": ms(at),
            "node": "n1", "value": 1,
        });
        Ok::<Event, Infallible>(from_value(event).unwrap())
    });

    let mut verdict = crate::tests::stored_verdict();
    let violated = |kind: &str, at: u64, events: &[u64]| {
        let details = json!({ "time": ms(at) });
        let mut anomaly = Anomaly::new(kind, &details).with_events(events.iter().copied());
        anomaly.nodes = vec!["n1".to_owned()];
        let mut finding = Finding::new("check", Validity::Invalid, &"");
        finding.anomalies = vec![anomaly];
        let mut axis = verdict.consistency.clone();
        axis.findings = vec![finding];
        axis
    };
    let step = violated("entries_differ", 20_000, &[]);
    let logged = violated("diverged_state", 19_900, &[]);
    let read = violated("nonlinearizable", read_at, &[0]);
    verdict.trace = Some(step);
    verdict.assertions = Some(logged);
    verdict.consistency = read;

    let history = || Ok(events.clone().into_iter());
    let Ok(diagnoses) = diagnose(&verdict, true, history);
    let Ok(witnesses) = Witnesses::of(&diagnoses, history, &|_: &Event| None);
    let timeline = Timeline::sample(5, Vec::new(), &[]);
    groups(&verdict, &diagnoses, &witnesses, &timeline)[0]
        .first
        .axis
}

#[test]
fn wrong_step_comes_first_unless_a_client_saw_an_anomaly_before() {
    assert_eq!(first_axis(30_000), Axis::Trace);
    assert_eq!(first_axis(10_000), Axis::Consistency);
}

#[test]
fn shortened_list_keeps_the_faults_nearest_to_a_crash() {
    let mut faults = Vec::from_iter([100, 300, 500].map(|at| ("pause n2", "n2", at, at + 50)));
    faults.push(("power-loss n1", "n1", 4_100, 4_400));
    assert_eq!(crash("", &faults).nearest, [4_100, 500, 300]);
}

#[test]
fn loss_is_nearest_to_the_fault_after_which_writes_survive_again() {
    let faults = [
        ("pause n2", "n2", 1_100, 1_200),
        ("pause n2", "n2", 1_300, 1_400),
        ("kill all", ALL, 3_500, 3_900),
        ("pause n2", "n2", 5_700, 5_800),
    ];
    let nearest = |survivors: &str| {
        let adds = "add 1 ok; add 2 ok; add 3 ok; add 4 ok; add 5 ok";
        let events = events_of(&format!("{adds}; final read-set null {survivors}"));
        groups_in("set", &events, &faults)[0].first.nearest[0]
    };

    assert_eq!(
        nearest("[4,5]"),
        3_500,
        "everything before the kill is lost"
    );
    assert_eq!(nearest("[2,3,4,5]"), 1_300, "only the first write is lost");
}

#[test]
fn cut_is_only_the_likely_cause_if_the_history_names_no_responders() {
    let events = events_of(STALE_AT_N3);
    let mut verdict = verdict_of("register", &events);
    verdict.responders_known = Some(false);
    let groups = groups_of(&verdict, &events, &[("isolate n3", "n3", 5_900, 6_100)]);

    assert_eq!(groups[0].first.cause, None);
    assert_eq!(groups[0].first.likely_cause, Some(5_900));
}

#[test]
fn fault_that_overlaps_the_nearest_one_is_listed_with_it() {
    let faults = [
        ("disk n1: slow-fsync 50ms", "n1", 1_500, 4_150),
        ("pause n2", "n2", 2_100, 2_200),
        ("power-loss n1", "n1", 4_100, 4_490),
        ("pause n2", "n2", 4_200, 4_300),
        ("pause n3", "n3", 4_350, 4_400),
    ];
    assert_eq!(crash("", &faults).nearest, [4_100, 4_350, 4_200, 1_500]);
}
