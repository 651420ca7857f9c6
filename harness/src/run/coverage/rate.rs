//! Was the cluster asked as often as was planned? A busy machine, or a target too slow for the
//! rate, makes a quiet run of what was to be a busy one.
//!
//! A worker whose operation is stuck in a fault asks nothing meanwhile, and rightly so: what such
//! an operation takes beyond the usual is no time in which the worker could have asked.
//!
//! ```text
//!   worker 3  ├─ ok ─┤  ├─ ok ─┤ ├──── no answer: its node is cut off ────┤ ├─ ok ─┤
//!             counts            ╰─ as an ok ─╯ does not count               ╰ counts
//! ```
//!
//! Where faults left less than half of what was planned, that is told.

use super::majority::{IntervalNs, disturbing};
use super::request::TimedRequest;
use crate::clock::nanos;
use crate::evidence::Evidence;
use crate::latencies::Latencies;
use crate::verdict::new_finding;
use ordeal_checker::finding::Finding;
use ordeal_checker::verdict::Validity;
use ordeal_nemesis::scenario::{Step, StepWhat, Workload};
use serde_json::json;

/// Fewer operations a second than this show little of a system.
const RATE_LEAST: u64 = 30;

/// Below this share of the rate it is told.
const TOLD_BELOW: f64 = 0.75;
/// Below this share the run is another than was planned.
const UNKNOWN_BELOW: f64 = 0.5;
/// Shortly after a fault is this part of the time in which nodes must have recovered.
const SOON_PER_BOUND: u32 = 5;
/// Workers draw how long they wait, so that chance may make half of a few: fewer operations than
/// this, by plan, say nothing about a rate. Half of a hundred is five standard deviations away.
const PLANNED_MIN: f64 = 100.0;

/// How fast clients asked, counted while their history is read.
pub(super) struct RequestRate {
    main: IntervalNs,
    /// When faults may have been in the way.
    disturbed: Vec<IntervalNs>,
    /// Operations that were begun.
    invocations: u64,
    /// What those took that were ok and that no fault was in the way of.
    undisturbed: Latencies,
    /// What all took that were ok.
    ok: Latencies,
    /// What those took of the main phase that a fault was in the way of.
    stuck: Latencies,
}

/// How many operations were begun, and by plan.
#[derive(Clone, Copy, Debug, PartialEq)]
struct AchievedRate {
    invocations: f64,
    /// In the time that there was.
    planned: f64,
    /// What an operation takes that no fault is in the way of.
    usual_ns: u64,
}

impl RequestRate {
    pub(super) fn new(evidence: &Evidence) -> Self {
        let (plan, at) = (&evidence.plan, &evidence.record.phases);
        // A cluster may need a while until it serves as before; one that needs all the time that
        // it is given to recover misses the rate.
        let after = plan.recovery_bound.0 / SOON_PER_BOUND;
        let bound_ns = nanos(after);
        let faults = disturbing(&evidence.record.faults).filter_map(|record| record.window_ns);
        let disturbed = faults.map(|(from, to)| (from, to.saturating_add(bound_ns)));
        RequestRate::within((at.main.0, at.stopped.0), disturbed.collect())
    }

    fn within(main: IntervalNs, disturbed: Vec<IntervalNs>) -> Self {
        RequestRate {
            main,
            disturbed,
            invocations: 0,
            undisturbed: Latencies::default(),
            ok: Latencies::default(),
            stuck: Latencies::default(),
        }
    }

    pub(super) fn see(&mut self, request: &TimedRequest) {
        let TimedRequest { from, to, .. } = *request;
        let (begun, stopped) = self.main;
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
                let took = to.min(stopped).saturating_sub(from.max(begun));
                self.stuck.add(took);
            }
        }
    }

    /// `free_ns` is how long each worker was to ask; of `workers` there are so many, with that rate
    /// together.
    #[allow(clippy::cast_precision_loss, reason = "operations more or less")]
    fn reached(&self, free_ns: u64, (workers, rate): (u32, f64)) -> AchievedRate {
        let usual = self.undisturbed.percentile(50);
        let usual_ns = usual.or_else(|| self.ok.percentile(50)).unwrap_or(0);
        let stuck = self.stuck.counts().map(|(took, count)| {
            let beyond = seconds(took.saturating_sub(usual_ns));
            beyond * count as f64
        });
        let free = seconds(free_ns) * f64::from(workers) - stuck.sum::<f64>();
        AchievedRate {
            invocations: self.invocations as f64,
            planned: free.max(0.0) * rate / f64::from(workers),
            usual_ns,
        }
    }

    /// A finding where the rate was missed by far.
    pub(super) fn finding(&self, evidence: &Evidence) -> Option<Finding> {
        let (plan, at) = (&evidence.plan, &evidence.record.phases);
        let main_ns = self.main.1.saturating_sub(self.main.0);
        let free_ns = main_ns.saturating_sub(held_ns(evidence));
        let reached = self.reached(free_ns, (plan.workers(), f64::from(plan.rate)));
        let share = reached.invocations / reached.planned;
        if reached.planned < PLANNED_MIN || share >= TOLD_BELOW {
            let whole = seconds(free_ns) * f64::from(plan.rate);
            let of_all = reached.invocations / whole;
            let is_told = whole >= PLANNED_MIN && of_all < UNKNOWN_BELOW;
            let why = "workers waited for answers inside faults";
            return is_told.then(|| missed(plan.rate, of_all, Validity::Valid, why));
        }
        let rate = plan.rate;
        let per_second = per_second(rate, share);
        let busy = evidence.record.machine_load.too_much(at.main, at.stopped);
        let lower = per_second.max(RATE_LEAST);
        let why = busy.map(|busy| format!("{busy}; `--rate {lower}` may do"));
        let why = why.unwrap_or_else(|| {
            format!(
                "an answer takes {} ms where no fault is in the way, of a busy machine or a slow \
                 target; lower `--rate`, or raise `--concurrency`",
                reached.usual_ns / 1_000_000
            )
        });
        let validity = if share < UNKNOWN_BELOW {
            Validity::Unknown
        } else {
            Validity::Valid
        };
        Some(missed(rate, share, validity, &why))
    }
}

/// That share of a rate, in whole operations.
#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a part of a rate"
)]
fn per_second(rate: u32, share: f64) -> u64 {
    (f64::from(rate) * share) as u64
}

fn missed(rate: u32, share: f64, validity: Validity, why: &str) -> Finding {
    let per_second = per_second(rate, share);
    let summary = format!("only {per_second} of {rate} operations/s were asked for: {why}");
    let statistics = [
        ("planned_per_s", json!(rate)),
        ("asked_per_s", json!(per_second)),
    ];
    new_finding("rate", validity, summary, statistics)
}

#[allow(clippy::cast_precision_loss, reason = "nanoseconds more or less")]
fn seconds(ns: u64) -> f64 {
    ns as f64 / 1e9
}

/// How long a scenario held the workload.
fn held_ns(evidence: &Evidence) -> u64 {
    let Some(scenario) = &evidence.plan.scenario else {
        return 0;
    };
    let (mut held, mut since) = (0, None);
    for event in &evidence.steps {
        let step = event.step.checked_sub(1);
        match (
            step.and_then(|place| scenario.script.steps.get(place)),
            event.what,
        ) {
            (Some(Step::Workload(Workload::Hold)), StepWhat::Begun) => {
                since = since.or(Some(event.time_ns));
            }
            (Some(Step::Workload(Workload::Resume)), StepWhat::Met) => {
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

    /// One of two workers, that asks every 10 ms for 1 s and waits for answers so long.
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
        let mut request_rate = RequestRate::within(second, disturbed.to_vec());
        requests
            .iter()
            .for_each(|request| request_rate.see(request));
        let reached = request_rate.reached(second.1, (2, 200.0));
        reached.invocations / reached.planned
    }

    #[test]
    fn who_is_stuck_in_a_fault_does_not_miss_the_rate() {
        let fault = [(200 * MS, 900 * MS)];
        let sound = worker(10, |_| 2);
        let cut_off = worker(10, |at| if (200..800).contains(&at) { 300 } else { 2 });
        let both = [sound.clone(), cut_off.clone()].concat();
        assert!(share(&both, &fault) > 0.95, "{}", share(&both, &fault));
        assert!(share(&both, &[]) < 0.75, "nothing is in its way");
        assert!(share(&[sound.clone(), sound].concat(), &[]) > 0.95);
    }

    #[test]
    fn answers_too_slow_for_the_rate_miss_it_also_under_faults() {
        let slow = [worker(10, |_| 40), worker(10, |_| 40)].concat();
        assert!(share(&slow, &[]) < 0.3);
        let late = [(500 * MS, 900 * MS)];
        assert!(share(&slow, &late) < 0.3, "{}", share(&slow, &late));
    }

    #[test]
    fn a_harness_that_begins_too_little_misses_it_whatever_the_faults_do() {
        let starved = [worker(50, |_| 2), worker(50, |_| 2)].concat();
        assert!(share(&starved, &[(0, 1000 * MS)]) < 0.3);
    }

    #[test]
    fn what_faults_left_of_a_rate_is_told_below_half_of_it() {
        let mut evidence = evidence();
        (evidence.plan.concurrency, evidence.plan.rate) = (2, 200);
        let at = &mut evidence.record.phases;
        (at.main, at.stopped) = (Time(0), Time(1000 * MS));
        let told = |stuck: usize| {
            let mut request_rate = RequestRate::within((0, 1000 * MS), vec![(100 * MS, 1000 * MS)]);
            let workers = (0..2).flat_map(|number| {
                let is_stuck = |at| at >= 100 && number < stuck;
                worker(10, |at| if is_stuck(at) { 300 } else { 2 })
            });
            workers.for_each(|request| request_rate.see(&request));
            let finding = request_rate.finding(&evidence)?;
            Some((finding.validity, finding.details.to_string()))
        };
        assert_eq!(told(1), None);
        let summary = "only 26 of 200 operations/s were asked for: workers waited for answers \
                       inside faults";
        assert_eq!(told(2), Some((Validity::Valid, summary.to_owned())));
    }

    #[test]
    fn a_rate_below_three_quarters_is_told_and_below_half_of_it_nothing_is_known() {
        let mut evidence = evidence();
        (evidence.plan.concurrency, evidence.plan.rate) = (2, 200);
        let at = &mut evidence.record.phases;
        (at.main, at.stopped) = (Time(0), Time(1000 * MS));
        let told = |every_ms| {
            let mut request_rate = RequestRate::within((0, 1000 * MS), Vec::new());
            let both = [worker(every_ms, |_| 2), worker(every_ms, |_| 2)].concat();
            both.iter().for_each(|request| request_rate.see(request));
            let finding = request_rate.finding(&evidence)?;
            let summary = finding.details.to_string();
            let (rate, _) = summary.split_once(" were").unwrap();
            Some((finding.validity, rate.to_owned()))
        };
        let only = |rate| format!("only {rate} of 200 operations/s");
        assert_eq!(told(13), None);
        assert_eq!(told(14), Some((Validity::Valid, only(144))));
        assert_eq!(told(19), Some((Validity::Valid, only(106))));
        assert_eq!(told(21), Some((Validity::Unknown, only(96))));
    }
}
