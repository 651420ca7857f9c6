//! Decides which isolation levels hold, among those that no known anomaly rules out.

use super::Kind;
use super::describe::Describer;
use super::effort::{BudgetExhausted, Effort};
use super::facts::Evidence;
use super::level::Level;
use super::object::ObjectHistories;
use super::order_search::find_unordered;
use super::peel::peel;
use super::violations::Violations;
use super::weak_levels::{self, LevelViolation};
use crate::finding::Validity;

/// The strongest level that is known to hold, and the weakest that is known to be violated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct LevelBounds {
    pub(super) holds: Option<Level>,
    pub(super) violated: Option<Level>,
}

impl LevelBounds {
    /// The bounds of a strictly serializable history.
    pub(super) const STRICT: LevelBounds = LevelBounds {
        holds: Some(Level::StrictSerializable),
        violated: None,
    };

    /// Tests each of `levels` that `violations` does not rule out, strongest first, until one
    /// holds. Adds a violation for the weakest level that fails its test.
    pub(super) fn find(
        objects: &ObjectHistories<'_>,
        levels: &[Level],
        effort: &Effort,
        violations: &mut Violations,
    ) -> LevelBounds {
        let mut bounds = LevelBounds {
            holds: None,
            violated: violations.weakest(),
        };
        // A skipped step or object may hide a violation, and a history without a committed
        // transaction proves nothing.
        let is_complete = objects.unsupported.is_none()
            && objects.committed.contains(&true)
            && !objects.all.iter().any(|object| object.is_ambiguous);
        let (levels, mut weakest) = (levels.iter().rev().copied(), None);
        // Without predicate reads, repeatable read holds exactly if serializability does.
        for level in levels.filter(|level| *level != Level::RepeatableRead) {
            if bounds.at(level) == Validity::Invalid {
                continue;
            }
            match find_violation(objects, violations.describer, level, effort) {
                Ok(None) => {
                    bounds.holds = is_complete.then_some(level);
                    break;
                }
                Ok(Some(violation)) => {
                    bounds.violated = Some(match level {
                        Level::Serializable => Level::RepeatableRead,
                        _ => level,
                    });
                    weakest = Some(violation);
                }
                Err(BudgetExhausted) => {}
            }
        }
        // A violation of the weakest level also violates all stronger ones, so one report suffices.
        if let (Some(level), Some((kind, indices, evidence))) = (bounds.violated, weakest) {
            violations.push_at(kind, level, |_| (indices, *evidence));
        }
        bounds
    }

    pub(super) fn at(self, level: Level) -> Validity {
        if self
            .violated
            .is_some_and(|violated| level.implies(violated))
        {
            Validity::Invalid
        } else if self.holds.is_some_and(|holds| holds.implies(level)) {
            Validity::Valid
        } else {
            Validity::Unknown
        }
    }
}

/// Returns a violation if no order of the transactions satisfies `level`.
fn find_violation(
    objects: &ObjectHistories<'_>,
    describer: Describer<'_>,
    level: Level,
    effort: &Effort,
) -> Result<Option<LevelViolation>, BudgetExhausted> {
    if level <= Level::ReadCommitted {
        return weak_levels::find_violation(objects, describer, level, effort);
    }
    // For lists, an acyclic graph is sufficient from repeatable read up. Snapshot isolation also
    // has to keep concurrent writers apart, which needs the search.
    let is_graph_sufficient =
        objects.log.kind() == Kind::ListAppend && level >= Level::RepeatableRead;
    if is_graph_sufficient
        && let Some((remaining, _)) = peel(objects, level.reasons(), effort)
        && !remaining.contains(&true)
    {
        return Ok(None);
    }
    let indices = find_unordered(objects, level, effort)?;
    let kind = match level {
        Level::SnapshotIsolation => "G-nonadjacent",
        Level::StrongSessionSerializable => "G2-item-process",
        Level::StrictSerializable => "G2-item-realtime",
        _ => "G2-item",
    };
    Ok(indices.map(|indices| (kind, indices, Box::new(Evidence::NoOrder))))
}
