//! Polls a node of a target that has a built-in client.
//!
//! If followers refuse writes and no status request names the leader, the probe finds out by
//! writing: the node leads if it acknowledges a write to a key that no workload uses.

use super::operation::fits;
use super::routing::Observation;
use super::service::{Arguments, Service, is_success};
use super::table::Transport;
use super::wire::Connection;
use crate::target::parts::{Status, StatusProbe};
use crate::target::{BoxFuture, NodeReport};
use ordeal_nemesis::network::Namespace;
use ordeal_workloads::internal::PROBE_KEY;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

/// The key of the writes that find the leader. It follows the one that the run's probes use.
const LEADER_KEY: u64 = PROBE_KEY.0 + 1_000_000;
/// The shortest time between two such writes to one node.
const WRITE_INTERVAL: Duration = Duration::from_millis(150);
/// Their timeout. It exceeds that of a poll, because a write needs a round of replication.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// The probe of one node.
pub(crate) struct BuiltInProbe {
    service: Arc<Service>,
    /// The zero-based index of the node.
    node: usize,
    timeout: Duration,
    connection: Connection,
    /// The node's namespace, unless the cluster is external.
    namespace: Option<Namespace>,
    /// The most recent write, which continues between polls, and the time at which it began.
    write: Option<(Instant, AbortOnDropHandle<()>)>,
    /// The reason why the latest status request failed.
    failure: Option<String>,
}

impl BuiltInProbe {
    /// Returns a probe of the node at `address`, whose polls take at most `timeout`.
    pub(crate) fn new(service: Arc<Service>, address: SocketAddr, timeout: Duration) -> Self {
        let node = service.index_of(address);
        BuiltInProbe {
            connection: service.connect(node),
            service,
            node,
            timeout,
            namespace: None,
            write: None,
            failure: None,
        }
    }

    async fn report(&mut self) -> Option<NodeReport> {
        let service = self.service.clone();
        let requests = service.requests();
        let report = self.ask().await;

        let is_inferred = requests.writes_need_leader()
            && !requests.status_names_leader()
            && !service.settings.has_fixed_leader;
        let Some(mut report) = report else {
            // A write that is still waiting would only delay the next one, after a restart.
            self.write = None;
            return None;
        };

        if requests.status_names_leader() {
            let observation = if report.leads {
                Observation::ClaimedLeadership
            } else {
                Observation::RefusedWrite
            };
            service.routing.lock().observe(self.node, observation);
        } else if is_inferred {
            self.write_if_in_doubt();
            report.leads = service.routing.lock().leads(self.node);
        } else {
            return Some(report);
        }
        report.role = if report.leads { "leader" } else { "follower" }.to_owned();
        Some(report)
    }

    /// Sends the status request, or only tests the port if there is none. Returns `None` if the
    /// node does not serve.
    async fn ask(&mut self) -> Option<NodeReport> {
        let service = self.service.clone();
        let up = NodeReport {
            role: "up".to_owned(),
            ..NodeReport::default()
        };
        let Some(status) = &service.requests().status else {
            let is_listening = self.is_listening().await?;
            if !is_listening {
                // The process is gone, and its successor will not lead at first.
                let mut routing = service.routing.lock();
                routing.observe(self.node, Observation::RefusedWrite);
            }
            return is_listening.then_some(up);
        };

        let route = (self.node, &mut self.connection);
        let arguments = Arguments::default();
        let sent = service.send(route, status, &arguments, self.timeout);
        let result = sent.await;
        self.failure = result.as_ref().err().map(ToString::to_string);
        let response = result.ok()?;

        let leads = fits(status.is_leader.as_ref(), &response);
        if !leads && !is_success(status, &response) {
            self.failure = Some(format!("the response was {response}"));
            return None;
        }
        let term = status.term.as_ref().and_then(|at| at.select(&response));
        Some(NodeReport {
            leads,
            term: term.and_then(|term| term.parse().ok()).unwrap_or(0),
            ..up
        })
    }

    /// Returns whether the node accepts connections, unless that stays unclear.
    async fn is_listening(&mut self) -> Option<bool> {
        let address = self.service.settings.addresses[self.node];
        // A hand-written server for lines may not survive a connection without a request.
        if let (Transport::Line, Some(namespace)) = (self.service.api.transport, &self.namespace) {
            let listening = namespace.listening_addresses().ok()?;
            return Some(listening.iter().any(|it| it.port() == address.port()));
        }
        let connected = timeout(self.timeout, TcpStream::connect(address)).await;
        Some(connected.ok()?.is_ok())
    }

    /// Starts a write whose outcome shows whether the node leads, unless that is known.
    fn write_if_in_doubt(&mut self) {
        let is_too_soon = self
            .write
            .as_ref()
            .is_some_and(|(began, write)| !write.is_finished() || began.elapsed() < WRITE_INTERVAL);
        if is_too_soon || !self.service.routing.lock().is_in_doubt(self.node) {
            return;
        }

        let service = self.service.clone();
        let node = self.node;
        let write = tokio::spawn(async move {
            let write = &service.requests().write;
            let arguments = Arguments {
                key: LEADER_KEY.to_string(),
                value: "1".to_owned(),
                ..Arguments::default()
            };
            let route = (node, &mut service.connect(node));
            let result = service.send(route, write, &arguments, WRITE_TIMEOUT).await;

            let response = result.as_ref().ok();
            let is_served = response.is_some_and(|response| fits(write.ok.as_ref(), response));
            service.observe_write(node, &result, is_served);
        });
        self.write = Some((Instant::now(), AbortOnDropHandle::new(write)));
    }
}

impl StatusProbe for BuiltInProbe {
    fn poll(&mut self) -> BoxFuture<'_, Result<Option<Status>, String>> {
        Box::pin(async move { Ok(self.report().await.map(Status::from)) })
    }

    fn failure(&self) -> Option<String> {
        self.failure.clone()
    }

    fn set_namespace(&mut self, namespace: Namespace) {
        self.namespace = Some(namespace);
    }

    fn promote_primary(&mut self) -> BoxFuture<'_, Result<u64, String>> {
        Box::pin(async { Err("promoting a node needs a client program".to_owned()) })
    }
}
