//! The loop of a worker, which alternates between its own requests and those that steps aim.

use super::{ClientSession, RunPhase, WorkerControl, WorkerPace};
use crate::custom::OperationKinds;
use crate::target::ClientError;
use ordeal_checker::history::Outcome;
use ordeal_workloads::workload::Generator;
use ordeal_workloads::{Key, Kind, Request};
use std::collections::BTreeSet;
use std::time::Instant;

/// The results of a worker that the final phase needs.
pub(in crate::run) struct FinishedWorker {
    pub(in crate::run) used_keys: BTreeSet<Key>,
    /// The requests to send, in order, after the cluster has recovered, such as lock releases.
    pub(in crate::run) cleanup: Vec<Request>,
}

/// Skips the reads before the next write of `requests`. A workload may have no writes, so after
/// many reads any request will do.
fn next_write(requests: &mut dyn Generator, kinds: &OperationKinds) -> Request {
    const SKIPPED_MAX: usize = 20;
    let mut next = std::iter::repeat_with(|| requests.next_request()).take(SKIPPED_MAX);
    let write = next.find(|request| kinds.kind(request.f, &request.value) == Kind::Write);
    write.unwrap_or_else(|| requests.next_request())
}

/// Performs operations until `control.stop` is cancelled.
///
/// # Errors
/// If a client cannot be created.
pub(in crate::run) async fn work(
    mut session: ClientSession,
    mut requests: Box<dyn Generator>,
    mut pace: WorkerPace,
    control: WorkerControl,
) -> Result<FinishedWorker, ClientError> {
    let mut used_keys = BTreeSet::new();
    let traffic = &control.traffic;
    let has_writes = session.context.has_writes;
    let can_write = !pace.is_reader();
    let mut unfulfilled = None;
    loop {
        let order = tokio::select! {
            biased;
            () = control.stop.cancelled() => {
                let cleanup = requests.final_requests();
                return Ok(FinishedWorker { used_keys, cleanup });
            }
            () = async {}, if unfulfilled.is_some() => unfulfilled.take(),
            order = control.aimed.take(session.node(), can_write) => Some(order),
            () = async { pace.turn(traffic).await; control.gate.pass().await } => None,
        };
        let phase = if control.main_begun.is_cancelled() {
            RunPhase::Main
        } else {
            RunPhase::WarmUp
        };
        requests.focus(&traffic.workloads());
        let aimed_read = order.as_ref().and_then(|order| order.read.as_ref());
        let request = match aimed_read {
            Some(read) => read.clone(),
            None if order.is_some() => next_write(&mut *requests, &session.context.kinds),
            None => requests.next_request(),
        };
        let sent = session.context.clock.now();
        used_keys.extend(request.keys());
        let is_aimed_read = aimed_read.is_some();
        let was_connected = session.client.is_some();
        let start = Instant::now();
        let outcome = session.invoke(&request, phase).await?;
        let is_write = session.context.kinds.kind(request.f, &request.value) == Kind::Write;
        let is_refused = is_write && matches!(outcome, Outcome::Fail(_));
        // An idle client notices only now that its node has restarted, and fails long before its
        // timeout. Clients name such errors in their own ways.
        let may_have_been_stale = was_connected
            && !is_refused
            && session.client.is_none()
            && start.elapsed() < session.context.deadline(&request) / 2;
        if outcome.ok().is_some() && (is_write || !has_writes) {
            traffic.count(session.node(), sent);
        }
        if is_write {
            control.aimed.note_write(&request, outcome.ok().is_some());
        }
        if let Some(order) = order {
            if may_have_been_stale && control.aimed.is_current(&order) {
                unfulfilled = Some(order);
            } else {
                control.aimed.complete(&order, outcome.ok().is_some());
            }
        }
        if is_aimed_read {
            continue;
        }
        requests.learn(&request, &outcome);
        for _ in 0..pace.missed() {
            requests.next_request();
        }
    }
}
