//! What is wrong, explained: for every anomaly a box with its words, its operations in a drawing,
//! and the same operations as a table.
//!
//! A witness alone convinces nobody: around it stands what else was done to the same object.

use super::RunView;
use super::cause::{cause, is_under_fault};
use super::figure::{count, millis, thousands};
use super::linearizable_prefix::LinearizablePrefix;
use super::loss::{LostWriteGroup, losses_table};
use super::operation::{completion_text, invocation_text, key_text};
use super::operation_diagram::{AnomalyRole, DrawnOperation, diagram};
use super::sentence::{anomalies, heading};
use super::table::{TableRow, figure, table};
use maud::{Markup, html};
use ordeal_checker::finding::Anomaly;
use ordeal_checker::verdict::Validity;
use ordeal_workloads::pairing::{Ending, Operation};
use std::collections::BTreeSet;

/// How many anomalies are told; `verdict.json` has the others.
pub(super) const EXPLAINED_MAX: usize = 20;
/// How many of them are open at first.
const OPEN_MAX: usize = 3;
/// How many operations are shown around the witnesses.
const AROUND_MAX: usize = 6;
/// Of how many operations it is said whom they asked, where nothing else names a node.
const ASKED_MAX: usize = 4;

/// An anomaly, and why it is one.
pub(super) struct ExplainedAnomaly<'a> {
    axis: &'static str,
    validity: Validity,
    pub(super) anomaly: &'a Anomaly,
    /// Whom it concerns, in order of invocation.
    witnesses: Vec<&'a Operation>,
    /// How far an order of the operations gets, where that is what is wrong.
    order: Option<LinearizablePrefix<'a>>,
    /// How it came to that, in words.
    cause: Option<String>,
    /// Whether these name a fault on the node that answered wrongly.
    is_under_fault: bool,
}

impl<'a> ExplainedAnomaly<'a> {
    fn of(
        run: &RunView<'a>,
        (axis, validity, anomaly): (&'static str, Validity, &'a Anomaly),
    ) -> Self {
        let told: &'a [Operation] = &run.clients.operations;
        let order = LinearizablePrefix::of(anomaly, told);
        let named = |place: usize| {
            let index = anomaly.events.get(place)?;
            told.iter().find(|one| one.invocation.index == *index)
        };
        let (wrong, missed) = match (&order, anomaly.kind.as_str()) {
            (Some(order), _) => (order.impossible(), order.writer()),
            // The write is named before the reads that do not have it.
            (None, "lost_write" | "stale_read") => (named(1), named(0)),
            _ => (None, None),
        };
        let both = wrong.zip(missed);
        ExplainedAnomaly {
            axis,
            validity,
            anomaly,
            witnesses: events_of(anomaly, told),
            order,
            cause: both.and_then(|(wrong, missed)| cause(run, wrong, missed)),
            is_under_fault: both.is_some_and(|(wrong, _)| is_under_fault(run, wrong)),
        }
    }

    /// `Not linearizable: k9 (consistency)`.
    pub(super) fn title(&self) -> String {
        format!("{} ({})", heading(self.anomaly), self.axis)
    }

    /// How it came to that, or at least which nodes were asked; nothing where the checker's words
    /// name them.
    pub(super) fn background(&self) -> Option<String> {
        let nodes = self.witnesses.iter().filter_map(|one| one.node());
        let nodes: BTreeSet<&str> = nodes.collect();
        let message = self.anomaly.details.to_string();
        let mut words = message.split(|sign: char| !sign.is_alphanumeric());
        if nodes.is_empty() || words.any(|word| nodes.contains(word)) {
            return None;
        }
        let asked = self.witnesses.iter().take(ASKED_MAX).filter_map(|one| {
            let (process, node) = (one.process(), one.node()?);
            Some(format!("{process} asked {node} (line {})", line(one)))
        });
        let asked = || asked.collect::<Vec<_>>().join(", ") + ".";
        Some(self.cause.clone().unwrap_or_else(asked))
    }

    /// The operation whose answer is wrong.
    fn is_impossible(&self, operation: &Operation) -> bool {
        let impossible = self.order.as_ref().and_then(LinearizablePrefix::impossible);
        impossible.is_some_and(|one| one.invocation.index == operation.invocation.index)
    }
}

/// The worst anomalies, so many of those that a page tells.
pub(super) fn explained<'a>(run: &RunView<'a>, most: usize) -> Vec<ExplainedAnomaly<'a>> {
    let all = anomalies(run.verdict)
        .into_iter()
        .take(most.min(EXPLAINED_MAX));
    all.map(|told| ExplainedAnomaly::of(run, told)).collect()
}

/// What went wrong, in a few sentences: the worst of it, and of several of that kind one that a
/// fault explains.
pub(super) fn lead(told: &[ExplainedAnomaly<'_>], losses: &[LostWriteGroup<'_>]) -> Option<String> {
    let first = told.first()?;
    let mut alike = (1..)
        .zip(told)
        .filter(|(_, one)| one.anomaly.kind == first.anomaly.kind);
    let plain = alike.find(|(_, one)| one.is_under_fault && one.cause.is_some());
    match losses.first() {
        Some(group) if first.anomaly.kind == "lost_write" => Some(group.sentence()),
        _ => match plain {
            Some((number @ 2.., one)) => Some(format!("Anomaly {number}: {}", one.cause.as_ref()?)),
            _ => first.cause.clone(),
        },
    }
}

/// All anomalies, worst first.
pub(super) fn anomalies_section(
    run: &RunView<'_>,
    told: &[ExplainedAnomaly<'_>],
    losses: &[LostWriteGroup<'_>],
) -> Markup {
    let all = anomalies(run.verdict).len();
    if all == 0 {
        return html! {};
    }
    let boxes = || (1..).zip(told);
    html! {
        section #anomalies {
            h2 { @if all == 1 { "The anomaly" } @else { "The anomalies" } }
            (losses_table(losses))
            @for (number, told) in boxes().take(OPEN_MAX) { (anomaly_box(run, number, told)) }
            @if all > OPEN_MAX {
                details {
                    summary { (thousands((all - OPEN_MAX) as u64)) " more" }
                    @for (number, told) in boxes().skip(OPEN_MAX) {
                        (anomaly_box(run, number, told))
                    }
                }
            }
            @if all > EXPLAINED_MAX {
                p.note {
                    "… and " (thousands((all - EXPLAINED_MAX) as u64)) " more in "
                    code { "verdict.json" } "."
                }
            }
        }
    }
}

/// How the drawing is read.
const LEGEND: &str = "A bar is one operation, from the moment a client asked to the moment it \
     heard back; what came back “ok” took effect at one instant in between. A striped bar has no \
     end: its result is unknown, and it may have taken effect at any time since, or never. Where \
     two bars do not overlap, the left one came first. Distances are compressed; the times are \
     exact.";

fn anomaly_box(run: &RunView<'_>, number: usize, told: &ExplainedAnomaly<'_>) -> Markup {
    let ExplainedAnomaly {
        axis,
        validity,
        anomaly,
        witnesses,
        ..
    } = told;
    let mut drawn = around(witnesses, &run.clients.operations);
    drawn.extend(witnesses.iter().map(|operation| DrawnOperation {
        operation,
        role: if told.is_impossible(operation) {
            AnomalyRole::Impossible
        } else {
            AnomalyRole::Witness
        },
    }));
    drawn.sort_by_key(|one| (one.operation.invoked(), one.operation.invocation.index));
    html! {
        article class={ "anomaly " (validity) } id={ "anomaly-" (number) } {
            h3 {
                span.number { (number) } " " (heading(anomaly))
                " " span class={ "badge " (validity) } { (axis) }
            }
            @if let Some(cause) = &told.cause { p.cause { (cause) } }
            @else { p.message { (anomaly.details) } }
            @if let Some(order) = &told.order { (order.drawn()) }
            @if !witnesses.is_empty() {
                (diagram(run, &drawn))
                (look_buttons(&drawn))
                details { summary { "How to read the drawing" } p.note { (LEGEND) } }
                (as_table(&drawn))
            }
            @if told.cause.is_some() {
                details { summary { "In the checker’s words" } p.message { (anomaly.details) } }
            }
        }
    }
}

/// The operations that an anomaly names, in order of invocation.
pub(super) fn events_of<'a>(anomaly: &Anomaly, operations: &'a [Operation]) -> Vec<&'a Operation> {
    let named = |operation: &&Operation| anomaly.events.contains(&operation.invocation.index);
    operations.iter().filter(named).collect()
}

/// What was done to the same object last before the last witness: what else a reader needs to see
/// that it cannot be right.
fn around<'a>(witnesses: &[&Operation], operations: &'a [Operation]) -> Vec<DrawnOperation<'a>> {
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
            && operation.ending() != Ending::Fail
            && !is_witness(operation)
    });
    let near = near.take(AROUND_MAX);
    near.map(|operation| DrawnOperation {
        operation,
        role: AnomalyRole::Around,
    })
    .collect()
}

/// Zooms the timeline to these operations, with as much again on both sides; finds all that was
/// done to the same object.
fn look_buttons(operations: &[DrawnOperation<'_>]) -> Markup {
    let drawn = || operations.iter().map(|member| member.operation);
    let first = drawn().map(Operation::invoked).min().map_or(0.0, millis);
    let last = drawn()
        .filter_map(Operation::completed)
        .max()
        .map_or(first, millis);
    let margin = (last - first).max(10.0);
    let key = drawn().find_map(key_text);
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

/// The same for those who cannot see, and to copy from.
fn as_table(operations: &[DrawnOperation<'_>]) -> Markup {
    let heads = [
        "line", "process", "asked", "answered", "from", "to", "node", "term",
    ];
    let rows = operations
        .iter()
        .map(|DrawnOperation { operation, role }| TableRow {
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
            summary { (count(operations.len() as u64, "operation")) " as a table" }
            (table(&heads, rows))
        }
    }
}

/// Where its invocation stands in `history.jsonl`.
fn line(operation: &Operation) -> u64 {
    operation.invocation.index + 1
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::sample::Sample;
    use ordeal_checker::history::Time;

    #[test]
    fn a_page_begins_with_an_anomaly_that_a_fault_explains() {
        let mut sample = Sample::violated();
        sample.faults[1].installed = Some(Time(3_000_000_000));
        sample.faults[1].healed = Some(Time(6_000_000_000));
        for event in &mut sample.history {
            event.node = Some("n3".into());
        }
        sample.render(|run| {
            let mut told = explained(run, 1);
            assert!(lead(&told, &[]).unwrap().starts_with("n3 was cut off"));
            told[0].is_under_fault = false;
            told.extend(explained(run, 1));
            assert!(lead(&told, &[]).unwrap().starts_with("Anomaly 2: n3 was"));
        });
    }
}
