//! Which acknowledged changes explain that a sum is another one: the fewest that, had they not
//! happened, or happened twice, would make it what was read.
//!
//! ```text
//!   add 1   add 10   add 100   add 1000      final read: 1001      10 and 100 are missing
//! ```
//!
//! Where only one choice of them does, those are lost. Where several do, as where the same amount
//! was added again and again, any of them may be. Where more than a few are missing it is perhaps a
//! [row](super::consecutive).

use super::{Change, SumDurabilityJudge, SumIndex, SumRead};
use crate::finding::anomaly;
use ordeal_checker::verdict::Anomaly;

/// So many changes at once are tried.
const TOGETHER_MAX: usize = 4;
/// So many choices are tried for one read, …
const TRIES: u32 = 200_000;
/// … and for all of a run, but for a few each: where every sum is wrong, that takes its time.
pub(super) const TRIES_IN_ALL: u32 = 2_000_000;
const TRIES_LEAST: u32 = 500;
/// To look at all sums together takes as long as so many tries.
const TOTAL_COSTS: u32 = 50;
/// So many choices are told, the newest.
const TOLD_MAX: usize = 5;

/// What may have become of acknowledged changes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ChangeAnomaly {
    Missing,
    Duplicated,
}

/// Changes that explain a read together, by their places among all.
type Explanation = Vec<usize>;

/// Explanations of the same read, of as many changes each, the newest first.
struct Explanations {
    missing: Vec<Explanation>,
    duplicated: Vec<Explanation>,
    /// Whether there is certainly no other.
    are_all: bool,
}

impl SumDurabilityJudge {
    /// What is wrong with final reads that have all seen the same; nothing if nothing is.
    pub(super) fn anomalies(&self, reads: &[&SumRead], left: &mut u32) -> Vec<Anomaly> {
        let seen = &reads[0].seen;
        // By how much more is there than was acknowledged.
        let over = seen.iter().map(|(place, value)| {
            let known = self.sums[*place].acknowledged;
            (*place, value.saturating_sub(known))
        });
        let over: Vec<(SumIndex, i64)> = over.collect();
        let is_wrong = |(place, over): &&(SumIndex, i64)| !self.sums[*place].unknown.has(*over);
        let wrong: Vec<SumIndex> = over
            .iter()
            .filter(is_wrong)
            .map(|(place, _)| *place)
            .collect();
        let wrong = match wrong.is_empty() {
            true if self.unknown.has(&over) => return Vec::new(),
            // Each may be so, and not all of them together.
            true => {
                let changed = over.iter().filter(|(_, over)| *over != 0);
                changed.map(|(place, _)| *place).collect()
            }
            false => wrong,
        };
        let read = self.in_words(reads, &wrong);
        let events: Vec<u64> = reads.iter().map(|read| read.event).collect();
        let key = (wrong.len() == 1).then(|| self.sums[wrong[0]].name.clone());
        let found = self.explanations(&over, &wrong, left);
        if let Some(found) = &found
            && found.are_all
            && let ([lost], []) = (&found.missing[..], &found.duplicated[..])
        {
            let lost = lost.iter().map(|place| &self.changes[*place]);
            let lost = lost.map(|change| {
                let (what, acknowledgement) = (self.what(change), &change.acknowledgement);
                let message = format!("{what} was {acknowledgement}, and is missing: {read}");
                let events = [&[acknowledgement.index], &events[..]].concat();
                anomaly("lost_write", key.clone(), message, &events)
            });
            return lost.collect();
        }
        let (words, candidates) = match found {
            Some(found) => self.suspects(&found),
            None => self.missing_row(&over).unwrap_or_default(),
        };
        let events = [events, candidates].concat();
        vec![anomaly("wrong_sum", key, read + &words, &events)]
    }

    /// `the final read of n1 at 6.0 s has 14 in k1, where what was acknowledged makes 17`
    fn in_words(&self, reads: &[&SumRead], wrong: &[SumIndex]) -> String {
        let SumRead { seen, node, at, .. } = reads[0];
        let node = node.as_deref().unwrap_or("a node");
        let others = match reads.len() - 1 {
            0 => String::new(),
            1 => ", and one other,".to_owned(),
            more => format!(", and {more} others,"),
        };
        let wrong = seen.iter().filter(|(place, _)| wrong.contains(place));
        let wrong = wrong.map(|(place, value)| {
            let sum = &self.sums[*place];
            let expected = sum.unknown.beside(sum.acknowledged);
            let name = &sum.name;
            format!("{value} in {name}, where what was acknowledged makes {expected}")
        });
        let wrong = wrong.collect::<Vec<_>>().join(", and ");
        format!("the final read of {node} at {at}{others} has {wrong}")
    }

    /// `3 added to k1`, `4 moved from account 1 to account 7`
    fn what(&self, change: &Change) -> String {
        let name = |place: &SumIndex| &self.sums[*place].name;
        match &change.added[..] {
            [(from, _), (to, amount)] => {
                format!("{amount} moved from {} to {}", name(from), name(to))
            }
            added => {
                let added = added.iter();
                let added = added.map(|(place, delta)| format!("{delta} added to {}", name(place)));
                added.collect::<Vec<_>>().join(" and ")
            }
        }
    }

    /// `3 added to k1, acknowledged to p1 at 3.000000 s`, of each of these.
    pub(super) fn acknowledged(&self, changes: &[usize]) -> Vec<String> {
        let changes = changes.iter().map(|place| &self.changes[*place]);
        let changes = changes.map(|one| format!("{}, {}", self.what(one), one.acknowledgement));
        changes.collect()
    }

    /// What is said of several explanations, and the invocations that it is about.
    fn suspects(&self, found: &Explanations) -> (String, Vec<u64>) {
        let (mut words, mut events): (Vec<String>, Vec<u64>) = Default::default();
        for (explanations, may_be) in [
            (&found.missing, "may be missing"),
            (&found.duplicated, "may be there twice"),
        ] {
            let is_more = explanations.len() > TOLD_MAX || !found.are_all;
            let shown = &explanations[..explanations.len().min(TOLD_MAX)];
            words.extend(self.candidates(shown, may_be, is_more));
            for place in shown.iter().flatten() {
                let event = self.changes[*place].acknowledgement.index;
                if !events.contains(&event) {
                    events.push(event);
                }
            }
        }
        (format!(": {}", words.join("; or ")), events)
    }

    /// What is said of explanations of which one may hold.
    fn candidates(&self, shown: &[Explanation], may_be: &str, is_more: bool) -> Option<String> {
        let in_words = |one: &Explanation| self.acknowledged(one).join(", and with it ");
        let all = shown.iter().map(in_words).collect::<Vec<_>>().join("; ");
        let older = if is_more { ", or an older one" } else { "" };
        let these = match shown.len() {
            0 => return None,
            1 => "this",
            _ => "any of these",
        };
        Some(format!("{these} {may_be}{older}: {all}"))
    }

    /// The fewest changes that explain it, with what is left of the tries.
    fn explanations(
        &self,
        over: &[(SumIndex, i64)],
        wrong: &[SumIndex],
        left: &mut u32,
    ) -> Option<Explanations> {
        let mut changes = self.changes_of(wrong.iter().copied());
        changes.reverse();
        let granted = TRIES.min(*left).max(TRIES_LEAST);
        let (mut tries, mut twice_tries) = (granted, granted);
        let all = |count: usize, anomaly: ChangeAnomaly, tries: &mut u32| {
            let mut search = Search {
                judge: self,
                changes: &changes,
                anomaly,
                tries: *tries,
                chosen: Vec::new(),
                found: Vec::new(),
            };
            search.choose(count, 0, over);
            *tries = search.tries;
            search.found
        };
        let found = (1..=TOGETHER_MAX).find_map(|count| {
            let missing = all(count, ChangeAnomaly::Missing, &mut tries);
            let duplicated = all(count, ChangeAnomaly::Duplicated, &mut twice_tries);
            let is_found = !missing.is_empty() || !duplicated.is_empty();
            is_found.then_some(Explanations {
                missing,
                duplicated,
                are_all: tries > 0 && twice_tries > 0,
            })
        });
        *left = left.saturating_sub(2 * granted - tries - twice_tries);
        found
    }
}

struct Search<'a> {
    judge: &'a SumDurabilityJudge,
    /// The newest first.
    changes: &'a [usize],
    anomaly: ChangeAnomaly,
    tries: u32,
    chosen: Vec<usize>,
    found: Vec<Vec<usize>>,
}

impl Search<'_> {
    /// Chooses so many more changes from that place on; `over` is what they do not explain yet.
    fn choose(&mut self, count: usize, from: usize, over: &[(SumIndex, i64)]) {
        if count == 0 {
            if self.judge.is_each_possible(over) {
                self.tries = self.tries.saturating_sub(TOTAL_COSTS);
                if self.judge.unknown.has(over) {
                    self.found.push(self.chosen.clone());
                }
            }
            return;
        }
        for place in from..self.changes.len() {
            if self.tries == 0 || self.found.len() > TOLD_MAX {
                return;
            }
            self.tries -= 1;
            let change = self.changes[place];
            let mut over = over.to_vec();
            for (sum, added) in &self.judge.changes[change].added {
                let its = over.iter_mut().find(|(place, _)| place == sum);
                if let Some((_, over)) = its {
                    *over = match self.anomaly {
                        ChangeAnomaly::Missing => over.saturating_add(*added),
                        ChangeAnomaly::Duplicated => over.saturating_sub(*added),
                    };
                }
            }
            self.chosen.push(change);
            self.choose(count - 1, place + 1, &over);
            self.chosen.pop();
        }
    }
}
