//! Predicts the length of a run, and limits the time that one slow episode may take.
//!
//! Each episode has an estimate from before the run. The estimates of the remaining episodes are
//! scaled by how much faster or slower the finished ones were.

use std::time::Duration;

/// The ratio of the time of all other episodes to the time after which an episode begins no further
/// round. With its last round and its recovery, it then stays within a quarter of the run.
const OTHERS_PER_EPISODE: f64 = 3.5;
/// The share of the run that counts as already played at the estimated pace, so that the first
/// episodes do not decide the forecast alone.
const PRIOR_SHARE: f64 = 0.125;

/// The estimated and the measured lengths of a run's episodes.
#[derive(Debug, Clone, Default)]
pub struct Forecast {
    /// The estimate of each episode.
    estimates: Vec<Duration>,
    /// Whether each episode is limited to a share of the run, and skips its rounds beyond that.
    has_shares: bool,
    /// The estimate of the rounds that have been played.
    estimated: Duration,
    /// The time that they took.
    measured: Duration,
}

impl Forecast {
    /// Starts from the `estimates` of the episodes. With `has_shares`, none of them may take more
    /// than a quarter of the run.
    pub fn new(estimates: Vec<Duration>, has_shares: bool) -> Self {
        Self {
            estimates,
            has_shares,
            ..Self::default()
        }
    }

    /// Records that the episode at `index` took `length` for this `share` of its planned rounds.
    pub(super) fn note(&mut self, index: usize, share: f64, length: Duration) {
        let estimate = self.estimates.get(index).copied().unwrap_or_default();
        self.estimated += estimate.mul_f64(share);
        self.measured += length;
    }

    /// Returns the expected length of the episodes after the one at `index`.
    pub(super) fn time_after(&self, index: usize) -> Duration {
        let later: Duration = self.estimates.iter().skip(index + 1).sum();
        // The scale is measured time over estimated time. Adding `prior` to both keeps it near 1
        // until enough of the run has been measured.
        let prior = self.estimates.iter().sum::<Duration>().mul_f64(PRIOR_SHARE);
        if prior.is_zero() {
            return later;
        }
        later.mul_f64((self.measured + prior).div_duration_f64(self.estimated + prior))
    }

    /// Returns the time that the rounds of the episode at `index` may take, or `None` if there is
    /// no limit. An episode always gets at least its own estimate.
    pub(super) fn allowance(&self, index: usize) -> Option<Duration> {
        let others = self.measured + self.time_after(index);
        let own = *self.estimates.get(index)?;
        self.has_shares
            .then(|| others.div_f64(OTHERS_PER_EPISODE).max(own))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_system_lengthens_the_forecast_and_the_allowances() {
        let seconds = Duration::from_secs;
        let mut forecast = Forecast::new(vec![seconds(10); 8], true);
        assert_eq!(forecast.allowance(0), Some(seconds(20)));

        forecast.note(0, 1.0, seconds(50));
        assert_eq!(forecast.time_after(0), seconds(210));
        assert_eq!(forecast.allowance(1).unwrap().as_secs(), 65);
    }
}
