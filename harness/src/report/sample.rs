//! Synthetic runs for the tests of the report.

mod markup;

pub(super) use crate::tests::{completion, invocation, operations};
pub(super) use markup::assert_well_formed;

use super::{FaultView, HistoryView, NodeView, Report, RunView, last_instant};
use crate::checks::cause::{Witnesses, groups};
use crate::checks::diagnosis::diagnose;
use crate::evidence::{ClockReading, Observation};
use crate::output::node_names::NodeNames;
use crate::store::NodeLogs;
use crate::tests::{MS, observation, stored_verdict};
use crate::timeline::{Fault, Interval, Timeline};
use crate::verdict::{AxisVerdict, OperationCounts, Timing, Verdict};
use ordeal_checker::finding::{Anomaly, Details, Finding};
use ordeal_checker::history::{Event, EventKind, Time};
use ordeal_checker::verdict::Validity;
use ordeal_nemesis::scenario::StepEvent;
use rand::{RngExt, SeedableRng, rngs::ChaCha8Rng};
use serde_json::json;
use std::convert::Infallible;

/// A synthetic run, which owns the data that a [`RunView`] borrows.
pub(super) struct Sample {
    pub(super) verdict: Verdict,
    pub(super) history: Vec<Event>,
    pub(super) faults: Vec<Fault>,
    pub(super) observations: Vec<Observation>,
    pub(super) clocks: Vec<ClockReading>,
    pub(super) nodes: Vec<NodeView>,
    pub(super) facts: Vec<(String, String)>,
    pub(super) plan: String,
    pub(super) steps: Vec<StepEvent>,
    pub(super) logs: NodeLogs,
}

impl Sample {
    /// Gives the run these logs and journals, which last as long as the returned directory.
    pub(super) fn with_files(mut self, files: &[(&str, String)]) -> (Self, tempfile::TempDir) {
        let run = tempfile::tempdir().unwrap();
        for (name, text) in files {
            std::fs::create_dir_all(run.path().join(name).parent().unwrap()).unwrap();
            std::fs::write(run.path().join(name), text).unwrap();
        }
        self.logs = NodeLogs::open(run.path());
        (self, run)
    }

    fn events(&self) -> impl Iterator<Item = Result<Event, Infallible>> {
        self.history.iter().cloned().map(Ok)
    }

    /// Returns the verdict with its anomalies diagnosed and grouped by symptom, as a real run's
    /// are.
    fn grouped(&self) -> Verdict {
        let history = || Ok(self.events());
        let Ok(diagnoses) = diagnose(&self.verdict, true, history);
        let Ok(witnesses) = Witnesses::of(&diagnoses, history, &|_| None);
        let timeline = Timeline::sample(self.nodes.len(), self.faults.clone(), &self.observations);
        Verdict {
            groups: groups(&self.verdict, &diagnoses, &witnesses, &timeline),
            ..self.verdict.clone()
        }
    }

    pub(super) fn clients(&self) -> HistoryView {
        let until = last_instant(&views(&self.faults), &self.observations);
        HistoryView::of(&self.grouped(), until, || Ok(self.events())).unwrap()
    }

    /// Builds the report of this run and passes it to `renderer`.
    pub(super) fn render<T>(&self, renderer: impl Fn(&Report<'_>) -> T) -> T {
        renderer(&Report::new(RunView {
            verdict: &self.grouped(),
            names: &NodeNames::default(),
            logs: &self.logs,
            has_built_in_operations: true,
            clients: &self.clients(),
            faults: &views(&self.faults),
            joined_faults: &views(&Fault::joined(&self.faults)),
            observations: &self.observations,
            shards: &[],
            clocks: &self.clocks,
            nodes: &self.nodes,
            node_count: self.nodes.len(),
            options: &[],
            plan: &self.plan,
            facts: &self.facts,
            directory: "results/runs/latest",
            program: "ordeal",
            reproduce: "ordeal run --seed 7",
            steps: &self.steps,
        }))
    }

    /// Returns a valid run with three nodes, eight operations and three faults.
    pub(super) fn small() -> Self {
        let mut sample = Sample::of(8, 8_000, 2);
        sample.nodes.truncate(3);
        sample.verdict.operations = OperationCounts {
            ok: 7,
            fail: 0,
            info: 1,
            ok_during_faults: 4,
        };
        sample
    }

    /// Returns a small run in which a read returns an overwritten value.
    pub(super) fn violated() -> Self {
        let mut sample = Sample::small();
        sample.history = stale_read();
        let start = sample.faults[1].start().unwrap();
        sample.faults[1].held = Some(Interval::new(start, Time(6_000 * MS)));
        let message = "p2's read of k3 returned 1, but the register holds 2";
        let anomaly = Anomaly::new("nonlinearizable", &message)
            .with_key("k3".to_owned())
            .with_events([0, 2, 4]);
        sample.verdict.defects = vec!["read_leader_local".into()];
        let finding = &mut sample.verdict.consistency.findings[0];
        finding.validity = Validity::Invalid;
        finding.details = Details::new(&"1 of 1 keys is not linearizable");
        finding.anomalies = vec![anomaly];
        sample.verdict.consistency = AxisVerdict::of(vec![finding.clone()]);
        sample
    }

    /// Returns a 30-second run with five nodes, ten workers and `operations` operations.
    pub(super) fn large(operations: u64) -> Self {
        let mut sample = Sample::of(operations, 30_000, 10);
        let count_of = |kind| {
            sample
                .history
                .iter()
                .filter(|event| event.kind == kind)
                .count() as u64
        };
        sample.verdict.operations = OperationCounts {
            ok: count_of(EventKind::Ok),
            fail: count_of(EventKind::Fail),
            info: count_of(EventKind::Info),
            ok_during_faults: count_of(EventKind::Ok) / 2,
        };
        sample
    }

    /// Returns a valid run of `ms` milliseconds, in which `workers` share the `operations`.
    fn of(operations: u64, ms: u64, workers: u64) -> Self {
        let axis = |finding| AxisVerdict::of(vec![finding]);
        let mut durability = valid("lost_writes", "no writes were lost");
        durability.counts.acknowledged = Some(2);
        durability.counts.lost = Some(0);
        let mut coverage = valid("faults", "3 faults were confirmed");
        let class = |name: &str| (name.to_owned(), json!({ "planned": 1, "proven": 1 }));
        coverage.statistics = ["kill", "partition", "pause"].map(class).into();
        Sample {
            verdict: Verdict {
                run: "20260101T000000Z-raft-register-7".into(),
                seed: 7,
                nemesis: "mixed".into(),
                defects: Vec::new(),
                consistency: axis(consistency("register", "linearizability", operations)),
                durability: axis(durability),
                progress: axis(valid("recovery", "all 3 nodes recovered within 800 ms")),
                trace: None,
                coverage: axis(coverage),
                responders_known: Some(true),
                timing: Timing {
                    first_write_ms: 400,
                    main_ms: ms,
                    recovery_ms: Some(800),
                    checking_ms: 12,
                },
                ..stored_verdict()
            },
            history: history(operations, ms, workers),
            faults: faults(ms),
            observations: observations(ms),
            clocks: Vec::new(),
            nodes: nodes(),
            facts: vec![("kernel".into(), "Linux 6.1".into())],
            plan: "seed = 7\ntarget = \"raft\"\n".into(),
            steps: Vec::new(),
            logs: NodeLogs::default(),
        }
    }
}

fn views(faults: &[Fault]) -> Vec<FaultView> {
    FaultView::all(faults, Time(0), &NodeNames::default())
}

/// Returns a valid finding of `check` without typed fields.
pub(super) fn valid(check: &str, summary: &str) -> Finding {
    Finding::new(check, Validity::Valid, &summary)
}

/// Returns a valid consistency finding.
pub(super) fn consistency(workload: &str, property: &str, operations: u64) -> Finding {
    let mut finding = valid(property, "no anomalies");
    finding.workload = Some(workload.to_owned());
    finding.property = Some(property.to_owned());
    finding.counts.operations = Some(operations);
    finding
}

/// Returns a history in which a read returns a value that was overwritten before it began.
fn stale_read() -> Vec<Event> {
    let write = |index, value: i64, at: u64| {
        let mut request = invocation(index, 1, "write", at * MS);
        request.value = json!(value);
        [
            request,
            completion(index + 1, 1, EventKind::Ok, (at + 10) * MS),
        ]
    };
    let mut read = completion(5, 2, EventKind::Ok, 5_304 * MS);
    read.value = json!(1);
    let mut history = Vec::from(write(0, 1, 1_000));
    history.extend(write(2, 2, 4_000));
    history.extend([invocation(4, 2, "read", 5_300 * MS), read]);
    history
}

/// Returns a history in which workers take turns. Between one third and one half of the run,
/// operations are slow and some fail or time out.
fn history(operations: u64, ms: u64, workers: u64) -> Vec<Event> {
    let mut rng = ChaCha8Rng::seed_from_u64(7);
    let mut process: Vec<u64> = (0..workers).collect();
    let mut history: Vec<Event> = Vec::new();
    for operation in 0..operations {
        let worker = operation % workers;
        let turn = ms * MS / operations.max(1);
        let at = operation * turn + rng.random_range(0..turn / 4 + 1);
        let latency_max = (turn * workers * 3 / 4).max(2);
        let troubled = (operations / 3..operations / 2).contains(&operation);
        let latency_limit = if troubled || rng.random_range(0..100) == 0 {
            latency_max
        } else {
            latency_max / 16 + 1
        };
        let took = rng.random_range(latency_limit / 2..=latency_limit);
        let kind = match rng.random_range(0..10) {
            0 if troubled => EventKind::Info,
            1 | 2 if troubled => EventKind::Fail,
            _ => EventKind::Ok,
        };
        let current = &mut process[usize::try_from(worker).unwrap()];
        let index = operation * 2;
        let f = if troubled { "write" } else { "read" };
        let mut request = invocation(index, *current, f, at);
        request.value = json!(troubled.then_some(operation));
        history.extend([request, completion(index + 1, *current, kind, at + took)]);
        // After an indeterminate operation, the worker continues as a new process.
        if kind == EventKind::Info {
            *current += workers;
        }
    }
    history
}

/// Returns three faults for a run of `ms` milliseconds. Their times are percentages of the run.
fn faults(ms: u64) -> Vec<Fault> {
    let fault = |what: &str, nodes: &str, from: u64, to: u64, evidence: &str| {
        let at = |percent: u64| ms * MS * percent / 100;
        Fault::sample(what, nodes, Time(at(from) + 2 * MS), Time(at(to))).with_evidence(evidence)
    };
    let gone = "n1 pid 41 gone, pid 77 serving";
    let dropped = "812 packets dropped on 8 of 8 edges";
    let stopped = "n2 pid 42 in state T (4 threads)";
    vec![
        fault("kill leader", "n1", 15, 25, gone),
        fault("isolate n3", "n3", 35, 55, dropped),
        fault("pause n2", "n2", 45, 65, stopped),
    ]
}

/// Returns the statuses of a run of `ms` milliseconds, in which n2 takes over when n1 is killed.
fn observations(ms: u64) -> Vec<Observation> {
    let saw = |percent, node, role, term| observation(ms * percent / 100, node, role, term);
    vec![
        saw(1, "n1", "leader", Some(1)),
        saw(1, "n2", "follower", Some(1)),
        saw(1, "n3", "follower", Some(1)),
        saw(15, "n1", "silent", None),
        saw(17, "n2", "candidate", Some(2)),
        saw(18, "n2", "leader", Some(2)),
        saw(18, "n3", "follower", Some(2)),
        saw(26, "n1", "follower", Some(2)),
    ]
}

fn nodes() -> Vec<NodeView> {
    let node = |number: u64| NodeView {
        name: format!("n{number}"),
        restarts: u64::from(number == 1),
        log_tail: format!("n{number}: listening\nn{number}: term 1"),
        ..NodeView::default()
    };
    (1..=5).map(node).collect()
}
