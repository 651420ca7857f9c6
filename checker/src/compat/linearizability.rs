//! The former names and methods of [`linearizability`](crate::linearizability).

use super::Finding;
use crate::linearizability::{
    BlockedOperation, EarlyOperations, Linearizability, OperationSummary, OrderStep,
};

/// The former name of [`OperationSummary`].
#[deprecated(note = "renamed to `OperationSummary`")]
pub type Telling = OperationSummary;

/// The former name of [`EarlyOperations`].
#[deprecated(note = "renamed to `EarlyOperations`")]
pub type Early = EarlyOperations;

/// The former name of [`BlockedOperation`].
#[deprecated(note = "renamed to `BlockedOperation`")]
pub type Stuck = BlockedOperation;

/// The former name of [`OrderStep`].
#[deprecated(note = "renamed to `OrderStep`")]
pub type Step = OrderStep;

impl Linearizability {
    /// Converts the result to a finding that holds rendered messages.
    #[deprecated(note = "use `to_finding`, which returns typed fields")]
    pub fn finding(&self) -> Finding {
        self.to_finding().into()
    }

    /// Converts the result to a finding that holds rendered messages, calling `interval` to
    /// describe when or where each operation happened.
    #[deprecated(note = "use `to_finding` for typed fields, or `explain_by` for text")]
    pub fn finding_by(&self, interval: &dyn Fn(&OperationSummary) -> String) -> Finding {
        self.to_finding_by(interval).into()
    }
}
