//! Ends a run at its limit, if a phase that cannot be shortened is still in progress.

use crate::output::console::print_error_line;
use crate::output::shell::quoted_path;
use crate::run::RunSetting;
use crate::verdict::Exit;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};

/// A guard that makes the process exit at the limit of its run, until it is dropped. The sandbox
/// then removes the cluster.
pub(super) struct Deadline {
    _cancel: Sender<()>,
}

impl Deadline {
    pub(super) fn enforce(setting: &RunSetting) -> Self {
        let (cancel, canceled) = channel();
        if let Some(limit) = setting.limit {
            let left = limit.total.0.saturating_sub(setting.clock.elapsed());
            let directory = quoted_path(setting.directory.path());
            std::thread::spawn(move || {
                if canceled.recv_timeout(left) == Err(RecvTimeoutError::Timeout) {
                    print_error_line(format_args!(
                        "ordeal: undecided: the limit of {} was too short for a verdict; raise \
                         --limit, or check the partial history with `ordeal check {directory}`",
                        limit.total
                    ));
                    std::process::exit(i32::from(Exit::Undecided.code()));
                }
            });
        }
        Deadline { _cancel: cancel }
    }
}
