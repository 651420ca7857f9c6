//! The verdict of a run of Antithesis test commands, which has no history.

use crate::evidence::Evidence;
use crate::facts::{CommandCounts, CommandCoverage, CommandOutcome, NodeEventKind, WithoutHistory};
use crate::verdict::{AxisVerdict, NO_HISTORY, RECOVERY, TEST_COMMANDS, Verdict};
use ordeal_checker::finding::{Finding, Validity};
use std::collections::BTreeMap;

/// The coverage checks that are based on the operations of clients.
const OF_OPERATIONS: [&str; 3] = ["operations", "rate", "activity"];

/// Replaces the findings of `verdict` that require a history.
pub(super) fn revise(verdict: &mut Verdict, evidence: &Evidence) {
    let valid = |check, facts| Finding::new(check, Validity::Valid, &facts);
    for axis in [&mut verdict.consistency, &mut verdict.durability] {
        *axis = AxisVerdict::of(vec![valid(NO_HISTORY, WithoutHistory::NotChecked)]);
    }
    let record = &evidence.record;
    let mut progress = std::mem::take(&mut verdict.progress.findings);
    // Otherwise, the finding says that recovery was not checked.
    if record.unhealed().is_none() {
        progress.retain(|finding| finding.check != RECOVERY);
        let has_recovered = record.stalled_groups.is_empty();
        progress.extend(has_recovered.then(|| valid(RECOVERY, WithoutHistory::NodesUp)));
    }
    verdict.progress = AxisVerdict::of(progress);
    let mut findings = std::mem::take(&mut verdict.coverage.findings);
    findings.retain(|finding| !OF_OPERATIONS.contains(&&*finding.check));
    findings.push(coverage(evidence));
    verdict.coverage = AxisVerdict::of(findings);
    verdict.timing.recovery_ms = None;
}

/// Counts the commands. The result is unknown if no driver succeeded after the first fault began,
/// or if a command did not end by itself although no fault killed it. `anytime_` commands stand in
/// for the drivers of a template that has none.
fn coverage(evidence: &Evidence) -> Finding {
    let faults = evidence.record.faults.iter();
    let faults =
        faults.filter(|it| it.effect.is_installed() && !it.planned.fault.is_background_latency());
    let first_fault = faults
        .filter_map(|it| Some(it.window_ns?.0))
        .min()
        .unwrap_or(0);
    let events = evidence
        .events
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
    let (mut has_driven, mut unfinished) = (false, None);
    for (time, name, kind, outcome) in events {
        let counts = commands.entry(name.clone()).or_default();
        match outcome {
            CommandOutcome::Found => {}
            CommandOutcome::Succeeded => {
                counts.succeeded += 1;
                let drives = kind.is_driver() || !has_drivers && kind.runs_under_faults();
                has_driven |= drives && time.0 >= first_fault;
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
    let facts = CommandCoverage {
        commands,
        has_driven,
        unfinished,
    };
    Finding::new(TEST_COMMANDS, validity, &facts)
}
