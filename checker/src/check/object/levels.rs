//! Decides which levels a history satisfies, and adds them to its finding.
//!
//! Each level is decided at most once. A level that holds settles all that it implies, so a history
//! that satisfies a strong level never reaches the checks of the weaker ones.

mod eventual;
mod sequential;
mod session;

use std::cell::OnceCell;
use std::collections::BTreeMap;

use serde_json::{Map, json};

use super::record::ObjectRecord;
use super::view::Cited;
use crate::budget::Budget;
use crate::check::CheckResult;
use crate::check::clock::EventOrder;
use crate::check::facts::level::{Kind, Leveled, Sessions};
use crate::check::level::Level;
use crate::eventual::{Convergence, stale_counter_reads};
use crate::finding::{Anomaly, Details, Finding, Validity};
use crate::model::Counter;
use crate::sequential::schedule::Outcome;
use crate::session::Report;
use crate::trace::{KeyHistory, Object, Origin, Trace};
use session::GUARANTEES;

/// The number of states for a level that was not requested. The checks of registers and sets add an
/// amount that is linear in the length of the history.
const SMALL_STATES: u64 = 200_000;
/// The number of operations up to which weaker levels are tried although no level was requested.
/// With repeated values, that can take 40 times as long as the linearizability check.
const UNREQUESTED_MAX: usize = 2_000;
/// The maximum number of anomalies in a finding.
const ANOMALIES_MAX: usize = 8;

pub(super) struct Levels<'a> {
    objects: &'a ObjectRecord<'a>,
    /// The event numbers of the invocations in the final phase, in ascending order.
    finals: &'a [u64],
    /// The level that gets the full budget, or `None` if no level was requested.
    level: Option<Level>,
    budget: &'a Budget,
    operations: OnceCell<usize>,
    is_linearizable: OnceCell<bool>,
    trace: OnceCell<Option<Trace>>,
    timely: OnceCell<Outcome>,
    schedule: OnceCell<Outcome>,
    sequential: OnceCell<Validity>,
    reports: [OnceCell<Option<Report>>; GUARANTEES.len()],
    convergence: OnceCell<Vec<(usize, Convergence)>>,
}

impl<'a> Levels<'a> {
    pub(super) fn new(
        objects: &'a ObjectRecord<'a>,
        finals: &'a [u64],
        level: Option<Level>,
        budget: &'a Budget,
    ) -> Self {
        Levels {
            objects,
            finals,
            level,
            budget,
            operations: OnceCell::new(),
            is_linearizable: OnceCell::new(),
            trace: OnceCell::new(),
            timely: OnceCell::new(),
            schedule: OnceCell::new(),
            sequential: OnceCell::new(),
            reports: Default::default(),
            convergence: OnceCell::new(),
        }
    }

    /// Checks `level`, which must be weaker than linearizability. `duplicates` violate every level.
    pub(super) fn check(&self, level: Level, duplicates: Vec<Anomaly>) -> CheckResult {
        let mut finding = match level {
            _ if !duplicates.is_empty() => {
                let duplicate_reads = duplicates.len();
                let facts = Sessions::DuplicateElements { duplicate_reads };
                let mut finding = self.finding(level, Validity::Invalid, Details::new(&facts));
                finding.anomalies = duplicates;
                self.describe(&mut finding, &[]);
                return CheckResult::new(self.objects.file, finding);
            }
            Level::Sequential => self.sequential_finding(),
            Level::Eventual => self.eventual_finding(),
            _ => self.session_finding(level),
        };
        self.describe(&mut finding, &self.strongest());
        CheckResult::new(self.objects.file, finding)
    }

    /// Adds the levels that hold to the `finding` of a linearizability check.
    pub(super) fn extend(&self, finding: &mut Finding, has_duplicates: bool) {
        let _ = self.is_linearizable.set(false);
        match (finding.validity, self.level) {
            (Validity::Valid | Validity::Unknown, None) => {}
            (Validity::Invalid, None) if self.operations() > UNREQUESTED_MAX => {}
            (Validity::Valid, Some(level)) => self.describe(finding, &[level]),
            _ if has_duplicates => self.describe(finding, &[]),
            _ => self.describe(finding, &self.strongest()),
        }
    }

    fn budget(&self, level: Level) -> Budget {
        let mut budget = *self.budget;
        if self.level != Some(level) {
            budget.states_max = budget.states_max.min(SMALL_STATES);
        }
        budget
    }

    fn operations(&self) -> usize {
        *self.operations.get_or_init(|| self.objects.operations())
    }

    fn is_linearizable(&self) -> bool {
        let mut budget = self.budget(Level::Linearizable);
        // Keys are checked in parallel.
        budget.bytes_max /= 4;
        *(self.is_linearizable).get_or_init(|| self.objects.is_linearizable(&budget))
    }

    fn build_trace(&self, object: &dyn Fn(usize) -> Option<Object>) -> Option<Trace> {
        let client = |process| self.objects.file.clients.client(process);
        Trace::new(self.objects.keys.len(), object, &client, self.budget)
    }

    /// Decodes a key if the objects are counters.
    fn counter(&self, key: usize) -> Option<KeyHistory<Counter>> {
        match self.objects.object(key)? {
            Object::Counter(counter) => Some(counter),
            _ => None,
        }
    }

    fn trace(&self) -> Option<&Trace> {
        let build = || self.build_trace(&|key| self.objects.object(key));
        self.trace.get_or_init(build).as_ref()
    }

    fn validity(&self, level: Level) -> Validity {
        let file = self.objects.file;
        let is_order_certain = file.order != EventOrder::Disputed
            && (file.clients.set_back().is_none() || file.clients.are_lines_in_order());
        match level {
            Level::Linearizable if is_order_certain && self.is_linearizable() => Validity::Valid,
            Level::Linearizable | Level::Isolation(_) => Validity::Unknown,
            Level::Sequential => self.sequential_validity(),
            Level::Eventual => self.eventual_validity(),
            _ => self.session_validity(level),
        }
    }

    /// Returns the levels that hold and that no other such level implies.
    fn strongest(&self) -> Vec<Level> {
        let mut strongest: Vec<Level> = Vec::new();
        for (_, level) in Level::ALL {
            let is_implied = strongest.iter().any(|other| other.implies(*level));
            if !is_implied && self.validity(*level) == Validity::Valid {
                strongest.push(*level);
            }
        }
        strongest
    }

    /// Counts the anomalies of a history that passed a level below linearizability.
    fn permitted(&self) -> BTreeMap<Kind, usize> {
        let mut permitted = BTreeMap::new();
        if self.is_linearizable() {
            return permitted;
        }
        let of_counter = |key| Some(stale_counter_reads(&self.counter(key)?));
        let of_counters = || (0..self.objects.keys.len()).map_while(of_counter).sum();
        let stale = self.trace().map_or_else(of_counters, Trace::stale_reads);
        permitted.insert(Kind::StaleRead, stale);
        for (level, _, kind) in GUARANTEES {
            if self.session_validity(level) == Validity::Invalid {
                permitted.extend(self.report(level).map(|report| (kind, report.reads)));
            }
        }
        if self.level == Some(Level::Eventual) {
            permitted.insert(Kind::OverwrittenFinalValue, self.overwritten());
        }
        permitted.retain(|_, count| *count > 0);
        permitted
    }

    /// Adds the checked level, the `strongest` ones and the permitted anomalies to `finding`.
    fn describe(&self, finding: &mut Finding, strongest: &[Level]) {
        let is_weak =
            |level: Level| Level::Linearizable.implies(level) && level != Level::Linearizable;
        let has_passed = finding.validity == Validity::Valid && self.level.is_some_and(is_weak);
        let permitted = has_passed.then(|| self.permitted());
        finding.details = Details::new(&Leveled {
            fields: finding.details.fields().as_object(),
            content: &finding.details,
            level: self.level,
            strongest_levels: strongest,
            permitted: permitted.as_ref().unwrap_or(&BTreeMap::new()),
        });
        let statistics = &mut finding.statistics;
        let level = self.level.unwrap_or(Level::Linearizable);
        statistics.insert("level".into(), json!(level));
        statistics.insert("strongest_level".into(), json!(strongest.first()));
        if let Some(permitted) = permitted {
            let mut counts = Map::new();
            counts.extend(
                permitted
                    .iter()
                    .map(|(kind, n)| (kind.name().into(), json!(n))),
            );
            statistics.insert("permitted".into(), counts.into());
        }
    }

    /// Creates a finding about `level`, without anomalies.
    fn finding(&self, level: Level, validity: Validity, details: Details) -> Finding {
        let property = match level {
            Level::Sequential | Level::Causal | Level::Eventual => format!("{level} consistency"),
            _ => level.to_string().replace('-', " "),
        };
        let mut finding = Finding::with_details(property.clone(), validity, details);
        finding.property = Some(property);
        finding.counts.operations = Some(self.operations() as u64);
        finding.statistics.extend([
            ("operations".into(), json!(self.operations())),
            ("keys".into(), json!(self.objects.keys.len())),
        ]);
        finding
    }

    /// Creates an anomaly that involves the operations at `origins`, with the revealing one first.
    /// `details` receives their citations.
    fn anomaly(
        &self,
        kind: &str,
        origins: &[Origin],
        details: &dyn Fn(&BTreeMap<Origin, Cited>) -> Details,
    ) -> Anomaly {
        let mut cited = self.objects.cite(origins);
        let mut anomaly = Anomaly::with_details(kind.to_owned(), details(&cited));
        anomaly.key = (origins.first()).and_then(|first| self.objects.key_name(first.key));
        for (citation, line) in origins.iter().filter_map(|origin| cited.remove(origin)) {
            anomaly.events.extend(citation.operation.location.event);
            anomaly.lines.push(line);
        }
        anomaly
    }
}
