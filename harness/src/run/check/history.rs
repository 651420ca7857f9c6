//! Runs the workload's checks on the history, for the guarantees in the plan.
//!
//! A system with a loss window may roll back whatever it acknowledged close to a failure. If a
//! check fails, it is repeated with those operations treated as indeterminate, and that result
//! counts. A history that passes the first time needs no such allowance.

use crate::custom::Checks;
use crate::evidence::Evidence;
use crate::facts::PermittedLosses;
use crate::failure::Failure;
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::history::{Event, EventKind, Process};
use ordeal_nemesis::allocator::release_free_memory;
use ordeal_nemesis::internal::{FaultEffect, FaultKind};
use ordeal_workloads::catalogue::{found_nothing, kind_of};
use ordeal_workloads::check::{CheckResult, HistoryCheck, check_all};
use ordeal_workloads::workload::Workload;
use ordeal_workloads::{Axis, Kind};
use serde_json::Value;
use std::collections::BTreeMap;

/// Returns the result of each check of `workload`, with its axis.
///
/// # Errors
/// If the history cannot be read or is malformed.
pub(super) fn check_history(
    evidence: &Evidence,
    workload: &dyn Workload,
    budget: &Budget,
) -> Result<Vec<(Axis, CheckResult)>, Failure> {
    if let Some(custom) = &evidence.plan.custom {
        let events = evidence.history.events()?.map(|event| Ok(event?));
        return Checks::of_run(custom, events, budget);
    }
    let run = |checks: &[HistoryCheck], at_risk: &Periods| {
        let (history, plan) = (&evidence.history, &evidence.plan);
        check_all(checks, budget, history.len(), || {
            // Return the memory of the previous checks to the OS, which matters for long histories.
            release_free_memory();
            let mut view = HistoryView {
                at_risk,
                splits_sessions: plan.guarantees.needs_sessions() && !evidence.record.has_sessions,
                splits: BTreeMap::new(),
            };
            let events = history.events()?;
            Ok::<_, Failure>(events.map(move |event| Ok(view.rewrite(event?))))
        })
    };
    let checks = evidence.plan.checks(workload);
    let first = run(&checks, &Periods::default())?;
    let mut results = Vec::from_iter(checks.iter().map(HistoryCheck::axis).zip(first));
    let has_failed =
        |(_, result): &(Axis, CheckResult)| result.finding.validity == Validity::Invalid;
    let Some(window) = evidence.plan.guarantees.loss_window else {
        return Ok(results);
    };
    let failed = checks.into_iter().zip(&results);
    let failed = Vec::from_iter(failed.filter_map(|(check, one)| has_failed(one).then_some(check)));
    let at_risk = Periods::around_failures(evidence, crate::clock::nanos(window.0));
    if failed.is_empty() || at_risk.0.is_empty() {
        return Ok(results);
    }
    let mut permitted = PermittedLosses {
        window_ms: window.as_millis(),
        ..PermittedLosses::default()
    };
    let repeated = run(&failed, &at_risk)?;
    for ((axis, old), new) in results.iter_mut().filter(|it| has_failed(it)).zip(repeated) {
        let lost = |result: &CheckResult| result.finding.counts.lost.unwrap_or(0);
        let anomalies = old.finding.anomalies.len() as u64;
        match (axis, new.finding.validity) {
            (Axis::Durability, _) => permitted.lost += lost(old).saturating_sub(lost(&new)),
            (_, Validity::Invalid) => {}
            (Axis::Consistency, _) => permitted.anomalies += anomalies,
        }
        *old = new;
    }
    let finding = Finding::new("loss_window", Validity::Valid, &permitted);
    results.push((Axis::Durability, finding.into()));
    Ok(results)
}

/// Disjoint periods of the run in nanoseconds, in order.
#[derive(Debug, Default, PartialEq)]
struct Periods(Vec<(u64, u64)>);

impl Periods {
    /// Returns the times that are within `window` of a moment at which writes can be lost.
    fn around_failures(evidence: &Evidence, window: u64) -> Self {
        let classes = &evidence.plan.guarantees.loss_faults;
        let mut moments = Vec::new();
        for report in &evidence.record.faults {
            let class = report.planned.fault.class();
            let applies = classes.is_empty() || classes.contains(&class);
            let applies = applies && !matches!(report.effect, FaultEffect::NoEffect(_));
            match (report.window_ns.filter(|_| applies), class) {
                (None, _) => {}
                // These end processes at any time while they are active.
                (Some(active), FaultKind::CrashLoop | FaultKind::StartKill | FaultKind::Memory) => {
                    moments.push(active);
                }
                (Some((start, end)), _) => moments.extend([(start, start), (end, end)]),
            }
        }
        if classes.is_empty() {
            let leaders = evidence.cluster.iter().filter(|seen| seen.role == "leader");
            let changes = leaders.map(|seen| seen.time);
            let changes = changes.filter(|time| *time >= evidence.record.phases.main);
            let deaths = evidence.record.deaths.iter().map(|death| death.time);
            moments.extend(changes.chain(deaths).map(|time| (time.0, time.0)));
        }
        Periods::around(moments, window)
    }

    fn around(mut moments: Vec<(u64, u64)>, window: u64) -> Self {
        moments.sort_unstable();
        let mut periods: Vec<(u64, u64)> = Vec::new();
        for (start, end) in moments {
            let (start, end) = (start.saturating_sub(window), end.saturating_add(window));
            match periods.last_mut() {
                Some(last) if start <= last.1 => last.1 = last.1.max(end),
                _ => periods.push((start, end)),
            }
        }
        Periods(periods)
    }

    fn contains(&self, time: u64) -> bool {
        let next = self.0.partition_point(|(_, end)| *end < time);
        self.0.get(next).is_some_and(|(start, _)| *start <= time)
    }
}

/// The distance between the ids of the processes into which one process is split.
const SPLIT_STRIDE: u64 = 1_000_000_000;

/// The history as the checks see it.
struct HistoryView<'a> {
    /// The periods in which a success counts as indeterminate.
    at_risk: &'a Periods,
    /// Whether a failure ends a session. It does in a run that kept no sessions, because the worker
    /// then continued with a new client.
    splits_sessions: bool,
    /// The number of times that each process was split.
    splits: BTreeMap<Process, u64>,
}

impl HistoryView<'_> {
    fn rewrite(&mut self, mut event: Event) -> Event {
        let mut ends_process = self.splits_sessions && event.kind == EventKind::Fail;
        let is_final = event.phase.as_deref() == Some("final");
        if event.kind == EventKind::Ok && !is_final && self.at_risk.contains(event.time.0) {
            ends_process = kind_of(&event.f, &event.value) == Kind::Write;
            event.kind = if ends_process {
                EventKind::Info
            } else {
                EventKind::Fail
            };
            // An indeterminate dequeue names the element that it may have removed.
            if !found_nothing(&event.f, &Value::Null) {
                event.value = Value::Null;
            }
        }
        let process = event.process;
        let splits = self.splits.get(&process).copied().unwrap_or(0);
        event.process.0 = process.0.saturating_add(splits * SPLIT_STRIDE);
        if ends_process {
            self.splits.insert(process, splits + 1);
        }
        event
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_windows_are_merged() {
        let periods = Periods::around(vec![(50, 50), (3, 3), (20, 41), (25, 25)], 5);
        assert_eq!(periods, Periods(vec![(0, 8), (15, 55)]));
        let inside = [0, 8, 9, 14, 15, 55, 56].map(|time| periods.contains(time));
        assert_eq!(inside, [true, true, false, false, true, true, false]);
    }
}
