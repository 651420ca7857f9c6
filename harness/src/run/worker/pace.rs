//! When a worker asks: at a drawn pace, in bursts, and with rests.

use crate::plan::{Plan, Worker};
use ordeal_workloads::seed;
use rand::RngExt;
use rand::rngs::ChaCha8Rng;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Every two seconds all workers ask twice as fast for half a second, …
const BURSTS: Duration = Duration::from_secs(2);
const BURST: Duration = Duration::from_millis(500);

/// … and more slowly in between, so that the rate is what it is to be.
fn hurry(since_first: Duration) -> f64 {
    if place_in(BURSTS, since_first) < BURST {
        2.0
    } else {
        2.0 / 3.0
    }
}

/// Who sprints does so for the first moments of each burst, on top of its share of the rate.
const SPRINT: Duration = Duration::from_millis(50);
/// Even then so long passes from one question to the next: the load doubles at most.
const SPRINT_GAP: Duration = Duration::from_millis(2);

/// How long it waits at most.
fn until_sprint(since_first: Duration) -> Duration {
    match place_in(BURSTS, since_first) {
        place if place < SPRINT => SPRINT_GAP,
        place => BURSTS - place,
    }
}

/// How much of the present round is over.
fn place_in(round: Duration, since_first: Duration) -> Duration {
    let place = u64::try_from(since_first.as_nanos() % round.as_nanos());
    Duration::from_nanos(place.expect("a round has few seconds"))
}

/// Who rests asks for two seconds, and three times as often; then for nothing for four. What it
/// comes back to was written long ago.
const AT_WORK: Duration = Duration::from_secs(2);
const REST: Duration = Duration::from_secs(4);

/// How long it has to rest yet.
fn rest(since_first: Duration) -> Duration {
    match place_in(AT_WORK + REST, since_first) {
        place if place < AT_WORK => Duration::ZERO,
        place => AT_WORK + REST - place,
    }
}

/// How fast one worker asks.
pub(crate) struct WorkerPace {
    rng: ChaCha8Rng,
    mean: Duration,
    next: Instant,
    /// Since when bursts come, and how much of the first is over by then: the same for all workers.
    bursts: (Instant, Duration),
    /// When it began to rest now and then, if it does.
    rests: Option<Instant>,
    /// Whether turns that were missed are told.
    skips: bool,
    sprints: bool,
}

impl WorkerPace {
    /// The pace of that worker of a plan.
    pub(crate) fn new(plan: &Plan, worker: Worker) -> Self {
        let mean = worker.mean_gap(plan);
        let mut rng = seed::derive(plan.seed, "pace", u64::from(worker.number));
        let first = mean.mul_f64(rng.random_range(0.0..1.0));
        let now = Instant::now();
        let over = seed::derive(plan.seed, "bursts", 0).random_range(0.0..1.0);
        WorkerPace {
            rng,
            mean,
            next: now + first,
            bursts: (now, BURSTS.mul_f64(over)),
            rests: worker.rests().then_some(now),
            skips: worker.skips(),
            sprints: worker.sprints(plan),
        }
    }

    /// Waits for the next turn. Gaps are drawn evenly from nothing to twice the mean, which is
    /// shorter in bursts; turns that were missed while an operation was stuck are not made up for.
    pub(crate) async fn turn(&mut self) {
        sleep_until(self.next).await;
        let gap = self.mean.mul_f64(self.rng.random_range(0.0..2.0));
        let (since, over) = self.bursts;
        let hurry = match self.rests {
            Some(_) => (AT_WORK + REST).as_secs_f64() / AT_WORK.as_secs_f64(),
            None => hurry(self.next.saturating_duration_since(since) + over),
        };
        self.next = (self.next + gap.div_f64(hurry)).max(Instant::now());
        if self.sprints {
            self.next = self
                .next
                .min(Instant::now() + until_sprint(since.elapsed() + over));
        }
        if let Some(begun) = self.rests {
            self.next += rest(self.next.saturating_duration_since(begun));
        }
    }

    /// How many turns have been missed since the last one, of a worker that leaves them out.
    pub(super) fn missed(&self) -> usize {
        let late = Instant::now().saturating_duration_since(self.next);
        if self.skips {
            usize::try_from(late.as_nanos() / self.mean.as_nanos().max(1)).unwrap_or(0)
        } else {
            0
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_rests_asks_for_nothing_for_seconds_and_then_goes_on() {
        let rest = |ms| rest(Duration::from_millis(ms)).as_millis();
        assert_eq!([0, 1_999, 6_000, 7_999].map(rest), [0; 4]);
        assert_eq!([2_000, 5_999, 8_500].map(rest), [4_000, 1, 3_500]);
    }

    #[test]
    fn who_sprints_hardly_waits_when_a_burst_begins_and_misses_none() {
        let wait = |ms| until_sprint(Duration::from_millis(ms)).as_millis();
        assert_eq!([0, 49, 2_010].map(wait), [2; 3]);
        assert_eq!([50, 1_900, 3_000].map(wait), [1_950, 100, 1_000]);
    }
}
