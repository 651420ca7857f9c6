//! What real time adds to the reads of one register: which write came first, where reads alone do
//! not tell.
//!
//! ```text
//!   T1  ├ write x 1 ┤                           overwritten   T2 ─▶ T1    T2 was over before T3
//!   T2  ├ write x 2 ┤                                         asked, who read the 1 of T1
//!   T3                ├ read x 1 ┤              missed        T3 ─▶ T4    the 1 that T3 read was
//!   T4                  ├ write x 3 ┤                         there before T4 asked
//! ```
//!
//! Soundness, for an order that real time allows (Herlihy and Wing 1990): T2 comes before T3 by
//! time, and nothing is between T1 and T3 that writes x, so that T2 comes before T1. And T4 comes
//! after T1 by time, so that it comes after T3. Elle has the first with its option
//! `linearizable-keys?` (Kingsbury and Alvaro 2020, section 4). As there are many that were over,
//! and many that begin later, each of them leads to a gate, or from one, in a chain:
//!
//! ```text
//!   T5 ─▶ ● ──▶ ● ──▶ ● ─▶ T1           T3 ─▶ ● ──▶ ● ──▶ ●
//!         T6 ─▶┘  T2 ─▶┘                      └▶ T4 └▶ T7 └▶ T8
//! ```
//!
//! Whoever stands in the chain that leads to it, or from it, would come before itself: then the
//! chain is left or entered before, and of those on the other side the nearest few are told.

use super::super::describe::{NamedEdge, when};
use super::super::edge_visitor::EdgeVisitor;
use super::super::log::TransactionLog;
use super::super::object::ObjectHistory;
use super::super::reason::Reasons;
use super::{ValueOrigin, origin_of, writers};
use crate::history::Time;

/// So many of those that a chain does not reach are told one by one: of a right history few can be.
const NEAR: usize = 16;

/// The edges of one register that time adds.
pub(super) fn edges(object: &ObjectHistory<'_>, happened: &[bool], edges: &mut EdgeVisitor<'_>) {
    let log = object.log;
    let begun = writers(object, happened);
    if begun.len() < 2 {
        return;
    }
    let is_over = |index: &&u32| log.returned(**index).is_some();
    let mut over: Vec<u32> = begun.iter().filter(is_over).copied().collect();
    over.sort_by_key(|index| log.returned(*index));
    let before = CompletedWriters::chain(over, edges);
    let after = LaterWriters::chain(begun, edges);
    for read in &object.reads {
        let ValueOrigin::Writer(writer) = origin_of(object, read.value()) else {
            continue;
        };
        if writer == read.reader {
            continue;
        }
        before.connect(log.invoked(read.reader), writer, log, edges);
        if let Some(written) = log.returned(writer) {
            after.connect(read.reader, written, log, edges);
        }
    }
}

/// Writers in the order in which they were over, and after each a gate that it and all before it
/// lead to.
struct CompletedWriters {
    over: Vec<u32>,
    gates: Vec<u32>,
}

impl CompletedWriters {
    fn chain(over: Vec<u32>, edges: &mut EdgeVisitor<'_>) -> Self {
        let mut gates: Vec<u32> = Vec::with_capacity(over.len());
        for writer in &over {
            let gate = edges.gate();
            edges.connect(*writer, gate, Reasons::OVER);
            if let Some(last) = gates.last() {
                edges.connect(*last, gate, Reasons::ANY);
            }
            gates.push(gate);
        }
        CompletedWriters { over, gates }
    }

    /// Who was over before a reader of that writer asked came before that writer.
    fn connect(&self, asked: Time, writer: u32, log: &TransactionLog, edges: &mut EdgeVisitor<'_>) {
        let is_before = |index: &u32| log.returned(*index) < Some(asked);
        let end = self.over.partition_point(is_before);
        let own = self.over[..end].iter().rposition(|index| *index == writer);
        let chained = own.unwrap_or(end);
        if let Some(last) = chained.checked_sub(1) {
            edges.connect(self.gates[last], writer, Reasons::ANY);
        }
        let behind = own.map_or(end, |own| own + 1);
        for other in self.over[behind..end].iter().rev().take(NEAR) {
            edges.connect(*other, writer, Reasons::OVER);
        }
    }
}

/// Writers in the order in which they began, and before each a gate that leads to it and to all
/// after it.
struct LaterWriters {
    begun: Vec<u32>,
    gates: Vec<u32>,
}

impl LaterWriters {
    fn chain(begun: Vec<u32>, edges: &mut EdgeVisitor<'_>) -> Self {
        let gates: Vec<u32> = begun.iter().map(|_| edges.gate()).collect();
        for (gate, writer) in gates.iter().zip(&begun) {
            edges.connect(*gate, *writer, Reasons::ANY);
        }
        for pair in gates.windows(2) {
            edges.connect(pair[0], pair[1], Reasons::ANY);
        }
        LaterWriters { begun, gates }
    }

    /// Who began after the write that a reader saw was over comes after that reader.
    fn connect(
        &self,
        reader: u32,
        written: Time,
        log: &TransactionLog,
        edges: &mut EdgeVisitor<'_>,
    ) {
        let is_before = |index: &u32| log.invoked(*index) <= written;
        let start = self.begun.partition_point(is_before);
        let own = self.begun.binary_search(&reader).ok();
        let own = own.filter(|own| *own >= start);
        let chained = own.map_or(start, |own| own + 1);
        if let Some(gate) = self.gates.get(chained) {
            edges.connect(reader, *gate, Reasons::MISSED);
        }
        for other in self.begun[start..own.unwrap_or(start)].iter().take(NEAR) {
            edges.connect(reader, *other, Reasons::MISSED);
        }
    }
}

/// Why that follows for these two, in words.
pub(super) fn explain_edge(object: &ObjectHistory<'_>, edge: NamedEdge<'_>) -> Option<String> {
    let ((from, to), (t, u), name) = (edge.indices, edge.names, object.name);
    let log = object.log;
    let value = |index: u32| Some(object.value(object.writes_of(index).last()?));
    if edge.why == Reasons::MISSED {
        let (seen, other) = (object.read_of(from)?.value()?, value(to)?);
        let written = log.returned(object.writer(object.write_of(seen)?))?;
        let invoked = log.invoked(to);
        let asked = when(log, invoked);
        let by = if log.has_clock {
            format!(" by {written},")
        } else {
            String::new()
        };
        return (written < invoked).then(|| {
            format!(
                "{t} read {name} as {seen}, which was written{by} before {u} asked{asked} to \
                 write {other}"
            )
        });
    }
    let (over, lost) = (log.returned(from)?, value(from)?);
    let mut reads = object.reads.iter();
    let (reader, kept) = reads.find_map(|read| {
        let seen = read.value()?;
        let is_theirs = object.writer(object.write_of(seen)?) == to && read.reader != to;
        (is_theirs && over < log.invoked(read.reader)).then_some((read.reader, seen))
    })?;
    let who = log.process(reader);
    let [over, asked] = [over, log.invoked(reader)].map(|time| when(log, time));
    Some(format!(
        "{t} had written {lost} to {name}{over} before {who} asked{asked} and read the {kept} \
         of {u}"
    ))
}
