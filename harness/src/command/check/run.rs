//! The folder of a run, judged on every axis as the run was.

use super::super::run_report::with_view;
use super::CheckedFile;
use crate::args::CheckArgs;
use crate::evidence::{Evidence, is_finished, run_in};
use crate::failure::Failure;
use crate::report;
use crate::run;
use std::path::{Path, PathBuf};

/// The run whose verdict is asked for, if it is one: of a history alone, or with other questions,
/// only what is asked can be said.
pub(super) fn finished_run(path: &Path, args: &CheckArgs) -> Option<PathBuf> {
    let is_other = args.asks_for_model() || args.workload.is_some() || args.format.is_some();
    let run = Some(path).filter(|path| path.is_dir() && !is_other);
    run.and_then(run_in).filter(|run| is_finished(run))
}

/// Judges the run again, from all that it left.
pub(super) fn judge(run: &Path, args: &CheckArgs) -> Result<CheckedFile, Failure> {
    let opened = Evidence::open(run)?;
    let (folder, evidence) = (&opened.folder, &opened.evidence);
    let plan = &evidence.plan;
    let workload = plan.load();
    let judged = run::judge(&folder.name(), evidence, &*workload, &super::effort(args))?;
    let (verdict, note) = match opened.verdict {
        Some(before) if !opened.is_whole => (judged.verdict.over(before), Some(EARLIER)),
        _ => (judged.verdict, None),
    };
    let words = with_view(folder, evidence, &verdict, report::text)?;
    let findings = [&verdict.consistency, &verdict.durability].map(|axis| &axis.findings[..]);
    let events = usize::try_from(evidence.history.len()).unwrap_or(usize::MAX);
    let path = run.join("history.jsonl");
    let file = CheckedFile::of_run(path, &verdict.workload, events, findings.concat());
    Ok(CheckedFile {
        note,
        explanation: judged.explanation,
        verdict: Some(verdict),
        words: Some(words),
        ..file
    })
}

/// What is said of a run without all that a verdict rests on.
const EARLIER: &str = "an earlier version of ordeal left this run: consistency and durability are \
                       judged anew, the rest stands as its verdict.json has it";
