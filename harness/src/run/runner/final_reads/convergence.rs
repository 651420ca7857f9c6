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
use ordeal_nemesis::internal::{Deadline, DeadlineClock as _};
use ordeal_workloads::Request;
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The delay between two rounds of reads.
const ROUND_DELAY: Duration = Duration::from_millis(100);

/// The results of one node in one round, up to its first failed read, or `None` if the node was
/// not queried.
type Results = Option<Vec<Value>>;

/// Repeats each read in `requests` until all nodes agree on its result. Only the nodes that have
/// `served` again after the last heal take part. Gives up if no further read has converged within
/// the recovery bound, the time that a cluster may take to recover.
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
    let is_out_of_time = run.setting.is_out_of_time();

    let reads = requests.iter().filter(|request| request.is_read());
    let mut pending = Arc::new(Vec::from_iter(reads.cloned()));
    let mut last_progress = Instant::now();
    loop {
        let results = read_round(run, probers, &pending, served, deadline).await?;
        let differing_indexes = (0..pending.len()).filter(|index| !agree(&results, *index));
        let differing = Vec::from_iter(differing_indexes.map(|index| pending[index].clone()));
        if differing.len() < pending.len() {
            last_progress = Instant::now();
        }
        pending = Arc::new(differing);

        let is_stuck = clock.is_overdue(last_progress, bound);
        let is_late = deadline.has_passed(clock) || is_out_of_time();
        if pending.is_empty() || is_stuck || is_late {
            break;
        }
        sleep(ROUND_DELAY).await;
    }

    let elapsed = Duration::from_nanos(run.setting.clock.now().0 - healed.0);
    Ok(Some(Convergence {
        elapsed_ms: millis(elapsed),
        differing_reads: pending.len(),
    }))
}

/// Sends the `reads` once to every node that has `served` the recovery probe and is still up.
async fn read_round(
    run: &RunContext<'_>,
    probers: &mut Probers,
    reads: &Arc<Vec<Request>>,
    served: &[Option<Time>],
    deadline: Deadline,
) -> Result<Vec<Results>, RunError> {
    let results = probers.on_every_node(run, |mut session, is_futile| {
        let index = usize::from(session.node().0) - 1;
        let is_queried = served.get(index).is_some_and(Option::is_some) && !is_futile();
        let reads = reads.clone();
        let clock = run.deadline_clock.clone();

        async move {
            if !is_queried {
                return (session, Ok(None));
            }
            let is_late = || deadline.has_passed(&clock);
            let results = read_until_failure(&mut session, &reads, is_late).await;
            (session, results.map(Some))
        }
    });
    results.await
}

/// Returns the results of the `reads`, up to the first that fails or would begin too late.
async fn read_until_failure(
    session: &mut ClientSession,
    reads: &[Request],
    is_late: impl Fn() -> bool,
) -> Result<Vec<Value>, ClientError> {
    let mut results = Vec::new();
    for read in reads {
        if is_late() {
            break;
        }
        let Some(mut result) = session.peek(read, RunPhase::Final).await? else {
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

/// Returns true if every queried node returned the same result for the read number `index`.
fn agree(results: &[Results], index: usize) -> bool {
    let mut values = results.iter().flatten().map(|results| results.get(index));
    let Some(first) = values.next() else {
        return true;
    };
    first.is_some() && values.all(|other| other == first)
}
