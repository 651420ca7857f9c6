//! Checks a history file with the programs of a custom workload.
//!
//! A *custom* workload is one that the user defines in a file, with programs that generate and
//! check its operations.

use super::super::approval;
use super::super::source::{incomplete_run_warning, open_history};
use super::{CheckedFile, budget, is_run_history};
use crate::args::CheckArgs;
use crate::checks::attach_operations;
use crate::custom::{Checks, CustomError, Definition};
use crate::failure::Failure;
use crate::plan::{read_stored, read_workload};
use ordeal_checker::check::{CheckError, FileError};
use std::path::Path;

/// Returns the custom workload with which to check `history`, or `None` for a built-in check.
///
/// `--workload` takes a path, which becomes `args.workload_file`, or the name of a built-in
/// workload, which becomes `args.workload`. If no option selects a check, the history of a run gets
/// the custom workload in that run's plan, whose programs the user must approve.
pub(super) fn workload_of(history: &Path, args: &CheckArgs) -> Result<Option<Definition>, Failure> {
    if let Some(path) = &args.workload_file {
        return Ok(Some(read_workload(path)?));
    }
    let selects_built_in_check = args.workload.is_some() || args.selects_model();
    if selects_built_in_check {
        return Ok(None);
    }
    // Only the history of a run has a plan next to it.
    if !is_run_history(history, args)? {
        return Ok(None);
    }

    let plan = read_stored(&history.with_file_name("plan.toml"));
    let custom = plan.ok().and_then(|plan| plan.clients.custom);
    approval::require_workload(custom.as_ref(), args.yes)?;
    Ok(custom)
}

/// Checks the history at `path`, which may have any format.
pub(super) fn check(
    path: &Path,
    workload: &Definition,
    args: &CheckArgs,
) -> Result<CheckedFile, Failure> {
    workload
        .refuse_level(args.level.is_some())
        .map_err(Failure::usage)?;

    let open = || open_history(path, args.format);
    let mut lines = open()?;
    let mut events = 0;
    let mut checks = Checks::start(workload)?;
    for line in lines.by_ref() {
        let (line, event) = line.map_err(|error| Failure::in_file(path, error))?;
        // Some workloads put an operation's key inside its value, and `lift_key` moves it out.
        let observed = checks.observe(line, &Checks::lift_key(workload, event));
        observed.map_err(|error| match error {
            CustomError::History(..) => Failure::in_file(path, error),
            CustomError::Program(_) => error.into(),
        })?;
        events += 1;
    }
    if events == 0 {
        return Err(CheckError::from(FileError::Empty(path.to_owned(), lines.format())).into());
    }

    let (axes, results): (_, Vec<_>) = checks.finish(&budget(args))?.into_iter().unzip();
    let explanation = results.iter().find_map(|result| result.explanation.clone());
    let mut findings: Vec<_> = results.into_iter().map(|result| result.finding).collect();
    // Read the file again to add the operations that the findings refer to. A pipe cannot be
    // reread.
    if path.is_file() {
        let lift = |(_, event)| Ok(Checks::lift_key(workload, event));
        attach_operations(&mut findings, || Ok(open()?.flatten().map(lift)))?;
    }

    Ok(CheckedFile {
        format: lines.format().to_string(),
        checked_as: format!("the {} workload", workload.name),
        guessed: Vec::from_iter(args.format.is_none().then_some("format")),
        torn_line: lines.torn(),
        note: incomplete_run_warning(path),
        explanation,
        axes,
        ..CheckedFile::of_run(path.to_owned(), &workload.name, events, findings)
    })
}
