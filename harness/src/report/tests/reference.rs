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

fn disk_proofs(killed: &Killed) -> Vec<Confirmation> {
    let nodes = vec![PowerLost {
        killed: killed.clone(),
        lost: Lost::default(),
    }];
    let mut proofs = vec![Confirmation::PowerLost { nodes }];
    let nodes = vec![DiskHits {
        node: Node(1),
        requests: 1,
        successor: killed.successor.clone(),
    }];
    proofs.push(Confirmation::DiskMet { nodes });
    let nodes = vec![DamagedNode {
        killed: killed.clone(),
        damaged: Damaged::default(),
        refused: true,
    }];
    proofs.push(Confirmation::Damaged { nodes });
    proofs
}

fn process_proofs(killed: &Killed) -> Vec<Confirmation> {
    let node = killed.node;
    let pid = killed.pid;
    let successor = &killed.successor;
    let processes = vec![killed.clone()];
    let mut proofs = vec![Confirmation::Killed { processes }];
    let processes = vec![Paused {
        node,
        pid,
        processes: 1,
        threads: 1,
        stopped_after_us: 1,
    }];
    proofs.push(Confirmation::Paused { processes });
    let processes = vec![Stopped {
        node,
        pid,
        status: String::new(),
        in_order: true,
        gone_after_us: 1,
        successor: successor.clone(),
    }];
    proofs.push(Confirmation::Stopped { processes });
    let nodes = vec![CrashLooped {
        node,
        pids: vec![1, 2],
        successor: successor.clone(),
    }];
    proofs.push(Confirmation::CrashLooped { nodes });
    let processes = vec![StartKilled {
        node,
        pid,
        killed_after_us: 1,
        was_up: false,
        successor: successor.clone(),
    }];
    proofs.push(Confirmation::StartKilled { processes });
    let processes = vec![Slowed {
        node,
        pid,
        stops: 1,
        stopped_us: 1,
        lasted_us: 1,
        cpu_us: 1,
    }];
    proofs.push(Confirmation::Slowed { processes });
    let processes = vec![Starved {
        node,
        pid,
        limit: 1,
        had: 1,
        most: 1,
        ended: Some(String::new()),
        successor: successor.clone(),
    }];
    proofs.push(Confirmation::Starved { processes });
    proofs
}

#[test]
fn reference_documents_every_stored_key() {
    let killed = Killed {
        node: Node(1),
        pid: 1,
        gone_after_us: 1,
        successor: Some(Successor {
            pid: 1,
            serving_after_ms: 1,
        }),
    };
    let fault = FaultUpdate {
        time_ns: 1,
        fault: 1,
        class: FaultKind::Kill,
        what: FaultPhase::Healed,
        nodes: vec![Node(1)],
        edges: vec![Edge::new(Node(1), Node(2))],
        proof: Some(Confirmation::Cut(Dropped::default())),
        message: String::new(),
    };
    let step = StepEvent {
        time_ns: 1,
        step: 1,
        what: StepStatus::Met,
        text: String::new(),
        message: String::new(),
    };
    let mut run = Sample::violated();
    run.verdict.not_exercised = Some(NotExercised::default());
    let mut event = completion(0, 1, EventKind::Info, 1);
    event.key = Some(json!(1));
    event.term = Some(1);
    event.log_index = Some(1);
    event.phase = Some("final".into());
    let proofs = [disk_proofs(&killed), process_proofs(&killed)];
    let lines = json!([event, run.verdict, run.observations, fault, proofs, step]);
    let mut found = BTreeSet::new();
    keys(&lines, &mut found);
    assert!(found.contains("serving_after_ms") && found.contains("log_index"));
    let reference = include_str!("../../../../docs/reference/run-directory.md");
    found.retain(|key| !reference.contains(&format!("`{key}`")));
    assert!(found.is_empty(), "run-directory.md lacks {found:?}");
}
