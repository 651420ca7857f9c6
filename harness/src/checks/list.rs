//! The list of all checks, and the conditions under which each applies. `docs/verdicts.md` explains
//! their rules.

use super::coverage;
use super::ruling::{Ruling, worst};
use super::survey::{Survey, final_reads};
use super::symptom::Symptom;
use super::{assertions, conditions, page_cache, progress, steps, test_commands};
use crate::failure::Failure;
use crate::finding::axis::Axis;
use crate::finding::facts::Baseline;
use Axis::{Assertions, Consistency, Coverage, Durability, Progress, Trace};
use Rule::{Fsyncs, Maybe, One, Workload};
use ordeal_checker::finding::{Finding, Validity};
use ordeal_workloads::Axis as WorkloadAxis;
use serde_json::json;

/// A function that returns the findings of one check.
#[derive(Clone, Copy)]
pub(super) enum Rule {
    /// Always has a finding.
    One(fn(&Survey<'_>) -> Finding),
    /// Has a finding only if there is something to report.
    Maybe(fn(&Survey<'_>) -> Option<Finding>),
    /// Takes the findings of the workload's own checks, which the workload names.
    Workload(WorkloadAxis),
    /// Looks for failed fsyncs that may have cost the writes that the workload found missing.
    Fsyncs(WorkloadAxis),
}

/// The axis of a check, the name of its finding, its precondition and its rule.
type Row = (Axis, &'static str, fn(&Survey<'_>) -> bool, Rule);

/// All checks, in the order of their findings.
#[rustfmt::skip]
pub(super) const CHECKS: &[Row] = &[
    // axis       name                applies if         rule
    (Consistency, "*",                has_history,       Workload(WorkloadAxis::Consistency)),
    (Consistency, "failed_fsyncs",    knows_operations,  Fsyncs(WorkloadAxis::Consistency)),
    (Consistency, "no_history",       lacks_history,     One(test_commands::no_history)),

    (Durability,  "*",                has_history,       Workload(WorkloadAxis::Durability)),
    (Durability,  "loss_window",      has_loss_window,   Maybe(permitted_losses)),
    (Durability,  "final_reads",      reads_under_fault, Maybe(final_reads)),
    (Durability,  "starvation",       has_history,       Maybe(conditions::starved_convergence)),
    (Durability,  "failed_fsyncs",    knows_operations,  Fsyncs(WorkloadAxis::Durability)),
    (Durability,  "no_history",       lacks_history,     One(test_commands::no_history)),

    (Progress,    "recovery",         needs_probe,       One(progress::recovery)),
    (Progress,    "groups",           always,            Maybe(progress::groups)),
    (Progress,    "stalls",           has_history,       Maybe(progress::stalls)),
    (Progress,    "unplanned_deaths", always,            Maybe(progress::deaths)),
    (Progress,    "failed_fsyncs",    always,            Maybe(progress::crash_cause)),
    (Progress,    "clock_faults",     always,            Maybe(conditions::clock_faults)),
    (Progress,    "denied_calls",     always,            Maybe(conditions::denied_calls)),
    (Progress,    "outages",          always,            Maybe(super::episodes::outages)),
    (Progress,    "expectations",     always,            Maybe(steps::expectations)),
    (Progress,    "availability",     is_measured,       Maybe(availability)),
    (Progress,    "recovery",         needs_only_polls,  Maybe(test_commands::nodes_up)),

    (Coverage,    "faults",           always,            One(faults)),
    (Coverage,    "operations",       has_history,       One(operations)),
    (Coverage,    "failover",         must_fail_over,    Maybe(failover)),
    (Coverage,    "failover",         is_default_run,    Maybe(data_failover)),
    (Coverage,    "reported_groups",  always,            Maybe(shards)),
    (Coverage,    "scenario",         needs_every_step,  Maybe(steps::completion)),
    (Coverage,    "triggers",         needs_every_step,  Maybe(triggers)),
    (Coverage,    "episodes",         records_rounds,    One(episodes)),
    (Coverage,    "cut_short",        always,            Maybe(cut_short)),
    (Coverage,    "activity",         has_history,       Maybe(activity)),
    (Coverage,    "events",           always,            Maybe(assertions::reached)),
    (Coverage,    "crash_points",     always,            Maybe(crash_points)),
    (Coverage,    "closing",          always,            Maybe(closing)),
    (Coverage,    "messages",         is_measured,       Maybe(messages)),
    (Coverage,    "stability",        is_measured,       Maybe(stability)),
    (Coverage,    "test_commands",    has_test_commands, One(test_commands::coverage)),

    (Assertions,  "assertions",       always,            Maybe(assertions::check)),
    (Trace,       "trace",            always,            Maybe(trace)),
];

/// Runs the checks of `axis` that apply, and adds the ruling on each violation to `rulings`.
///
/// # Errors
/// If the history cannot be read.
pub(super) fn findings(
    axis: Axis,
    survey: &Survey<'_>,
    rulings: &mut Vec<Ruling<'_>>,
) -> Result<Vec<Finding>, Failure> {
    let input = survey.input;
    let mut found = Vec::new();
    for (row_axis, _, applies, rule) in CHECKS {
        if *row_axis != axis || !applies(survey) {
            continue;
        }
        match *rule {
            One(rule) => found.push(rule(survey)),
            Maybe(rule) => found.extend(rule(survey)),
            Workload(axis) => found.extend(input.results.findings(axis).cloned()),
            Fsyncs(axis) => {
                let own = input.results.findings(axis);
                let faults = &input.evidence.record.faults;
                found.extend(page_cache::finding(axis, own, faults, input.history)?);
            }
        }
    }

    // Invalid coverage is a defect of the run, and no failure of the target.
    for finding in &mut found {
        if axis != Coverage && finding.validity == Validity::Invalid {
            let ruling = Ruling::on(Symptom::Violation(axis), survey.evidence);
            finding.validity = ruling.validity();
            rulings.push(ruling);
        }
    }
    Ok(found)
}

fn always(_: &Survey<'_>) -> bool {
    true
}

fn has_history(survey: &Survey<'_>) -> bool {
    survey.capabilities.has_history
}

fn has_test_commands(survey: &Survey<'_>) -> bool {
    survey.capabilities.has_test_commands
}

fn lacks_history(survey: &Survey<'_>) -> bool {
    !has_history(survey)
}

/// Returns true if the names of operations and anomalies have their built-in meaning.
fn knows_operations(survey: &Survey<'_>) -> bool {
    has_history(survey) && survey.capabilities.has_built_in_operations
}

fn has_loss_window(survey: &Survey<'_>) -> bool {
    has_history(survey) && survey.evidence.plan.checks.guarantees.loss_window.is_some()
}

fn is_unhealed(survey: &Survey<'_>) -> bool {
    survey.recovery.unhealed.is_some()
}

/// Returns true if a fault was still active during the final reads.
fn reads_under_fault(survey: &Survey<'_>) -> bool {
    has_history(survey) && is_unhealed(survey)
}

/// Returns true if the nodes must serve a probe, or a remaining fault left recovery untested.
fn needs_probe(survey: &Survey<'_>) -> bool {
    has_history(survey) || is_unhealed(survey)
}

/// Returns true if the nodes have recovered once they answer status polls.
fn needs_only_polls(survey: &Survey<'_>) -> bool {
    !needs_probe(survey)
}

fn records_rounds(survey: &Survey<'_>) -> bool {
    survey.evidence.plan.faults.policy().records_rounds
}

fn needs_every_step(survey: &Survey<'_>) -> bool {
    survey.evidence.plan.faults.policy().requires_every_step
}

/// Returns true if a schedule ran to its end on a cluster that can be seen to replace its leader.
fn must_fail_over(survey: &Survey<'_>) -> bool {
    let plan = &survey.evidence.plan;
    let record = &survey.evidence.record;
    plan.faults.policy().requires_failover
        && record.interrupted.is_none()
        && plan.has_visible_failover()
}

fn is_default_run(survey: &Survey<'_>) -> bool {
    survey.evidence.plan.faults.policy().requires_data_failover
}

fn is_measured(survey: &Survey<'_>) -> bool {
    survey.measurements.is_some()
}

fn availability(survey: &Survey<'_>) -> Option<Finding> {
    let has_faults = !survey.evidence.record.faults.is_empty();
    survey.measurements.as_ref()?.availability(has_faults)
}

fn messages(survey: &Survey<'_>) -> Option<Finding> {
    let counts = survey.input.messages.clone();
    survey.measurements.as_ref()?.messages(counts)
}

fn stability(survey: &Survey<'_>) -> Option<Finding> {
    survey.measurements.as_ref()?.stability()
}

/// Returns the result of checking the nodes' protocol events during the run.
fn trace(survey: &Survey<'_>) -> Option<Finding> {
    let mut finding = survey.evidence.record.trace.clone()?;
    // The checker only sets these violations apart. The table of excuses judges them.
    let after_damage = survey.rulings_on(|symptom| {
        matches!(symptom, Symptom::ViolationAfterDamage { .. }).then_some(())
    });
    finding.validity = finding.validity.max(worst(&after_damage));
    Some(finding)
}

fn crash_points(survey: &Survey<'_>) -> Option<Finding> {
    coverage::crash_points(&survey.evidence.record)
}

fn permitted_losses(survey: &Survey<'_>) -> Option<Finding> {
    survey.input.results.losses()
}

fn faults(survey: &Survey<'_>) -> Finding {
    coverage::faults(&survey.coverage)
}

fn operations(survey: &Survey<'_>) -> Finding {
    let mut finding = survey.coverage.service.finding();
    finding
        .statistics
        .insert(Baseline::STATISTIC.to_owned(), json!(survey.baseline));
    finding
}

fn failover(survey: &Survey<'_>) -> Option<Finding> {
    coverage::failover(survey.evidence)
}

fn data_failover(survey: &Survey<'_>) -> Option<Finding> {
    coverage::data_failover(survey.evidence)
}

fn shards(survey: &Survey<'_>) -> Option<Finding> {
    coverage::shards(survey.evidence)
}

fn cut_short(survey: &Survey<'_>) -> Option<Finding> {
    survey.coverage.cut_short()
}

fn triggers(survey: &Survey<'_>) -> Option<Finding> {
    coverage::triggers(survey.evidence)
}

fn episodes(survey: &Survey<'_>) -> Finding {
    survey.coverage.episodes()
}

fn activity(survey: &Survey<'_>) -> Option<Finding> {
    survey.coverage.activity()
}

fn closing(survey: &Survey<'_>) -> Option<Finding> {
    coverage::closing(survey.evidence)
}
