//! A client's response to one request.

use ordeal_checker::history::{EventError, Outcome, Reason};
use ordeal_workloads::internal::DECLINED;
use serde_json::Value;

/// The error code of an operation whose result has a form that the operation cannot return.
pub(crate) const UNFIT_RESULT: &str = "UNFIT_RESULT";

/// The response to a request: its outcome and, if the system reports it, its log position.
#[derive(Clone, Debug, PartialEq)]
pub struct Reply {
    /// The outcome: ok with a result, or fail or info with a reason.
    pub outcome: Outcome<Value>,
    /// The error code: `TIMEOUT`, `REFUSED`, or one defined by the target. In an ok reply it is
    /// empty, unless the system returned a value that no client wrote; it then describes the value.
    pub code: String,
    /// The term in which the system processed the request.
    pub term: Option<u64>,
    /// The log index of the request.
    pub log_index: Option<u64>,
    /// For an indeterminate dequeue or drain, the elements that it may have removed, if known.
    pub taken: Option<Value>,
}

impl Reply {
    fn new(outcome: Outcome<Value>, code: &str) -> Self {
        Reply {
            outcome,
            code: code.to_owned(),
            term: None,
            log_index: None,
            taken: None,
        }
    }

    /// Returns a reply for an operation that took effect and returned `result`.
    pub fn ok(result: impl Into<Value>) -> Self {
        Reply::new(Outcome::Ok(result.into()), "")
    }

    /// Returns a reply for an operation that did not take effect and never will.
    pub fn fail(code: &str, reason: impl Into<String>) -> Self {
        Reply::new(Outcome::Fail(Reason(reason.into())), code)
    }

    /// Returns a `fail` reply for an operation that a working node refused because of the state of
    /// the object, such as a held lock or insufficient funds. Unlike other failures, it shows that
    /// the node was serving.
    pub fn declined(reason: impl Into<String>) -> Self {
        Reply::fail(DECLINED, reason)
    }

    /// Returns a reply for an indeterminate operation, which may or may not take effect.
    pub fn info(code: &str, reason: impl Into<String>) -> Self {
        Reply::new(Outcome::Info(Reason(reason.into())), code)
    }

    /// Turns an `info` outcome into `fail` if `read` is true, because a read has no effect.
    #[must_use]
    pub fn harmless_if(self, read: bool) -> Self {
        match self.outcome {
            Outcome::Info(reason) if read => Reply {
                outcome: Outcome::Fail(reason),
                ..self
            },
            _ => self,
        }
    }

    /// Returns the `error` field of the history event. An ok reply has one, with the code
    /// `FOREIGN_VALUE`, only if the system returned a value that no client wrote.
    pub fn error(&self) -> Option<EventError> {
        let (code, message) = match &self.outcome {
            Outcome::Ok(_) if self.code.is_empty() => return None,
            Outcome::Ok(_) => ("FOREIGN_VALUE", &self.code),
            Outcome::Fail(Reason(reason)) | Outcome::Info(Reason(reason)) => (&*self.code, reason),
        };
        Some(EventError {
            code: code.to_owned(),
            message: message.clone(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_indeterminate_reads_become_failures() {
        let timeout = || Reply::info("TIMEOUT", "no response within 1s");
        let read = timeout().harmless_if(true);
        assert!(matches!(read.outcome, Outcome::Fail(_)));
        assert_eq!(read.error().unwrap().code, "TIMEOUT");
        assert!(timeout().harmless_if(false).outcome.is_info());
    }
}
