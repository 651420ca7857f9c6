//! Finds and reads the known findings that apply to a plan.
//!
//! A *known finding* is a violation that the user has accepted with an entry in a `known.toml`. It
//! is still reported, but does not fail a run.

use crate::config::file_kind::{FileKind, misplaced};
use crate::evidence::Evidence;
use crate::failure::Failure;
use crate::finding::known::{Date, KNOWN_FILE, KnownEntry, KnownFile, ValidNames};
use crate::output::console::print_error_line;
use crate::output::printable;
use crate::plan::Plan;
use crate::target::Targets;
use crate::target::system::Description;
use ordeal_workloads::WorkloadName;
use std::path::{Path, PathBuf};

/// Returns the file that the user `named`, or else the one next to the plan's `target.toml` if it
/// exists.
pub(super) fn file_for(plan: &Plan, named: Option<&Path>) -> Option<PathBuf> {
    let adjacent = || {
        let file = plan.cluster.target_file()?.with_file_name(KNOWN_FILE);
        file.symlink_metadata().is_ok().then_some(file)
    };
    named.map(Path::to_owned).or_else(adjacent)
}

/// Returns the path for known findings next to the `target.toml` that a run recorded.
///
/// The run directory is untrusted, and `ordeal accept` writes to this path. It is therefore
/// returned only if that `target.toml` exists here and has the name of the run's target.
pub(super) fn file_of_run(evidence: &Evidence) -> Option<PathBuf> {
    let file = Path::new(evidence.record.target_file.as_ref()?);
    let name = Description::name_in(file)?;
    (name == evidence.plan.cluster.target).then(|| file.with_file_name(KNOWN_FILE))
}

/// Reads the known findings at `path`.
pub(super) fn read(path: &Path) -> Result<KnownFile, Failure> {
    KnownFile::read(path).map_err(|error| {
        Failure::usage(misplaced(path, &[FileKind::KnownFindings]).unwrap_or(error))
    })
}

/// Returns the entries about the target of `plan`, including expired ones, and prints the file's
/// warnings. `others` are the further plans of the same command, whose targets and workloads the
/// file may also name.
///
/// # Errors
/// If the file is unreadable or invalid.
pub(super) fn listed(
    plan: &Plan,
    others: &[&Plan],
    named: Option<&Path>,
) -> Result<Vec<KnownEntry>, Failure> {
    let Some(path) = file_for(plan, named) else {
        return Ok(Vec::new());
    };
    let mut file = read(&path)?;

    let names = valid_names(&[others, &[plan]].concat());
    for warning in file.warnings(&plan.cluster.target, &names, &Date::today()) {
        let path = printable::path(&path);
        print_error_line(format_args!("ordeal: warning: {path}: {warning}"));
    }
    file.entries
        .retain(|entry| entry.is_about(&plan.cluster.target));
    Ok(file.entries)
}

/// Returns the targets and workloads that an entry may name: the built-in ones and those of
/// `plans`.
fn valid_names(plans: &[&Plan]) -> ValidNames {
    let built_in = Targets::default();
    let targets = plans.iter().map(|plan| plan.cluster.target.as_str());
    let workloads = plans.iter().map(|plan| plan.workload_name().to_owned());
    let built_in_workloads = WorkloadName::all().map(|name| name.to_string());

    ValidNames {
        targets: targets.chain(built_in.names()).map(str::to_owned).collect(),
        workloads: workloads.chain(built_in_workloads).collect(),
    }
}

/// Returns the entries about the target of `plan` that have not expired, and prints warnings.
pub(super) fn applicable(plan: &Plan, named: Option<&Path>) -> Result<Vec<KnownEntry>, Failure> {
    let mut entries = listed(plan, &[], named)?;
    let today = Date::today();
    entries.retain(|entry| !entry.has_expired(&today));
    Ok(entries)
}
