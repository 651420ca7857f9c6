//! Snapshots of every rendering of a few fixed verdicts.

mod reference;
mod stories;

use super::sample::{Sample, assert_well_formed, completion, consistency, invocation, valid};
use super::{html, junit, markdown, text};
use crate::finding::check::Check;
use crate::finding::facts::{FaultCoverage, FaultOutcome, LostFiles, ShortTime};
use crate::tests::stored_verdict;
use crate::timeline::Fault;
use crate::verdict::{AxisVerdict, NotExercised};
use ordeal_checker::finding::{Anomaly, Finding};
use ordeal_checker::history::{EventKind, Time};
use ordeal_checker::verdict::Validity;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::FaultKind;
use serde_json::json;

/// Returns a valid run of three workloads, with a trace and a fault that was not confirmed.
fn mixed() -> Sample {
    let mut sample = Sample::small();
    let verdict = &mut sample.verdict;
    let mut queue = consistency("queue", "at-least-once delivery", 379);
    let counts = &mut queue.counts;
    counts.lost = Some(0);
    counts.unexpected = Some(0);
    counts.duplicated = Some(2);
    verdict.workload = "mixed".into();
    verdict.not_exercised = Some(NotExercised {
        situations: Vec::new(),
        fault_classes: vec![FaultKind::Memory, FaultKind::Clock],
        workloads: vec!["lock".into()],
        standbys: vec!["n2".into(), "n3".into()],
    });
    verdict.consistency = AxisVerdict::of(vec![
        consistency("register", "linearizability", 3_188),
        consistency("append", "strict serializability", 1_200),
        queue,
    ]);
    let mut lists = verdict.durability.findings[0].clone();
    lists.counts.acknowledged = Some(1_851);
    verdict.durability.findings.push(lists);
    let faults = FaultCoverage {
        classes: [].into(),
        outcome: FaultOutcome::Confirmed,
        short_time: Some(ShortTime {
            unstarted: 1,
            suggested_s: 40,
        }),
        after_stop: None,
    };
    verdict.coverage.findings[0].details = Finding::new("", Validity::Valid, &faults).details;
    verdict.coverage.findings[0].statistics.extend([
        ("power-loss".into(), json!({ "planned": 8, "proven": 7 })),
        ("disk".into(), json!({ "planned": 4, "proven": 4 })),
    ]);
    verdict.trace = Some(AxisVerdict::of(vec![valid(
        "trace",
        "no invariant violated",
    )]));
    sample
}

/// Returns a run in which a node did not recover, and which exercised too little.
fn stuck() -> Sample {
    let mut sample = Sample::small();
    let mut recovery = valid(Check::Recovery.name(), "1 of 3 nodes did not recover");
    recovery.validity = Validity::Invalid;
    recovery.anomalies = vec![Anomaly::new(
        "no_recovery",
        &"n2 did not serve\n  out of files",
    )];
    sample.verdict.progress = AxisVerdict::of(vec![recovery]);
    sample.verdict.not_exercised = Some(NotExercised {
        situations: Vec::new(),
        fault_classes: FaultKind::ALL[3..].to_vec(),
        workloads: Vec::new(),
        standbys: Vec::new(),
    });
    let coverage = &mut sample.verdict.coverage;
    coverage
        .findings
        .push(valid("operations", "no write succeeded under faults"));
    coverage.findings[1].validity = Validity::Unknown;
    *coverage = AxisVerdict::of(coverage.findings.clone());
    sample
}

/// Returns the run that an older version stored, whose findings have no typed fields.
fn stored() -> Sample {
    let mut sample = Sample::small();
    sample.verdict = stored_verdict();
    let history = include_str!("../../tests/runs/earlier/history.jsonl").lines();
    sample.history = history
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    sample.faults.clear();
    sample.observations.clear();
    sample
}

/// Returns a run that lost a write, and whose client does not name the nodes that answered.
fn routed() -> Sample {
    let mut sample = Sample::violated();
    sample.verdict.responders_known = Some(false);
    let anomaly = &mut sample.verdict.consistency.findings[0].anomalies[0];
    *anomaly = Anomaly::new("lost_write", &"k3 = 2 is lost").with_events([2, 4]);
    sample
}

fn samples() -> [Sample; 5] {
    [mixed(), Sample::violated(), stuck(), stored(), routed()]
}

fn render_all(render: impl Fn(&Sample) -> String) -> String {
    samples().map(|sample| render(&sample)).join("\n========\n")
}

#[test]
fn terminal_verdicts() {
    let all = render_all(|sample| sample.render(text));
    assert!(all.lines().all(|line| line.chars().count() <= 100), "{all}");
    insta::assert_snapshot!(all);
}

#[test]
fn faults_after_an_early_stop_are_counted_separately() {
    let mut sample = Sample::small();
    let facts = FaultCoverage {
        classes: [].into(),
        outcome: FaultOutcome::Confirmed,
        short_time: None,
        after_stop: std::num::NonZeroUsize::new(8),
    };
    let faults = &mut sample.verdict.coverage.findings[0];
    faults.details = Finding::new("", Validity::Valid, &facts).details;
    faults.statistics = [("kill".into(), json!({ "planned": 9, "proven": 1 }))].into();

    let text = sample.render(text);
    let expected = "1 of 1 confirmed: 1 kill; the run stopped before 8 more";
    assert!(text.contains(expected), "{text}");
}

#[test]
fn stored_reports_name_the_commit_of_ordeal() {
    let mut sample = Sample::small();
    sample.verdict.ordeal_commit = Some("0123456789ab".into());
    for report in [
        sample.render(html),
        sample.render(markdown),
        sample.render(junit),
    ] {
        assert!(report.contains("0123456789ab"), "{report}");
    }
}

#[test]
fn long_verdict_keeps_every_failed_row_and_whole_clauses() {
    let mut sample = routed();
    let long = Finding::new("", Validity::Valid, &"some more words; ".repeat(200)).details;
    let mut finding = sample.verdict.consistency.findings[0].clone();
    (finding.details, finding.anomalies[0].details) = (long.clone(), long);
    for count in [1, 3, 12, 40] {
        let findings = (0..count).map(|number| {
            finding.anomalies[0].kind = number.to_string();
            finding.clone()
        });
        sample.verdict.consistency = AxisVerdict::of(findings.collect());
        let text = sample.render(text);
        assert_eq!(text.matches("FAILED").count(), count, "{text}");
        assert!(text.lines().count() <= 30.max(count + 14), "{text}");
        assert!(
            text.contains("Likely cause") && !text.contains('…'),
            "{text}"
        );
        assert!(
            text.lines().all(|line| line.chars().count() <= 100),
            "{text}"
        );
    }
}

#[test]
fn shortened_verdict_still_names_the_undecided_checks() {
    let mut sample = routed();
    let undecided = |check| {
        let finding = Finding::new(check, Validity::Unknown, &"many words ".repeat(200));
        AxisVerdict::of(vec![finding])
    };
    sample.verdict.progress = undecided(Check::Recovery.name());
    let text_with_one = sample.render(text);
    sample.verdict.coverage = undecided("operations");
    for (text, row) in [
        (text_with_one, "progress unknown many words"),
        (sample.render(text), "others unknown progress, coverage"),
    ] {
        let words = Vec::from_iter(text.split_whitespace()).join(" ");
        assert!(words.contains(row), "{text}");
    }
}

#[test]
fn dominant_errors_and_lost_files_are_named() {
    let mut sample = routed();
    let (start, end) = (Time(4_500_000_000), Time(4_600_000_000));
    sample.faults[2] = Fault::sample("power-loss all", "n1 n2", start, end);
    let lost = |node| LostFiles {
        fault: 4_500,
        node: Node(node),
        files: vec!["wal".into()],
    };
    (sample.verdict.lost_files, sample.faults[1].held) = (vec![lost(1), lost(2)], None);
    for index in [6, 8, 10] {
        let request = invocation(index, index, "add", 1);
        let mut failure = completion(index + 1, index, EventKind::Fail, 2);
        failure.f = "add".into();
        sample.history.extend([request, failure]);
    }
    insta::assert_snapshot!(sample.render(text));
}

#[test]
fn restart_is_a_candidate_for_a_crash_in_a_slow_start() {
    // n1 is killed at 1.2 s, and does not answer again.
    let mut sample = stuck();
    sample.observations.pop();
    let mut crash = Anomaly::new("unplanned_death", &json!({ "time": 7_900_000_000_u64 }));
    crash.nodes = vec!["n1".into()];
    sample.verdict.progress.findings[0].anomalies = vec![crash];
    let incident = sample.render(|report| report.run.verdict.groups[0].first.clone());
    assert!(incident.candidates.contains(&sample.faults[0].id));
}

#[test]
fn message_diagram_shows_arrivals_and_losses() {
    let record = |ms: u64, sent: bool, kind: &str| {
        let time = 7 + ms * 1_000_000;
        json!({ "time": time, "sent": sent, "src": "n1", "dest": "n2", "type": kind, "text": kind })
    };
    let sent = [(4_001, "<a>"), (4_002, "b")].map(|(ms, kind)| record(ms, true, kind));
    let sent = format!("{}\n{}\n", sent[0], sent[1]);
    let received = record(7_000, false, "b").to_string();
    let (sample, _run) = Sample::violated().with_files(&[
        ("log-times.jsonl", json!({ "origin_ns": 7 }).to_string()),
        ("nodes/n1/log.txt", String::new()),
        ("nodes/n2/log.txt", String::new()),
        ("nodes/n1/trace/messages.jsonl", sent),
        ("nodes/n2/trace/messages.jsonl", received),
    ]);
    let page = sample.render(html);
    assert_well_formed(&page);
    assert!(page.contains("<g class=\"lost\"><title>&lt;a&gt;</title>"));
    assert_eq!(page.matches("<circle").count(), 1);
}

#[test]
fn markdown_summaries() {
    insta::assert_snapshot!(render_all(|sample| sample.render(markdown)));
}

#[test]
fn junit_reports() {
    let all = render_all(|sample| sample.render(junit));
    assert_well_formed(&all);
    insta::assert_snapshot!(all);
}

/// Returns the text of the body of `page` without its scripts, with one block element per line.
fn visible_text(page: &str) -> String {
    let body = &page[page.find("<body>").unwrap()..];
    let mut text = String::new();
    for (tag, content) in body.split('<').filter_map(|part| part.split_once('>')) {
        match tag.split(' ').next().unwrap() {
            "script" => {}
            "h1" | "h2" | "h3" | "p" | "tr" | "dt" | "summary" => text += &format!("\n{content}"),
            "td" | "th" | "dd" | "div" | "button" => text += &format!(" | {content}"),
            _ => text += content,
        }
    }
    let lines = text.lines().map(|line| {
        let cells = line.split(" | ").map(str::trim);
        Vec::from_iter(cells.filter(|cell| !cell.is_empty())).join(" | ")
    });
    lines.collect::<Vec<_>>().join("\n")
}

#[test]
fn html_reports() {
    insta::assert_snapshot!(render_all(|sample| {
        let page = sample.render(html);
        visible_text(&page[..page.rfind("<script>").unwrap()])
    }));
}
