//! Tests that a target's client follows the protocol. It starts one cluster, runs each operation
//! once, and then repeats the writes over connections that break.

mod attempt;
mod broken;
mod contradiction;
mod declared;
mod events;
mod relay;

pub(crate) use declared::schedule_declared;

use super::error::RunError;
use super::recording::Recordings;
use super::runner::Runner;
use super::setting::RunSetting;
use crate::plan::ResolvedPlan;
use crate::target::parts::Status;
use crate::target::{Client, ClientError, Reply, RequestContext, Target};
use ordeal_checker::history::Outcome;
use ordeal_nemesis::Node;
use ordeal_workloads::internal::is_on_lists;
use ordeal_workloads::mix::RequestSettings;
use ordeal_workloads::workload::Workload;
use ordeal_workloads::{Request, WorkloadName};
use serde_json::Value;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::timeout;

/// The timeout of a request to a cluster without faults, unless the target sets a longer one.
const TIMEOUT_MIN: Duration = Duration::from_secs(5);
/// The number of workers for which example requests are generated.
const WORKERS: u32 = 1;

/// The result of one test of the client.
pub(crate) struct InspectionResult {
    /// The name of the test.
    pub(crate) name: String,
    /// The observed behavior, or a description of the error.
    pub(crate) result: Result<String, String>,
}

/// The node to which the tests send their requests, and the settings of those requests.
#[derive(Clone, Copy)]
struct Recipient {
    node: SocketAddr,
    has_cas: bool,
    settings: RequestSettings,
    timeout: Duration,
}

/// A request whose result is known.
struct Example {
    request: Request,
    context: RequestContext,
    expected: Value,
}

/// Starts the cluster and tests its client, passing each result to `report` as soon as it is known.
///
/// # Errors
/// If the cluster does not start serving, or a client cannot be created.
pub(crate) async fn inspect(
    ResolvedPlan { plan, .. }: ResolvedPlan,
    setting: &RunSetting,
    report: &mut (dyn FnMut(InspectionResult) + Send),
) -> Result<(), RunError> {
    let recordings = Recordings::start(&setting.directory, &plan)?;
    let start = setting.clock.now();

    let has_cas = plan.capabilities().has_cas;
    let has_leader = plan.cluster.topology().has_leader;
    let request_settings = plan.request_settings();
    let timeout = TIMEOUT_MIN.max(plan.clients.op_timeout.0);
    let has_declared_faults = !plan.faults.scheduled().is_empty();
    let reports_events = !plan.reporting_nodes().is_empty();

    let mut runner = Runner::start(plan, setting, &recordings)?;
    if let Err(error) = runner.first_write().await {
        return Err(runner.abandon(error).await);
    }
    let ms = setting.clock.now().0.saturating_sub(start.0) / 1_000_000;

    let recipient = Recipient {
        node: runner.deployed().client_addresses[0],
        has_cas,
        settings: request_settings,
        timeout,
    };
    let network = runner.deployed().network.clone();
    report(InspectionResult {
        name: "start".to_owned(),
        result: Ok(format!("the first write was acknowledged after {ms} ms")),
    });

    run_examples(&*setting.parts.target, recipient, report).await?;
    let status = runner.deployed().nodes.tasks.cluster.status(Node(1));
    report(status_result(
        &*setting.parts.target,
        has_leader,
        status.as_ref(),
    ));

    // Breaking connections needs a network namespace in which a proxy can take the nodes'
    // addresses.
    if setting.site.has_private_namespaces() {
        let target = setting.parts.target.clone();
        broken::inspect(target, recipient, &*network, report).await?;
    } else {
        let (name, reason) = if setting.site.has_local_nodes() {
            ("broken connections", "that needs namespaces")
        } else {
            ("broken connections, faults", "the cluster is external")
        };
        report(InspectionResult {
            name: name.to_owned(),
            result: Ok(format!("not tested, because {reason}")),
        });
    }

    // These faults exercise the commands that the target declares; see `schedule_declared`.
    if has_declared_faults {
        runner.await_members().await?;
        let faults = runner.inject_without_workers().await?;
        setting.declaration_error.check()?;
        for fault in &faults {
            report(declared::result(fault));
        }
        // Wait until all nodes serve again, so that the last one to be restarted has written the
        // protocol events of its restart.
        if reports_events {
            runner.await_members().await?;
        }
    } else {
        // The first node may have served everything, although another one failed to start.
        runner.check_no_exit()?;
    }

    let (plan, record) = runner.stop().await?;
    for result in record.trace.iter().flat_map(events::results) {
        report(result);
    }
    recordings.finish(plan, record)?;
    Ok(())
}

/// Runs the example requests of every workload that the target supports.
async fn run_examples(
    target: &dyn Target,
    recipient: Recipient,
    report: &mut (dyn FnMut(InspectionResult) + Send),
) -> Result<(), ClientError> {
    let served = target.serves().into_iter();
    let examples = served.flat_map(|name| examples(name, recipient.settings));
    for example in examples.filter(|example| recipient.has_cas || example.request.f != "cas") {
        let result = run_example(target, recipient, &example).await?;
        let name = example.request.to_string();
        report(InspectionResult { name, result });
    }
    Ok(())
}

/// Describes what the nodes report about themselves. `status` is that of n1.
fn status_result(
    target: &dyn Target,
    has_leader: bool,
    status: Option<&Status>,
) -> InspectionResult {
    let leader = if !has_leader {
        "the nodes are equals"
    } else if target.tells_leader() {
        "nodes report whether they are the leader"
    } else {
        "nodes do not report a leader; faults aimed at the leader use a substitute (set \
         `has_leader = false` if there is none)"
    };

    let fields = status
        .map(declared::status_fields)
        .filter(|fields| !fields.is_empty());
    let fields = fields.map_or_else(String::new, |fields| {
        format!("; n1 reports {}", fields.join(", "))
    });
    InspectionResult {
        name: "status".to_owned(),
        result: Ok(format!("{leader}{fields}")),
    }
}

/// Returns the examples of the workload `name`.
fn examples(name: WorkloadName, settings: RequestSettings) -> Vec<Example> {
    let workload = name.build_with(WORKERS, settings);
    let with_context = |(request, expected)| Example {
        context: context_of(&*workload, &request),
        request,
        expected,
    };
    workload.examples().into_iter().map(with_context).collect()
}

/// Returns what a client must know about `request` besides its content, for a built-in workload.
fn context_of(workload: &dyn Workload, request: &Request) -> RequestContext {
    let is_mix = false;
    RequestContext {
        is_custom: false,
        is_final: false,
        is_pinned: false,
        process: 0,
        is_on_lists: is_on_lists(workload, is_mix, request),
    }
}

/// Runs `example` and checks its result. The inner result is that of the test. The outer error
/// means that a client could not be created.
async fn run_example(
    target: &dyn Target,
    Recipient { node, timeout, .. }: Recipient,
    example: &Example,
) -> Result<Result<String, String>, ClientError> {
    let Example {
        request, expected, ..
    } = example;
    let mut client = target.connect(node, timeout).await?;
    client.set_context(example.context);
    let outcome = invoke_within(&mut *client, request, timeout).await.outcome;
    // A target reports a client's violation of the protocol when the next client is created, so
    // create one just to get that error.
    target.connect(node, timeout).await?;

    Ok(if is_correct(request, &outcome, expected) {
        Ok(match outcome {
            Outcome::Ok(Value::Null) if !request.is_read() => "ok".to_owned(),
            other => describe(&other),
        })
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
