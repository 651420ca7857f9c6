//! Warns of a cluster that stalls during the warm-up, before any fault.

use crate::run::runner::context::RunContext;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A shorter wait is ordinary latency, however short the warm-up is.
const LIMIT_MIN: Duration = Duration::from_millis(250);
/// A longer wait is a stall, however long the warm-up is.
const LIMIT_MAX: Duration = Duration::from_millis(900);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Measures how long the clients have tried without a success.
struct StallTimer {
    /// The last time at which an operation had just succeeded, or none had been tried since.
    since: Instant,
    /// The numbers of `ok`, `fail` and `info` completions at that time.
    completions: [u64; 3],
}

impl StallTimer {
    /// Takes a sample of the counters, and returns the length of the current stall.
    fn observe(&mut self, now: Instant, in_flight: u64, completions: [u64; 3]) -> Duration {
        let has_succeeded = completions[0] > self.completions[0];
        let is_idle = in_flight == 0 && completions == self.completions;
        if has_succeeded || is_idle {
            self.since = now;
            self.completions = completions;
        }
        now.duration_since(self.since)
    }
}

/// Warns once if clients try without success for half of the warm-up. Never returns.
pub(super) async fn warn_of_a_stall(run: &RunContext<'_>) {
    let limit = (run.plan.phases.warm_up.0 / 2).clamp(LIMIT_MIN, LIMIT_MAX);
    let counters = &run.history.counters;
    let mut timer = StallTimer {
        since: Instant::now(),
        completions: counters.read(),
    };

    loop {
        let stall = timer.observe(Instant::now(), counters.in_flight(), counters.read());
        if stall >= limit {
            break;
        }
        sleep(POLL_INTERVAL).await;
    }

    let warning = format!(
        "no operation has succeeded for {limit:?} of the warm-up, before any fault; see the \
         nodes' logs"
    );
    run.live.log("warning", warning);
    std::future::pending::<()>().await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stall_counts_from_the_last_success_unless_clients_are_idle() {
        let since = Instant::now();
        let mut timer = StallTimer {
            since,
            completions: [0; 3],
        };
        for (at_ms, in_flight, completions, stall_ms) in [
            (100, 1, [1, 0, 0], 0),
            (600, 1, [1, 0, 0], 500),
            (700, 0, [1, 1, 0], 600),
            (800, 0, [2, 1, 0], 0),
            (2000, 0, [2, 1, 0], 0),
        ] {
            let now = since + Duration::from_millis(at_ms);
            let stall = timer.observe(now, in_flight, completions);
            assert_eq!(stall.as_millis(), stall_ms, "at {at_ms} ms");
        }
    }
}
