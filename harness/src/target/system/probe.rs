//! What is seen of a node from inside its own namespace, where no fault is in the way.

use super::program::{Program, ProtocolViolation, StderrLog, network};
use super::request::ProgramRequest;
use crate::target::{Boxed, Outcome, Probe, View};
use serde::Deserialize;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// An interpreter or a JVM takes its time to start on a busy machine.
const READY_WITHIN: Duration = Duration::from_secs(20);

/// Whether a node thinks that it leads, by the words of the client program.
#[derive(Deserialize)]
struct LeadershipView {
    leads: bool,
    #[serde(default)]
    term: u64,
}

/// Asks a client program of its own.
pub(super) struct ProgramProbe {
    command: Vec<String>,
    log: StderrLog,
    within: Duration,
    /// With the network namespace that it was started in: a node that lost power has a new one.
    program: Option<(PathBuf, Program)>,
}

impl ProgramProbe {
    pub(super) fn new(command: Vec<String>, log: StderrLog, within: Duration) -> Self {
        ProgramProbe {
            command,
            log,
            within,
            program: None,
        }
    }

    async fn program(&mut self) -> Option<Program> {
        let here = network()?;
        let known = self.program.take();
        let known = known.filter(|(place, program)| *place == here && !program.has_ended());
        let program = match known {
            Some((_, program)) => program,
            None => {
                let node = SocketAddr::from(([127, 0, 0, 1], 0));
                // What it does wrong here keeps the node silent, and is in the log.
                let violation = ProtocolViolation::default();
                let (command, within) = (&self.command, READY_WITHIN);
                let program = Program::start(command, node, &self.log, &violation, within);
                program.await.ok()?
            }
        };
        self.program = Some((here, program.clone()));
        Some(program)
    }
}

impl Probe for ProgramProbe {
    fn look(&mut self) -> Boxed<'_, Option<View>> {
        Box::pin(async move {
            let program = self.program().await?;
            let answer = program.ask(ProgramRequest::about("look"), self.within, None);
            let answer = timeout(self.within, answer).await;
            let Outcome::Ok(leadership) = answer.ok()??.reply.outcome else {
                return None;
            };
            let leadership = LeadershipView::deserialize(leadership).ok()?;
            let role = if leadership.leads {
                "leader"
            } else {
                "follower"
            };
            Some(view(role, leadership.leads, leadership.term))
        })
    }
}

/// Sees whether a node takes connections, where nobody says more.
pub(super) struct ConnectionProbe {
    pub(super) node: SocketAddr,
    pub(super) deadline: Duration,
}

impl Probe for ConnectionProbe {
    fn look(&mut self) -> Boxed<'_, Option<View>> {
        Box::pin(async move {
            let connected = timeout(self.deadline, TcpStream::connect(self.node)).await;
            connected.ok()?.ok()?;
            Some(view("up", false, 0))
        })
    }
}

fn view(role: &str, leads: bool, term: u64) -> View {
    View {
        role: role.to_owned(),
        leads,
        term,
        ..View::default()
    }
}
