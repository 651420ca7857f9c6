//! Hands out the runs of one shard in order. A *search*, which is a campaign without a fixed number
//! of seeds, generates the runs of a new seed whenever it has none left.
//!
//! A *shard* is the part of a campaign's runs, or *cases*, that one machine executes. A run's key
//! is the pair of its name and the hash of its plan. `checked` holds the keys of the runs that
//! already have a verdict.

use crate::campaign::{Campaign, Case, CaseEntry, CaseOutcome, Shard};
use crate::failure::Failure;
use crate::target::Targets;
use parking_lot::Mutex;
use std::collections::{BTreeSet, VecDeque};

/// The runs of a campaign that this machine executes.
pub(super) struct Schedule<'a> {
    campaign: &'a Campaign,
    targets: &'a Targets,
    pub(super) shard: Shard,
    queue: Mutex<Queue>,
}

/// The runs that a campaign has generated.
pub(super) struct Entries {
    /// The runs of all shards.
    pub(super) all: Vec<CaseEntry>,
    /// The runs of this shard.
    pub(super) own: Vec<CaseEntry>,
}

struct Queue {
    /// The runs of all shards that have been generated.
    entries: Vec<CaseEntry>,
    /// The runs of this shard that have not been handed out.
    waiting: VecDeque<Case>,
    /// The number of seeds that a search has added after its first.
    added_seeds: u64,
}

impl<'a> Schedule<'a> {
    pub(super) fn new(
        campaign: &'a Campaign,
        cases: Vec<Case>,
        shard: Shard,
        targets: &'a Targets,
    ) -> Self {
        let entries = cases.iter().map(|case| case.entry.clone()).collect();
        let numbered = cases.into_iter().enumerate();
        let own = numbered.filter(|(index, _)| shard.has(*index));
        let queue = Mutex::new(Queue {
            entries,
            waiting: own.map(|(_, case)| case).collect(),
            added_seeds: 0,
        });
        Schedule {
            campaign,
            targets,
            shard,
            queue,
        }
    }

    pub(super) fn is_search(&self) -> bool {
        self.campaign.seeds.is_none()
    }

    /// Returns true if one of the shard's runs has no verdict among `done`. A search can always
    /// take another seed.
    pub(super) fn has_open_runs(&self, done: &[CaseOutcome]) -> bool {
        let checked = with_verdict(done);
        let queue = self.queue.lock();
        let mut waiting = queue.waiting.iter();
        self.is_search() || waiting.any(|case| !checked.contains(&case.entry.run()))
    }

    /// Returns the next run that is not among `checked`, or `None` if there is none.
    ///
    /// # Errors
    /// If the plan of a new seed is invalid.
    pub(super) fn next(&self, checked: &BTreeSet<(&str, &str)>) -> Result<Option<Case>, Failure> {
        let mut queue = self.queue.lock();
        loop {
            match queue.waiting.pop_front() {
                Some(case) if checked.contains(&case.entry.run()) => {}
                None if self.is_search() => {
                    queue.added_seeds += 1;
                    let seed = self.campaign.first_seed.saturating_add(queue.added_seeds);
                    let cases = self
                        .campaign
                        .cases_of(seed..seed.saturating_add(1), self.targets)?;
                    if cases.is_empty() {
                        return Ok(None);
                    }
                    queue
                        .entries
                        .extend(cases.iter().map(|case| case.entry.clone()));
                    queue.waiting.extend(cases);
                }
                next => return Ok(next),
            }
        }
    }

    /// Advances to the first run that is not among `checked`, without handing it out.
    ///
    /// # Errors
    /// If the plan of a new seed is invalid.
    pub(super) fn skip(&self, checked: &BTreeSet<(&str, &str)>) -> Result<(), Failure> {
        if let Some(case) = self.next(checked)? {
            self.queue.lock().waiting.push_front(case);
        }
        Ok(())
    }

    /// Returns the campaign's runs. For a search, those end with the last one that is `done`.
    pub(super) fn entries(&self, done: &[CaseOutcome]) -> Entries {
        let mut all = self.queue.lock().entries.clone();
        if self.is_search() {
            let done = BTreeSet::from_iter(done.iter().map(CaseOutcome::run));
            let last = all.iter().rposition(|entry| done.contains(&entry.run()));
            // If no run is done, keep the first, so that the empty campaign does not count as
            // valid.
            all.truncate(last.map_or(1, |last| last + 1));
        }
        let numbered = all.iter().enumerate();
        let own = numbered.filter(|(index, _)| self.shard.has(*index));
        let own = own.map(|(_, entry)| entry.clone()).collect();
        Entries { all, own }
    }
}

/// Returns the keys of the runs among `done` that need not be repeated.
pub(super) fn with_verdict(done: &[CaseOutcome]) -> BTreeSet<(&str, &str)> {
    let checked = done.iter().filter(|outcome| outcome.has_verdict());
    checked.map(CaseOutcome::run).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seeds of the first runs that a campaign hands out, if seed 1 had no verdict and
    /// seeds 2 and 3 have one.
    fn next_seeds(text: &str) -> Vec<u64> {
        let parse =
            |text: &str| toml::from_str::<Campaign>(&format!("{text}\nrun.nemesis = 'none'"));
        let campaign = parse(text).unwrap();
        let targets = Targets::default();
        let cases = parse("seeds = 3").unwrap().cases(&targets).unwrap();
        let outcome =
            |index: usize, exit| CaseOutcome::failed(&cases[index].entry, "".into(), exit);
        let done = [outcome(0, 64), outcome(1, 1), outcome(2, 64), outcome(2, 0)];
        let own = campaign.cases(&targets).unwrap();
        let schedule = Schedule::new(&campaign, own, Shard::ALL, &targets);
        let next = || schedule.next(&with_verdict(&done)).unwrap();
        Vec::from_iter(std::iter::from_fn(next).take(3).map(|case| case.plan.seed))
    }

    #[test]
    fn resume_repeats_only_runs_without_a_verdict() {
        assert_eq!(next_seeds("seeds = 3"), [1]);
        assert_eq!(next_seeds("budget = '1m'"), [1, 4, 5]);
    }
}
