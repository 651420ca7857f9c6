//! Explains a wrong sum by the smallest set of acknowledged changes whose loss, or duplication,
//! accounts for the value that was read.
//!
//! ```text
//!   add 1   add 10   add 100   add 1000      final read: 1001      10 and 100 are missing
//! ```
//!
//! If exactly one set of missing changes fits, they are reported as lost. If several sets fit, for
//! example because the same amount was added repeatedly, they are reported as candidates. If no
//! small set fits, [`consecutive`](super::consecutive) looks for a longer sequence.
//!
//! An indeterminate change cannot be lost, but it can be applied twice. It counts as a set of one.

use super::{SumDurabilityChecker, SumIndex, SumRead};
use crate::facts::{Candidates, IndeterminateChange, SumAnomaly, Suspects, WrongRead, WrongSum};
use ordeal_checker::finding::Anomaly;

/// The maximum number of changes in one explanation.
const EXPLANATION_SIZE_MAX: usize = 4;
/// The search budget for one read, in steps.
const STEPS_PER_READ: u32 = 200_000;
/// The search budget for all reads together, in steps. It bounds the time if every sum is wrong.
pub(super) const TOTAL_STEPS: u32 = 2_000_000;
/// The search budget that each read still gets after `TOTAL_STEPS` is exhausted.
const STEPS_PER_READ_MIN: u32 = 500;
/// The cost, in steps, of testing all sums jointly against the indeterminate changes.
const JOINT_TEST_STEPS: u32 = 50;
/// The maximum number of candidate explanations that an anomaly lists. The newest are kept.
const LISTED_MAX: usize = 5;

/// The way in which acknowledged changes may have gone wrong.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ChangeAnomaly {
    Missing,
    Duplicated,
}

/// The amount by which each sum of a read exceeds its acknowledged value.
type Excess = Vec<(SumIndex, i64)>;

/// The indices of changes that jointly account for a wrong read.
type Explanation = Vec<usize>;

/// Explanations of equal size for one read, newest first.
struct Explanations {
    missing: Vec<Explanation>,
    duplicated: Vec<Explanation>,
    /// The indices of the unacknowledged changes that account for the read if applied twice.
    duplicated_indeterminate: Vec<usize>,
    /// Whether the search finished within its budget.
    is_exhaustive: bool,
}

impl SumDurabilityChecker {
    /// Returns the anomalies of `reads`, which are final reads that all returned the same values.
    /// Deducts the search steps from `steps_left`.
    pub(super) fn anomalies(&self, reads: &[&SumRead], steps_left: &mut u32) -> Vec<Anomaly> {
        let Some((excess, wrong)) = self.deviation(reads[0]) else {
            return Vec::new();
        };
        let is_kept = self.has_right_read_like(reads[0]);
        let events: Vec<u64> = reads.iter().map(|read| read.event).collect();
        let key = (wrong.len() == 1).then(|| self.sums[wrong[0]].name.key());
        let found = self.explanations(&excess, &wrong, steps_left);
        if let Some(found) = &found
            && found.is_exhaustive
            && found.duplicated_indeterminate.is_empty()
            && let ([lost], []) = (&found.missing[..], &found.duplicated[..])
        {
            let lost = lost.iter().map(|index| {
                let facts = SumAnomaly::LostChange {
                    change: self.change_facts(*index),
                    read: self.wrong_read(reads, &wrong),
                    is_kept,
                };
                let write = self.changes[*index].acknowledgement.index;
                let anomaly = Anomaly::new("lost_write", &facts).with_key(key.clone());
                anomaly.with_events([&[write], &events[..]].concat())
            });
            return lost.collect();
        }
        let suspects = match found {
            Some(found) => Some(self.suspects(&found)),
            None => self.missing_sequence(&excess),
        };
        let (suspects, writes) = suspects.unzip();
        let read = self.wrong_read(reads, &wrong);
        let facts = SumAnomaly::WrongSum {
            read,
            suspects,
            is_kept,
        };
        let anomaly = Anomaly::new("wrong_sum", &facts);
        vec![
            anomaly
                .with_key(key)
                .with_events([events, writes.unwrap_or_default()].concat()),
        ]
    }

    /// If `read` is wrong, returns the observed value of each sum minus its acknowledged value, and
    /// the sums that are wrong.
    fn deviation(&self, read: &SumRead) -> Option<(Excess, Vec<SumIndex>)> {
        let excess = read.seen.iter().map(|(index, value)| {
            let known = self.sums[*index].acknowledged;
            (*index, value.saturating_sub(known))
        });
        let excess: Excess = excess.collect();
        let is_wrong =
            |(index, excess): &&(SumIndex, i64)| !self.sums[*index].indeterminate.has(*excess);
        let mut wrong: Vec<SumIndex> = excess
            .iter()
            .filter(is_wrong)
            .map(|(index, _)| *index)
            .collect();
        if wrong.is_empty() {
            if self.indeterminate.has(&excess) {
                return None;
            }
            // Each sum is possible by itself, but no subset of changes yields all of them.
            let changed = excess.iter().filter(|(_, excess)| *excess != 0);
            wrong = changed.map(|(index, _)| *index).collect();
        }
        Some((excess, wrong))
    }

    /// Returns true if a final read of the same sums as `read` is right.
    fn has_right_read_like(&self, read: &SumRead) -> bool {
        let sum = |(index, _): &(SumIndex, i64)| *index;
        let is_alike = |other: &&SumRead| other.seen.iter().map(sum).eq(read.seen.iter().map(sum));
        let mut alike = self.final_reads.iter().filter(is_alike);
        alike.any(|other| other.seen != read.seen && self.deviation(other).is_none())
    }

    /// Returns the facts of `reads`, limited to the sums in `wrong`.
    fn wrong_read(&self, reads: &[&SumRead], wrong: &[SumIndex]) -> WrongRead {
        let seen = reads[0]
            .seen
            .iter()
            .filter(|(index, _)| wrong.contains(index));
        let sums = seen.map(|&(index, value)| {
            let sum = &self.sums[index];
            let (expected_min, expected_max) = sum.indeterminate.range(sum.acknowledged);
            WrongSum {
                name: sum.name.clone(),
                observed: self.placeholders.restore(&value.into()),
                expected_min,
                expected_max,
            }
        });
        WrongRead {
            read: reads[0].into(),
            other_reads: reads.len() - 1,
            sums: sums.collect(),
        }
    }

    /// Returns the newest explanations in `found`, and the invocation indices of their changes.
    fn suspects(&self, found: &Explanations) -> (Suspects, Vec<u64>) {
        let mut events = Vec::new();
        let [missing, duplicated] = [&found.missing, &found.duplicated].map(|explanations| {
            let listed = &explanations[..explanations.len().min(LISTED_MAX)];
            for index in listed.iter().flatten() {
                let event = self.changes[*index].acknowledgement.index;
                if !events.contains(&event) {
                    events.push(event);
                }
            }
            let facts =
                |set: &Explanation| set.iter().map(|index| self.change_facts(*index)).collect();
            Candidates {
                sets: listed.iter().map(facts).collect(),
                has_more: explanations.len() > LISTED_MAX || !found.is_exhaustive,
            }
        });
        let mut duplicated_indeterminate = Vec::new();
        for index in &found.duplicated_indeterminate {
            let change = &self.unacknowledged[*index];
            events.push(change.event);
            duplicated_indeterminate.push(IndeterminateChange {
                deltas: self.named(&change.added),
                process: change.process,
                invoked: change.invoked,
            });
        }
        let suspects = Suspects::Candidates {
            missing,
            duplicated,
            duplicated_indeterminate,
        };
        (suspects, events)
    }

    /// Returns the newest indeterminate changes to the `wrong` sums that account for `excess` if
    /// they were applied twice. No subset adds up to `excess`, so a subset that does so together
    /// with one more change must already contain that change.
    fn duplicated_indeterminate(
        &self,
        excess: &[(SumIndex, i64)],
        wrong: &[SumIndex],
    ) -> Vec<usize> {
        let accounts_for_excess = |index: &usize| {
            let added = &self.unacknowledged[*index].added;
            if !added.iter().any(|(sum, _)| wrong.contains(sum)) {
                return false;
            }
            let rest = corrected(excess, added, ChangeAnomaly::Duplicated);
            self.is_each_possible(&rest) && self.indeterminate.has(&rest)
        };
        let newest_first = (0..self.unacknowledged.len()).rev();
        newest_first
            .filter(accounts_for_excess)
            .take(LISTED_MAX)
            .collect()
    }

    /// Returns the smallest sets of changes that account for `excess`, the observed minus the
    /// acknowledged value of each sum. Deducts the search steps from `steps_left`.
    fn explanations(
        &self,
        excess: &[(SumIndex, i64)],
        wrong: &[SumIndex],
        steps_left: &mut u32,
    ) -> Option<Explanations> {
        let mut changes = self.changes_of(wrong.iter().copied());
        changes.reverse();
        let granted = STEPS_PER_READ.min(*steps_left).max(STEPS_PER_READ_MIN);
        let (mut steps, mut duplicate_steps) = (granted, granted);
        let all = |count: usize, anomaly: ChangeAnomaly, steps: &mut u32| {
            let mut search = Search {
                checker: self,
                changes: &changes,
                anomaly,
                steps: *steps,
                chosen: Vec::new(),
                found: Vec::new(),
            };
            search.choose(count, 0, excess);
            *steps = search.steps;
            search.found
        };
        let duplicated_indeterminate = self.duplicated_indeterminate(excess, wrong);
        let found = (1..=EXPLANATION_SIZE_MAX).find_map(|count| {
            let missing = all(count, ChangeAnomaly::Missing, &mut steps);
            let duplicated = all(count, ChangeAnomaly::Duplicated, &mut duplicate_steps);
            let has_none =
                missing.is_empty() && duplicated.is_empty() && duplicated_indeterminate.is_empty();
            (!has_none).then(|| Explanations {
                missing,
                duplicated,
                duplicated_indeterminate: duplicated_indeterminate.clone(),
                is_exhaustive: steps > 0 && duplicate_steps > 0,
            })
        });
        *steps_left = steps_left.saturating_sub(2 * granted - steps - duplicate_steps);
        found
    }
}

/// Returns the part of `excess` that remains if the change `added` had this `anomaly`.
fn corrected(
    excess: &[(SumIndex, i64)],
    added: &[(SumIndex, i64)],
    anomaly: ChangeAnomaly,
) -> Vec<(SumIndex, i64)> {
    let mut excess = excess.to_vec();
    for (sum, delta) in added {
        if let Some((_, excess)) = excess.iter_mut().find(|(index, _)| index == sum) {
            *excess = match anomaly {
                ChangeAnomaly::Missing => excess.saturating_add(*delta),
                ChangeAnomaly::Duplicated => excess.saturating_sub(*delta),
            };
        }
    }
    excess
}

struct Search<'a> {
    checker: &'a SumDurabilityChecker,
    /// The indices of the candidate changes, newest first.
    changes: &'a [usize],
    anomaly: ChangeAnomaly,
    steps: u32,
    chosen: Vec<usize>,
    found: Vec<Vec<usize>>,
}

impl Search<'_> {
    /// Tries every way to choose `count` more changes from `self.changes[from..]`. `excess` is the
    /// difference that the chosen changes do not yet account for.
    fn choose(&mut self, count: usize, from: usize, excess: &[(SumIndex, i64)]) {
        if count == 0 {
            if self.checker.is_each_possible(excess) {
                self.steps = self.steps.saturating_sub(JOINT_TEST_STEPS);
                if self.checker.indeterminate.has(excess) {
                    self.found.push(self.chosen.clone());
                }
            }
            return;
        }
        for index in from..self.changes.len() {
            if self.steps == 0 || self.found.len() > LISTED_MAX {
                return;
            }
            self.steps -= 1;
            let change = self.changes[index];
            let excess = corrected(excess, &self.checker.changes[change].added, self.anomaly);
            self.chosen.push(change);
            self.choose(count - 1, index + 1, &excess);
            self.chosen.pop();
        }
    }
}
