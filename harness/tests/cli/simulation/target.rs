//! The interfaces through which a run deploys the simulated cluster and talks to its nodes.

use super::behavior::DEFECTS;
use super::cluster::SimulatedCluster;
use super::consensus::Response;
use super::world::World;
use ordeal::internal::{Backends, Deployment, DeploymentRequest, Fact, Provider};
use ordeal::target::{
    AdminClient, AdminFailure, BoxFuture, Client, ClientError, FaultClass, NodeProgram, NodeReport,
    NodeSpec, Probe, Reply, Request, Target, Targets, WorkloadName,
};
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::{AdminCommand, AdminCommandKind, NodeStatus};
use ordeal_nemesis::disk::DiskError;
use ordeal_nemesis::process::State;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::sleep;

/// The name of the simulated target.
pub(super) const NAME: &str = "simulated";
/// The time that a request or a reply spends on the network.
const TRANSIT: Duration = Duration::from_millis(1);
/// The interval between attempts to deliver a request.
const RETRANSMISSION: Duration = Duration::from_millis(50);

impl Provider for SimulatedCluster {
    fn target(&self) -> Arc<dyn Target> {
        Arc::new(self.clone())
    }

    fn deploy(&self, request: DeploymentRequest) -> Box<dyn Deployment> {
        let world = World::new(request, self.behavior.clone());
        assert!(self.world.set(Mutex::new(world)).is_ok(), "deployed twice");
        Box::new(self.clone())
    }

    /// Prints the length of the node's log.
    fn perform(&self, node: Node, key: &str) -> Result<String, String> {
        let (mut world, line) = (self.world(), format!("ran {key}"));
        let attempts = world
            .journal
            .iter()
            .filter(|it| it.ends_with(&line))
            .count();
        world.print(node, &line);
        let mut failing = self.behavior.failing.iter();
        if failing.any(|(other, failures)| *other == key && attempts < *failures) {
            return Err("exit status: 1".to_owned());
        }
        Ok(world.replica(node).log.len().to_string())
    }

    fn cpu_time(&self) -> (Duration, Duration) {
        let waited = if self.behavior.is_overloaded { 800 } else { 0 };
        (Duration::from_millis(200), Duration::from_millis(waited))
    }
}

impl Deployment for SimulatedCluster {
    fn backends(&self) -> Backends {
        let cluster = Arc::new(self.clone());
        Backends {
            processes: cluster.clone(),
            network: cluster.clone(),
            disks: Some(cluster),
            clocks: None,
        }
    }

    fn facts(&self) -> Vec<Fact> {
        vec![("network", Some("simulated".to_owned()))]
    }

    fn stop(&self) -> Result<(), DiskError> {
        let mut world = self.world();
        for node in Vec::from_iter(world.replicas.keys().copied()) {
            if let Some(pid) = world.pid(node) {
                world.replica(node).process = State::Ended { pid };
                world.print(node, "stopped");
            }
        }
        Ok(())
    }
}

impl SimulatedCluster {
    fn connection(&self, address: IpAddr) -> Box<Connection> {
        let IpAddr::V4(address) = address else {
            unreachable!("nodes have IPv4 addresses");
        };
        let (cluster, node) = (self.clone(), Node(address.octets()[3].into()));
        Box::new(Connection { cluster, node })
    }
}

impl Target for SimulatedCluster {
    fn name(&self) -> &str {
        NAME
    }

    fn summary(&self) -> &str {
        "a simulated cluster"
    }

    fn serves(&self) -> Vec<WorkloadName> {
        Targets::default().get("raft").unwrap().serves()
    }

    fn defects(&self) -> Vec<(&'static str, &'static str)> {
        DEFECTS
            .map(|name| (name, "a defect of the simulation"))
            .into()
    }

    fn sizes(&self) -> Option<std::ops::RangeInclusive<u32>> {
        Some(3..=5)
    }

    fn command(&self, _: &NodeSpec<'_>) -> NodeProgram {
        unreachable!("a simulated node has no program")
    }

    fn client_address(&self, node: Ipv4Addr) -> SocketAddr {
        (node, 0).into()
    }

    fn connect(
        &self,
        node: SocketAddr,
        _: Duration,
    ) -> BoxFuture<'_, Result<Box<dyn Client>, ClientError>> {
        Box::pin(async move { Ok(self.connection(node.ip()) as Box<dyn Client>) })
    }

    fn probe(&self, node: SocketAddr, _: Duration) -> Result<Box<dyn Probe>, ClientError> {
        Ok(self.connection(node.ip()))
    }

    fn orders(&self, _: &[String]) -> BTreeSet<AdminCommandKind> {
        use AdminCommandKind::{Campaign, StepDown, Transfer};
        [Campaign, StepDown, Transfer].into()
    }

    fn administrator(
        &self,
        node: Ipv4Addr,
        _: Duration,
    ) -> Result<Option<Box<dyn AdminClient>>, ClientError> {
        Ok(Some(self.connection(node.into())))
    }

    fn without(&self) -> BTreeMap<FaultClass, String> {
        let classes = [
            FaultClass::Clock,
            FaultClass::Damage,
            FaultClass::Membership,
        ];
        classes
            .map(|class| (class, "it is not simulated".to_owned()))
            .into()
    }
}

/// A connection to one simulated node.
struct Connection {
    cluster: SimulatedCluster,
    node: Node,
}

impl Client for Connection {
    fn invoke_request<'a>(&'a mut self, request: &'a Request) -> BoxFuture<'a, Reply> {
        Box::pin(async move {
            sleep(TRANSIT + self.cluster.behavior.latency).await;
            loop {
                let response = self.cluster.world().serve(self.node, request);
                match response {
                    Response::After(time, reply) => {
                        sleep(TRANSIT + time).await;
                        return reply;
                    }
                    Response::Pending => sleep(RETRANSMISSION).await,
                    Response::Lost => std::future::pending().await,
                }
            }
        })
    }

    fn answered_by(&self) -> Option<IpAddr> {
        Some(ordeal_nemesis::network::address(self.node).into())
    }
}

impl Connection {
    fn report(&self) -> Option<NodeReport> {
        let (world, node) = (self.cluster.world(), self.node);
        let (replica, leads) = (&world.replicas[&node], world.leads(node));
        let silence = world.now.saturating_sub(replica.heard_at).as_millis();
        let mut defects = world.request.defects.clone();
        defects.extend(world.behavior.reports_defect.then(|| DEFECTS[0].to_owned()));
        let hang = world.behavior.hangs_unnoticed;
        let hangs = hang.is_some_and(|(hung, since)| Node(hung) == node && since <= world.now);
        (world.is_active(node) && !hangs).then(|| NodeReport {
            role: if leads { "leader" } else { "follower" }.to_owned(),
            leads,
            term: replica.term,
            pid: world.pid(node),
            defects,
            silent_ms: silence.try_into().ok().filter(|_| !leads),
            last: replica.log.len() as u64,
            applied: Some(replica.committed as u64),
            ..NodeReport::default()
        })
    }
}

impl Probe for Connection {
    fn look(&mut self) -> BoxFuture<'_, Option<NodeReport>> {
        Box::pin(async { self.report() })
    }

    fn promote(&mut self) -> BoxFuture<'_, Result<u64, String>> {
        Box::pin(async {
            let mut world = self.cluster.world();
            let term = world
                .campaign(self.node, true)
                .then(|| world.replica(self.node).term);
            term.ok_or_else(|| "no majority".to_owned())
        })
    }
}

impl AdminClient for Connection {
    fn order<'a>(
        &'a mut self,
        command: &'a AdminCommand,
    ) -> BoxFuture<'a, Result<(), AdminFailure>> {
        Box::pin(async move {
            let (mut world, node) = (self.cluster.world(), self.node);
            let refused = || Err(AdminFailure::Refused(format!("{node} cannot {command}")));
            let candidate = match *command {
                _ if !world.is_active(node) => return refused(),
                AdminCommand::Campaign => node,
                AdminCommand::Transfer(next) if world.leads(node) && world.call(node, next) => next,
                AdminCommand::StepDown if world.leads(node) => {
                    world.replica(node).leader = None;
                    return Ok(());
                }
                _ => return refused(),
            };
            world.campaign(candidate, true);
            Ok(())
        })
    }

    fn standing(&mut self) -> BoxFuture<'_, Result<NodeStatus, String>> {
        Box::pin(async {
            let report = self.report().ok_or("no response")?;
            Ok(NodeStatus {
                leads: report.leads,
                term: report.term,
                voters: self.cluster.world().group(self.node).into_iter().collect(),
                is_settled: true,
                last: report.last,
                applied: report.applied.unwrap_or(0),
                ..NodeStatus::default()
            })
        })
    }
}
