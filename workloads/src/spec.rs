//! What each workload says of itself: all that there is to know before it is used.

use crate::check::{Axis, Checker, HistoryCheck};
use crate::form::RequestForm;
use crate::samples::SampleOperation;
use crate::window::Windows;
use crate::workload::Workload;

/// One workload.
pub(crate) struct WorkloadSpec {
    /// Its name on the command line and in a plan.
    pub(crate) name: &'static str,
    /// What it does and what it finds, in one line.
    pub(crate) summary: &'static str,
    /// Which requests a target has to serve, in one line, …
    pub(crate) functions: &'static str,
    /// … and one by one.
    pub(crate) requests: &'static [RequestForm],
    /// What part of `mixed` it is.
    pub(crate) share: Share,
    /// Which mistakes of a system it finds.
    pub(crate) detects: DetectionAxes,
    /// What the manual says of it.
    pub(crate) manual: Manual,
    /// The checks of the workload, each with its category.
    pub(crate) checks: &'static [(Axis, NewChecker)],
    /// Creates the workload with the given key usage.
    pub(crate) build: fn(Windows) -> Box<dyn Workload>,
}

type NewChecker = fn() -> Box<dyn Checker>;

impl WorkloadSpec {
    /// Returns the checks, labeled with the name of the workload.
    pub(crate) fn checks(&self) -> Vec<HistoryCheck> {
        let checks = self.checks.iter();
        checks
            .map(|&(axis, new_checker)| HistoryCheck::new(self.name, axis, new_checker))
            .collect()
    }
}

/// How much of what `mixed` asks for is for a workload.
pub(crate) enum Share {
    /// So much, and a target that does not serve it does not serve `mixed`.
    Always(u32),
    /// So much of a target that serves it.
    WhereServed(u32),
    /// Nothing.
    None,
}

/// On which axis a mistake shows; nothing where a system may do that, or nobody looks. A write that
/// is lost shows on durability.
pub(crate) struct DetectionAxes {
    /// An answer of some time ago, …
    pub(crate) old_answer: Option<Axis>,
    /// … and at the end of the run.
    pub(crate) old_last_answer: Option<Axis>,
    /// A write that happens a second time.
    pub(crate) second_write: Option<Axis>,
}

impl DetectionAxes {
    /// All of that on consistency.
    pub(crate) const INCONSISTENT: DetectionAxes = DetectionAxes {
        old_answer: Some(Axis::Consistency),
        old_last_answer: Some(Axis::Consistency),
        second_write: Some(Axis::Consistency),
    };
}

/// What the manuals say of it.
pub(crate) struct Manual {
    /// What clients do, …
    pub(crate) clients: &'static str,
    /// … and what must then hold, in a few words each.
    pub(crate) promise: &'static str,
    /// What else there is to know, in Markdown.
    pub(crate) text: &'static str,
    /// The smallest history that is right.
    pub(crate) right: fn() -> Vec<SampleOperation<'static>>,
    /// What is wrong with another one, …
    pub(crate) fault: &'static str,
    /// … which is this.
    pub(crate) wrong: fn() -> Vec<SampleOperation<'static>>,
}
