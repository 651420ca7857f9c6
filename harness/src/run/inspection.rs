//! Is the client of a target what it has to be? One cluster, each operation once, and connections
//! that break under it.

mod broken;
mod relay;

use super::RunSetting;
use super::error::RunError;
use super::recording::Recordings;
use super::trial::Trial;
use crate::plan::Plan;
use crate::target::{Client, ClientError, Reply, Target};
use ordeal_checker::history::Outcome;
use ordeal_workloads::Request;
use serde_json::Value;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::timeout;

/// A system without any fault answers within this.
const WITHIN: Duration = Duration::from_secs(5);
/// Who asks for examples works alone.
const WORKERS: u32 = 1;

/// One thing that was looked at, and what came of it.
pub(crate) struct InspectionResult {
    /// What was tried.
    pub(crate) what: String,
    /// What was seen, or what is wrong with it.
    pub(crate) result: Result<String, String>,
}

/// Starts the cluster and looks at its client; `tell` hears each thing at once.
///
/// # Errors
/// If the cluster does not serve, or no client can be made.
pub(crate) async fn inspect(
    plan: Plan,
    setting: &RunSetting,
    tell: &mut (dyn FnMut(InspectionResult) + Send),
) -> Result<(), RunError> {
    let recordings = Recordings::start(&setting.folder, &plan)?;
    let (began, has_cas) = (setting.clock.now(), plan.has_cas());
    let mut trial = Trial::start(plan, setting, &recordings)?;
    if let Err(error) = trial.first_write().await {
        return Err(trial.abandon(error).await);
    }
    let ms = setting.clock.now().0.saturating_sub(began.0) / 1_000_000;
    let (node, network) = (trial.rig().client_addresses[0], trial.rig().network.clone());
    tell(InspectionResult {
        what: "start".to_owned(),
        result: Ok(format!("the first write was acknowledged after {ms} ms")),
    });
    try_examples(&*setting.target, node, has_cas, tell).await?;
    broken::inspect(setting.target.clone(), node, has_cas, &*network, tell).await?;
    let (plan, record) = trial.stop().await?;
    recordings.finish(plan, record)?;
    Ok(())
}

/// Tries the examples of every workload that the target serves.
async fn try_examples(
    target: &dyn Target,
    node: SocketAddr,
    has_cas: bool,
    tell: &mut (dyn FnMut(InspectionResult) + Send),
) -> Result<(), ClientError> {
    let served = target.serves().into_iter();
    let examples = served.flat_map(|workload| workload.build(WORKERS).examples());
    for (request, wanted) in examples.filter(|(request, _)| has_cas || request.f != "cas") {
        let result = does(target, node, &request, &wanted).await?;
        let what = request.to_string();
        tell(InspectionResult { what, result });
    }
    let leader = if target.tells_leader() {
        "the node says whether it leads"
    } else {
        "nobody says who leads: in faults about the leader another node stands for it"
    };
    tell(InspectionResult {
        what: "look".to_owned(),
        result: Ok(leader.to_owned()),
    });
    Ok(())
}

/// Does one operation, whose result is known.
async fn does(
    target: &dyn Target,
    node: SocketAddr,
    request: &Request,
    wanted: &Value,
) -> Result<Result<String, String>, ClientError> {
    let mut client = target.connect(node, WITHIN).await?;
    let outcome = invoke_within(&mut *client, request, WITHIN).await.outcome;
    // The next client is refused if this one said what no client says.
    target.connect(node, WITHIN).await?;
    let is_right = matches!(&outcome, Outcome::Ok(result) if is_as(result, wanted));
    Ok(if is_right {
        Ok(in_words(&outcome))
    } else {
        Err(format!(
            "{}, where {} is right",
            in_words(&outcome),
            in_words(&Outcome::Ok(wanted.clone()))
        ))
    })
}

/// What a client says that was made for answers within that time. It may give up by itself, and say
/// so, a little late.
async fn invoke_within(client: &mut dyn Client, request: &Request, within: Duration) -> Reply {
    let reply = timeout(within.mul_f64(1.5), client.invoke_request(request)).await;
    let late = |_| Reply::info("TIMEOUT", format!("no answer within {within:?}"));
    reply.unwrap_or_else(late)
}

/// Whether a result is the right one: a list may have more than was asked for, and what cannot be
/// known is only something.
fn is_as(result: &Value, wanted: &Value) -> bool {
    match (result, wanted) {
        (result, Value::String(any)) if any == "*" => !result.is_null(),
        (Value::Array(all), Value::Array(wanted)) => wanted.iter().all(|one| all.contains(one)),
        _ => result == wanted,
    }
}

fn in_words(outcome: &Outcome<Value>) -> String {
    match outcome {
        Outcome::Ok(Value::Array(all)) if all.len() > 3 => format!("{} elements", all.len()),
        Outcome::Ok(Value::Null) => "ok".to_owned(),
        Outcome::Ok(result) => result.to_string(),
        Outcome::Fail(why) => format!("fail ({})", why.0),
        Outcome::Info(why) => format!("info ({})", why.0),
    }
}
