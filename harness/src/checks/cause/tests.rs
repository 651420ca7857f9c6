//! Tests which fault is named as the cause, on runs of five nodes with times in milliseconds.

use super::evidence::leaves_majority;
use super::*;
use crate::checks::diagnosis::diagnose;
use crate::finding::facts::Link::{self, *};
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use ordeal_checker::history::Event;
use serde_json::{from_value, json};
use std::convert::Infallible;

fn ms(count: u64) -> Time {
    Time(count * 1_000_000)
}

/// Returns the count, the start of the cause and the link of each group.
///
/// An operation is a function, a node and a time. It takes 10 ms, and its value is the node. The
/// last may be a final read. An anomaly has a kind and positions in `operations`. A fault has a
/// notation, nodes and an interval.
fn causes(
    operations: &[(&str, &str, u64)],
    anomalies: &[(&str, &[u64])],
    faults: &[(&str, &str, u64, u64)],
) -> Vec<(usize, Option<(u32, Link)>)> {
    let events = (0..).zip(operations).flat_map(|(index, (f, node, at))| {
        [("invoke", *at), ("ok", at + 10)].map(|(kind, at)| {
            let phase = (*f == "final").then_some("final");
            let event = json!({
                "index": index, "process": index, "type": kind, "f": f, "time": ms(at),
                "node": node, "value": node, "phase": phase,
            });
            Ok::<Event, Infallible>(from_value(event).unwrap())
        })
    });
    let mut verdict = crate::tests::stored_verdict();
    let mut finding = Finding::new("check", Validity::Invalid, &"");
    let anomaly = |(kind, events): &(&str, &[u64])| {
        // Without operations, it is an exit of n1. A duplicate is one of the value n1.
        let details = json!({ "time": ms(20_000), "element": "n1" });
        let mut anomaly = Anomaly::new(kind, &details).with_events(events.iter().copied());
        anomaly.nodes = vec!["n1".to_owned()];
        anomaly
    };
    finding.anomalies = anomalies.iter().map(anomaly).collect();
    verdict.consistency.findings = vec![finding];
    let class = |event: &Event| (event.f == "write").then_some("");
    let history = || Ok(events.clone());
    let Ok(diagnoses) = diagnose(&verdict, true, history);
    let Ok(witnesses) = Witnesses::of(&diagnoses, history, &class);
    let faults = faults.iter().map(|(what, nodes, from, to)| {
        let nodes = Vec::from_iter(nodes.split(' '));
        FaultView::sample(what, &nodes, (ms(*from), ms(*to)))
    });
    let course = Course {
        faults: &Vec::from_iter(faults),
        observations: &[],
        nodes: 5,
    };
    let groups = groups(&verdict, &diagnoses, &witnesses, &course).into_iter();
    Vec::from_iter(groups.map(|group| {
        (
            group.count,
            group.cause.map(|cause| (cause.fault, cause.link)),
        )
    }))
}

#[test]
fn strongest_evidence_names_the_cause() {
    let operations = [("write", "n1", 10_000), ("read", "n2", 40_000)];
    let delay = ("packets all: delay 8ms", "n1 n2 n3 n4 n5", 1, 50_000);
    // Each fault beats those before it.
    let steps = [
        (delay, None),
        (("kill n4", "n4", 20_000, 21_000), Some(Elsewhere)),
        (("kill n1", "n1", 8_000, 9_000), Some(Preceded)),
        (("slow-cpu n2: 10%", "n2", 30_000, 45_000), Some(Active)),
        (("pause n1", "n1", 12_000, 13_000), Some(Removed)),
        (("kill n2", "n2", 15_000, 16_000), Some(Restarted)),
        (
            ("kill majority", "n3 n4 n5", 22_000, 23_000),
            Some(StoppedMajority),
        ),
        (("power-loss n2", "n2", 27_000, 28_000), Some(Destroyed)),
        (("isolate n2", "n2", 39_000, 41_000), Some(AnsweredAlone)),
    ];
    let mut faults = vec![("power-loss all", "n1 n2 n3 n4 n5", 42_000, 43_000)];
    for (fault, link) in steps {
        faults.push(fault);
        let expected = link.map(|link| (u32::try_from(fault.2).unwrap(), link));
        let found = causes(&operations, &[("nonlinearizable", &[1, 0])], &faults);
        assert_eq!(found, [(1, expected)], "{fault:?}");
    }
    let equals = [
        ("kill n4", "n4", 20_000, 21_000),
        ("kill n5", "n5", 25_000, 26_000),
    ];
    let found = causes(&operations, &[("nonlinearizable", &[1, 0])], &equals);
    assert_eq!(found, [(1, None)]);
}

#[test]
fn surviving_writes_bound_the_cause_of_a_loss() {
    let write = |at| ("write", "n1", at);
    let mut operations = [
        write(1_000),
        write(5_000),
        write(7_000),
        ("final", "n1", 30_000),
    ];
    let faults = [
        ("isolate n1", "n1", 1_100, 2_000),
        ("power-loss all", "n1 n2 n3 n4 n5", 9_000, 10_000),
    ];
    let all: [(_, &[u64]); 3] =
        [&[3, 2], &[3, 1], &[3, 0]].map(|events| ("lost_write", &events[..]));
    let cut = Some((1_100, Removed));
    let blackout = Some((9_000, Destroyed));
    assert_eq!(causes(&operations, &all, &faults), [(3, blackout)]);
    // The second write survived, so the power loss cannot have taken the first.
    let found = causes(&operations, &[all[0], all[2]], &faults);
    assert_eq!(found, [(1, cut), (1, blackout)]);
    let found = causes(&operations, &[all[2]], &faults[1..]);
    assert_eq!(found, [(1, blackout)], "no other fault explains it");
    // The final read does not return the second write, so that one may have been lost too.
    operations[1].1 = "n2";
    let found = causes(&operations, &[all[0], all[2]], &faults);
    assert_eq!(found, [(2, blackout)]);
}

#[test]
fn loss_is_blamed_on_destroyed_data_and_not_on_a_harmless_fault() {
    let write = |at| ("write", "n1", at);
    let operations = [write(1_000), write(5_000), ("final", "n1", 30_000)];
    let blackout = ("power-loss all", "n1 n2 n3 n4 n5", 9_000, 10_000);
    for harmless in ["clients n1", "slow-cpu n1: 10%"] {
        let faults = [(harmless, "n1", 1_005, 2_000), blackout];
        let found = causes(&operations, &[("lost_write", &[2, 0])], &faults);
        assert_eq!(found, [(1, Some((9_000, Destroyed)))], "{harmless}");
    }
}

#[test]
fn duplicate_is_blamed_on_the_fault_that_interrupted_its_write() {
    let operations = [("write", "n1", 1_000), ("read", "n2", 20_000)];
    let faults = [
        ("one-way n1 -> n2 n3", "n1", 500, 1_500),
        ("isolate n1", "n1", 1_005, 3_000),
        ("power-loss all", "n1 n2 n3 n4 n5", 19_000, 19_500),
    ];
    let found = causes(&operations, &[("duplicate_element", &[1, 0])], &faults);
    assert_eq!(found, [(1, Some((1_005, Interrupted)))]);
    let found = causes(&operations, &[("duplicate_element", &[1, 0])], &faults[2..]);
    assert_eq!(found, [(1, None)], "it began after the acknowledgement");
}

#[test]
fn crash_is_attributed_to_a_recent_restart() {
    let slow = ("disk n1: slow-fsync 9ms", "n1", 10_000, 19_900);
    for (end, expected) in [(19_000, (15_000, Destroyed)), (16_000, (10_000, Preceded))] {
        let faults = [slow, ("power-loss n1", "n1", 15_000, end)];
        let found = causes(&[], &[("unplanned_death", &[])], &faults);
        assert_eq!(found, [(1, Some(expected))]);
    }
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
    let course = Course {
        faults: &[],
        observations: &[],
        nodes: 5,
    };
    groups(&verdict, &diagnoses, &witnesses, &course)[0].axis
}

#[test]
fn wrong_step_comes_first_unless_a_client_saw_an_anomaly_before() {
    assert_eq!(first_axis(30_000), Axis::Trace);
    assert_eq!(first_axis(10_000), Axis::Consistency);
}
