//! Waits until all nodes return the same data, for systems whose reads may be stale.
//!
//! These reads are not part of the history. They only decide when the final reads can start, so
//! that a replica that lags is not mistaken for one that lost a write.

use super::Runner;
use crate::finding::facts::Convergence;
use crate::run::error::RunError;
use crate::run::worker::ClientSession;
use crate::target::ClientError;
use crate::time::clock::millis;
use ordeal_nemesis::internal::{Deadline, DeadlineClock as _};
use ordeal_workloads::Request;
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The delay between two rounds of reads.
const ROUND_DELAY: Duration = Duration::from_millis(100);

/// The results of one node in one round, or `None` if the node is not asked. They end at the first
/// read that failed.
type Results = Option<Vec<Value>>;

impl Runner<'_> {
    /// Repeats each read in `requests` on every serving node until all agree on its result. Gives
    /// up if no further read has converged within the recovery bound.
    pub(super) async fn converge(&mut self, requests: &[Request]) -> Result<(), RunError> {
        self.live.phase("convergence");
        // A read that changes later ones could hide a stale final read, so only the settle time
        // applies.
        if !self.plan.capabilities().can_repeat_reads {
            return Ok(());
        }
        let reads = requests.iter().filter(|request| request.is_read());
        let mut pending = Arc::new(Vec::from_iter(reads.cloned()));
        let serving = Vec::from_iter(self.record.served.iter().map(Option::is_some));
        if !serving.contains(&true) {
            return Ok(());
        }
        let clock = self.load_monitor.clock.clone();
        let bound = self.plan.phases.recovery_bound.0;
        let deadline = Deadline::new(clock.now_ns(), bound + self.plan.phases.time.0);
        let mut last_progress = Instant::now();
        loop {
            let results = self.on_every_node(|mut session, is_futile| {
                let reads = pending.clone();
                let clock = clock.clone();
                let index = usize::from(session.node().0) - 1;
                let is_asked = serving.get(index) == Some(&true) && !is_futile();
                async move {
                    if !is_asked {
                        return (session, Ok(None));
                    }
                    let is_late = || deadline.has_passed(&clock);
                    let results = read_until_failure(&mut session, &reads, is_late).await;
                    (session, results.map(Some))
                }
            });
            let results = results.await?;
            let differing = (0..pending.len()).filter(|index| !agree(&results, *index));
            let differing = Vec::from_iter(differing.map(|index| pending[index].clone()));
            if differing.len() < pending.len() {
                last_progress = Instant::now();
            }
            pending = Arc::new(differing);
            let is_stuck = clock.is_overdue(last_progress, bound);
            let is_late = deadline.has_passed(&clock) || self.setting.is_out_of_time()();
            if pending.is_empty() || is_stuck || is_late {
                break;
            }
            sleep(ROUND_DELAY).await;
        }
        let elapsed = self.setting.clock.now().0 - self.record.phases.healed.0;
        self.record.convergence = Some(Convergence {
            elapsed_ms: millis(Duration::from_nanos(elapsed)),
            differing_reads: pending.len(),
        });
        Ok(())
    }
}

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
        let Some(mut result) = session.peek(read).await? else {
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

/// Returns true if every node that was asked gave the same result for the read number `index`.
fn agree(results: &[Results], index: usize) -> bool {
    let mut answers = results.iter().flatten().map(|results| results.get(index));
    answers
        .next()
        .is_none_or(|first| first.is_some() && answers.all(|other| other == first))
}
