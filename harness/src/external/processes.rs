//! The process backend of an external cluster, which offers kills and pauses.
//!
//! ordeal cannot observe these processes. It infers a node's state from the faults that it has
//! injected, each of which is a [`Lease`], and from what their `confirm` commands print.

use super::commands::numbers;
use super::leases::{Lease, Leases, NotInjected};
use super::undo::NodeFault;
use crate::target::parts::TaskError;
use ordeal_nemesis::Node;
use ordeal_nemesis::process::{Lifecycle, ProcessError, State};
use ordeal_nemesis::proof::{Killed, Paused, Slowed, Starved, Stopped};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The interval between two runs of a `confirm` command.
const CONFIRM_INTERVAL: Duration = Duration::from_millis(100);

/// A function that returns true if a node has responded to a status poll that began after the given
/// time.
type HasResponded = Box<dyn Fn(Node, Instant) -> bool + Send + Sync>;

/// The nodes' processes, as far as commands reveal them. An unknown process id is 0.
pub(crate) struct ExternalProcesses {
    leases: Arc<Leases>,
    /// The time within which a fault must be confirmed.
    timeout: Duration,
    has_responded: HasResponded,
    nodes: Mutex<BTreeMap<Node, Process>>,
}

#[derive(Clone, Default)]
struct Process {
    pid: u32,
    fault: Option<ActiveFault>,
}

/// A kill or a pause that has not been healed.
#[derive(Clone)]
struct ActiveFault {
    lease: Arc<Lease>,
    since: Instant,
}

/// The numbers that a `confirm` command printed, in this order, and the time until it succeeded. A
/// missing number is 0.
struct Confirmed {
    pid: u32,
    threads: u32,
    processes: u32,
    after_us: u64,
}

impl Confirmed {
    fn new(output: &str, after: Duration) -> Self {
        let printed = numbers(output).unwrap_or_default();
        let number = |index: usize| printed.get(index).copied().unwrap_or(0);
        Confirmed {
            pid: number(0),
            threads: number(1),
            processes: number(2),
            after_us: u64::try_from(after.as_micros()).unwrap_or(u64::MAX),
        }
    }
}

impl ExternalProcesses {
    pub(crate) fn new(leases: Arc<Leases>, timeout: Duration, has_responded: HasResponded) -> Self {
        ExternalProcesses {
            leases,
            timeout,
            has_responded,
            nodes: Mutex::default(),
        }
    }

    fn get(&self, node: Node) -> Process {
        self.nodes.lock().get(&node).cloned().unwrap_or_default()
    }

    /// Injects and confirms `fault`. `verb` names the action in an error.
    fn inject(
        &self,
        node: Node,
        fault: NodeFault,
        verb: &'static str,
    ) -> Result<Confirmed, ProcessError> {
        let started = Instant::now();
        let old = self.get(node);
        let lease = self.leases.inject(node, fault);
        let confirmed = lease.and_then(|lease| self.await_confirmation(lease));
        let (lease, result) = match confirmed {
            Ok((lease, output)) => (Some(lease), Ok(Confirmed::new(&output, started.elapsed()))),
            Err(NotInjected { error, remains }) => (remains, Err(failed(node, verb, error))),
        };

        // Record the fault if it is active. That includes a failed injection whose rollback failed
        // too.
        if let Some(lease) = lease {
            let pid = result.as_ref().map_or(old.pid, |confirmed| confirmed.pid);
            let fault = Some(ActiveFault {
                lease,
                since: Instant::now(),
            });
            self.nodes.lock().insert(node, Process { pid, fault });

            // An earlier fault can only be a pause, which the kill replaces. If healing it fails,
            // the end of the run tries again.
            if let Some(pause) = old.fault {
                let _ = self.leases.heal(&pause.lease);
            }
        }
        result
    }

    /// Repeats the `confirm` command until it succeeds, and returns its output. Heals the fault if
    /// the command breaks or the timeout passes.
    fn await_confirmation(&self, lease: Arc<Lease>) -> Result<(Arc<Lease>, String), NotInjected> {
        let until = Instant::now() + self.timeout;
        loop {
            match self.leases.confirm(&lease) {
                Ok(output) => return Ok((lease, output)),
                Err(TaskError::Refused(_)) if Instant::now() < until => {
                    std::thread::sleep(CONFIRM_INTERVAL);
                }
                Err(error) => {
                    let error = TaskError::Unclear(format!("it was not confirmed: {error}"));
                    return Err(self.leases.roll_back(lease, error));
                }
            }
        }
    }

    /// Heals the active fault of `node`, which must be `expected`. Returns the node's process id.
    fn heal(
        &self,
        node: Node,
        expected: &NodeFault,
        verb: &'static str,
    ) -> Result<u32, ProcessError> {
        let Process { mut pid, fault } = self.get(node);
        let fault = fault.filter(|fault| fault.lease.undo.fault == *expected);
        let ActiveFault { lease, since } = fault.ok_or_else(|| self.wrong_state(node, verb))?;

        let is_kill = *expected == NodeFault::Kill;
        if is_kill && (self.has_responded)(node, since) {
            (self.leases.warn)(format!(
                "{node} responded before its kill was healed; a supervisor restarted it, or its \
                 address belongs to another host"
            ));
        }

        let output = self.leases.heal(&lease).map_err(|error| {
            let source = io::Error::other(error);
            let call = verb;
            ProcessError::Call { node, call, source }
        })?;
        if is_kill {
            // Healing a kill starts the node, which has a new pid and may have lost its partitions.
            pid = output.parse().unwrap_or(0);
            self.leases.renew_partitions(node);
        }
        self.nodes.lock().insert(node, Process { pid, fault: None });
        Ok(pid)
    }

    fn wrong_state(&self, node: Node, verb: &'static str) -> ProcessError {
        let is = match self.state(node) {
            State::Running { .. } => "is running",
            State::Paused { .. } => "is paused",
            _ => "is not running",
        };
        let is = is.to_owned();
        ProcessError::State { verb, node, is }
    }
}

fn failed(node: Node, verb: &'static str, error: TaskError) -> ProcessError {
    if let TaskError::Refused(reason) = error {
        let is = format!("refused: {reason}");
        return ProcessError::State { verb, node, is };
    }
    let call = verb;
    let source = io::Error::other(error);
    ProcessError::Call { node, call, source }
}

/// Implements methods of [`Lifecycle`] that no valid plan of an external cluster calls.
///
/// `"stop" terminate(Duration) -> Stopped;` defines `terminate(&self, Node, Duration)`, which
/// returns an error with the verb "stop".
macro_rules! unsupported {
    ($($verb:literal $name:ident($($type:ty),*) -> $result:ty;)*) => {$(
        fn $name(&self, node: Node, $(_: $type),*) -> Result<$result, ProcessError> {
            Err(ProcessError::State { verb: $verb, node, is: "is external".to_owned() })
        }
    )*};
}

impl Lifecycle for ExternalProcesses {
    fn start(&self, node: Node) -> Result<u32, ProcessError> {
        self.heal(node, &NodeFault::Kill, "start")
    }

    fn kill(&self, node: Node) -> Result<Killed, ProcessError> {
        if matches!(self.state(node), State::Ended { .. }) {
            return Err(self.wrong_state(node, "kill"));
        }
        let confirmed = self.inject(node, NodeFault::Kill, "kill")?;
        Ok(Killed {
            node,
            pid: confirmed.pid,
            gone_after_us: confirmed.after_us,
            successor: None,
        })
    }

    fn pause(&self, node: Node) -> Result<Paused, ProcessError> {
        if !matches!(self.state(node), State::Running { .. }) {
            return Err(self.wrong_state(node, "pause"));
        }
        let confirmed = self.inject(node, NodeFault::Pause, "pause")?;
        Ok(Paused {
            node,
            pid: confirmed.pid,
            processes: confirmed.processes.max(1),
            threads: confirmed.threads,
            stopped_after_us: confirmed.after_us,
        })
    }

    fn resume(&self, node: Node) -> Result<u32, ProcessError> {
        self.heal(node, &NodeFault::Pause, "resume")
    }

    fn state(&self, node: Node) -> State {
        let Process { pid, fault } = self.get(node);
        match fault {
            None => State::Running { pid },
            Some(fault) if fault.lease.undo.fault == NodeFault::Pause => State::Paused { pid },
            Some(_) => State::Ended { pid },
        }
    }

    fn slowed(&self, _: Node) -> Option<Slowed> {
        None
    }

    unsupported! {
        "stop" terminate(Duration) -> Stopped;
        "inspect" listens() -> bool;
        "throttle" slow(u8) -> u32;
        "throttle" hasten() -> Slowed;
        "limit" limit_memory(u64) -> Starved;
        "inspect" memory() -> u64;
        "limit" allow_memory() -> ();
    }
}
