//! The two levels at which a transaction may see others change: read uncommitted and read
//! committed.
//!
//! ```text
//!                        read uncommitted            read committed
//!   who is in order      whoever was acknowledged    whoever was seen, too
//!   T1 ─▶ T2             T2 overwrote T1's           T2 read what T1 left, too
//! ```
//!
//! Each read counts here, also the second of an object, which may see more than the first. Read
//! committed is what Crooks and others 2017 call PREREAD: each read is of a state before its
//! transaction. Adya 1999 has the same as no G1. At read uncommitted only writes are in order: of a
//! list that of its elements, of which every read is a beginning; of registers whoever read a
//! version and then overwrote it comes after it (Elle: writes follow reads).
//!
//! Both are decided, and in linear time: where no edge leads back, any order that all edges agree
//! with is one.

mod list;
mod register;

use std::collections::BTreeMap;

use petgraph::Direction;

use super::Kind;
use super::adjacency::{Adjacency, RowWriter};
use super::describe;
use super::effort::{BudgetSpent, Effort};
use super::level::Level;
use super::log::{LoggedStep, MicroOp, ObservedValue, OutcomeKind, TransactionLog};
use super::object::{ObjectHistories, ObjectHistory};
use super::peel::take_out;

/// What rules a level out: the kind of anomaly, its transactions, and a message.
pub(super) type LevelViolation = (&'static str, Vec<u32>, String);

/// What rules out that level, if anything does; an error where the effort was spent before.
pub(super) fn find_violation(
    objects: &ObjectHistories<'_>,
    level: Level,
    effort: &Effort,
) -> Result<Option<LevelViolation>, BudgetSpent> {
    let mut check = WeakLevelCheck::new(objects.log, level);
    let checked = match objects.log.kind() {
        Kind::ListAppend => list::check_reads(objects, &mut check, effort),
        Kind::RwRegister => register::check_reads(objects, &mut check, effort),
    };
    if effort.is_spent() {
        return Err(BudgetSpent);
    }
    match checked {
        Err(violation) => Ok(Some(violation)),
        Ok(()) => check.find_cycle(effort),
    }
}

/// A read that cannot be: at odds with what its transaction did itself (`internal`), or else one
/// that fits into no order of versions.
fn odd_read(
    kind: &'static str,
    object: &ObjectHistory<'_>,
    reader: u32,
    seen: ObservedValue,
) -> LevelViolation {
    let why = match kind {
        "internal" => "is not what it did itself",
        _ => "goes with nothing else",
    };
    let seen = describe::seen(object.log, object.number, seen);
    let message = format!("T1 read {} as {seen}, which {why}", object.name);
    (kind, vec![reader], message)
}

/// A read of that write, whose transaction failed (G1a) or else wrote more there (G1b).
fn dirty_read(object: &ObjectHistory<'_>, write: u32, reader: u32) -> LevelViolation {
    let (kind, why) = if object.has_failed(write) {
        ("G1a", "T1 failed")
    } else {
        ("G1b", "T1 wrote more there itself")
    };
    let message = format!("T2 read the {} of T1, and {why}", object.value(write));
    (kind, vec![object.writer(write), reader], message)
}

/// Which transactions come before which at one of these levels.
struct WeakLevelCheck<'h> {
    log: &'h TransactionLog,
    level: Level,
    /// True for each transaction that was acknowledged, or seen by one that was.
    happened: Vec<bool>,
    edges: Vec<(u32, u32)>,
}

/// Is called with a transaction, an object, and what the one did to the other.
type ObjectVisitor<'l, S> =
    &'l mut dyn FnMut(&mut S, u32, u32, &[MicroOp]) -> Result<(), LevelViolation>;

impl<'h> WeakLevelCheck<'h> {
    fn new(log: &'h TransactionLog, level: Level) -> Self {
        WeakLevelCheck {
            log,
            level,
            happened: log
                .indices()
                .map(|index| log.outcome(index) == OutcomeKind::Ok)
                .collect(),
            edges: Vec::new(),
        }
    }

    /// True where reads must be of whoever committed.
    fn is_committed(&self) -> bool {
        self.level >= Level::ReadCommitted
    }

    /// True where that transaction is one of those that are in order.
    fn counts(&self, index: u32) -> bool {
        match self.log.outcome(index) {
            OutcomeKind::Ok => true,
            OutcomeKind::Info => self.is_committed() && self.happened[index as usize],
            OutcomeKind::Fail => false,
        }
    }

    fn connect(&mut self, from: u32, to: u32) {
        if from != to {
            self.edges.push((from, to));
        }
    }

    /// What each acknowledged transaction did, object by object.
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

    /// A cycle of transactions, each of which comes before the next, if there is one.
    fn find_cycle(self, effort: &Effort) -> Result<Option<LevelViolation>, BudgetSpent> {
        let nodes = self.log.len();
        let edges = |rows: &mut RowWriter| {
            for (from, to) in &self.edges {
                rows.add(*from, *to);
            }
        };
        let gather = |direction| Adjacency::gather(nodes, direction, effort, edges);
        let mut left = vec![true; nodes];
        take_out(&gather(Direction::Outgoing).ok_or(BudgetSpent)?, &mut left);
        if !left.contains(&true) {
            return Ok(None);
        }
        // Before each of those who are left there is another one.
        let before = gather(Direction::Incoming).ok_or(BudgetSpent)?;
        let is_left = |index: &u32| left[*index as usize];
        let mut path: Vec<u32> = self.log.indices().find(is_left).into_iter().collect();
        let mut met: BTreeMap<u32, usize> = BTreeMap::new();
        while let Some(last) = path.last().copied() {
            if let Some(begin) = met.insert(last, path.len() - 1) {
                path = path.split_off(begin + 1);
                break;
            }
            path.extend(before.row(last).iter().copied().find(is_left));
        }
        path.reverse();
        Ok(Some(self.cycle_violation(path)))
    }

    fn cycle_violation(&self, indices: Vec<u32>) -> LevelViolation {
        let (kind, why) = if self.is_committed() {
            ("G1c", "read or overwrote what the one before had written")
        } else {
            ("G0", "overwrote what the one before had written")
        };
        let message = format!("Each of them {why}, and the first what the last had");
        (kind, indices, message)
    }
}
