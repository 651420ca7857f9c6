//! The first API of the transaction checker, whose results hold rendered messages.

#![allow(deprecated)]

use std::collections::BTreeMap;

use serde_json::json;

use super::{Anomaly, Finding};
use crate::budget::Budget;
use crate::finding::Validity;
use crate::history::{History, OperationId};
use crate::indirect::map_of;
use crate::transaction::facts::Summary;
use crate::transaction::{Analysis, Kind, Level, Step, analyze, analyze_strict};

/// A dependency cycle or an impossible read.
#[deprecated(note = "use the anomalies of `check_strict` or `Analysis::finding`")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The kind of anomaly, such as `G1a` or `G-single`.
    pub kind: String,
    /// The transactions involved. Those of a cycle are in the order of that cycle.
    pub transactions: Vec<OperationId>,
    /// A description for people. Its wording may change between versions.
    pub message: String,
}

/// The result of checking a history for strict serializability.
#[deprecated(note = "use `check_strict`, which returns typed facts")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Serializability {
    /// The data type that the transactions operate on.
    pub kind: Kind,
    /// Up to 16 violations of each kind. At most 16 of them are cycles, one for each component.
    pub violations: Vec<Violation>,
    /// The number of violations of each kind, including those that are not in `violations`.
    pub counts: BTreeMap<String, usize>,
    /// The number of strongly connected components whose cycles were not classified or reported.
    pub cycles_untold: usize,
    /// The number of keys whose initial value was inferred from reads.
    pub unwritten: usize,
    /// A description of the parts that could not be checked. If set, the result is not valid.
    pub undecided: Option<String>,
    /// The number of transactions.
    pub transactions: usize,
    /// The number of edges in the dependency graph, including process and real-time edges.
    pub dependencies: usize,
    /// The number of nodes that the searches for short cycles visited.
    pub states: u64,
}

impl Serializability {
    fn new(kind: Kind, analysis: &Analysis) -> Self {
        let level = Level::StrictSerializable;
        let violations = analysis.listed(level).map(|violation| Violation {
            kind: violation.kind.clone(),
            transactions: violation
                .indices
                .iter()
                .map(|index| OperationId(*index as usize))
                .collect(),
            message: violation.to_string(),
        });
        let reasons: Vec<String> = analysis.undecided.iter().map(ToString::to_string).collect();
        Serializability {
            kind,
            violations: violations.collect(),
            counts: analysis.violation_counts(level),
            cycles_untold: analysis.unlisted_cycles(level),
            unwritten: analysis.inferred_initial_values,
            undecided: (!reasons.is_empty()).then(|| reasons.join("; ")),
            transactions: analysis.transactions,
            dependencies: analysis.dependencies,
            states: analysis.states,
        }
    }

    /// Returns the result as a finding.
    pub fn finding(&self) -> Finding {
        let validity = if !self.violations.is_empty() {
            Validity::Invalid
        } else if self.transactions == 0 || self.undecided.is_some() {
            Validity::Unknown
        } else {
            Validity::Valid
        };
        let violations = self.counts.values().sum::<usize>() + self.cycles_untold;
        let summary = Summary {
            level: Level::StrictSerializable,
            validity,
            transactions: self.transactions,
            violations,
            omitted: violations.saturating_sub(self.violations.len()),
            first: self.violations.first().map(|first| first.kind.clone()),
            undecided: Vec::new(),
            inferred_initial_values: self.unwritten,
            strongest_level: None,
            strongest_levels: Vec::new(),
            permitted: BTreeMap::new(),
            weakest_undecided_level: Some(Level::ReadUncommitted),
        };
        let anomalies = self.violations.iter().map(|violation| Anomaly {
            kind: violation.kind.clone(),
            message: violation.message.clone(),
            events: violation
                .transactions
                .iter()
                .map(|id| id.0 as u64)
                .collect(),
            ..Anomaly::default()
        });
        Finding {
            check: "serializability".into(),
            validity,
            summary: match &self.undecided {
                Some(undecided) => format!("{summary}; {undecided}"),
                None => summary.to_string(),
            },
            anomalies: anomalies.collect(),
            statistics: map_of([
                ("transactions".into(), json!(self.transactions)),
                ("dependencies".into(), json!(self.dependencies)),
                ("states".into(), json!(self.states)),
                ("violations".into(), json!(self.counts)),
                ("cycles_untold".into(), json!(self.cycles_untold)),
            ]),
        }
    }
}

/// The result of checking a history at every isolation level.
#[deprecated(note = "use `Analysis`, whose findings have typed facts")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Isolation {
    analysis: Analysis,
    serializability: Serializability,
}

impl Isolation {
    /// Returns all violations, in the form that [`check`] returns.
    pub fn serializability(&self) -> &Serializability {
        &self.serializability
    }

    /// Returns the strongest level in [`Level::ALL`] that is known to hold, if there is one.
    pub fn strongest(&self) -> Option<Level> {
        let mut levels = Level::ALL.into_iter().map(|(_, level)| level);
        levels.rfind(|level| self.validity(*level) == Validity::Valid)
    }

    /// Returns whether `level` holds.
    pub fn validity(&self, level: Level) -> Validity {
        self.analysis.validity(level)
    }

    /// Returns the result at `level`, with the anomalies that violate that level.
    pub fn finding(&self, level: Level) -> Finding {
        self.analysis.finding(level).into()
    }
}

/// Checks `history` for strict serializability.
#[deprecated(note = "use `check_strict`, which returns typed facts")]
pub fn check(
    kind: Kind,
    history: &History<Vec<Step>, Vec<Step>>,
    budget: &Budget,
) -> Serializability {
    Serializability::new(kind, &analyze_strict(kind, history, budget))
}

/// Checks `history` at every isolation level.
#[deprecated(note = "use `analyze`, whose findings have typed facts")]
pub fn isolation(
    kind: Kind,
    history: &History<Vec<Step>, Vec<Step>>,
    budget: &Budget,
) -> Isolation {
    let analysis = analyze(kind, history, budget);
    Isolation {
        serializability: Serializability::new(kind, &analysis),
        analysis,
    }
}
