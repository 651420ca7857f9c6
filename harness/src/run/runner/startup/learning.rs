//! Starts a cluster only to complete its description: the nodes' ports, or the rules of its
//! built-in client.

use super::checks::check_startup;
use super::roles::RoleStarter;
use super::timer::StartupTimer;
use crate::run::cluster_view::node_at;
use crate::run::error::RunError;
use crate::run::runner::context::RunContext;
use crate::target::system::Unknown;
use crate::target::system::builtin::{Laboratory, Learned, LearningError, client_ports, learn};
use ordeal_nemesis::Node;
use ordeal_nemesis::process::{Lifecycle as _, State};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The time without a new port after which nodes with equally many ports count as started.
const QUIET_TIME: Duration = Duration::from_millis(500);
/// That time if some node has fewer ports than another, and so may be about to open one.
const QUIET_TIME_UNEVEN: Duration = Duration::from_secs(5);

/// A cluster that is starting, and on which experiments run.
pub(super) struct Experiments<'r> {
    pub(super) run: &'r RunContext<'r>,
    pub(super) timer: &'r StartupTimer<'r>,
}

impl Experiments<'_> {
    pub(super) async fn find(&self, unknown: Unknown) -> Result<Learned, RunError> {
        match unknown {
            Unknown::Ports(known) => self.find_ports(known).await.map(Learned::of_ports),
            Unknown::Rules => {
                RoleStarter::new(self.run, self.timer).start_all().await?;
                tokio::select! {
                    learned = self.find_rules() => learned,
                    error = self.first_error() => Err(error),
                }
            }
        }
    }

    /// Waits until a node exits, or the user interrupts.
    async fn first_error(&self) -> RunError {
        loop {
            if let Err(error) = check_startup(self.run) {
                return error;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    fn nodes(&self) -> impl Iterator<Item = Node> {
        Node::first(self.run.plan.cluster.nodes)
    }

    /// Starts the nodes, and returns the port of each that corresponds to the port `known`.
    async fn find_ports(&self, known: u16) -> Result<Vec<u16>, RunError> {
        // The usual start in order waits for a status, which needs the very port that is unknown.
        let nodes = &self.run.deployed.nodes;
        for node in self.nodes() {
            nodes.start(node)?;
            while nodes.lifecycle(node).starts_in_order
                && self.ports_of(node)?.is_empty()
                && !self.timer.is_overdue()
            {
                check_startup(self.run)?;
                sleep(POLL_INTERVAL).await;
            }
        }

        let mut listening = Vec::new();
        let mut changed_at = Instant::now();
        loop {
            check_startup(self.run)?;
            let now: Vec<_> = self
                .nodes()
                .map(|node| self.ports_of(node))
                .collect::<Result<_, _>>()?;
            if now != listening {
                listening = now;
                changed_at = Instant::now();
            }

            let is_even = listening
                .iter()
                .all(|ports| ports.len() == listening[0].len());
            let quiet_time = if is_even {
                QUIET_TIME
            } else {
                QUIET_TIME_UNEVEN
            };
            let is_overdue = self.timer.is_overdue();
            match client_ports(known, &listening) {
                Some(ports) if is_overdue || changed_at.elapsed() >= quiet_time => {
                    return Ok(ports);
                }
                None if is_overdue => {
                    return Err(self.timer.not_set_up(explain(known, &listening)));
                }
                _ => sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Returns the TCP ports on which `node` listens, in ascending order.
    fn ports_of(&self, node: Node) -> Result<Vec<u16>, RunError> {
        let namespace = self.run.deployed.network.namespace(node);
        let addresses = namespace.listening_addresses();
        let addresses = addresses.map_err(|error| RunError::Client(error.into()))?;
        let ports = BTreeSet::from_iter(addresses.iter().map(SocketAddr::port));
        Ok(Vec::from_iter(ports))
    }

    async fn find_rules(&self) -> Result<Learned, RunError> {
        let RunContext { plan, setting, .. } = self.run;
        let description = plan.cluster.system.as_ref();
        let description = description.expect("only a description has a built-in client");
        let invalid = |error: crate::target::SystemError| RunError::Declaration(error.to_string());
        let api = description.api().map_err(invalid)?;
        let api = Arc::new(api.expect("only a built-in client has rules to learn"));
        let options = description.resolve_options(&plan.cluster.options);

        // The nodes that serve clients have the lowest numbers.
        let topology = plan.cluster.topology();
        let serving = self
            .nodes()
            .filter(|node| topology.role_of(*node).serves_clients);
        let addresses = self.run.deployed.client_addresses[..serving.count()].to_vec();
        let directory = setting.directory.path();
        let service = description.service(api, addresses, &options.map_err(invalid)?, directory);

        let has_local_reads = plan.checks.guarantees.has_local_reads();
        let learned = learn(service, self, has_local_reads).await;
        learned.map_err(|error| match error {
            LearningError::NeverServed(last) => self.timer.never_served(last),
            LearningError::Unclear(problem) => RunError::Declaration(problem),
        })
    }
}

impl Laboratory for Experiments<'_> {
    fn is_overdue(&self) -> bool {
        self.timer.is_overdue()
    }

    fn report_wait(&self, reason: &str) {
        self.run.live.log("waiting", reason);
    }

    fn pause(&self, node: usize) -> Result<(), String> {
        let paused = self.run.deployed.nodes.pause(node_at(node));
        paused.map(drop).map_err(|error| error.to_string())
    }

    fn kill(&self, node: usize) -> Result<(), String> {
        let killed = self.run.deployed.nodes.kill(node_at(node));
        killed.map(drop).map_err(|error| error.to_string())
    }

    fn resume_all(&self) -> Result<(), String> {
        let nodes = &self.run.deployed.nodes;
        for node in self.nodes() {
            if matches!(nodes.state(node), State::Paused { .. }) {
                nodes.resume(node).map_err(|error| error.to_string())?;
            }
        }
        Ok(())
    }
}

/// Explains why the ports on which the nodes are `listening` have no counterparts of `known`.
fn explain(known: u16, listening: &[Vec<u16>]) -> String {
    let describe = |(index, ports): (usize, &Vec<u16>)| match ports.as_slice() {
        [] => format!("{} on no TCP port", node_at(index)),
        ports => format!("{} on {ports:?}", node_at(index)),
    };
    let ports = Vec::from_iter(listening.iter().enumerate().map(describe)).join(", ");
    if listening.iter().any(|ports| ports.contains(&known)) {
        format!("every node must listen for clients, but they listen as follows: {ports}")
    } else {
        format!("no node listens on the client's `port`, {known}; set it to one of these: {ports}")
    }
}
