//! From the evidence to the verdict: one pure function an axis.
//!
//! ```text
//!              ┌─▶ consistency   the workload's own checks
//!              ├─▶ durability    the same, and the final reads
//!   Evidence ──┼─▶ progress      who served again, who died, what a scenario expects
//!              ├─▶ coverage      faults proven, clients served (`run/coverage.rs`)
//!              └─▶ trace         what the nodes' own records prove, as it was found
//! ```

mod durability;
mod progress;

pub(crate) use progress::unplanned_deaths;

use super::coverage::Coverage;
use super::page_cache;
use crate::clock::millis;
use crate::evidence::Evidence;
use crate::failure::Failure;
use crate::verdict::{AxisVerdict, FORMAT, OperationCounts, Timing, Verdict};
use ordeal_checker::finding::Finding;
use ordeal_checker::history::{Event, EventKind};
use ordeal_nemesis::allocator::release_free_memory;
use ordeal_workloads::check::{HistoryError as Unjudgeable, check_all};
use ordeal_workloads::pairing::{Operation, Pairing};
use ordeal_workloads::workload::Workload as Load;
use ordeal_workloads::{Axis, Request};
use progress::ProgressJudge;
use std::collections::BTreeMap;
use std::time::Instant;

impl From<Unjudgeable> for Failure {
    fn from(error: Unjudgeable) -> Self {
        Failure::harness(format!(
            "the recorded history is malformed, which is a defect of the harness: {error}"
        ))
    }
}

/// One pass over the history, for all that the harness judges itself.
fn observe<'a>(
    evidence: &'a Evidence,
    workload: &'a dyn Load,
    probe: &'a [Request; 2],
) -> Result<(OutcomeCounts, Coverage<'a>, ProgressJudge<'a>), Failure> {
    let mut outcomes = OutcomeCounts::default();
    let mut coverage = Coverage::new(evidence, workload);
    let mut progress = ProgressJudge::new(evidence, probe);
    let mut see = |operation: &Operation| {
        coverage.see(operation);
        progress.see(operation);
    };
    let mut pairing = Pairing::default();
    for event in evidence.history.events()? {
        let event = event?;
        outcomes.count(&event);
        pairing.see(event).iter().for_each(&mut see);
    }
    pairing.into_pending().for_each(|operation| see(&operation));
    Ok((outcomes, coverage, progress))
}

/// What a run amounts to, and why that is so.
pub(crate) struct Judged {
    /// The verdict.
    pub(crate) verdict: Verdict,
    /// Drawings of operations that contradict each other.
    pub(crate) explanation: Option<String>,
}

/// Judges what a run left: the same evidence gets the same verdict, wherever and whenever.
///
/// # Errors
/// If its history cannot be read or judged.
pub(crate) fn judge(
    run: &str,
    evidence: &Evidence,
    workload: &dyn Load,
    effort: &ordeal_checker::budget::Budget,
) -> Result<Judged, Failure> {
    let (begun, probe) = (Instant::now(), workload.probes(0));
    let (outcomes, coverage, progress) = observe(evidence, workload, &probe)?;
    let mut findings: BTreeMap<Axis, Vec<Finding>> = BTreeMap::new();
    let mut explanations = Vec::new();
    let (history, checks) = (&evidence.history, workload.checks());
    let events = || {
        // Of a long history, what the checks before took note of.
        release_free_memory();
        Ok::<_, Failure>(history.events()?.map(|event| Ok(event?)))
    };
    let judgements = check_all(&checks, effort, history.len(), events)?;
    for (check, told) in checks.iter().zip(judgements) {
        findings.entry(check.axis()).or_default().push(told.finding);
        explanations.extend(told.explanation);
    }
    let mut found = |axis: Axis| findings.remove(&axis).unwrap_or_default();
    let (plan, record) = (&evidence.plan, &evidence.record);
    let (progress, served_after) = progress.finish();
    let verdict = Verdict {
        format: FORMAT,
        ordeal: env!("CARGO_PKG_VERSION").to_owned(),
        run: run.to_owned(),
        seed: plan.seed,
        target: plan.target.clone(),
        workload: plan.workload.to_string(),
        nemesis: plan.nemesis_name(),
        defects: plan.defects.clone(),
        consistency: promised(found(Axis::Consistency), evidence),
        durability: durability::axis(found(Axis::Durability), evidence, &outcomes),
        progress,
        operations: OperationCounts {
            ok_during_faults: coverage.ok_during_faults(),
            ..outcomes.all
        },
        coverage: coverage.finish(),
        trace: record
            .trace
            .clone()
            .map(|found| AxisVerdict::of(vec![found])),
        interrupted: record.interrupted.clone(),
        signal: record.signal,
        timing: Timing {
            first_write_ms: record.phases.first_write.0 / 1_000_000,
            main_ms: record.phases.healed.0.saturating_sub(record.phases.main.0) / 1_000_000,
            recovery_ms: served_after.map(millis),
            checking_ms: millis(begun.elapsed()),
        },
    };
    Ok(Judged {
        verdict,
        explanation: (!explanations.is_empty()).then(|| explanations.join("\n")),
    })
}

/// An axis that rests on what the workload promises: its own checks, and beside a violation what
/// may have brought it about.
fn promised(mut found: Vec<Finding>, evidence: &Evidence) -> AxisVerdict {
    found.extend(page_cache::finding(&found, &evidence.record.faults));
    AxisVerdict::of(found)
}

/// How many operations ended how.
#[derive(Debug, Default)]
struct OutcomeCounts {
    all: OperationCounts,
    final_reads_answered: u64,
    final_reads_unanswered: u64,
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
            self.final_reads_answered += u64::from(is_ok);
            self.final_reads_unanswered += u64::from(!is_ok);
        }
    }
}
