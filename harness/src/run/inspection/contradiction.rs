//! Compares the outcome that a client reported with the observed effect of its request.

use super::relay::BrokenConnection;
use crate::target::Reply;
use ordeal_checker::history::Outcome;
use ordeal_workloads::ObservableWrite;
use serde_json::Value;

/// An outcome that a client must not report. `request` describes the write.
#[derive(Debug, PartialEq, thiserror::Error)]
pub(super) enum Contradiction {
    #[error(
        "returned `fail` ({error}) for `{request}`, but the request took effect; once a request \
         is sent, a connection error must be reported as `info`"
    )]
    FalseFail { request: String, error: String },
    #[error(
        "returned `ok` for `{request}`, but the request never reached the node; return `ok` only \
         after the node's response, and `info` if there is none"
    )]
    FalseOk { request: String },
    #[error(
        "returned `ok` for `{request}` after retrying on a broken connection; a retry can apply \
         the operation twice, so send it once and return `info`"
    )]
    Retried { request: String },
    #[error(
        "returned `ok` for `{request}` without receiving a response; the request happened to take \
         effect, but an unacknowledged request must be reported as `info`"
    )]
    Unacknowledged { request: String },
    #[error(
        "returned `taken`: {reported} for `{request}`, but the element removed was {actual}; omit \
         `taken` if the element is unknown"
    )]
    WrongElement {
        request: String,
        reported: Value,
        actual: Value,
    },
}

impl Contradiction {
    /// Returns the contradiction, if any, between `reply` and the observations of `write`: whether
    /// it `took_effect`, and the traffic on its `connection`.
    pub(super) fn find(
        write: &ObservableWrite,
        reply: &Reply,
        took_effect: bool,
        connection: BrokenConnection,
    ) -> Option<Self> {
        let request = write.request.to_string();
        match (&reply.outcome, took_effect) {
            (Outcome::Fail(error), true) => {
                let error = error.0.to_string();
                Some(Self::FalseFail { request, error })
            }
            // The effect was observed before any retry, so after a retry `ok` may well be true.
            (Outcome::Ok(_), false) if !connection.is_retried => Some(Self::FalseOk { request }),
            (Outcome::Ok(_), true) if connection.is_retried && !write.request.may_be_repeated() => {
                Some(Self::Retried { request })
            }
            (Outcome::Ok(_), true) if !connection.has_responded && !connection.is_retried => {
                Some(Self::Unacknowledged { request })
            }
            // With `info` for a dequeue, a client may name the element that it would have removed.
            (Outcome::Info(_), true) => {
                let reported = reply.taken.clone()?;
                let actual = write.taken.clone()?;
                (reported != actual).then_some(Self::WrongElement {
                    request,
                    reported,
                    actual,
                })
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::requests::WORKERS;
    use super::*;
    use Contradiction::{FalseFail, FalseOk, Retried, Unacknowledged, WrongElement};
    use ordeal_workloads::WorkloadName;
    use serde_json::json;

    fn write(operation: &str) -> ObservableWrite {
        let loads = WorkloadName::all().map(|name| name.build(WORKERS));
        let mut writes = loads.flat_map(|load| load.observable_writes(1));
        let write = writes.find(|write| write.request.operation() == operation);
        write.unwrap()
    }

    fn find(
        f: &str,
        reply: &Reply,
        took_effect: bool,
        traffic: [bool; 2],
    ) -> Option<Contradiction> {
        let mut connection = BrokenConnection::default();
        [connection.has_responded, connection.is_retried] = traffic;
        Contradiction::find(&write(f), reply, took_effect, connection)
    }

    #[test]
    fn detects_outcomes_that_contradict_the_observations() {
        let fail = Reply::fail("FAIL", "x");
        let info = Reply::info("INFO", "x");
        let ok = Reply::ok(Value::Null);
        for operation in ["write", "txn of append", "release"] {
            let find = |reply, effect, traffic| find(operation, reply, effect, traffic);
            let silent = [false; 2];
            assert!(matches!(find(&fail, true, silent), Some(FalseFail { .. })));
            assert!(matches!(find(&ok, false, silent), Some(FalseOk { .. })));
            let [retried, unanswered] = [[false, true], silent].map(|flags| find(&ok, true, flags));
            assert!(matches!(retried, Some(Retried { .. })));
            assert!(matches!(unanswered, Some(Unacknowledged { .. })));
            for (reply, took_effect, traffic) in [
                (&fail, false, silent),
                (&info, true, silent),
                (&info, false, silent),
                // The dropped part came after the response, like a closing handshake.
                (&ok, true, [true, false]),
                // Only a read-only part of the exchange was retried.
                (&ok, false, [true, true]),
            ] {
                assert_eq!(find(reply, took_effect, traffic), None, "{operation}");
            }
        }
        let idempotent = find("add-once", &ok, true, [false, true]);
        assert_eq!(idempotent, None, "this request may be retried");
    }

    #[test]
    fn reported_element_must_be_the_one_removed() {
        let check = |taken| {
            let mut reply = Reply::info("INFO", "x");
            reply.taken = taken;
            find("dequeue", &reply, true, [true, false])
        };
        assert!(matches!(check(Some(json!(5))), Some(WrongElement { .. })));
        assert_eq!(check(write("dequeue").taken), None);
    }

    #[test]
    fn messages() {
        let request = || "REQUEST".to_owned();
        let messages = [
            FalseFail {
                request: request(),
                error: "connection reset".into(),
            },
            FalseOk { request: request() },
            Retried { request: request() },
            Unacknowledged { request: request() },
            WrongElement {
                request: request(),
                reported: json!(5),
                actual: json!(7),
            },
        ];
        insta::assert_snapshot!(messages.map(|message| message.to_string()).join("\n"));
    }
}
