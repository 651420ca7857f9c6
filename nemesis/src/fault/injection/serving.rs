//! Restarts nodes after a fault and waits until they serve requests.

use std::time::{Duration, Instant};

use super::{Failures, Injection};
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

/// Starts `node`, or returns the process that the heal of an overlapping fault has started first.
fn start_or_adopt(processes: &dyn Lifecycle, node: Node) -> Result<u32, ProcessError> {
    let started = processes.start(node);
    match (started, processes.state(node)) {
        (Err(_), State::Running { pid }) => Ok(pid),
        (started, _) => started,
    }
}

impl Injection<'_> {
    /// Restarts all `ended` nodes, then waits until each serves and records its new process.
    ///
    /// A node that crashes instead gets no new process. That is no failure of the fault: the
    /// process backend reports it as an unexpected exit.
    pub(crate) fn restart_all<'a, T: StoppedProcess + 'a>(
        &self,
        processes: &dyn Lifecycle,
        ended: impl IntoIterator<Item = &'a mut T>,
        failures: &mut Failures,
    ) {
        if self.planned.fault.is_in_first_start() {
            return;
        }
        self.await_power();
        let started = Instant::now();
        let mut waiting = Vec::new();
        for process in ended {
            let pid = match processes.state(process.node()) {
                // A failed kill may have left the process running.
                State::Running { pid } => Ok(pid),
                _ => start_or_adopt(processes, process.node()),
            };
            match pid {
                Ok(pid) => waiting.push((process, pid)),
                Err(error) => failures.push_unhealed(error),
            }
        }
        for (process, pid) in waiting {
            match self.await_serving(processes, process.node(), pid, started) {
                Ok(successor) => process.replace(successor),
                Err(_) if matches!(processes.state(process.node()), State::Died(_)) => {}
                Err(reason) => failures.push(reason),
            }
        }
    }

    pub(crate) fn start_one(
        &self,
        processes: &dyn Lifecycle,
        node: Node,
    ) -> Result<Successor, String> {
        self.await_power();
        let started = Instant::now();
        let pid = start_or_adopt(processes, node).map_err(|error| error.to_string())?;
        self.await_serving(processes, node, pid, started)
    }

    /// Waits for the end of a power cut. The lock is not kept, because a node's start may be what
    /// triggers the next one.
    fn await_power(&self) {
        drop(lock(self.driver.power_cut));
    }

    /// Waits until a status poll that began after `started` shows `node` serving. `pid` is the
    /// process that was started. If another fault kills and restarts the node first, the newer
    /// process also counts.
    pub(crate) fn await_serving(
        &self,
        processes: &dyn Lifecycle,
        node: Node,
        mut pid: u32,
        started: Instant,
    ) -> Result<Successor, String> {
        let timeout = self.driver.timeouts.serving;
        loop {
            let state = processes.state(node);
            if let State::Running { pid: current } | State::Paused { pid: current } = state {
                pid = current;
            }
            if self.driver.observer.serves_since(node, pid, started) {
                let serving_after_ms = millis(started.elapsed());
                return Ok(Successor {
                    pid,
                    serving_after_ms,
                });
            }
            if let State::Died(exit) = state {
                let exit_message = exit.exit_message().map(|line| format!(": {line}"));
                let exit_message = exit_message.unwrap_or_default();
                return Err(format!(
                    "{node} (pid {pid}) exited after its restart{exit_message}"
                ));
            }
            if self.driver.is_overdue(started, timeout) {
                let waited = timeout.as_millis();
                return Err(format!(
                    "{node} (pid {pid}) did not serve within {waited} ms"
                ));
            }
            self.sleep_to_poll();
        }
    }

    /// Returns true if `node` exits on its own within `time`. A node may discover that its disk has
    /// lost data only after it contacts its peers.
    pub(crate) fn exits_within(
        &self,
        processes: &dyn Lifecycle,
        node: Node,
        time: Duration,
    ) -> bool {
        let until = Instant::now() + time;
        while Instant::now() < until {
            match processes.state(node) {
                State::Died(_) => return true,
                // Another fault stopped the node and will restart it.
                State::Ended { .. } | State::Absent => return false,
                State::Running { .. } | State::Paused { .. } => self.sleep_to_poll(),
            }
        }
        false
    }

    /// Starts a node that exited because of the fault. Linux reports a failed writeback that the
    /// old process never saw to the next process that syncs the file, so after failed writes one
    /// more exit is the fault's too.
    fn replace_victim(
        &mut self,
        processes: &dyn Lifecycle,
        node: Node,
    ) -> Result<Successor, String> {
        let first_start = self.start_one(processes, node);
        let fails_writes = self.planned.fault.disk_fault_kind() == Some(DiskFaultKind::WriteError);
        match processes.state(node) {
            State::Died(exit) if first_start.is_err() && fails_writes => {
                self.record_hit(node, exit.pid);
                self.start_one(processes, node)
            }
            _ => first_start,
        }
    }

    /// Ensures that a node affected by the fault serves after healing. Restarts it if it exited
    /// because of the fault, even if it does so only now. If the injector already `restarted` it to
    /// make it exercise the fault, waits for it to serve. Returns the replacement process, if this
    /// function started one.
    pub(crate) fn settle(
        &mut self,
        processes: &dyn Lifecycle,
        node: Node,
        restarted: bool,
    ) -> Result<Option<Successor>, String> {
        let mut successor = None;
        for _ in 0..STARTS_MAX {
            match processes.state(node) {
                State::Died(exit) if self.explains(&exit) => {
                    successor = Some(self.replace_victim(processes, node)?);
                }
                State::Ended { .. } if restarted => {
                    successor = Some(self.start_one(processes, node)?);
                }
                State::Running { pid } if restarted && successor.is_none() => {
                    // If the process exits instead, the next iteration restarts it.
                    let _ = self.await_serving(processes, node, pid, Instant::now());
                }
                State::Running { .. } => {}
                // This fault did not stop the node.
                _ => break,
            }
            let grace = LATE_EXIT.min(self.driver.timeouts.refusal);
            if !self.exits_within(processes, node, grace) {
                break;
            }
        }
        Ok(successor)
    }
}
