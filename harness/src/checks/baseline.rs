//! Counts the operations that failed although no fault was active. If most did, the run's load or
//! its timeouts do not suit the system, and the rest of the verdict means little.

use super::disturbances::Disturbances;
use crate::evidence::Evidence;
use crate::finding::facts::Baseline;
use ordeal_checker::history::EventKind;
use ordeal_workloads::internal::is_declined;
use ordeal_workloads::pairing::Operation;
use std::time::Duration;

/// The share of its timeout after which a client may give up by itself.
const EARLY_TIMEOUT: f64 = 0.8;

pub(super) struct BaselineObserver {
    disturbances: Disturbances,
    /// The timeout of each worker.
    timeouts: Vec<Duration>,
    stride: u64,
    counts: Baseline,
}

impl BaselineObserver {
    pub(super) fn new(evidence: &Evidence) -> Self {
        BaselineObserver {
            disturbances: Disturbances::of(evidence),
            timeouts: evidence
                .plan
                .each_worker()
                .map(|worker| worker.deadline)
                .collect(),
            stride: evidence.plan.process_stride(),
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
        if self.disturbances.overlap(invocation.time, completion.time) {
            return;
        }

        self.counts.operations += 1;
        if completion.kind != EventKind::Ok && !is_declined(completion) {
            let latency = Duration::from_nanos(completion.time.0.saturating_sub(invocation.time.0));
            self.counts.failed += 1;
            self.counts.timed_out += u64::from(latency >= timeout.mul_f64(EARLY_TIMEOUT));
        }
    }

    pub(super) fn finish(self) -> Baseline {
        self.counts
    }
}
