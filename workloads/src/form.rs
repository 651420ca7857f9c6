//! How requests look, and what answers them: all that whoever writes a client has to know.

use crate::operation::Kind;
use crate::request::{Request, steps_in};
use serde_json::Value;
use std::collections::BTreeSet;

/// A request that a workload makes.
#[derive(Clone, Copy)]
pub(crate) struct RequestForm {
    /// Its name in a history.
    pub(crate) f: &'static str,
    /// Whether it may change what is there.
    pub(crate) kind: Kind,
    /// Whether it is about one of several objects.
    pub(crate) has_key: bool,
    /// An argument, as JSON.
    pub(crate) argument: &'static str,
    /// What answers that, in Markdown.
    pub(crate) answer: &'static str,
    /// What a result has to be, where not any will do.
    pub(crate) wants: Option<ResultRule>,
    /// Whether a result may be text that looks like a number.
    pub(crate) is_any_text: bool,
    /// Whether a node that serves may say no all the same: because of what is there.
    pub(crate) may_be_declined: bool,
    /// Whether its answer grows with all that was ever written, and so does the time it takes.
    pub(crate) is_whole_read: bool,
    /// Whether a result says that there was nothing to take, so that nothing was written.
    pub(crate) found_nothing: fn(&Value) -> bool,
}

/// What a result has to be.
#[derive(Clone, Copy)]
pub(crate) struct ResultRule {
    pub(crate) is_met: fn(&Request, &Value) -> bool,
    /// The same in words.
    pub(crate) words: &'static str,
}

impl RequestForm {
    /// A request that may change what is there. It has no key, and any result will do.
    pub(crate) const fn write(
        f: &'static str,
        argument: &'static str,
        answer: &'static str,
    ) -> Self {
        RequestForm {
            f,
            kind: Kind::Write,
            has_key: false,
            argument,
            answer,
            wants: None,
            is_any_text: false,
            may_be_declined: false,
            is_whole_read: false,
            found_nothing: |_| false,
        }
    }

    /// The same that changes nothing, so that not knowing its outcome does no harm.
    pub(crate) const fn read(
        f: &'static str,
        argument: &'static str,
        answer: &'static str,
    ) -> Self {
        RequestForm {
            kind: Kind::Read,
            ..Self::write(f, argument, answer)
        }
    }

    /// The same about one of several objects.
    pub(crate) const fn of_key(self) -> Self {
        RequestForm {
            has_key: true,
            ..self
        }
    }

    /// The same that takes something away, and writes nothing where its result is such a one.
    pub(crate) const fn takes_unless(self, found_nothing: fn(&Value) -> bool) -> Self {
        RequestForm {
            found_nothing,
            ..self
        }
    }

    /// The same, with a result that has to be so.
    pub(crate) const fn wants(
        self,
        is_met: fn(&Request, &Value) -> bool,
        words: &'static str,
    ) -> Self {
        RequestForm {
            wants: Some(ResultRule { is_met, words }),
            ..self
        }
    }

    /// What tells it from others.
    pub(crate) fn names(&self) -> BTreeSet<(String, bool)> {
        let argument = serde_json::from_str(self.argument).expect("a test reads each of them");
        names(self.f, self.has_key, &argument)
    }
}

/// What tells a request from others: its name, and whether it has a key; of a transaction, the same
/// of each step.
pub(crate) fn names(f: &str, has_key: bool, argument: &Value) -> BTreeSet<(String, bool)> {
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
