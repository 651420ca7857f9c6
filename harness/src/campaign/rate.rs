//! The reproduction rate of a violation, with its confidence interval.
//!
//! A *hit* is a run that reproduces the violation, and an *absence* is a run that does not.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::Add;

/// The number of runs that reproduced a violation, out of all runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rate {
    /// The number of runs that reproduced it.
    pub(crate) hits: u32,
    /// The total number of runs.
    pub(crate) runs: u32,
}

/// The z-score of a two-sided 95% confidence interval.
const Z: f64 = 1.959_964;

/// The accepted probability of mistaking a chance absence of the violation for a fix.
const SIGNIFICANCE: f64 = 0.01;
/// The most runs that a confirmation requires.
const ABSENCES_MAX: u32 = 1_000_000;

impl Rate {
    /// The number of hits at which a rate is precise enough. Measuring more would cost about as
    /// many runs as it saves in [`Rate::absences_needed`].
    pub(crate) const PRECISE_HITS: u32 = 5;

    /// Returns the number of runs in a row without the violation that show, with 99% confidence,
    /// that it has become more than `rarer` times rarer. Returns `None` if no number does.
    ///
    /// For a factor of 1, this is Fisher's exact test: if nothing has changed, the hits are equally
    /// likely to fall on any of the old and new runs. It thus allows for the error of the measured
    /// rate. A violation that is four times rarer behaves as if only a random quarter of the new
    /// runs could show it, so the p-value is averaged over the number of those runs.
    pub(crate) fn absences_needed(self, rarer: u32) -> Option<u32> {
        let hits = f64::from(self.hits);
        let runs = f64::from(self.runs);
        let share = 1.0 / f64::from(rarer);

        // After n absences, that average is the hypergeometric function F(-n, hits; runs + 1;
        // share). Gauss's contiguous relation gives each value from the two before it.
        let mut previous = 1.0;
        let mut p_value = 1.0;
        for absences in 1..=ABSENCES_MAX {
            let n = f64::from(absences - 1);
            let total = runs + 1.0 + n;
            let drift = n * (1.0 - share) * (p_value - previous);
            previous = p_value;
            p_value += (drift - hits * share * p_value) / total;
            if p_value <= SIGNIFICANCE {
                return Some(absences);
            }
        }
        None
    }

    /// Describes how often, with 99% confidence, a violation can still occur after `absences` runs
    /// without it: `at most 1 run in 5`.
    pub(crate) fn describe_remainder(absences: u32) -> String {
        // This is the rate p at which that many absences in a row have the probability
        // `SIGNIFICANCE`: (1 - p)^absences = `SIGNIFICANCE`.
        let highest = 1.0 - SIGNIFICANCE.powf(1.0 / f64::from(absences));
        if highest > 0.5 {
            format!("at most {}% of runs", (highest * 100.0).ceil())
        } else {
            format!("at most 1 run in {}", highest.recip().floor())
        }
    }

    /// Counts one run. `is_hit` is true if it reproduced the violation.
    pub(crate) fn count(&mut self, is_hit: bool) {
        self.runs += 1;
        if is_hit {
            self.hits += 1;
        }
    }

    /// Returns the 95% Wilson score interval, in percent. Unlike the normal approximation, it is
    /// accurate for few runs and for rates of 0 and 1.
    pub(crate) fn interval(self) -> (f64, f64) {
        if self.runs == 0 {
            return (0.0, 100.0);
        }
        let runs = f64::from(self.runs);
        let hits = f64::from(self.hits);
        let share = hits / runs;
        let z_squared = Z * Z;
        let middle = share + z_squared / (2.0 * runs);
        let spread = (share * (1.0 - share) / runs + z_squared / (4.0 * runs * runs)).sqrt() * Z;
        let denominator = 1.0 + z_squared / runs;
        let bound = |value: f64| (value / denominator * 100.0).clamp(0.0, 100.0);
        (bound(middle - spread), bound(middle + spread))
    }

    /// Returns whether at least `percent` percent of `times` runs will reproduce the violation, or
    /// `None` if that still depends on the remaining runs.
    pub(crate) fn reaches(self, percent: u8, times: u32) -> Option<bool> {
        let needed = (times * u32::from(percent)).div_ceil(100).max(1);
        let misses = self.runs - self.hits;
        if self.hits >= needed {
            Some(true)
        } else {
            (misses > times.saturating_sub(needed)).then_some(false)
        }
    }
}

impl Add for Rate {
    type Output = Rate;

    fn add(self, other: Rate) -> Rate {
        Rate {
            hits: self.hits.saturating_add(other.hits),
            runs: self.runs.saturating_add(other.runs),
        }
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (least, most) = self.interval();
        let Rate { hits, runs } = self;
        write!(
            f,
            "{hits} of {runs} runs (95% confidence interval: {least:.0}% to {most:.0}%)"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rounded(hits: u32, runs: u32) -> (f64, f64) {
        let (low, high) = Rate { hits, runs }.interval();
        (low.round(), high.round())
    }

    #[test]
    fn interval_matches_tabulated_wilson_values() {
        assert_eq!(rounded(13, 20), (43.0, 82.0));
        assert_eq!(rounded(0, 20), (0.0, 16.0));
        assert_eq!(rounded(20, 20), (84.0, 100.0));
        assert_eq!(rounded(0, 0), (0.0, 100.0));
        insta::assert_snapshot!(Rate { hits: 13, runs: 20 });
    }

    #[test]
    fn rarer_or_less_measured_violations_need_more_absences() {
        let needed = |hits, runs| [1, 4].map(|rarer| Rate { hits, runs }.absences_needed(rarer));
        assert_eq!(needed(5, 5), [Some(4), Some(23)]);
        assert_eq!(needed(2, 8), [Some(68), Some(274)]);
        assert_eq!(needed(5, 20), [Some(28), Some(115)]);
        assert_eq!([needed(0, 20), needed(0, 0)], [[None; 2]; 2]);
    }

    /// Returns the probability of FIXED for a violation that occurs at the rate `after`, once its
    /// earlier rate has been `measured`.
    fn passes(measured: Rate, rarer: u32, after: f64) -> f64 {
        let needed = measured.absences_needed(rarer);
        needed.map_or(0.0, |needed| (1.0 - after).powf(needed.into()))
    }

    /// Returns an upper bound on the probability of FIXED, if the rate `before` is measured until
    /// it is precise, as by `--confirm`. Measurements that are too long to sum count as FIXED.
    fn fixed_after_confirmation(before: f64, after: f64, rarer: u32) -> f64 {
        let hits = Rate::PRECISE_HITS;
        let mut probability = before.powf(hits.into());
        let mut not_fixed = 0.0;
        for runs in hits..800 {
            not_fixed += probability * (1.0 - passes(Rate { hits, runs }, rarer, after));
            probability *= (1.0 - before) * f64::from(runs) / f64::from(runs + 1 - hits);
        }
        1.0 - not_fixed
    }

    /// Returns the probability of FIXED, if the rate `before` is measured in a fixed number of
    /// `runs`, as by `--times`.
    fn fixed_after_replay(runs: u32, before: f64, after: f64, rarer: u32) -> f64 {
        let mut ways = 1.0;
        let mut fixed = 0.0;
        for hits in 1..=runs {
            ways *= f64::from(runs + 1 - hits) / f64::from(hits);
            let misses = f64::from(runs - hits);
            let probability = ways * before.powf(hits.into()) * (1.0 - before).powf(misses);
            fixed += probability * passes(Rate { hits, runs }, rarer, after);
        }
        fixed
    }

    #[test]
    fn rarer_violation_is_taken_for_fixed_in_at_most_one_percent() {
        for rarer in [1, 4] {
            for before in [0.03, 0.1, 0.25, 0.5, 0.75, 0.95, 1.0] {
                let after = before / f64::from(rarer);
                let replayed = [1, 3, 20, 100].map(|n| fixed_after_replay(n, before, after, rarer));
                let confirmed = fixed_after_confirmation(before, after, rarer);

                for error in replayed.into_iter().chain([confirmed]) {
                    assert!(error <= SIGNIFICANCE, "{error} from {before} to {after}");
                }
            }
        }
    }

    #[test]
    fn test_for_any_improvement_passes_a_rarer_violation() {
        let per_mille = |rarer| (fixed_after_confirmation(1.0, 0.25, rarer) * 1000.0).round();
        assert_eq!([per_mille(1), per_mille(4)], [316.0, 1.0]);
    }

    #[test]
    fn remainder_is_rounded_toward_more_recurrences() {
        assert_eq!(Rate::describe_remainder(4), "at most 69% of runs");
        assert_eq!(Rate::describe_remainder(23), "at most 1 run in 5");
        assert_eq!(Rate::describe_remainder(115), "at most 1 run in 25");
    }

    #[test]
    fn threshold_is_decided_as_early_as_possible() {
        let reaches = |hits, runs| Rate { hits, runs }.reaches(50, 6);
        assert_eq!(reaches(2, 4), None);
        assert_eq!(reaches(3, 3), Some(true));
        assert_eq!(reaches(0, 3), None);
        assert_eq!(reaches(0, 4), Some(false));
        assert_eq!(
            Rate::default().reaches(0, 6),
            None,
            "at least one hit is required"
        );
    }
}
