//! Uses real time to order the writes of one register that reads alone leave unordered.
//!
//! ```text
//!   T1  ├ write x 1 ┤                           overwritten   T2 ─▶ T1    T2 completed before T3
//!   T2  ├ write x 2 ┤                                         began, and T3 read T1's 1
//!   T3                ├ read x 1 ┤              missed        T3 ─▶ T4    the 1 that T3 read was
//!   T4                  ├ write x 3 ┤                         written before T4 began
//! ```
//!
//! Both edges are sound for strict serializability and strong snapshot isolation. T2 precedes
//! T3 in real time, and no write of x lies between T1 and T3, so T2 precedes T1. T4 follows T1 in
//! real time, so it also follows T3. Elle infers the first edge with its option
//! `linearizable-keys?` (Kingsbury and Alvaro 2020, section 4). To keep the number of edges linear,
//! the earlier writers and the later writers are each connected through a chain of gates:
//!
//! ```text
//!   T5 ─▶ ● ──▶ ● ──▶ ● ─▶ T1           T3 ─▶ ● ──▶ ● ──▶ ●
//!         T6 ─▶┘  T2 ─▶┘                      └▶ T4 └▶ T7 └▶ T8
//! ```
//!
//! A transaction that is itself part of the chain must not reach itself. It is therefore connected
//! only to the part of the chain that excludes it, and directly to the nearest few writers in the
//! other part.

use super::super::describe::Describer;
use super::super::edge_visitor::EdgeVisitor;
use super::super::facts::EdgeReason;
use super::super::log::TransactionLog;
use super::super::object::ObjectHistory;
use super::super::reason::Reasons;
use super::{ValueOrigin, origin_of, writers};
use crate::history::Time;
use crate::indirect::SortIndirectly;

/// The maximum number of writers that a transaction is connected to directly, because the shared
/// chain of gates would create a self-loop. A correct history has few such writers.
const DIRECT_EDGES_MAX: usize = 16;

/// Adds the edges that real time implies for one register.
pub(super) fn edges(object: &ObjectHistory<'_>, committed: &[bool], edges: &mut EdgeVisitor<'_>) {
    let log = object.log;
    let by_invocation = writers(object, committed);
    if by_invocation.len() < 2 {
        return;
    }
    let is_acknowledged = |index: &&u32| log.returned(**index).is_some();
    let mut by_completion: Vec<u32> = by_invocation
        .iter()
        .filter(is_acknowledged)
        .copied()
        .collect();
    by_completion.sort_indirectly(|index| log.returned(*index));
    let before = CompletedWriters::chain(by_completion, edges);
    let after = LaterWriters::chain(by_invocation, edges);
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

/// The acknowledged writers in completion order. Each has a gate that it and all earlier writers
/// lead to.
struct CompletedWriters {
    by_completion: Vec<u32>,
    gates: Vec<u32>,
}

impl CompletedWriters {
    fn chain(by_completion: Vec<u32>, edges: &mut EdgeVisitor<'_>) -> Self {
        let mut gates: Vec<u32> = Vec::with_capacity(by_completion.len());
        for writer in &by_completion {
            let gate = edges.gate();
            edges.connect(*writer, gate, Reasons::OVERWRITTEN);
            if let Some(last) = gates.last() {
                edges.connect(*last, gate, Reasons::OVERWRITTEN);
            }
            gates.push(gate);
        }
        CompletedWriters {
            by_completion,
            gates,
        }
    }

    /// Orders every writer that completed before `invoked` ahead of `writer`. `invoked` is the
    /// invocation time of a read that returned the value of `writer`.
    fn connect(
        &self,
        invoked: Time,
        writer: u32,
        log: &TransactionLog,
        edges: &mut EdgeVisitor<'_>,
    ) {
        let is_before = |index: &u32| log.returned(*index) < Some(invoked);
        let end = self.by_completion.partition_point(is_before);
        let own = self.by_completion[..end]
            .iter()
            .rposition(|index| *index == writer);
        let chained = own.unwrap_or(end);
        if let Some(last) = chained.checked_sub(1) {
            edges.connect(self.gates[last], writer, Reasons::OVERWRITTEN);
        }
        let unchained = own.map_or(end, |own| own + 1);
        for other in self.by_completion[unchained..end]
            .iter()
            .rev()
            .take(DIRECT_EDGES_MAX)
        {
            edges.connect(*other, writer, Reasons::OVERWRITTEN);
        }
    }
}

/// The committed writers in invocation order. Each has a gate that leads to it and to all later
/// writers.
struct LaterWriters {
    by_invocation: Vec<u32>,
    gates: Vec<u32>,
}

impl LaterWriters {
    fn chain(by_invocation: Vec<u32>, edges: &mut EdgeVisitor<'_>) -> Self {
        let gates: Vec<u32> = by_invocation.iter().map(|_| edges.gate()).collect();
        for (gate, writer) in gates.iter().zip(&by_invocation) {
            edges.connect(*gate, *writer, Reasons::MISSED);
        }
        for pair in gates.windows(2) {
            edges.connect(pair[0], pair[1], Reasons::MISSED);
        }
        LaterWriters {
            by_invocation,
            gates,
        }
    }

    /// Orders `reader` ahead of every writer that was invoked after `written`, the completion time
    /// of the write that `reader` observed.
    fn connect(
        &self,
        reader: u32,
        written: Time,
        log: &TransactionLog,
        edges: &mut EdgeVisitor<'_>,
    ) {
        let is_before = |index: &u32| log.invoked(*index) <= written;
        let start = self.by_invocation.partition_point(is_before);
        let own = self.by_invocation.binary_search(&reader).ok();
        let own = own.filter(|own| *own >= start);
        let chained = own.map_or(start, |own| own + 1);
        if let Some(gate) = self.gates.get(chained) {
            edges.connect(reader, *gate, Reasons::MISSED);
        }
        for other in self.by_invocation[start..own.unwrap_or(start)]
            .iter()
            .take(DIRECT_EDGES_MAX)
        {
            edges.connect(reader, *other, Reasons::MISSED);
        }
    }
}

/// Returns the evidence for a `MISSED` or `OVERWRITTEN` edge between the log indices `from` and
/// `to`, or `None` if the register `object` does not imply that edge.
pub(super) fn explain_edge(
    object: &ObjectHistory<'_>,
    describer: Describer<'_>,
    (from, to): (u32, u32),
    reasons: Reasons,
) -> Option<EdgeReason> {
    let log = object.log;
    let value = |index: u32| Some(describer.value(object.value(object.writes_of(index).last()?)));
    if reasons == Reasons::MISSED {
        let (read, written) = (object.read_of(from)?.value()?, value(to)?);
        let completed = log.returned(object.writer(object.write_of(read)?))?;
        let invoked = log.invoked(to);
        return (completed < invoked).then(|| EdgeReason::MissedLaterWrite {
            read: describer.value(read),
            completed: describer.time(completed),
            written,
            invoked: describer.time(invoked),
        });
    }
    let (completed, old) = (log.returned(from)?, value(from)?);
    let (reader, new) = object.reads.iter().find_map(|read| {
        let seen = read.value()?;
        let is_from_target = object.writer(object.write_of(seen)?) == to && read.reader != to;
        (is_from_target && completed < log.invoked(read.reader)).then_some((read.reader, seen))
    })?;
    Some(EdgeReason::OverwrittenBeforeRead {
        old,
        completed: describer.time(completed),
        new: describer.value(new),
        reader: describer.process(reader),
        invoked: describer.time(log.invoked(reader)),
    })
}
