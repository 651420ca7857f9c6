//! Checks a run directory again, in every category of its verdict.

use super::super::run_report::with_report;
use super::super::{approval, known};
use super::{CheckedFile, invalid_level};
use crate::args::CheckArgs;
use crate::checks::whole::{self, Cluster};
use crate::evaluate::{CheckedRun, check_run, identify_stored_findings};
use crate::evidence::{Evidence, StoredRun, is_finished, resolve_run};
use crate::failure::Failure;
use crate::plan::Plan;
use crate::report;
use crate::store::{clusters, confined};
use crate::verdict::{ClusterResult, Verdict};
use std::path::{Path, PathBuf};

/// Returns the directory of the finished run at `path`, or `None` if there is none or `args` select
/// a model, workload or format. In that case only the history is checked.
pub(super) fn finished_run(path: &Path, args: &CheckArgs) -> Option<PathBuf> {
    let is_history_only = args.selects_model()
        || args.workload.is_some()
        || args.format.is_some()
        || args.workload_file.is_some();
    if is_history_only || !path.is_dir() {
        return None;
    }
    resolve_run(path).filter(|run| is_finished(run))
}

/// Replaces the guarantees in `plan` with those that `args` request.
fn apply_flags(plan: &mut Plan, args: &CheckArgs) -> Result<(), String> {
    if let Some(window) = args.loss_window {
        plan.checks.guarantees.set_loss_window(window);
    }
    let workloads = plan.clients.components();
    match &args.level {
        Some(levels) => plan.checks.guarantees.request(levels, &workloads),
        None => Ok(()),
    }
}

/// Opens `run`, and checks its own evidence as `args` request.
fn check_evidence(run: &Path, args: &CheckArgs) -> Result<(StoredRun, CheckedRun), Failure> {
    let mut opened = Evidence::open(run)?;
    // An error from the flags is held back until after `refuse_level`. A user-defined workload has
    // no consistency levels at all, and that message is the more useful one.
    let flags_result = apply_flags(&mut opened.evidence.plan, args);
    if let Some(file) = &args.known {
        opened.evidence.record.known = known::applicable(&opened.evidence.plan, Some(file))?;
    }

    let dir = &opened.directory;
    let evidence = &opened.evidence;
    let plan = &evidence.plan;
    if let Some(custom) = &plan.clients.custom {
        let level_result = custom.refuse_level(args.level.is_some() || args.loss_window.is_some());
        level_result.map_err(Failure::usage)?;
    }
    flags_result.map_err(|reason| invalid_level(run, &reason))?;
    approval::require_workload(plan.clients.custom.as_ref(), args.yes)?;

    let workload = plan.load();
    let checked = check_run(&dir.name(), evidence, &*workload, &super::budget(args))?;
    Ok((opened, checked))
}

/// Checks the other clusters of the run `opened`, and combines them with its own `verdict`.
fn with_clusters(
    opened: &StoredRun,
    verdict: Verdict,
    args: &CheckArgs,
) -> Result<Verdict, Failure> {
    let stored = opened.verdict.iter().flat_map(|verdict| &verdict.clusters);
    let (shown, others): (Vec<_>, Vec<_>) = stored.partition(|cluster| cluster.is_shown);
    let Some(&&ClusterResult { number, .. }) = shown.first() else {
        return Ok(verdict);
    };

    let mut checked_others = Vec::new();
    for &ClusterResult { number, .. } in others {
        let path = confined::inside(opened.directory.path(), clusters::relative(number))?;
        let (other, checked) = check_evidence(&path, args)?;
        checked_others.push(Cluster {
            number,
            plan: other.evidence.plan,
            verdict: checked.verdict,
        });
    }
    let own = Cluster {
        number,
        plan: opened.evidence.plan.clone(),
        verdict,
    };
    Ok(whole::combine(&own, &checked_others))
}

/// Computes the verdict of `run` again from its stored evidence.
pub(super) fn check(run: &Path, args: &CheckArgs) -> Result<CheckedFile, Failure> {
    let (opened, mut checked) = check_evidence(run, args)?;
    checked.verdict = with_clusters(&opened, checked.verdict, args)?;
    let dir = &opened.directory;
    let evidence = &opened.evidence;

    // An early version of ordeal stored too little evidence to check progress and coverage again,
    // so those results are taken from the stored verdict.
    let (verdict, note) = match opened.verdict {
        Some(stored) if !opened.is_complete => {
            let mut merged = checked.verdict.merge_stored(stored);
            identify_stored_findings(&mut merged, evidence)?;
            (merged, Some(LEGACY_NOTE))
        }
        _ => (checked.verdict, None),
    };

    let path = run.join("history.jsonl");
    let render = if args.verbose {
        report::full_text
    } else {
        report::text
    };
    let text = with_report(dir, evidence, &verdict, render)?;
    let findings = [&verdict.consistency, &verdict.durability].map(|axis| &axis.findings[..]);
    let events = usize::try_from(evidence.history.len()).unwrap_or(usize::MAX);
    let file = CheckedFile::of_run(path, &verdict.workload, events, findings.concat());
    Ok(CheckedFile {
        note,
        explanation: checked.explanation,
        verdict: Some(verdict),
        verdict_text: Some(text),
        ..file
    })
}

/// The note for a run directory that lacks the evidence for progress and coverage.
const LEGACY_NOTE: &str = "an older version of ordeal wrote this run: consistency and durability \
                           were checked again; the rest is from its verdict.json";
