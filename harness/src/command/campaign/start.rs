//! Decides whether a campaign resumes or tests again, and prepares its directory.
//!
//! A campaign resumes only if it is unfinished and would test the same *builds*, that is, the same
//! version, commit and files of each target. Otherwise its results are moved to a subdirectory.

use super::super::summary::writing;
use super::super::{build, known};
use super::rejudge::{self, KnownByTarget};
use super::schedule::Schedule;
use crate::campaign::{self, CASES, Campaign, Case, FILE, SKIPPED, STATE, State, StoredCampaign};
use crate::config::span::Span;
use crate::external::UndoLog;
use crate::failure::Failure;
use crate::output::console::print_error_line;
use crate::output::printable;
use crate::output::shell::quoted_path;
use crate::store::confined;
use crate::target::Targets;
use crate::target::build::Build;
use std::fs;
use std::path::Path;
use std::time::SystemTime;

/// Returns the state of a campaign of `cases` that starts now, and its known findings.
///
/// # Errors
/// If an image is unavailable, or a file of known findings is invalid.
pub(super) fn current_state(
    cases: &[Case],
    known_file: Option<&Path>,
    limit: Option<Span>,
    targets: &Targets,
) -> Result<(State, KnownByTarget), Failure> {
    let mut by_target = KnownByTarget::new();
    let mut state = State {
        started: Some(humantime::format_rfc3339_seconds(SystemTime::now()).to_string()),
        is_unfinished: true,
        ..State::default()
    };
    let plans = Vec::from_iter(cases.iter().map(|case| &case.plan));

    // The first case visited for a target determines its build. Go backward, because the list
    // starts with the regressions: stored plans whose options may select other programs.
    for Case { plan, .. } in cases.iter().rev() {
        if !state.builds.contains_key(&plan.cluster.target) {
            by_target.insert(
                plan.cluster.target.clone(),
                known::listed(plan, &plans, known_file)?,
            );
            let build = build::of_plan(plan, targets, limit)?;
            state.builds.insert(plan.cluster.target.clone(), build);
        }
    }
    state.known = by_target.values().flatten().cloned().collect();
    Ok((state, by_target))
}

/// Keeps the results in `directory` if the campaign can resume with the `current` builds, and
/// otherwise moves them aside. Stores the campaign, and returns its state.
///
/// # Errors
/// If the directory cannot be written, or a run in it has left faults active.
pub(super) fn resume_or_archive(
    directory: &Path,
    mut current: State,
    known: &KnownByTarget,
    schedule: &Schedule<'_>,
    campaign: &Campaign,
) -> Result<State, Failure> {
    if StoredCampaign::is_at(directory) || directory.join(campaign::JOURNAL).exists() {
        let stored = StoredCampaign::read(directory).ok();
        // The stored builds include the files that their nodes loaded. Add today's checksums of
        // those files to the current builds, so that the two can be compared.
        let before_first_run = current.builds.clone();
        for (target, tested) in stored.iter().flat_map(|stored| &stored.state.builds) {
            if let Some(current) = current.builds.get_mut(target) {
                build::add_loaded_files(current, tested);
            }
        }

        let resumable = stored.as_ref().filter(|stored| {
            let has_open_runs = schedule.has_open_runs(&stored.outcomes);
            stored
                .state
                .can_resume(schedule.shard, &current.builds, has_open_runs)
        });
        if let Some(stored) = resumable {
            current.started.clone_from(&stored.state.started);
            current.finished.clone_from(&stored.state.finished);
            // Rewrite the journal, because the known findings may have changed since its runs.
            let journal = directory.join(campaign::JOURNAL);
            let outcomes = campaign::to_lines(rejudge::outcomes(stored, known));
            confined::replace(&journal, outcomes).map_err(writing(directory))?;
        } else {
            require_healed(directory)?;
            let archived = campaign::archive(directory).map_err(writing(directory))?;
            let reason = reason_to_repeat(stored.map(|stored| stored.state), &current);
            print_error_line(format_args!(
                "ordeal: testing again, because {reason}; its results are now in {}",
                printable::path(&archived)
            ));
            // Undo the addition of the loaded files, because the new runs may load other ones.
            current.builds = before_first_run;
        }
    }

    let write = || {
        // Remove the old list of runs that lacked time. If this process is killed, a merge must
        // count its unfinished runs as missing instead of skipped.
        confined::remove(&directory.join(SKIPPED))?;
        confined::replace(&directory.join(FILE), campaign.to_toml())?;
        confined::replace(&directory.join(STATE), current.to_json())?;
        let all = schedule.entries(&[]).all;
        confined::replace(&directory.join(CASES), campaign::to_lines(all))
    };
    write().map_err(writing(directory))?;
    Ok(current)
}

/// Explains to the user why the `stored` campaign cannot be resumed.
fn reason_to_repeat(stored: Option<State>, current: &State) -> String {
    let stored = stored.map(|stored| stored.builds).unwrap_or_default();
    if stored.values().all(|build| build.files.is_empty()) {
        return "the previous campaign did not record the files of its build".to_owned();
    }
    if stored == current.builds {
        return "the previous campaign has finished".to_owned();
    }

    let describe = |(target, build): (&String, &Build)| {
        let now = current.builds.get(target);
        match now.and_then(|now| now.describe_changes(build)) {
            Some(files) => format!("{build}; changed since: {files}"),
            None => build.to_string(),
        }
    };
    let builds = Vec::from_iter(stored.iter().map(describe)).join("; ");
    format!("the previous campaign tested another build ({builds})")
}

/// Checks that no killed run in `directory` has left faults in an external cluster.
fn require_healed(directory: &Path) -> Result<(), Failure> {
    let cases = confined::inside(directory, "cases").into_iter();
    let cases = cases.flat_map(fs::read_dir).flatten().flatten();
    let mut runs = cases.map(|case| case.path().join("runs/latest"));
    match runs.find(|run| UndoLog::is_needed(run)) {
        None => Ok(()),
        Some(run) => Err(Failure::usage(format!(
            "an earlier run may have left faults active; first run `ordeal heal {}`",
            quoted_path(&run)
        ))),
    }
}
