//! How often something comes back, and how sure that is.

use std::fmt;

/// So many of so many runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rate {
    /// In how many it came back.
    pub(crate) hits: u32,
    /// Of how many.
    pub(crate) runs: u32,
}

/// Of a normal distribution, 95 % lie within so many standard deviations of its middle.
const Z: f64 = 1.959_964;

impl Rate {
    /// One run more.
    pub(crate) fn add(&mut self, is_hit: bool) {
        self.runs += 1;
        self.hits += u32::from(is_hit);
    }

    /// The interval in which the true rate lies with a confidence of 95 %, in percent. Wilson's,
    /// which holds for few runs, and for none or all of them.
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

    /// Whether at least `percent` of `times` runs will have been hits, whatever the others bring;
    /// nothing while that is open.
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
            "{hits} of {runs} runs (95 % sure: {least:.0} to {most:.0} %)"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn formatted(hits: u32, runs: u32) -> String {
        Rate { hits, runs }.to_string()
    }

    #[test]
    fn few_runs_say_little_and_none_of_them_is_certain() {
        // As Wilson's interval is tabulated.
        assert_eq!(formatted(13, 20), "13 of 20 runs (95 % sure: 43 to 82 %)");
        assert_eq!(formatted(0, 20), "0 of 20 runs (95 % sure: 0 to 16 %)");
        assert_eq!(formatted(20, 20), "20 of 20 runs (95 % sure: 84 to 100 %)");
        assert_eq!(formatted(0, 0), "0 of 0 runs (95 % sure: 0 to 100 %)");
    }

    #[test]
    fn nobody_runs_on_once_it_is_decided() {
        let reaches = |hits, runs| Rate { hits, runs }.reaches(50, 6);
        assert_eq!(reaches(2, 4), None);
        assert_eq!(reaches(3, 3), Some(true));
        assert_eq!(reaches(0, 3), None);
        assert_eq!(reaches(0, 4), Some(false));
        assert_eq!(Rate::default().reaches(0, 6), None, "never is no rate");
    }
}
