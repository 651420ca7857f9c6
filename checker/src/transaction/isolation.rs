//! Which isolation levels a history keeps, and which it does not.

use serde_json::json;

use super::effort::{BudgetSpent, Effort};
use super::level::Level;
use super::object::ObjectHistories;
use super::order_search::find_unordered;
use super::peel::peel;
use super::violations::Violations;
use super::weak_levels::{self, LevelViolation};
use super::{Kind, Serializability};
use crate::verdict::{Finding, Validity, counted};

/// Why nothing is known where the search for an order was given up.
pub(super) const STATES: &str =
    "the budget of states is spent: no order was found, nor that there is none";

/// The verdict on a history of transactions, at each isolation level.
///
/// What holds at one level holds at all below it, so that two levels say all of it: the strongest
/// that is known to hold, and the weakest that is known not to. Those between are undecided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Isolation {
    pub(super) verdict: Serializability,
    pub(super) bounds: LevelBounds,
    /// By violation, the weakest level that it rules out.
    pub(super) ruled_out: Vec<Level>,
}

/// The strongest level that is known to hold, and the weakest that is known not to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct LevelBounds {
    holds: Option<Level>,
    broken: Option<Level>,
}

impl LevelBounds {
    /// Where everything is in order already.
    pub(super) const STRICT: LevelBounds = LevelBounds {
        holds: Some(Level::StrictSerializable),
        broken: None,
    };

    /// Looks at each of these levels that no violation rules out, the strongest first, until one
    /// holds.
    pub(super) fn find(
        objects: &ObjectHistories<'_>,
        levels: &[Level],
        effort: &Effort,
        violations: &mut Violations,
    ) -> LevelBounds {
        let mut bounds = LevelBounds {
            holds: None,
            broken: violations.weakest(),
        };
        // What is not judged may be wrong, and nothing cannot be right.
        let is_judged = objects.foreign.is_none()
            && objects.happened.contains(&true)
            && !objects.all.iter().any(|object| object.is_ambiguous);
        let (levels, mut why) = (levels.iter().rev().copied(), None);
        // Nobody reads by a predicate: it holds where serializability does.
        for level in levels.filter(|level| *level != Level::RepeatableRead) {
            if bounds.broken.is_some_and(|broken| broken <= level) {
                continue;
            }
            match find_violation(objects, level, effort) {
                Ok(None) => {
                    bounds.holds = is_judged.then_some(level);
                    break;
                }
                Ok(Some(broken)) => {
                    bounds.broken = Some(match level {
                        Level::Serializable => Level::RepeatableRead,
                        _ => level,
                    });
                    why = Some(broken);
                }
                Err(BudgetSpent) => {}
            }
        }
        // What rules out the weakest rules out the others.
        if let (Some(broken), Some((kind, indices, message))) = (bounds.broken, why) {
            violations.push_at(kind, broken, || (indices, message));
        }
        bounds
    }

    pub(super) fn at(self, level: Level) -> Validity {
        if self.broken.is_some_and(|broken| broken <= level) {
            return Validity::Invalid;
        }
        if self.holds.is_some_and(|holds| holds >= level) {
            Validity::Valid
        } else {
            Validity::Unknown
        }
    }
}

/// Why there is no order such as that level asks for, if there is none.
fn find_violation(
    objects: &ObjectHistories<'_>,
    level: Level,
    effort: &Effort,
) -> Result<Option<LevelViolation>, BudgetSpent> {
    if level <= Level::ReadCommitted {
        return weak_levels::find_violation(objects, level, effort);
    }
    // The order of lists is known, but for who may have written at the same time.
    let is_plain = objects.log.kind() == Kind::ListAppend && level >= Level::RepeatableRead;
    if is_plain
        && let Some((left, _)) = peel(objects, level.reasons(), effort)
        && !left.contains(&true)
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
    let why = "No order explains what they read, whichever of two who wrote the same came first";
    Ok(indices.map(|indices| (kind, indices, why.to_owned())))
}

impl Isolation {
    /// The same, with what an order of the other proves of the same transactions.
    pub(super) fn or(mut self, other: Isolation) -> Isolation {
        if other.strongest() <= self.strongest() {
            return self;
        }
        if other.validity(Level::StrictSerializable) == Validity::Valid {
            return other;
        }
        self.bounds.holds = other.bounds.holds;
        self.verdict.unwritten = other.verdict.unwritten;
        self
    }

    /// The same, with what is wrong in the other, which has only some of the same reads.
    pub(super) fn and(self, mut other: Isolation) -> Isolation {
        let is_new = |broken| self.validity(broken) == Validity::Unknown;
        if !other.bounds.broken.is_some_and(is_new) {
            return self;
        }
        other.bounds.holds = self.bounds.holds;
        other.verdict.unwritten = self.verdict.unwritten;
        let is_open = |(_, level): &(_, Level)| other.validity(*level) == Validity::Unknown;
        if Level::ALL.iter().any(is_open) {
            other.verdict.undecided = self.verdict.undecided;
        }
        other
    }

    /// All that was found, as [`check`](super::check) gives it.
    pub fn serializability(&self) -> &Serializability {
        &self.verdict
    }

    /// The strongest level that is known to hold, if any is.
    pub fn strongest(&self) -> Option<Level> {
        self.bounds.holds
    }

    /// Whether that level holds.
    pub fn validity(&self, level: Level) -> Validity {
        self.bounds.at(level)
    }

    /// The verdict at that level in the form that every check gives, with what rules it out.
    pub fn finding(&self, level: Level) -> Finding {
        let mut finding = self.verdict.finding();
        let mut ruled_out = self.ruled_out.iter();
        finding.anomalies.retain_mut(|anomaly| {
            let out = *ruled_out.next().expect("there is one of each");
            anomaly.message += &match out {
                Level::StrictSerializable => format!("\nThat rules out {out}, and nothing weaker."),
                _ if out < level && level < Level::StrictSerializable => {
                    format!("\nThat rules out {out}, {level}, and whatever is stronger.")
                }
                _ => format!("\nThat rules out {out}, and whatever is stronger."),
            };
            out <= level
        });
        finding.validity = self.validity(level);
        finding.summary = self.summary(level, &finding);
        let strongest = [
            ("level", Some(level)),
            ("strongest_level", self.strongest()),
        ];
        let strongest = strongest.map(|(name, level)| (name.to_owned(), json!(level)));
        finding.statistics.extend(strongest);
        finding
    }

    /// What is said of that level, and of the strongest that holds.
    fn summary(&self, level: Level, finding: &Finding) -> String {
        let transactions = counted(self.verdict.transactions, "transaction");
        let condition = self.verdict.condition();
        let summary = match finding.validity {
            // All that was found is about this level.
            _ if level == Level::StrictSerializable => finding.summary.clone(),
            Validity::Valid => format!("{transactions}: {level} holds{condition}"),
            Validity::Unknown => {
                let why = self.verdict.undecided.as_deref().unwrap_or(STATES);
                format!("{transactions}: {level} is undecided: {why}")
            }
            Validity::Invalid => {
                let count = counted(finding.anomalies.len(), "violation");
                let first = finding.anomalies.first().map_or("", |first| &first.kind);
                format!("{level} does not hold: {count} told, the first {first}")
            }
        };
        let is_open = |level: &Level| self.validity(*level) == Validity::Unknown;
        let open = Level::ALL.map(|(_, level)| level).into_iter().find(is_open);
        let strongest = match (self.strongest(), open) {
            (Some(Level::StrictSerializable), _) => return summary,
            (Some(strongest), None) => format!("{strongest} is the strongest level that holds"),
            (Some(strongest), Some(open)) => format!("{strongest} holds, {open} is undecided"),
            (None, None) => "no level holds".to_owned(),
            (None, Some(_)) => return summary,
        };
        // It was said already where the level that was asked for holds.
        let condition = match (finding.validity, self.strongest()) {
            (Validity::Valid, _) | (_, None) => "",
            _ => condition.as_str(),
        };
        format!("{summary}; {strongest}{condition}")
    }
}
