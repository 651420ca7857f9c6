//! What coverage wants to know of an operation.

use ordeal_checker::history::EventKind;
use ordeal_workloads::Kind;
use ordeal_workloads::catalogue::{found_nothing, kind_of};
use ordeal_workloads::pairing::Operation;
use target_node::protocol::ErrorCode;

/// What a worker asked for, and how long it was busy with that.
#[derive(Clone, Copy, Debug)]
pub(super) struct TimedRequest {
    pub(super) kind: Kind,
    /// When it was asked for, in nanoseconds on the run's clock.
    pub(super) from: u64,
    /// When it was over.
    pub(super) to: u64,
    pub(super) is_ok: bool,
    /// Whether the node served, and said no because of what is there.
    pub(super) is_declined: bool,
    /// Whether faults could come already.
    pub(super) is_main: bool,
}

/// Whether it failed because of what is there, as where another client holds the lock: unless the
/// failure names another reason.
fn is_declined(operation: &Operation) -> bool {
    let completion = operation.completion.as_ref();
    let error = completion.and_then(|answer| answer.error.as_ref());
    let is_of_node = |code: &str| {
        code == "NOT_CONNECTED" || serde_json::from_value::<ErrorCode>(code.into()).is_ok()
    };
    ordeal_workloads::Request::may_be_declined(&operation.invocation.f)
        && operation.has_failed()
        && !error.is_some_and(|error| is_of_node(&error.code))
}

impl TimedRequest {
    /// Of an operation; one without an answer lasts until `end`.
    pub(super) fn of(operation: &Operation, end: u64) -> Self {
        let (asked, answer) = (&operation.invocation, &operation.completion);
        let success = operation.success();
        TimedRequest {
            kind: if success.is_some_and(|answer| found_nothing(&answer.f, &answer.value)) {
                Kind::Read
            } else {
                kind_of(&asked.f, &asked.value)
            },
            from: asked.time.0,
            to: answer.as_ref().map_or(end, |answer| answer.time.0),
            is_ok: answer
                .as_ref()
                .is_some_and(|answer| answer.kind == EventKind::Ok),
            is_declined: is_declined(operation),
            is_main: asked.phase.is_none(),
        }
    }

    pub(super) fn took(&self) -> u64 {
        self.to.saturating_sub(self.from)
    }
}
