//! The loop of a worker, the task that sends the workload's requests to one node.
//!
//! A worker sends its *own* requests at its planned rate. In between, it fulfills [`Order`]s:
//! operations that a scenario's step has *aimed* at the worker's node. If the target has shards,
//! the worker also *steers* most requests to the shard that the steps are waiting for.

use super::{ClientSession, RunPhase, WorkerControl, WorkerPace};
use crate::custom::OperationKinds;
use crate::run::aimed::{Order, OrderOutcome};
use crate::target::ClientError;
use ordeal_checker::history::{Outcome, Reason};
use ordeal_workloads::workload::Generator;
use ordeal_workloads::{Key, Kind, Request, WorkloadName};
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Instant;

/// The divisor of the timeout for a brief order. A step uses those to flood a node with writes,
/// each of which the worker abandons quickly.
const BRIEF_PER_TIMEOUT: u32 = 20;
/// One in this many requests goes to any shard and any workload of a mix. The shards share their
/// nodes, so all need traffic, and every workload should meet every kind of round.
const UNSTEERED_PERIOD: u32 = 4;
/// The most requests that a worker passes over in search of one for the right shard.
const PASSED_MAX: usize = 50;
/// The most writes that a worker sends for one order, while they change nothing.
const WRITES_MAX: usize = 10;
/// The workloads whose objects a `read` step can read one at a time.
const READABLE_WORKLOADS: [&str; 4] = ["register", "counter", "append", "txn"];

/// The results of a worker that the final phase needs.
pub(in crate::run) struct FinishedWorker {
    pub(in crate::run) used_keys: BTreeSet<Key>,
    /// The requests to send, in order, after the cluster has recovered, such as lock releases.
    pub(in crate::run) cleanup: Vec<Request>,
}

/// Skips the requests before the next plain write. A step does not wait for every response, so it
/// must not depend on a write that may change nothing, such as a `cas`. A workload may have no
/// writes, so after many requests any will do.
fn next_write(requests: &mut dyn Generator, kinds: &OperationKinds) -> Request {
    const SKIPPED_MAX: usize = 50;
    let mut next = std::iter::repeat_with(|| requests.next_request()).take(SKIPPED_MAX);
    let write = next.find(|request| kinds.is_plain_write(request));
    write.unwrap_or_else(|| requests.next_request())
}

/// Performs operations until `control.stop` is cancelled.
///
/// # Errors
/// If a client cannot be created.
pub(in crate::run) async fn work(
    session: ClientSession,
    requests: Box<dyn Generator>,
    pace: WorkerPace,
    control: WorkerControl,
) -> Result<FinishedWorker, ClientError> {
    let node = session.node();
    let can_write = !pace.is_reader();
    let mut stream = Stream {
        session,
        requests,
        pace,
        control: &control,
        used_keys: BTreeSet::new(),
        own_turns: 0,
    };
    loop {
        let own_turn = async {
            stream.pace.turn(&control.traffic).await;
            control.gate.pass().await;
        };
        tokio::select! {
            biased;
            () = control.stop.cancelled() => break,
            order = control.aimed.take(node, can_write) => stream.fulfill(&order).await?,
            () = own_turn => {
                stream.perform(None).await?;
            }
        }
    }
    Ok(FinishedWorker {
        used_keys: stream.used_keys,
        cleanup: stream.requests.final_requests(),
    })
}

/// The state of a worker between its operations.
struct Stream<'a> {
    session: ClientSession,
    requests: Box<dyn Generator>,
    pace: WorkerPace,
    control: &'a WorkerControl,
    used_keys: BTreeSet<Key>,
    /// The number of the worker's own requests so far.
    own_turns: u32,
}

/// The result of an operation, for the step that aimed it.
#[derive(PartialEq, Eq)]
enum Attempt {
    /// A read has succeeded, or a write has changed the data.
    Succeeded,
    /// It was sent as a write and answered, but may have changed nothing.
    ChangedNothing,
    Failed,
    /// It failed early on an old connection, so it may never have reached the node.
    ///
    /// The node's restarts do not reveal this: a client may pool its connections, or follow a
    /// redirect to another node. Neither does the error, which each client names in its own way.
    MetBrokenConnection,
}

impl Stream<'_> {
    /// Performs the operation of `order`. Sends a second one if the first may not have arrived, and
    /// further writes while they change nothing.
    async fn fulfill(&mut self, order: &Order) -> Result<(), ClientError> {
        let WorkerControl { aimed, stop, .. } = self.control;
        let mut attempt = self.perform(Some(order)).await?;
        let is_awaited = || aimed.is_current(order) && !stop.is_cancelled();
        if attempt == Attempt::MetBrokenConnection && is_awaited() {
            attempt = self.perform(Some(order)).await?;
        }

        // Some workloads have only writes that the state may forbid, such as taking a lock.
        for _ in 1..WRITES_MAX {
            if attempt != Attempt::ChangedNothing || !is_awaited() {
                break;
            }
            attempt = self.perform(Some(order)).await?;
        }

        let outcome = match attempt {
            Attempt::Succeeded => OrderOutcome::Succeeded,
            Attempt::ChangedNothing => OrderOutcome::ChangedNothing,
            Attempt::Failed | Attempt::MetBrokenConnection => OrderOutcome::Failed,
        };
        aimed.complete(order, outcome);
        Ok(())
    }

    /// Performs the operation of `order`, or else the worker's next own one.
    async fn perform(&mut self, order: Option<&Order>) -> Result<Attempt, ClientError> {
        let workloads = self.workloads_for(order);
        self.requests.focus(&workloads);
        let request = match order.map(|order| &order.read) {
            // An ordered read does not come from the generator, which thus learns nothing of it.
            Some(Some(read)) => return Ok(self.send(read, order).await?.0),
            // An order without a read asks for a write.
            Some(None) => self.steered(next_write),
            None if self.own_turns.is_multiple_of(UNSTEERED_PERIOD) => self.requests.next_request(),
            None => self.steered(|requests, _| requests.next_request()),
        };
        self.own_turns = self.own_turns.wrapping_add(order.is_none().into());

        let (attempt, outcome) = self.send(&request, order).await?;
        self.requests.learn(&request, &outcome);

        // A reader discards the requests that fell due while it waited for this response.
        for _ in 0..self.pace.missed() {
            self.requests.next_request();
        }
        Ok(attempt)
    }

    /// Returns the workloads of a mix to which the next request is limited, or none for all.
    fn workloads_for(&self, order: Option<&Order>) -> Vec<WorkloadName> {
        if order.is_none() && self.own_turns.is_multiple_of(UNSTEERED_PERIOD) {
            return Vec::new();
        }

        let of_episode = self.control.traffic.workloads();
        let is_write_step = order.is_some_and(|order| order.read.is_none() && !order.is_brief);
        if !of_episode.is_empty() || !is_write_step {
            return of_episode;
        }

        // A following `read` step could not see a write to a set or a queue.
        let names = READABLE_WORKLOADS.iter();
        names.filter_map(|name| name.parse().ok()).collect()
    }

    /// Calls `draw` until it returns a request that may go to a shard that steps wait for. The
    /// skipped requests are reported to the generator as failed, so that it assumes no effect.
    fn steered(&mut self, draw: fn(&mut dyn Generator, &OperationKinds) -> Request) -> Request {
        let context = &self.session.context;
        for _ in 0..PASSED_MAX {
            let request = draw(&mut *self.requests, &context.kinds);
            if !context.shards.is_elsewhere(&request) {
                return request;
            }
            self.requests
                .learn(&request, &Outcome::Fail(Reason("not sent".to_owned())));
        }
        draw(&mut *self.requests, &context.kinds)
    }

    /// Sends `request`, for `order` if there is one, and counts its outcome for the steps that wait
    /// for traffic.
    async fn send(
        &mut self,
        request: &Request,
        order: Option<&Order>,
    ) -> Result<(Attempt, Outcome<Value>), ClientError> {
        let session = &mut self.session;
        let mut deadline = session.context.deadline(request);
        // Never abandon a removal such as a dequeue: the element that it takes would count as lost.
        if order.is_some_and(|order| order.is_brief) && !request.takes_one() {
            deadline /= BRIEF_PER_TIMEOUT;
        }

        let phase = if self.control.main_begun.is_cancelled() {
            RunPhase::Main
        } else {
            RunPhase::WarmUp
        };
        self.used_keys.extend(request.keys());
        // Note the keys before sending, so that a step can read them even while the write is
        // pending.
        let is_write = session.context.kinds.kind(request.f, &request.value) == Kind::Write;
        if is_write {
            self.control.aimed.note_write(request);
        }

        let was_connected = session.client.is_some();
        let sent = session.context.clock.now();
        let start = Instant::now();
        let outcome = session.invoke_within(request, phase, deadline).await?;

        // A node can answer a write that changes nothing from its own state, like a read. That
        // neither shows that the cluster accepts writes, nor gives a later read anything to find.
        let kinds = &session.context.kinds;
        let result = outcome.ok();
        let has_changed = result.is_some_and(|it| kinds.has_changed(request.f, &request.value, it));
        let is_service = has_changed || (result.is_some() && !session.context.has_writes);
        if is_service && session.was_in_focus {
            self.control.traffic.count(session.node(), sent);
        }
        if has_changed {
            self.control.aimed.note_change(request);
        }

        // A failure long before the timeout, on a connection that was already open, suggests that
        // the connection was dead and the request never arrived.
        let has_disconnected = was_connected && session.client.is_none();
        let is_early = start.elapsed() < deadline / 2;
        let needs_change = order.is_some_and(|order| order.read.is_none());
        let attempt = match outcome {
            Outcome::Ok(_) if needs_change && !has_changed => Attempt::ChangedNothing,
            Outcome::Ok(_) => Attempt::Succeeded,
            Outcome::Fail(_) if needs_change && session.was_declined => Attempt::ChangedNothing,
            Outcome::Fail(_) if is_write => Attempt::Failed,
            _ if has_disconnected && is_early => Attempt::MetBrokenConnection,
            _ => Attempt::Failed,
        };
        Ok((attempt, outcome))
    }
}
