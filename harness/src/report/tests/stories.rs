//! The stories of anomalies that the real checks found in short histories.

use crate::finding::axis::Axis;
use crate::finding::facts::LiveViolation;
use crate::report::sample::Sample;
use crate::report::text;
use crate::tests::{MS, events_of, verdict_of};
use crate::timeline::Fault;
use crate::verdict::AxisVerdict;
use ordeal_checker::finding::{Anomaly, Details, Finding, Validity};
use ordeal_checker::history::Time;
use serde_json::json;

/// Returns a run of `script`, whose first operation is sent to n1 at 1 s. n1 is isolated 5 ms
/// later, and n2 is killed before the second operation.
fn run(workload: &str, script: &str) -> Sample {
    let mut sample = Sample::small();
    sample.history = events_of(script);
    let checked = verdict_of(workload, &sample.history);
    sample.verdict.workload = workload.to_owned();
    sample.verdict.consistency = checked.consistency;
    sample.verdict.durability = checked.durability;
    sample.faults = vec![
        fault("isolate n1", 1_005, 1_500),
        fault("kill n2", 1_800, 1_900),
    ];
    sample.observations.clear();
    sample
}

/// Returns the sentence and the sequence of each group.
fn story(sample: &Sample) -> String {
    sample.render(|report| {
        let mut lines = Vec::new();
        for anomaly in &report.anomalies {
            lines.push(anomaly.text.sentence.clone());
            lines.extend(anomaly.text.steps().map(|step| format!("  {step}")));
        }
        lines.join("\n")
    })
}

#[test]
fn brief_anomaly_without_a_cause_keeps_its_example() {
    let mut sample = run(
        "register",
        "write 1 ok; write 2 ok; read null 1; final read null 2",
    );
    sample.faults.clear();
    let text = sample.render(|report| report.anomalies[0].text.clone());
    assert!(text.brief.contains(&text.example), "{}", text.brief);
}

#[test]
fn story_of_a_duplicate_starts_at_its_write() {
    let others = Vec::from_iter((1_000..1_020).map(|element| element.to_string())).join(",");
    let appends = Vec::from_iter((1_000..1_020).map(|element| json!(["append", 1, element])));
    let append = format!(
        r#"txn [["append",1,5],["r",2,null]] info; txn {} ok;
           final txn [["r",1,null]] [["r",1,[5,5,{others}]]]"#,
        json!(appends)
    );
    let runs = [
        run("set", "add 5 ok; add 6 ok; final read-set null [5,5,6]"),
        run("counter", "add 5 ok; add 60 ok; final read null 70"),
        run("append", &append),
    ];
    for sample in &runs {
        let group = sample.render(|report| report.run.verdict.groups[0].first.clone());
        assert_eq!(group.write, Some(0));
        assert_eq!(group.candidates[0], sample.faults[0].id);
        assert_eq!(group.workload.as_ref(), Some(&sample.verdict.workload));
    }
    insta::assert_snapshot!(runs.each_ref().map(story).join("\n\n"));
}

#[test]
fn story_of_a_transaction_names_the_write_that_is_missing() {
    let runs = ["[5]", "[]"].map(|last| {
        let script = format!(
            r#"txn [["append",2,4],["append",1,5]] ok;
               txn [["r",3,null],["r",1,null]] [["r",3,[]],["r",1,[]]];
               final txn [["r",1,null],["r",2,null]] [["r",1,{last}],["r",2,[4]]]"#
        );
        run("append", &script)
    });
    insta::assert_snapshot!(runs.each_ref().map(story).join("\n\n"));
}

/// Returns a fault on the node that its `notation` ends with, between two times in milliseconds.
fn fault(notation: &str, from: u64, to: u64) -> Fault {
    let node = notation.split_once(' ').unwrap().1;
    Fault::sample(notation, node, Time(from * MS), Time(to * MS))
}

#[test]
fn story_ends_every_fault_that_ended_before_the_anomaly() {
    let mut sample = run("set", "add 5 ok; add 6 ok; final read-set null [5,5,6]");
    sample.faults[1] = fault("pause n1", 1_100, 1_400);
    let story = story(&sample);
    for end in ["pause n1 ends", "isolate n1 ends"] {
        assert!(story.contains(end), "{story}");
    }
}

#[test]
fn axis_that_was_not_checked_has_no_status() {
    for check in ["no_history", "nothing"] {
        let mut sample = Sample::small();
        let axis = || AxisVerdict::of(vec![crate::report::sample::valid(check, "not checked")]);
        sample.verdict.consistency = axis();
        sample.verdict.durability = axis();
        let text = sample.render(text);
        let expected = "consistency not checked\ndurability  not checked\n";
        assert!(text.contains(expected), "{text}");
        assert_eq!(text.matches("not checked").count(), 2, "{text}");
    }
}

#[test]
fn failed_check_is_not_cut_to_make_room_for_passed_ones() {
    let mut sample = run("set", "add 5 ok; final read-set null [5,5]");
    let mut findings = sample.verdict.consistency.findings.clone();
    findings[0].details = Details::new(&("many words ".repeat(10) + "duplicated"));
    sample.verdict.consistency = AxisVerdict::of(findings);
    sample.verdict.interrupted = Some("many words ".repeat(200));
    let mut passed = crate::report::sample::valid("permitted", &"many words ".repeat(200));
    passed.property = Some("anything".to_owned());
    sample.verdict.consistency.findings.extend(vec![passed; 5]);
    let text = sample.render(text);
    assert!(
        text.contains('…') && text.contains(" duplicated\n"),
        "{text}"
    );
}

#[test]
fn story_says_only_what_is_known_of_the_cause() {
    let script = "write 1 ok; write 2 ok; read null 1; final read null 2";
    let stories = [
        vec![],
        vec![("kill n2", 100, 200)],
        vec![("kill n2", 3_500, 3_600)],
        vec![("isolate n3", 2_900, 3_100)],
        Vec::from_iter((21..26).map(|tenths| ("pause n3", tenths * 100, tenths * 100 + 50))),
    ];

    let stories = stories.map(|faults| {
        let mut sample = run("register", script);
        sample.faults = Vec::from_iter(
            faults
                .into_iter()
                .map(|(what, from, to)| fault(what, from, to)),
        );
        story(&sample)
    });
    insta::assert_snapshot!(stories.join("\n\n"));
}

#[test]
fn story_names_a_fault_that_was_still_being_injected() {
    let script = "write 1 ok; write 2 ok; read null 1; final read null 2";
    let mut sample = run("register", script);
    let mut slow = fault("kill n2", 3_500, 3_600);
    slow.began = Some(Time(2_500 * MS));
    sample.faults = vec![slow];

    let story = story(&sample);
    let expected = "Faults at that time: kill n2 being injected since 2.500 s.";
    assert!(story.contains(expected), "{story}");
}

#[test]
fn sentence_sequence_and_figures_have_the_same_operations() {
    let script = "write 1 ok; cas [5,6] false; write 2 ok; cas [1,7] false; read null 2;
        read null 1; final read null 2";
    run("register", script).render(|report| {
        let explained = &report.anomalies[0];
        assert_eq!(explained.steps, explained.witnesses);
        assert!(explained.steps.contains(&explained.observer.unwrap()));
        assert!(explained.text.details.is_empty());

        let shown = Vec::from_iter(explained.steps.iter().map(|it| it.invocation.index));
        let mut in_cycle = explained.cycle.iter().flat_map(|cycle| &cycle.steps);
        assert!(in_cycle.all(|step| step.event.is_none_or(|it| shown.contains(&it))));
    });
}

#[test]
fn failed_durability_row_starts_with_its_reason() {
    let text = run("register", "write 1 ok; final read null 7").render(text);
    let row = text
        .lines()
        .find(|line| line.starts_with("durability"))
        .unwrap();
    assert!(
        row.contains("FAILED") && !row.contains("FAILED   0 of"),
        "{text}"
    );
    assert!(row.contains("unexpected"), "{text}");
}

#[test]
fn write_that_another_node_has_is_not_called_missing() {
    let text = run(
        "set",
        "add 5 ok; final read-set null [5]; final read-set null []",
    )
    .render(text);
    assert!(text.starts_with("VIOLATED"), "{text}");
    assert!(
        !text.contains("1 of 1 acknowledged write missing"),
        "{text}"
    );
}

#[test]
fn other_violation_that_stopped_the_run_is_related_to_the_first() {
    let mut sample = run(
        "register",
        "write 1 ok; write 2 ok; read null 1; final read null 2",
    );
    let mut crash = Anomaly::new("unplanned_death", &json!({ "time": 3_500 * MS }));
    crash.nodes = vec!["n2".to_owned()];
    let mut finding = Finding::new("unplanned_deaths", Validity::Invalid, &"");
    finding.anomalies = vec![crash];
    sample.verdict.progress = AxisVerdict::of(vec![finding]);
    sample.verdict.interrupted = Some("stopped at the first violation".to_owned());

    let mut stopped_by = |axis| {
        sample.verdict.live_violation = Some(LiveViolation::on(axis, String::new()));
        sample.render(text)
    };
    let related = stopped_by(Axis::Progress);
    assert!(
        related.contains("crash at 3.500 s stopped the run; it "),
        "{related}"
    );
    let same = stopped_by(Axis::Consistency);
    assert!(!same.contains("stopped the run; it "), "{same}");
}

#[test]
fn failed_verdict_ends_with_the_step_that_fits_it() {
    let last_line = |sample: &Sample| sample.render(text).lines().last().unwrap().to_owned();
    let mut sample = run(
        "register",
        "write 1 ok; write 2 ok; read null 1; final read null 2",
    );
    sample.faults = vec![fault("isolate n3", 2_900, 3_100)];
    assert!(last_line(&sample).starts_with("next        ordeal shrink "));

    sample.verdict.responders_known = Some(false);
    assert!(last_line(&sample).contains("request.node"));
    assert!(last_line(&Sample::small()).starts_with("reproduce"));
}
