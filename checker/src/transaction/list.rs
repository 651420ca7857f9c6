//! What the reads of one list tell.
//!
//! ```text
//!   read by T3    1  2                           the longest read is the order of x;
//!   read by T4    1  2  3                        every other is a beginning of it
//!   written by    T1 T2 T1'    and 4 by T5, which no read shows
//!
//!   ww   T1 → T2 → T1'         neighbours in the order
//!   wr   T2 → T3   T1' → T4    who wrote the last that was seen
//!   rw   T3 → T1'              who wrote the first that was not seen
//!        T1' → T5   T4 → T5    what no read shows was appended after all that one shows
//! ```
//!
//! It begins empty, unless somebody said what was there or it is preloaded
//! ([`ObjectHistory::is_preloaded`]). What was there at first is in every read.
//!
//! After Kingsbury and Alvaro 2020 (Elle), section 4: a list is *traceable*, each of its versions
//! tells all those before. The argument for each edge: a list only grows, so whoever saw a
//! beginning of it looked before the next element came; and an element of a transaction that
//! happened, if it had been there when the longest read looked, would be in it.

mod anomalies;
mod explain_edge;

use super::Elements;
use super::edge_visitor::EdgeVisitor;
use super::effort::Effort;
use super::log::OutcomeKind;
use super::object::{ExternalRead, NONE, ObjectHistory};
use super::reason::Reasons;
use super::versions::Version;
use super::violations::Violations;
use crate::indirect::SortIndirectly;
use anomalies::ListAnomalies;
pub(super) use anomalies::doubled;
pub(super) use explain_edge::explain_edge;

/// Finds the order of a list, and the anomalies of its reads alone; marks the transactions that
/// certainly happened. True where only reads show that something was in it at first.
pub(super) fn compare_reads(
    object: &mut ObjectHistory<'_>,
    happened: &mut [bool],
    effort: &Effort,
    violations: &mut Violations,
) -> bool {
    let Some(version) = longest(object) else {
        return false;
    };
    let versions = object.versions();
    let longest = versions.elements(version);
    let order = longest.iter();
    object.order = order
        .map(|value| object.write_of(value).unwrap_or(NONE))
        .collect();
    effort.hold(size_of::<u32>() * object.order.len());
    for write in object.order.iter().filter(|write| **write != NONE) {
        happened[object.writer(*write) as usize] = true;
    }
    object.is_doubled = doubled(&longest).is_some();
    let (mut odd, counts) = (Vec::new(), longest.counts());
    for (at, read) in object.reads.iter_mut().enumerate() {
        effort.tick();
        if versions.is_beginning(read.version(), version) {
            read.length = counts[read.version().size()] - read.own;
        } else {
            odd.push(at);
        }
    }
    let list = ListAnomalies {
        object,
        longest: &longest,
    };
    list.report(&odd, happened, violations);
    object.declared.is_none() && list.initial_len() > 0
}

/// The first of the longest reads.
fn longest(object: &ObjectHistory<'_>) -> Option<Version> {
    let versions = object.reads.iter().map(ExternalRead::version);
    versions.rev().max_by_key(|version| version.size())
}

/// The edges of one list.
pub(super) fn edges(
    object: &ObjectHistory<'_>,
    happened: &[bool],
    effort: &Effort,
    edges: &mut EdgeVisitor<'_>,
) {
    if object.is_doubled {
        return;
    }
    let usable =
        |write: u32| (write != NONE && !object.has_failed(write)).then(|| object.writer(write));
    let order: Vec<Option<u32>> = object.order.iter().map(|write| usable(*write)).collect();
    let known: Vec<u32> = order.iter().flatten().copied().collect();
    for pair in known.windows(2) {
        edges.connect(pair[0], pair[1], Reasons::WW);
    }
    // The next that can be told of, from each position on.
    let mut next = vec![None; order.len() + 1];
    for (at, writer) in order.iter().enumerate().rev() {
        next[at] = writer.or(next[at + 1]);
    }
    let mut at_end = Vec::from_iter(known.last().map(|last| (*last, Reasons::WW)));
    for read in object.ordered_reads() {
        effort.tick();
        let length = read.length as usize;
        if let Some(last) = length.checked_sub(1).and_then(|last| order[last]) {
            edges.connect(last, read.reader, Reasons::WR);
        }
        match next[length] {
            Some(next) => edges.connect(read.reader, next, Reasons::RW),
            None => at_end.push((read.reader, Reasons::RW)),
        }
    }
    let unseen = unseen(object, happened);
    if !unseen.is_empty() {
        // Who wrote the last that was seen may have read it too: the stronger reason first.
        at_end.sort_indirectly(|(index, why)| (*index, *why == Reasons::RW));
        at_end.dedup_by_key(|(index, _)| *index);
        edges.connect_all(&at_end, &unseen);
    }
}

/// The transactions that certainly appended what no read shows, each once, in order.
pub(super) fn unseen(object: &ObjectHistory<'_>, happened: &[bool]) -> Vec<u32> {
    let unseen = object.writes.iter().zip(object.positions());
    let unseen = unseen.filter(|(_, at)| *at == NONE);
    let mut indices: Vec<u32> = unseen.map(|(write, _)| write.writer).collect();
    indices.dedup();
    let log = object.log;
    indices.retain(|index| happened[*index as usize] && log.outcome(*index) != OutcomeKind::Fail);
    indices
}

/// What only a list has.
impl ObjectHistory<'_> {
    /// True of a list whose reads tell what it held at first: an excerpt never appends to it.
    pub(super) fn is_preloaded(&self) -> bool {
        self.log.initial_contents.is_excerpt && self.declared.is_none() && self.writes.is_empty()
    }

    /// What that read saw of a list.
    fn seen(&self, read: &ExternalRead) -> Elements {
        self.versions().elements(read.version())
    }

    /// Where each write is in the order, or [`NONE`].
    fn positions(&self) -> Vec<u32> {
        let mut positions = vec![NONE; self.writes.len()];
        for (at, write) in (0..).zip(&self.order) {
            if *write != NONE {
                positions[*write as usize] = at;
            }
        }
        positions
    }

    /// The first read of a list that shows the element at that position of its order.
    fn read_at(&self, at: usize) -> Option<&ExternalRead> {
        let mut reads = self.ordered_reads();
        reads.find(|read| (read.length + read.own) as usize > at)
    }

    /// The reads of a list that are a beginning of its longest.
    fn ordered_reads(&self) -> impl Iterator<Item = &ExternalRead> {
        self.reads.iter().filter(|read| read.length != NONE)
    }
}
