//! Restarts nodes after a fault and waits until they serve requests. The new process of a node is
//! called its *successor*.

use std::{
    thread,
    time::{Duration, Instant},
};

use super::{
    context::{FaultContext, POLL_INTERVAL},
    hits::Hits,
    outcome::Failures,
};
use crate::{
    fault::DiskFaultKind,
    node::Node,
    process::{Lifecycle, ProcessError, State},
    proof::{StoppedProcess, Successor},
    sync::{lock, millis},
};

/// How long after healing a process may still exit because of the fault.
pub(crate) const LATE_EXIT: Duration = Duration::from_millis(500);

/// The maximum number of times that one fault retries starting a node.
pub(crate) const STARTS_MAX: u32 = 5;

/// Brings the nodes of one fault back. A stop request does not end its waits, because a heal must
/// be completed.
#[derive(Clone, Copy)]
pub(crate) struct Restarter<'a> {
    context: FaultContext<'a>,
    processes: &'a dyn Lifecycle,
}

impl<'a> Restarter<'a> {
    pub(crate) fn new(context: FaultContext<'a>, processes: &'a dyn Lifecycle) -> Self {
        Self { context, processes }
    }

    /// Restarts all `ended` nodes, then waits until each serves and records its new process.
    ///
    /// A node that crashes instead gets no new process. That is not a failure of the fault: the
    /// process backend reports it as an unexpected exit.
    pub(crate) fn restart_all<'p, T: StoppedProcess + 'p>(
        self,
        ended: impl IntoIterator<Item = &'p mut T>,
        failures: &mut Failures,
    ) {
        // After a crash during the cluster's first start, the harness starts the nodes itself.
        if self.context.fault().is_in_first_start() {
            return;
        }

        // All nodes are started first, because one may not serve without the others.
        self.await_power();
        let started = Instant::now();
        let mut starting = Vec::new();
        for process in ended {
            let pid = match self.processes.state(process.node()) {
                // A failed kill may have left the process running.
                State::Running { pid } => Ok(pid),
                _ => self.start_or_adopt(process.node()),
            };
            match pid {
                Ok(pid) => starting.push((process, pid)),
                Err(error) => failures.push_unhealed(error),
            }
        }

        for (process, pid) in starting {
            let node = process.node();
            match self.await_serving(node, pid, started) {
                Ok(successor) => process.replace(successor),
                Err(_) if matches!(self.processes.state(node), State::Died(_)) => {}
                Err(reason) => failures.push(reason),
            }
        }
    }

    /// Starts `node`, and waits until it serves.
    pub(crate) fn start_one(self, node: Node) -> Result<Successor, String> {
        self.await_power();
        let started = Instant::now();
        let pid = self.start_or_adopt(node);
        let pid = pid.map_err(|error| error.to_string())?;
        self.await_serving(node, pid, started)
    }

    /// Starts `node`, or returns the process that the heal of an overlapping fault started first.
    fn start_or_adopt(self, node: Node) -> Result<u32, ProcessError> {
        let started = self.processes.start(node);
        match (started, self.processes.state(node)) {
            (Err(_), State::Running { pid }) => Ok(pid),
            (started, _) => started,
        }
    }

    /// Waits until no power loss is in the middle of tearing down its nodes. The lock is released
    /// immediately, because starting a node may fire the trigger of another power loss, which then
    /// needs it.
    fn await_power(self) {
        drop(lock(self.context.driver.power_cut));
    }

    /// Waits until a status poll that began after `started` shows `node` serving. `pid` is the
    /// process that was started. If another fault kills and restarts the node first, the newer
    /// process also counts.
    pub(crate) fn await_serving(
        self,
        node: Node,
        mut pid: u32,
        started: Instant,
    ) -> Result<Successor, String> {
        let driver = self.context.driver;
        loop {
            let state = self.processes.state(node);
            if let State::Running { pid: current } | State::Paused { pid: current } = state {
                pid = current;
            }

            if driver.observer.serves_since(node, pid, started) {
                return Ok(Successor {
                    pid,
                    serving_after_ms: millis(started.elapsed()),
                });
            }

            if let State::Died(exit) = state {
                let exit_message = exit.exit_message().map(|line| format!(": {line}"));
                let exit_message = exit_message.unwrap_or_default();
                return Err(format!(
                    "{node} (pid {pid}) exited after its restart{exit_message}"
                ));
            }

            if driver.is_overdue(started, driver.timeouts.serving) {
                let waited_ms = driver.timeouts.serving.as_millis();
                return Err(format!(
                    "{node} (pid {pid}) did not serve within {waited_ms} ms"
                ));
            }
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// Watches `node` for `time`, and returns true if it exits on its own. A node may discover that
    /// its disk has lost data only after it contacts its peers.
    pub(crate) fn await_exit(self, node: Node, time: Duration) -> bool {
        let until = Instant::now() + time;
        while Instant::now() < until {
            match self.processes.state(node) {
                State::Died(_) => return true,
                // Another fault stopped the node and will restart it.
                State::Ended { .. } | State::Absent => return false,
                State::Running { .. } | State::Paused { .. } => thread::sleep(POLL_INTERVAL),
            }
        }
        false
    }

    /// Restarts `node` if it exited because of the fault that was just healed, and watches briefly
    /// for a late exit. Returns the new process, if this function started one.
    ///
    /// `was_restarted` is true if the fault itself restarted the node while it was active, to make
    /// it use its disk. This function then also waits for the node to serve. `hits` lists the
    /// processes that were exposed to the fault, and only their exits are attributed to it.
    pub(crate) fn restart_if_exited(
        self,
        node: Node,
        was_restarted: bool,
        hits: &mut Hits,
    ) -> Result<Option<Successor>, String> {
        let watch_time = LATE_EXIT.min(self.context.driver.timeouts.refusal);
        let mut successor = None;
        for _ in 0..STARTS_MAX {
            match self.processes.state(node) {
                State::Died(exit) if hits.explains(self.context, &exit) => {
                    successor = Some(self.replace_exited(node, hits)?);
                }
                // The fault's own restart killed the node, but failed to start it.
                State::Ended { .. } if was_restarted => {
                    successor = Some(self.start_one(node)?);
                }
                State::Running { pid } if was_restarted && successor.is_none() => {
                    // If the process exits instead, the next iteration restarts it.
                    let _ = self.await_serving(node, pid, Instant::now());
                }
                State::Running { .. } => {}
                // This fault did not stop the node.
                _ => break,
            }

            let has_exited = self.await_exit(node, watch_time);
            if !has_exited {
                break;
            }
        }
        Ok(successor)
    }

    /// Starts a node that exited because of the fault.
    ///
    /// Linux reports a failed writeback that the old process never saw to the next process that
    /// syncs the file. After failed writes, the fault therefore explains one more exit.
    fn replace_exited(self, node: Node, hits: &mut Hits) -> Result<Successor, String> {
        let first_start = self.start_one(node);
        let kind = self.context.fault().disk_fault_kind();
        let fails_writes = kind == Some(DiskFaultKind::WriteError);

        match self.processes.state(node) {
            State::Died(exit) if first_start.is_err() && fails_writes => {
                hits.record(node, exit.pid);
                self.start_one(node)
            }
            _ => first_start,
        }
    }
}
