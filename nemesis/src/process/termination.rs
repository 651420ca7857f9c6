//! Graceful termination of a node: SIGTERM, then SIGKILL after a timeout.
//!
//! The root process is signaled first, as an operator would do: a server stops its own workers, and
//! a wrapper may forward the signal. Many scripts do neither, so the other processes get SIGTERM
//! when the root exits or half of the timeout has elapsed.

use std::{
    os::unix::process::ExitStatusExt,
    process::ExitStatus,
    time::{Duration, Instant},
};

use rustix::process::Signal;

use super::{
    ProcessError,
    supervisor::{ExitRequest, ProcessState, SIGNAL_DEADLINE, Supervisor},
};
use crate::{proof::Stopped, sync::micros};

/// The outcome of a termination request.
struct Termination {
    pid: u32,
    /// The exit status, or `None` if it does not match a requested termination.
    status: Option<ExitStatus>,
    /// Whether any process had to be killed with SIGKILL.
    forced: bool,
}

impl Supervisor {
    /// Terminates the node and returns its exit status. Fails if the node crashed instead.
    pub(super) fn stop(&self, deadline: Duration) -> Result<ExitStatus, ProcessError> {
        let termination = self.request_exit(deadline)?;
        let status = termination.status;
        status.ok_or_else(|| self.wrong_state("stop", "exited unexpectedly instead"))
    }

    /// Terminates the node as a fault, and returns a record of how it exited, even if it crashed.
    pub(super) fn terminate(&self, deadline: Duration) -> Result<Stopped, ProcessError> {
        let sent = Instant::now();
        let termination = self.request_exit(deadline)?;
        let gone_after = sent.elapsed();
        let killed = |status: ExitStatus| status.signal() == Some(libc::SIGKILL);
        let status = match (&*self.lock(), termination.status) {
            (_, Some(status)) if termination.forced && !killed(status) => {
                format!("{status}, but its child processes had to be killed")
            }
            (_, Some(status)) => status.to_string(),
            (ProcessState::Died(exit), None) => exit.status.clone(),
            _ => "unknown".to_owned(),
        };
        let is_graceful =
            !termination.forced && termination.status.is_some_and(|status| !killed(status));
        Ok(Stopped {
            node: self.node,
            pid: termination.pid,
            status,
            in_order: is_graceful,
            gone_after_us: micros(gone_after),
            successor: None,
        })
    }

    /// Sends SIGTERM, then SIGKILL after `deadline`.
    fn request_exit(&self, deadline: Duration) -> Result<Termination, ProcessError> {
        let until = Instant::now() + deadline;
        let tree = {
            let mut state = self.lock();
            let process = self.live_process("stop", &mut state)?;
            process.exit_request = Some(ExitRequest::Terminate);
            process.interrupted_at.get_or_insert_with(Instant::now);
            process.log_at_stop = self.command.log.metadata().ok().map(|log| log.len());
            process.paused = false;
            process.tree.clone()
        };

        let check_sent = |sent: std::io::Result<()>| {
            sent.map_err(|source| self.call("pidfd_send_signal", source))
        };
        check_sent(tree.signal_root(Signal::TERM))?;
        // A stopped process cannot handle SIGTERM until it is resumed.
        let scan = tree.scan().unwrap_or_default();
        check_sent(tree.signal(&scan, Signal::CONT))?;

        // The root process gets half of the time to stop the others itself.
        tree.await_root_exit(Some(deadline / 2));
        let scan = tree.scan().unwrap_or_default();
        tree.signal_others(&scan, Signal::TERM);

        let left = until.saturating_duration_since(Instant::now());
        let (status, forced) = match self.await_exit(&tree, left) {
            Err(ProcessError::Deadline { .. }) => {
                self.kill_all(&tree)?;
                (self.await_exit(&tree, SIGNAL_DEADLINE)?, true)
            }
            ended => (ended?, false),
        };

        Ok(Termination {
            pid: tree.number(),
            status,
            forced,
        })
    }
}
