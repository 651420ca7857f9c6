//! The end of a node: seen, told and reaped.
//!
//! ```text
//!  the first process ends
//!    ├─ told to end ───────────────▶ the others take their time ─┐
//!    ├─ in order, others listen ───▶ the node goes on in them ───┤
//!    └─ else ──────────────────────▶ the others are killed ──────┴▶ nobody is left: it is reaped
//! ```

use std::{
    os::{fd::AsFd, unix::process::ExitStatusExt},
    process::ExitStatus,
    thread,
    time::{Duration, Instant},
};

use rustix::process::{Signal, WaitId, WaitIdOptions, waitid};

use super::{
    Death, log,
    supervisor::{ExitRequest, LiveProcess, ProcessState, SIGNAL_DEADLINE, Supervisor},
};
use crate::process_tree::ProcessTree;

/// How long whoever a first process has left has until it listens: as a server takes to come up.
const DAEMON_UP_WITHIN: Duration = Duration::from_secs(10);

/// Between two looks at whether a daemon is up.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// What is killed goes within microseconds, unless it is stuck in the kernel.
const KILL_INTERVAL: Duration = Duration::from_micros(200);

impl Supervisor {
    /// Waits until nobody is left of the node, reaps the first one and says how it ended.
    pub(super) fn watch(&self, tree: &ProcessTree) {
        tree.await_root_exit(None);
        let root_status = status(tree, WaitIdOptions::NOWAIT);
        let lived_on = self.outlive_root(tree, root_status);
        let mut state = self.lock();
        // Whoever came of it and is left would hold its ports against its successor.
        self.kill_descendants(tree);
        let ProcessState::Live(LiveProcess {
            exit_request,
            log_from,
            ..
        }) = &*state
        else {
            unreachable!("only the watching thread ends a life, and there is one for each")
        };
        let pid = tree.number();
        let ended = status(tree, WaitIdOptions::empty());
        let status = if lived_on {
            format!("{ended}, and later what it had left in the background")
        } else {
            ended.to_string()
        };
        let was_requested =
            is_as_requested(*exit_request, ended) || (lived_on && exit_request.is_some());
        let death = (!was_requested).then(|| Death {
            node: self.node,
            pid,
            status,
            panic: log::panic(&self.command.log, *log_from),
            log_tail: log::tail(&self.command.log, *log_from),
        });
        // First the finding, then the state: whoever sees the one can rely on the other.
        if let Some(death) = &death {
            (self.on_death)(death.clone());
        }
        *state = death.map_or(ProcessState::Ended(pid, ended), ProcessState::Died);
        self.changed.notify_all();
    }

    /// Waits as long as those go on that the first process has left, where they may. Returns
    /// whether it ended in order and left anybody.
    fn outlive_root(&self, tree: &ProcessTree, root_status: ExitStatus) -> bool {
        let (ended, mut is_up, mut lived_on) = (Instant::now(), false, false);
        let mut found_none = 0;
        loop {
            let exit_request = match &*self.lock() {
                ProcessState::Live(process) => process.exit_request,
                _ => None,
            };
            // Whoever is left is killed.
            if !root_status.success() && exit_request != Some(ExitRequest::Terminate) {
                return false;
            }
            let scan = tree.scan().unwrap_or_default();
            // Between two looks one may have started another, and ended.
            found_none = if scan.is_empty() { found_none + 1 } else { 0 };
            lived_on |= root_status.success() && !scan.is_empty();
            let may_go_on = match exit_request {
                Some(ExitRequest::Kill) => false,
                Some(ExitRequest::Terminate) => true,
                None => {
                    is_up |= !is_up && !scan.is_empty() && self.is_listening().unwrap_or(false);
                    is_up || ended.elapsed() < DAEMON_UP_WITHIN
                }
            };
            if scan.is_over() || found_none == 2 || !may_go_on {
                return lived_on;
            }
            scan.await_any_exit(if is_up {
                SIGNAL_DEADLINE
            } else {
                POLL_INTERVAL
            });
        }
    }

    /// Kills whoever came of a process that has ended, in whatever group or session, until nobody
    /// is found: what one scan found may have started another before it was killed.
    fn kill_descendants(&self, tree: &ProcessTree) {
        let (began, mut found_none) = (Instant::now(), 0);
        while found_none < 2 && began.elapsed() < SIGNAL_DEADLINE {
            let scan = tree.scan().unwrap_or_default();
            if scan.is_over() {
                return;
            }
            found_none = if scan.is_empty() { found_none + 1 } else { 0 };
            if !scan.is_empty() {
                tree.signal_others(&scan, Signal::KILL);
                thread::sleep(KILL_INTERVAL);
            }
        }
    }
}

/// How the first process has ended.
fn status(tree: &ProcessTree, options: WaitIdOptions) -> ExitStatus {
    let ended = waitid(
        WaitId::PidFd(tree.pidfd().as_fd()),
        WaitIdOptions::EXITED | options,
    );
    ExitStatus::from_raw(match ended.ok().flatten() {
        Some(status) => match status.terminating_signal() {
            Some(signal) => signal | if status.dumped() { 0x80 } else { 0 },
            None => status.exit_status().unwrap_or(0) << 8,
        },
        // Somebody reaped our child: we cannot know how it ended, so it counts as unplanned.
        None => 0,
    })
}

/// What a program that ends because of a signal returns: success, or 128 and SIGINT or SIGTERM.
const ORDERLY: [i32; 3] = [0, 130, 143];

/// Whether a process that ended so did what it was told.
fn is_as_requested(exit_request: Option<ExitRequest>, status: ExitStatus) -> bool {
    let by = |signal: Signal| status.signal() == Some(signal.as_raw());
    match exit_request {
        None => false,
        Some(ExitRequest::Kill) => by(Signal::KILL),
        Some(ExitRequest::Terminate) => {
            let in_order = status.code().is_some_and(|code| ORDERLY.contains(&code));
            in_order || by(Signal::TERM) || by(Signal::KILL)
        }
    }
}
