//! The properties of an operation that the coverage checks use.

use crate::custom::OperationKinds;
use ordeal_checker::history::EventKind;
use ordeal_workloads::Kind;
use ordeal_workloads::catalogue::found_nothing;
use ordeal_workloads::internal::is_declined;
use ordeal_workloads::pairing::Operation;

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

impl TimedRequest {
    /// Summarizes `operation`. If it never completed, it is taken to last until `end`.
    pub(super) fn of(operation: &Operation, end: u64, kinds: &OperationKinds) -> Self {
        let invocation = &operation.invocation;
        let completion = &operation.completion;
        let success = if kinds.is_custom() {
            None
        } else {
            operation.success()
        };
        // An operation that found nothing, such as a dequeue from an empty queue, has only read.
        let has_found_nothing =
            success.is_some_and(|completion| found_nothing(&completion.f, &completion.value));
        TimedRequest {
            kind: if has_found_nothing {
                Kind::Read
            } else {
                kinds.kind(&invocation.f, &invocation.value)
            },
            from: invocation.time.0,
            to: completion
                .as_ref()
                .map_or(end, |completion| completion.time.0),
            is_ok: completion
                .as_ref()
                .is_some_and(|completion| completion.kind == EventKind::Ok),
            is_declined: completion.as_ref().is_some_and(is_declined),
            is_main: invocation.phase.is_none(),
        }
    }
}
