//! The result of checking a history of transactions, and its conversion to a finding.

use std::collections::BTreeMap;

use serde_json::json;

use super::facts::{Summary, Undecided, Violation};
use super::level::Level;
use super::levels::Levels;
use super::violations::{Count, Counts};
use crate::finding::{Anomaly, Finding, Validity};
use crate::indirect::map_of;

/// The result of checking a history of transactions at every isolation level.
///
/// Each level is known to hold, known to be violated, or undecided.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Analysis {
    pub(super) holds: Levels,
    pub(super) violated: Levels,
    /// The anomalies that the findings of the requested levels list.
    pub(crate) violations: Vec<Violation>,
    pub(super) counts: Counts,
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
    /// Returns the strongest level that is known to hold, if there is one. If several hold and none
    /// implies the others, returns the greatest.
    pub fn strongest(&self) -> Option<Level> {
        self.holds.iter().next_back()
    }

    /// Returns whether `level` holds.
    pub fn validity(&self, level: Level) -> Validity {
        if self.violated.contains(level) {
            Validity::Invalid
        } else if self.holds.contains(level) {
            Validity::Valid
        } else {
            Validity::Unknown
        }
    }

    /// Returns the violations that the finding at `level` lists.
    pub(crate) fn listed(&self, level: Level) -> impl Iterator<Item = &Violation> {
        let violations = self.violations.iter();
        violations.filter(move |one| one.listed_at.contains(level))
    }

    /// Returns the number of violations of `level` by kind, excluding cycles that are not listed.
    pub(crate) fn violation_counts(&self, level: Level) -> BTreeMap<String, usize> {
        self.counts_by_kind(level, |count| count.violations)
    }

    /// Returns the number of cycles that violate `level` but are not listed.
    pub(crate) fn unlisted_cycles(&self, level: Level) -> usize {
        let counts = self.counts.values();
        counts
            .map(|counts| counts[level as usize].unlisted_cycles)
            .sum()
    }

    fn counts_by_kind(&self, level: Level, select: fn(Count) -> usize) -> BTreeMap<String, usize> {
        let counts = self.counts.iter();
        let counts = counts.map(|(kind, counts)| (kind.clone(), select(counts[level as usize])));
        map_of(counts.filter(|(_, count)| *count > 0))
    }

    /// Returns the result at `level`, with the anomalies that violate that level. Those that it
    /// permits are only counted, in the statistic `permitted`.
    ///
    /// The `events` of each anomaly are the [ids](crate::history::OperationId) of its transactions.
    pub fn finding(&self, level: Level) -> Finding {
        let validity = self.validity(level);
        let anomalies = self.listed(level).map(|one| {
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
            ("violations", json!(self.violation_counts(level))),
            ("permitted", json!(summary.permitted)),
            ("cycles_untold", json!(self.unlisted_cycles(level))),
            ("level", json!(level)),
            ("strongest_level", json!(self.strongest())),
        ]
        .map(|(name, value)| (name.to_owned(), value))
        .into();
        finding
    }

    fn summary(&self, level: Level, validity: Validity, anomalies: &[Anomaly]) -> Summary {
        let is_strict = level == Level::StrictSerializable;
        let counted: usize = self.violation_counts(level).values().sum();
        let violations = counted + self.unlisted_cycles(level);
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
            strongest_levels: self.holds.strongest().iter().rev().collect(),
            weakest_undecided_level: self.undecided_levels().iter().next(),
            permitted: self.counts_by_kind(level, |count| count.permitted),
        }
    }

    pub(super) fn undecided_levels(&self) -> Levels {
        Levels::ALL - self.holds - self.violated
    }

    /// Adds the levels that hold in `other`, an analysis of the same history under an assumption
    /// about which write each read observed. An order that explains `other` explains the history.
    pub(super) fn with_levels_of(mut self, other: Analysis) -> Analysis {
        if (other.holds - self.holds).is_empty() {
            return self;
        }
        if other.holds == Levels::ALL {
            return other;
        }
        self.holds |= other.holds;
        self.inferred_initial_values = other.inferred_initial_values;
        self
    }

    /// Adopts the violations of `other`, an analysis of the same history with some reads removed,
    /// if they rule out more levels. A violation in `other` is one in the history.
    pub(super) fn with_violations_of(self, mut other: Analysis) -> Analysis {
        if other.violated == self.violated || !(self.violated - other.violated).is_empty() {
            return self;
        }
        other.holds = self.holds;
        other.inferred_initial_values = self.inferred_initial_values;
        if !other.undecided_levels().is_empty() {
            other.undecided = self.undecided;
        }
        other
    }
}
