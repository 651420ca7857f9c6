//! Counts the operations of the main phase, in total and for each period in which clients must get
//! answers despite the faults.

use super::majority::AnswersRequired;
use super::request::TimedRequest;
use super::tally::{Periods, Tally};
use crate::timeline::{IntervalSet, Run};
use ordeal_workloads::Kind;

/// The operations of a run's main phase, collected in one pass over the history.
pub(in crate::checks) struct ServiceCoverage<'a> {
    pub(super) run: Run<'a>,
    /// The kinds of operation that the workload keeps sending.
    pub(super) kinds: Vec<Kind>,
    /// The operations of the whole main phase.
    pub(super) main: Tally,
    /// The periods in which clients must get answers, each with its operations.
    pub(super) periods: Periods,
    pub(super) required: AnswersRequired,
    /// The times at which a confirmed fault was active.
    faults: IntervalSet,
    /// The number of successful operations.
    pub(super) ok: u64,
    /// The number of those that completed while a confirmed fault was active.
    pub(in crate::checks) ok_during_faults: u64,
}

impl<'a> ServiceCoverage<'a> {
    pub(super) fn new(run: Run<'a>, mut kinds: Vec<Kind>) -> Self {
        if !run.plan.capabilities().has_history {
            kinds.clear();
        }
        let required = AnswersRequired::of(run);
        ServiceCoverage {
            run,
            kinds,
            main: Tally::default(),
            periods: Periods::new(required.periods()),
            required,
            faults: run.timeline.disruptions().map(|(_, held)| held).collect(),
            ok: 0,
            ok_during_faults: 0,
        }
    }

    /// Counts `request`. If the run mixes several workloads, `part` names the one that sent it.
    pub(super) fn record(&mut self, request: &TimedRequest, part: Option<&'static str>) {
        if !request.is_main {
            return;
        }
        self.main.add(request, part);
        self.periods.add(request, part);
        if request.is_ok {
            self.ok += 1;
            if self.faults.contains(request.during.last()) {
                self.ok_during_faults += 1;
            }
        }
    }

    /// Returns the operations around the faults: those of all periods, or of the main phase if
    /// there is no period.
    pub(super) fn around(&self) -> Tally {
        match &self.periods.0[..] {
            [] => self.main.clone(),
            all => Tally::sum(all.iter().map(|(_, tally)| tally)),
        }
    }
}
