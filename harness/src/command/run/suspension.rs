//! Keeps Ctrl-Z from suspending only a part of a run that reads from the terminal.
//!
//! Only the process outside the sandbox belongs to the shell's job. If it stopped, the shell would
//! prompt again, while the harness went on reading the same terminal.

use nix::sys::signal::{SigSet, Signal};

/// A guard that blocks SIGTSTP. The process that stays outside a sandbox never drops it.
pub(super) struct BlockedSuspension(SigSet);

impl BlockedSuspension {
    pub(super) fn new() -> Self {
        let signals = SigSet::from(Signal::SIGTSTP);
        signals.thread_block().expect("the signal is valid");
        BlockedSuspension(signals)
    }
}

impl Drop for BlockedSuspension {
    fn drop(&mut self) {
        self.0.thread_unblock().expect("the signal is valid");
    }
}
