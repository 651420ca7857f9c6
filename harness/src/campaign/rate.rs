//! The reproduction rate of a violation, with its confidence interval.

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

/// The probability with which an absence may be taken for a fix by chance.
const SIGNIFICANCE: f64 = 0.01;
/// The most runs that a confirmation asks for.
const ABSENCES_MAX: u32 = 1_000_000;

impl Rate {
    /// The number of hits at which a rate is precise enough. Measuring more would cost more runs
    /// than it saves in [`Rate::absences_needed`].
    pub(crate) const PRECISE_HITS: u32 = 5;

    /// Returns the number of runs in a row without the violation that show, with 99% confidence,
    /// that it no longer has this rate. Returns `None` if no number does.
    ///
    /// This is Fisher's exact test: if nothing has changed, the hits are equally likely to fall on
    /// any of the old and new runs. It thus allows for the error of the measured rate.
    pub(crate) fn absences_needed(self) -> Option<u32> {
        let hits = f64::from(self.hits);
        let runs = f64::from(self.runs);
        // The probability that all hits fall on the old runs by chance.
        let mut p_value = 1.0;
        (1..=ABSENCES_MAX).find(|absences| {
            let total = runs + f64::from(*absences);
            p_value *= (total - hits) / total;
            p_value <= SIGNIFICANCE
        })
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
        let needed = |hits, runs| Rate { hits, runs }.absences_needed();
        assert_eq!(needed(5, 5), Some(4));
        assert_eq!(needed(2, 8), Some(68));
        assert_eq!(needed(5, 20), Some(28));
        assert_eq!((needed(0, 20), needed(0, 0)), (None, None));
    }

    /// Sums over the number of runs in which a measurement reaches its hits.
    #[test]
    fn unfixed_violation_is_taken_for_fixed_in_at_most_one_percent() {
        let hits = Rate::PRECISE_HITS;
        for rate in [0.03_f64, 0.1, 0.25, 0.5, 0.75, 0.95] {
            let mut probability = rate.powf(hits.into());
            let mut error = 0.0;
            for runs in hits..1000 {
                let needed = Rate { hits, runs }.absences_needed().unwrap();
                error += probability * (1.0 - rate).powf(needed.into());
                probability *= (1.0 - rate) * f64::from(runs) / f64::from(runs + 1 - hits);
            }
            assert!(error > 0.0 && error <= SIGNIFICANCE, "{error} at {rate}");
        }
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
