//! Decides the levels below snapshot isolation.
//!
//! ```text
//!                        read uncommitted            read committed
//!   ordered              acknowledged transactions   also observed indeterminate ones
//!   T1 ─▶ T2             T2 overwrote T1's write     also T2 read T1's final write
//! ```
//!
//! Every read matters at these levels, including a repeated read of an object, which may see more
//! than the first. As in Elle, they let a transaction miss its own writes. Read committed is the
//! absence of G1 (Adya 1999): a read observes an earlier write of its transaction, or some state
//! before that transaction. Read uncommitted orders only writes. For a list, that is the order of
//! its longest read. For a register, a transaction that read a version and then overwrote it
//! follows the writer of that version ("writes follow reads" in Elle).
//!
//! The strong session variants add the order of each process to the edges, and the strong variants
//! also add real-time order. All are decided in linear time, because any topological order of the
//! edges satisfies them. Read atomic and causal consistency add a check ([`atomic`]).

mod atomic;
mod list;
mod observation;
mod register;
mod visibility;

use std::collections::BTreeMap;

use super::adjacency::Adjacency;
use super::describe::Describer;
use super::edge_visitor::EdgeVisitor;
use super::effort::{BudgetExhausted, Effort};
use super::facts::{Evidence, KeyAnomaly};
use super::level::{Base, Level, Precedence};
use super::log::{LoggedStep, MicroOp, ObservedValue, OutcomeKind, TransactionLog};
use super::object::{ObjectHistories, ObjectHistory};
use super::peel::without_sources;
use super::{Kind, order};

/// A violation of a level: the kind of anomaly, the indices of its transactions, and the evidence.
pub(super) type LevelViolation = (&'static str, Vec<u32>, Box<Evidence>);

/// Returns a violation of `level` if there is one. Fails if the budget runs out.
pub(super) fn find_violation(
    objects: &ObjectHistories<'_>,
    describer: Describer<'_>,
    level: Level,
    effort: &Effort,
) -> Result<Option<LevelViolation>, BudgetExhausted> {
    let mut check = WeakLevelCheck::new(describer, level);
    let checked = match objects.log.kind() {
        Kind::ListAppend => list::check_reads(objects, &mut check, effort),
        Kind::RwRegister => register::check_reads(objects, &mut check, effort),
    };
    if effort.is_exhausted() {
        return Err(BudgetExhausted);
    }
    if let Err(violation) = checked {
        return Ok(Some(violation));
    }
    check.connect_in_order();
    match check.find_cycle(effort)? {
        Some(cycle) => Ok(Some(check.cycle_violation(cycle))),
        None if check.is_atomic() => atomic::find_violation(objects, check, effort),
        None => Ok(None),
    }
}

/// Returns a violation of this `kind` by a read that involves the transaction at `index`.
fn invalid_read(
    describer: Describer<'_>,
    kind: &'static str,
    object: &ObjectHistory<'_>,
    index: u32,
    seen: ObservedValue,
) -> LevelViolation {
    let read = describer.observed(object.number, seen);
    let anomaly = match kind {
        "internal" | "future-read" => KeyAnomaly::OwnWritesContradicted { read },
        _ => KeyAnomaly::ImpossibleRead { read },
    };
    (kind, vec![index], Box::new(object.evidence(anomaly)))
}

/// Returns the violation for a read of `write`, which failed (G1a) or is intermediate (G1b).
fn dirty_read(
    describer: Describer<'_>,
    object: &ObjectHistory<'_>,
    write: u32,
    reader: u32,
) -> LevelViolation {
    let kind = if object.has_failed(write) {
        "G1a"
    } else {
        "G1b"
    };
    let (indices, evidence) = object.dirty_read(describer, write, reader);
    (kind, indices, Box::new(evidence))
}

/// The dependency graph for a level below snapshot isolation.
struct WeakLevelCheck<'h> {
    log: &'h TransactionLog,
    describer: Describer<'h>,
    level: Level,
    /// True for each transaction that was acknowledged, or observed by one that was.
    committed: Vec<bool>,
    edges: Vec<(u32, u32)>,
    /// The number of transactions and gates.
    nodes: usize,
}

/// A callback that takes a transaction's index, an object's number, and the transaction's
/// operations on that object.
type ObjectVisitor<'l, S> =
    &'l mut dyn FnMut(&mut S, u32, u32, &[MicroOp]) -> Result<(), LevelViolation>;

impl<'h> WeakLevelCheck<'h> {
    fn new(describer: Describer<'h>, level: Level) -> Self {
        let log = describer.log;
        WeakLevelCheck {
            log,
            describer,
            level,
            committed: log
                .indices()
                .map(|index| log.outcome(index) == OutcomeKind::Ok)
                .collect(),
            edges: Vec::new(),
            nodes: log.len(),
        }
    }

    /// Returns true if the level allows only reads of committed writes.
    fn is_read_committed(&self) -> bool {
        self.level.base() >= Base::ReadCommitted
    }

    /// Returns true if the level requires the steps of a transaction to take effect in order.
    fn is_atomic(&self) -> bool {
        self.level.base() >= Base::ReadAtomic
    }

    /// Returns true if the level requires the transaction at `index` to be ordered.
    fn is_ordered(&self, index: u32) -> bool {
        match self.log.outcome(index) {
            OutcomeKind::Ok => true,
            OutcomeKind::Info => self.is_read_committed() && self.committed[index as usize],
            OutcomeKind::Fail => false,
        }
    }

    fn connect(&mut self, from: u32, to: u32) {
        if from != to {
            self.edges.push((from, to));
        }
    }

    /// Adds the edges for the process order and real-time order that the level preserves.
    fn connect_in_order(&mut self) {
        let mut connect = |from, to, _| self.edges.push((from, to));
        let mut edges =
            EdgeVisitor::new(self.log.indices().end, self.level.reasons(), &mut connect);
        order::edges(&mut edges, self.log);
        self.nodes = edges.node_count();
    }

    /// Calls `visit` once for each object that each acknowledged transaction accesses.
    fn for_each_object(
        &mut self,
        effort: &Effort,
        visit: ObjectVisitor<'_, Self>,
    ) -> Result<(), LevelViolation> {
        let log = self.log;
        for index in log
            .indices()
            .filter(|index| log.outcome(*index) == OutcomeKind::Ok)
        {
            if !effort.tick() {
                break;
            }
            let mut objects: BTreeMap<u32, Vec<MicroOp>> = BTreeMap::new();
            for LoggedStep { object, op } in log.logged_steps(index) {
                objects.entry(object).or_default().push(op);
            }
            for (object, ops) in &objects {
                visit(self, index, *object, ops)?;
            }
        }
        Ok(())
    }

    /// Returns the transactions of a cycle, if the edges form one.
    fn find_cycle(&self, effort: &Effort) -> Result<Option<Vec<u32>>, BudgetExhausted> {
        let after = Adjacency::gather(self.nodes, effort, |rows| {
            self.edges
                .iter()
                .for_each(|(from, to)| rows.add(*from, *to));
        });
        let after = after.ok_or(BudgetExhausted)?;
        let remaining = without_sources(&after);
        if !remaining.contains(&true) {
            effort.release(after.size());
            return Ok(None);
        }
        // Every remaining node has a remaining predecessor, so walking backward finds a cycle.
        let before = after.reversed(effort).ok_or(BudgetExhausted)?;
        let is_remaining = |index: &u32| remaining[*index as usize];
        let mut path: Vec<u32> = self.log.indices().find(is_remaining).into_iter().collect();
        let mut visited: BTreeMap<u32, usize> = BTreeMap::new();
        while let Some(last) = path.last().copied() {
            if let Some(begin) = visited.insert(last, path.len() - 1) {
                path = path.split_off(begin + 1);
                break;
            }
            path.extend(before.row(last).iter().copied().find(is_remaining));
        }
        path.reverse();
        path.retain(|node| self.log.indices().contains(node));
        Ok(Some(path))
    }

    fn cycle_violation(&self, indices: Vec<u32>) -> LevelViolation {
        let includes_reads = self.is_read_committed();
        let kind = match (includes_reads, self.level.precedence()) {
            (false, Precedence::None) => "G0",
            (false, Precedence::Process) => "G0-process",
            (false, Precedence::RealTime) => "G0-realtime",
            (true, Precedence::None) => "G1c",
            (true, Precedence::Process) => "G1c-process",
            (true, Precedence::RealTime) => "G1c-realtime",
        };
        (
            kind,
            indices,
            Box::new(Evidence::WriteCycle { includes_reads }),
        )
    }
}
