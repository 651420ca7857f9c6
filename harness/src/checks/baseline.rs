//! Counts the operations that failed although no fault was active. If most did, the run's load or
//! its timeouts do not suit the system, and the rest of the verdict means little.

use super::disturbances::Disturbances;
use crate::custom::OperationKinds;
use crate::evidence::Evidence;
use crate::finding::facts::Baseline;
use crate::plan::PlannedWorkers;
use crate::time::latencies::is_timeout;
use ordeal_checker::history::{EventKind, Time};
use ordeal_workloads::Kind;
use ordeal_workloads::internal::{PROBE_KEY, is_declined};
use ordeal_workloads::pairing::Operation;
use std::collections::BTreeMap;
use std::time::Duration;

/// A part of the service that recovers from a fault as a whole.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Route {
    node: Option<String>,
    /// Set only if the target has shards, each of which recovers on its own.
    key: Option<u64>,
}

pub(super) struct BaselineObserver {
    disturbances: Disturbances,
    /// The timeout of each worker.
    timeouts: Vec<Duration>,
    stride: u64,
    kinds: OperationKinds,
    first_write: Time,
    has_shards: bool,
    /// The time at which the latest acknowledged write was sent on each route.
    served: BTreeMap<Route, Time>,
    counts: Baseline,
}

impl BaselineObserver {
    pub(super) fn new(evidence: &Evidence) -> Self {
        BaselineObserver {
            disturbances: Disturbances::of(evidence),
            timeouts: PlannedWorkers::of(&evidence.plan)
                .iter()
                .map(|worker| worker.deadline)
                .collect(),
            stride: PlannedWorkers::of(&evidence.plan).process_stride(),
            kinds: evidence.plan.clients.kinds(),
            first_write: evidence.record.phases.first_write,
            has_shards: !evidence.shards.is_empty(),
            served: BTreeMap::new(),
            counts: Baseline::default(),
        }
    }

    /// Counts `operation` if a worker sent it. The harness's own probes retry until they succeed.
    pub(super) fn record(&mut self, operation: &Operation) {
        let invocation = &operation.invocation;
        let worker = usize::try_from(invocation.process.0 % self.stride).unwrap_or(usize::MAX);
        let (Some(completion), Some(timeout)) = (&operation.completion, self.timeouts.get(worker))
        else {
            return;
        };
        // The probes of the start may have ids that workers got later.
        let key = invocation.key.as_ref().and_then(serde_json::Value::as_u64);
        if invocation.time < self.first_write || key >= Some(PROBE_KEY.0) {
            return;
        }

        // A fault affects a route until that has acknowledged a write again.
        let route = Route {
            node: invocation.node.clone(),
            key: key.filter(|_| self.has_shards),
        };
        let served = self.served.entry(route).or_default();
        let is_disturbed = self
            .disturbances
            .overlap(invocation.time.min(*served), completion.time);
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
            let latency = Duration::from_nanos(completion.time.0.saturating_sub(invocation.time.0));
            self.counts.failed += 1;
            self.counts.timed_out += u64::from(is_timeout(latency, *timeout));
        }
    }

    pub(super) fn finish(self) -> Baseline {
        self.counts
    }
}
