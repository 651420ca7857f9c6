//! Status probes for external systems. They run inside the node's own network namespace, so network
//! faults do not affect them.

use super::description::Protocol;
use super::program::{ClientOutput, Program, ProtocolViolation};
use super::request::ProgramRequest;
use super::status::StatusFormat;
use crate::target::parts::{Status, StatusProbe};
use crate::target::{BoxFuture, NodeReport, Outcome, Probe};
use ordeal_nemesis::network::Namespace;
use serde_json::Value;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// The startup timeout of a probe's client program, long enough for a JVM on a busy machine.
const READY_TIMEOUT: Duration = Duration::from_secs(20);

/// A probe that sends status requests to a dedicated instance of the client program.
pub(super) struct ProgramProbe {
    pub(super) command: Vec<String>,
    pub(super) protocol: Protocol,
    pub(super) format: StatusFormat,
    pub(super) log: ClientOutput,
    pub(super) deadline: Duration,
    /// The running program and the network namespace in which it was started. A node gets a new
    /// namespace after a power loss, and then needs a new program.
    pub(super) program: Option<(PathBuf, Program)>,
    /// The reason that the program gave for the failure of the latest status request.
    pub(super) failure: Option<String>,
}

impl ProgramProbe {
    /// Returns the program for the current network namespace, and starts it if necessary.
    async fn program(&mut self) -> Option<Program> {
        let current = Namespace::name_of_current()?;
        let running = self.program.take();
        let running =
            running.filter(|(namespace, program)| *namespace == current && !program.has_ended());
        let program = match running {
            Some((_, program)) => program,
            None => {
                // The command already names the node. This address only labels the program.
                let node = SocketAddr::from(([127, 0, 0, 1], 0));
                // A protocol violation by this program does not end the run. The node merely
                // appears unresponsive, and the program's stderr is in the log.
                let violation = ProtocolViolation::default();
                let command = &self.command;
                let log = &self.log;
                let program = Program::start(command, node, log, &violation, READY_TIMEOUT);
                program.await.ok()?
            }
        };
        self.program = Some((current, program.clone()));
        Some(program)
    }

    /// Sends a request without arguments. Returns `None` if there is no response in time.
    async fn call(&mut self, request: ProgramRequest) -> Option<Outcome<Value>> {
        let program = self.program().await?;
        let response = timeout(self.deadline, program.call(request, self.deadline, None));
        Some(response.await.ok()??.reply.outcome)
    }
}

impl StatusProbe for ProgramProbe {
    fn poll(&mut self) -> BoxFuture<'_, Result<Option<Status>, String>> {
        Box::pin(async move {
            let sent = SystemTime::now();
            self.failure = None;
            match self.call(ProgramRequest::status(self.protocol)).await {
                Some(Outcome::Ok(result)) => self.format.parse(&result, sent),
                Some(Outcome::Fail(reason) | Outcome::Info(reason)) => {
                    self.failure = Some(reason.0);
                    Ok(None)
                }
                None => Ok(None),
            }
        })
    }

    fn failure(&self) -> Option<String> {
        self.failure.clone()
    }

    fn promote_primary(&mut self) -> BoxFuture<'_, Result<u64, String>> {
        Box::pin(async move {
            let request = ProgramRequest::control(self.protocol, "promote-primary", None);
            match self.call(request).await {
                Some(Outcome::Ok(epoch)) => Ok(epoch.as_u64().unwrap_or(0)),
                Some(Outcome::Fail(reason) | Outcome::Info(reason)) => Err(reason.0),
                None => Err("the client did not respond".to_owned()),
            }
        })
    }
}

impl Probe for ProgramProbe {
    fn look(&mut self) -> BoxFuture<'_, Option<NodeReport>> {
        Box::pin(async move { Some(self.poll().await.ok()??.report) })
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
            Some(NodeReport {
                role: "up".to_owned(),
                ..NodeReport::default()
            })
        })
    }
}
