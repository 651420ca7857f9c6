//! Tests whether a history would have passed if the target had declared local reads.

use crate::checks::history::check_variant;
use crate::checks::{Events, History, Input};
use crate::config::guarantees::Guarantees;
use crate::failure::Failure;
use crate::timeline::Run;
use crate::timeline::operation::{self, Phase, phase};
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::Validity;
use ordeal_checker::history::{Event, EventKind, Process};
use ordeal_nemesis::Node;
use ordeal_workloads::Kind;
use ordeal_workloads::catalogue::kind_of;
use serde_json::Value;
use std::collections::BTreeSet;

/// Returns true if the history passes with `reads = "local"`, which the run did not have.
///
/// # Errors
/// If the history cannot be read.
pub(super) fn explain_history(input: &Input<'_>, budget: &Budget) -> Result<bool, Failure> {
    let Run { plan, timeline } = input.run;
    let mut guarantees = plan.checks.guarantees.clone();
    if guarantees.has_local_reads() {
        return Ok(false);
    }
    guarantees.permit_local_reads();

    if timeline.convergence.is_some() {
        return passes(input, input.history, &guarantees, budget);
    }

    // With the setting, the final reads would have waited for the nodes to agree. These did not, so
    // they cannot tell lag from divergence, and one node with all the writes is enough.
    for node in timeline.nodes() {
        let history: History<'_> = &|| Ok(with_final_reads_of(node, (input.history)()?));
        if passes(input, history, &guarantees, budget)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn passes(
    input: &Input<'_>,
    history: History<'_>,
    guarantees: &Guarantees,
    budget: &Budget,
) -> Result<bool, Failure> {
    let results = check_variant(input, history, budget, guarantees, &BTreeSet::new())?;
    let mut findings = results.all_findings();
    Ok(findings.all(|finding| finding.validity == Validity::Valid))
}

/// Turns the final reads of all nodes but `node` into failures, which the checks ignore.
fn with_final_reads_of(node: Node, events: Events) -> Events {
    let mut ignored: BTreeSet<Process> = BTreeSet::new();
    Box::new(events.map(move |event| {
        let mut event: Event = event?;
        if event.kind == EventKind::Invoke {
            let is_final_read =
                phase(&event) == Phase::FinalReads && kind_of(&event.f, &event.value) == Kind::Read;
            if is_final_read && operation::node(&event) != Some(node) {
                ignored.insert(event.process);
            }
        } else if ignored.remove(&event.process) && event.kind == EventKind::Ok {
            event.kind = EventKind::Fail;
            event.value = Value::Null;
        }
        Ok(event)
    }))
}
