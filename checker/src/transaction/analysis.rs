//! The result of checking a history of transactions, and its conversion to a finding.

use std::collections::BTreeMap;

use serde_json::json;

use super::facts::{Summary, Undecided, Violation};
use super::isolation::LevelBounds;
use super::level::Level;
use crate::finding::{Anomaly, Finding, Validity};

/// The result of checking a history of transactions at every isolation level.
///
/// A level that holds implies all weaker levels. Two levels therefore determine the result: the
/// strongest that is known to hold, and the weakest that is known to be violated. The levels
/// between them are undecided.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Analysis {
    pub(super) bounds: LevelBounds,
    pub(crate) violations: Vec<Violation>,
    /// The number of violations of each kind, including those that are not in `violations`.
    pub(crate) counts: BTreeMap<String, usize>,
    /// The number of strongly connected components whose cycles were not classified or reported.
    pub(crate) unreported_cycles: usize,
    /// The number of keys whose initial value was inferred from reads.
    pub(crate) inferred_initial_values: usize,
    pub(crate) undecided: Vec<Undecided>,
    pub(crate) transactions: usize,
    /// The number of edges in the dependency graph, including process and real-time edges.
    pub(crate) dependencies: usize,
    /// The number of nodes that the searches for short cycles visited.
    pub(crate) states: u64,
}

impl Analysis {
    /// Returns the strongest level that is known to hold, if there is one.
    pub fn strongest(&self) -> Option<Level> {
        self.bounds.holds
    }

    /// Returns whether `level` holds.
    pub fn validity(&self, level: Level) -> Validity {
        self.bounds.at(level)
    }

    /// Returns the result at `level`, with the anomalies that violate that level.
    ///
    /// The `events` of each anomaly are the [ids](crate::history::OperationId) of its transactions.
    pub fn finding(&self, level: Level) -> Finding {
        let validity = self.validity(level);
        let violations = self.violations.iter();
        let anomalies = violations
            .filter(|one| level.implies(one.rules_out))
            .map(|one| {
                Anomaly::new(&one.kind, one).with_events(one.indices.iter().copied().map(u64::from))
            });
        let anomalies: Vec<Anomaly> = anomalies.collect();
        let summary = self.summary(level, validity, &anomalies);
        let mut finding = Finding::new("serializability", validity, &summary);
        finding.property = Some(level.to_string());
        finding.counts.operations = Some(self.transactions as u64);
        finding.anomalies = anomalies;
        finding.statistics = [
            ("transactions", json!(self.transactions)),
            ("dependencies", json!(self.dependencies)),
            ("states", json!(self.states)),
            ("violations", json!(self.counts)),
            ("cycles_untold", json!(self.unreported_cycles)),
            ("level", json!(level)),
            ("strongest_level", json!(self.strongest())),
        ]
        .map(|(name, value)| (name.to_owned(), value))
        .into();
        finding
    }

    fn summary(&self, level: Level, validity: Validity, anomalies: &[Anomaly]) -> Summary {
        let is_strict = level == Level::StrictSerializable;
        // Unreported violations have no recorded level, but all of them violate the strongest one.
        let violations = if is_strict {
            self.counts.values().sum::<usize>() + self.unreported_cycles
        } else {
            anomalies.len()
        };
        let undecided = match validity {
            Validity::Unknown if self.undecided.is_empty() => {
                vec![Undecided::OrderSearchIncomplete]
            }
            Validity::Unknown => self.undecided.clone(),
            Validity::Invalid if is_strict => self.undecided.clone(),
            Validity::Invalid | Validity::Valid => Vec::new(),
        };
        Summary {
            level,
            validity,
            transactions: self.transactions,
            violations,
            omitted: violations - anomalies.len(),
            first: anomalies.first().map(|first| first.kind.clone()),
            undecided,
            inferred_initial_values: self.inferred_initial_values,
            strongest_level: self.strongest(),
            weakest_undecided_level: self.weakest_undecided(),
        }
    }

    fn weakest_undecided(&self) -> Option<Level> {
        let mut levels = Level::ALL.into_iter().map(|(_, level)| level);
        levels.find(|level| self.validity(*level) == Validity::Unknown)
    }

    /// Adds the levels that hold in `other`, an analysis of the same history under an assumption
    /// about which write each read observed. An order that explains `other` explains the history.
    pub(super) fn with_levels_of(mut self, other: Analysis) -> Analysis {
        if other.strongest() <= self.strongest() {
            return self;
        }
        if other.validity(Level::StrictSerializable) == Validity::Valid {
            return other;
        }
        self.bounds.holds = other.bounds.holds;
        self.inferred_initial_values = other.inferred_initial_values;
        self
    }

    /// Adopts the violations of `other`, an analysis of the same history with some reads removed,
    /// if they decide a level that is undecided. A violation in `other` is one in the history.
    pub(super) fn with_violations_of(self, mut other: Analysis) -> Analysis {
        let is_new = |level| self.validity(level) == Validity::Unknown;
        if !other.bounds.violated.is_some_and(is_new) {
            return self;
        }
        other.bounds.holds = self.bounds.holds;
        other.inferred_initial_values = self.inferred_initial_values;
        if other.weakest_undecided().is_some() {
            other.undecided = self.undecided;
        }
        other
    }
}
