//! A latency histogram whose size does not grow with the number of samples.

use std::collections::BTreeMap;
use std::time::Duration;

/// The share of its timeout after which a failure counts as a timeout. It is below 1 because a
/// client may give up by itself shortly before the harness does.
const EARLY_TIMEOUT: f64 = 0.8;

/// Returns true if an operation that failed after `latency` has run into its `timeout`.
pub(crate) fn is_timeout(latency: Duration, timeout: Duration) -> bool {
    latency >= timeout.mul_f64(EARLY_TIMEOUT)
}

/// A histogram of latencies, truncated to four significant digits.
#[derive(Clone, Debug, Default)]
pub(crate) struct Latencies {
    counts: BTreeMap<u64, u64>,
    total: u64,
}

impl Latencies {
    /// Records a latency of `ns` nanoseconds.
    pub(crate) fn add(&mut self, ns: u64) {
        // The place value of the fourth significant digit.
        let unit = 10_u64.pow(ns.checked_ilog10().unwrap_or(0).saturating_sub(3));
        *self.counts.entry(ns / unit * unit).or_default() += 1;
        self.total += 1;
    }

    /// Returns the latency at percentile `percent` in nanoseconds, or `None` if there are no
    /// samples.
    pub(crate) fn percentile(&self, percent: u64) -> Option<u64> {
        let rank = self.total.checked_sub(1)? * percent / 100;
        let mut samples_so_far = 0;
        for (ns, count) in &self.counts {
            samples_so_far += *count;
            if samples_so_far > rank {
                return Some(*ns);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_have_four_significant_digits() {
        let mut latencies = Latencies::default();
        assert_eq!(latencies.percentile(50), None);
        for ns in (0..=1_000_000).rev() {
            latencies.add(ns);
        }
        let actual = [0, 50, 99, 100].map(|percent| latencies.percentile(percent));
        assert_eq!(actual, [0, 500_000, 990_000, 1_000_000].map(Some));
        assert!(latencies.counts.len() < 30_000);
        latencies.add(u64::MAX);
        assert_eq!(latencies.percentile(100), Some(18_440_000_000_000_000_000));
    }
}
