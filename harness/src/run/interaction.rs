//! The state of a run that has a prompt: a session, or a run that pauses at a violation.

use crate::plan::Plan;
use crate::prompt::Prompt;
use ordeal_checker::history::Time;
use ordeal_nemesis::internal::OutsideView;
use parking_lot::Mutex;
use std::sync::OnceLock;

/// The prompt of a run, and what has happened at it.
pub(crate) struct Interaction {
    pub(crate) prompt: Prompt,
    /// The processes as seen from outside the sandbox, whose pids a debugger needs. It is `None` if
    /// `/proc` cannot be opened.
    pub(super) outside: Option<OutsideView>,
    /// Whether the run has yet to pause at its first violation.
    pub(super) is_pause_pending: Mutex<bool>,
    /// The time at which the user first ran a program of their own.
    pub(super) first_exec: OnceLock<Time>,
    /// The plan that repeats the steps of the session so far.
    pub(super) recorded_plan: Mutex<Option<Plan>>,
}

impl Interaction {
    /// Creates the state. Call this before entering the sandbox.
    pub(crate) fn new(prompt: Prompt, pauses_on_violation: bool) -> Self {
        Interaction {
            prompt,
            outside: OutsideView::open().ok(),
            is_pause_pending: Mutex::new(pauses_on_violation),
            first_exec: OnceLock::new(),
            recorded_plan: Mutex::default(),
        }
    }
}
