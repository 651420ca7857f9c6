//! Acknowledged writes that are gone, together where one node acknowledged them in one term under
//! one fault: a hundred lost writes most often have one cause.

use super::RunView;
use super::cause::{Leader, NodeFault, next_leader, then};
use super::fault::TimeInterval;
use super::figure::{at, count, thousands};
use super::operation::invocation_text;
use super::table::{TableRow, figure, table};
use crate::verdict::Verdict;
use maud::{Markup, html};
use ordeal_checker::history::Time;
use ordeal_workloads::pairing::Operation;
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// What workloads call an acknowledged write that is gone.
const GONE: [&str; 3] = ["lost_write", "lost_lock", "forgotten_id"];
/// How many groups are told, the largest.
const GROUPS_MAX: usize = 12;
/// How many writes of a group are named.
const NAMED_MAX: usize = 5;

/// An acknowledged write that is gone: what of it tells where it went.
#[derive(Debug)]
pub(super) struct LostWrite {
    what: String,
    node: String,
    term: Option<u64>,
    during: TimeInterval,
}

impl LostWrite {
    /// The write, unless nobody knows who had it.
    pub(super) fn of(write: &Operation) -> Option<Self> {
        Some(LostWrite {
            what: invocation_text(write),
            node: write.node()?.to_owned(),
            term: write.term(),
            during: (write.invoked(), write.completed()?),
        })
    }
}

/// The invocations of all writes that a verdict calls lost.
pub(super) fn lost_write_invocations(verdict: &Verdict) -> BTreeSet<u64> {
    let findings = verdict.answers().flat_map(|(_, answer)| &answer.findings);
    let anomalies = findings.flat_map(|finding| &finding.anomalies);
    let lost = anomalies.filter(|anomaly| GONE.contains(&anomaly.kind.as_str()));
    // The write is named before those that show that it is gone.
    lost.filter_map(|anomaly| anomaly.events.first().copied())
        .collect()
}

/// Writes with one cause, as far as that is seen.
pub(super) struct LostWriteGroup<'a> {
    node: &'a str,
    term: Option<u64>,
    node_fault: NodeFault<'a>,
    next: Option<Leader<'a>>,
    writes: Vec<&'a LostWrite>,
    end: Time,
}

/// All lost writes, the largest group first.
pub(super) fn lost_write_groups<'a>(run: &RunView<'a>) -> Vec<LostWriteGroup<'a>> {
    let mut groups: Vec<LostWriteGroup<'a>> = Vec::new();
    for lost in &run.clients.lost_writes {
        let node_fault = NodeFault::of(run, &lost.node, lost.during, lost.term);
        let mut known = groups.iter_mut();
        let same = known.find(|group| {
            (group.node, group.term, group.node_fault)
                == (lost.node.as_str(), lost.term, node_fault)
        });
        match same {
            Some(group) => group.writes.push(lost),
            None => groups.push(LostWriteGroup {
                node: &lost.node,
                term: lost.term,
                node_fault,
                next: next_leader(run, lost.term),
                writes: vec![lost],
                end: run.clients.end,
            }),
        }
    }
    groups.sort_by_key(|group| Reverse(group.writes.len()));
    groups
}

impl LostWriteGroup<'_> {
    /// When they were acknowledged.
    fn times(&self) -> String {
        let times = self.writes.iter().map(|lost| lost.during.1);
        let (first, last) = (times.clone().min(), times.max());
        match (first, last) {
            (Some(first), Some(last)) if first < last => format!("{} – {}", at(first), at(last)),
            (first, _) => first.map_or(String::new(), at),
        }
    }

    /// The whole group in a few sentences.
    pub(super) fn sentence(&self) -> String {
        let term = self
            .term
            .map_or(String::new(), |term| format!(" in term {term}"));
        let one = self.writes.len() == 1;
        let next = then(self.next);
        format!(
            "{} that {} acknowledged{term} ({}) {} gone. {}.{next} The final reads do not have {}.",
            count(self.writes.len() as u64, "write"),
            self.node,
            self.times(),
            if one { "is" } else { "are" },
            self.node_fault.words(self.node, self.end),
            if one { "it" } else { "them" },
        )
    }

    fn row(&self) -> TableRow {
        let named = self.writes.iter().take(NAMED_MAX);
        let named: Vec<&str> = named.map(|lost| lost.what.as_str()).collect();
        let more = self.writes.len().saturating_sub(NAMED_MAX);
        TableRow::from(vec![
            html! { strong { (thousands(self.writes.len() as u64)) } },
            html! { (self.node) },
            html! { @if let Some(term) = self.term { (term) } @else { "–" } },
            figure(self.times()),
            html! { (self.node_fault.words(self.node, self.end)) },
            html! {
                @if let Some(Leader { node, term, by }) = self.next {
                    (node) ", term " (term) ", by " (at(by))
                } @else { "none was seen" }
            },
            html! {
                (named.join(", "))
                @if more > 0 { " and " (thousands(more as u64)) " more" }
            },
        ])
    }
}

/// The groups as a table; nothing where nothing is lost.
pub(super) fn losses_table(groups: &[LostWriteGroup<'_>]) -> Markup {
    let heads = [
        "lost writes",
        "acknowledged by",
        "in term",
        "when",
        "fault",
        "next leader",
        "which",
    ];
    html! {
        @if !groups.is_empty() {
            h3 #losses { "Lost writes, by node, term and fault" }
            (table(&heads, groups.iter().take(GROUPS_MAX).map(LostWriteGroup::row)))
            @if groups.len() > GROUPS_MAX {
                p.note { "… and " (count((groups.len() - GROUPS_MAX) as u64, "smaller group")) "." }
            }
        }
    }
}
