//! Computes the verdict of a run from its evidence.
//!
//! ```text
//!              ┌─▶ consistency   the workload's checks
//!              ├─▶ durability    the workload's checks, and the final reads
//!   Evidence ──┼─▶ progress      recovery, unplanned exits, scenario expectations
//!              ├─▶ coverage      confirmed faults, served operations (`run/coverage.rs`)
//!              ├─▶ assertions    log patterns, SDK assertions, state digests
//!              └─▶ trace         the result that the auditor recorded during the run
//! ```

mod assertions;
mod corrupt_reads;
mod durability;
mod exercised;
mod history;
mod maelstrom;
mod progress;
mod test_commands;
mod witness;

pub(super) use assertions::may_excuse;
pub(super) use progress::EXCUSED_WITHIN;
pub(crate) use progress::unplanned_deaths;
pub(crate) use witness::{attach_operations, restore_values};

use super::coverage::Coverage;
use super::page_cache;
use crate::clock::millis;
use crate::custom::CustomError;
use crate::evidence::Evidence;
use crate::failure::Failure;
use crate::verdict::{AxisVerdict, Exit, FORMAT, OperationCounts, Timing, Verdict};
use exercised::Exercised;
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::Finding;
use ordeal_checker::history::{Event, EventKind};
use ordeal_workloads::check::HistoryError;
use ordeal_workloads::pairing::{Operation, Pairing};
use ordeal_workloads::workload::Workload;
use ordeal_workloads::{Axis, Request};
use progress::ProgressChecker;
use std::collections::BTreeMap;
use std::time::Instant;

impl From<HistoryError> for Failure {
    fn from(error: HistoryError) -> Self {
        Failure::harness(format!(
            "internal error: the harness recorded a malformed history: {error}"
        ))
    }
}

/// Feeds the history to the harness's own checks, in one pass.
fn observe<'a>(
    evidence: &'a Evidence,
    workload: &'a dyn Workload,
    probe: &'a [Request; 2],
    exercised: &mut Exercised<'_>,
) -> Result<(OutcomeCounts, Coverage<'a>, ProgressChecker<'a>), Failure> {
    let mut outcomes = OutcomeCounts::default();
    let mut coverage = Coverage::new(evidence, workload);
    let mut progress = ProgressChecker::new(evidence, probe);
    let mut record = |operation: &Operation| {
        coverage.record(operation);
        progress.record(operation);
        exercised.record(operation);
    };
    let mut pairing = Pairing::default();
    for event in evidence.history.events()? {
        let event = event?;
        outcomes.count(&event);
        pairing.observe(event).iter().for_each(&mut record);
    }
    pairing
        .into_pending()
        .for_each(|operation| record(&operation));
    Ok((outcomes, coverage, progress))
}

/// The result of checking a run.
pub(crate) struct CheckedRun {
    /// The verdict.
    pub(crate) verdict: Verdict,
    /// Diagrams of the conflicting operations, for `check --explain`.
    pub(crate) explanation: Option<String>,
}

/// Checks the `evidence` of the run named `run`. The verdict depends only on the evidence, unless a
/// check reaches the wall-clock limit of `budget`.
///
/// # Errors
/// If the history cannot be read or is malformed.
pub(crate) fn check_run(
    run: &str,
    evidence: &Evidence,
    workload: &dyn Workload,
    budget: &Budget,
) -> Result<CheckedRun, Failure> {
    let (start, probe) = (Instant::now(), workload.probes(0));
    let mut exercised = Exercised::new(evidence, workload);
    let (outcomes, coverage, progress) = observe(evidence, workload, &probe, &mut exercised)?;
    if let Some(error) = workload.error() {
        return Err(CustomError::Program(error).into());
    }
    let mut findings: BTreeMap<Axis, Vec<Finding>> = BTreeMap::new();
    let mut explanations = Vec::new();
    for (axis, result) in history::check_history(evidence, workload, budget)? {
        findings.entry(axis).or_default().push(result.finding);
        explanations.extend(result.explanation);
    }
    let mut found = |axis: Axis| findings.remove(&axis).unwrap_or_default();
    let (plan, record) = (&evidence.plan, &evidence.record);
    let (progress, served_after) = progress.finish();
    let mut verdict = Verdict {
        format: FORMAT,
        ordeal: env!("CARGO_PKG_VERSION").to_owned(),
        run: run.to_owned(),
        seed: plan.seed,
        target: plan.target.clone(),
        workload: plan.workload_name().to_owned(),
        nemesis: plan.nemesis_name(),
        defects: plan.defects.clone(),
        guarantees: plan.guarantees.clone(),
        convergence: record.convergence,
        consistency: workload_axis(Axis::Consistency, found(Axis::Consistency), evidence)?,
        durability: durability::axis(found(Axis::Durability), evidence, &outcomes)?,
        progress,
        operations: OperationCounts {
            ok_during_faults: coverage.ok_during_faults(),
            ..outcomes.all
        },
        coverage: coverage.finish(assertions::reached(evidence)),
        assertions: assertions::axis(evidence),
        trace: record
            .trace
            .clone()
            .map(|found| AxisVerdict::of(vec![found])),
        interrupted: record.interrupted.clone(),
        signal: record.signal,
        lost_files: Vec::new(),
        sync_ignored: record.sync_ignored,
        timing: Timing {
            first_write_ms: record.phases.first_write.0 / 1_000_000,
            main_ms: record.phases.healed.0.saturating_sub(record.phases.main.0) / 1_000_000,
            recovery_ms: served_after.map(millis),
            checking_ms: millis(start.elapsed()),
        },
        responders_known: record.responders_known,
        not_exercised: Some(exercised.finish()),
    };
    maelstrom::add_findings(&mut verdict, evidence)?;
    if plan.has_test_commands() {
        test_commands::revise(&mut verdict, evidence);
    }
    attach_witnesses(&mut verdict, evidence)?;
    Ok(CheckedRun {
        verdict,
        explanation: (!explanations.is_empty()).then(|| explanations.join("\n")),
    })
}

/// Adds the operations, nodes and active faults to the anomalies of `verdict`, and the files that
/// were lost if it is not valid.
fn attach_witnesses(verdict: &mut Verdict, evidence: &Evidence) -> Result<(), Failure> {
    if verdict.exit() != Exit::Valid {
        verdict.lost_files.clone_from(&evidence.record.lost_files);
    }
    let axes = [
        &mut verdict.consistency,
        &mut verdict.durability,
        &mut verdict.progress,
    ];
    let axes = axes
        .into_iter()
        .chain(&mut verdict.assertions)
        .chain(&mut verdict.trace);
    let mut findings: Vec<&mut Finding> = axes.flat_map(|axis| &mut axis.findings).collect();
    let history = || Ok(evidence.history.events()?.map(|event| Ok(event?)));
    attach_operations(findings.iter_mut().map(|finding| &mut **finding), history)?;
    for finding in findings {
        witness::attach_faults(finding, &evidence.record.faults);
    }
    Ok(())
}

/// Builds `axis` from the workload's findings, and adds a finding for failed fsyncs that may have
/// cost the writes that they report as missing.
fn workload_axis(
    axis: Axis,
    mut found: Vec<Finding>,
    evidence: &Evidence,
) -> Result<AxisVerdict, Failure> {
    // The hint depends on the meaning of the built-in operations and anomalies.
    if evidence.plan.custom.is_some() {
        return Ok(AxisVerdict::of(found));
    }
    let history = || Ok(evidence.history.events()?.map(|event| Ok(event?)));
    found.extend(page_cache::finding(
        axis,
        &found,
        &evidence.record.faults,
        history,
    )?);
    Ok(AxisVerdict::of(found))
}

/// The number of operations with each outcome, in total and among the final reads.
#[derive(Debug, Default)]
struct OutcomeCounts {
    all: OperationCounts,
    final_reads_ok: u64,
    final_reads_failed: u64,
}

impl OutcomeCounts {
    fn count(&mut self, event: &Event) {
        let is_ok = event.kind == EventKind::Ok;
        match event.kind {
            EventKind::Invoke => return,
            EventKind::Ok => self.all.ok += 1,
            EventKind::Fail => self.all.fail += 1,
            EventKind::Info => self.all.info += 1,
        }
        if event.phase.as_deref() == Some("final") {
            self.final_reads_ok += u64::from(is_ok);
            self.final_reads_failed += u64::from(!is_ok);
        }
    }
}
