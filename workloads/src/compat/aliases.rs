//! The former names of renamed items.

use crate::catalogue::{Misbehavior, ParseWorkloadError};
use crate::operation::InvalidEvent;
use crate::pairing::{Operation, OperationStatus, Pairing};
use crate::{Axis, INITIAL_BALANCE, Request, WorkloadName, large_value, manual, request};
use ordeal_checker::history::Event;
use serde_json::Value;

// Enums are re-exported, because a type alias does not support `use Old::*`.
/// Deprecated: renamed to [`Misbehavior`].
pub use crate::catalogue::Misbehavior as Mistake;
/// Deprecated: renamed to [`MixError`](crate::mix::MixError).
pub use crate::mix::MixError as BadMix;
/// Deprecated: renamed to [`OperationStatus`].
pub use crate::pairing::OperationStatus as Ending;

/// The former name of [`ParseWorkloadError`].
#[deprecated(note = "use `ParseWorkloadError`")]
pub type NoWorkload = ParseWorkloadError;

/// The former name of [`InvalidEvent`].
#[deprecated(note = "use `InvalidEvent`")]
pub type Foreign = InvalidEvent;

/// The former name of [`INITIAL_BALANCE`].
#[deprecated(note = "use `INITIAL_BALANCE`")]
pub const FIRST_BALANCE: i64 = INITIAL_BALANCE;

/// The former name of [`large_value::encode`].
#[deprecated(note = "use `large_value::encode`")]
pub fn of(number: i64, longest: u32) -> Option<String> {
    large_value::encode(number, longest)
}

/// The former name of [`large_value::decode`].
#[deprecated(note = "use `large_value::decode`")]
pub fn number_in(stored: &str) -> Option<i64> {
    large_value::decode(stored)
}

/// The former name of [`manual::misbehaviors`].
#[deprecated(note = "use `manual::misbehaviors`")]
pub fn mistakes() -> String {
    manual::misbehaviors()
}

/// The former name of [`request::describe_invocation`].
#[deprecated(note = "use `request::describe_invocation`")]
pub fn asked(event: &Event) -> Option<String> {
    request::describe_invocation(event)
}

/// The former name of [`request::find_malformed_number`].
#[deprecated(note = "use `request::find_malformed_number`")]
pub fn misspelt(value: &Value) -> Option<&Value> {
    request::find_malformed_number(value)
}

impl Request {
    /// The former name of [`Self::keyless`].
    #[deprecated(note = "use `keyless`")]
    pub fn whole(f: &'static str, value: impl Into<Value>) -> Self {
        Self::keyless(f, value)
    }

    /// The former name of [`Self::from_invocation`].
    #[deprecated(note = "use `from_invocation`")]
    pub fn asked(event: &Event) -> Option<Self> {
        Self::from_invocation(event)
    }

    /// The former name of [`Self::is_full_read`].
    #[deprecated(note = "use `is_full_read`")]
    pub fn is_whole_read(&self) -> bool {
        self.is_full_read()
    }

    /// The former name of [`Self::returns_text`].
    #[deprecated(note = "use `returns_text`")]
    pub fn is_answered_in_text(&self) -> bool {
        self.returns_text()
    }

    /// The former name of [`Self::validate_result`].
    #[deprecated(note = "use `validate_result`")]
    pub fn fits(&self, result: &Value) -> Result<(), String> {
        self.validate_result(result)
    }
}

impl WorkloadName {
    /// The former name of [`Self::detects`].
    #[deprecated(note = "use `detects`")]
    pub fn finds(self, misbehavior: Misbehavior) -> Option<Axis> {
        self.detects(misbehavior)
    }

    /// The former name of [`Self::infer`].
    #[deprecated(note = "use `infer`")]
    pub fn that_asks<'a>(events: impl IntoIterator<Item = &'a Event>) -> Option<Self> {
        Self::infer(events)
    }
}

impl OperationStatus {
    /// The former name of [`Self::as_str`].
    #[deprecated(note = "use `as_str`")]
    pub fn word(self) -> &'static str {
        self.as_str()
    }
}

impl Operation {
    /// The former name of [`Self::status`].
    #[deprecated(note = "use `status`")]
    pub fn ending(&self) -> OperationStatus {
        self.status()
    }
}

impl Pairing {
    /// The former name of [`Self::observe`].
    #[deprecated(note = "use `observe`")]
    pub fn see(&mut self, event: Event) -> Option<Operation> {
        self.observe(event)
    }
}
