//! The evidence that comes with an invalid or undecided result.

use crate::history::{OperationId, Process, Time};
#[cfg(doc)]
use crate::model::Model;

/// A small set of operations that shows that a history is not linearizable.
///
/// ```text
///   p1  ├ write 2 ┤  ├ write 1 ┤                  `minimal`   write 1, read → 2
///   p2  ├ write 2 ┤               ├ read → 2 ┤    `early`     both writes of 2
///   p3  ├ write 3 ┤                               neither     write 3, which is irrelevant
/// ```
#[derive(Clone, Debug, PartialEq)]
pub struct Contradiction {
    /// The operations that contradict each other, in invocation order. They have no valid order
    /// regardless of whether, when, and with what result the other operations took effect, except
    /// that those in `early` keep their recorded times. Empty if the history was too long to
    /// reduce.
    pub minimal: Vec<OperationSummary>,
    /// The operations that would resolve the contradiction if they had not completed so early,
    /// grouped by their arguments. Their results make no difference.
    pub early: Vec<EarlyOperations>,
    /// True if every operation in `minimal` is necessary: ignoring the times and the result of any
    /// one of them allows a valid order. False if the budget did not suffice to establish that.
    pub is_minimal: bool,
    /// True if the contradiction holds in the presence of the other operations. False if those were
    /// too many to analyze, in which case `minimal` is only known to be contradictory by itself.
    pub is_whole: bool,
    /// The time by which the history is known to be invalid. Operations that completed later are
    /// treated as indeterminate.
    pub until: Time,
    /// The longest valid order of the operations in `minimal`, including any other operations that
    /// it needs.
    pub steps: Vec<OrderStep>,
    /// The first operation that would resolve the contradiction if it had been invoked earlier.
    pub late: Option<OperationSummary>,
    /// The end of the order in `steps` and the operations that cannot follow it. If `minimal` is
    /// empty, this describes the longest order of all operations instead.
    pub prefix: Prefix,
}

/// Operations with equal arguments that completed too early to resolve a contradiction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EarlyOperations {
    /// The operations, in invocation order.
    pub operations: Vec<OperationSummary>,
    /// An operation of the contradiction that was invoked after all of `operations` had completed.
    pub before: OperationSummary,
}

/// An operation as explanations show it, independent of the model's types.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OperationSummary {
    /// The id of the operation in its history.
    pub operation: OperationId,
    /// The process that invoked the operation.
    pub process: Process,
    /// The operation as [`Model::describe`] formats it, or as [`Model::describe_invocation`] does
    /// if the explanation ignores its result.
    pub what: String,
    /// The time of the invocation.
    pub invoked: Time,
    /// The time of the completion, or `None` if the operation is indeterminate.
    pub returned: Option<Time>,
}

impl OperationSummary {
    /// Returns true if this operation completed before `other` was invoked.
    pub(super) fn precedes(&self, other: &OperationSummary) -> bool {
        self.returned
            .is_some_and(|returned| returned < other.invoked)
    }
}

/// One step of a valid order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OrderStep {
    /// The operation that takes effect.
    pub telling: OperationSummary,
    /// True if the operation is part of the contradiction. If false, it is only assumed to take
    /// effect at this step, regardless of its recorded times.
    pub is_needed: bool,
    /// The state after this step as [`Model::describe_state`] formats it, or `None` if the step did
    /// not change the state.
    pub state: Option<String>,
}

/// The longest valid order that was found, and the reason that it ends.
#[derive(Clone, Debug, PartialEq)]
pub struct Prefix {
    /// The ids of the ordered operations.
    pub order: Vec<OperationId>,
    /// The state after `order`, as [`Model::describe_state`] formats it.
    pub state: String,
    /// The last operation in `order` that changed the state.
    pub writer: Option<OperationSummary>,
    /// The completed operations that real time allows to come next, earliest completion first.
    pub stuck: Vec<BlockedOperation>,
    /// The number of completed operations that are not in `order`.
    pub left: usize,
    /// The earliest completion time of an operation that is not in `order`, or `None` if `left` is
    /// 0.
    pub until: Option<Time>,
    /// The number of indeterminate operations.
    pub open: usize,
}

/// An operation at which the longest valid order ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockedOperation {
    /// The blocked operation.
    pub telling: OperationSummary,
    /// True if this operation can come next, but the remaining operations cannot follow it.
    pub can_follow: bool,
    /// What the operation would do at this point, from [`Model::describe_instead`].
    pub instead: Option<String>,
}
