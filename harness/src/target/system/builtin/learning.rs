//! Learns a built-in client's rules by experiment, on a cluster without faults.
//!
//! ```text
//!   write unique values at every node ─▶ read them at every node ─▶ `ok`, `value`, `at`
//!   read keys that nobody wrote ─▶ read a present key at each node alone ─▶ `absent`
//! ```
//!
//! The last step is a negative control: a response that a node also gives for a key that exists,
//! such as "leader unreachable", cannot mean that a key is absent.
//!
//! `fail` and `mismatch` are never learned. They claim that a request has no effect, now or later,
//! and no experiment shows that.

mod bench;
mod generalize;
mod laboratory;
mod learner;
mod ports;
mod shape;
mod varying;
mod writes;

pub(crate) use laboratory::{Laboratory, LearningError};
pub(crate) use ports::client_ports;

use super::learned::Learned;
use super::service::{Service, is_success};
use super::table::Purpose;
use super::wire::NoResponse;
use bench::{Answer, Bench, PATIENCE, Trial};
use learner::Learner;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use writes::{Writes, explain_unreadable};

/// The delay between two attempts to reach a cluster that is starting.
const RETRY_DELAY: Duration = Duration::from_millis(300);
/// The interval between messages about a cluster that does not serve yet.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);
/// The number of earlier writes that are still read while waiting for the first readable one.
const PENDING_MAX: usize = 6;

/// Returns the rules that the requests of `service` lack. `has_local_reads` is true if the target
/// declares that a node may miss a key that exists.
pub(crate) async fn learn(
    service: Arc<Service>,
    laboratory: &dyn Laboratory,
    has_local_reads: bool,
) -> Result<Learned, LearningError> {
    let mut bench = Bench::new(service);
    await_first_value(&mut bench, laboratory).await?;
    await_all_nodes(&mut bench, laboratory).await;
    let writes = Writes::sample(&mut bench, laboratory).await?;
    let learner = Learner::new(bench, writes);
    learner.learn(laboratory, has_local_reads).await
}

/// Sets up the cluster, and writes to all nodes until some read returns a written value.
async fn await_first_value(
    bench: &mut Bench,
    laboratory: &dyn Laboratory,
) -> Result<(), LearningError> {
    let service = bench.service.clone();
    for address in service.settings.addresses.iter().cycle() {
        match service.set_up(*address, PATIENCE).await {
            Ok(()) => break,
            Err(problem) if laboratory.is_overdue() => {
                return Err(LearningError::NeverServed(problem));
            }
            Err(_) => sleep(RETRY_DELAY).await,
        }
    }

    // A slow system may apply a write long after its response, so earlier ones are read again.
    let mut pending: Vec<Trial> = Vec::new();
    let mut reported_at = Instant::now();
    loop {
        let earlier = pending.len();
        let arguments = Vec::from_iter(bench.nodes().map(|node| (node, bench.fresh())));
        pending.extend(bench.try_each(Purpose::Write, arguments).await);
        sleep(RETRY_DELAY).await;
        bench.read(&mut pending).await;
        if pending.iter().any(Trial::is_readable) {
            return Ok(());
        }

        let latest = &pending[earlier..];
        check_protocol(&service, latest)?;
        if laboratory.is_overdue() {
            return Err(LearningError::NeverServed(explain_unreadable(latest)));
        }
        if reported_at.elapsed() >= REPORT_INTERVAL {
            laboratory.report_wait(&explain_unreadable(latest));
            reported_at = Instant::now();
        }

        pending.retain(|trial| trial.answer.as_ref().is_ok_and(|it| !it.is_error()));
        pending.truncate(PENDING_MAX);
    }
}

/// Returns an error if a response of `trials` is of a kind that waiting will not improve.
fn check_protocol(service: &Service, trials: &[Trial]) -> Result<(), LearningError> {
    let writes = trials.iter().map(|trial| ("write", &trial.answer));
    let reads = trials.iter().flat_map(|trial| &trial.reads);
    for (key, answer) in writes.chain(reads.map(|read| ("read", read))) {
        use NoResponse::{Malformed, TooLarge, Unfinished};
        if let Err(error @ (TooLarge | Unfinished(..) | Malformed(_))) = answer {
            let table = service.api.transport.key();
            return Err(LearningError::Unclear(format!("{table}.{key}: {error}")));
        }
    }
    Ok(())
}

/// Waits until all nodes respond, because one that is still starting would look like a follower
/// that refuses requests. The check that follows reports a node that never does.
async fn await_all_nodes(bench: &mut Bench, laboratory: &dyn Laboratory) {
    let arguments = bench.fresh();
    while !laboratory.is_overdue() {
        let is_up = match &bench.service.requests().status {
            Some(status) => {
                let answers = bench.ask_all(Purpose::Status, &arguments).await;
                let serves =
                    |answer: &Answer| answer.as_ref().is_ok_and(|it| is_success(status, it));
                answers.iter().all(serves)
            }
            None => {
                let answers = bench.ask_all(Purpose::Read, &arguments).await;
                let is_closed = |answer: &Answer| matches!(answer, Err(NoResponse::NotSent(_)));
                !answers.iter().any(is_closed)
            }
        };
        if is_up {
            return;
        }
        sleep(RETRY_DELAY).await;
    }
}
