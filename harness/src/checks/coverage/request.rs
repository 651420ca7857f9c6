//! The properties of an operation that the coverage checks use.

use crate::custom::OperationKinds;
use crate::timeline::Interval;
use crate::timeline::operation::{self, Phase, phase};
use ordeal_checker::history::{EventKind, Time};
use ordeal_workloads::Kind;
use ordeal_workloads::internal::is_declined;
use ordeal_workloads::pairing::Operation;

/// The kind, timing and outcome of one operation.
#[derive(Clone, Copy, Debug)]
pub(super) struct TimedRequest {
    pub(super) kind: Kind,
    pub(super) during: Interval,
    pub(super) is_ok: bool,
    /// Whether a working node rejected the request because of the object's state, such as a held
    /// lock.
    pub(super) is_declined: bool,
    /// Whether the operation was invoked in the main phase.
    pub(super) is_main: bool,
}

impl TimedRequest {
    /// Summarizes `operation`. If it never completed, it is taken to last until `end`.
    pub(super) fn of(operation: &Operation, end: Time, kinds: &OperationKinds) -> Self {
        let invocation = &operation.invocation;
        let completion = &operation.completion;
        let (f, value) = (&invocation.f, &invocation.value);
        TimedRequest {
            kind: match operation.success() {
                Some(success) => kinds.kind_of_success(f, value, &success.value),
                None => kinds.kind(f, value),
            },
            during: operation::during(operation).or_until(end),
            is_ok: completion
                .as_ref()
                .is_some_and(|completion| completion.kind == EventKind::Ok),
            is_declined: completion.as_ref().is_some_and(is_declined),
            is_main: phase(invocation) == Phase::Main,
        }
    }
}
