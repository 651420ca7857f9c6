//! Checks that clients sent requests at the planned rate. An overloaded machine or a slow target
//! turns a busy run into a quiet one.
//!
//! A worker cannot send requests while its operation is blocked by a fault. The time that such an
//! operation takes beyond the median latency is therefore excluded from the planned time.
//!
//! ```text
//!   worker 3  ├─ ok ─┤  ├─ ok ─┤ ├──── no response: node is partitioned ──┤ ├─ ok ─┤
//!             counted           ╰─ median ───╯ excluded                     ╰ counted
//! ```
//!
//! If blocked operations reduce the rate to less than half of the plan, a valid finding reports it.

use super::majority::{IntervalNs, disruptive};
use super::request::TimedRequest;
use crate::clock::nanos;
use crate::evidence::Evidence;
use crate::facts::{MissedRate, RateCause};
use crate::latencies::Latencies;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_nemesis::scenario::{Step, StepStatus, Workload};
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;

/// The name of the check.
pub(super) const RATE: &str = "rate";

/// The lowest rate, in operations per second, that the check suggests. Lower rates test too little.
const SUGGESTED_RATE_MIN: u64 = 30;

/// The fraction of the planned rate below which a finding is reported.
const REPORTED_BELOW: f64 = 0.75;
/// The fraction of the planned rate below which the finding is `Unknown`.
const UNKNOWN_BELOW: f64 = 0.5;
/// Sets the grace period after a heal, during which slow operations are still attributed to the
/// fault. The period is the recovery bound divided by this value.
const GRACE_DIVISOR: u32 = 5;
/// The minimum number of planned operations for the check to apply. Workers wait for random
/// intervals, so a small sample can miss its rate by chance. Half of 100 operations is five
/// standard deviations from the mean.
const PLANNED_MIN: f64 = 100.0;

/// The state of the `rate` check during one pass over the history.
pub(super) struct RequestRate {
    main: IntervalNs,
    /// The periods in which faults may have delayed operations.
    disturbed: Vec<IntervalNs>,
    /// The number of operations invoked in the main phase.
    invocations: u64,
    /// The latencies of successful operations that did not overlap a `disturbed` period.
    undisturbed: Latencies,
    /// The latencies of all successful operations.
    ok: Latencies,
    /// The mean time between two requests of each worker.
    gaps: Vec<Duration>,
    /// The durations, clipped to the main phase, of operations that overlapped a `disturbed`
    /// period, by the mean gap of their worker.
    stuck: BTreeMap<Duration, Latencies>,
}

/// The actual and the expected number of invocations.
#[derive(Clone, Copy, Debug, PartialEq)]
struct AchievedRate {
    invocations: f64,
    /// The expected number of invocations in the time that workers were not blocked.
    planned: f64,
    /// The latency that an operation has if no fault delays it.
    median_ns: u64,
}

impl RequestRate {
    pub(super) fn new(evidence: &Evidence) -> Self {
        let (plan, at) = (&evidence.plan, &evidence.record.phases);
        // Allow the cluster some time to return to normal, but not the entire recovery bound: a
        // cluster that needs all of it should be reported as missing the planned rate.
        let after = plan.recovery_bound.0 / GRACE_DIVISOR;
        let bound_ns = nanos(after);
        let faults = disruptive(&evidence.record.faults).filter_map(|record| record.window_ns);
        let disturbed = faults.map(|(from, to)| (from, to.saturating_add(bound_ns)));
        let gaps = plan.each_worker().map(|worker| worker.mean_gap(plan));
        RequestRate::within(
            (at.main.0, at.stopped.0),
            disturbed.collect(),
            gaps.collect(),
        )
    }

    fn within(main: IntervalNs, disturbed: Vec<IntervalNs>, gaps: Vec<Duration>) -> Self {
        RequestRate {
            main,
            disturbed,
            invocations: 0,
            undisturbed: Latencies::default(),
            ok: Latencies::default(),
            gaps,
            stuck: BTreeMap::new(),
        }
    }

    /// Counts a request of the worker with the index `worker`.
    pub(super) fn record(&mut self, worker: usize, request: &TimedRequest) {
        let TimedRequest { from, to, .. } = *request;
        let (start, stopped) = self.main;
        let mut disturbed = self.disturbed.iter();
        let is_disturbed = disturbed.any(|window| from < window.1 && window.0 < to);
        if request.is_ok {
            self.ok.add(request.took());
            if !is_disturbed {
                self.undisturbed.add(request.took());
            }
        }
        if request.is_main && from < stopped {
            self.invocations += 1;
            if is_disturbed {
                let took = to.min(stopped).saturating_sub(from.max(start));
                self.stuck.entry(self.gaps[worker]).or_default().add(took);
            }
        }
    }

    /// Compares the invocations with the plan. `free_ns` is the time for which each worker was
    /// meant to run.
    #[allow(clippy::cast_precision_loss, reason = "the counts are approximate")]
    fn achieved(&self, free_ns: u64) -> AchievedRate {
        // In a default run only the warm-up is undisturbed, and cold caches and new connections
        // make it slow. No fault speeds up an operation, so the lower median is the better one.
        let medians = [&self.undisturbed, &self.ok].map(|all| all.percentile(50));
        let median_ns = medians.into_iter().flatten().min().unwrap_or(0);
        let turns = |ns: u64, gap: &Duration| seconds(ns) / gap.as_secs_f64();
        let planned: f64 = self.gaps.iter().map(|gap| turns(free_ns, gap)).sum();
        let blocked = self.stuck.iter().flat_map(|(gap, stuck)| {
            let counts = stuck.counts();
            counts.map(|(took, count)| turns(took.saturating_sub(median_ns), gap) * count as f64)
        });
        AchievedRate {
            invocations: self.invocations as f64,
            planned: (planned - blocked.sum::<f64>()).max(0.0),
            median_ns,
        }
    }

    /// Returns a finding if the achieved rate is far below the planned rate.
    pub(super) fn finding(&self, evidence: &Evidence) -> Option<Finding> {
        let (plan, at) = (&evidence.plan, &evidence.record.phases);
        let main_ns = self.main.1.saturating_sub(self.main.0);
        let free_ns = main_ns.saturating_sub(held_ns(evidence));
        let achieved = self.achieved(free_ns);
        let share = achieved.invocations / achieved.planned;
        if achieved.planned < PLANNED_MIN || share >= REPORTED_BELOW {
            let unadjusted = seconds(free_ns) * f64::from(plan.rate);
            let share = achieved.invocations / unadjusted;
            let is_reported = unadjusted >= PLANNED_MIN && share < UNKNOWN_BELOW;
            let cause = RateCause::BlockedByFaults;
            return is_reported.then(|| missed(plan.rate, share, Validity::Valid, cause));
        }
        let cause = match evidence.record.machine_load.overload(at.main, at.stopped) {
            Some(overload) => RateCause::Overloaded {
                overload,
                suggested_per_s: per_second(plan.rate, share).max(SUGGESTED_RATE_MIN),
            },
            None => RateCause::SlowResponses {
                median_latency_ms: achieved.median_ns / 1_000_000,
            },
        };
        let validity = if share < UNKNOWN_BELOW && plan.capabilities().must_reach_rate {
            Validity::Unknown
        } else {
            Validity::Valid
        };
        Some(missed(plan.rate, share, validity, cause))
    }
}

/// Returns the fraction `share` of `rate`, rounded down.
#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the result is between 0 and `rate`"
)]
fn per_second(rate: u32, share: f64) -> u64 {
    (f64::from(rate) * share) as u64
}

fn missed(rate: u32, share: f64, validity: Validity, cause: RateCause) -> Finding {
    let facts = MissedRate {
        planned_per_s: rate,
        achieved_per_s: per_second(rate, share),
        cause,
    };
    let mut finding = Finding::new(RATE, validity, &facts);
    finding.statistics.extend([
        ("planned_per_s".into(), json!(rate)),
        ("asked_per_s".into(), json!(facts.achieved_per_s)),
    ]);
    finding
}

#[allow(clippy::cast_precision_loss, reason = "the times are approximate")]
fn seconds(ns: u64) -> f64 {
    ns as f64 / 1e9
}

/// Returns the total time for which a scenario paused the workload.
fn held_ns(evidence: &Evidence) -> u64 {
    let Some(scenario) = &evidence.plan.scenario else {
        return 0;
    };
    let (mut held, mut since) = (0, None);
    for event in &evidence.steps {
        let step = event.step.checked_sub(1);
        match (
            step.and_then(|index| scenario.script.steps.get(index)),
            event.what,
        ) {
            (Some(Step::Workload(Workload::Hold)), StepStatus::Begun) => {
                since = since.or(Some(event.time_ns));
            }
            (Some(Step::Workload(Workload::Resume)), StepStatus::Met) => {
                held += since.take().map_or(0, |since: u64| event.time_ns - since);
            }
            _ => {}
        }
    }
    let end = evidence.record.phases.stopped.0;
    held + since.map_or(0, |since| end.saturating_sub(since))
}

#[cfg(test)]
mod tests {
    use super::super::tests::evidence;
    use super::*;
    use ordeal_checker::history::Time;
    use ordeal_workloads::Kind;

    const MS: u64 = 1_000_000;
    const GAP: Duration = Duration::from_millis(10);

    /// Returns the requests of a worker that sends one every `every_ms` for 1 s. `took` maps the
    /// start time of a request to its latency, both in milliseconds.
    fn worker(every_ms: u64, took: impl Fn(u64) -> u64) -> Vec<TimedRequest> {
        let (mut at, mut all) = (0, Vec::new());
        while at < 1000 {
            let took = took(at);
            all.push(TimedRequest {
                kind: Kind::Read,
                from: at * MS,
                to: (at + took) * MS,
                is_ok: took < 100,
                is_declined: false,
                is_main: true,
            });
            at += took.max(every_ms);
        }
        all
    }

    fn share(requests: &[TimedRequest], disturbed: &[IntervalNs]) -> f64 {
        let second = (0, 1000 * MS);
        let mut request_rate = RequestRate::within(second, disturbed.to_vec(), vec![GAP; 2]);
        requests
            .iter()
            .for_each(|request| request_rate.record(0, request));
        let achieved = request_rate.achieved(second.1);
        achieved.invocations / achieved.planned
    }

    #[test]
    fn time_blocked_by_a_fault_is_excluded() {
        let fault = [(200 * MS, 900 * MS)];
        let healthy = worker(10, |_| 2);
        let partitioned = worker(10, |at| if (200..800).contains(&at) { 300 } else { 2 });
        let both = [healthy.clone(), partitioned.clone()].concat();
        assert!(share(&both, &fault) > 0.95, "{}", share(&both, &fault));
        assert!(share(&both, &[]) < 0.75, "no fault explains the delay");
        assert!(share(&[healthy.clone(), healthy].concat(), &[]) > 0.95);
    }

    #[test]
    fn blocked_time_is_weighted_by_the_workers_rate() {
        let second = (0, 1000 * MS);
        let gaps = vec![GAP, 10 * GAP];
        let mut rate = RequestRate::within(second, vec![(100 * MS, second.1)], gaps);
        let blocked = worker(10, |at| if at < 100 { 2 } else { 300 });
        for (index, requests) in [blocked, worker(100, |_| 2)].iter().enumerate() {
            requests.iter().for_each(|one| rate.record(index, one));
        }
        let achieved = rate.achieved(second.1);
        assert!(achieved.invocations >= achieved.planned, "{achieved:?}");
    }

    #[test]
    fn slow_start_is_not_the_normal_latency() {
        let took = |at| match at {
            0..90 => 90,
            90..300 => 2,
            _ => 100,
        };
        let both = [worker(10, took), worker(10, took)].concat();
        let share = share(&both, &[(90 * MS, 1000 * MS)]);
        assert!(share > REPORTED_BELOW, "{share}");
    }

    #[test]
    fn slow_responses_miss_the_rate_despite_faults() {
        let slow = [worker(10, |_| 40), worker(10, |_| 40)].concat();
        assert!(share(&slow, &[]) < 0.3);
        let late = [(500 * MS, 900 * MS)];
        assert!(share(&slow, &late) < 0.3, "{}", share(&slow, &late));
    }

    #[test]
    fn starved_harness_misses_the_rate_despite_faults() {
        let starved = [worker(50, |_| 2), worker(50, |_| 2)].concat();
        assert!(share(&starved, &[(0, 1000 * MS)]) < 0.3);
    }

    #[test]
    fn rate_halved_by_faults_is_reported_as_valid() {
        let mut evidence = evidence();
        (evidence.plan.concurrency, evidence.plan.rate) = (2, 200);
        let at = &mut evidence.record.phases;
        (at.main, at.stopped) = (Time(0), Time(1000 * MS));
        let check = |stuck: usize| {
            let mut request_rate =
                RequestRate::within((0, 1000 * MS), vec![(100 * MS, 1000 * MS)], vec![GAP; 2]);
            let workers = (0..2).flat_map(|number| {
                let is_stuck = |at| at >= 100 && number < stuck;
                worker(10, |at| if is_stuck(at) { 300 } else { 2 })
            });
            workers.for_each(|request| request_rate.record(0, &request));
            let finding = request_rate.finding(&evidence)?;
            Some((finding.validity, finding.details.fields().clone()))
        };
        assert_eq!(check(1), None);
        let facts = json!({
            "type": "blocked_by_faults", "planned_per_s": 200, "achieved_per_s": 26,
        });
        assert_eq!(check(2), Some((Validity::Valid, facts)));
    }

    #[test]
    fn validity_follows_the_rate_thresholds() {
        let mut evidence = evidence();
        (evidence.plan.concurrency, evidence.plan.rate) = (2, 200);
        let at = &mut evidence.record.phases;
        (at.main, at.stopped) = (Time(0), Time(1000 * MS));
        let check = |every_ms| {
            let mut request_rate = RequestRate::within((0, 1000 * MS), Vec::new(), vec![GAP; 2]);
            let both = [worker(every_ms, |_| 2), worker(every_ms, |_| 2)].concat();
            both.iter()
                .for_each(|request| request_rate.record(0, request));
            let finding = request_rate.finding(&evidence)?;
            assert_eq!(finding.details["type"], "slow_responses");
            Some((
                finding.validity,
                finding.details["achieved_per_s"].as_u64()?,
            ))
        };
        assert_eq!(check(13), None);
        assert_eq!(check(14), Some((Validity::Valid, 144)));
        assert_eq!(check(19), Some((Validity::Valid, 106)));
        assert_eq!(check(21), Some((Validity::Unknown, 96)));
    }
}
