//! Separates lag from violations, in a run whose nodes had too little time to agree: its limit
//! ended the wait, or the machine starved them.
//!
//! Example: `--limit` ends the wait while n3 still lacks the last ten writes, which n1 returns.
//! They are not lost, and n3 might have received them a second later.
//!
//! A final read is *unsettled* if the nodes returned different results for it, or some returned
//! none. After the whole wait, a difference is a violation. After a shortened one, it may be lag.
//! A violation then counts only if it needs no unsettled read, or if no lag can explain it.

use super::{Events, History};
use crate::failure::Failure;
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::details;
use crate::plan::Plan;
use crate::timeline::operation::{self, Phase, phase};
use ordeal_checker::finding::{Anomaly, Details, Finding, Validity};
use ordeal_checker::history::{Event, EventKind, Process};
use ordeal_checker::render::counted;
use ordeal_nemesis::Node;
use ordeal_workloads::Kind;
use ordeal_workloads::check::CheckResult;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};

/// The workloads whose reads return sums. A sum does not show which writes its node has.
const SUMS: [&str; 2] = ["counter", "bank"];

/// The successful final reads of a run, each identified by the `Event::index` of its invocation.
#[derive(Default)]
pub(super) struct FinalReads {
    /// The reads to which every node responded, with whichever result.
    complete: BTreeSet<u64>,
    unsettled: BTreeSet<u64>,
}

/// The responses of the nodes to one request.
#[derive(Default)]
struct Responses {
    invocations: Vec<u64>,
    nodes: BTreeSet<Option<Node>>,
    results: BTreeSet<String>,
}

impl FinalReads {
    /// # Errors
    /// If the history cannot be read.
    pub(super) fn of(plan: &Plan, history: History<'_>) -> Result<Self, Failure> {
        let kinds = plan.clients.kinds();
        let mut pending: BTreeMap<Process, Event> = BTreeMap::new();
        let mut by_request: BTreeMap<String, Responses> = BTreeMap::new();
        for event in history()? {
            let event = event?;
            if event.kind == EventKind::Invoke {
                let is_final = phase(&event) == Phase::FinalReads;
                if is_final && kinds.kind(&event.f, &event.value) == Kind::Read {
                    pending.insert(event.process, event);
                }
            } else if let Some(read) = pending.remove(&event.process)
                && event.kind == EventKind::Ok
            {
                let request = format!("{} {:?} {}", read.f, read.key, read.value);
                let responses = by_request.entry(request).or_default();
                responses.invocations.push(read.index);
                responses.nodes.insert(operation::node(&read));
                responses.results.insert(canonical_result(event));
            }
        }

        let nodes = usize::from(plan.cluster.topology().serving_count());
        let mut reads = FinalReads::default();
        for responses in by_request.values() {
            let is_complete = responses.nodes.len() >= nodes;
            if is_complete {
                reads.complete.extend(&responses.invocations);
            }
            if !is_complete || responses.results.len() > 1 {
                reads.unsettled.extend(&responses.invocations);
            }
        }
        Ok(reads)
    }

    /// Turns the unsettled reads among `events` into failures, which the checks ignore.
    pub(super) fn hide_unsettled(&self, events: Events) -> Events {
        let unsettled = self.unsettled.clone();
        let mut hidden: BTreeSet<Process> = BTreeSet::new();
        Box::new(events.map(move |event| {
            let mut event: Event = event?;
            if unsettled.contains(&event.index) {
                hidden.insert(event.process);
            } else if hidden.remove(&event.process) {
                event.kind = EventKind::Fail;
                event.value = Value::Null;
            }
            Ok(event)
        }))
    }

    /// Reduces the failed `result` of a check to what lag cannot explain. `settled` is the result
    /// of the same check without the unsettled reads. If nothing remains, the finding still fails,
    /// but [may be lag](may_be_lag), for which there is an excuse.
    pub(super) fn discount_lag(&self, result: &mut CheckResult, settled: CheckResult) {
        let finding = &mut result.finding;
        let is_sum = (finding.workload.as_deref()).is_some_and(|name| SUMS.contains(&name));
        let found = finding.anomalies.len();
        let is_certain = |anomaly: &Anomaly| !is_sum && self.is_certain(anomaly);
        finding.anomalies.retain(is_certain);

        let certain = finding.anomalies.len();
        if certain > 0 && certain == found {
            return;
        }
        if settled.finding.validity == Validity::Invalid
            && settled.finding.anomalies.len() >= certain
        {
            *result = settled;
            return;
        }

        let is_loss = |anomaly: &&Anomaly| AnomalyKind::named(&anomaly.kind).is_loss();
        let lost = finding.anomalies.iter().filter(is_loss).count() as u64;
        finding.counts.lost = finding.counts.lost.and((lost > 0).then_some(lost));
        finding.details = Details::new(&PossibleLag {
            certain,
            possible_lag: found - certain,
        });
        result.explanation = None;
    }

    /// Returns true if `anomaly` would remain however long the nodes had to agree.
    fn is_certain(&self, anomaly: &Anomaly) -> bool {
        match AnomalyKind::named(&anomaly.kind) {
            AnomalyKind::ReadOfUnwrittenValue
            | AnomalyKind::ReadOfFailedWrite
            | AnomalyKind::DuplicatedWrite => true,
            // A node that did not respond may have the write.
            kind if kind.is_loss() => {
                let mut events = anomaly.events.iter();
                !details::is_write_kept(anomaly) && events.any(|it| self.complete.contains(it))
            }
            _ => false,
        }
    }
}

/// Returns the result of a read in a form that is equal for equal data.
fn canonical_result(mut completion: Event) -> String {
    // The elements of a set have no order.
    if completion.f == "read-set"
        && let Some(elements) = completion.value.as_array_mut()
    {
        elements.sort_by_key(Value::as_i64);
    }
    completion.value.to_string()
}

/// Returns true if lag can explain everything that the failed `finding` has found.
pub(super) fn may_be_lag(finding: &Finding) -> bool {
    let facts = finding.details.get::<PossibleLag>();
    facts.is_some_and(|facts| facts.certain == 0)
}

/// The `details` of a finding from which anomalies were removed.
#[derive(Serialize, Deserialize)]
struct PossibleLag {
    /// The number of anomalies that remain.
    certain: usize,
    /// The number of anomalies that were removed.
    possible_lag: usize,
}

impl Display for PossibleLag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.certain > 0 {
            let violations = counted(self.certain, "violation");
            write!(f, "{violations} that no lag explains; ")?;
        }
        write!(
            f,
            "{} in the final reads may be lag, because the nodes had too little time to agree",
            counted(self.possible_lag, "wrong result")
        )
    }
}
