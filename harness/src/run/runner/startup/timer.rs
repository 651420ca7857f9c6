//! The startup timeout, and the errors of a cluster that exceeds it.

use super::diagnosis::diagnose;
use crate::plan::Pace;
use crate::run::error::RunError;
use crate::run::runner::context::RunContext;
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::Deadline;
use std::time::Duration;

/// The one timeout that all steps of the startup share. A busy machine extends it.
pub(super) struct StartupTimer<'r> {
    run: &'r RunContext<'r>,
    start: Time,
}

impl<'r> StartupTimer<'r> {
    pub(super) fn start(run: &'r RunContext<'r>) -> Self {
        let start = run.setting.clock.now();
        StartupTimer { run, start }
    }

    /// Returns true if the startup timeout has passed.
    pub(super) fn is_overdue(&self) -> bool {
        let timeout = self.run.setting.parts.target.times().start;
        Deadline::new(self.start.0, timeout).has_passed(&self.run.deadline_clock)
    }

    /// Returns the timeout of the next request. Unless the user has set it, it grows with the wait,
    /// so that a slow system gets far enough to be measured.
    pub(super) fn request_timeout(&self) -> Duration {
        let plan = &self.run.plan;
        (self.waited() / 2).clamp(plan.clients.op_timeout.0, Pace::of(plan).longest_timeout())
    }

    /// Returns the error for a cluster that was not set up in time. `last` is the last failure.
    pub(super) fn not_set_up(&self, last: String) -> RunError {
        RunError::NotSetUp {
            within: self.waited(),
            last: self.with_after_start(last),
            cause: diagnose(self.run).map(|cause| cause.to_string()),
            logs: self.log_directory(),
        }
    }

    /// Returns the error for a cluster that acknowledged no write. `last` is the last failure.
    pub(super) fn never_served(&self, last: String) -> RunError {
        RunError::NeverServed {
            within: self.waited(),
            last: self.with_after_start(last),
            cause: diagnose(self.run).map(|cause| cause.to_string()),
            logs: self.log_directory(),
        }
    }

    /// Describes the first `after_start` command that has yet to succeed.
    pub(super) fn pending_after_start(&self) -> Option<String> {
        let directory = &self.run.setting.directory;
        Node::first(self.run.plan.cluster.nodes)
            .find_map(|node| directory.pending_after_start(node))
    }

    /// Adds a failing `after_start` command to the failure `last`, which it may well explain.
    fn with_after_start(&self, last: String) -> String {
        match self.pending_after_start() {
            Some(pending) => format!("{last}; {pending}"),
            None => last,
        }
    }

    /// Returns the real time since the start, in whole seconds and at least one.
    fn waited(&self) -> Duration {
        let now = self.run.setting.clock.now();
        let waited = Duration::from_nanos(now.0.saturating_sub(self.start.0));
        Duration::from_secs(waited.as_secs().max(1))
    }

    fn log_directory(&self) -> String {
        let directory = self.run.setting.directory.file("nodes");
        directory.display().to_string()
    }
}
