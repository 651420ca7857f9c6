//! Writes paired with reads that reveal whether they took effect. The harness uses them to verify
//! that a client reports outcomes truthfully.

use crate::operation::Key;
use crate::request::Request;
use crate::worker::{PROBE_WORKER, unique};
use serde_json::Value;

/// The first key that is reserved for observable writes.
const FIRST_KEY: u64 = 3_000_000_000_000;
/// The first `count` that observable writes use to generate their unique values.
const FIRST_VALUE: u64 = 1_000_000;

/// Decides whether a write took effect, from the results of the requests before and after it.
type HasHappened = dyn Fn(&[Value], &Value) -> Option<bool> + Send + Sync;

/// A write, with requests that reveal whether it took effect, provided that no other client is
/// active.
pub struct ObservableWrite {
    /// The requests to send first. They set up or read the state that the write changes.
    pub before: Vec<Request>,
    /// The write under test.
    pub request: Request,
    /// The request to send afterward, whose result reveals the effect.
    pub after: Request,
    /// The element or elements that the write removes if it takes effect, if it is a removal.
    pub taken: Option<Value>,
    has_happened: Box<HasHappened>,
}

impl ObservableWrite {
    pub(crate) fn new(
        before: impl Into<Vec<Request>>,
        request: Request,
        after: Request,
        has_happened: impl Fn(&[Value], &Value) -> Option<bool> + Send + Sync + 'static,
    ) -> Self {
        ObservableWrite {
            before: before.into(),
            request,
            after,
            taken: None,
            has_happened: Box::new(has_happened),
        }
    }

    /// Marks the write as a removal of `taken`.
    pub(crate) fn taking(self, taken: Value) -> Self {
        ObservableWrite {
            taken: Some(taken),
            ..self
        }
    }

    /// Returns whether the write took effect, given the results of [`Self::before`] and
    /// [`Self::after`]. Returns `None` if they are inconclusive.
    pub fn has_happened(&self, before: &[Value], after: &Value) -> Option<bool> {
        (self.has_happened)(before, after)
    }
}

/// Returns the key that is reserved for observable write number `count`.
pub(crate) fn key(count: u64) -> Key {
    Key(FIRST_KEY + count)
}

/// Returns the value that is reserved for observable write number `count`.
pub(crate) fn value(count: u64) -> i64 {
    unique(PROBE_WORKER, FIRST_VALUE + count)
}

/// Returns whether `list` contains `element`, or `None` if `list` is not an array.
pub(crate) fn has(list: &Value, element: i64) -> Option<bool> {
    list.as_array().map(|list| list.contains(&element.into()))
}
