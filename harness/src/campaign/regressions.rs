//! A directory of shrunk plans, which a campaign runs first, on the code that it tests.
//!
//! Each plan is the result of `ordeal shrink`: a small plan that reproduced a bug. Running it on
//! the current target shows whether that bug has returned.

use super::matrix::Case;
use crate::config::unreadable::with_fix;
use crate::failure::Failure;
use crate::finding::known::KNOWN_FILE;
use crate::output::printable;
use crate::plan::{self, Draft, Plan};
use crate::target::Targets;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// The number of runs of each plan. A shrunk plan shows its bug in about half of its runs or more.
const ATTEMPTS: u32 = 3;

/// Returns the runs of the plans in `directory`. Each gets the target of the same name from
/// `seeded`, which are the campaign's other runs.
///
/// # Errors
/// If there is no plan, one is invalid, or the campaign does not test its target.
pub(crate) fn regression_cases(
    directory: &Path,
    seeded: &[Case],
    targets: &Targets,
) -> Result<Vec<Case>, Failure> {
    let mut cases = Vec::new();
    for (name, path) in plan_files(directory)? {
        let stored = plan::read(&path)?;
        let plan = on_current_target(stored, seeded, targets)
            .map_err(|why| Failure::in_file(&path, why))?;
        let attempt = |number| Case::regression(&name, number, plan.clone(), targets);
        cases.extend((1..=ATTEMPTS).map(attempt));
    }
    Ok(cases)
}

/// Returns each `NAME.toml` and `NAME/plan.toml` in `directory`, by its name.
fn plan_files(directory: &Path) -> Result<BTreeMap<String, PathBuf>, Failure> {
    let shown = printable::path(directory);
    let unreadable = |error| {
        let error = with_fix(directory, &error);
        Failure::usage(format!("cannot read the regressions in {shown}: {error}"))
    };

    let mut files = BTreeMap::new();
    for entry in fs::read_dir(directory).map_err(unreadable)? {
        let path = entry.map_err(unreadable)?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let (name, file) = match name.strip_suffix(".toml") {
            Some(_) if name == KNOWN_FILE => continue,
            Some(stem) if path.is_file() => (stem, path.clone()),
            _ => (&*name, path.join("plan.toml")),
        };
        if file.is_file() && files.insert(name.to_owned(), file).is_some() {
            let why = format!("{shown} has two plans named {name:?}; rename one of them");
            return Err(Failure::usage(why));
        }
    }

    if files.is_empty() {
        return Err(Failure::usage(format!(
            "{shown} has no regression plans; copy the plan.toml that `ordeal shrink` leaves to \
             {shown}/NAME.toml"
        )));
    }
    Ok(files)
}

/// Returns the `stored` plan with the target of the `seeded` runs. The plan's own copy of the
/// target would have the bug even after it is fixed.
fn on_current_target(
    mut stored: Draft,
    seeded: &[Case],
    targets: &Targets,
) -> Result<Plan, String> {
    let mut plans = seeded.iter().map(|case| &case.plan);
    let wanted = stored.target.as_deref();
    let Some(current) = plans.find(|plan| wanted.is_none_or(|name| plan.cluster.target == name))
    else {
        let name = wanted.unwrap_or_default();
        return Err(format!(
            "the plan is for the target {name}, which this campaign does not test; add the target, \
             or move the plan"
        ));
    };

    // A flag that is `None` would leave the stored value in effect, so clear those values first.
    stored.node_binary = None;
    stored.defects = None;
    let flags = Draft {
        target: Some(current.cluster.target.clone()),
        system: current.cluster.system.clone(),
        node_binary: current.cluster.node_binary.clone(),
        defects: Some(current.cluster.defects.clone()),
        ..Draft::default()
    };
    let validated = plan::validate_with_flags(flags, stored, targets, || current.seed);
    Ok(validated.map_err(|error| error.to_string())?.plan)
}
