//! Why a run fails: the harness, and not the target.

use super::recorder::NotWhole;
use crate::store::StoreError;
use crate::target::ClientError;
use ordeal_nemesis::Node;
use ordeal_nemesis::disk::DiskError;
use ordeal_nemesis::network::NetworkError;
use ordeal_nemesis::process::ProcessError;
use std::io;
use std::time::Duration;

/// The harness failed. That says nothing about the target.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RunError {
    /// The network cannot be made or used.
    #[error(transparent)]
    Network(#[from] NetworkError),
    /// The disks under the nodes' data cannot be made, or not be read at the end.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// A node cannot be started.
    #[error(transparent)]
    Process(#[from] ProcessError),
    /// The evidence is not whole.
    #[error(transparent)]
    Record(#[from] NotWhole),
    /// The run's folder cannot be written.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The target is not fit to be tried here.
    #[error("the target cannot be tried here: {0}")]
    Unfit(ClientError),
    /// A client cannot be made.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// What is to be done once the nodes run cannot be done.
    #[error("the cluster could not be set up within {within:?} of its start: {last}; see {logs}")]
    NotSetUp {
        /// How long it was given.
        within: Duration,
        /// What the last attempt heard.
        last: String,
        /// Where the logs are.
        logs: String,
    },
    /// A thread cannot be started.
    #[error("cannot start the thread {name}: {source}")]
    Thread {
        /// Its name.
        name: String,
        /// Why not.
        source: io::Error,
    },
    /// A node ended before the cluster served for the first time.
    #[error("{node} ended at its start ({status}), before the cluster served; {log}")]
    DiedAtStart {
        /// Which node.
        node: Node,
        /// How.
        status: String,
        /// The last lines of its log, and where the rest is.
        log: String,
    },
    /// The cluster never served.
    #[error(
        "the cluster acknowledged no write within {within:?} of its start, and no fault was \
         injected; the last attempt said: {last}; see {logs}"
    )]
    NeverServed {
        /// How long it was given.
        within: Duration,
        /// What the last attempt heard.
        last: String,
        /// Where the logs are.
        logs: String,
    },
    /// The target runs with other defects than the plan asks for.
    #[error("{node} runs with the defects [{runs}], but the plan asks for [{asked}]")]
    Defects {
        /// Which node.
        node: Node,
        /// What it says.
        runs: String,
        /// What was asked for.
        asked: String,
    },
    /// The thread that injects faults has panicked.
    #[error("the nemesis failed in mid-run: what it had injected is not known")]
    NemesisGone,
    /// The history cannot be judged while it grows.
    #[error("cannot start the thread that watches the history: {0}")]
    Watch(io::Error),
    /// It was interrupted before there was anything to judge.
    #[error("interrupted before the cluster served for the first time: there is nothing to judge")]
    InterruptedEarly,
    /// A task of ours panicked.
    #[error("a task of the harness failed: {0}")]
    Task(#[from] tokio::task::JoinError),
}
