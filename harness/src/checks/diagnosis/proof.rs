//! The ways in which a few operations can show what is wrong with a non-linearizable key.
//!
//! The checker proves only that no linearization exists. Each proof here is a sufficient condition
//! for that, so it holds whichever way the indeterminate operations are resolved.

use crate::finding::anomaly_kind::AnomalyKind;
use ordeal_checker::history::Time;
use ordeal_workloads::pairing::Operation;

/// The reason why one operation of a register, a counter or a lock is not linearizable.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Proof<'a> {
    /// The observed value had been overwritten before the operation began. The operand is an
    /// acknowledged write of a newer value, or a read that returned one.
    Stale(&'a Operation),
    /// Only this indeterminate compare-and-set wrote the observed value, and the value that it
    /// expected had been overwritten before it began.
    StaleSwap {
        swap: &'a Operation,
        /// The operation that shows the overwriting.
        newer: &'a Operation,
    },
    /// No operation wrote the observed value.
    Unwritten,
    /// Every write of the observed value failed, including this one.
    FailedWrite(&'a Operation),
    /// The observed value was first written by this operation, which began after the read ended.
    FutureWrite(&'a Operation),
    /// The observed sum contains this addition twice.
    AppliedTwice(&'a Operation),
    /// The lock was granted while the holder of this earlier `acquire` had not begun to release it.
    HeldTwice(&'a Operation),
}

impl<'a> Proof<'a> {
    /// Returns the kind of anomaly that this proves about `observer`, the operation with the
    /// illegal result.
    pub(crate) fn kind(self, observer: &Operation) -> AnomalyKind {
        match self {
            Proof::Stale(_) if function(observer) == "read" => AnomalyKind::StaleRead,
            Proof::Stale(_) | Proof::StaleSwap { .. } => AnomalyKind::StaleCompareAndSet,
            Proof::Unwritten => AnomalyKind::ReadOfUnwrittenValue,
            Proof::FailedWrite(_) => AnomalyKind::ReadOfFailedWrite,
            Proof::FutureWrite(_) => AnomalyKind::FutureRead,
            Proof::AppliedTwice(_) => AnomalyKind::DuplicatedWrite,
            Proof::HeldTwice(_) => AnomalyKind::LockHeldTwice,
        }
    }

    /// Returns the operation that the observer contradicts, if there is one.
    pub(crate) fn other(self) -> Option<&'a Operation> {
        match self {
            Proof::Unwritten => None,
            Proof::Stale(other)
            | Proof::StaleSwap { swap: other, .. }
            | Proof::FailedWrite(other)
            | Proof::FutureWrite(other)
            | Proof::AppliedTwice(other)
            | Proof::HeldTwice(other) => Some(other),
        }
    }
}

/// Returns the name of the operation, such as `read`.
pub(super) fn function(operation: &Operation) -> &str {
    &operation.invocation.f
}

/// Returns true for a failed operation, and for a compare-and-set that did not swap.
pub(super) fn had_no_effect(operation: &Operation) -> bool {
    operation.has_failed()
        || operation
            .success()
            .is_some_and(|event| event.value == false)
}

/// Returns the completion time of a successful `operation`.
pub(super) fn acknowledged(operation: &Operation) -> Option<Time> {
    operation.success().and(operation.completed())
}
