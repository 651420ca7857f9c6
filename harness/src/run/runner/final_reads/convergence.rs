//! Waits until all nodes return the same data, for systems whose reads may be stale.
//!
//! These reads are not part of the history. They only decide when the final reads can start, so
//! that a replica that lags is not mistaken for one that lost a write.

use crate::finding::facts::Convergence;
use crate::run::error::RunError;
use crate::run::runner::context::RunContext;
use crate::run::runner::probers::Probers;
use crate::run::worker::{ClientSession, RunPhase};
use crate::target::ClientError;
use crate::time::clock::millis;
use ordeal_checker::history::Time;
use ordeal_nemesis::backend::Observer as _;
use ordeal_nemesis::internal::{Deadline, DeadlineClock as _};
use ordeal_workloads::Request;
use serde_json::Value;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The delay between two rounds of reads.
const ROUND_DELAY: Duration = Duration::from_millis(100);

/// The end of the wait under a limit, which must leave time for the final reads.
#[derive(Clone, Copy)]
struct Cutoff(Option<Instant>);

impl Cutoff {
    /// Returns the end of a wait that began at `start`, when the limit had `left` for requests.
    ///
    /// The final reads repeat the `first_round`, so they get twice its time, but from a fifth to
    /// half of what was left. They get half until that round has ended.
    fn new(start: Instant, left: Option<Duration>, first_round: Option<Duration>) -> Self {
        Cutoff(left.map(|left| {
            let wanted = first_round.map_or(left, |round| 2 * round);
            start + left - wanted.clamp(left / 5, left / 2)
        }))
    }

    fn time_left(self) -> Duration {
        let until = |end: Instant| end.saturating_duration_since(Instant::now());
        self.0.map_or(Duration::MAX, until)
    }
}

/// The results of one node in one round, up to its first failed read, or `None` if the node was
/// not queried.
type Results = Option<Vec<Value>>;

/// A read on which the nodes have not agreed yet.
struct PendingRead {
    read: Request,
    /// Whether nodes have returned different results. Otherwise some have not answered.
    has_differed: bool,
}

impl PendingRead {
    fn new(read: Request) -> Self {
        PendingRead {
            read,
            has_differed: false,
        }
    }
}

/// Repeats each read in `requests` until all nodes agree on its result. Only the nodes that have
/// `served` again after the last heal take part. Gives up if no further read has converged within
/// the recovery bound, the time that a cluster may take to recover, or if the run's limit
/// leaves only the time for the final reads.
///
/// Returns the outcome, whose time counts from `healed`, or `None` if no read can be repeated.
pub(super) async fn converge(
    run: &RunContext<'_>,
    probers: &mut Probers,
    requests: &[Request],
    served: &[Option<Time>],
    healed: Time,
) -> Result<Option<Convergence>, RunError> {
    run.live.phase("convergence");
    // In some workloads a read affects later reads, so repeating it here could hide a stale final
    // read. Those runs rely on the caller's fixed wait instead, as do runs in which no node serves.
    if !run.plan.capabilities().can_repeat_reads || served.iter().all(Option::is_none) {
        return Ok(None);
    }

    let clock = &run.deadline_clock;
    let bound = run.plan.phases.recovery_bound.0;
    let deadline = Deadline::new(clock.now_ns(), bound + run.plan.phases.time.0);
    let (start, left) = (Instant::now(), run.setting.time_for_requests());

    let reads = requests.iter().filter(|request| request.is_read());
    let mut pending = Vec::from_iter(reads.cloned().map(PendingRead::new));
    if pending.is_empty() {
        return Ok(None);
    }

    let mut last_progress = start;
    let mut first_round = None;
    let is_cut_short = loop {
        let cutoff = Cutoff::new(start, left, first_round);
        let reads = Arc::new(Vec::from_iter(pending.iter().map(|it| it.read.clone())));
        let results = read_round(run, probers, &reads, served, deadline, cutoff).await?;
        first_round.get_or_insert_with(|| start.elapsed());
        pending = still_pending(pending, &results);
        if pending.len() < reads.len() {
            last_progress = Instant::now();
        }

        let is_stuck = clock.is_overdue(last_progress, bound);
        let is_late = deadline.has_passed(clock);
        let is_dead = run.cluster.is_dead() || results.iter().all(Option::is_none);
        if pending.is_empty() || is_stuck || is_late || is_dead {
            break false;
        }
        if Cutoff::new(start, left, first_round).time_left() <= ROUND_DELAY {
            break true;
        }
        sleep(ROUND_DELAY).await;
    };

    let elapsed = Duration::from_nanos(run.setting.clock.now().0 - healed.0);
    let unanswered = pending.iter().filter(|it| !it.has_differed).count();
    Ok(Some(Convergence {
        elapsed_ms: millis(elapsed),
        differing_reads: pending.len(),
        unanswered_reads: NonZeroUsize::new(unanswered),
        is_cut_short,
    }))
}

/// Sends the `reads` once to every node that has `served` the recovery probe and is still up.
async fn read_round(
    run: &RunContext<'_>,
    probers: &mut Probers,
    reads: &Arc<Vec<Request>>,
    served: &[Option<Time>],
    deadline: Deadline,
    cutoff: Cutoff,
) -> Result<Vec<Results>, RunError> {
    let results = probers.on_every_node(run, |mut session, is_futile| {
        let index = usize::from(session.node().0) - 1;
        // Only an exit excuses a node. If time runs out, its answers are missing.
        let has_died = run.deployed.nodes.has_died(session.node());
        let is_queried = served.get(index).is_some_and(Option::is_some) && !has_died;
        let reads = reads.clone();
        let clock = run.deadline_clock.clone();

        async move {
            if !is_queried {
                return (session, Ok(None));
            }
            let is_late = || is_futile() || deadline.has_passed(&clock);
            let results = read_until_failure(&mut session, &reads, cutoff, is_late).await;
            (session, results.map(Some))
        }
    });
    results.await
}

/// Returns the results of the `reads`, up to the first that fails or would begin too late.
async fn read_until_failure(
    session: &mut ClientSession,
    reads: &[Request],
    cutoff: Cutoff,
    is_late: impl Fn() -> bool,
) -> Result<Vec<Value>, ClientError> {
    let mut results = Vec::new();
    for read in reads {
        let left = cutoff.time_left();
        if is_late() || left.is_zero() {
            break;
        }
        let Some(mut result) = session.peek_within(read, RunPhase::Final, left).await? else {
            break;
        };

        // The elements of a set have no order.
        if read.f == "read-set"
            && let Some(elements) = result.as_array_mut()
        {
            elements.sort_by_key(Value::as_i64);
        }
        results.push(result);
    }
    Ok(results)
}

/// Returns the `pending` reads on which the `results` of a round show no agreement. That takes the
/// same answer from every queried node, and at least one answer.
fn still_pending(pending: Vec<PendingRead>, results: &[Results]) -> Vec<PendingRead> {
    let queried = Vec::from_iter(results.iter().flatten());
    let mut remaining = Vec::new();
    for (index, mut read) in pending.into_iter().enumerate() {
        let answers = Vec::from_iter(queried.iter().filter_map(|values| values.get(index)));
        let differs = answers.iter().any(|answer| *answer != answers[0]);
        let is_complete = !answers.is_empty() && answers.len() == queried.len();

        // A round with missing answers does not refute a difference that an earlier one saw.
        read.has_differed |= differs;
        if differs || !is_complete {
            remaining.push(read);
        }
    }
    remaining
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns, after the `rounds` of one read, whether it has differed, or `None` if it converged.
    fn state_after(rounds: &[[Option<&[i64]>; 2]]) -> Option<bool> {
        let values = |numbers: &[i64]| Vec::from_iter(numbers.iter().copied().map(Value::from));
        let mut pending = vec![PendingRead::new(Request::keyless("read", ()))];
        for round in rounds {
            pending = still_pending(pending, &round.map(|node| node.map(values)));
        }
        pending.first().map(|read| read.has_differed)
    }

    #[test]
    fn agreement_needs_an_answer_from_every_queried_node() {
        assert_eq!(state_after(&[[Some(&[1]), Some(&[1])]]), None);
        assert_eq!(state_after(&[[Some(&[1]), None]]), None);
        assert_eq!(state_after(&[[Some(&[1]), Some(&[])]]), Some(false));
        assert_eq!(state_after(&[[None, None]]), Some(false));
    }

    #[test]
    fn wait_leaves_time_for_the_final_reads() {
        let start = Instant::now();
        let wait = |round: Option<u64>| {
            let left = Some(Duration::from_secs(30));
            let cutoff = Cutoff::new(start, left, round.map(Duration::from_secs));
            (cutoff.0.unwrap() - start).as_secs()
        };
        assert_eq!(
            [None, Some(0), Some(5), Some(14)].map(wait),
            [15, 24, 20, 15]
        );
        assert_eq!(Cutoff::new(start, None, None).time_left(), Duration::MAX);
    }

    #[test]
    fn difference_stands_until_the_nodes_agree() {
        let differing: [Option<&[i64]>; 2] = [Some(&[1]), Some(&[2])];
        assert_eq!(state_after(&[differing, [None, None]]), Some(true));
        assert_eq!(state_after(&[differing, [Some(&[]); 2]]), Some(true));
        assert_eq!(state_after(&[differing, [Some(&[2]); 2]]), None);
    }
}
