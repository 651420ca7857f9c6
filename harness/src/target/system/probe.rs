//! Status probes for external systems. They run inside the node's own network namespace, so network
//! faults do not affect them.

use super::description::Protocol;
use super::program::{Program, ProtocolViolation, StderrLog, network_namespace};
use super::request::ProgramRequest;
use crate::target::{BoxFuture, NodeReport, Outcome, Probe};
use serde::Deserialize;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// The startup timeout of a probe's client program, long enough for a JVM on a busy machine.
const READY_TIMEOUT: Duration = Duration::from_secs(20);

/// The result of a status request.
#[derive(Deserialize)]
struct Status {
    is_leader: Option<bool>,
    /// The old name of `is_leader`. It takes precedence if both are set, because an old client may
    /// use `is_leader` for something else.
    leads: Option<bool>,
    #[serde(default)]
    term: u64,
}

/// A probe that sends status requests to a dedicated instance of the client program.
pub(super) struct ProgramProbe {
    command: Vec<String>,
    protocol: Protocol,
    log: StderrLog,
    deadline: Duration,
    /// The running program and the network namespace in which it was started. A node gets a new
    /// namespace after a power loss, and then needs a new program.
    program: Option<(PathBuf, Program)>,
}

impl ProgramProbe {
    pub(super) fn new(
        command: Vec<String>,
        protocol: Protocol,
        log: StderrLog,
        deadline: Duration,
    ) -> Self {
        ProgramProbe {
            command,
            protocol,
            log,
            deadline,
            program: None,
        }
    }

    /// Returns the program for the current network namespace, and starts it if necessary.
    async fn program(&mut self) -> Option<Program> {
        let current = network_namespace()?;
        let running = self.program.take();
        let running =
            running.filter(|(namespace, program)| *namespace == current && !program.has_ended());
        let program = match running {
            Some((_, program)) => program,
            None => {
                let node = SocketAddr::from(([127, 0, 0, 1], 0));
                // A protocol violation by this program does not end the run. The node merely
                // appears unresponsive, and the program's stderr is in the log.
                let violation = ProtocolViolation::default();
                let (command, log) = (&self.command, &self.log);
                let program = Program::start(command, node, log, &violation, READY_TIMEOUT);
                program.await.ok()?
            }
        };
        self.program = Some((current, program.clone()));
        Some(program)
    }
}

impl Probe for ProgramProbe {
    fn look(&mut self) -> BoxFuture<'_, Option<NodeReport>> {
        Box::pin(async move {
            let program = self.program().await?;
            let response = program.call(ProgramRequest::status(self.protocol), self.deadline, None);
            let response = timeout(self.deadline, response).await;
            let Outcome::Ok(result) = response.ok()??.reply.outcome else {
                return None;
            };
            let status = Status::deserialize(result).ok()?;
            let is_leader = status.leads.or(status.is_leader)?;
            let role = if is_leader { "leader" } else { "follower" };
            Some(view(role, is_leader, status.term))
        })
    }
}

/// A probe that only checks whether the node accepts TCP connections, for clients that do not
/// handle status requests.
pub(super) struct ConnectionProbe {
    pub(super) node: SocketAddr,
    pub(super) deadline: Duration,
}

impl Probe for ConnectionProbe {
    fn look(&mut self) -> BoxFuture<'_, Option<NodeReport>> {
        Box::pin(async move {
            let connected = timeout(self.deadline, TcpStream::connect(self.node)).await;
            connected.ok()?.ok()?;
            Some(view("up", false, 0))
        })
    }
}

fn view(role: &str, leads: bool, term: u64) -> NodeReport {
    NodeReport {
        role: role.to_owned(),
        leads,
        term,
        ..NodeReport::default()
    }
}
