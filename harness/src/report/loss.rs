//! Groups lost writes by the node, term and fault under which they were acknowledged, because many
//! lost writes usually share one cause.

use super::RunView;
use super::cause::{Leader, NodeFault, acknowledger, next_leader};
use super::fault::TimeInterval;
use super::figure::at;
use super::operation::invocation_text;
use super::table::{TableRow, figure, table};
use crate::verdict::Verdict;
use maud::{Markup, html};
use ordeal_checker::render::{counted, grouped};
use ordeal_workloads::pairing::Operation;
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// The anomaly kinds that mean that an acknowledged write was lost.
const LOST_KINDS: [&str; 4] = ["lost_write", "resurrected", "lost_lock", "forgotten_id"];
/// The number of groups that are shown, largest first.
const GROUPS_MAX: usize = 12;
/// The number of writes that are listed per group.
const NAMED_MAX: usize = 5;

/// An acknowledged write that was lost, with the node and term that acknowledged it.
#[derive(Debug)]
pub(super) struct LostWrite {
    operation: String,
    node: String,
    term: Option<u64>,
    during: TimeInterval,
}

impl LostWrite {
    /// Returns `None` if `write` has no node or no completion.
    pub(super) fn of(write: &Operation) -> Option<Self> {
        Some(LostWrite {
            operation: invocation_text(write),
            node: write.node()?.to_owned(),
            term: write.term(),
            during: (write.invoked(), write.completed()?),
        })
    }
}

/// Returns the invocation index of every write that `verdict` reports as lost.
pub(super) fn lost_write_invocations(verdict: &Verdict) -> BTreeSet<u64> {
    let findings = verdict.all_axes().flat_map(|(_, result)| &result.findings);
    let anomalies = findings.flat_map(|finding| &finding.anomalies);
    let lost = anomalies.filter(|anomaly| LOST_KINDS.contains(&anomaly.kind.as_str()));
    // The write is invoked before the operations that show its loss.
    lost.filter_map(|anomaly| anomaly.events.iter().min().copied())
        .collect()
}

/// Lost writes that one node acknowledged in one term under one fault.
struct LostWriteGroup<'a> {
    node: &'a str,
    /// The node that `node_fault` is about.
    suspect: &'a str,
    term: Option<u64>,
    node_fault: NodeFault<'a>,
    next: Option<Leader<'a>>,
    writes: Vec<&'a LostWrite>,
}

/// Groups the lost writes of `run`, largest group first.
fn lost_write_groups<'a>(run: &RunView<'a>) -> Vec<LostWriteGroup<'a>> {
    let mut groups: Vec<LostWriteGroup<'a>> = Vec::new();
    for lost in &run.clients.lost_writes {
        let suspect = acknowledger(run, &lost.node, lost.during);
        let node_fault = NodeFault::of(run, suspect, lost.during, lost.term, run.clients.end);
        let mut known = groups.iter_mut();
        let same = known.find(|group| {
            (group.node, group.suspect, group.term, group.node_fault)
                == (lost.node.as_str(), suspect, lost.term, node_fault)
        });
        match same {
            Some(group) => group.writes.push(lost),
            None => groups.push(LostWriteGroup {
                node: &lost.node,
                suspect,
                term: lost.term,
                node_fault,
                next: next_leader(run, lost.term),
                writes: vec![lost],
            }),
        }
    }
    groups.sort_by_key(|group| Reverse(group.writes.len()));
    groups
}

impl LostWriteGroup<'_> {
    /// Formats the interval in which the writes were acknowledged.
    fn times(&self) -> String {
        let times = self.writes.iter().map(|lost| lost.during.1);
        let (first, last) = (times.clone().min(), times.max());
        match (first, last) {
            (Some(first), Some(last)) if first < last => format!("{} – {}", at(first), at(last)),
            (first, _) => first.map_or(String::new(), at),
        }
    }

    fn row(&self, run: &RunView<'_>) -> TableRow {
        let named = self.writes.iter().take(NAMED_MAX);
        let named: Vec<&str> = named.map(|lost| lost.operation.as_str()).collect();
        let more = self.writes.len().saturating_sub(NAMED_MAX);
        TableRow::from(vec![
            html! { strong { (grouped(self.writes.len() as u64)) } },
            html! { (self.node) },
            html! { @if let Some(term) = self.term { (term) } @else { "–" } },
            figure(self.times()),
            html! { (self.node_fault.describe(run, self.suspect)) },
            html! {
                @if let Some(Leader { node, term, by }) = self.next {
                    (node) ", term " (term) ", by " (at(by))
                } @else { "none observed" }
            },
            html! {
                (named.join(", "))
                @if more > 0 { " and " (grouped(more as u64)) " more" }
            },
        ])
    }
}

/// Renders the lost writes of `run` as a table of groups, or nothing if there are none.
pub(super) fn losses_table(run: &RunView<'_>) -> Markup {
    let groups = lost_write_groups(run);
    let heads = [
        "lost writes",
        if run.verdict.knows_responders() {
            "acknowledged by"
        } else {
            "sent to"
        },
        "term",
        "time",
        "fault",
        "next leader",
        "operations",
    ];
    html! {
        @if !groups.is_empty() {
            h3 #losses { "Lost writes, by node, term and fault" }
            (table(&heads, groups.iter().take(GROUPS_MAX).map(|group| group.row(run))))
            @if groups.len() > GROUPS_MAX {
                p.note { "… and " (counted(groups.len() - GROUPS_MAX, "smaller group")) "." }
            }
        }
    }
}
