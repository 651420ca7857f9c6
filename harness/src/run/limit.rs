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
    /// The time within which a cluster must serve again after its faults are healed.
    recovery_bound: Duration,
}

impl Limit {
    /// The shortest limit in which a cluster can start, be tested and stop.
    pub(crate) const MIN: Span = Span::from_secs(5);

    pub(crate) fn new(total: Span, recovery_bound: Span) -> Self {
        let recovery_bound = recovery_bound.0;
        Limit {
            total,
            recovery_bound,
        }
    }

    /// Returns the time at which the main phase must end. A long limit leaves one recovery bound
    /// each for the recovery probe and for the final reads.
    pub(super) fn faults_end(self) -> Duration {
        let most = self.total.0.mul_f64(RECOVERY_SHARE_MAX);
        self.requests_end() - most.min(2 * self.recovery_bound)
    }

    /// Returns the time after which no request is sent.
    pub(super) fn requests_end(self) -> Duration {
        self.total.0.mul_f64(1.0 - CHECKING_SHARE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_limit_goes_mostly_to_the_faults() {
        let ends = |seconds| {
            let limit = Limit::new(Span::from_secs(seconds), Span::from_secs(15));
            [limit.faults_end(), limit.requests_end()].map(|end| end.as_secs_f64().round())
        };
        assert_eq!(ends(40), [26.0, 36.0]);
        assert_eq!(ends(600), [510.0, 540.0]);
    }
}
