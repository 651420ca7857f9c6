//! Checks that a run's keys are empty in an external cluster. Data from an earlier run would be
//! reported as a violation, and other data must not be overwritten.

use super::checks::check_startup;
use super::timer::StartupTimer;
use crate::plan::PlannedWorkers;
use crate::run::error::RunError;
use crate::run::runner::context::RunContext;
use crate::run::runner::probers::Probers;
use crate::run::worker::RunPhase;
use ordeal_workloads::{Key, Request};
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::sleep;

/// The number of each worker's first requests whose keys are read.
const REQUESTS: usize = 20;
/// The delay before a failed read is sent to the next node.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Reads the objects that the run starts with, without recording that. The run's key prefix is new,
/// so a sample suffices: any data shows that the client ignores the prefix.
pub(super) async fn require_empty_keys(
    run: &RunContext<'_>,
    timer: &StartupTimer<'_>,
    probers: &mut Probers,
) -> Result<(), RunError> {
    // Only built-in operations have a reference model that gives the initial results.
    let capabilities = run.plan.capabilities();
    if capabilities.starts_empty || !capabilities.has_built_in_operations {
        return Ok(());
    }

    let mut node = 0;
    for read in initial_reads(run) {
        // Try the nodes in turn, and stay with the first that serves.
        let result = loop {
            check_startup(run)?;
            if let Some(result) = probers.session(node).peek(&read, RunPhase::WarmUp).await? {
                break result;
            }
            if timer.is_overdue() {
                return Err(RunError::Declaration(format!(
                    "no node of the external cluster served `{read}` within {:?}; check the \
                     addresses in external.nodes, and clients.log",
                    run.setting.parts.target.times().start
                )));
            }
            node = (node + 1) % probers.count();
            sleep(RETRY_DELAY).await;
        };

        let workload = &run.setting.workload;
        if !is_blank(&read, &result) && !workload.allows(&mut Value::Null, &read, &result) {
            // A dequeued element now exists nowhere else, so it is shown in full.
            let chars_max = if read.is_read() { 80 } else { usize::MAX };
            let shown: String = result.to_string().chars().take(chars_max).collect();
            return Err(RunError::Declaration(format!(
                "the run's keys are not empty: `{read}` returned {shown} before the first \
                 write; the client must put {{prefix}} before every key, table and queue name"
            )));
        }
    }
    Ok(())
}

/// Returns the final reads of a run that ends after each worker's first requests.
fn initial_reads(run: &RunContext<'_>) -> Vec<Request> {
    let workload = &*run.setting.workload;
    let mut requests = Vec::from(workload.probes(1));
    for worker in PlannedWorkers::of(&run.plan).iter() {
        let mut generator = worker.requests(workload, run.plan.seed);
        requests.extend((0..REQUESTS).map(|_| generator.next_request()));
    }
    let keys: BTreeSet<Key> = requests.iter().flat_map(Request::keys).collect();

    let harmless = |request: Request| match request.f {
        // A queue cannot be read without taking from it, so take as little as possible.
        "drain" => Some(Request::keyless("dequeue", Value::Null)),
        _ => request.is_read().then_some(request),
    };
    let reads = workload.final_requests(&keys).into_iter();
    reads.filter_map(harmless).collect()
}

/// Returns true if `result` is one of the forms in which a client may report an absent object.
fn is_blank(read: &Request, result: &Value) -> bool {
    let is_absent = |value: &Value| {
        value.is_null() || *value == 0 || value.as_array().is_some_and(Vec::is_empty)
    };
    match result.as_array() {
        // Each step is `[function, key, value]`.
        Some(steps) if read.f == "txn" => steps.iter().all(|step| is_absent(&step[2])),
        _ => is_absent(result),
    }
}
