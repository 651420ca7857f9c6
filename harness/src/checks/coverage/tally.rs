//! Counts the operations that were sent and answered within periods of a run.

use super::majority::IntervalNs;
use super::request::TimedRequest;
use crate::finding::facts::Shortfall;
use ordeal_workloads::Kind;
use std::collections::BTreeMap;

/// The smallest number of operations for which a total lack of answers is not put down to chance.
pub(super) const SAMPLE: u64 = 20;

/// The operations of one period, by kind and by the workload of a mix, as (sent, answered).
#[derive(Clone, Debug, Default)]
pub(super) struct Tally(BTreeMap<(Kind, Option<&'static str>), (u64, u64)>);

impl Tally {
    /// Counts `request`. One that was declined because of an object's state, such as a held lock,
    /// was answered too.
    pub(super) fn add(&mut self, request: &TimedRequest, part: Option<&'static str>) {
        let (sent, answered) = self.0.entry((request.kind, part)).or_default();
        *sent += 1;
        if request.is_ok || request.is_declined {
            *answered += 1;
        }
    }

    pub(super) fn sum<'a>(tallies: impl IntoIterator<Item = &'a Tally>) -> Tally {
        let mut sum = Tally::default();
        for (key, (sent, answered)) in tallies.into_iter().flat_map(|tally| &tally.0) {
            let total = sum.0.entry(*key).or_default();
            *total = (total.0 + sent, total.1 + answered);
        }
        sum
    }

    /// Returns the counts of `kind` over all workloads.
    pub(super) fn of(&self, kind: Kind) -> Shortfall {
        let counts = self.0.iter().filter(|(key, _)| key.0 == kind);
        let mut invoked = 0;
        let mut ok = 0;
        for (_, (sent, answered)) in counts {
            invoked += *sent;
            ok += *answered;
        }
        Shortfall {
            kind,
            workload: None,
            invoked,
            ok,
        }
    }

    /// Returns those of `kinds` of which nothing was answered.
    pub(super) fn unanswered(&self, kinds: &[Kind]) -> Vec<Shortfall> {
        let counts = kinds.iter().map(|kind| self.of(*kind));
        counts.filter(|count| count.ok == 0).collect()
    }

    /// Returns the workloads of a mix that had no answer, although the overall success rate
    /// predicts at least [`SAMPLE`] answers for them.
    pub(super) fn unanswered_workloads(&self) -> Vec<Shortfall> {
        let each = self
            .0
            .iter()
            .map(|((kind, workload), (invoked, ok))| Shortfall {
                kind: *kind,
                workload: *workload,
                invoked: *invoked,
                ok: *ok,
            });
        let is_starved = |part: &Shortfall| {
            let all = self.of(part.kind);
            part.ok == 0 && part.invoked * all.ok >= SAMPLE * all.invoked
        };
        each.filter(is_starved).collect()
    }
}

/// Disjoint periods in order of time, each with the operations that lie entirely within it. One
/// that only overlaps a fault may have taken effect outside it.
pub(super) struct Periods(pub(super) Vec<(IntervalNs, Tally)>);

impl Periods {
    pub(super) fn new(periods: impl IntoIterator<Item = IntervalNs>) -> Self {
        let periods = periods.into_iter();
        Periods(periods.map(|period| (period, Tally::default())).collect())
    }

    pub(super) fn add(&mut self, request: &TimedRequest, part: Option<&'static str>) {
        let later = self
            .0
            .partition_point(|((from, _), _)| *from <= request.from);
        if let Some(((_, to), tally)) = self.0[..later].last_mut()
            && request.to <= *to
        {
            tally.add(request, part);
        }
    }

    /// Returns the operations of the period that starts at `from`.
    pub(super) fn starting_at(&self, from: u64) -> Tally {
        let index = self.0.binary_search_by_key(&from, |((from, _), _)| *from);
        index.map_or_else(|_| Tally::default(), |index| self.0[index].1.clone())
    }
}
