//! Finds out what a violation depends on, other than a bug: a promise that the system may never
//! have made, or a rule of the client that may be wrong. Hints change no result.

mod client_rules;
mod local_reads;

use super::Input;
use crate::evidence::{Evidence, RunRecord};
use crate::failure::Failure;
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::facts::{DiskUse, Group, Hint, Incident, Suggestion, WeakerPromise};
use crate::verdict::{Exit, Verdict};
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::Validity;
use ordeal_nemesis::internal::{FaultEffect, FaultKind};

/// Returns the hints on the violations of `verdict`. This may check the history again.
///
/// # Errors
/// If the history cannot be read.
pub(crate) fn hints(
    verdict: &Verdict,
    input: &Input<'_>,
    budget: &Budget,
) -> Result<Vec<Hint>, Failure> {
    if !matches!(verdict.exit(), Exit::Violated | Exit::NoProgress) {
        return Ok(Vec::new());
    }

    let evidence = input.evidence;
    let can_check_again = evidence.plan.capabilities().has_built_in_operations
        && verdict
            .consistency
            .validity
            .max(verdict.durability.validity)
            == Validity::Invalid;
    let incidents = Vec::from_iter(verdict.groups.iter().flat_map(Group::incidents));

    let mut hints = Vec::new();
    if can_check_again && let Some(dependence) = client_rules::dependence(input, budget)? {
        hints.push(Hint::DependsOnRule(Box::new(dependence)));
    }

    if precedes_every_fault(&incidents, &evidence.record) {
        // A lost write is missing on every node, so no lag explains it.
        let may_be_lag = |it: &&Incident| !is_invented(it) && !it.anomaly_kind().is_loss();
        let mut suggestion = suggest(WeakerPromise::LocalReads, evidence)
            .filter(|_| can_check_again && incidents.iter().all(may_be_lag));
        if suggestion.is_some() && !local_reads::explain_history(input, budget)? {
            suggestion = None;
        }
        hints.push(Hint::NeededNoFault { suggestion });
    } else if follows_loss_of_state(&incidents, evidence) {
        let suggestion = suggest(WeakerPromise::NoPersistence, evidence);
        let suggestion = suggestion.filter(|_| !incidents.iter().copied().any(is_invented));
        hints.push(Hint::NothingStored { suggestion });
    }
    Ok(hints)
}

/// Returns the line that declares `promise`, if the user has a `target.toml` to which to add it.
fn suggest(promise: WeakerPromise, evidence: &Evidence) -> Option<Suggestion> {
    evidence.record.target_file.as_ref()?;
    Some(Suggestion {
        promise,
        has_guarantees: evidence.plan.declares_guarantees(),
    })
}

/// Returns the time by which `incident` had certainly happened, in nanoseconds.
fn latest_time(incident: &Incident) -> Option<u64> {
    let time = incident.window.map(|window| window.to).or(incident.time)?;
    Some(time.0)
}

fn precedes_every_fault(incidents: &[&Incident], record: &RunRecord) -> bool {
    // A program that the user ran from a prompt may have acted as a fault.
    if record.own_commands.is_some() {
        return false;
    }

    let attempted = record.faults.iter();
    let attempted = attempted.filter(|report| !matches!(report.effect, FaultEffect::Skipped(_)));
    // A fault without recorded times may have acted at any time in the main phase.
    let starts = attempted.map(|report| match report.window_ns {
        // A kill has cut off requests before it is confirmed, and its window starts.
        Some((start, _)) => report.began_ns.unwrap_or(start),
        None => record.phases.main.0,
    });
    let first_fault = starts.min().unwrap_or(u64::MAX);

    let mut times = incidents.iter().copied().filter_map(latest_time);
    times.any(|time| time < first_fault)
}

/// Returns true if the nodes store nothing, and all `incidents` follow the first restart of one.
fn follows_loss_of_state(incidents: &[&Incident], evidence: &Evidence) -> bool {
    let Evidence { plan, record, .. } = evidence;
    let stores_nothing = record
        .disk_use
        .as_ref()
        .is_some_and(DiskUse::is_nothing_stored);
    if !stores_nothing || plan.checks.guarantees.persists_nothing() || incidents.is_empty() {
        return false;
    }

    let restarts = record.faults.iter().filter(|report| {
        report.effect.is_installed() && restarts_nodes(report.planned.fault.class())
    });
    let starts = restarts.filter_map(|report| report.window_ns.map(|(start, _)| start));
    // The closing steps restart all nodes after the main phase.
    let has_final_restart = record.closing.as_ref().is_some_and(|it| it.has_restarted);
    let final_restart = has_final_restart.then_some(record.phases.healed.0);
    let Some(first_restart) = starts.chain(final_restart).min() else {
        return false;
    };

    let mut times = incidents.iter().copied().filter_map(latest_time);
    times.all(|time| time >= first_restart)
}

fn restarts_nodes(class: FaultKind) -> bool {
    use FaultKind::{CrashLoop, Damage, Kill, Memory, PowerLoss, StartKill, Stop, Upgrade};
    [
        Kill, Stop, CrashLoop, StartKill, Memory, PowerLoss, Damage, Upgrade,
    ]
    .contains(&class)
}

/// Returns true for a value that neither a lagging nor a forgetful node could return.
fn is_invented(incident: &Incident) -> bool {
    use AnomalyKind::{FutureRead, ReadOfFailedWrite, ReadOfUnwrittenValue};
    matches!(
        incident.anomaly_kind(),
        ReadOfUnwrittenValue | ReadOfFailedWrite | FutureRead
    )
}
