//! Finds out what a violation depends on, other than a bug: a promise that the system may never
//! have made, or a rule of the client that may be wrong. Hints change no result.
//!
//! Example: a read is stale before any fault has begun, and the history would pass with
//! `reads = "local"`. The hint names that line.

mod client_rules;
mod local_reads;

use super::Input;
use crate::failure::Failure;
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::facts::{DiskUse, Group, Hint, Incident, Suggestion, WeakerPromise};
use crate::timeline::{Outcome, Run, Timeline};
use crate::verdict::{Exit, Verdict};
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::Validity;
use ordeal_checker::history::Time;
use ordeal_nemesis::internal::FaultKind;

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

    let run = input.run;
    let can_check_again = run.plan.capabilities().has_built_in_operations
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

    if precedes_every_fault(&incidents, run.timeline) {
        // A lost write is missing on every node, so no lag explains it.
        let may_be_lag = |it: &&Incident| !is_invented(it) && !it.anomaly_kind().is_loss();
        let mut suggestion = suggest(WeakerPromise::LocalReads, run)
            .filter(|_| can_check_again && incidents.iter().all(may_be_lag));
        if suggestion.is_some() && !local_reads::explain_history(input, budget)? {
            suggestion = None;
        }
        hints.push(Hint::NeededNoFault { suggestion });
    } else if follows_loss_of_state(&incidents, run) {
        let suggestion = suggest(WeakerPromise::NoPersistence, run);
        let suggestion = suggestion.filter(|_| !incidents.iter().copied().any(is_invented));
        hints.push(Hint::NothingStored { suggestion });
    }
    Ok(hints)
}

/// Returns the line that declares `promise`, if the user has a `target.toml` to which to add it.
fn suggest(promise: WeakerPromise, run: Run<'_>) -> Option<Suggestion> {
    run.timeline.has_target_file.then(|| Suggestion {
        promise,
        has_guarantees: run.plan.declares_guarantees(),
    })
}

/// Returns the time by which `incident` had certainly happened.
fn latest_time(incident: &Incident) -> Option<Time> {
    incident.window.map(|window| window.to).or(incident.time)
}

fn precedes_every_fault(incidents: &[&Incident], timeline: &Timeline) -> bool {
    // A program that the user ran from a prompt may have acted as a fault.
    if timeline.own_commands.is_some() {
        return false;
    }

    let attempted = timeline.faults.iter();
    let attempted = attempted.filter(|fault| fault.outcome != Outcome::Skipped);
    let starts = attempted.map(|fault| match fault.start() {
        // A kill has cut off requests before it is confirmed.
        Some(start) => fault.began.unwrap_or(start),
        // A fault without recorded times may have acted at any time in the main phase.
        None => timeline.phases.main,
    });
    let first_fault = starts.min();

    let mut times = incidents.iter().copied().filter_map(latest_time);
    times.any(|time| first_fault.is_none_or(|start| time < start))
}

/// Returns true if the nodes store nothing, and all `incidents` follow the first restart of one.
fn follows_loss_of_state(incidents: &[&Incident], Run { plan, timeline }: Run<'_>) -> bool {
    let usage = timeline.disks.usage.as_ref();
    let stores_nothing = usage.is_some_and(DiskUse::is_nothing_stored);
    if !stores_nothing || plan.checks.guarantees.persists_nothing() || incidents.is_empty() {
        return false;
    }

    let mut restarts = Vec::new();
    for fault in &timeline.faults {
        if fault.is_confirmed() && restarts_nodes(fault.class()) {
            restarts.extend(fault.start());
        }
    }
    // The closing steps restart all nodes after the main phase.
    if timeline.closing.as_ref().is_some_and(|it| it.has_restarted) {
        restarts.push(timeline.phases.healed);
    }
    let Some(first_restart) = restarts.into_iter().min() else {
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
