//! Counts the operations that were sent and answered within periods of a run.

use super::request::TimedRequest;
use crate::finding::facts::Shortfall;
use crate::timeline::Interval;
use ordeal_checker::history::Time;
use ordeal_workloads::Kind;
use std::collections::BTreeMap;

/// The smallest number of operations for which a total lack of answers is unlikely to be chance.
pub(super) const SAMPLE: u64 = 20;

/// The operations of one period.
#[derive(Clone, Debug, Default)]
pub(super) struct Tally(BTreeMap<Category, Counts>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Category {
    kind: Kind,
    /// The operation's workload, if the run mixes several.
    workload: Option<&'static str>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    sent: u64,
    answered: u64,
}

impl Tally {
    /// Counts `request`. One that was declined because of an object's state, such as a held lock,
    /// was answered too.
    pub(super) fn add(&mut self, request: &TimedRequest, workload: Option<&'static str>) {
        let kind = request.kind;
        let counts = self.0.entry(Category { kind, workload }).or_default();
        counts.sent += 1;
        if request.is_ok || request.is_declined {
            counts.answered += 1;
        }
    }

    pub(super) fn sum<'a>(tallies: impl IntoIterator<Item = &'a Tally>) -> Tally {
        let mut sum = Tally::default();
        for (category, counts) in tallies.into_iter().flat_map(|tally| &tally.0) {
            let total = sum.0.entry(*category).or_default();
            total.sent += counts.sent;
            total.answered += counts.answered;
        }
        sum
    }

    /// Returns how many operations of `kind` were sent and answered, over all workloads.
    pub(super) fn of(&self, kind: Kind) -> Shortfall {
        let mut total = Shortfall {
            kind,
            workload: None,
            invoked: 0,
            ok: 0,
        };
        for (category, counts) in &self.0 {
            if category.kind == kind {
                total.invoked += counts.sent;
                total.ok += counts.answered;
            }
        }
        total
    }

    /// Returns the counts of each of `kinds` that got no answer at all.
    pub(super) fn unanswered(&self, kinds: &[Kind]) -> Vec<Shortfall> {
        let counts = kinds.iter().map(|kind| self.of(*kind));
        counts.filter(|count| count.ok == 0).collect()
    }

    /// Returns the workloads of a mix that had no answer, although the overall success rate
    /// predicts at least [`SAMPLE`] answers for them.
    pub(super) fn unanswered_workloads(&self) -> Vec<Shortfall> {
        let each = self.0.iter().map(|(category, counts)| Shortfall {
            kind: category.kind,
            workload: category.workload,
            invoked: counts.sent,
            ok: counts.answered,
        });
        let is_starved = |part: &Shortfall| {
            let all = self.of(part.kind);
            // This is `part.invoked * (all.ok / all.invoked) >= SAMPLE`, without a division.
            part.ok == 0 && part.invoked * all.ok >= SAMPLE * all.invoked
        };
        each.filter(is_starved).collect()
    }
}

/// Disjoint periods in order of time, each with the operations that lie entirely within it. An
/// operation that only overlaps a period is not counted, because it may have taken effect while the
/// period's faults were not active.
pub(super) struct Periods(pub(super) Vec<(Interval, Tally)>);

impl Periods {
    pub(super) fn new(periods: impl IntoIterator<Item = Interval>) -> Self {
        let periods = periods.into_iter();
        Periods(periods.map(|period| (period, Tally::default())).collect())
    }

    /// Counts `request` in the period that contains it, if one does. In a mix of workloads, `part`
    /// names the one that sent it.
    pub(super) fn add(&mut self, request: &TimedRequest, part: Option<&'static str>) {
        // Only the last period that had begun when the request was sent can contain it.
        let begun_count = self
            .0
            .partition_point(|(period, _)| period.start <= request.during.start);
        if let Some((period, tally)) = self.0[..begun_count].last_mut()
            && period.covers(request.during)
        {
            tally.add(request, part);
        }
    }

    /// Returns the operations of the period that begins at `start`.
    pub(super) fn starting_at(&self, start: Time) -> Tally {
        let index = self
            .0
            .binary_search_by_key(&start, |(period, _)| period.start);
        index.map_or_else(|_| Tally::default(), |index| self.0[index].1.clone())
    }
}
