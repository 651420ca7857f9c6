//! Checks that a run's keys are empty in an external cluster. Data from an earlier run would be
//! reported as a violation, and other data must not be overwritten.

use super::Runner;
use crate::run::error::RunError;
use ordeal_checker::history::Time;
use ordeal_workloads::{Key, Request};
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::sleep;

/// The number of each worker's first requests whose keys are read.
const REQUESTS: usize = 20;
/// The delay before a failed read is sent to the next node.
const RETRY_DELAY: Duration = Duration::from_millis(100);

impl Runner<'_> {
    /// Reads the objects that the run starts with, without recording that. The prefix is new, so a
    /// sample suffices: data shows that the client ignores the prefix.
    pub(super) async fn require_empty_keys(&mut self, start: Time) -> Result<(), RunError> {
        let capabilities = self.plan.capabilities();
        // Only built-in operations have a reference model that gives the initial results.
        if capabilities.starts_empty || !capabilities.has_built_in_operations {
            return Ok(());
        }
        let mut node = 0;
        for read in self.initial_reads() {
            let result = loop {
                self.check_startup()?;
                if let Some(result) = self.probers[node].peek(&read).await? {
                    break result;
                }
                if self.is_start_overdue(start) {
                    return Err(RunError::Declaration(format!(
                        "no node of the external cluster served `{read}` within {:?}; check the \
                         addresses in external.nodes, and clients.log",
                        self.setting.parts.target.times().start
                    )));
                }
                node = (node + 1) % self.probers.len();
                sleep(RETRY_DELAY).await;
            };
            let workload = &self.setting.workload;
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
    fn initial_reads(&self) -> Vec<Request> {
        let workload = &*self.setting.workload;
        let mut requests = Vec::from(workload.probes(1));
        for worker in self.plan.each_worker() {
            let mut generator = worker.requests(workload, self.plan.seed);
            requests.extend((0..REQUESTS).map(|_| generator.next_request()));
        }
        let keys: BTreeSet<Key> = requests.iter().flat_map(Request::keys).collect();
        let reads = workload.final_requests(&keys).into_iter();
        let harmless = |request: Request| match request.f {
            // A queue cannot be read without taking from it, so take as little as possible.
            "drain" => Some(Request::keyless("dequeue", Value::Null)),
            _ => request.is_read().then_some(request),
        };
        reads.filter_map(harmless).collect()
    }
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
