//! Decides sequential consistency with the cheapest method that applies, and builds its finding.
//!
//! For registers and sets these are, in order: a linearization, a schedule whose writes respect
//! real time, a violation of causal consistency, and any schedule. Counters have two shortcuts. The
//! general search decides the other models, and short histories that remain unknown.

use super::Levels;
use crate::check::facts::Sequential;
use crate::check::facts::level::{Regression, Unorderable};
use crate::check::level::Level;
use crate::check::object::case::HYPOTHESIS_BUDGET;
use crate::check::object::sequential::validity;
use crate::finding::{Anomaly, Details, Finding, Validity};
use crate::linearizability::facts::Totals;
use crate::sequential::counter;
use crate::sequential::schedule::{self, Outcome};
use crate::session::Cause;
use crate::trace::{Object, Origin, Trace};

/// The number of operations up to which the general search is cheap, and its longest valid order is
/// a useful explanation.
const SHORT_HISTORY: usize = 100;
/// The number of operations up to which the general search looks for a missing initial value.
const SEARCHED_MAX: usize = 5_000;
/// The maximum number of operations that an anomaly shows.
const CONFLICT_MAX: usize = 24;

impl Levels<'_> {
    fn timely(&self, trace: &Trace) -> &Outcome {
        let budget = self.budget(Level::Sequential);
        (self.timely).get_or_init(|| schedule::with_timely_writes(trace, &budget))
    }

    /// Returns true if the history has a valid order in which at least the writes respect real
    /// time.
    pub(super) fn is_timely(&self) -> bool {
        self.is_linearizable()
            || (self.trace()).is_some_and(|trace| *self.timely(trace) == Outcome::Valid)
    }

    fn schedule(&self, trace: &Trace) -> &Outcome {
        let suspects = match self.timely(trace) {
            Outcome::Conflict(steps) => &steps[..],
            Outcome::Valid | Outcome::Unknown => &[],
        };
        let budget = self.budget(Level::Sequential);
        (self.schedule).get_or_init(|| schedule::decide(trace, suspects, &budget))
    }

    /// Decides the level without the general search.
    fn scheduled(&self) -> Validity {
        if self.is_timely() {
            return Validity::Valid;
        }
        if self.reported(Level::Causal) == Validity::Invalid {
            return Validity::Invalid;
        }
        match self.trace().map(|trace| self.schedule(trace)) {
            Some(Outcome::Valid) => Validity::Valid,
            Some(Outcome::Conflict(_)) => Validity::Invalid,
            None if self.regression().is_some() => Validity::Invalid,
            None if self.are_counters_timely() => Validity::Valid,
            Some(Outcome::Unknown) | None => Validity::Unknown,
        }
    }

    /// Returns a read of a counter that went back, and the previous operation of its process.
    fn regression(&self) -> Option<[Origin; 2]> {
        let mut counters =
            (0..self.objects.keys.len()).map_while(|at| Some((at, self.counter(at)?)));
        counters.find_map(|(key, history)| {
            Some(counter::regression(&history)?.map(|event| Origin { key, event }))
        })
    }

    fn are_counters_timely(&self) -> bool {
        let as_set = |key| counter::as_set(&self.counter(key)?).map(Object::Set);
        let budget = self.budget(Level::Sequential);
        (self.build_trace(&as_set))
            .is_some_and(|trace| schedule::with_timely_writes(&trace, &budget) == Outcome::Valid)
    }

    pub(super) fn sequential_validity(&self) -> Validity {
        *self.sequential.get_or_init(|| match self.scheduled() {
            Validity::Unknown if self.operations() <= SHORT_HISTORY => {
                validity(self.objects, &HYPOTHESIS_BUDGET)
            }
            scheduled => scheduled,
        })
    }

    /// Returns the finding of the general search, if that adds something to the `scheduled` result.
    fn searched(&self, scheduled: Validity) -> Option<Finding> {
        let operations = self.operations();
        let search = |budget| self.objects.explain_sequential(budget).finding;
        match scheduled {
            Validity::Unknown => Some(search(self.budget)),
            Validity::Invalid => {
                // The search suggests an initial value for a value that was never written.
                let report = self.report(Level::Causal);
                let violations = report.map_or(&[][..], |report| &report.violations);
                let is_unwritten = (violations.iter()).any(|v| matches!(v.cause, Cause::Unwritten));
                let longest = if is_unwritten {
                    SEARCHED_MAX
                } else {
                    SHORT_HISTORY
                };
                let mut budget = HYPOTHESIS_BUDGET;
                budget.states_max = budget.states_max.min(self.budget.states_max);
                let finding = (operations <= longest).then(|| search(&budget));
                finding.filter(|finding| finding.validity == Validity::Invalid)
            }
            Validity::Valid => None,
        }
    }

    pub(super) fn sequential_finding(&self) -> Finding {
        let (validity, operations) = (self.scheduled(), self.operations());
        if let Some(finding) = self.searched(validity) {
            let _ = self.sequential.set(finding.validity);
            return finding;
        }
        let _ = self.sequential.set(validity);
        let facts = match validity {
            Validity::Valid if self.is_linearizable() => Sequential::Linearizable(Totals {
                validity,
                operations,
                keys: self.objects.keys.len(),
                keys_invalid: 0,
                keys_unknown: 0,
                undecided: None,
            }),
            Validity::Valid => Sequential::Consistent { operations },
            Validity::Unknown => Sequential::BudgetExhausted { operations },
            Validity::Invalid => Sequential::Inconsistent {
                key: None,
                operations,
                initial_hint: None,
            },
        };
        let mut finding = self.finding(Level::Sequential, validity, Details::new(&facts));
        if validity == Validity::Invalid {
            finding.anomalies = match self.trace().zip(self.schedule.get()) {
                Some((trace, Outcome::Conflict(steps))) => vec![self.conflict(trace, steps)],
                _ if self.trace().is_some() => self.session_anomalies(Level::Causal),
                _ => Vec::from_iter(self.regression().map(|pair| self.regression_anomaly(pair))),
            };
            for anomaly in &mut finding.anomalies {
                "nonsequential".clone_into(&mut anomaly.kind);
            }
        }
        finding
    }

    fn regression_anomaly(&self, origins: [Origin; 2]) -> Anomaly {
        self.anomaly("nonsequential", &origins, &|cited| {
            let [read, previous] = origins.map(|origin| cited[&origin].0.clone());
            Details::new(&Regression { read, previous })
        })
    }

    fn conflict(&self, trace: &Trace, steps: &[usize]) -> Anomaly {
        let mut shown = Vec::from_iter(steps.iter().rev().map(|step| &trace.steps[*step]));
        let read = shown.iter().position(|step| !step.conditions.is_empty());
        shown[..=read.unwrap_or(0)].rotate_right(1);
        let origins = Vec::from_iter(shown.iter().take(CONFLICT_MAX).map(|step| step.origin));
        let mut anomaly = self.anomaly("nonsequential", &origins, &|cited| {
            Details::new(&Unorderable {
                conflict: origins.iter().map(|one| cited[one].0.clone()).collect(),
                count: steps.len(),
            })
        });
        let is_on_one_key = shown.iter().all(|step| step.origin.key == origins[0].key);
        anomaly.key.take_if(|_| !is_on_one_key);
        anomaly
    }
}
