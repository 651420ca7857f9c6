//! The checks of a run that has no history, because it has test commands or no workload.
//!
//! Test commands are programs that the target supplies, as for Antithesis. They replace ordeal's
//! clients, generate the load, and report a failure through their exit code.
//!
//! Example: the only command that generates load succeeds once, before the first fault, and then
//! hangs. No command has failed, but the faults were not tested, so the run is undecided.

use super::survey::Survey;
use crate::finding::check::Check;
use crate::finding::facts::{
    CommandCounts, CommandCoverage, CommandOutcome, NodeEvent, NodeEventKind, WithoutHistory,
};
use ordeal_checker::finding::{Finding, Validity};
use std::collections::BTreeMap;

/// Returns the finding that stands for the workload's checks.
pub(super) fn no_history(survey: &Survey<'_>) -> Finding {
    let reason = if survey.capabilities.has_test_commands {
        WithoutHistory::NotChecked
    } else {
        WithoutHistory::NoWorkload
    };
    Check::NoHistory.finding(Validity::Valid, &reason)
}

/// Returns a valid finding if every replication group worked after the last heal. Otherwise the
/// `groups` check reports the failure.
pub(super) fn nodes_up(survey: &Survey<'_>) -> Option<Finding> {
    let has_recovered = survey.run.timeline.recovery.stalled_shards.is_empty();
    has_recovered.then(|| Check::NodesUp.finding(Validity::Valid, &WithoutHistory::NodesUp))
}

/// Counts the commands. The result is unknown if no driver succeeded after the first fault began,
/// or if a command did not end by itself although no fault killed it.
///
/// Drivers are the commands that generate load. If there are none, `anytime_` commands count as
/// drivers.
pub(super) fn coverage(&Survey { run, .. }: &Survey<'_>) -> Finding {
    let timeline = run.timeline;
    let first_fault = timeline.disruptions().map(|(_, held)| held.start).min();
    let events = timeline
        .reports
        .iter()
        .filter_map(|event| match &event.kind {
            NodeEventKind::TestCommand {
                name,
                kind,
                outcome,
                ..
            } => Some((event.time, name, kind, outcome)),
            _ => None,
        });
    let has_drivers = events.clone().any(|(_, _, kind, _)| kind.is_driver());
    let mut commands: BTreeMap<String, CommandCounts> = BTreeMap::new();
    // Whether a driver has succeeded since the first fault began.
    let mut has_driven = false;
    // The first command that was killed, other than by a fault.
    let mut unfinished = None;
    for (time, name, kind, outcome) in events {
        let counts = commands.entry(name.clone()).or_default();
        match outcome {
            CommandOutcome::Found => {}
            CommandOutcome::Succeeded => {
                counts.succeeded += 1;
                let drives = kind.is_driver() || !has_drivers && kind.runs_under_faults();
                has_driven |= drives && first_fault.is_none_or(|start| time >= start);
            }
            CommandOutcome::Failed { .. } => counts.failed += 1,
            CommandOutcome::Interrupted | CommandOutcome::TimedOut => {
                counts.killed += 1;
                let is_excused =
                    kind.runs_under_faults() && matches!(outcome, CommandOutcome::Interrupted);
                unfinished = unfinished.or((!is_excused).then(|| name.clone()));
            }
        }
    }

    let validity = if has_driven && unfinished.is_none() {
        Validity::Valid
    } else {
        Validity::Unknown
    };
    // An SDK assertion that is not `hit` was only declared, and never evaluated.
    let is_evaluated = |event: &&NodeEvent| match &event.kind {
        NodeEventKind::Assertion(assertion) => assertion.hit,
        _ => false,
    };
    let facts = CommandCoverage {
        assertions: timeline.reports.iter().filter(is_evaluated).count(),
        commands,
        has_driven,
        unfinished,
    };
    Check::TestCommands.finding(validity, &facts)
}
