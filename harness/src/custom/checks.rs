//! Runs a custom workload's checker and model on one history.
//!
//! The checker is a program that reads the whole history and prints findings. The model is a
//! program that specifies one object, for the linearizability search. Each result belongs to an
//! axis of the verdict: consistency or durability.

use super::CustomError;
use super::checker::Checker;
use super::definition::Definition;
use super::facts::NoResult;
use super::search::Search;
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::history::Event;
use ordeal_workloads::Axis;
use ordeal_workloads::check::CheckResult;

/// The checks of a custom workload, while they receive a history.
pub(crate) struct Checks<'a> {
    definition: &'a Definition,
    checker: Option<Checker>,
    /// The linearizability search, if the workload has a model.
    search: Option<Search>,
}

impl<'a> Checks<'a> {
    /// Starts the checks.
    ///
    /// # Errors
    /// If the checker does not start.
    pub(crate) fn start(definition: &'a Definition) -> Result<Self, CustomError> {
        let checker = definition.checker.as_ref();
        Ok(Checks {
            definition,
            checker: checker.map(|_| Checker::start(definition)).transpose()?,
            search: definition.model.as_ref().map(|_| Search::new(definition)),
        })
    }

    /// Splits the value `[key, value]` of `event` into its two fields, if the workload sets
    /// `independent`. Jepsen's generator of that name writes histories in this form.
    pub(crate) fn lift_key(definition: &Definition, mut event: Event) -> Event {
        if definition.independent
            && event.key.is_none()
            && let Some([key, value]) = event.value.as_array_mut().map(Vec::as_mut_slice)
        {
            event.key = Some(key.take());
            event.value = value.take();
        }
        event
    }

    /// Consumes the next event, which is on `line` of the history.
    ///
    /// # Errors
    /// If the checker fails, or the model cannot be applied to the event.
    pub(crate) fn observe(&mut self, line: usize, event: &Event) -> Result<(), CustomError> {
        if let Some(search) = &mut self.search {
            search.observe(line, event)?;
        }
        let checker = self.checker.as_mut();
        checker.map_or(Ok(()), |checker| checker.observe(line, event))
    }

    /// Returns the results, each with its axis.
    ///
    /// # Errors
    /// If a program fails.
    pub(crate) fn finish(self, budget: &Budget) -> Result<Vec<(Axis, CheckResult)>, CustomError> {
        let findings = self.checker.map(Checker::finish).transpose()?;
        let findings = findings.into_iter().flatten();
        let mut results: Vec<_> = findings
            .map(|(axis, finding)| (axis, finding.into()))
            .collect();
        if let Some(search) = self.search {
            results.push((Axis::Consistency, search.finish(self.definition, budget)?));
        }
        for (_, CheckResult { finding, .. }) in &mut results {
            finding.workload = Some(self.definition.name.clone());
        }
        Ok(results)
    }

    /// Checks the `events` of a run. A run cannot pass without a finding on each axis, so an axis
    /// that the workload does not check gets a valid finding that says so.
    ///
    /// # Errors
    /// If the history cannot be read or checked.
    pub(crate) fn of_run<E: From<CustomError>>(
        definition: &'a Definition,
        events: impl Iterator<Item = Result<Event, E>>,
        budget: &Budget,
    ) -> Result<Vec<(Axis, CheckResult)>, E> {
        let mut checks = Checks::start(definition)?;
        for (line, event) in (1..).zip(events) {
            checks.observe(line, &event?)?;
        }
        let mut results = checks.finish(budget)?;
        for axis in [Axis::Consistency, Axis::Durability] {
            if results.iter().all(|(checked, _)| *checked != axis) {
                let finding =
                    Finding::new("nothing", Validity::Valid, &NoResult::NotChecked { axis });
                results.push((axis, finding.into()));
            }
        }
        Ok(results)
    }
}
