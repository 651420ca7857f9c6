//! The last phase, which reads all data through every node, so that lost writes become visible.

mod convergence;

use super::context::RunContext;
use super::probers::Probers;
use super::workers::Workers;
use crate::evidence::RunRecord;
use crate::finding::facts::Convergence;
use crate::run::error::RunError;
use crate::run::worker::{ClientSession, RunPhase};
use crate::target::ClientError;
use convergence::converge;
use ordeal_checker::history::{Outcome, Time};
use ordeal_nemesis::internal::{Deadline, DeadlineClock as _};
use ordeal_workloads::Request;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The delay before a failed request is retried.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The maximum number of attempts to release a lock. Only definite failures are retried.
const RELEASES_MAX: usize = 20;

/// The phase of the final reads.
pub(super) struct FinalReads<'r> {
    run: &'r RunContext<'r>,
    probers: &'r mut Probers,
    /// The time at which each node served the recovery probe, the write and read that tested it
    /// after the last heal. It is `None` for a node that failed, and empty if no node was probed.
    served: &'r [Option<Time>],
    /// The time at which the faults of the main phase had been healed.
    healed: Time,
}

impl<'r> FinalReads<'r> {
    /// Returns the phase for a run whose earlier phases are in `record`.
    pub(super) fn new(
        run: &'r RunContext<'r>,
        probers: &'r mut Probers,
        record: &'r RunRecord,
    ) -> Self {
        FinalReads {
            run,
            probers,
            served: &record.served,
            healed: record.phases.healed,
        }
    }

    /// Lets the cluster settle, and sends the final reads and the cleanup requests of the
    /// `workers`, such as lock releases. Returns the outcome of any wait for convergence.
    pub(super) async fn execute(
        mut self,
        workers: &mut Workers,
    ) -> Result<Option<Convergence>, RunError> {
        let run = self.run;

        // The settle time is the target's declared delay until writes are visible everywhere. Its
        // timer starts here, so that the wait for the nodes to agree (convergence) counts toward
        // it.
        let settled = sleep(run.setting.parts.target.times().settle);
        let reads = run.setting.workload.final_requests(workers.used_keys());
        let mut convergence = None;
        if run.plan.checks.guarantees.needs_convergence() {
            convergence = converge(run, self.probers, &reads, self.served, self.healed).await?;
        }
        settled.await;

        run.live.phase("final reads");
        let completed = self.send(reads, workers.take_cleanup()).await?;
        for (number, has_completed) in (1..).zip(completed) {
            if !has_completed {
                let warning =
                    format!("n{number} did not complete the final reads; skipping the rest");
                run.live.log("warning", warning);
            }
        }
        Ok(convergence)
    }

    /// Sends the `reads` to every node, and each worker's `cleanup` requests to one node. Returns,
    /// for each node, whether it completed its requests.
    async fn send(
        &mut self,
        reads: Vec<Request>,
        cleanup: VecDeque<Vec<Request>>,
    ) -> Result<Vec<bool>, RunError> {
        let run = self.run;
        let reads = Arc::new(reads);
        // The nodes share one cleanup queue, so that an unreachable node does not block it.
        let cleanup = Arc::new(Mutex::new(cleanup));

        // An unavailable cluster must not delay the verdict indefinitely. All requests together get
        // the recovery bound, which is the time that a cluster may take to serve again, plus the
        // length of the main phase.
        let bound = run.plan.phases.recovery_bound.0;
        let deadline = Deadline::new(run.deadline_clock.now_ns(), bound + run.plan.phases.time.0);

        let completed = self.probers.on_every_node(run, |mut session, is_futile| {
            // Give up on a node after `silence_max` without a success. A node that failed the
            // recovery probe has had the whole bound already, so it gets only one request timeout.
            let silence_max = match self.served.get(usize::from(session.node().0) - 1) {
                Some(None) => run.plan.clients.op_timeout.0,
                _ => bound,
            };
            let reads = reads.clone();
            let cleanup = cleanup.clone();
            let clock = run.deadline_clock.clone();

            async move {
                let should_give_up = |last_success: Instant| {
                    is_futile()
                        || clock.is_overdue(last_success, silence_max)
                        || deadline.has_passed(&clock)
                };
                let next_cleanup = || cleanup.lock().pop_front();

                let mut has_completed =
                    read_all(&mut session, &reads, RunPhase::Final, should_give_up).await;
                while let Ok(true) = has_completed
                    && let Some(requests) = next_cleanup()
                {
                    has_completed = send_cleanup(&mut session, &requests, should_give_up).await;
                }
                (session, has_completed)
            }
        });
        completed.await
    }
}

/// Performs all `reads`. A failed read is retried as a new operation after the others, until
/// `should_give_up` returns true for the time of the last success. Returns true if all reads
/// succeeded.
pub(super) async fn read_all(
    session: &mut ClientSession,
    reads: &[Request],
    phase: RunPhase,
    should_give_up: impl Fn(Instant) -> bool,
) -> Result<bool, ClientError> {
    let mut last_success = Instant::now();
    let mut pending: VecDeque<&Request> = reads.iter().collect();

    while let Some(read) = pending.pop_front() {
        let outcome = session.invoke(read, phase).await?;
        if outcome.ok().is_some() {
            last_success = Instant::now();
            continue;
        }

        pending.push_back(read);
        sleep(RETRY_DELAY).await;
        if should_give_up(last_success) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Sends a worker's cleanup `requests` until `should_give_up` returns true for the time of the last
/// response. Returns true if all were sent. Each is sent once, because a rejection is a valid
/// result, except that a failed lock release is retried.
async fn send_cleanup(
    session: &mut ClientSession,
    requests: &[Request],
    should_give_up: impl Fn(Instant) -> bool,
) -> Result<bool, ClientError> {
    let mut last_response = Instant::now();
    for request in requests {
        let is_lock_release = request.f == "release";
        let attempts = if is_lock_release { RELEASES_MAX } else { 1 };

        for _ in 0..attempts {
            if should_give_up(last_response) {
                return Ok(false);
            }

            let outcome = session.invoke(request, RunPhase::Final).await?;
            if !outcome.is_info() {
                last_response = Instant::now();
            }
            let should_retry = is_lock_release && matches!(outcome, Outcome::Fail(_));
            if !should_retry {
                break;
            }
            sleep(RETRY_DELAY).await;
        }
    }
    Ok(true)
}
