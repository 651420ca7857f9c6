//! The reproduction rate of a violation, with its confidence interval.

use std::fmt;

/// The number of runs that reproduced a violation, out of all runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rate {
    /// The number of runs that reproduced it.
    pub(crate) hits: u32,
    /// The total number of runs.
    pub(crate) runs: u32,
}

/// The z-score of a two-sided 95% confidence interval.
const Z: f64 = 1.959_964;

impl Rate {
    /// Counts one run. `is_hit` is true if it reproduced the violation.
    pub(crate) fn add(&mut self, is_hit: bool) {
        self.runs += 1;
        self.hits += u32::from(is_hit);
    }

    /// Returns the 95% Wilson score interval, in percent. Unlike the normal approximation, it is
    /// accurate for few runs and for rates of 0 and 1.
    pub(crate) fn interval(self) -> (f64, f64) {
        if self.runs == 0 {
            return (0.0, 100.0);
        }
        let (runs, hits) = (f64::from(self.runs), f64::from(self.hits));
        let (share, square) = (hits / runs, Z * Z);
        let middle = share + square / (2.0 * runs);
        let spread = (share * (1.0 - share) / runs + square / (4.0 * runs * runs)).sqrt() * Z;
        let whole = 1.0 + square / runs;
        let bound = |value: f64| (value / whole * 100.0).clamp(0.0, 100.0);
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
