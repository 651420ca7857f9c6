//! Snapshots of every rendering of a few fixed verdicts, and a check of the format reference.

use super::sample::{Sample, completion, consistency, valid};
use super::{html, junit, markdown, text};
use crate::facts::{FaultCoverage, FaultOutcome, ShortTime};
use crate::verdict::{AxisVerdict, NotExercised, RECOVERY};
use ordeal_checker::finding::{Anomaly, Finding};
use ordeal_checker::history::EventKind;
use ordeal_checker::verdict::Validity;
use ordeal_nemesis::injector::FaultPhase;
use ordeal_nemesis::internal::{Confirmation, FaultKind, FaultUpdate};
use ordeal_nemesis::proof::{
    CrashLooped, Damaged, DamagedNode, DiskHits, Dropped, Killed, Lost, Paused, PowerLost, Slowed,
    StartKilled, Starved, Stopped, Successor,
};
use ordeal_nemesis::scenario::{StepEvent, StepStatus};
use ordeal_nemesis::{Edge, Node};
use serde_json::{Value, json};
use std::collections::BTreeSet;

fn keys(value: &Value, found: &mut BTreeSet<String>) {
    match value {
        Value::Object(fields) => {
            found.extend(fields.keys().cloned());
            // The keys of these maps are data, not part of the format.
            let closed = fields
                .iter()
                .filter(|(key, _)| !["statistics", "packets", "details"].contains(&key.as_str()));
            closed.for_each(|(_, value)| keys(value, found));
        }
        Value::Array(list) => list.iter().for_each(|value| keys(value, found)),
        _ => {}
    }
}

fn disk_events(killed: Killed) -> [FaultUpdate; 3] {
    let lost = PowerLost {
        killed: killed.clone(),
        lost: Lost::default(),
    };
    let met = DiskHits {
        node: Node(1),
        requests: 1,
        successor: killed.successor.clone(),
    };
    let damaged = DamagedNode {
        killed,
        damaged: Damaged::default(),
        refused: true,
    };
    [
        Confirmation::PowerLost { nodes: vec![lost] },
        Confirmation::DiskMet { nodes: vec![met] },
        Confirmation::Damaged {
            nodes: vec![damaged],
        },
    ]
    .map(fault_event)
}

fn process_events(successor: Option<Successor>) -> [FaultUpdate; 5] {
    let (node, pid) = (Node(1), 1);
    let stopped = Stopped {
        node,
        pid,
        status: String::new(),
        in_order: true,
        gone_after_us: 1,
        successor: successor.clone(),
    };
    let looped = CrashLooped {
        node,
        pids: vec![1, 2],
        successor: successor.clone(),
    };
    let start = StartKilled {
        node,
        pid,
        killed_after_us: 1,
        was_up: false,
        successor: successor.clone(),
    };
    let slowed = Slowed {
        node,
        pid,
        stops: 1,
        stopped_us: 1,
        lasted_us: 1,
        cpu_us: 1,
    };
    let starved = Starved {
        node,
        pid,
        limit: 1,
        had: 1,
        most: 1,
        ended: Some(String::new()),
        successor,
    };
    let proofs = [
        Confirmation::Stopped {
            processes: vec![stopped],
        },
        Confirmation::CrashLooped {
            nodes: vec![looped],
        },
        Confirmation::StartKilled {
            processes: vec![start],
        },
        Confirmation::Slowed {
            processes: vec![slowed],
        },
        Confirmation::Starved {
            processes: vec![starved],
        },
    ];
    proofs.map(fault_event)
}

fn fault_event(proof: Confirmation) -> FaultUpdate {
    FaultUpdate {
        time_ns: 1,
        fault: 1,
        class: FaultKind::Kill,
        what: FaultPhase::Healed,
        nodes: vec![Node(1)],
        edges: vec![Edge::new(Node(1), Node(2))],
        proof: Some(proof),
        message: String::new(),
    }
}

fn step_event() -> StepEvent {
    StepEvent {
        time_ns: 1,
        step: 1,
        what: StepStatus::Met,
        text: String::new(),
        message: String::new(),
    }
}

#[test]
fn reference_documents_every_stored_key() {
    let (node, pid) = (Node(1), 1);
    let successor = Some(Successor {
        pid,
        serving_after_ms: 1,
    });
    let killed = Killed {
        node,
        pid,
        gone_after_us: 1,
        successor,
    };
    let paused = Paused {
        node,
        pid,
        processes: 1,
        threads: 1,
        stopped_after_us: 1,
    };
    let mut sample = Sample::violated();
    sample.verdict.not_exercised = Some(NotExercised::default());
    let mut event = completion(0, 1, EventKind::Info, 1);
    (event.key, event.term, event.log_index) = (Some(json!(1)), Some(1), Some(1));
    event.phase = Some("final".into());
    let lines = json!([
        event,
        sample.verdict,
        sample.observations,
        disk_events(killed.clone()),
        process_events(killed.successor.clone()),
        fault_event(Confirmation::Killed {
            processes: vec![killed]
        }),
        fault_event(Confirmation::Paused {
            processes: vec![paused]
        }),
        fault_event(Confirmation::Cut(Dropped::default())),
        step_event(),
    ]);
    let mut found = BTreeSet::new();
    keys(&lines, &mut found);
    assert!(
        found.contains("serving_after_ms") && found.contains("log_index"),
        "{found:?}"
    );
    let format = include_str!("../../../docs/reference/run-directory.md");
    let missing: Vec<&String> = found
        .iter()
        .filter(|key| !format.contains(&format!("`{key}`")))
        .collect();
    assert!(
        missing.is_empty(),
        "docs/reference/run-directory.md does not document {missing:?}"
    );
}

/// Returns a valid run of three workloads, with a trace and a fault that was not confirmed.
fn mixed() -> Sample {
    let mut sample = Sample::small();
    let verdict = &mut sample.verdict;
    let mut queue = consistency("queue", "at-least-once delivery", 379);
    let counts = &mut queue.counts;
    (counts.lost, counts.unexpected, counts.duplicated) = (Some(0), Some(0), Some(2));
    verdict.workload = "mixed".into();
    verdict.not_exercised = Some(NotExercised {
        fault_classes: vec![FaultKind::Memory, FaultKind::Clock],
        workloads: vec!["lock".into()],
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
    let mut recovery = valid(RECOVERY, "1 of 3 nodes did not recover");
    recovery.validity = Validity::Invalid;
    recovery.anomalies = vec![Anomaly::new(
        "no_recovery",
        &"n2 did not serve\n  out of files",
    )];
    sample.verdict.progress = AxisVerdict::of(vec![recovery]);
    sample.verdict.not_exercised = Some(NotExercised {
        fault_classes: FaultKind::ALL[3..].to_vec(),
        workloads: Vec::new(),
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
    let verdict = include_str!("../../tests/runs/earlier/verdict.json");
    sample.verdict = serde_json::from_str(verdict).unwrap();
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
fn markdown_summaries() {
    insta::assert_snapshot!(render_all(|sample| sample.render(markdown)));
}

#[test]
fn junit_reports() {
    insta::assert_snapshot!(render_all(|sample| sample.render(junit)));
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
        let cells = line
            .split(" | ")
            .map(str::trim)
            .filter(|cell| !cell.is_empty());
        cells.collect::<Vec<_>>().join(" | ")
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
