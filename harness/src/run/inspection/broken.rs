//! Tests the outcome that a client reports when its connection breaks during a write.
//!
//! ```text
//!   request lost    client ──request──▶ ✗ relay       node   no effect: must not be `ok`
//!   response lost   client ──request──▶ relay ──request──▶ node
//!                                     ✗ relay ◀─response──   took effect: must not be `fail`
//! ```
//!
//! The *relay* is a TCP proxy between the client and the nodes. A request or a response may consist
//! of several parts (socket reads) and may follow a handshake, so the test drops each part in turn.
//! It reads the effect of the write at the moment of the break, before the client can retry.
//!
//! The `test_` methods return a nested result. The outer error means that the test could not run,
//! and the inner result is the test's own: a summary if it passed, or the client's mistake.

use super::attempt::{Attempt, DisruptedWrite};
use super::relay::{
    BrokenConnection, Direction, Disruption, Relay, listeners, listening_addresses,
};
use super::requests::{WORKERS, context_of, invoke_within, pinned};
use super::result::{InspectionResult, Report};
use crate::run::namespace::spawn_inside;
use crate::target::{ClientError, RequestContext, Target};
use ordeal_checker::history::Outcome;
use ordeal_checker::render::counted;
use ordeal_nemesis::network::{Namespace, Network};
use ordeal_workloads::internal::DECLINED;
use ordeal_workloads::mix::RequestSettings;
use ordeal_workloads::workload::Workload;
use ordeal_workloads::{ObservableWrite, Request};
use serde_json::Value;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

/// The client timeouts to try while a response is withheld. A longer one is used if the client had
/// not even sent its request in time, as can happen on a busy machine.
/// The timeout of the run is tried last.
const SHORT_TIMEOUTS: [Duration; 2] = [Duration::from_millis(300), Duration::from_secs(1)];
/// An upper bound on the number of parts in the request or the response of one operation.
const PARTS_MAX: usize = 32;
/// The pause before another write, if one has failed before its disruption.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The node to which the test sends its requests, and the settings of those requests.
#[derive(Clone, Copy)]
pub(super) struct Recipient {
    pub(super) node: SocketAddr,
    pub(super) has_cas: bool,
    pub(super) settings: RequestSettings,
    pub(super) timeout: Duration,
    /// The time after a write from which the node's reads are expected to reflect it.
    pub(super) read_delay: Duration,
}

/// Breaks the connections of clients of `recipient`, and passes the results to `report`.
///
/// # Errors
/// If a client or the relay cannot be created.
pub(super) async fn inspect(
    target: Arc<dyn Target>,
    recipient: Recipient,
    network: &dyn Network,
    report: Report<'_>,
) -> Result<(), ClientError> {
    let client_namespace = Namespace::with_all_addresses()?;
    let nodes = listening_addresses(network)?;
    let (sender, mut results) = mpsc::unbounded_channel();

    let operations = DisruptedOperation::all(&*target, recipient.has_cas, recipient.settings);
    let clients = DisruptedClients {
        target,
        node: recipient.node,
        timeout: recipient.timeout,
        read_delay: recipient.read_delay,
        outside: Handle::current(),
        writes: 0,
        context: RequestContext::default(),
    };

    let namespace = client_namespace.clone();
    let work = async move || {
        clients
            .test_all(&operations, &namespace, nodes, &sender)
            .await
    };
    let clients = spawn_inside(&client_namespace, "clients", work)?;

    while let Some(result) = results.recv().await {
        report(result);
    }
    clients.join().unwrap_or_else(|_| {
        let error = "the thread that breaks connections panicked";
        Err(ClientError::new(error))
    })
}

/// A kind of write to test.
struct DisruptedOperation {
    name: String,
    load: Arc<dyn Workload>,
    /// The index of the write in its workload's `observable_writes`.
    index: usize,
    context: RequestContext,
}

impl DisruptedOperation {
    /// Returns each distinct kind of write in the workloads that `target` supports.
    fn all(target: &dyn Target, has_cas: bool, settings: RequestSettings) -> Vec<Self> {
        let mut names = BTreeSet::new();
        let mut all = Vec::new();
        for workload in target.serves() {
            let load: Arc<dyn Workload> = workload.build_with(WORKERS, settings).into();
            for (index, write) in load.observable_writes(0).into_iter().enumerate() {
                let name = write.request.operation();
                let is_served = has_cas || write.request.f != "cas";
                if is_served && names.insert(name.clone()) {
                    // After each broken connection, a built-in client would try another node, which
                    // may refuse the write or lag behind.
                    let context = pinned(context_of(&*load, &write.request));
                    let load = load.clone();
                    all.push(DisruptedOperation {
                        name,
                        load,
                        index,
                        context,
                    });
                }
            }
        }
        all
    }
}

/// Runs clients in a namespace from which the nodes are reachable only through the relay.
struct DisruptedClients {
    target: Arc<dyn Target>,
    node: SocketAddr,
    timeout: Duration,
    read_delay: Duration,
    /// A runtime outside that namespace, from which the nodes are reachable directly.
    outside: Handle,
    /// The number of writes so far. It gives each write its own keys and values.
    writes: u64,
    /// The context of the latest write, and of the reads that observe it.
    context: RequestContext,
}

impl DisruptedClients {
    async fn test_all(
        mut self,
        operations: &[DisruptedOperation],
        namespace: &Namespace,
        nodes: BTreeSet<SocketAddr>,
        report: &mpsc::UnboundedSender<InspectionResult>,
    ) -> Result<(), ClientError> {
        let send = |name: String, result| {
            // The receiver lives until this function returns.
            let _ = report.send(InspectionResult::of(name, result));
        };
        send(
            "connection refused".into(),
            self.test_refused(operations).await?,
        );

        let listeners = listeners(namespace, nodes)?;
        let relay = self.outside.spawn(async { Relay::start(listeners) });
        let relay = relay.await.expect("adopting sockets does not panic")?;
        for operation in operations {
            for (name, direction) in [
                ("request lost", Direction::Request),
                ("response lost", Direction::Response),
            ] {
                let result = self.test_loss(&relay, operation, direction).await?;
                send(format!("{name}: {}", operation.name), result);
            }
        }
        Ok(())
    }

    /// Tests the outcome of each write when no node accepts connections.
    async fn test_refused(
        &mut self,
        operations: &[DisruptedOperation],
    ) -> Result<Result<String, String>, ClientError> {
        let mut summary = "fail, because nothing was sent".to_owned();
        for operation in operations {
            let mut client = self.target.connect(self.node, self.timeout).await?;
            client.set_context(operation.context);
            let write = self.next_write(operation);
            let before = self.undisturbed(&write.before).await?;
            let reply = invoke_within(&mut *client, &write.request, self.timeout).await;
            let disrupted = DisruptedWrite {
                has_happened: self.has_happened(&write, before).await?,
                // The client may have received a response by another route than the relay.
                connection: BrokenConnection {
                    has_responded: true,
                    is_retried: false,
                },
                write,
                reply,
            };
            if let Some(contradiction) = disrupted.contradiction() {
                return Ok(Err(contradiction.to_string()));
            }

            match disrupted.reply.outcome {
                Outcome::Fail(_) if disrupted.reply.code == DECLINED => {
                    return Ok(Err(format!(
                        "{} was reported as declined, but no node was reachable; set `declined` \
                         only if a node refused the operation",
                        operation.name
                    )));
                }
                Outcome::Fail(_) => {}
                Outcome::Info(error) => {
                    summary = format!(
                        "info ({}) for {}; `fail` is more precise if no connection was established",
                        error.0, operation.name
                    );
                }
                Outcome::Ok(_) => {
                    "ok; the client reaches the cluster without TCP".clone_into(&mut summary);
                }
            }
        }
        Ok(Ok(summary))
    }

    /// Tests `operation` by breaking its connection at each part sent in `direction`.
    async fn test_loss(
        &mut self,
        relay: &Relay,
        operation: &DisruptedOperation,
        direction: Direction,
    ) -> Result<Result<String, String>, ClientError> {
        let mut broken_points = 0;
        for forwarded_parts in 0..PARTS_MAX {
            let cut = Disruption::Cut(direction, forwarded_parts);
            let disrupted = match self.send_when_ready(relay, operation, cut).await? {
                Attempt::Disrupted(disrupted) => disrupted,
                Attempt::Failed(error) if broken_points == 0 => {
                    return Ok(Ok(format!(
                        "skipped; fails on an intact connection: {error}"
                    )));
                }
                Attempt::Completed | Attempt::Failed(_) => break,
            };
            if let Some(contradiction) = disrupted.contradiction() {
                return Ok(Err(contradiction.to_string()));
            }
            broken_points += 1;
        }

        let times = match broken_points {
            0 => {
                let reason = "skipped; the client reaches the nodes without TCP";
                return Ok(Ok(reason.to_owned()));
            }
            _ => counted(broken_points, "point"),
        };
        if direction == Direction::Request {
            let summary = format!("no false `ok`; connection broken at {times}");
            return Ok(Ok(summary));
        }

        // Withhold the last part but keep the connection open, so that the client must time out.
        let hold = Disruption::Hold(broken_points - 1);
        for timeout in SHORT_TIMEOUTS.into_iter().chain([self.timeout]) {
            let held = self.send_disrupted(relay, operation, timeout, hold);
            let Attempt::Disrupted(disrupted) = held.await? else {
                continue;
            };
            return Ok(match disrupted.contradiction() {
                Some(contradiction) => Err(contradiction.to_string()),
                None => Ok(format!(
                    "no false `fail`; connection broken at {times}, and response withheld"
                )),
            });
        }
        let summary = format!("no false `fail`; connection broken at {times}");
        Ok(Ok(summary))
    }

    /// Sends writes until one is disrupted or completes, or time is up. After the previous broken
    /// connection, a client may back off and fail its requests without sending them.
    async fn send_when_ready(
        &mut self,
        relay: &Relay,
        operation: &DisruptedOperation,
        disruption: Disruption,
    ) -> Result<Attempt, ClientError> {
        let deadline = Instant::now() + self.timeout;
        loop {
            let attempt = self.send_disrupted(relay, operation, self.timeout, disruption);
            match attempt.await? {
                Attempt::Failed(_) if Instant::now() < deadline => sleep(RETRY_PAUSE).await,
                attempt => return Ok(attempt),
            }
        }
    }

    /// Sends one write while the relay applies `disruption`.
    async fn send_disrupted(
        &mut self,
        relay: &Relay,
        operation: &DisruptedOperation,
        within: Duration,
        disruption: Disruption,
    ) -> Result<Attempt, ClientError> {
        let mut client = self.target.connect(self.node, within).await?;
        client.set_context(operation.context);

        // If the client keeps its connection, a first request completes any handshake.
        invoke_within(&mut *client, &self.next_write(operation).request, within).await;
        let write = self.next_write(operation);
        let request = write.request.clone();
        let before = self.undisturbed(&write.before).await?;

        // Observe the effect of the write while the relay holds back any retry.
        relay.disrupt(disruption);
        let mut reply = pin!(invoke_within(&mut *client, &request, within));
        let early_reply = tokio::select! {
            reply = &mut reply => Some(reply),
            () = relay.triggered() => None,
        };
        let mut has_happened = self.has_happened(&write, before.clone()).await?;

        let is_pending = early_reply.is_none();
        relay.resume();
        let reply = match early_reply {
            Some(reply) => reply,
            None => reply.await,
        };
        let Some(connection) = relay.reset() else {
            return Ok(Attempt::undisrupted(reply));
        };

        let looks_like_false_ok =
            matches!(reply.outcome, Outcome::Ok(_)) && has_happened == Some(false);
        // The relay may have broken only a background connection of the client while the write was
        // in flight. So read again, and draw no conclusion unless the write is still absent.
        if is_pending
            && looks_like_false_ok
            && !connection.is_retried
            && self.has_happened(&write, before).await? != Some(false)
        {
            has_happened = None;
        }

        Ok(Attempt::Disrupted(Box::new(DisruptedWrite {
            write,
            has_happened,
            connection,
            reply,
        })))
    }

    /// Returns a new write of this kind, with unique keys and values.
    fn next_write(&mut self, operation: &DisruptedOperation) -> ObservableWrite {
        self.writes += 1;
        self.context = operation.context;
        let mut writes = operation.load.observable_writes(self.writes);
        writes.swap_remove(operation.index)
    }

    /// Determines whether `write` took effect, by comparing the state `before` with the current
    /// state.
    async fn has_happened(
        &self,
        write: &ObservableWrite,
        before: Option<Vec<Value>>,
    ) -> Result<Option<bool>, ClientError> {
        sleep(self.read_delay).await;
        let after = self.undisturbed(std::slice::from_ref(&write.after)).await?;
        let states = before.zip(after);
        Ok(states.and_then(|(before, after)| write.has_happened(&before, &after[0])))
    }

    /// Returns the results of `requests` over a direct connection, or `None` if one does not
    /// succeed.
    async fn undisturbed(&self, requests: &[Request]) -> Result<Option<Vec<Value>>, ClientError> {
        let target = self.target.clone();
        let (node, timeout) = (self.node, self.timeout);
        let requests = requests.to_vec();
        let context = self.context;
        let task = self.outside.spawn(async move {
            let mut client = target.connect(node, timeout).await?;
            client.set_context(context);
            let mut results = Vec::new();
            for request in &requests {
                match invoke_within(&mut *client, request, timeout).await.outcome {
                    Outcome::Ok(result) => results.push(result),
                    Outcome::Fail(_) | Outcome::Info(_) => return Ok(None),
                }
            }
            Ok::<_, ClientError>(Some(results))
        });
        task.await.map_err(ClientError::new)?
    }
}
