//! Measures the speed of the system at the start of the warm-up. The standard workers send their
//! first requests back to back, in batches, until one shows that the plan's pace suits the system.

use crate::plan::{Measurable, Measurement, Plan};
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
/// The time after which no further batch begins. A system is slow while its caches are cold.
const TIME_MAX: Duration = Duration::from_secs(2);

/// A standard worker during the measurement.
pub(super) struct Pilot {
    pub(super) session: ClientSession,
    pub(super) requests: Box<dyn Generator>,
    pub(super) used_keys: BTreeSet<Key>,
    timeout: Duration,
}

impl Pilot {
    /// Returns the standard workers of `plan`, or none if it has nothing to measure. A single
    /// request has taken `latency`, from which their timeout follows.
    pub(super) fn all(plan: &Plan, context: &WorkerContext, latency: Duration) -> Vec<Pilot> {
        let is_wanted = plan.measures(Measurable::OpTimeout) || plan.measures(Measurable::Rate);
        if !is_wanted || !plan.capabilities().has_history {
            return Vec::new();
        }

        let timeout = plan.timeout_for(latency).0;
        let standard = plan.each_worker().take(plan.clients.concurrency as usize);
        let pilots = standard.map(|worker| {
            let process = Process(worker.number.into());
            let mut session = ClientSession::new(context.clone(), process, worker.node);
            session.set_timeout(timeout);
            Pilot {
                session,
                requests: worker.requests(&*context.workload.0, plan.seed),
                used_keys: BTreeSet::new(),
                timeout,
            }
        });
        pilots.collect()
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

        // By Little's law. The time that clients take to start is thus left out.
        let busy_us = self.busy.as_micros().max(1);
        let throughput = (workers * self.latencies.len()) as u128 * 1_000_000 / busy_us;
        Some(Measurement {
            latency: Duration::from_nanos(latencies.percentile(90)?),
            throughput: throughput.try_into().unwrap_or(u32::MAX),
        })
    }
}

/// Returns the measurement of the fastest batch, or `None` if no operation succeeded.
///
/// # Errors
/// If a client cannot be created.
pub(super) async fn measure(
    pilots: &mut Vec<Pilot>,
    plan: &Plan,
) -> Result<Option<Measurement>, RunError> {
    // A rate that is set may protect the system, and the latency alone needs no sustained load.
    if !plan.measures(Measurable::Rate) {
        return batch(pilots, 1).await;
    }

    let start = Instant::now();
    let mut measurements = Vec::new();
    while start.elapsed() < TIME_MAX
        && let Some(measurement) = batch(pilots, BATCH_REQUESTS).await?
    {
        if plan.paced_for(measurement).clients == plan.clients {
            return Ok(Some(measurement));
        }
        measurements.push(measurement);
    }
    Ok(measurements.into_iter().max_by_key(|it| it.throughput))
}

async fn batch(pilots: &mut Vec<Pilot>, count: u32) -> Result<Option<Measurement>, RunError> {
    let tasks = Vec::from_iter(
        pilots
            .drain(..)
            .map(|mut pilot| tokio::spawn(async move { (pilot.send_batch(count).await, pilot) })),
    );

    let mut all = Timings::default();
    for task in tasks {
        let (timings, pilot) = task.await?;
        pilots.push(pilot);
        let timings = timings?;
        all.latencies.extend(timings.latencies);
        all.busy += timings.busy;
    }

    // A cluster that answers nothing has stalled, which says nothing about its speed.
    if pilots.iter().all(|pilot| pilot.session.latency.is_none()) {
        return Ok(None);
    }
    Ok(all.measurement(pilots.len()))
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
}
