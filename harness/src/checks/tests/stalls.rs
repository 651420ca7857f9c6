//! Tests the rule that a node must answer while no fault is active.

use super::{Run, expect, fault};
use crate::finding::check::Check;
use crate::tests::{MS, parse};
use ordeal_checker::history::{EventKind, Time};
use serde_json::json;
use std::ops::Range;

/// Gives the run a bound of 1 s, and makes n2 fail the requests in `times` whose name has `f`.
pub(super) fn silence(run: &mut Run, f: &str, times: Range<u64>) {
    run.evidence.plan.phases.recovery_bound = "1s".parse().unwrap();
    for event in &mut run.events {
        let is_selected = event.f.contains(f) && times.contains(&(event.time.0 / MS));
        if event.kind == EventKind::Ok && event.node.as_deref() == Some("n2") && is_selected {
            event.kind = EventKind::Fail;
        }
    }
}

#[test]
fn node_that_is_silent_for_the_bound_has_stalled() {
    // The first is ended by the kill, and the second by itself.
    for (times, since_ms) in [(400..2000, 351), (7500..9000, 7401)] {
        let verdict = expect("3 progress.stalls!", |run| silence(run, "", times.clone()));

        let anomalies = &verdict.progress.findings[1].anomalies;
        assert_eq!(anomalies.len(), 1, "{anomalies:?}");
        assert_eq!(anomalies[0].nodes, ["n2"]);
        assert_eq!(anomalies[0].details["time"], since_ms * MS);
    }
}

#[test]
fn answered_reads_do_not_hide_unanswered_writes() {
    let verdict = expect("3 progress.stalls!", |run| {
        silence(run, "write", 7500..9000);
    });
    let stall = &verdict.progress.findings[1].anomalies[0];
    assert_eq!(stall.details["is_of_writes"], true);
}

#[test]
fn node_that_answers_the_clients_of_another_has_not_stalled() {
    expect("0", |run| {
        silence(run, "", 7500..9000);
        for event in run.events.iter_mut().filter(|it| it.kind == EventKind::Ok) {
            event.node = Some("n2".to_owned());
        }
    });
}

#[test]
fn healthy_group_does_not_hide_a_stalled_one() {
    for (keys, stalled) in [
        (json!({ "a": [2], "c": [1] }), json!(["c"])),
        (json!({ "a": [1, 2] }), json!([])),
    ] {
        let mut run = Run::clean();
        run.record().keys_of_groups = parse(keys);
        silence(&mut run, "", 7500..9000);

        // n2 keeps serving writes to key 2.
        let first_added = run.events.len();
        for ms in (7410..9200).step_by(150) {
            run.perform(ms, "write", ms, None);
        }
        for event in &mut run.events[first_added..] {
            event.key = Some(json!(2));
            event.node = Some("n2".to_owned());
        }
        run.events.sort_by_key(|event| event.time);
        for (index, event) in (0..).zip(&mut run.events) {
            event.index = index;
        }

        let findings = run.verdict().progress.findings;
        let stalls = findings.iter().flat_map(|finding| &finding.anomalies);
        let groups = Vec::from_iter(stalls.map(|stall| &stall.details["group"]));
        assert_eq!(json!(groups), stalled);
    }
}

#[test]
fn custom_workload_may_refuse_writes_but_not_reads() {
    for (f, has_stalled) in [("write", false), ("", true)] {
        let mut run = Run::clean();
        run.evidence.plan.clients.custom = Some(parse(json!({ "name": "own", "reads": ["read"] })));
        silence(&mut run, f, 7500..9000);

        let findings = run.verdict().progress.findings;
        let has_finding = findings.iter().any(|finding| finding.check == "stalls");
        assert_eq!(has_finding, has_stalled, "{f:?}");
    }
}

#[test]
fn shorter_silence_and_that_under_a_fault_are_no_stalls() {
    expect("0", |run| silence(run, "", 7500..8200));
    expect("0", |run| silence(run, "", 1500..6500));
    expect("0", |run| {
        silence(run, "", 7500..9000);
        run.add_fault(fault(2, "kill n2", (8200, 8210)));
    });
    expect("0", |run| {
        silence(run, "", 7500..9000);
        run.evidence.fault_times = vec![(9, Time(7400 * MS)), (9, Time(8500 * MS))];
    });
}

#[test]
fn node_without_requests_has_not_stalled() {
    expect("0", |run| {
        silence(run, "", 7500..9500);
        run.events
            .retain(|event| !(7700..9100).contains(&(event.time.0 / MS)));
    });
}

#[test]
fn silence_after_a_crash_is_not_a_second_failure() {
    expect("3 progress.unplanned_deaths!", |run| {
        silence(run, "", 7500..9000);
        let exit = json!({
            "time": 7500 * MS, "node": "n2", "pid": 7, "status": "exit status: 1", "log_tail": [],
        });
        run.record().deaths.push(parse(exit));
    });
}

#[test]
fn excused_stall_does_not_hide_a_longer_one_of_the_writes() {
    let verdict = expect("3 progress.stalls!", |run| {
        run.record().faults = vec![fault(1, "clock n2: +1.5s", (2000, 6000))];
        silence(run, "", 7100..8400);
        silence(run, "write", 7100..9000);
    });
    let stall = &verdict.progress.findings[1].anomalies[0];
    assert_eq!(stall.details["is_of_writes"], true);
}

#[test]
fn crash_explains_only_a_stall_that_lasts_until_then() {
    for (silence_ms, findings) in [(400..2000, 2), (7500..9000, 1)] {
        let mut run = Run::clean();
        silence(&mut run, "", silence_ms);
        let exit = json!({
            "time": 9000 * MS, "node": "n2", "pid": 7, "status": "exit status: 1", "log_tail": [],
        });
        run.record().deaths.push(parse(exit));

        let verdict = run.verdict_with_known(&[]);
        assert!(verdict.progress.finding(Check::Stalls).is_some());
        assert_eq!(verdict.findings.len(), findings, "{:?}", verdict.findings);
    }
}

#[test]
fn stall_that_fails_the_probe_is_reported_once() {
    expect("3 progress.recovery!", |run| {
        silence(run, "", 7500..11_000);
        run.record().served[1] = None;
    });
}
