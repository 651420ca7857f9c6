//! The properties of an operation that the coverage checks use.

use ordeal_checker::history::EventKind;
use ordeal_workloads::Kind;
use ordeal_workloads::catalogue::{found_nothing, kind_of};
use ordeal_workloads::pairing::Operation;
use target_node::protocol::ErrorCode;

/// The kind, timing and outcome of one operation.
#[derive(Clone, Copy, Debug)]
pub(super) struct TimedRequest {
    pub(super) kind: Kind,
    /// The time of the invocation, in nanoseconds on the run's clock.
    pub(super) from: u64,
    /// The time of the completion, in nanoseconds on the run's clock.
    pub(super) to: u64,
    pub(super) is_ok: bool,
    /// Whether a working node rejected the request because of the object's state, such as a held
    /// lock.
    pub(super) is_declined: bool,
    /// Whether the operation was invoked in the main phase.
    pub(super) is_main: bool,
}

/// Returns true if `operation` failed because of the object's state, as when another client holds
/// the lock. A failure with a connection or node error code does not qualify.
fn is_declined(operation: &Operation) -> bool {
    let completion = operation.completion.as_ref();
    let error = completion.and_then(|completion| completion.error.as_ref());
    let is_node_error = |code: &str| {
        code == "NOT_CONNECTED" || serde_json::from_value::<ErrorCode>(code.into()).is_ok()
    };
    ordeal_workloads::Request::may_be_declined(&operation.invocation.f)
        && operation.has_failed()
        && !error.is_some_and(|error| is_node_error(&error.code))
}

impl TimedRequest {
    /// Summarizes `operation`. If it never completed, it is taken to last until `end`.
    pub(super) fn of(operation: &Operation, end: u64) -> Self {
        let (invocation, completion) = (&operation.invocation, &operation.completion);
        let success = operation.success();
        TimedRequest {
            kind: if success
                .is_some_and(|completion| found_nothing(&completion.f, &completion.value))
            {
                Kind::Read
            } else {
                kind_of(&invocation.f, &invocation.value)
            },
            from: invocation.time.0,
            to: completion
                .as_ref()
                .map_or(end, |completion| completion.time.0),
            is_ok: completion
                .as_ref()
                .is_some_and(|completion| completion.kind == EventKind::Ok),
            is_declined: is_declined(operation),
            is_main: invocation.phase.is_none(),
        }
    }

    pub(super) fn took(&self) -> u64 {
        self.to.saturating_sub(self.from)
    }
}
