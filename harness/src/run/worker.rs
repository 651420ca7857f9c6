//! A worker, which performs a stream of operations as one logical process at a time.
//!
//! ```text
//!   process 3 ├─ ok ─┤ ├─ fail ─┤ ├─── info (its node is partitioned) ─ ─ ▸
//!   process 13                          ├─ ok ─┤ ├─ ok ─┤    the same worker continues
//! ```
//!
//! An operation that ends with `info` may still take effect later, so its process can never
//! continue. The worker then adds a fixed *stride* (10 above) to its process id.
//!
//! The worker takes both timestamps itself, immediately before the request and after the response.
//! It enforces the timeout regardless of what the target does, and sends each operation only once.
//! Reads of the entire data set grow with the history, so they have a separate timeout.

mod pace;
mod stream;

pub(crate) use pace::WorkerPace;
pub(super) use stream::{FinishedWorker, work};

use super::aimed::AimedOrders;
use super::cluster_view::node_at;
use super::doorbell::Doorbell;
use super::gate::Gate;
use super::shards::{Completion, Shards};
use super::traffic::Traffic;
use crate::custom::OperationKinds;
use crate::plan::Plan;
use crate::run::recorder::HistoryRecorder;
use crate::target::parts::Driver;
use crate::target::{Client, ClientError, Reply, RequestContext};
use crate::time::clock::RunClock;
use ordeal_checker::history::{Event, EventKind, Outcome, Process, Time};
use ordeal_nemesis::Node;
use ordeal_workloads::catalogue::is_declined_code;
use ordeal_workloads::internal::{DECLINED, is_on_lists};
use ordeal_workloads::workload::Workload;
use ordeal_workloads::{Kind, Request};
use serde_json::{Value, json};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// The state that all client sessions of a run share.
#[derive(Clone)]
pub(crate) struct WorkerContext {
    /// The system under test, which creates the clients.
    pub(crate) driver: Arc<dyn Driver>,
    /// The workload, and whether it is a mix.
    pub(crate) workload: (Arc<dyn Workload>, bool),
    pub(crate) kinds: OperationKinds,
    /// The client address of each node, starting with n1.
    pub(crate) nodes: Vec<SocketAddr>,
    pub(crate) clock: RunClock,
    pub(crate) recorder: HistoryRecorder,
    pub(crate) shards: Arc<Shards>,
    pub(crate) deadlines: Deadlines,
    /// The time on `clock` after which the run's limit leaves no time to wait for a response.
    pub(crate) requests_end: Option<Duration>,
    /// Cancelled when the requests in flight must be given up.
    pub(crate) abandon: CancellationToken,
    /// The increment from the id of a process with an indeterminate operation to the id of its
    /// successor.
    pub(crate) stride: u64,
    /// Whether episodes wait for writes. Otherwise any answer counts.
    pub(crate) has_writes: bool,
    /// Whether the checked guarantees apply per session. A process then stands for one connection,
    /// so a worker continues as a new process whenever its client is replaced.
    pub(crate) has_sessions: bool,
    /// Set once an operation has succeeded without its client naming the node that answered.
    pub(crate) has_unknown_responder: Arc<AtomicBool>,
}

/// Describes a request with the timeout `deadline` that got no response during `wait`.
fn timeout_message(wait: Duration, deadline: Duration) -> String {
    if wait < deadline {
        format!("--limit ended the request after {} ms", wait.as_millis())
    } else {
        format!("no response within {deadline:?}")
    }
}

impl WorkerContext {
    /// Returns `wait`, or less if the run's limit requires that.
    fn within_limit(&self, wait: Duration) -> Duration {
        let left = |end: Duration| end.saturating_sub(self.clock.elapsed());
        self.requests_end.map_or(wait, |end| wait.min(left(end)))
    }

    /// Returns true if clients named the answering node of every successful operation so far.
    pub(crate) fn knows_responders(&self) -> bool {
        !self.has_unknown_responder.load(Ordering::Relaxed)
    }

    /// Returns the timeout of `request`.
    fn deadline(&self, request: &Request) -> Duration {
        if self.kinds.is_full_read(request) {
            self.deadlines.full_read
        } else {
            self.deadlines.default
        }
    }

    /// Returns the zero-based index of the node with the address `responder`.
    fn node_index(&self, responder: IpAddr) -> Result<usize, ClientError> {
        let index = self.nodes.iter().position(|node| node.ip() == responder);
        index.ok_or_else(|| {
            ClientError::new(format!(
                "Client::answered_by returned {responder}, which is not a node of the cluster; \
                 return one of the addresses in NodeSpec::addresses, or None"
            ))
        })
    }
}

/// The time after its timeout for which the response to a removal, such as a dequeue, is still
/// accepted. Only that response names the removed element, and a busy machine can delay it.
const TAKEN_GRACE: Duration = Duration::from_secs(1);

/// The signals with which a run controls its workers. Clones share their state.
#[derive(Clone, Default)]
pub(super) struct WorkerControl {
    /// Closed while a scenario pauses the workload.
    pub(super) gate: Gate,
    /// The request rate and the workloads that the current episode asks for.
    pub(super) traffic: Traffic,
    /// The operations that a step wants sent to particular nodes.
    pub(super) aimed: AimedOrders,
    /// Cancelled when the warm-up ends.
    pub(super) main_begun: CancellationToken,
    /// Cancelled when the workers must stop invoking operations.
    pub(super) stop: CancellationToken,
}

impl WorkerControl {
    /// Creates the signals. Workers ring `doorbell` as they complete aimed operations.
    pub(super) fn new(doorbell: Doorbell) -> Self {
        WorkerControl {
            aimed: AimedOrders::new(doorbell),
            ..Self::default()
        }
    }
}

/// The timeouts of operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Deadlines {
    /// The timeout of every operation except a read of the entire data set.
    pub(crate) default: Duration,
    /// The timeout of a read whose result grows with the number of writes.
    pub(crate) full_read: Duration,
}

impl Deadlines {
    pub(super) fn of(plan: &Plan) -> Self {
        Deadlines {
            default: plan.clients.op_timeout.0,
            full_read: plan.clients.full_read_timeout.0,
        }
    }
}

/// A logical process that sends its operations to one node.
pub(crate) struct ClientSession {
    context: WorkerContext,
    process: Process,
    node: usize,
    /// The cached client, and the timeout for which it was created.
    client: Option<(Duration, Box<dyn Client>)>,
    /// False if the last operation went to another shard than the one that steps wait for.
    was_in_focus: bool,
    /// Whether the last operation failed because of its object's state, such as a held lock.
    was_declined: bool,
    /// The latency of the last operation that succeeded.
    pub(super) latency: Option<Duration>,
}

impl ClientSession {
    /// Creates a session for the node with the zero-based index `node`. It connects lazily.
    pub(crate) fn new(context: WorkerContext, process: Process, node: usize) -> Self {
        ClientSession {
            context,
            process,
            node,
            client: None,
            was_in_focus: true,
            was_declined: false,
            latency: None,
        }
    }

    /// Returns the node to which this session sends its operations.
    pub(super) fn node(&self) -> Node {
        node_at(self.node)
    }

    pub(super) fn process(&self) -> Process {
        self.process
    }

    /// Sets the timeout of all later requests, except for reads of the entire data set.
    pub(super) fn set_timeout(&mut self, timeout: Duration) {
        self.context.deadlines.default = timeout;
    }

    /// Creates the client before the first operation, because starting a client process takes time.
    ///
    /// # Errors
    /// If the client cannot be created.
    pub(super) async fn connect(&mut self) -> Result<(), ClientError> {
        let deadline = self.context.deadlines.default;
        let client = self.client(deadline).await?;
        self.client = Some((deadline, client));
        Ok(())
    }

    /// Takes the cached client if its timeout is `deadline`, and otherwise creates a new one.
    async fn client(&mut self, deadline: Duration) -> Result<Box<dyn Client>, ClientError> {
        match self.client.take() {
            Some((client_deadline, client)) if client_deadline == deadline => return Ok(client),
            Some(_) => self.end_session(),
            None => {}
        }
        let node = self.context.nodes[self.node];
        self.context.driver.client(node, deadline).await
    }

    /// Continues as a new process if processes are sessions. Call this after dropping the client.
    fn end_session(&mut self) {
        if self.context.has_sessions {
            self.process.0 += self.context.stride;
        }
    }

    /// Takes a client that is prepared for `request` in `phase`, and whose timeout is `deadline`.
    async fn client_for(
        &mut self,
        request: &Request,
        phase: RunPhase,
        deadline: Duration,
    ) -> Result<Box<dyn Client>, ClientError> {
        let mut client = self.client(deadline).await?;
        let is_custom = self.context.kinds.is_custom();
        let (workload, is_mix) = &self.context.workload;
        client.set_context(RequestContext {
            process: self.process.0,
            is_custom,
            is_final: phase == RunPhase::Final,
            is_pinned: false,
            is_on_lists: !is_custom && is_on_lists(&**workload, *is_mix, request),
        });
        Ok(client)
    }

    /// Performs `read` without recording it, and returns its result if it succeeds.
    ///
    /// # Errors
    /// If a client cannot be created.
    pub(super) async fn peek(
        &mut self,
        read: &Request,
        phase: RunPhase,
    ) -> Result<Option<Value>, ClientError> {
        self.peek_within(read, phase, Duration::MAX).await
    }

    /// Does the same as [`Self::peek`], but waits at most `longest` for the response.
    pub(super) async fn peek_within(
        &mut self,
        read: &Request,
        phase: RunPhase,
        longest: Duration,
    ) -> Result<Option<Value>, ClientError> {
        let deadline = self.context.deadline(read);
        let mut client = self.client_for(read, phase, deadline).await?;
        let wait = self.context.within_limit(deadline.min(longest));
        let reply = timeout(wait, client.invoke_request(read)).await;
        if let Ok(Outcome::Ok(result)) = reply.map(|reply| reply.outcome) {
            self.client = Some((deadline, client));
            return Ok(Some(result));
        }
        self.end_session();
        Ok(None)
    }

    /// Performs one operation, records it in the history, and returns its outcome.
    ///
    /// # Errors
    /// If a client cannot be created, in which case nothing is sent or recorded, or if it names a
    /// responder that is not a node.
    pub(crate) async fn invoke(
        &mut self,
        request: &Request,
        phase: RunPhase,
    ) -> Result<Outcome<Value>, ClientError> {
        let deadline = self.context.deadline(request);
        self.invoke_within(request, phase, deadline).await
    }

    /// Does the same as [`Self::invoke`], with the timeout `deadline`.
    async fn invoke_within(
        &mut self,
        request: &Request,
        phase: RunPhase,
        deadline: Duration,
    ) -> Result<Outcome<Value>, ClientError> {
        if let Some(error) = self.context.workload.0.error() {
            return Err(ClientError::new(error));
        }
        let clock = self.context.clock;
        let mut client = self.client_for(request, phase, deadline).await?;
        let sent = clock.now();
        self.record(request, sent, phase, self.node, None);
        let grace = if request.takes_one() {
            TAKEN_GRACE
        } else {
            Duration::ZERO
        };
        let wait = self.context.within_limit(deadline + grace);
        let response = timeout(wait, client.invoke_request(request));
        let reply = self.context.abandon.run_until_cancelled(response).await;
        let reply = reply.and_then(Result::ok);
        let completed_at = clock.now();
        // A client may follow a redirect, so another node than `self.node` may have responded.
        let responder_ip = reply.as_ref().and_then(|_| client.answered_by());
        let responder = responder_ip
            .map(|ip| self.context.node_index(ip))
            .transpose()?;
        let waited = Duration::from_nanos(completed_at.0 - sent.0);
        let timed_out = || Reply::info("TIMEOUT", timeout_message(waited, deadline));
        let is_read = self.context.kinds.kind(request.f, &request.value) == Kind::Read;
        let reply = reply.unwrap_or_else(timed_out).harmless_if(is_read);
        self.record(
            request,
            completed_at,
            phase,
            responder.unwrap_or(self.node),
            Some(&reply),
        );

        // A write that changed nothing does not show whether its shard accepts writes.
        let kinds = &self.context.kinds;
        self.was_declined =
            matches!(reply.outcome, Outcome::Fail(_)) && is_declined_code(&reply.code);
        let is_write = match reply.outcome.ok() {
            Some(result) => kinds.has_changed(request.f, &request.value, result),
            None => !is_read && !self.was_declined,
        };
        self.was_in_focus = self.context.shards.note_operation(&Completion {
            request,
            shard: client.answering_shard(),
            node: node_at(responder.unwrap_or(self.node)),
            sent,
            ended: completed_at,
            is_write,
            is_ok: reply.outcome.ok().is_some(),
        });

        if responder.is_none() && reply.outcome.ok().is_some() {
            let flag = &self.context.has_unknown_responder;
            flag.store(true, Ordering::Relaxed);
        }
        if reply.outcome.ok().is_some() {
            self.latency = Some(waited);
        }
        self.continue_after(&reply, client, deadline);
        Ok(reply.outcome)
    }

    /// Keeps `client`, whose timeout is `deadline`, unless its `reply` ends the session.
    fn continue_after(&mut self, reply: &Reply, client: Box<dyn Client>, deadline: Duration) {
        match &reply.outcome {
            Outcome::Ok(_) => self.client = Some((deadline, client)),
            // The node has responded by declining, so the session can keep its connection.
            Outcome::Fail(_) if self.context.has_sessions && reply.code == DECLINED => {
                self.client = Some((deadline, client));
            }
            // Drop the client after a failure, because a response may still be in flight.
            Outcome::Fail(_) => self.end_session(),
            // The operation may still take effect, so the worker continues as a new process.
            Outcome::Info(_) => self.process.0 += self.context.stride,
        }
    }

    /// Records the completion of `request`, or its invocation if there is no `reply`.
    fn record(
        &self,
        request: &Request,
        time: Time,
        phase: RunPhase,
        node: usize,
        reply: Option<&Reply>,
    ) {
        let (kind, value) = match reply.map(|reply| &reply.outcome) {
            None => (EventKind::Invoke, request.value.clone()),
            Some(Outcome::Ok(result)) => (EventKind::Ok, result.clone()),
            Some(Outcome::Fail(_)) => (EventKind::Fail, Value::Null),
            Some(Outcome::Info(_)) => {
                let taken = reply.and_then(|reply| reply.taken.clone());
                (EventKind::Info, taken.unwrap_or_default())
            }
        };
        self.context.recorder.record(Event {
            index: 0,
            process: self.process,
            kind,
            f: request.f.to_owned(),
            key: request.key.map(|key| json!(key)),
            value,
            time,
            node: Some(format!("n{}", node + 1)),
            term: reply.and_then(|reply| reply.term),
            log_index: reply.and_then(|reply| reply.log_index),
            error: reply.and_then(Reply::error),
            phase: phase.label(),
        });
    }
}

/// The phase of a run in which an operation is invoked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RunPhase {
    /// Before the first fault.
    WarmUp,
    /// While faults are injected and healed.
    Main,
    /// After the last heal, until every node has served.
    Recovery,
    /// The final reads.
    Final,
}

impl RunPhase {
    /// Returns the `phase` field of history events, which is absent in the main phase.
    pub(crate) fn label(self) -> Option<String> {
        let label = match self {
            RunPhase::Main => return None,
            RunPhase::WarmUp => "warm-up",
            RunPhase::Recovery => "recovery",
            RunPhase::Final => "final",
        };
        Some(label.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::recorder::record_history;
    use crate::store::RunDirectory;
    use crate::target::{BoxFuture, NodeProgram, NodeSpec, Probe};
    use crate::target::{Target, parts::Parts};
    use std::net::Ipv4Addr;

    /// A target whose clients respond to every request with their own timeout, in milliseconds.
    /// They take twice that time for a removal.
    struct Timekeeper;

    struct DeadlineClient(Duration);

    impl Client for DeadlineClient {
        fn invoke_request<'a>(&'a mut self, request: &'a Request) -> BoxFuture<'a, Reply> {
            let ms = u64::try_from(self.0.as_millis()).unwrap();
            Box::pin(async move {
                if request.takes_one() {
                    tokio::time::sleep(2 * self.0).await;
                }
                Reply::ok(ms)
            })
        }
    }

    impl Target for Timekeeper {
        fn name(&self) -> &str {
            "timekeeper"
        }

        fn summary(&self) -> &str {
            "responds with the client's timeout"
        }

        fn defects(&self) -> Vec<(&'static str, &'static str)> {
            Vec::new()
        }

        fn command(&self, _: &NodeSpec<'_>) -> NodeProgram {
            unreachable!("the test starts no nodes")
        }

        fn client_address(&self, node: Ipv4Addr) -> SocketAddr {
            (node, 1).into()
        }

        fn connect(
            &self,
            _: SocketAddr,
            deadline: Duration,
        ) -> BoxFuture<'_, Result<Box<dyn Client>, ClientError>> {
            let client: Box<dyn Client> = Box::new(DeadlineClient(deadline));
            Box::pin(async { Ok(client) })
        }

        fn probe(&self, _: SocketAddr, _: Duration) -> Result<Box<dyn Probe>, ClientError> {
            unreachable!("the test polls no status")
        }
    }

    #[tokio::test]
    async fn full_reads_and_removals_get_more_time() {
        let results = tempfile::tempdir().unwrap();
        let directory = RunDirectory::create(results.path(), "x").unwrap();
        let recorder = record_history(&directory).unwrap().recorder();
        let recorder = HistoryRecorder::new(recorder, OperationKinds::default());
        let context = WorkerContext {
            abandon: CancellationToken::new(),
            shards: Arc::default(),
            kinds: OperationKinds::default(),
            driver: Parts::from(Arc::new(Timekeeper) as Arc<dyn Target>).driver,
            workload: (
                ordeal_workloads::WorkloadName::REGISTER.build(1).into(),
                false,
            ),
            nodes: vec![(Ipv4Addr::LOCALHOST, 1).into()],
            clock: RunClock::start(),
            recorder,
            requests_end: None,
            deadlines: Deadlines {
                default: Duration::from_millis(50),
                full_read: Duration::from_secs(600),
            },
            has_writes: true,
            has_sessions: false,
            stride: 1,
            has_unknown_responder: Arc::default(),
        };
        let mut session = ClientSession::new(context, Process(0), 0);
        let add = Request::keyless("add", 5);
        let read = Request::keyless("read-set", Value::Null);
        let dequeue = Request::keyless("dequeue", Value::Null);
        for (request, ms) in [(&add, 50), (&read, 600_000), (&add, 50), (&dequeue, 50)] {
            let outcome = session.invoke(request, RunPhase::Main).await.unwrap();
            assert_eq!(outcome, Outcome::Ok(json!(ms)), "{request}");
        }
        assert!(!session.context.knows_responders());
    }
}
