//! Measures the speed of the system at the start of the warm-up, so that the plan's *pace* (its
//! request rate and timeouts) can be adapted to it.
//!
//! The standard workers, which exclude the extra ones such as readers, send their first requests
//! back to back, in batches. That ends when a batch shows that the plan's pace suits the system, or
//! when further batches are unlikely to be faster.

use crate::plan::{Measurable, Measurement, Pace, Plan, PlannedWorkers};
use crate::run::error::RunError;
use crate::run::worker::{ClientSession, RunPhase, WorkerContext};
use crate::target::ClientError;
use crate::time::clock::nanos;
use crate::time::latencies::{Latencies, is_timeout};
use ordeal_checker::history::Process;
use ordeal_workloads::Key;
use ordeal_workloads::workload::Generator;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// The number of requests of each worker in one batch.
const BATCH_REQUESTS: u32 = 10;
/// The time after which a batch begins no further request.
const BATCH_TIME: Duration = Duration::from_secs(1);
/// The time for which batches are repeated, if none suits the plan.
const TIME_MIN: Duration = Duration::from_secs(2);
/// The time that a slow system gets to beat its best batch by a tenth. It may still be filling its
/// caches or compiling its code, and its first speed would then slow down the whole run.
const IMPROVEMENT_TIME: Duration = Duration::from_secs(4);
/// The time after which no further batch begins.
pub(super) const TIME_MAX: Duration = Duration::from_secs(20);

/// A standard worker during the measurement.
pub(super) struct TrialWorker {
    pub(super) session: ClientSession,
    pub(super) requests: Box<dyn Generator>,
    pub(super) used_keys: BTreeSet<Key>,
    timeout: Duration,
}

impl TrialWorker {
    /// Returns the standard workers of `plan`, or none if it has nothing to measure. A single
    /// request has taken `latency`, which determines their timeout.
    pub(super) fn all(plan: &Plan, context: &WorkerContext, latency: Duration) -> Vec<TrialWorker> {
        let pace = Pace::of(plan);
        let is_wanted = pace.measures(Measurable::OpTimeout) || pace.measures(Measurable::Rate);
        if !is_wanted || !plan.capabilities().has_history {
            return Vec::new();
        }

        let timeout = pace.timeout_for(latency).0;
        let standard = PlannedWorkers::of(plan)
            .iter()
            .take(plan.clients.concurrency as usize);
        let workers = standard.map(|worker| {
            let process = Process(worker.number.into());
            let mut session = ClientSession::new(context.clone(), process, worker.node);
            session.set_timeout(timeout);
            TrialWorker {
                session,
                requests: worker.requests(&*context.workload.0, plan.seed),
                used_keys: BTreeSet::new(),
                timeout,
            }
        });
        workers.collect()
    }

    /// Sends up to `count` requests.
    async fn send_batch(&mut self, count: u32) -> Result<Timings, ClientError> {
        let mut timings = Timings::default();
        let end = Instant::now() + BATCH_TIME;

        for _ in 0..count {
            self.session.connect().await?;
            let request = self.requests.next_request();
            self.used_keys.extend(request.keys());

            let start = Instant::now();
            let outcome = self.session.invoke(&request, RunPhase::WarmUp).await?;
            let latency = start.elapsed();
            timings.busy += latency;
            if outcome.ok().is_some() || is_timeout(latency, self.timeout) {
                timings.latencies.push(latency);
            }
            self.requests.learn(&request, &outcome);
            if Instant::now() >= end {
                break;
            }
        }
        Ok(timings)
    }
}

/// The times of some requests.
#[derive(Default)]
struct Timings {
    /// The latency of each that succeeded or timed out.
    latencies: Vec<Duration>,
    /// The total latency, including that of the requests that were refused.
    busy: Duration,
}

impl Timings {
    /// Returns the speed of a system to which `workers` sent these requests concurrently.
    fn measurement(&self, workers: usize) -> Option<Measurement> {
        let mut latencies = Latencies::default();
        for latency in &self.latencies {
            latencies.add(nanos(*latency));
        }

        // By Little's law, throughput is the number of concurrent requests divided by their mean
        // latency. Unlike a count per elapsed time, this leaves out the time that clients take to
        // start.
        let busy_us = self.busy.as_micros().max(1);
        let throughput = (workers * self.latencies.len()) as u128 * 1_000_000 / busy_us;
        Some(Measurement {
            latency: Duration::from_nanos(latencies.percentile(90)?),
            throughput: throughput.try_into().unwrap_or(u32::MAX),
        })
    }
}

/// The fastest batch so far. Times count from the start of the first batch.
#[derive(Default)]
struct Best {
    measurement: Option<Measurement>,
    /// The time at which the throughput last rose by a tenth.
    improved_at: Duration,
}

impl Best {
    fn record(&mut self, measurement: Measurement, now: Duration) {
        let before = self.measurement.map_or(0, |best| best.throughput);
        if measurement.throughput > before.saturating_add(before / 10) {
            self.improved_at = now;
        }
        if measurement.throughput >= before {
            self.measurement = Some(measurement);
        }
    }

    /// Returns true if another batch may change what `plan` derives from the measurement.
    fn is_provisional(&self, plan: &Plan, now: Duration) -> bool {
        let needs_longer_timeout =
            |best: Measurement| Pace::of(plan).timeout_for(best.latency) > plan.clients.op_timeout;
        let is_slow = self.measurement.is_some_and(needs_longer_timeout);
        now < TIME_MIN || (is_slow && now < self.improved_at + IMPROVEMENT_TIME)
    }
}

/// Returns the measurement of the fastest batch that begins within `time_max`, or `None` if no
/// operation succeeded.
///
/// # Errors
/// If a client cannot be created.
pub(super) async fn measure(
    workers: &mut Vec<TrialWorker>,
    plan: &Plan,
    time_max: Duration,
) -> Result<Option<Measurement>, RunError> {
    // A rate that the user has set may protect the system, so do not exceed it with full batches.
    // Only the timeout is left to derive, and one request per worker shows the latency.
    if !Pace::of(plan).measures(Measurable::Rate) {
        return batch(workers, 1).await;
    }

    let start = Instant::now();
    let mut best = Best::default();
    while let Some(measurement) = batch(workers, BATCH_REQUESTS).await? {
        let suits_plan = Pace::of(plan).plan_for(measurement).clients == plan.clients;
        if suits_plan {
            return Ok(Some(measurement));
        }

        let now = start.elapsed();
        best.record(measurement, now);
        if now >= time_max || !best.is_provisional(plan, now) {
            break;
        }
    }
    Ok(best.measurement)
}

/// Lets all `workers` send up to `count` requests concurrently, and returns the measured speed.
async fn batch(
    workers: &mut Vec<TrialWorker>,
    count: u32,
) -> Result<Option<Measurement>, RunError> {
    let mut tasks = Vec::new();
    for mut worker in workers.drain(..) {
        tasks.push(tokio::spawn(async move {
            let timings = worker.send_batch(count).await;
            (timings, worker)
        }));
    }

    let mut all = Timings::default();
    for task in tasks {
        let (timings, worker) = task.await?;
        workers.push(worker);
        let timings = timings?;
        all.latencies.extend(timings.latencies);
        all.busy += timings.busy;
    }

    // If no request has succeeded, the cluster has stalled, and its speed is unknown.
    if workers
        .iter()
        .all(|worker| worker.session.latency.is_none())
    {
        return Ok(None);
    }
    Ok(all.measurement(workers.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_requests_take_time_but_are_no_throughput() {
        let throughput = |busy_ms| {
            let timings = Timings {
                latencies: vec![Duration::from_millis(100); 10],
                busy: Duration::from_millis(busy_ms),
            };
            timings.measurement(2).unwrap().throughput
        };
        assert_eq!([throughput(1000), throughput(4000)], [20, 5]);
    }

    #[test]
    fn slow_system_is_measured_until_it_stops_improving() {
        let plan = crate::tests::plan("").unwrap();
        let seconds_measured = |throughputs: [u32; 12]| {
            let mut best = Best::default();
            let mut batches = (1..).map(Duration::from_secs).zip(throughputs);
            let last = batches.find(|&(now, throughput)| {
                let latency = Duration::from_secs(10) / throughput;
                best.record(
                    Measurement {
                        latency,
                        throughput,
                    },
                    now,
                );
                !best.is_provisional(&plan, now)
            });
            last.map(|(now, _)| now.as_secs())
        };

        assert_eq!(seconds_measured([300; 12]), Some(2));
        assert_eq!(seconds_measured([40; 12]), Some(5));
        let warming = [30, 45, 42, 44, 47, 66, 110, 190, 300, 300, 300, 300];
        assert_eq!(seconds_measured(warming), Some(8));
    }
}
