//! Divides a limit on a whole run among its phases.
//!
//! ```text
//!   0                                faults end           requests end    limit
//!   ├─ start, warm-up, main phase ───────┼─ recovery, final reads ─┼─ checks ─┤
//! ```

use crate::config::span::Span;
use std::time::Duration;

/// The share of the limit that is left for stopping the cluster, the checks and the reports.
const CHECKING_SHARE: f64 = 0.1;
/// The largest share of the limit that is left for healing, recovery and the final reads.
const RECOVERY_SHARE_MAX: f64 = 0.25;

/// A limit on the time from the start of the command to its verdict.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limit {
    pub(crate) total: Span,
    /// The time that a long limit leaves for the phases after the faults.
    ending: Duration,
}

impl Limit {
    /// The shortest limit in which a cluster can start, be tested and stop.
    pub(crate) const MIN: Span = Span::from_secs(5);

    /// A long limit leaves one recovery bound each for the recovery probe and for the final reads.
    /// The wait for convergence gets two: one for progress, and one to show that it has stopped.
    pub(crate) fn new(total: Span, recovery_bound: Span, needs_convergence: bool) -> Self {
        let bounds = if needs_convergence { 4 } else { 2 };
        let ending = bounds * recovery_bound.0;
        Limit { total, ending }
    }

    /// Returns the time at which the main phase must end.
    pub(crate) fn faults_end(self) -> Duration {
        let most = self.total.0.mul_f64(RECOVERY_SHARE_MAX);
        self.requests_end() - most.min(self.ending)
    }

    /// Returns the time after which no request is sent.
    pub(crate) fn requests_end(self) -> Duration {
        self.total.0.mul_f64(1.0 - CHECKING_SHARE)
    }

    /// Returns a higher limit, in whole minutes, under which the main phase can last until
    /// `faults_end`, and at least `ending` remains for the later requests.
    pub(crate) fn raised_for(self, faults_end: Duration, ending: Duration) -> Span {
        let requests_end = faults_end + ending.max(self.ending);
        let total = requests_end.div_f64(1.0 - CHECKING_SHARE).max(self.total.0);
        Span::from_secs((total.as_secs() / 60 + 1) * 60)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_limit_goes_mostly_to_the_faults() {
        let ends = |seconds| {
            let limit = Limit::new(Span::from_secs(seconds), Span::from_secs(15), false);
            [limit.faults_end(), limit.requests_end()].map(|end| end.as_secs_f64().round())
        };
        assert_eq!(ends(40), [26.0, 36.0]);
        assert_eq!(ends(600), [510.0, 540.0]);
    }

    #[test]
    fn raised_limit_has_time_for_the_faults_and_for_convergence() {
        let limit = |total| Limit::new(total, Span::from_secs(15), true);
        for seconds in [1, 78, 350, 1200] {
            let faults_end = Duration::from_secs(seconds);
            let total = limit(Span::from_secs(120)).raised_for(faults_end, Duration::ZERO);
            assert!(total > Span::from_secs(120) && limit(total).faults_end() >= faults_end);
            assert!(limit(total).requests_end() >= faults_end + Duration::from_secs(60));
        }
    }
}
