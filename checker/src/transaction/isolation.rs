//! Decides which isolation levels hold, among those that no known anomaly rules out.
//!
//! Each level has an exact test. A requested level is tested before all others, and each test has
//! its own limits on states and memory, so the other levels never use up its budget.

use super::Kind;
use super::effort::{BudgetExhausted, Effort};
use super::facts::Evidence;
use super::level::{Base, Level, Precedence};
use super::levels::Levels;
use super::object::ObjectHistories;
use super::order_search::find_unordered;
use super::peel::peel;
use super::violations::Violations;
use super::weak_levels::{self, LevelViolation};
use crate::indirect::SortIndirectly;

/// The limit on states for a level that was not requested: this many for each transaction, plus
/// [`OPTIONAL_STATES`].
const OPTIONAL_STATES_PER_TRANSACTION: u64 = 16;
const OPTIONAL_STATES: u64 = 1_000_000;

/// The results of the tests so far.
#[derive(Default)]
pub(super) struct LevelTests {
    /// The levels that hold, unless a step or an object was skipped.
    passed: Levels,
    tested: Levels,
    failed: Vec<(Level, LevelViolation)>,
    /// Whether the violations already rule out every level whose graph has a cycle.
    knows_cycles: bool,
}

impl LevelTests {
    /// Tests `level` before the search for cycles.
    pub(super) fn test_first(
        &mut self,
        objects: &ObjectHistories<'_>,
        level: Level,
        effort: &Effort,
        violations: &Violations,
    ) {
        // An order that preserves more is far easier to find, if there is one.
        if needs_search(objects, level) {
            for precedence in [Precedence::RealTime, Precedence::Process] {
                if precedence > level.precedence() && !violations.violated.contains(level) {
                    self.test(
                        objects,
                        Level::of(level.base(), precedence),
                        effort,
                        violations,
                    );
                }
            }
        }
        self.test(objects, level, effort, violations);
    }

    /// Tests the undecided ones of `levels` after the search for cycles, and returns the levels
    /// that hold. Adds a violation for each of the weakest levels that fail their tests.
    pub(super) fn finish(
        mut self,
        objects: &ObjectHistories<'_>,
        levels: Levels,
        effort: &Effort,
        violations: &mut Violations,
    ) -> Levels {
        self.knows_cycles = true;
        for level in levels.iter().rev() {
            self.test(objects, level, effort, violations);
        }
        self.failed.sort_indirectly(|(level, _)| *level);
        for (level, (kind, indices, evidence)) in self.failed {
            if !violations.violated.contains(level) {
                violations.push_at(kind, level, |_| (indices, *evidence));
            }
        }
        // A skipped step or object may hide a violation, and a history without a committed
        // transaction proves nothing.
        let is_complete = objects.unsupported.is_none()
            && objects.committed.contains(&true)
            && !objects.all.iter().any(|object| object.is_ambiguous);
        self.passed.filter(|_| is_complete)
    }

    /// Tests `level`, unless it is decided or has been tested.
    fn test(
        &mut self,
        objects: &ObjectHistories<'_>,
        level: Level,
        effort: &Effort,
        violations: &Violations,
    ) {
        // Without predicate reads, repeatable read holds exactly if serializability does.
        let (weakest, strongest) = match level {
            Level::RepeatableRead | Level::Serializable => {
                (Level::RepeatableRead, Level::Serializable)
            }
            _ => (level, level),
        };
        let equivalent = Levels::only(weakest) | Levels::only(strongest);
        let is_open = |tests: &Self| {
            !(tests.passed | tests.tested | violations.violated).contains(level)
                && !tests.failed.iter().any(|(other, _)| level.implies(*other))
        };
        // A search without real time is slow to refute what a linear test can.
        if is_open(self)
            && needs_search(objects, level)
            && level.precedence() != Precedence::RealTime
        {
            self.test(objects, Level::ReadAtomic, effort, violations);
        }
        if !is_open(self) {
            return;
        }
        self.tested |= equivalent;
        let states_max = if (violations.requested & equivalent).is_empty() {
            OPTIONAL_STATES + OPTIONAL_STATES_PER_TRANSACTION * objects.log.len() as u64
        } else {
            u64::MAX
        };
        let result = effort.separately(states_max, || {
            if level.base() < Base::SnapshotIsolation {
                weak_levels::find_violation(objects, violations.describer, level, effort)
            } else {
                self.find_unordered(objects, strongest, effort)
            }
        });
        match result {
            Ok(None) => self.passed |= Levels::implied_by(strongest),
            Ok(Some(violation)) => self.failed.push((weakest, violation)),
            Err(BudgetExhausted) => {}
        }
    }

    /// Returns a violation if no order of the transactions satisfies `level`. Also fails if there
    /// is a plain cycle, which the search for cycles will report with better evidence.
    fn find_unordered(
        &self,
        objects: &ObjectHistories<'_>,
        level: Level,
        effort: &Effort,
    ) -> Result<Option<LevelViolation>, BudgetExhausted> {
        let is_acyclic = || peel(objects, level, effort).is_some_and(|(on, _)| !on.contains(&true));
        if effort.is_exhausted() || !self.knows_cycles && !is_acyclic() {
            return Err(BudgetExhausted);
        }
        if !needs_search(objects, level) {
            return Ok(None);
        }
        let kind = match level {
            Level::SnapshotIsolation => "G-nonadjacent",
            Level::StrongSessionSnapshotIsolation => "G-nonadjacent-process",
            Level::StrongSnapshotIsolation => "G-nonadjacent-realtime",
            Level::StrongSessionSerializable => "G2-item-process",
            Level::StrictSerializable => "G2-item-realtime",
            _ => "G2-item",
        };
        let indices = find_unordered(objects, level, effort)?;
        Ok(indices.map(|indices| (kind, indices, Box::new(Evidence::NoOrder))))
    }
}

/// Returns true if an acyclic graph does not prove `level`. Reads leave the writes of a register
/// partly unordered. Snapshot isolation also has to keep the writers of unread appends apart.
fn needs_search(objects: &ObjectHistories<'_>, level: Level) -> bool {
    match objects.log.kind() {
        Kind::ListAppend => level.base() == Base::SnapshotIsolation,
        Kind::RwRegister => level.base() >= Base::SnapshotIsolation,
    }
}
