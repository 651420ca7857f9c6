//! Decides when a worker sends its next request, which is called its *turn*.
//!
//! Gaps between requests are random. By default, all workers speed up together in periodic
//! *bursts*. Some also *sprint* at the start of a burst, and others *rest* for seconds at a time.
//! In a run with episodes, the rate instead depends on whether a step is waiting for responses.

use crate::plan::{Pace, Plan, Worker};
use crate::run::traffic::Traffic;
use ordeal_workloads::seed;
use rand::RngExt;
use rand::rngs::ChaCha8Rng;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};
use tokio::time::{sleep, timeout};

/// The interval between the starts of two bursts, which all workers share.
const BURST_INTERVAL: Duration = Duration::from_secs(2);
/// The length of a burst.
const BURST: Duration = Duration::from_millis(500);

/// Returns the factor on the request rate: double during a burst, and lower between bursts, so that
/// the mean is the planned rate.
fn speedup(since_first: Duration) -> f64 {
    if offset_in(BURST_INTERVAL, since_first) < BURST {
        2.0
    } else {
        2.0 / 3.0
    }
}

/// The length of a sprint: the start of each burst, during which some workers send requests almost
/// back to back, in addition to their share of the rate.
const SPRINT: Duration = Duration::from_millis(50);
/// The gap between the requests of a sprint. It limits sprints to doubling the total load.
const SPRINT_GAP: Duration = Duration::from_millis(2);

/// Returns the longest time that a worker that sprints may wait before its next request:
/// `SPRINT_GAP` during a sprint, and otherwise the time until the next one.
fn until_sprint(since_first: Duration) -> Duration {
    match offset_in(BURST_INTERVAL, since_first) {
        offset if offset < SPRINT => SPRINT_GAP,
        offset => BURST_INTERVAL - offset,
    }
}

/// Returns the offset of `since_first` within a cycle of length `round`.
fn offset_in(round: Duration, since_first: Duration) -> Duration {
    let offset = u64::try_from(since_first.as_nanos() % round.as_nanos());
    Duration::from_nanos(offset.expect("a cycle lasts only seconds"))
}

/// The active period of a worker that alternates between activity and rest. In it, the worker sends
/// at three times its mean rate.
const ACTIVE: Duration = Duration::from_secs(2);
/// The idle period of a resting worker. Afterward it accesses keys that were written long before.
const REST: Duration = Duration::from_secs(4);

/// Returns the remaining idle time of a resting worker.
fn rest(since_first: Duration) -> Duration {
    match offset_in(ACTIVE + REST, since_first) {
        offset if offset < ACTIVE => Duration::ZERO,
        offset => ACTIVE + REST - offset,
    }
}

/// The factor by which a worker that follows episodes slows down while its answers do not matter.
const IDLE_SLOWDOWN: u32 = 8;

/// The request schedule of one worker.
pub(crate) struct WorkerPace {
    rng: ChaCha8Rng,
    /// The mean gap between two requests.
    mean: Duration,
    /// The time of the next turn.
    next: Instant,
    /// The origin of the burst cycle, and the offset within the cycle at that time. The offset is
    /// the same for all workers.
    bursts: (Instant, Duration),
    /// The origin of the rest cycle, if this worker rests.
    rests: Option<Instant>,
    /// Whether the worker only reads. A reader discards the requests that fell due while it was
    /// blocked.
    is_reader: bool,
    /// Whether the worker sends almost back to back at the start of each burst.
    sprints: bool,
    /// Whether episodes set the pace, instead of periodic bursts.
    follows_episodes: bool,
    /// Whether the rate is constant, as in Maelstrom, instead of having bursts.
    is_steady: bool,
    /// Returns true while the worker's node has no process.
    is_node_down: Box<dyn Fn() -> bool + Send + Sync>,
}

impl WorkerPace {
    /// Creates the schedule of `worker` in `plan`.
    pub(crate) fn new(plan: &Plan, worker: Worker) -> Self {
        let mean = worker.mean_gap(plan);
        let mut rng = seed::derive(plan.seed, "pace", u64::from(worker.number));
        let first_gap = mean.mul_f64(rng.random_range(0.0..1.0));
        let now = Instant::now();
        let initial_offset = seed::derive(plan.seed, "bursts", 0).random_range(0.0..1.0);
        WorkerPace {
            rng,
            mean,
            next: now + first_gap,
            bursts: (now, BURST_INTERVAL.mul_f64(initial_offset)),
            rests: worker.pauses_between_bursts().then_some(now),
            is_reader: worker.is_reader(),
            sprints: worker.starts_bursts_unpaced(plan),
            follows_episodes: Pace::of(plan).is_set_by_faults(),
            is_steady: plan.capabilities().needs_steady_rate,
            is_node_down: Box::new(|| false),
        }
    }

    /// Keeps a reader from hurrying while `is_node_down`. A node without a process cannot return a
    /// stale value, and each refused request costs a new client.
    pub(in crate::run) fn idle_while(
        mut self,
        is_node_down: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Self {
        self.is_node_down = Box::new(is_node_down);
        self
    }

    /// Waits for the next turn. Gaps are uniformly distributed between zero and twice the mean, and
    /// are shorter during bursts. Turns that were missed during a slow operation are not made up.
    pub(in crate::run) async fn turn(&mut self, traffic: &Traffic) {
        if self.follows_episodes {
            return self.turn_in_episode(traffic).await;
        }
        sleep_until(self.next).await;
        let gap = self.mean.mul_f64(self.rng.random_range(0.0..2.0));
        let (burst_origin, initial_offset) = self.bursts;

        // A worker that rests makes up for that while it is active, and takes no part in bursts.
        let speedup = match self.rests {
            Some(_) => (ACTIVE + REST).as_secs_f64() / ACTIVE.as_secs_f64(),
            None if self.is_steady => 1.0,
            None => speedup(self.next.saturating_duration_since(burst_origin) + initial_offset),
        };
        self.next = (self.next + gap.div_f64(speedup)).max(Instant::now());
        if self.sprints {
            self.next = self
                .next
                .min(Instant::now() + until_sprint(burst_origin.elapsed() + initial_offset));
        }
        if let Some(origin) = self.rests {
            self.next += rest(self.next.saturating_duration_since(origin));
        }
    }

    /// Waits for a short gap while the traffic is urgent, and for a long one otherwise.
    async fn turn_in_episode(&mut self, traffic: &Traffic) {
        let gap = self.mean.mul_f64(self.rng.random_range(0.0..2.0));
        let is_reader = self.is_reader;
        // An urgent turn is taken only if the traffic is still urgent after the gap. That roughly
        // halves the number of turns, so the gap is halved to compensate.
        let urgent_gap = gap / 2;
        let urgent_turn = async {
            loop {
                traffic.urgency(is_reader).await;
                sleep(urgent_gap).await;
                let is_futile = is_reader && (self.is_node_down)();
                if traffic.is_urgent(is_reader) && !is_futile {
                    break;
                }
            }
        };
        let _ = timeout(gap * IDLE_SLOWDOWN, urgent_turn).await;
        self.next = Instant::now();
    }

    pub(super) fn is_reader(&self) -> bool {
        self.is_reader
    }

    /// Returns the number of requests that fell due while the worker was blocked and are to be
    /// discarded. It is zero unless the worker is a reader.
    pub(super) fn missed(&self) -> usize {
        let late = Instant::now().saturating_duration_since(self.next);
        if self.is_reader {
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
    fn resting_worker_alternates_activity_and_idleness() {
        let rest = |ms| rest(Duration::from_millis(ms)).as_millis();
        assert_eq!([0, 1_999, 6_000, 7_999].map(rest), [0; 4]);
        assert_eq!([2_000, 5_999, 8_500].map(rest), [4_000, 1, 3_500]);
    }

    #[test]
    fn sprinting_worker_wakes_for_every_burst() {
        let wait = |ms| until_sprint(Duration::from_millis(ms)).as_millis();
        assert_eq!([0, 49, 2_010].map(wait), [2; 3]);
        assert_eq!([50, 1_900, 3_000].map(wait), [1_950, 100, 1_000]);
    }
}
