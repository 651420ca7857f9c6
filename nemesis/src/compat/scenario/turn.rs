//! The response of the stable API's scenario interpreter to one observation of the cluster. The
//! interpreter performs no I/O, so it returns the actions that its caller must perform.

use std::time::Duration;

use crate::engine::StepEvent;

/// An action that the caller of [`super::Interpreter::observe`] must perform.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Inject a fault, and report its state under `id` in later observations.
    Inject {
        /// The id of the fault.
        id: u32,
        /// The fault to inject.
        fault: crate::compat::Fault,
        /// The time after which the fault heals automatically, if any.
        lasts: Option<Duration>,
    },
    /// Heal the faults with these ids.
    Heal(Vec<u32>),
    /// Stop clients from starting new operations.
    Hold,
    /// Let clients start operations again.
    Resume,
}

/// The way in which a script ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum End {
    /// All steps were executed.
    Done,
    /// The step with this number (from 1) could not be completed, and the rest were not run.
    Missed(usize),
}

/// The result of processing one observation.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Turn {
    /// The actions to perform, in order.
    pub acts: Vec<Action>,
    /// The events to record.
    pub told: Vec<StepEvent>,
    /// How the script ended, or `None` if it is still running.
    pub end: Option<End>,
}
