//! Tests that a target's client follows the protocol. It starts one cluster, runs each operation
//! once, and then repeats the writes over connections that break.

mod broken;
mod contradiction;
mod relay;

use super::RunSetting;
use super::error::RunError;
use super::recording::Recordings;
use super::runner::Runner;
use crate::plan::Plan;
use crate::target::{Client, ClientError, Reply, Target};
use ordeal_checker::history::Outcome;
use ordeal_workloads::Request;
use serde_json::Value;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::timeout;

/// The timeout of a request to a cluster without faults.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of workers for which example requests are generated.
const WORKERS: u32 = 1;

/// The result of one test of the client.
pub(crate) struct InspectionResult {
    /// The name of the test.
    pub(crate) name: String,
    /// The observed behavior, or a description of the error.
    pub(crate) result: Result<String, String>,
}

/// Starts the cluster and tests its client, passing each result to `report` as soon as it is known.
///
/// # Errors
/// If the cluster does not start serving, or a client cannot be created.
pub(crate) async fn inspect(
    plan: Plan,
    setting: &RunSetting,
    report: &mut (dyn FnMut(InspectionResult) + Send),
) -> Result<(), RunError> {
    let recordings = Recordings::start(&setting.directory, &plan)?;
    let (start, has_cas) = (setting.clock.now(), plan.has_cas());
    let mut runner = Runner::start(plan, setting, &recordings)?;
    if let Err(error) = runner.first_write().await {
        return Err(runner.abandon(error).await);
    }
    let ms = setting.clock.now().0.saturating_sub(start.0) / 1_000_000;
    let (node, network) = (
        runner.deployment().client_addresses[0],
        runner.deployment().network.clone(),
    );
    report(InspectionResult {
        name: "start".to_owned(),
        result: Ok(format!("the first write was acknowledged after {ms} ms")),
    });
    run_examples(&*setting.target, node, has_cas, report).await?;
    broken::inspect(setting.target.clone(), node, has_cas, &*network, report).await?;
    let (plan, record) = runner.stop().await?;
    recordings.finish(plan, record)?;
    Ok(())
}

/// Runs the example requests of every workload that the target supports.
async fn run_examples(
    target: &dyn Target,
    node: SocketAddr,
    has_cas: bool,
    report: &mut (dyn FnMut(InspectionResult) + Send),
) -> Result<(), ClientError> {
    let served = target.serves().into_iter();
    let examples = served.flat_map(|workload| workload.build(WORKERS).examples());
    for (request, expected) in examples.filter(|(request, _)| has_cas || request.f != "cas") {
        let result = run_example(target, node, &request, &expected).await?;
        let name = request.to_string();
        report(InspectionResult { name, result });
    }
    let leader = if target.tells_leader() {
        "nodes report whether they are the leader"
    } else {
        "nodes do not report a leader; faults aimed at the leader use a substitute"
    };
    report(InspectionResult {
        name: "status".to_owned(),
        result: Ok(leader.to_owned()),
    });
    Ok(())
}

/// Runs `request` and compares its result with `expected`.
async fn run_example(
    target: &dyn Target,
    node: SocketAddr,
    request: &Request,
    expected: &Value,
) -> Result<Result<String, String>, ClientError> {
    let mut client = target.connect(node, REQUEST_TIMEOUT).await?;
    let outcome = invoke_within(&mut *client, request, REQUEST_TIMEOUT)
        .await
        .outcome;
    // If this client violated the protocol, creating the next one fails.
    target.connect(node, REQUEST_TIMEOUT).await?;
    Ok(if is_correct(request, &outcome, expected) {
        Ok(describe(&outcome))
    } else {
        Err(format!(
            "got {}, expected {}",
            describe(&outcome),
            describe(&Outcome::Ok(expected.clone()))
        ))
    })
}

/// Invokes `request` on a client whose own timeout is `within`. Waits 50% longer, so that the
/// client can report the timeout itself.
async fn invoke_within(client: &mut dyn Client, request: &Request, within: Duration) -> Reply {
    let reply = timeout(within.mul_f64(1.5), client.invoke_request(request)).await;
    let late = |_| Reply::info("TIMEOUT", format!("no response within {within:?}"));
    reply.unwrap_or_else(late)
}

/// Returns true if `outcome` is a correct answer to `request`. A mismatched compare-and-set may
/// also fail: it had no effect, and not every system compares with a linearizable read.
fn is_correct(request: &Request, outcome: &Outcome<Value>, expected: &Value) -> bool {
    match outcome {
        Outcome::Ok(result) => is_expected(result, expected),
        Outcome::Fail(_) => request.f == "cas" && *expected == false,
        Outcome::Info(_) => false,
    }
}

/// Returns true if `result` matches `expected`. A list may have additional elements, and `"*"`
/// matches any value except null.
fn is_expected(result: &Value, expected: &Value) -> bool {
    match (result, expected) {
        (result, Value::String(any)) if any == "*" => !result.is_null(),
        (Value::Array(all), Value::Array(expected)) => expected.iter().all(|one| all.contains(one)),
        _ => result == expected,
    }
}

fn describe(outcome: &Outcome<Value>) -> String {
    match outcome {
        Outcome::Ok(Value::Array(all)) if all.len() > 3 => format!("{} elements", all.len()),
        Outcome::Ok(Value::Null) => "ok".to_owned(),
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
    fn only_a_mismatched_cas_may_fail() {
        let [cas, release] = ["cas", "release"].map(|f| Request::of(f, Key(1), json!([1, 2])));
        let (fail, info) = (Reply::fail("FAIL", "no"), Reply::info("INFO", "late"));
        assert!(is_correct(&cas, &fail.outcome, &json!(false)));
        assert!(!is_correct(&cas, &fail.outcome, &json!(true)));
        assert!(!is_correct(&cas, &info.outcome, &json!(false)));
        assert!(!is_correct(&release, &fail.outcome, &json!(false)));
    }
}
