//! Decides eventual consistency for all keys, and builds its finding.

use serde_json::json;

use super::{ANOMALIES_MAX, Levels};
use crate::check::facts::level::{Eventual, InvalidFinalRead};
use crate::check::level::Level;
use crate::check::object::case::HYPOTHESIS_BUDGET;
use crate::eventual::{self, Convergence, Explanation};
use crate::finding::{Anomaly, Details, Finding, Validity};
use crate::trace::Origin;

/// The maximum number of lost writes that an anomaly shows.
const LOST_MAX: usize = 4;

fn validity(key: &Convergence) -> Validity {
    match (key.dissent, &key.explanation) {
        (None, Explanation::Found { .. }) => Validity::Valid,
        (None, Explanation::Unknown) => Validity::Unknown,
        _ => Validity::Invalid,
    }
}

impl Levels<'_> {
    /// Returns the index and the result of each key that has a final read.
    fn convergence(&self) -> &[(usize, Convergence)] {
        let is_final = |event: usize| self.finals.binary_search(&(event as u64)).is_ok();
        let budget = match self.level {
            Some(Level::Eventual) => self.budget,
            _ => &HYPOTHESIS_BUDGET,
        };
        let check = |key| {
            let object = self.objects.object(key)?;
            Some((key, eventual::check(&object, &is_final, budget)?))
        };
        let keys = (0..self.objects.keys.len()).take_while(|_| !self.finals.is_empty());
        (self.convergence).get_or_init(|| keys.filter_map(check).collect())
    }

    pub(super) fn eventual_validity(&self) -> Validity {
        let keys = self.convergence();
        match Validity::worst(keys.iter().map(|(_, key)| validity(key))) {
            _ if keys.is_empty() => Validity::Unknown,
            Validity::Invalid if self.is_linearizable() => Validity::Unknown,
            validity => validity,
        }
    }

    /// Counts the final values that come from a write that had been overwritten.
    pub(super) fn overwritten(&self) -> usize {
        let keys = self.convergence().iter();
        let counts = keys.map(|(_, key)| match key.explanation {
            Explanation::Found { overwritten } => overwritten,
            _ => 0,
        });
        counts.sum()
    }

    pub(super) fn eventual_finding(&self) -> Finding {
        let (all, result) = (self.convergence(), self.eventual_validity());
        let invalid = || (all.iter()).filter(|(_, key)| validity(key) == Validity::Invalid);
        let final_reads = all.iter().map(|(_, key)| key.final_reads).sum();
        let lag = all.iter().map(|(_, key)| key.lag).max();
        let convergence = lag.filter(|_| result == Validity::Valid && self.objects.has_clock());
        let facts = match result {
            Validity::Valid => Eventual::Converged {
                final_reads,
                keys: all.len(),
                keys_unread: self.objects.keys.len() - all.len(),
                convergence,
            },
            Validity::Invalid => Eventual::Diverged {
                keys: self.objects.keys.len(),
                keys_invalid: invalid().count(),
            },
            Validity::Unknown if all.is_empty() => Eventual::NoFinalReads,
            Validity::Unknown if invalid().next().is_some() => Eventual::LateWrite,
            Validity::Unknown => Eventual::BudgetExhausted {
                operations: self.operations(),
            },
        };
        let mut finding = self.finding(Level::Eventual, result, Details::new(&facts));
        let milliseconds = convergence.map(|nanoseconds| nanoseconds as f64 / 1e6);
        (finding.statistics).insert("convergence_ms".into(), json!(milliseconds));
        (finding.statistics).insert("final_reads".into(), json!(final_reads));
        if result == Validity::Invalid {
            let shown = invalid().take(ANOMALIES_MAX);
            finding.anomalies = Vec::from_iter(shown.map(|(at, key)| self.final_anomaly(*at, key)));
        }
        finding
    }

    fn final_anomaly(&self, key: usize, result: &Convergence) -> Anomaly {
        let mut events = vec![result.read];
        let kind = match (result.dissent, &result.explanation) {
            (Some(other), explanation) => {
                // The read that the writes do not explain comes first.
                let is_explained = matches!(explanation, Explanation::Found { .. });
                events.insert(usize::from(!is_explained), other);
                "divergent-final-reads"
            }
            (None, Explanation::Lost(lost)) => {
                events.extend(lost.iter().take(LOST_MAX));
                "lost-write"
            }
            (None, _) => "unexplained-final-value",
        };
        let origins = Vec::from_iter(events.into_iter().map(|event| Origin { key, event }));
        self.anomaly(kind, &origins, &|cited| {
            let cite = |origin: &Origin| cited[origin].0.clone();
            let read = cite(&origins[0]);
            Details::new(&match (result.dissent, &result.explanation) {
                (Some(_), _) => InvalidFinalRead::Disagreement {
                    read,
                    other: cite(&origins[1]),
                },
                (None, Explanation::Lost(lost)) => InvalidFinalRead::LostWrites {
                    read,
                    lost: origins[1..].iter().map(cite).collect(),
                    count: lost.len(),
                },
                (
                    None,
                    Explanation::WrongSum {
                        acknowledged,
                        indeterminate,
                    },
                ) => InvalidFinalRead::WrongSum {
                    read,
                    acknowledged: acknowledged.to_string(),
                    indeterminate: *indeterminate,
                },
                (None, _) => InvalidFinalRead::Impossible { read },
            })
        })
    }
}
