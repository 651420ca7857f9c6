//! The driver of a Maelstrom target. Its clients send their requests through the *hub*, which is
//! the harness's connection to all nodes.

use super::hub::{Hub, Session};
use super::link::{PORT, excerpt};
use super::network::Network;
use super::settings::Settings;
use super::translation;
use crate::target::parts::{Driver, NodePrograms, Parts, Start, StatusProbe};
use crate::target::{
    BoxFuture, Client, ClientError, NodeProgram, NodeReport, NodeSpec, Outcome, Probe, Reply,
};
use ordeal_nemesis::Node;
use ordeal_workloads::{Key, Request};
use parking_lot::Mutex;
use serde_json::Value;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// The delay after a final poll that returned nothing new.
const POLL_DELAY: Duration = Duration::from_millis(10);

/// Returns the `described` target with the hub in place of the client program that its description
/// names.
pub(crate) fn with_hub(
    described: Parts,
    settings: &Settings,
    nodes: u16,
    seed: u64,
    has_faults: bool,
) -> Parts {
    let network = Network {
        settings: settings.clone(),
        nodes,
        seed,
        has_faults,
    };
    let times = described.target.times();
    let parts = Arc::new(WithHub {
        programs: described.programs,
        hub: Hub::new(network, times.serve),
        startup_timeout: times.start,
        settle_time: times.settle,
        log_ends: LogEnds::default(),
    });
    Parts {
        programs: parts.clone(),
        driver: parts,
        ..described
    }
}

/// A described target whose clients and status polls go through the hub.
struct WithHub {
    programs: Arc<dyn NodePrograms>,
    hub: Arc<Hub>,
    startup_timeout: Duration,
    settle_time: Duration,
    log_ends: LogEnds,
}

/// For each log of the `kafka` workload, the offset after the highest one that a send or a poll of
/// any client has returned.
type LogEnds = Arc<Mutex<BTreeMap<Key, u64>>>;

impl NodePrograms for WithHub {
    fn begin(&self, directory: &Path, all: &[Ipv4Addr], members: u16) -> Result<(), ClientError> {
        self.programs.begin(directory, all, members)?;
        let failed = |error| ClientError::new(format!("cannot listen on port {PORT}: {error}"));
        self.hub.clone().listen(all).map_err(failed)
    }

    fn command(&self, node: &NodeSpec<'_>) -> NodeProgram {
        self.programs.command(node)
    }

    fn configure(&self, node: Node, start: &Start) -> io::Result<()> {
        self.programs.configure(node, start)
    }
}

impl WithHub {
    fn node_at(&self, address: SocketAddr) -> Result<Node, ClientError> {
        let unknown = || ClientError::new(format!("{address} is not a node of the cluster"));
        self.hub.node_at(address.ip()).ok_or_else(unknown)
    }
}

impl Driver for WithHub {
    fn address(&self, ip: Ipv4Addr) -> SocketAddr {
        (ip, PORT).into()
    }

    fn client(
        &self,
        node: SocketAddr,
        _: Duration,
    ) -> BoxFuture<'_, Result<Box<dyn Client>, ClientError>> {
        Box::pin(async move {
            // If the cluster does not start, the requests fail, and the run reports that.
            let _ = timeout(self.startup_timeout, self.hub.started()).await;
            Ok(Box::new(HubClient {
                session: Session::new(self.hub.clone()),
                node: self.node_at(node)?,
                log_ends: self.log_ends.clone(),
                lag_allowance: self.settle_time,
                responder: None,
            }) as Box<dyn Client>)
        })
    }

    fn status(&self, node: SocketAddr, _: Duration) -> Result<Box<dyn StatusProbe>, ClientError> {
        let probe: Box<dyn Probe> = Box::new(Readiness {
            hub: self.hub.clone(),
            node: self.node_at(node)?,
        });
        Ok(Box::new(probe))
    }
}

/// A probe that reports a node as up once it has answered its first requests, `init` and, in the
/// `broadcast` workload, `topology`.
struct Readiness {
    hub: Arc<Hub>,
    node: Node,
}

impl Probe for Readiness {
    fn look(&mut self) -> BoxFuture<'_, Option<NodeReport>> {
        let report = self.hub.is_ready(self.node).then(|| NodeReport {
            role: "up".to_owned(),
            ..NodeReport::default()
        });
        Box::pin(async { report })
    }
}

/// A client that sends its requests to one node.
struct HubClient {
    session: Session,
    node: Node,
    log_ends: LogEnds,
    /// The time that the client may still spend on final polls that return nothing new.
    lag_allowance: Duration,
    /// The node that sent the last reply.
    responder: Option<Node>,
}

impl HubClient {
    /// Sends `request` as one message, and returns its outcome. A malformed reply violates the
    /// protocol, so the node that sent it is stopped.
    async fn exchange(&mut self, request: &Request) -> Reply {
        let hub = &self.session.hub;
        if !hub.is_ready(self.node) {
            return Reply::fail("REFUSED", "the node is not running");
        }
        let workload = hub.network.settings.workload;
        let body = translation::body(workload, request);
        let Some((responder, reply)) = self.session.call(self.node, body).await else {
            return Reply::info("EXITED", "the node exited before it replied");
        };

        self.responder = Some(responder);
        let outcome = translation::outcome(workload, request, &reply).unwrap_or_else(|problem| {
            let kind = translation::message_type(workload, request.f);
            let reply = excerpt(&reply.to_string());
            let problem = format!("the node answered `{kind}` with {reply}, but {problem}");
            hub.reject(responder, &problem);
            Reply::info("MALFORMED", problem)
        });

        self.record_log_end(request, &outcome);
        outcome
    }

    /// Records the highest offset in the `reply` to a send or a poll, because the final reads must
    /// poll each log up to the highest offset that any client saw.
    fn record_log_end(&self, request: &Request, reply: &Reply) {
        let end = match (request.f, &reply.outcome) {
            ("send", Outcome::Ok(offset)) => offset.as_u64().map(|offset| offset + 1),
            ("poll", Outcome::Ok(Value::Array(records))) => end_of(records),
            _ => None,
        };
        if let Some((key, end)) = request.key.zip(end) {
            let mut ends = self.log_ends.lock();
            let known = ends.entry(key).or_default();
            *known = end.max(*known);
        }
    }

    /// Polls the log `key` from its start until it reaches the highest known offset, or until the
    /// final reads have lagged for too long.
    async fn read_log(&mut self, key: Key) -> Reply {
        let end = self.log_ends.lock().get(&key).copied().unwrap_or(0);
        let mut all = Vec::new();
        let mut next = 0;
        loop {
            let start = Instant::now();
            let reply = self.exchange(&Request::of("poll", key, next)).await;
            let Outcome::Ok(Value::Array(records)) = reply.outcome else {
                return reply;
            };

            let advanced = end_of(&records).filter(|reached| *reached > next);
            // An empty poll may come from a node that lags, so it is retried while the allowance
            // lasts. A poll that returned only earlier records is an anomaly, which the check
            // reports, so the reading ends there.
            let is_stuck =
                advanced.is_none() && (!records.is_empty() || self.lag_allowance.is_zero());
            all.extend(records);
            next = advanced.unwrap_or(next);

            if next >= end || is_stuck {
                return Reply::ok(all);
            }
            if advanced.is_none() {
                sleep(POLL_DELAY).await;
                self.lag_allowance = self.lag_allowance.saturating_sub(start.elapsed());
            }
        }
    }
}

/// Returns the offset after the highest one in `records`.
fn end_of(records: &[Value]) -> Option<u64> {
    let offsets = records.iter().filter_map(|record| record[0].as_u64());
    Some(offsets.max()? + 1)
}

impl Client for HubClient {
    fn invoke_request<'a>(&'a mut self, request: &'a Request) -> BoxFuture<'a, Reply> {
        self.responder = None;
        Box::pin(async move {
            match (request.f, request.key) {
                ("read-log", Some(key)) => self.read_log(key).await,
                _ => self.exchange(request).await,
            }
        })
    }

    fn answered_by(&self) -> Option<IpAddr> {
        self.session.hub.address_of(self.responder?)
    }
}
