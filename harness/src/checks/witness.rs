//! Adds the operations, nodes and active faults to the anomalies of a run.
//!
//! A check refers to operations only by their indexes in the history. With these details, a verdict
//! can be read without the history.

use crate::failure::Failure;
use crate::finding::details;
use crate::timeline::{Interval, Outcome, Timeline};
use ordeal_checker::finding::{Finding, Operation};
use ordeal_checker::history::Event;
use ordeal_workloads::internal::Placeholders;
use ordeal_workloads::pairing::{self, Pairing};
use std::collections::{BTreeMap, BTreeSet};

/// The number of anomalies per finding that get their operations. This and [`OPERATIONS_MAX`] bound
/// the size of a verdict, because a single read of a set can have thousands of elements.
const ANOMALIES_MAX: usize = 10;
/// The number of operations that are stored per anomaly.
const OPERATIONS_MAX: usize = 8;

/// Returns `event` with the values that the client received, in place of the placeholder integers
/// that the history stores for other types. Events must be passed in order.
pub(crate) fn restore_values(mut event: Event, placeholders: &mut Placeholders) -> Event {
    placeholders.observe(&event);
    event.value = placeholders.restore(&event.value);
    event
}

/// Sets `operations` and `nodes` of the first anomalies of each finding from their `events`.
///
/// `history` is called only if an anomaly refers to an event.
///
/// # Errors
/// If the history cannot be read.
pub(crate) fn attach_operations<'a, I: Iterator<Item = Result<Event, Failure>>>(
    findings: impl IntoIterator<Item = &'a mut Finding>,
    history: impl FnOnce() -> Result<I, Failure>,
) -> Result<(), Failure> {
    let findings = findings.into_iter();
    let anomalies = findings.flat_map(|finding| finding.anomalies.iter_mut().take(ANOMALIES_MAX));
    let anomalies: Vec<_> = anomalies
        .filter(|anomaly| !anomaly.events.is_empty())
        .collect();
    let events = anomalies
        .iter()
        .flat_map(|anomaly| anomaly.events.iter().take(OPERATIONS_MAX));
    let wanted: BTreeSet<u64> = events.copied().collect();
    if wanted.is_empty() {
        return Ok(());
    }

    let found = find_operations(&wanted, history()?)?;
    for anomaly in anomalies {
        let events = anomaly.events.iter().take(OPERATIONS_MAX);
        let operations = events.filter_map(|index| found.get(index).cloned());
        anomaly.operations = operations.collect();

        for operation in &anomaly.operations {
            if let Some(node) = &operation.node
                && !anomaly.nodes.contains(node)
            {
                anomaly.nodes.push(node.clone());
            }
        }
    }
    Ok(())
}

/// Returns the operations whose invocations have the `wanted` indexes, by that index.
fn find_operations(
    wanted: &BTreeSet<u64>,
    history: impl Iterator<Item = Result<Event, Failure>>,
) -> Result<BTreeMap<u64, Operation>, Failure> {
    let mut found = BTreeMap::new();
    let mut keep = |paired: pairing::Operation| {
        if wanted.contains(&paired.invocation.index) {
            let mut operation = Operation::new(&paired.invocation, paired.completion.as_ref());
            // The node that responded, which differs from the one addressed after a redirect.
            operation.node = paired.node().map(str::to_owned);
            found.insert(operation.event, operation);
        }
    };

    let mut pairing = Pairing::default();
    let mut placeholders = Placeholders::default();
    for event in history {
        let event = restore_values(event?, &mut placeholders);
        if let Some(operation) = pairing.observe(event) {
            keep(operation);
        }
    }
    pairing.into_pending().for_each(keep);
    Ok(found)
}

/// Sets `faults` of each anomaly that has none to the faults that were active during one of its
/// operations, or at the `time` in its details.
pub(super) fn attach_faults(finding: &mut Finding, timeline: &Timeline) {
    for anomaly in &mut finding.anomalies {
        if !anomaly.faults.is_empty() {
            continue;
        }

        let mut times = Vec::from_iter(details::time(anomaly).map(Interval::at));
        for operation in &anomaly.operations {
            let end = operation.completed.unwrap_or(operation.invoked);
            times.push(Interval::new(operation.invoked, end));
        }

        let active = times.iter().flat_map(|time| timeline.faults_during(*time));
        let effective = active.filter(|fault| fault.outcome != Outcome::NoEffect);
        let ids = BTreeSet::from_iter(effective.map(|fault| u64::from(fault.id)));
        anomaly.faults = ids.into_iter().collect();
    }
}
