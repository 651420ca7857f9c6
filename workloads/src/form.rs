//! The shape of each request and of its result, as a client implementer needs to know them.

use crate::operation::Kind;
use crate::request::{Request, steps_in};
use serde_json::Value;
use std::collections::BTreeSet;

/// The description of one type of request.
#[derive(Clone, Copy)]
pub(crate) struct RequestForm {
    /// The operation name in the history.
    pub(crate) f: &'static str,
    /// Whether the request is a read or a write.
    pub(crate) kind: Kind,
    /// Whether the request has a key.
    pub(crate) has_key: bool,
    /// An example argument, as JSON.
    pub(crate) argument: &'static str,
    /// The description of the result for the protocol reference, in Markdown.
    pub(crate) result: &'static str,
    /// The constraint on the result, or `None` if any result is accepted.
    pub(crate) requires: Option<ResultRule>,
    /// Whether the result may be a string that looks like a number.
    pub(crate) allows_text: bool,
    /// Whether a healthy node may fail the request because of the current state.
    pub(crate) may_be_declined: bool,
    /// Whether the response, and hence the latency, grows with the total amount of data written.
    pub(crate) is_full_read: bool,
    /// Returns true for a result that means there was nothing to remove, so that nothing changed.
    pub(crate) found_nothing: fn(&Value) -> bool,
    /// Returns true for a result that proves a change. It is `None` if every success does, unless
    /// it `found_nothing`.
    pub(crate) proves_change: Option<fn(&Value) -> bool>,
}

/// A constraint on the shape of a result.
#[derive(Clone, Copy)]
pub(crate) struct ResultRule {
    pub(crate) is_met: fn(&Request, &Value) -> bool,
    /// The error message for a result that breaks the constraint.
    pub(crate) message: &'static str,
}

impl RequestForm {
    /// Describes a write without a key that accepts any result.
    pub(crate) const fn write(
        f: &'static str,
        argument: &'static str,
        result: &'static str,
    ) -> Self {
        RequestForm {
            f,
            kind: Kind::Write,
            has_key: false,
            argument,
            result,
            requires: None,
            allows_text: false,
            may_be_declined: false,
            is_full_read: false,
            found_nothing: |_| false,
            proves_change: None,
        }
    }

    /// Describes a read without a key that accepts any result.
    pub(crate) const fn read(
        f: &'static str,
        argument: &'static str,
        result: &'static str,
    ) -> Self {
        RequestForm {
            kind: Kind::Read,
            ..Self::write(f, argument, result)
        }
    }

    /// Marks the request as having a key.
    pub(crate) const fn keyed(self) -> Self {
        RequestForm {
            has_key: true,
            ..self
        }
    }

    /// Marks the request as a removal that changes nothing if `found_nothing` holds for its result.
    pub(crate) const fn removes_unless(self, found_nothing: fn(&Value) -> bool) -> Self {
        RequestForm {
            found_nothing,
            ..self
        }
    }

    /// Marks the request as a write that may succeed without changing anything. Only a result for
    /// which `proves_change` holds rules that out.
    pub(crate) const fn conditional(self, proves_change: fn(&Value) -> bool) -> Self {
        RequestForm {
            proves_change: Some(proves_change),
            ..self
        }
    }

    /// Requires the result to satisfy `is_met`, and rejects other results with `message`.
    pub(crate) const fn requires(
        self,
        is_met: fn(&Request, &Value) -> bool,
        message: &'static str,
    ) -> Self {
        RequestForm {
            requires: Some(ResultRule { is_met, message }),
            ..self
        }
    }

    /// Returns the signatures that identify this request; see [`signatures`].
    pub(crate) fn signatures(&self) -> BTreeSet<(String, bool)> {
        let argument =
            serde_json::from_str(self.argument).expect("example arguments are valid JSON");
        signatures(self.f, self.has_key, &argument)
    }
}

/// Returns the signatures that identify a request: its name and whether it has a key. A transaction
/// has one signature per type of step.
pub(crate) fn signatures(f: &str, has_key: bool, argument: &Value) -> BTreeSet<(String, bool)> {
    match f {
        "txn" => {
            let steps = steps_in(argument);
            steps
                .map(|(name, ..)| (format!("txn {name}"), false))
                .collect()
        }
        _ => [(f.to_owned(), has_key)].into(),
    }
}
