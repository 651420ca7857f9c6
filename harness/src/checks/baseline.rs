//! Counts the operations that failed although no fault was active. If most did, the run's load or
//! its timeouts do not suit the system, and the rest of the verdict means little.
//!
//! Example: a store needs 2 s for a write, and the clients give up after 1 s.

use super::disturbances::disturbances;
use crate::custom::OperationKinds;
use crate::finding::facts::Baseline;
use crate::plan::PlannedWorkers;
use crate::time::clock::millis;
use crate::time::latencies::is_timeout;
use crate::timeline::{Interval, IntervalSet, Run, operation};
use ordeal_checker::history::{EventKind, Time};
use ordeal_nemesis::Node;
use ordeal_workloads::Kind;
use ordeal_workloads::internal::{PROBE_KEY, is_declined};
use ordeal_workloads::pairing::Operation;
use std::collections::BTreeMap;
use std::time::Duration;

/// The destination of a request. Each route may need its own time to recover from a fault.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Route {
    node: Option<Node>,
    /// Set only if the target has shards, each of which recovers on its own.
    key: Option<u64>,
}

/// The state of the count during one pass over a run's history.
pub(super) struct BaselineObserver {
    disturbances: IntervalSet,
    /// The timeout of each worker.
    timeouts: Vec<Duration>,
    /// The step between the successive process ids of one worker, which takes a new id after each
    /// indeterminate operation. A process id modulo this step is thus the worker's index.
    stride: u64,
    kinds: OperationKinds,
    /// The time of the first acknowledged write, which ends the cluster's startup.
    first_write: Time,
    has_shards: bool,
    /// The time at which the latest acknowledged write was sent on each route.
    served: BTreeMap<Route, Time>,
    counts: Baseline,
}

impl BaselineObserver {
    pub(super) fn new(Run { plan, timeline }: Run<'_>) -> Self {
        BaselineObserver {
            disturbances: disturbances(timeline),
            timeouts: PlannedWorkers::of(plan)
                .iter()
                .map(|worker| worker.deadline)
                .collect(),
            stride: PlannedWorkers::of(plan).process_stride(),
            kinds: plan.clients.kinds(),
            first_write: timeline.phases.first_write,
            has_shards: !timeline.statuses.shards().is_empty(),
            served: BTreeMap::new(),
            counts: Baseline {
                is_rate_lowest: plan.clients.rate <= 1,
                ..Baseline::default()
            },
        }
    }

    /// Counts `operation` if a worker, one of the workload's clients, sent it. The probes with
    /// which the harness waits for the cluster are ignored, because they are expected to fail for a
    /// while.
    pub(super) fn record(&mut self, operation: &Operation) {
        let invocation = &operation.invocation;
        let worker = usize::try_from(invocation.process.0 % self.stride).unwrap_or(usize::MAX);
        let (Some(completion), Some(timeout)) = (&operation.completion, self.timeouts.get(worker))
        else {
            return;
        };
        // The process id does not identify every probe, because those of the startup may have used
        // ids that workers got later. So probes are also recognized by their time and by their
        // reserved keys.
        let key = invocation.key.as_ref().and_then(serde_json::Value::as_u64);
        if invocation.time < self.first_write || key >= Some(PROBE_KEY.0) {
            return;
        }

        // A fault may affect a route beyond its heal, until the route acknowledges a write again.
        // So look for disturbances since the route's last acknowledged write.
        let route = Route {
            node: operation::node(invocation),
            key: key.filter(|_| self.has_shards),
        };
        let served = self.served.entry(route).or_default();
        let since_served = Interval::new(invocation.time.min(*served), completion.time);
        let is_disturbed = self.disturbances.overlaps(since_served);
        if completion.kind == EventKind::Ok
            && self.kinds.kind(&invocation.f, &invocation.value) == Kind::Write
        {
            *served = invocation.time.max(*served);
        }
        if is_disturbed {
            return;
        }

        self.counts.operations += 1;
        if completion.kind != EventKind::Ok && !is_declined(completion) {
            let latency = operation::during(operation).length();
            self.counts.failed += 1;
            if is_timeout(latency, *timeout) {
                self.counts.timed_out += 1;
                let longest = &mut self.counts.longest_timeout_ms;
                *longest = millis(*timeout).max(*longest);
            }
        }
    }

    pub(super) fn finish(self) -> Baseline {
        self.counts
    }
}
