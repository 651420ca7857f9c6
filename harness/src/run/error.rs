//! The errors that end a run without a verdict.

use super::recorder::IncompleteFile;
use crate::store::StoreError;
use crate::target::ClientError;
use ordeal_nemesis::Node;
use ordeal_nemesis::disk::DiskError;
use ordeal_nemesis::network::NetworkError;
use ordeal_nemesis::process::ProcessError;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::SetOnce;

/// A failure that prevented the target from being tested. It is never a verdict.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RunError {
    /// The network could not be created or used.
    #[error(transparent)]
    Network(#[from] NetworkError),
    /// The simulated disks could not be created, or could not be read at the end of the run.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// A node could not be started.
    #[error(transparent)]
    Process(#[from] ProcessError),
    /// An evidence file is incomplete.
    #[error(transparent)]
    Record(#[from] IncompleteFile),
    /// The run directory could not be written.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The target's preparation failed on this machine.
    #[error("the target cannot run on this machine: {0}")]
    Unfit(ClientError),
    /// A client could not be created, or violated the protocol.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The cluster's one-time setup did not succeed in time.
    #[error(
        "cluster setup did not succeed within {within:?} of startup: {last}; see {logs}{}",
        likely_cause(cause.as_deref())
    )]
    NotSetUp {
        /// The time for which the run has waited.
        within: Duration,
        /// The error of the last attempt.
        last: String,
        /// The likely cause and its fix, if one was found.
        cause: Option<String>,
        /// The directory that holds the nodes' logs.
        logs: String,
    },
    /// A command, status or assertion of the target does not work as declared.
    #[error("{0}")]
    Declaration(String),
    /// A node's own host could not be set up.
    #[error("cannot give the nodes their host names in /etc/hosts: {0}; set `own_host = false`")]
    Hosts(io::Error),
    /// A thread could not be started.
    #[error("cannot start the thread {name}: {source}")]
    Thread { name: String, source: io::Error },
    /// A node exited before all nodes had acknowledged a write.
    #[error("{name} exited during startup ({status}); {log}")]
    DiedAtStart {
        /// The name under which the node is shown.
        name: String,
        /// The exit status of the process.
        status: String,
        /// The node's panic message or last output, and the path and the end of its log.
        log: String,
    },
    /// The cluster acknowledged no write within the startup timeout.
    #[error(
        "the cluster acknowledged no write within {within:?} of startup, before any fault was \
         injected: {last}; check the client and the nodes' configuration, and see {logs}{}",
        likely_cause(cause.as_deref())
    )]
    NeverServed {
        /// The time for which the run has waited.
        within: Duration,
        /// The error of the last attempt.
        last: String,
        /// The likely cause and its fix, if one was found.
        cause: Option<String>,
        /// The directory that holds the nodes' logs.
        logs: String,
    },
    /// A node's seeded defects differ from the plan's.
    #[error("{node} reports the seeded defects [{reported}], but the plan specifies [{planned}]")]
    Defects {
        node: Node,
        reported: String,
        planned: String,
    },
    /// The file in which a node's protocol events can be held could not be mounted.
    #[error("cannot mount the file for the protocol events of {node}: {source}")]
    EventFile { node: Node, source: DiskError },
    /// The thread that injects faults has panicked.
    #[error("the fault injection thread panicked, so the state of the faults is unknown")]
    NemesisPanicked,
    /// The thread that checks the history during the run could not be started.
    #[error("cannot start the thread that checks the history during the run: {0}")]
    Watch(io::Error),
    /// The run was interrupted before it produced anything to check.
    #[error("interrupted during startup; there is nothing to check")]
    InterruptedEarly,
    /// An async task of the harness panicked.
    #[error("a task of the harness failed: {0}")]
    Task(#[from] tokio::task::JoinError),
}

/// Formats the `cause` of a failed start as a further line, if there is one.
fn likely_cause(cause: Option<&str>) -> String {
    cause.map_or_else(String::new, |cause| format!("\nlikely cause: {cause}"))
}

/// The first sign that a command, status or assertion of the target does not work as its
/// description declares. Any thread can raise it, and clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct DeclarationError(Arc<SetOnce<String>>);

impl DeclarationError {
    /// Records `message`, unless there is an earlier error.
    pub(super) fn raise(&self, message: String) {
        drop(self.0.set(message));
    }

    /// Returns the error, if one was raised.
    pub(super) fn check(&self) -> Result<(), RunError> {
        self.0.get().map_or(Ok(()), |message| {
            Err(RunError::Declaration(message.clone()))
        })
    }

    pub(super) async fn raised(&self) {
        self.0.wait().await;
    }
}
