//! The termination of a node on request: SIGTERM, a deadline, SIGKILL.
//!
//! The root process gets the signal, as from whoever operates it: a server ends its workers by
//! itself, a wrapper may pass the signal on. Whoever it leaves gets it too when it has ended, and
//! everybody when half of the time is over, since many a script does neither.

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

/// How a node ended that was asked to.
struct Termination {
    pid: u32,
    /// `None`: it ended as nobody does who was asked to.
    status: Option<ExitStatus>,
    /// Whether somebody of it had to be killed for it.
    forced: bool,
}

impl Supervisor {
    pub(super) fn stop(&self, deadline: Duration) -> Result<ExitStatus, ProcessError> {
        let termination = self.request_exit(deadline)?;
        let status = termination.status;
        status.ok_or_else(|| self.wrong_state("stop", "died by itself instead"))
    }

    pub(super) fn terminate(&self, deadline: Duration) -> Result<Stopped, ProcessError> {
        let sent = Instant::now();
        let termination = self.request_exit(deadline)?;
        let gone_after = sent.elapsed();
        let killed = |status: ExitStatus| status.signal() == Some(libc::SIGKILL);
        let status = match (&*self.lock(), termination.status) {
            (_, Some(status)) if termination.forced && !killed(status) => {
                format!("{status}, but others of it had to be killed")
            }
            (_, Some(status)) => status.to_string(),
            (ProcessState::Died(death), None) => death.status.clone(),
            _ => "unknown".to_owned(),
        };
        Ok(Stopped {
            node: self.node,
            pid: termination.pid,
            status,
            in_order: !termination.forced
                && termination.status.is_some_and(|status| !killed(status)),
            gone_after_us: micros(gone_after),
            successor: None,
        })
    }

    /// SIGTERM, and SIGKILL after the deadline.
    fn request_exit(&self, deadline: Duration) -> Result<Termination, ProcessError> {
        let until = Instant::now() + deadline;
        let tree = {
            let mut state = self.lock();
            let process = self.live_process("stop", &mut state)?;
            process.exit_request = Some(ExitRequest::Terminate);
            process.paused = false;
            process.tree.clone()
        };
        let sent = |sent: std::io::Result<()>| {
            sent.map_err(|source| self.call("pidfd_send_signal", source))
        };
        sent(tree.signal_root(Signal::TERM))?;
        // A stopped process would keep the signal pending.
        let scan = tree.scan().unwrap_or_default();
        sent(tree.signal(&scan, Signal::CONT))?;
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
