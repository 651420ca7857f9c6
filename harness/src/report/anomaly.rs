//! Explains the anomalies of a run, and renders each with a diagram of its operations.

use super::cause::{Leader, NodeFault, acknowledger, next_leader};
use super::context::Context;
use super::figure::{at, millis};
use super::lead::{Claim, Voice, claim, custom_claim};
use super::linearizable_prefix::LinearizablePrefix;
use super::loss::losses_table;
use super::operation::{completion_text, invocation_text, key_text};
use super::operation_diagram::{AnomalyRole, DiagramOperation, diagram};
use super::sentence::{RankedAnomaly, anomalies};
use super::summary::AnomalyText;
use super::table::{TableRow, figure, table};
use super::{Report, RunView};
use maud::{Markup, html};
use ordeal_checker::finding::Anomaly;
use ordeal_checker::history::Time;
use ordeal_checker::render::{counted, grouped};
use ordeal_checker::verdict::Validity;
use ordeal_workloads::pairing::{Operation, OperationStatus};
use std::cmp::Reverse;

/// The number of anomalies that are explained. `verdict.json` has all of them.
pub(super) const EXPLAINED_MAX: usize = 20;
/// The number of anomalies that the page shows expanded.
const OPEN_MAX: usize = 3;
/// The number of other operations on the same key that a diagram shows for context.
const AROUND_MAX: usize = 6;

/// An anomaly with its description and its operations.
pub(super) struct ExplainedAnomaly<'a> {
    validity: Validity,
    anomaly: &'a Anomaly,
    pub(super) text: AnomalyText,
    /// The operations involved, in order of invocation.
    pub(super) witnesses: Vec<&'a Operation>,
    claim: Option<Claim<'a>>,
    /// The longest linearizable prefix of the key's operations, if the operation that cannot follow
    /// it is the one that `claim` names.
    prefix: Option<LinearizablePrefix<'a>>,
    /// True if a fault affected the node that the description names.
    has_fault: bool,
}

impl<'a> ExplainedAnomaly<'a> {
    fn of(run: &RunView<'a>, (axis, validity, anomaly): RankedAnomaly<'a>) -> Self {
        let history: &'a [Operation] = &run.clients.operations;
        // The names of a custom workload's operations and anomalies imply nothing.
        let prefix = run
            .has_built_in_operations
            .then(|| LinearizablePrefix::of(anomaly, history))
            .flatten();
        let blocked = prefix.as_ref().and_then(LinearizablePrefix::impossible);
        let find = |index: &u64| history.iter().find(|one| one.invocation.index == *index);
        let mut witnesses: Vec<&Operation> = anomaly.events.iter().filter_map(find).collect();
        let has_repair = !anomaly.details["repair"].is_null();
        let repair = witnesses.first().copied().filter(|_| has_repair);
        witnesses.sort_by_key(|one| Some(*one) != repair.or(blocked));
        let voice = Voice::of(run.verdict);
        let claim = |anomaly, witnesses: &[_], history, voice| {
            if !run.has_built_in_operations {
                return custom_claim(anomaly, witnesses, voice);
            }
            claim(anomaly, witnesses, history, voice)
        };
        // The claim must be about the blamed operation, or about a result that contradicts it.
        let claim = claim(anomaly, &witnesses, history, voice)
            .filter(|claim| {
                let write = claim.contradicted.filter(|one| one.invocation.f != "read");
                repair.is_none_or(|repair| claim.observer == repair || write == Some(repair))
            })
            .or_else(|| claim(anomaly, &[repair?], history, voice));
        let observer = claim.as_ref().map(|claim| claim.observer);
        let blamed = observer.or(witnesses.first().copied());
        witnesses.extend(claim.as_ref().and_then(|claim| claim.contradicted));
        witnesses.sort_by_key(|one| (one.invoked(), one.invocation.index));
        witnesses.dedup();
        let mut explained = ExplainedAnomaly {
            validity,
            anomaly,
            text: AnomalyText::titled(axis, anomaly),
            witnesses,
            prefix: prefix.filter(|_| claim.as_ref().map(|claim| claim.observer) == blocked),
            claim,
            has_fault: false,
        };
        explained.describe(run);
        explained.text.context = explained
            .contexts(run, blamed)
            .iter()
            .map(Context::sentence)
            .collect();
        explained
    }

    /// Returns the state of the cluster at each moment that matters: when a lost write was
    /// acknowledged, and when the `blamed` operation ran, unless that is a final read of the write.
    fn contexts(&self, run: &RunView<'a>, blamed: Option<&'a Operation>) -> Vec<Context<'a>> {
        let lost = self.claim.as_ref().and_then(|claim| lost_write(run, claim));
        let blamed = blamed.filter(|one| lost.is_none() || !one.is_final());
        if lost.or(blamed).is_some() {
            return lost
                .into_iter()
                .chain(blamed)
                .map(|one| Context::of(run, one))
                .collect();
        }
        let (details, node) = (&self.anomaly.details, self.anomaly.nodes.first());
        let time = details["time"]
            .as_u64()
            .or(details["last_failure"]["time"].as_u64());
        let instant =
            |time| Context::during(run, node.map(String::as_str), (Time(time), Time(time)));
        time.map(instant).into_iter().collect()
    }

    /// Replaces the checker's sentence by the report's own one-sentence statement (`claim`), if
    /// there is one, and adds the related fault and leader change.
    fn describe(&mut self, run: &RunView<'a>) {
        let (node, during, fault) = if let Some(claim) = &self.claim {
            // The checker may cite other operations than `claim`, so its text is attributed.
            let message = format!("Checker: {}", self.anomaly.details);
            let lost = lost_write(run, claim);
            let suspect = lost.unwrap_or(claim.observer);
            let paragraphs = election(run, claim, suspect).into_iter();
            self.text.details = paragraphs
                .chain(message.lines().map(str::to_owned))
                .collect();
            self.text.sentence.clone_from(&claim.sentence);
            self.text.is_complete = true;
            let Some(node) = suspect.node() else { return };
            let during = (
                suspect.invoked(),
                suspect.completed().unwrap_or(suspect.invoked()),
            );
            let node = lost.map_or(node, |_| acknowledger(run, node, during));
            let fault = match lost {
                Some(write) => {
                    let noticed = claim.observer.completed().unwrap_or(run.clients.end);
                    NodeFault::of(run, node, during, write.term(), noticed)
                }
                None => NodeFault::active(run, node, during),
            };
            (node, during, fault)
        } else {
            let time = self.anomaly.details["time"].as_u64().map(Time);
            let Some((node, time)) = self.anomaly.nodes.first().zip(time) else {
                return;
            };
            if !self.text.sentence.ends_with('.') {
                self.text.sentence.push('.');
            }
            let fault = if self.anomaly.kind == "unplanned_death" {
                NodeFault::of_crash(run, node, time)
            } else {
                NodeFault::active(run, node, (time, time))
            };
            (node.as_str(), (time, time), fault)
        };
        self.has_fault = fault != NodeFault::None;
        self.text.sentence += &format!(" {}", fault.sentence(run, node, during));
    }
}

/// Returns the write that `claim` contradicts, if the cluster lost it: either a check reported the
/// loss, or the leader of a later term responded without the write. A follower's response is not
/// enough, because the follower may only be lagging.
fn lost_write<'a>(run: &RunView<'_>, claim: &Claim<'a>) -> Option<&'a Operation> {
    let (write, observer) = (claim.contradicted?, claim.observer);
    let is_later =
        write.success().is_some() && write.term().is_some() && write.term() < observer.term();
    let is_leader = run.observations.iter().any(|seen| {
        seen.role == "leader"
            && Some(seen.node.as_str()) == observer.node()
            && seen.term == observer.term()
    });
    (claim.is_loss || is_later && is_leader).then_some(write)
}

/// Returns a sentence about the leader that was elected after the term in which `suspect` was
/// served, if that happened before the anomaly was observed.
fn election(run: &RunView<'_>, claim: &Claim<'_>, suspect: &Operation) -> Option<String> {
    let Leader { node, term, by } = next_leader(run, suspect.term())?;
    // A response in the new term proves the election, possibly before a status poll did.
    let operations = claim.contradicted.into_iter().chain([claim.observer]);
    let in_term = operations.filter(|one| one.term() == Some(term) && one.success().is_some());
    let by = in_term.filter_map(Operation::completed).fold(by, Time::min);
    let (old_node, old_term) = suspect.node().zip(suspect.term())?;
    (by <= claim.observer.completed()?).then(|| {
        let elected = format!(
            "{node} had been elected leader of term {term} by {}",
            at(by)
        );
        match Voice::of(run.verdict) {
            Voice::Responder => format!("{old_node} responded in term {old_term}; {elected}."),
            Voice::Addressee => {
                format!("The request sent to {old_node} was served in term {old_term}; {elected}.")
            }
        }
    })
}

/// Explains the first [`EXPLAINED_MAX`] anomalies of `run`.
///
/// Of the anomalies of the leading kind, the most informative one is moved to the front: preferably
/// one on a node that a fault affected, and one that contradicts a single operation.
pub(super) fn explain<'a>(run: &RunView<'a>) -> Vec<ExplainedAnomaly<'a>> {
    let ranked = anomalies(run.verdict).into_iter().take(EXPLAINED_MAX);
    let mut all: Vec<_> = ranked.map(|one| ExplainedAnomaly::of(run, one)).collect();
    let kind = |one: &ExplainedAnomaly<'a>| (one.text.axis, one.validity, &one.anomaly.kind);
    let alike = (0..all.len()).filter(|index| kind(&all[*index]) == kind(&all[0]));
    let best = alike.min_by_key(|index| {
        let claim = all[*index].claim.as_ref();
        let is_specific = claim.is_some_and(|claim| claim.contradicted.is_some());
        // Later violations in a trace are often consequences of the first.
        Reverse((claim.is_some() && all[*index].has_fault, is_specific))
    });
    if let Some(best) = best {
        all[..=best].rotate_right(1);
    }
    all
}

/// Renders the explained anomalies, or nothing if there are none.
pub(super) fn anomalies_section(report: &Report<'_>) -> Markup {
    let total = report.summary.anomaly_count;
    let boxes = || {
        (1..)
            .zip(&report.anomalies)
            .map(|(number, one)| anomaly_box(report, number, one))
    };
    let (open, collapsed) = (boxes().take(OPEN_MAX), boxes().skip(OPEN_MAX));
    html! {
        @if total > 0 {
            section #anomalies {
                @for one in open { (one) }
                @if total > OPEN_MAX {
                    details {
                        summary { (grouped(total - OPEN_MAX)) " more" }
                        @for one in collapsed { (one) }
                    }
                }
                @if total > EXPLAINED_MAX {
                    p.note {
                        "… and " (grouped(total - EXPLAINED_MAX)) " more in "
                        code { "verdict.json" } "."
                    }
                }
                (losses_table(&report.run))
            }
        }
    }
}

/// The explanation of the diagram.
const LEGEND: &str = "Each bar is one operation, from its invocation to its completion. A \
    successful operation took effect at one instant within its bar. A striped bar is an \
    indeterminate operation, which may have taken effect at any later time or never. If two bars \
    do not overlap, the left one happened first. The time axis is compressed; labels are exact.";

fn anomaly_box(report: &Report<'_>, number: usize, explained: &ExplainedAnomaly<'_>) -> Markup {
    let ExplainedAnomaly {
        validity,
        text,
        witnesses,
        ..
    } = explained;
    let observer = explained.claim.as_ref().map(|claim| claim.observer);
    let mut shown = context(witnesses, &report.run.clients.operations);
    shown.extend(witnesses.iter().map(|operation| DiagramOperation {
        operation,
        role: if Some(*operation) == observer {
            AnomalyRole::Impossible
        } else {
            AnomalyRole::Witness
        },
    }));
    shown.sort_by_key(|one| (one.operation.invoked(), one.operation.invocation.index));
    let is_lead = number == 1 && report.summary.lead().is_some();
    html! {
        article class={ "anomaly " (validity) } id={ "anomaly-" (number) } {
            h3 {
                "Anomaly " (number) " of " (grouped(report.summary.anomaly_count))
                " " span class={ "badge " (validity) } { (text.axis) }
            }
            @if !is_lead || witnesses.is_empty() { p.cause { (text.sentence) } }
            @for state in &text.context { p.note { (state) } }
            @if !witnesses.is_empty() { (diagram(&report.run, &shown)) (timeline_buttons(&shown)) }
            @if !text.details.is_empty() { p.message { (text.details.join("\n")) } }
            @if let Some(prefix) = &explained.prefix {
                details { summary { "Longest linearizable prefix" } (prefix.render()) }
            }
            @if !witnesses.is_empty() {
                (as_table(&shown))
                details { summary { "How to read the diagram" } p.note { (LEGEND) } }
            }
        }
    }
}

/// Returns the last other operations on the same key before the last of `witnesses` completed.
fn context<'a>(witnesses: &[&Operation], operations: &'a [Operation]) -> Vec<DiagramOperation<'a>> {
    let Some(last) = witnesses
        .last()
        .filter(|last| last.invocation.key.is_some())
    else {
        return Vec::new();
    };
    let end = last.completed().unwrap_or(last.invoked());
    let is_witness = |operation: &Operation| {
        let index = operation.invocation.index;
        witnesses
            .iter()
            .any(|witness| witness.invocation.index == index)
    };
    let near = operations.iter().rev().filter(|operation| {
        operation.invocation.key == last.invocation.key
            && operation.invoked() <= end
            && operation.status() != OperationStatus::Fail
            && !is_witness(operation)
    });
    let near = near.take(AROUND_MAX);
    near.map(|operation| DiagramOperation {
        operation,
        role: AnomalyRole::Around,
    })
    .collect()
}

/// Renders the buttons that zoom the timeline to `operations` and search for their key.
fn timeline_buttons(operations: &[DiagramOperation<'_>]) -> Markup {
    let shown = || operations.iter().map(|member| member.operation);
    let first = shown().map(Operation::invoked).min().map_or(0.0, millis);
    let last = shown()
        .filter_map(Operation::completed)
        .max()
        .map_or(first, millis);
    let margin = (last - first).max(10.0);
    let key = shown().find_map(key_text);
    html! {
        p.look {
            button type="button" hidden data-from=(first - margin) data-to=(last + margin) {
                "show in the timeline"
            }
            @if let Some(key) = key {
                " " button type="button" hidden data-key=(key) { "all operations on " (key) }
            }
        }
    }
}

/// Renders the operations of the diagram as a table, for screen readers and for copying.
fn as_table(operations: &[DiagramOperation<'_>]) -> Markup {
    let heads = [
        "line",
        "process",
        "operation",
        "result",
        "invoked",
        "completed",
        "node",
        "term",
    ];
    let rows = operations
        .iter()
        .map(|DiagramOperation { operation, role }| TableRow {
            class: role.word(),
            cells: vec![
                figure(line(operation)),
                html! { (operation.process()) },
                html! { (invocation_text(operation)) },
                html! { (completion_text(operation)) },
                figure(operation.invoked().to_string()),
                figure(
                    operation
                        .completed()
                        .map_or("–".into(), |to| to.to_string()),
                ),
                html! { (operation.node().unwrap_or("–")) },
                figure(operation.term().map_or("–".into(), |term| term.to_string())),
            ],
        });
    html! {
        details {
            summary { (counted(operations.len(), "operation")) " as a table" }
            (table(&heads, rows))
        }
    }
}

/// Returns the line number of the invocation in `history.jsonl`.
fn line(operation: &Operation) -> u64 {
    operation.invocation.index + 1
}

#[cfg(test)]
mod tests {
    use super::lost_write;
    use crate::report::sample::Sample;
    use ordeal_checker::finding::Anomaly;

    #[test]
    fn anomaly_under_a_fault_is_moved_to_the_front() {
        let mut sample = Sample::violated();
        let anomalies = &mut sample.verdict.consistency.findings[0].anomalies;
        anomalies.insert(0, Anomaly::new("nonlinearizable", &"").with_events([0]));
        sample.render(|report| {
            let order = report
                .anomalies
                .iter()
                .map(|one| (one.anomaly.events.len(), one.has_fault));
            assert_eq!(order.collect::<Vec<_>>(), [(3, true), (1, false)]);
        });
    }

    #[test]
    fn write_is_lost_only_if_a_later_leader_contradicts_it() {
        let is_lost = |write_term, reader: &str, read_term| {
            let mut sample = Sample::violated();
            for event in &mut sample.history {
                let is_read = event.process.0 == 2;
                event.node = Some(if is_read { reader } else { "n1" }.into());
                event.term = Some(if is_read { read_term } else { write_term });
            }
            sample.render(|report| {
                let claim = report.anomalies[0].claim.as_ref().unwrap();
                lost_write(&report.run, claim).is_some()
            })
        };
        // n2 is the leader of term 2.
        assert!(is_lost(1, "n2", 2));
        assert!(!is_lost(1, "n3", 2));
        assert!(!is_lost(2, "n2", 2));
    }
}
