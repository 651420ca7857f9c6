//! The node processes: started in their namespaces, held by pidfd, watched until they end.
//!
//! What is done to a node is done to all its processes: the one that was started, and whoever came
//! of it. Its number is that of the first one.

mod crash_message;
mod death;
mod listen;
mod log;
mod memory;
mod pause;
mod supervisor;
mod termination;
mod throttle;
mod watch;

use std::{
    collections::BTreeMap,
    ffi::OsString,
    io,
    path::PathBuf,
    process::{Command, ExitStatus},
    sync::Arc,
    time::Duration,
};

pub use self::death::{Death, telling};
use self::supervisor::Supervisor;
#[allow(deprecated, reason = "re-exported at its released path")]
pub use crate::compat::Fittings;
use crate::{
    clock::{ClockError, VdsoClocks},
    network::Network,
    node::Node,
    proof::{Killed, Paused, Slowed, Starved, Stopped},
};

/// How to start one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeCommand {
    /// What to execute.
    pub program: PathBuf,
    /// With which arguments.
    pub args: Vec<OsString>,
    /// Variables set in addition to the harness's own.
    pub env: Vec<(OsString, OsString)>,
    /// The working directory, which must exist.
    pub cwd: PathBuf,
    /// Where stdout and stderr are appended to.
    pub log: PathBuf,
}

/// Where a node's process is in its life.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum State {
    /// Never started.
    Absent,
    /// Started and not known to have ended.
    Running {
        /// The process.
        pid: u32,
    },
    /// Stopped by [`Lifecycle::pause`].
    Paused {
        /// The process.
        pid: u32,
    },
    /// Ended because we said so.
    Ended {
        /// The process it was.
        pid: u32,
    },
    /// Ended by itself.
    Died(Death),
}

/// What a lever can do to node processes.
pub trait Lifecycle: Send + Sync {
    /// Starts a node that does not run.
    ///
    /// # Errors
    ///
    /// When it runs already, or cannot be executed.
    fn start(&self, node: Node) -> Result<u32, ProcessError>;

    /// SIGKILL, to all its processes at once; returns once nobody is left and the first is reaped.
    ///
    /// # Errors
    ///
    /// When it does not run, or is not gone by the deadline.
    fn kill(&self, node: Node) -> Result<Killed, ProcessError>;

    /// SIGSTOP, to all its processes; returns once all threads of all of them are in state `T`.
    ///
    /// # Errors
    ///
    /// When it does not run, is paused already, or does not stop by the deadline.
    fn pause(&self, node: Node) -> Result<Paused, ProcessError>;

    /// SIGCONT, to all its processes; returns once no thread is in state `T`.
    ///
    /// # Errors
    ///
    /// When it is not paused, or does not continue by the deadline.
    fn resume(&self, node: Node) -> Result<u32, ProcessError>;

    /// SIGTERM, to its first process and to whoever that leaves, and SIGKILL where that ends them
    /// not by the deadline; returns how the first ended once nobody is left.
    ///
    /// # Errors
    ///
    /// When it does not run, or is not even gone after SIGKILL.
    fn terminate(&self, node: Node, deadline: Duration) -> Result<Stopped, ProcessError>;

    /// Whether anybody listens on TCP in its network namespace: who does not cannot serve.
    ///
    /// # Errors
    ///
    /// When it does not run, or cannot be looked at.
    fn listens(&self, node: Node) -> Result<bool, ProcessError>;

    /// Lets it run a share of the time only, from now on.
    ///
    /// # Errors
    ///
    /// When it does not run, or is paused or slowed down already.
    fn slow(&self, node: Node, percent: u8) -> Result<u32, ProcessError>;

    /// What has come of [`Lifecycle::slow`] so far.
    fn slowed(&self, node: Node) -> Option<Slowed>;

    /// Undoes [`Lifecycle::slow`]; returns once no thread is in state `T`, or it has ended.
    ///
    /// # Errors
    ///
    /// When it was not slowed down, or does not continue by the deadline.
    fn hasten(&self, node: Node) -> Result<Slowed, ProcessError>;

    /// Lets each of its processes have so many bytes more of data than it has, and no more.
    ///
    /// # Errors
    ///
    /// When it does not run, is limited already, or cannot be.
    fn limit_memory(&self, node: Node, room: u64) -> Result<Starved, ProcessError>;

    /// How many bytes of data they have now; of a limited one, by the process that is nearest to
    /// its limit.
    ///
    /// # Errors
    ///
    /// When it does not run.
    fn memory(&self, node: Node) -> Result<u64, ProcessError>;

    /// What some process of a limited node has said of memory that it was refused. That one may
    /// have ended by it, and another have taken its place, while the node goes on.
    fn refused_memory(&self, node: Node) -> Option<String> {
        let _ = node;
        None
    }

    /// Undoes [`Lifecycle::limit_memory`], and sees that it is undone.
    ///
    /// # Errors
    ///
    /// When it does not run, was not limited, or still is.
    fn allow_memory(&self, node: Node) -> Result<(), ProcessError>;

    /// Where the node's process is in its life.
    fn state(&self, node: Node) -> State;
}

/// A process that cannot be started or did not do as told.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ProcessError {
    /// There is no such node.
    #[error("there is no {0} in this cluster")]
    NoSuchNode(Node),
    /// It cannot be executed, or its log cannot be opened.
    #[error("cannot start {node}: {what}: {source}")]
    Start {
        /// Which node.
        node: Node,
        /// The file concerned.
        what: String,
        /// How it failed.
        source: io::Error,
    },
    /// It is not in the state that this needs.
    #[error("cannot {verb} {node}: it {is}")]
    State {
        /// What was asked.
        verb: &'static str,
        /// Of which node.
        node: Node,
        /// The state it is in, as a predicate.
        is: String,
    },
    /// It did not do so in time.
    #[error("{node} (pid {pid}) did not {verb} within {} ms", .deadline.as_millis())]
    Deadline {
        /// What was asked.
        verb: &'static str,
        /// Of which node.
        node: Node,
        /// The process.
        pid: u32,
        /// How long it was given.
        deadline: Duration,
    },
    /// It cannot be given a clock that can be made wrong.
    #[error("cannot start {node}: {source}")]
    Clock {
        /// Which node.
        node: Node,
        /// Why not.
        source: ClockError,
    },
    /// A system call failed that should not have.
    #[error("{node}: {call}: {source}")]
    Call {
        /// Which node.
        node: Node,
        /// Which call.
        call: &'static str,
        /// How it failed.
        source: io::Error,
    },
}

/// What is done to a node's command besides, each time before it is executed.
pub type Prepare = Arc<dyn Fn(Node, &mut Command) -> io::Result<()> + Send + Sync>;

/// What each process is given besides its command.
#[derive(Clone, Default)]
pub struct SpawnOptions {
    /// Done to its command before it is executed.
    pub prepare: Option<Prepare>,
    /// Clocks that can be made wrong; the same ones that the injector has as its lever.
    pub clocks: Option<Arc<VdsoClocks>>,
}

/// The processes of one cluster. Dropping it kills them all.
#[derive(Debug)]
pub struct Processes {
    supervisors: BTreeMap<Node, Arc<Supervisor>>,
}

impl Processes {
    /// Starts nothing yet. `on_death` is called, from a thread of its own, as soon as a process
    /// ends that nobody had told to; it must not ask these processes for anything.
    ///
    /// # Panics
    ///
    /// When there is a command for a node that the network has not.
    pub fn new(
        network: &dyn Network,
        commands: BTreeMap<Node, NodeCommand>,
        on_death: impl Fn(Death) + Send + Sync + 'static,
    ) -> Self {
        Self::prepared(network, commands, on_death, None)
    }

    /// As [`Processes::new`], with something done to each command besides.
    ///
    /// # Panics
    ///
    /// When there is a command for a node that the network has not.
    pub fn prepared(
        network: &dyn Network,
        commands: BTreeMap<Node, NodeCommand>,
        on_death: impl Fn(Death) + Send + Sync + 'static,
        prepare: Option<Prepare>,
    ) -> Self {
        let fittings = SpawnOptions {
            prepare,
            clocks: None,
        };
        Self::fitted(network, commands, on_death, &fittings)
    }

    /// As [`Processes::new`], with what the levers of disks and clocks need of each process.
    ///
    /// # Panics
    ///
    /// When there is a command for a node that the network has not.
    pub fn fitted(
        network: &dyn Network,
        commands: BTreeMap<Node, NodeCommand>,
        on_death: impl Fn(Death) + Send + Sync + 'static,
        fittings: &SpawnOptions,
    ) -> Self {
        let on_death: Arc<dyn Fn(Death) + Send + Sync> = Arc::new(on_death);
        let supervisors = commands.into_iter().map(|(node, command)| {
            let namespace = network.namespace(node).clone();
            let supervisor = Supervisor::new(node, command, namespace, on_death.clone(), fittings);
            (node, Arc::new(supervisor))
        });
        Self {
            supervisors: supervisors.collect(),
        }
    }

    /// SIGTERM, then SIGKILL if it has not ended by the deadline. A paused process is continued.
    /// Returns how it ended.
    ///
    /// # Errors
    ///
    /// When it does not run, or is not even gone after SIGKILL.
    pub fn stop(&self, node: Node, deadline: Duration) -> Result<ExitStatus, ProcessError> {
        self.supervisor(node)?.stop(deadline)
    }

    fn supervisor(&self, node: Node) -> Result<&Arc<Supervisor>, ProcessError> {
        self.supervisors
            .get(&node)
            .ok_or(ProcessError::NoSuchNode(node))
    }
}

impl Lifecycle for Processes {
    fn start(&self, node: Node) -> Result<u32, ProcessError> {
        self.supervisor(node)?.start()
    }

    fn kill(&self, node: Node) -> Result<Killed, ProcessError> {
        self.supervisor(node)?.kill()
    }

    fn pause(&self, node: Node) -> Result<Paused, ProcessError> {
        self.supervisor(node)?.pause()
    }

    fn resume(&self, node: Node) -> Result<u32, ProcessError> {
        self.supervisor(node)?.resume()
    }

    fn terminate(&self, node: Node, deadline: Duration) -> Result<Stopped, ProcessError> {
        self.supervisor(node)?.terminate(deadline)
    }

    fn listens(&self, node: Node) -> Result<bool, ProcessError> {
        self.supervisor(node)?.listens()
    }

    fn slow(&self, node: Node, percent: u8) -> Result<u32, ProcessError> {
        self.supervisor(node)?.slow(percent)
    }

    fn slowed(&self, node: Node) -> Option<Slowed> {
        self.supervisors.get(&node)?.slowed()
    }

    fn hasten(&self, node: Node) -> Result<Slowed, ProcessError> {
        self.supervisor(node)?.hasten()
    }

    fn limit_memory(&self, node: Node, room: u64) -> Result<Starved, ProcessError> {
        self.supervisor(node)?.limit_memory(room)
    }

    fn memory(&self, node: Node) -> Result<u64, ProcessError> {
        self.supervisor(node)?.memory()
    }

    fn refused_memory(&self, node: Node) -> Option<String> {
        self.supervisors.get(&node)?.refused_memory()
    }

    fn allow_memory(&self, node: Node) -> Result<(), ProcessError> {
        self.supervisor(node)?.allow_memory()
    }

    fn state(&self, node: Node) -> State {
        self.supervisors
            .get(&node)
            .map_or(State::Absent, |supervisor| supervisor.state())
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        for supervisor in self.supervisors.values() {
            // One that does not run is what we want.
            let _ = supervisor.kill();
        }
    }
}
