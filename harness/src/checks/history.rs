//! Runs the workload's checks on the history, for the guarantees in the plan.
//!
//! A system may declare a *loss window*: a time around a failure in which it may roll back what it
//! has acknowledged. The operations that succeeded in that time are *at risk*. If a check fails, it
//! is repeated with those operations treated as indeterminate, and the second result counts.
//!
//! Example: with a window of 1 s, a write that was acknowledged 0.3 s before a power loss may be
//! missing. One that was acknowledged 5 s before it may not.

use super::corrupt_reads::CorruptReads;
use super::unsettled::FinalReads;
use super::{History, Input};
use crate::config::guarantees::Guarantees;
use crate::failure::Failure;
use crate::finding::check::Check;
use crate::finding::facts::PermittedLosses;
use crate::timeline::operation::{Phase, phase};
use crate::timeline::{Interval, IntervalSet, Outcome, Run};
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::history::{Event, EventKind, Process};
use ordeal_nemesis::internal::FaultKind;
use ordeal_workloads::catalogue::{found_nothing, kind_of};
use ordeal_workloads::check::{CheckResult, HistoryCheck, check_all};
use ordeal_workloads::workload::Workload;
use ordeal_workloads::{Axis, Kind};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The results of a workload's own checks.
#[derive(Default)]
pub(crate) struct WorkloadResults {
    results: Vec<(Axis, CheckResult)>,
    /// The violations that the loss window permits, if a check was repeated for it.
    permitted: Option<PermittedLosses>,
}

impl WorkloadResults {
    pub(crate) fn new(results: Vec<(Axis, CheckResult)>) -> Self {
        WorkloadResults {
            results,
            permitted: None,
        }
    }

    pub(super) fn findings(&self, axis: Axis) -> impl Iterator<Item = &Finding> {
        let results = self.results.iter().filter(move |(other, _)| *other == axis);
        results.map(|(_, result)| &result.finding)
    }

    /// Returns the findings of all checks, in an order that depends only on the workload.
    pub(super) fn all_findings(&self) -> impl Iterator<Item = &Finding> {
        self.results.iter().map(|(_, result)| &result.finding)
    }

    /// Returns the diagrams of the conflicting operations, if any check drew one.
    pub(crate) fn explanation(self) -> Option<String> {
        let results = self.results.into_iter();
        let diagrams = Vec::from_iter(results.filter_map(|(_, result)| result.explanation));
        (!diagrams.is_empty()).then(|| diagrams.join("\n"))
    }

    /// Reports the permitted losses. A window that covers every operation leaves too little to
    /// check.
    pub(super) fn losses(&self) -> Option<Finding> {
        let permitted = self.permitted?;
        let validity = if permitted.in_window < permitted.operations {
            Validity::Valid
        } else {
            Validity::Unknown
        };
        Some(Check::LossWindow.finding(validity, &permitted))
    }
}

/// Runs the checks of a built-in `workload`.
///
/// # Errors
/// If the history cannot be read or is malformed.
pub(crate) fn check_history(
    run: Run<'_>,
    history: History<'_>,
    workload: &dyn Workload,
    budget: &Budget,
) -> Result<WorkloadResults, Failure> {
    let guarantees = &run.plan.checks.guarantees;
    let doubted_codes = &BTreeSet::new();
    check(run, history, workload, budget, guarantees, doubted_codes)
}

/// Runs the checks of the run in `input` again, on `history` and for `guarantees`. The failures
/// whose error has one of the `doubted_codes` are treated as indeterminate.
///
/// # Errors
/// If the history cannot be read.
pub(super) fn check_variant(
    input: &Input<'_>,
    history: History<'_>,
    budget: &Budget,
    guarantees: &Guarantees,
    doubted_codes: &BTreeSet<&str>,
) -> Result<WorkloadResults, Failure> {
    let (run, workload) = (input.run, input.workload);
    check(run, history, workload, budget, guarantees, doubted_codes)
}

/// Runs the checks. If the nodes had too little time to agree, discounts what may be lag.
fn check(
    run: Run<'_>,
    history: History<'_>,
    workload: &dyn Workload,
    budget: &Budget,
    guarantees: &Guarantees,
    doubted_codes: &BTreeSet<&str>,
) -> Result<WorkloadResults, Failure> {
    let check = |history: History<'_>| {
        check_with_loss_window(run, history, workload, budget, guarantees, doubted_codes)
    };
    let has_failed = |finding: &Finding| finding.validity == Validity::Invalid;
    let mut all = check(history)?;
    let is_cut_short = run.timeline.convergence.is_some_and(|it| it.is_cut_short);
    let was_starved = run.timeline.starvation_in_convergence.is_some();
    if !(is_cut_short || was_starved) || !all.all_findings().any(has_failed) {
        return Ok(all);
    }

    let reads = FinalReads::of(run.plan, history)?;
    let settled = check(&|| Ok(reads.hide_unsettled(history()?)))?;
    for ((_, result), (_, settled)) in all.results.iter_mut().zip(settled.results) {
        if has_failed(&result.finding) {
            reads.discount_lag(result, settled);
        }
    }
    Ok(all)
}

fn check_with_loss_window(
    run: Run<'_>,
    history: History<'_>,
    workload: &dyn Workload,
    budget: &Budget,
    guarantees: &Guarantees,
    doubted_codes: &BTreeSet<&str>,
) -> Result<WorkloadResults, Failure> {
    let plan = run.plan;
    if !plan.capabilities().has_history {
        return Ok(WorkloadResults::default());
    }

    // Runs `checks` on a view of the history, whose fields explain `at_risk` and `kept`.
    let run_checks = |checks: &[HistoryCheck], at_risk: &IntervalSet, kept: &BTreeSet<u64>| {
        check_all(checks, budget, run.timeline.clients.events, || {
            let mut view = HistoryView {
                at_risk,
                kept,
                doubted_codes,
                splits_sessions: guarantees.needs_sessions() && !run.timeline.clients.keep_sessions,
                splits: BTreeMap::new(),
            };
            Ok::<_, Failure>(history()?.map(move |event| Ok(view.rewrite(event?))))
        })
    };

    let checks = guarantees.checks(workload);
    let strict_results = run_checks(&checks, &IntervalSet::default(), &BTreeSet::new())?;
    let mut results = Vec::from_iter(checks.iter().map(HistoryCheck::axis).zip(strict_results));
    let Some(window) = guarantees.loss_window else {
        return Ok(WorkloadResults::new(results));
    };

    let has_failed =
        |(_, result): &(Axis, CheckResult)| result.finding.validity == Validity::Invalid;
    let failed_checks = checks.into_iter().zip(&results);
    let failed_checks = Vec::from_iter(
        failed_checks.filter_map(|(check, result)| has_failed(result).then_some(check)),
    );
    let at_risk = around_failures(run, window.0);
    if failed_checks.is_empty() || at_risk.is_empty() {
        return Ok(WorkloadResults::new(results));
    }

    // Repeat the failed checks. A rollback cannot explain a corrupt read, so those still count.
    let (mut permitted, corrupt) =
        count_at_risk(plan.clients.workload.as_str(), history, workload, &at_risk)?;
    permitted.window_ms = window.as_millis();
    let repeated = run_checks(&failed_checks, &at_risk, &corrupt)?;

    // Replace each failed result. The violations that have disappeared are those that the window
    // permits, and are counted for the report.
    let failures = results.iter_mut().filter(|result| has_failed(result));
    for ((axis, old), new) in failures.zip(repeated) {
        let lost = |result: &CheckResult| result.finding.counts.lost.unwrap_or(0);
        let anomalies = old.finding.anomalies.len() as u64;
        match (axis, new.finding.validity) {
            (Axis::Durability, _) => permitted.lost += lost(old).saturating_sub(lost(&new)),
            (_, Validity::Invalid) => {}
            (Axis::Consistency, _) => permitted.anomalies += anomalies,
        }
        *old = new;
    }
    let permitted = Some(permitted);
    Ok(WorkloadResults { results, permitted })
}

/// Counts the operations of the workload `name` that are `at_risk`. Also returns the completions of
/// the corrupt reads.
fn count_at_risk(
    name: &str,
    history: History<'_>,
    workload: &dyn Workload,
    at_risk: &IntervalSet,
) -> Result<(PermittedLosses, BTreeSet<u64>), Failure> {
    let mut counts = PermittedLosses::default();
    let mut corrupt = CorruptReads::default();
    for event in history()? {
        let event = event?;
        corrupt.observe(&event, workload.part_of(&event).unwrap_or(name));
        if is_revocable(&event) {
            counts.operations += 1;
            if at_risk.contains(event.time) {
                counts.in_window += 1;
            }
        }
    }
    Ok((counts, corrupt.completions))
}

/// Returns true for a success that a later failure could roll back.
fn is_revocable(event: &Event) -> bool {
    event.kind == EventKind::Ok && phase(event) != Phase::FinalReads
}

/// Returns the times that are within `window` of a moment at which writes can be lost.
fn around_failures(Run { plan, timeline }: Run<'_>, window: Duration) -> IntervalSet {
    let classes = &plan.checks.guarantees.loss_faults;
    let mut moments = Vec::new();
    for fault in &timeline.faults {
        let Some(held) = fault.held else { continue };
        let applies = classes.is_empty() || classes.contains(&fault.class());
        if !applies || fault.outcome == Outcome::NoEffect {
            continue;
        }

        match fault.class() {
            // These kill processes at any time while they are active.
            FaultKind::CrashLoop | FaultKind::StartKill | FaultKind::Memory => moments.push(held),
            // Any other fault can lose writes only when it starts and when it is healed.
            _ => moments.extend([held.start, held.last()].map(Interval::at)),
        }
    }

    // Unless the guarantee names classes of faults, elections and crashes can lose writes too.
    if classes.is_empty() {
        let elections = timeline.statuses.claims_to_lead();
        let elections = elections.filter(|time| *time >= timeline.phases.main);
        moments.extend(elections.map(Interval::at));

        let crashes = timeline.exits.iter().filter(|it| it.transition.is_none());
        moments.extend(crashes.map(|crash| Interval::at(crash.time)));
    }

    IntervalSet::from_iter(moments.into_iter().map(|moment| moment.widened(window)))
}

/// The distance between the ids of the processes into which one process is split.
const SPLIT_STRIDE: u64 = 1_000_000_000;

/// The history as the checks see it.
struct HistoryView<'a> {
    /// The periods in which a success counts as indeterminate.
    at_risk: &'a IntervalSet,
    /// The `Event::index` of each success that is unchanged, even if it is at risk.
    kept: &'a BTreeSet<u64>,
    /// The error codes of the failures that count as indeterminate.
    doubted_codes: &'a BTreeSet<&'a str>,
    /// Whether a failure ends a session. It does in a run that kept no sessions, because the worker
    /// then continued with a new client.
    splits_sessions: bool,
    /// The number of times that each process was split.
    splits: BTreeMap<Process, u64>,
}

impl HistoryView<'_> {
    fn rewrite(&mut self, mut event: Event) -> Event {
        let mut ends_process = self.splits_sessions && event.kind == EventKind::Fail;
        let is_at_risk = is_revocable(&event) && self.at_risk.contains(event.time);
        if is_at_risk && !self.kept.contains(&event.index) {
            // A write becomes indeterminate, so its process must continue under a new id. A read
            // has no effect, so it can simply count as failed.
            ends_process = kind_of(&event.f, &event.value) == Kind::Write;
            event.kind = if ends_process {
                EventKind::Info
            } else {
                EventKind::Fail
            };
            // An indeterminate dequeue names the element that it may have removed.
            // For a dequeue, null would mean that the queue was empty, so its value is kept.
            if !found_nothing(&event.f, &Value::Null) {
                event.value = Value::Null;
            }
        }

        let code = event.error.as_ref().map(|error| error.code.as_str());
        let is_doubted = code.is_some_and(|code| self.doubted_codes.contains(code));
        if is_doubted && event.kind == EventKind::Fail {
            event.kind = EventKind::Info;
            ends_process = true;
        }

        // Give the process a new id for each time that it has ended so far.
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
    use ordeal_checker::history::{Outcome, Reason, Time};
    use ordeal_workloads::{Request, WorkloadName};
    use serde_json::json;

    /// Simulates three workers on a system that returns to its state of step 200 at step 260. An
    /// operation at step `n` completes at time `2n + 1`.
    fn history_with_rollback(workload: &dyn Workload, seed: u64) -> Vec<Event> {
        let mut workers = [0, 1, 2].map(|worker| workload.generator(seed, worker));
        let mut state = Value::Null;
        let mut saved = Value::Null;
        let mut events = Vec::new();
        let mut perform = |state: &mut Value, process, request: &Request, phase: Option<&str>| {
            let result = workload.apply(state, request);
            let kind = if result.is_some() { "ok" } else { "fail" };
            for (kind, value) in [("invoke", Some(&request.value)), (kind, result.as_ref())] {
                let event = json!({
                    "index": events.len(), "time": events.len(), "process": process, "type": kind,
                    "f": request.f, "key": request.key, "value": value, "phase": phase,
                    "node": "n1",
                });
                events.push(serde_json::from_value(event).unwrap());
            }
            result.map_or(Outcome::Fail(Reason::default()), Outcome::Ok)
        };
        let mut keys = BTreeSet::new();
        for step in 0..400 {
            match step {
                200 => saved = state.clone(),
                260 => state = saved.take(),
                _ => {}
            }
            let request = workers[step % 3].next_request();
            keys.extend(request.keys());
            let outcome = perform(&mut state, step % 3, &request, None);
            workers[step % 3].learn(&request, &outcome);
        }
        let cleanup = workers
            .iter_mut()
            .flat_map(|worker| worker.final_requests());
        for request in workload.final_requests(&keys).into_iter().chain(cleanup) {
            drop(perform(&mut state, 3, &request, Some("final")));
        }
        events
    }

    #[test]
    fn rollback_is_permitted_only_within_the_window() {
        for name in WorkloadName::all().filter(|name| !name.is_mix()) {
            let violations = |seed, (from, to)| {
                let workload = name.build(3);
                let at_risk = &IntervalSet::from_iter([Interval::new(Time(from), Time(to))]);
                let mut view = HistoryView {
                    at_risk,
                    kept: &BTreeSet::new(),
                    doubted_codes: &BTreeSet::new(),
                    splits_sessions: false,
                    splits: BTreeMap::new(),
                };
                let events = history_with_rollback(&*workload, seed).into_iter();
                let events = Vec::from_iter(events.map(|event| view.rewrite(event)));
                let results = workload
                    .checks()
                    .into_iter()
                    .map(|check| check.run(&events, &Budget::states(20_000)).unwrap().finding);
                Vec::from_iter(results.filter(|finding| finding.validity == Validity::Invalid))
            };
            for seed in 1..=3 {
                assert_eq!(violations(seed, (400, 520)), [], "{name}, seed {seed}");
            }
            let is_found = |seed| !violations(seed, (510, 520)).is_empty();
            assert!((1..=3).any(is_found), "{name}");
        }
    }
}
