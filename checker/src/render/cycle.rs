//! The wording of the cycles of linearizability and transaction anomalies.

use std::fmt::{self, Display, Formatter};

use super::explanation::width::abbreviate;
use super::linearizability::short;
use super::transaction::edge::explain;
use crate::linearizability::facts::{CycleEdge, CycleOperation, CycleReason, Explanation};
use crate::transaction::facts::{Dependency, StoredCycle};

/// An operation of a cycle, and the reason that it precedes the next one.
#[derive(Clone, Debug)]
pub struct CycleStep {
    /// The `Event::index` of the invocation, or `None` for the initial state.
    pub event: Option<u64>,
    /// A short label, such as `p2's read → 1`.
    pub operation: String,
    /// True if the edge to the next step is real-time order.
    pub is_real_time: bool,
    /// The end of the sentence "A precedes B …": `in real time`, or `because …`.
    pub reason: String,
}

const REAL_TIME: &str = "in real time";

impl Display for CycleOperation {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&short(self.event, &self.client, &self.description))
    }
}

impl Explanation<'_> {
    /// Lists the edges of the cycle. Operations that look alike are numbered.
    pub(super) fn cycle(&self) -> Vec<String> {
        let steps = steps(&self.dead_end.cycle);
        let name = |at: usize| {
            let name = &steps[at].operation;
            match steps.iter().filter(|it| it.operation == *name).count() {
                1 => name.clone(),
                _ => format!("{name} (#{})", at + 1),
            }
        };
        let edges = steps.iter().enumerate().map(|(at, step)| {
            let (from, to) = (name(at), name((at + 1) % steps.len()));
            format!("  {from} precedes {to} {}.", step.reason)
        });
        let heading = (!steps.is_empty()).then(|| "Cycle:".to_owned());
        Vec::from_iter(heading.into_iter().chain(edges))
    }
}

/// Words the cycle of a linearizability anomaly.
pub(crate) fn steps(edges: &[CycleEdge]) -> Vec<CycleStep> {
    let pairs = edges.iter().zip(edges.iter().cycle().skip(1));
    Vec::from_iter(pairs.map(|(edge, next)| CycleStep {
        event: edge.operation.event,
        operation: edge.operation.to_string(),
        is_real_time: matches!(edge.reason, CycleReason::RealTime),
        reason: reason(edge, &next.operation),
    }))
}

fn reason(edge: &CycleEdge, next: &CycleOperation) -> String {
    match &edge.reason {
        CycleReason::RealTime => REAL_TIME.to_owned(),
        CycleReason::Overwritten { value } => {
            let value = abbreviate(value);
            format!("because it observed {value}, which {next} overwrote")
        }
        CycleReason::Result {
            witness,
            instead,
            state,
        } => {
            let outcome = match instead {
                Some(instead) => abbreviate(instead),
                None => format!("be impossible, with the state {}", abbreviate(state)),
            };
            if *witness == edge.operation {
                format!("because it would otherwise {outcome}")
            } else {
                format!("because {witness} would otherwise {outcome}")
            }
        }
    }
}

/// Words the cycle of a transaction anomaly whose transactions were invoked at `events`.
pub(crate) fn dependency_steps(cycle: &StoredCycle, events: &[u64]) -> Vec<CycleStep> {
    let name = |at: usize| format!("T{}", at.saturating_add(1));
    let step = |at: usize, is_real_time, reason| CycleStep {
        event: events.get(at).copied(),
        operation: cycle.transactions.get(at).map_or(name(at), |one| {
            let steps = Vec::from_iter(one.steps.iter().map(ToString::to_string)).join(", ");
            format!("{} ({}): {}", name(at), one.process, abbreviate(&steps))
        }),
        is_real_time,
        reason,
    };
    let mut steps = Vec::new();
    for (edge, next) in cycle.edges.iter().zip(cycle.edges.iter().cycle().skip(1)) {
        steps.push(if edge.dependency == Dependency::Realtime {
            step(edge.from, true, REAL_TIME.to_owned())
        } else {
            let reason = explain(edge, &name(edge.from), &name(edge.to));
            step(edge.from, false, format!("because {reason}"))
        });
        if edge.to != next.from {
            let reason = "because of dependencies that are not shown";
            steps.push(step(edge.to, false, reason.to_owned()));
        }
    }
    steps
}
