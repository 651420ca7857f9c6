//! Sends each operation of each workload once, and compares its result with the known one.

use super::requests::{WORKERS, context_of};
use super::result::InspectionResult;
use super::session::Session;
use super::staleness::{StaleRead, repeat_read};
use super::subject::Subject;
use crate::run::error::RunError;
use crate::target::system::builtin::{NO_TEMPLATE, UNMATCHED};
use crate::target::{Reply, RequestContext};
use ordeal_checker::history::Outcome;
use ordeal_nemesis::Node;
use ordeal_workloads::{Request, WorkloadName};
use serde_json::Value;
use tokio::time::Instant;

/// The fix for a response that a built-in client does not recognize.
const UNMATCHED_ADVICE: &str = "No rule of the client fits this response. Add it to a rule, or \
                                delete `[learned]` so that the check learns the rules again.";

/// The test of the examples, and what it has seen so far.
pub(super) struct Examples<'a> {
    subject: &'a Subject<'a>,
    /// The node to which the requests are sent.
    node: Node,
    /// The first read that returned its result only when it was repeated.
    pub(super) stale_read: Option<StaleRead>,
    /// Whether some read never returned its result.
    pub(super) has_wrong_read: bool,
    /// Whether some successful response did not name the node that answered.
    pub(super) has_unknown_responder: bool,
}

impl<'a> Examples<'a> {
    pub(super) fn new(subject: &'a Subject<'a>, node: Node) -> Self {
        Examples {
            subject,
            node,
            stale_read: None,
            has_wrong_read: false,
            has_unknown_responder: false,
        }
    }

    /// Runs the examples of the workload `name`. Returns a result for each wrong one, or else a
    /// single result for all.
    pub(super) async fn run(
        &mut self,
        name: WorkloadName,
    ) -> Result<Vec<InspectionResult>, RunError> {
        let plan = self.subject.plan;
        let workload = name.build_with(WORKERS, plan.request_settings());
        let mut examples = workload.examples();
        examples.retain(|(request, _)| plan.capabilities().has_cas || request.f != "cas");

        let mut operations = Vec::new();
        let mut results = Vec::new();
        let mut has_written = false;
        let mut lacks_create = false;
        for (request, expected) in &examples {
            let context = context_of(&*workload, request);
            let Reply { outcome, code, .. } = self.send(request, context).await?;
            // No later example depends on the effect of such a request.
            if code == NO_TEMPLATE {
                lacks_create = true;
                continue;
            }
            let mut is_right = is_correct(request, &outcome, expected);

            // The client may be right, and the node may just not have applied the write yet.
            if !is_right && request.is_read() {
                let may_be_stale = has_written && outcome.ok().is_some() && !self.has_wrong_read;
                is_right = may_be_stale && self.arrives_later(request, context, expected).await?;
                self.has_wrong_read |= !is_right;
            }
            has_written |= is_right && !request.is_read();

            if !is_right {
                let expected = Outcome::Ok(expected.clone());
                let detail = format!(
                    "got {}, expected {}",
                    describe(&outcome),
                    describe(&expected)
                );
                let mut failure = InspectionResult::wrong(request.to_string(), detail);
                failure.advice = (code == UNMATCHED).then(|| UNMATCHED_ADVICE.to_owned());
                results.push(failure);
            }
            if !operations.contains(&request.f) {
                operations.push(request.f);
            }
        }

        if results.is_empty() {
            results.push(InspectionResult::passed(
                name.as_str(),
                operations.join(", "),
            ));
        }
        if lacks_create {
            let reason = "the client has no `create` request";
            results.push(InspectionResult::not_tested("cas of an absent key", reason));
        }
        Ok(results)
    }

    async fn send(
        &mut self,
        request: &Request,
        context: RequestContext,
    ) -> Result<Reply, RunError> {
        let mut session = Session::open(self.subject, self.node).await?;
        let reply = session.send(request, context).await;
        self.has_unknown_responder |= reply.outcome.ok().is_some() && session.responder().is_none();
        drop(session);

        // A target reports a client's violation of the protocol when the next client is created, so
        // create one just to get that error.
        Session::open(self.subject, self.node).await?;
        Ok(reply)
    }

    /// Repeats `read`, and returns true if some node returns `expected` in time.
    async fn arrives_later(
        &mut self,
        read: &Request,
        context: RequestContext,
        expected: &Value,
    ) -> Result<bool, RunError> {
        let missed_at = Instant::now();
        let mut nodes = self.subject.serving_nodes();
        nodes.sort_by_key(|node| *node != self.node);

        let shows_write = |result: &Value| is_expected(result, expected);
        let seen_at = repeat_read(self.subject, &nodes, (read, context), shows_write).await?;
        if let Some(seen_at) = seen_at {
            self.stale_read.get_or_insert(StaleRead {
                missed_at: self.node,
                seen_at,
                leader: self.subject.primary(),
                delay: missed_at.elapsed(),
            });
        }
        Ok(seen_at.is_some())
    }
}

/// Returns true if `outcome` is a correct response to `request`. A mismatched compare-and-set may
/// also fail: it had no effect, and not every system compares with a linearizable read.
fn is_correct(request: &Request, outcome: &Outcome<Value>, expected: &Value) -> bool {
    match outcome {
        Outcome::Ok(result) => is_expected(result, expected),
        Outcome::Fail(_) => request.f == "cas" && *expected == false,
        Outcome::Info(_) => false,
    }
}

/// Returns true if `result` matches `expected`. A list may have additional elements, `"*"`
/// matches any value except null, and `{"without": 8}` any list that lacks 8.
fn is_expected(result: &Value, expected: &Value) -> bool {
    match (result, expected) {
        (result, Value::String(any)) if any == "*" => !result.is_null(),
        (Value::Array(all), Value::Array(expected)) => {
            let is_listed = |wanted| all.iter().any(|element| is_expected(element, wanted));
            expected.iter().all(is_listed)
        }
        (Value::Array(all), Value::Object(_)) if expected.get("without").is_some() => {
            !all.contains(&expected["without"])
        }
        _ => result == expected,
    }
}

fn describe(outcome: &Outcome<Value>) -> String {
    match outcome {
        Outcome::Ok(Value::Array(all)) if all.len() > 3 => format!("{} elements", all.len()),
        Outcome::Ok(result) => result.to_string(),
        Outcome::Fail(error) => format!("fail ({})", error.0),
        Outcome::Info(error) => format!("info ({})", error.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_workloads::Key;
    use serde_json::json;

    #[test]
    fn removed_element_must_be_absent() {
        let expected = json!({"without": 8});
        assert!(is_expected(&json!([6, 7]), &expected));
        assert!(!is_expected(&json!([6, 8]), &expected));
    }

    #[test]
    fn only_a_mismatched_cas_may_fail() {
        let [cas, release] = ["cas", "release"].map(|f| Request::of(f, Key(1), json!([1, 2])));
        let fail = Reply::fail("FAIL", "no");
        let info = Reply::info("INFO", "late");
        assert!(is_correct(&cas, &fail.outcome, &json!(false)));
        assert!(!is_correct(&cas, &fail.outcome, &json!(true)));
        assert!(!is_correct(&cas, &info.outcome, &json!(false)));
        assert!(!is_correct(&release, &fail.outcome, &json!(false)));
    }
}
