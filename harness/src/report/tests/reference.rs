//! Checks that the reference of the run directory names every stored key.

use crate::report::sample::{Sample, completion};
use crate::verdict::NotExercised;
use ordeal_checker::history::EventKind;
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
    let format = include_str!("../../../../docs/reference/run-directory.md");
    let missing: Vec<&String> = found
        .iter()
        .filter(|key| !format.contains(&format!("`{key}`")))
        .collect();
    assert!(
        missing.is_empty(),
        "docs/reference/run-directory.md does not document {missing:?}"
    );
}
