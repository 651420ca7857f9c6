//! Reads plan files, and the files of the targets, themes and workloads that a draft names.

use super::draft::Draft;
use super::error::{ListProblem, PlanError};
use crate::config::file_kind::FileKind;
use crate::config::{names, toml_file};
use crate::custom::Definition;
use crate::output::printable;
use crate::output::shell::quoted_path;
use crate::target::system::Description;
use ordeal_nemesis::internal::Theme;
use ordeal_workloads::WorkloadName;
use std::io::{self, Read};
use std::path::Path;

/// The size limit of a plan file. It fits a day of faults at one per second.
const PLAN_BYTES_MAX: u64 = 16 << 20;

/// Reads a plan file. If its `target` is a path, that is relative to the file's directory.
///
/// # Errors
/// If the file is unreadable or is not a plan.
pub(crate) fn read(path: &Path) -> Result<Draft, PlanError> {
    let directory = path.parent().unwrap_or(path);
    // A directory with a `target.toml` but without the requested plan is probably a target that the
    // user has passed in place of a plan.
    if !path.exists() && directory.join("target.toml").is_file() {
        return Err(PlanError::Invalid(format!(
            "{0} is a target directory, not a plan; use `ordeal run --target {0}`",
            quoted_path(directory)
        )));
    }

    let explain =
        |error: PlanError| error.or_misplaced(path, &[FileKind::Plan, FileKind::Scenario]);
    let text = read_text(path).map_err(explain)?;
    if is_blank(&text) {
        let hint = if path.is_file() {
            "add a key, or omit the file for a default run"
        } else {
            "save it to a file, because a pipe can be read only once"
        };
        let path = printable::path(path);
        return Err(PlanError::Invalid(format!(
            "the plan {path} is empty; {hint}"
        )));
    }
    let mut draft = parse(&text, path).map_err(explain)?;

    if let Some(system) = &mut draft.system {
        let resolved = system.resolve_programs(directory);
        resolved.map_err(|error| PlanError::Invalid(error.to_string()))?;
    } else if let Some(target) = take_path(&mut draft.target) {
        read_target_into(&mut draft, &directory.join(target))?;
    }
    Ok(draft)
}

/// Parses `text` as a plan. `path` is used in error messages only.
///
/// # Errors
/// If `text` is not a plan.
pub(super) fn parse(text: &str, path: &Path) -> Result<Draft, PlanError> {
    let mut draft: Draft = toml_file::parse(text).map_err(|reason| PlanError::Malformed {
        path: path.to_owned(),
        reason,
    })?;
    if let Some(scenario) = &mut draft.scenario {
        scenario.locate(&path.display().to_string(), text);
    }
    Ok(draft)
}

/// Loads the target description if the draft's `target` is a path, the theme if `nemesis` is one,
/// and the mix or the custom workload if `workload` is one.
///
/// # Errors
/// If one of these files is unreadable or invalid.
pub(crate) fn read_named_files(draft: &mut Draft) -> Result<(), PlanError> {
    if let Some(path) = take_path(&mut draft.target) {
        read_target_into(draft, path.as_ref())?;
    }

    if let Some(list) = &draft.nemesis
        && let Some(file) = theme_file_in(list)
    {
        return Err(PlanError::NemesisList {
            list: list.clone(),
            problem: ListProblem::ThemeFile(file.to_owned()),
        });
    }
    if let Some(path) = take_path(&mut draft.nemesis) {
        let path = Path::new(&path);
        let theme =
            read_theme(path).map_err(|error| error.or_misplaced(path, &[FileKind::Theme]))?;
        draft.nemesis = Some(theme.name.clone());
        draft.theme = Some(vec![theme]);
    }

    if let Some(path) = take_path(&mut draft.workload) {
        let path = Path::new(&path);
        read_workload_into(draft, path)
            .map_err(|error| error.or_misplaced(path, &[FileKind::Workload, FileKind::Mix]))?;
    }
    Ok(())
}

/// Takes the value of `key` if it is a path, and not a name.
fn take_path(key: &mut Option<String>) -> Option<String> {
    key.take_if(|value| names::is_path(value))
}

/// Makes the description at `path` the target of `draft`.
fn read_target_into(draft: &mut Draft, path: &Path) -> Result<(), PlanError> {
    let system = Description::read(path)
        .map_err(|error| PlanError::Target(error).or_misplaced(path, &[FileKind::Target]))?;
    draft.target = Some(system.name.clone());
    draft.system = Some(system);
    Ok(())
}

/// Returns the first path in `list`, if that is a list of several nemeses.
fn theme_file_in(list: &str) -> Option<&str> {
    // The name of a single file may contain a comma.
    if !list.contains(',') || Path::new(list).exists() {
        return None;
    }
    list.split(',')
        .map(str::trim)
        .find(|name| names::is_path(name))
}

/// Reads a theme file.
pub(super) fn read_theme(path: &Path) -> Result<Theme, PlanError> {
    toml_file::parse(&read_text(path)?).map_err(|error| {
        PlanError::Invalid(format!(
            "invalid theme {} (`ordeal list blackout` prints an example): {error}",
            path.display()
        ))
    })
}

/// Makes the custom workload or the mix at `path` the workload of `draft`.
fn read_workload_into(draft: &mut Draft, path: &Path) -> Result<(), PlanError> {
    let text = read_text(path)?;
    if Definition::is_meant_by(&text) {
        draft.custom = Some(Definition::parse(&text, path).map_err(PlanError::Invalid)?);
        draft.workload = Some(WorkloadName::CUSTOM.to_string());
        return Ok(());
    }

    let mix = toml_file::parse(&text).map_err(|source| {
        PlanError::Invalid(format!(
            "invalid workload mix {} (example: `shares = {{ register = 3, queue = 1 }}`): {source}",
            path.display()
        ))
    })?;
    draft.mix = Some(mix);
    draft.workload = Some(WorkloadName::MIXED.to_string());
    Ok(())
}

/// Reads the custom workload in the file at `path`.
///
/// # Errors
/// If the file is unreadable or invalid.
pub(crate) fn read_workload(path: &Path) -> Result<Definition, PlanError> {
    read_text(path)
        .and_then(|text| Definition::parse(&text, path).map_err(PlanError::Invalid))
        .map_err(|error| error.or_misplaced(path, &[FileKind::Workload]))
}

/// Returns true if the TOML document `text` has only comments and white space. Such a file is
/// usually the output of a command that failed.
pub(crate) fn is_blank(text: &str) -> bool {
    let mut lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
    lines.all(|line| line.is_empty() || line.starts_with('#'))
}

/// Reads a file of less than [`PLAN_BYTES_MAX`] bytes.
pub(super) fn read_text(path: &Path) -> Result<String, PlanError> {
    let unreadable = |source| PlanError::Unreadable {
        path: path.to_owned(),
        source,
    };
    let mut text = String::new();
    let file = std::fs::File::open(path).map_err(unreadable)?;
    file.take(PLAN_BYTES_MAX)
        .read_to_string(&mut text)
        .map_err(unreadable)?;
    if text.len() as u64 == PLAN_BYTES_MAX {
        return Err(unreadable(io::ErrorKind::FileTooLarge.into()));
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::complete_nemesis;

    #[test]
    fn theme_file_is_rejected_anywhere_in_a_list() {
        for list in ["mine.toml,blackout", "blackout, mine.toml"] {
            let mut draft = crate::tests::draft(&format!("nemesis = '{list}'"));
            complete_nemesis(&mut draft, None).unwrap();
            let Err(PlanError::NemesisList { problem, .. }) = read_named_files(&mut draft) else {
                panic!("{list} was not rejected as a list");
            };
            assert_eq!(problem, ListProblem::ThemeFile("mine.toml".into()));
        }
    }
}
