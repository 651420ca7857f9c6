//! Tests the list of checks on constructed evidence. Each test changes a run that passes, and
//! asserts the exit code and every finding that differs.

mod baseline;
mod clock_doubt;
mod coverage;
mod episodes;
mod excuses;
mod preconditions;
mod promises;
mod rules;
mod stalls;

use super::list;
use super::{Events, History, Input, WorkloadResults, check_history};
use crate::evidence::{Evidence, Milestones, Observation, RunRecord};
use crate::finding::check::Check;
use crate::maelstrom::MessageCounts;
use crate::plan::Faults;
use crate::tests::{MS, evidence, observation, parse, plan, record};
use crate::timeline::{self, Timeline};
use crate::verdict::Verdict;
use ordeal_checker::finding::{Anomaly, Finding, Validity};
use ordeal_checker::history::{Event, EventKind, Time};
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::{FaultEffect, FaultReport};
use ordeal_workloads::check::DEFAULT_BUDGET;
use ordeal_workloads::workload::Workload;
use ordeal_workloads::{Axis, WorkloadName};
use serde_json::{Value, json};
use std::time::Duration;

/// The inputs of a verdict, all in memory.
struct Run {
    evidence: Evidence,
    workload: Box<dyn Workload>,
    events: Vec<Event>,
    /// The workload's findings on consistency and durability, or `None` to run its checks.
    own: Option<[Finding; 2]>,
    messages: Vec<MessageCounts>,
}

/// Returns a confirmed fault that is active between two times in milliseconds.
fn fault(id: u32, text: &str, (from, to): (u64, u64)) -> FaultReport {
    let mut fault = record("isolate n2", (from * MS, to * MS));
    fault.planned.id = id;
    fault.planned.fault = text.parse().unwrap();
    fault.effect = record("kill n2", (0, 0)).effect;
    fault.nodes = vec![Node(if text.contains("leader") { 1 } else { 2 })];
    fault
}

fn unconfirmed(id: u32, text: &str) -> FaultReport {
    FaultReport {
        effect: FaultEffect::NoEffect("nothing happened".into()),
        ..fault(id, text, (7000, 7100))
    }
}

fn leader(node: &str, ms: u64) -> Observation {
    observation(ms, node, "leader", None)
}

impl Run {
    /// Returns a run with an empty history, which the workload finds valid.
    fn of(evidence: Evidence) -> Self {
        Run {
            evidence,
            workload: WorkloadName::REGISTER.build(2),
            events: Vec::new(),
            own: Some([(); 2].map(|()| Finding::new("*", Validity::Valid, &""))),
            messages: Vec::new(),
        }
    }

    /// Returns a valid run of 10 s on three nodes, where n1 leads and n2 is down from 2 s to 6 s.
    /// Every 100 ms, a client writes the time to a register, and 50 ms later another one reads it.
    fn clean() -> Self {
        let text = "workload = 'register'; nemesis = 'none'; nodes = 3; concurrency = 2; \
                    rate = 20; time = '10s'; node_flags = []";
        let mut run = Run::of(evidence());
        run.evidence.plan = plan(text).unwrap();
        run.evidence.cluster = vec![leader("n1", 0)];
        run.evidence.fault_times.clear();
        run.evidence.record = RunRecord {
            phases: Milestones {
                last_heal: Time(6000 * MS),
                stopped: Time(10_000 * MS),
                healed: Time(10_000 * MS),
                recovered: Time(11_000 * MS),
                ..Milestones::default()
            },
            faults: vec![fault(1, "kill n2", (2000, 6000))],
            served: vec![Some(Time(10_500 * MS)); 3],
            ..RunRecord::default()
        };
        for ms in (0..10_000).step_by(100) {
            run.perform(ms, "write", ms, None);
            run.perform(ms + 50, "read", ms, None);
        }
        run.perform(11_000, "read", 9900, Some("final"));
        run
    }

    fn perform(&mut self, ms: u64, f: &str, value: u64, phase: Option<&str>) {
        let argument = (f == "write").then_some(value);
        for (kind, value, time) in [("invoke", argument, ms), ("ok", Some(value), ms + 1)] {
            self.events.push(parse(json!({
                "index": self.events.len(), "time": time * MS, "process": ms / 50 % 2, "type": kind,
                "f": f, "key": 1, "value": value, "node": format!("n{}", ms / 50 % 3 + 1),
                "phase": phase,
            })));
        }
    }

    /// Makes the operations fail that `select` accepts, given their name and time in milliseconds.
    fn fail(&mut self, select: impl Fn(&str, u64) -> bool) {
        let ends = self
            .events
            .iter_mut()
            .filter(|end| end.kind == EventKind::Ok);
        for event in ends.filter(|end| select(&end.f, end.time.0 / MS - 1)) {
            event.kind = EventKind::Fail;
        }
    }

    fn record(&mut self) -> &mut RunRecord {
        &mut self.evidence.record
    }

    fn add_fault(&mut self, fault: FaultReport) {
        self.record().faults.push(fault);
    }

    fn overload(&mut self) {
        let load = &mut self.record().machine_load;
        load.record_delay(Time(7000 * MS), Duration::from_secs(3));
    }

    fn interrupt(&mut self) {
        self.record().interrupted = Some("Ctrl-C".into());
    }

    fn leave_unhealed(&mut self) {
        self.record().probe_skip_reason = Some("fault 1 is active".into());
    }

    /// Gives the target a description with `keys`.
    fn describe(&mut self, keys: &str) {
        let text = format!("name = 't'\nport = 1\ncommand = ['t']\n{keys}");
        self.evidence.plan.cluster.system = Some(toml::from_str(&text).unwrap());
    }

    /// Adds an event of n2 at `ms`.
    fn emit(&mut self, ms: u64, mut event: Value) {
        event["time"] = json!(ms * MS);
        event["node"] = json!("n2");
        self.evidence.events.push(parse(event));
    }

    /// Gives the run a scenario of one expectation, which ends with `status`.
    fn expect(&mut self, status: &str) {
        let scenario = "name = 's'\nsummary = 's'\nstep = [{ expect = 'leader' }]";
        self.evidence.plan.faults = Faults::Scenario(toml::from_str(scenario).unwrap());
        let step = json!({ "time_ns": 1, "step": 1, "what": status, "text": "x", "message": "" });
        self.evidence.steps = vec![parse(step)];
    }

    fn verdict(&self) -> Verdict {
        let history: History<'_> =
            &|| Ok(Box::new(self.events.clone().into_iter().map(Ok)) as Events);
        let timeline = &Timeline::of(&self.evidence);
        let plan = &self.evidence.plan;
        let run = timeline::Run { plan, timeline };
        let workload = &*self.workload;
        let results = match self.own.clone() {
            Some([consistency, durability]) => WorkloadResults::new(vec![
                (Axis::Consistency, consistency.into()),
                (Axis::Durability, durability.into()),
            ]),
            None => check_history(run, history, workload, &DEFAULT_BUDGET).unwrap(),
        };
        let input = Input {
            run,
            history,
            workload,
            probe: workload.probes(0),
            results,
            messages: self.messages.clone(),
        };
        let mut verdict = super::verdict("run", &input).unwrap();
        verdict.hints = super::hints(&verdict, &input, &DEFAULT_BUDGET).unwrap();
        verdict
    }

    /// Returns the verdict with its distinct findings, given the `known` entries in TOML.
    fn verdict_with_known(&self, known: &[&str]) -> Verdict {
        let entries = Vec::from_iter(known.iter().map(|keys| toml::from_str(keys).unwrap()));
        let mut verdict = self.verdict();
        let timeline = &Timeline::of(&self.evidence);
        let plan = &self.evidence.plan;
        let run = timeline::Run { plan, timeline };
        super::identify_findings(&mut verdict, run, &entries, &|_, _| false);
        verdict
    }
}

/// Returns each finding as `axis.check`, followed by `?` if it is unknown or `!` if invalid.
fn outline(verdict: &Verdict) -> Vec<String> {
    let mut outline = Vec::new();
    for (axis, result) in verdict.all_axes() {
        let is_on_axis = |check: &Check| list::rules(*check).iter().any(|rule| rule.axis == axis);
        let checks = Check::ALL.iter().copied().filter(is_on_axis);
        let names = Vec::from_iter(checks.map(Check::name));
        for finding in &result.findings {
            let name = names.iter().find(|name| finding.check == **name);
            let mark = match finding.validity {
                Validity::Valid => "",
                Validity::Unknown => "?",
                Validity::Invalid => "!",
            };
            outline.push(format!("{axis}.{}{mark}", name.unwrap_or(&"*")));
        }
    }
    outline
}

/// Returns the exit code, the findings that a clean run lacks, and after `-` the checks that
/// only a clean run has.
fn outcome(verdict: &Verdict) -> String {
    let own = outline(verdict);
    let added = own.iter().filter(|label| !CLEAN.contains(&label.as_str()));
    let is_absent = |name: &&&str| !own.iter().any(|label| label.starts_with(**name));
    let removed = CLEAN
        .iter()
        .filter(is_absent)
        .map(|name| format!("-{name}"));
    let mut words = vec![verdict.exit().code().to_string()];
    words.extend(added.cloned().chain(removed));
    words.join(" ")
}

const CLEAN: [&str; 6] = [
    "consistency.*",
    "durability.*",
    "progress.recovery",
    "coverage.faults",
    "coverage.operations",
    "coverage.activity",
];

/// Asserts the [`outcome`] of a clean run after `change`, and returns its verdict.
#[track_caller]
fn expect(expected: &str, change: impl FnOnce(&mut Run)) -> Verdict {
    let mut run = Run::clean();
    change(&mut run);
    let verdict = run.verdict();
    assert_eq!(outcome(&verdict), expected);
    verdict
}
