//! `ordeal merge`: combines the shards of a campaign into one summary.
//!
//! A *shard* is the part of a campaign's runs that one machine executed. Its directory has the list
//! of all runs, and a *journal* with the outcomes of its own.

use super::summary::{name_of, publish};
use crate::args::MergeArgs;
use crate::campaign::{
    CASES, CaseEntry, CaseOutcome, JOURNAL, SKIPPED, STATE, State, StoredCampaign, Summary,
    absolute, to_lines,
};
use crate::failure::Failure;
use crate::output::console::print_error_line;
use crate::output::printable;
use crate::report::campaign::CampaignView;
use crate::verdict::Exit;
use ordeal_checker::render::counted;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Component, Path, PathBuf};

/// Merges the shards' journals, and prints and writes the summary.
pub(crate) fn merge(args: &MergeArgs) -> Result<Exit, Failure> {
    let parts = args.parts.iter().map(|part| StoredCampaign::read(part));
    let parts = parts.collect::<Result<Vec<_>, _>>()?;
    let first = parts.first().expect("clap requires a directory");
    for (path, part) in args.parts.iter().zip(&parts) {
        require_same_campaign(&args.parts[0], first, path, part)?;
    }
    let baseline = args.baseline.as_deref().map(StoredCampaign::read);
    let baseline = baseline.transpose()?;

    // An error is ignored here, so that the summary is still printed. Writing the files reports it.
    let into = fs::create_dir_all(&args.into).and_then(|()| args.into.canonicalize());
    let into = into.unwrap_or_else(|_| absolute(&args.into));
    // The kept run directories stay in their shards, so make their paths relative to `into`.
    let mut outcomes = Vec::new();
    for part in &parts {
        let relative_path = relative_path(&into, &part.directory);
        outcomes.extend(part.outcomes.iter().map(|outcome| CaseOutcome {
            kept: outcome.kept.as_ref().map(|kept| relative_path.join(kept)),
            ..outcome.clone()
        }));
    }

    // A run without an outcome was either skipped by a shard's budget, or is missing.
    let mut summary = Summary::of(&first.cases, &outcomes);
    let skipped = parts.iter().flat_map(|part| &part.skipped);
    let skipped = BTreeSet::from_iter(skipped.map(CaseEntry::run));
    let unfinished = summary.unfinished(&first.cases).into_iter();
    let (skipped, missing): (Vec<_>, Vec<_>) =
        unfinished.partition(|case| skipped.contains(&case.run()));
    summary.missing = missing.len();

    let state = State {
        known: parts
            .iter()
            .flat_map(|part| part.state.known.clone())
            .collect(),
        finished: BTreeSet::new(),
        is_unfinished: !missing.is_empty() || summary.exits().contains(&Exit::Harness),
        ..first.state.clone()
    };
    let files = [
        (JOURNAL, to_lines(&summary.runs)),
        (CASES, to_lines(&first.cases)),
        (SKIPPED, to_lines(&skipped)),
        (STATE, state.to_json()),
    ];

    let name = name_of(&first.directory);
    let view = CampaignView::new(&name, &summary, &state, baseline.as_ref());
    let view = view.incomplete(incomplete(missing.len(), skipped.len()));
    Ok(publish(&into, &view, files))
}

/// Checks that the shards `first` and `part` list the same runs, and tested the same version and
/// commit. Each machine may have compiled that commit itself, so different files only get a note.
/// The paths are for messages.
fn require_same_campaign(
    first_path: &Path,
    first: &StoredCampaign,
    path: &Path,
    part: &StoredCampaign,
) -> Result<(), Failure> {
    let first_shown = printable::path(first_path);
    let shown = printable::path(path);
    if part.cases.is_empty() {
        let list = printable::path(&path.join(CASES));
        let why = format!("{list} lists no runs; run that shard again");
        return Err(Failure::usage(why));
    }

    let builds = &first.state.builds;
    let other_builds = &part.state.builds;
    if builds.is_empty() != other_builds.is_empty() {
        return Err(Failure::usage(format!(
            "only one of {first_shown} and {shown} recorded its build; run all shards with the \
             same version of ordeal"
        )));
    }
    for (target, build) in builds {
        let Some(other) = other_builds.get(target) else {
            continue;
        };
        let builds =
            format!("{first_shown} tested {target} with {build}, and {shown} with {other}");
        if !build.has_revision_of(other) {
            let why = format!("{builds}; run all shards on the same version and commit");
            return Err(Failure::usage(why));
        }
        if !build.is_same_as(other) {
            let changes = build.describe_changes(other);
            let changes =
                changes.map_or_else(String::new, |files| format!("; they differ in {files}"));
            print_error_line(format_args!("ordeal: note: {builds}{changes}"));
        }
    }

    if first.cases != part.cases {
        return Err(Failure::usage(format!(
            "{first_shown} and {shown} belong to different campaigns: their lists of runs differ"
        )));
    }
    Ok(())
}

/// Returns the reason why some runs have no outcome, if any have none.
fn incomplete(missing: usize, skipped: usize) -> Option<String> {
    let reasons = [
        (missing, "missing from these shards"),
        (skipped, "skipped by the time budget"),
    ];
    let reasons = reasons.into_iter().filter(|(runs, _)| *runs > 0);
    let reasons = reasons.map(|(runs, reason)| format!("{} {reason}", counted(runs, "run")));
    reasons.reduce(|joined, other| format!("{joined}, and {other}"))
}

/// Returns the relative path from `from` to `to`, both of which must be absolute.
fn relative_path(from: &Path, to: &Path) -> PathBuf {
    let (from, to): (Vec<Component<'_>>, Vec<_>) =
        (from.components().collect(), to.components().collect());
    let common_length = from
        .iter()
        .zip(&to)
        .take_while(|(one, other)| one == other)
        .count();
    let up = from[common_length..].iter().map(|_| Component::ParentDir);
    up.chain(to[common_length..].iter().copied()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relative_path_ascends_and_descends() {
        for (from, to, expected) in [
            ("/a/merged", "/a/shard-1", "../shard-1"),
            ("/a", "/a/b/c", "b/c"),
            ("/a/b", "/a/b", ""),
            ("/x/y", "/z", "../../z"),
        ] {
            assert_eq!(
                relative_path(from.as_ref(), to.as_ref()),
                Path::new(expected)
            );
        }
    }

    #[test]
    fn shard_without_runs_is_rejected() {
        let part = tempfile::tempdir().unwrap();
        fs::write(part.path().join(CASES), "").unwrap();
        let args = MergeArgs {
            parts: vec![part.path().to_owned()],
            into: part.path().join("merged"),
            baseline: None,
        };
        let error = merge(&args).unwrap_err();
        assert_eq!(error.exit, Exit::Usage);
        assert!(error.to_string().contains(CASES), "{error}");
    }

    #[test]
    fn shards_must_agree_on_the_source_but_not_the_digest() {
        let (cases, outcomes) = crate::campaign::sample();
        let directory = tempfile::tempdir().unwrap();
        let shard = |version: &str, commit: &str, digest: &str| {
            let path = directory.path().join([version, commit, digest].concat());
            let build =
                serde_json::json!({ "version": version, "commit": commit, "digest": digest });
            let state = serde_json::json!({ "builds": { "raft": build } });
            fs::create_dir_all(&path).unwrap();
            fs::write(path.join(STATE), state.to_string()).unwrap();
            fs::write(path.join(CASES), to_lines(&cases[..1])).unwrap();
            fs::write(path.join(JOURNAL), to_lines(&outcomes[..1])).unwrap();
            path
        };
        let merged = |other| {
            let args = MergeArgs {
                parts: vec![shard("1", "c", "d"), other],
                into: directory.path().join("merged"),
                baseline: None,
            };
            merge(&args).map_err(|failure| failure.exit)
        };
        assert_eq!(merged(shard("1", "c", "e")), Ok(Exit::Valid));
        assert_eq!(merged(shard("2", "c", "d")), Err(Exit::Usage));
        assert_eq!(merged(shard("1", "x", "d")), Err(Exit::Usage));
    }

    #[test]
    fn runs_are_missing_unless_a_budget_skipped_them() {
        let (cases, outcomes) = crate::campaign::sample();
        let directory = tempfile::tempdir().unwrap();
        let at = |name: &str| directory.path().join(name);
        for (shard, done, skipped) in [
            ("one", &outcomes[..1], &cases[1..3]),
            ("two", &[], &cases[3..]),
            ("killed", &[], &[]),
        ] {
            fs::create_dir(at(shard)).unwrap();
            fs::write(at(shard).join(CASES), to_lines(&cases)).unwrap();
            fs::write(at(shard).join(JOURNAL), to_lines(done)).unwrap();
            if !skipped.is_empty() {
                fs::write(at(shard).join(SKIPPED), to_lines(skipped)).unwrap();
            }
        }
        let merged = |shards: &[&str]| {
            let parts = shards.iter().map(|shard| at(shard)).collect();
            let into = at("merged");
            let args = MergeArgs {
                parts,
                into,
                baseline: None,
            };
            let exit = merge(&args).unwrap();
            let junit = fs::read_to_string(at("merged/junit.xml")).unwrap();
            (exit, junit.contains("<error "))
        };
        assert_eq!(merged(&["one", "two"]), (Exit::Valid, false));
        assert_eq!(merged(&["merged"]), (Exit::Valid, false));
        assert_eq!(merged(&["one"]), (Exit::Undecided, true));
        assert_eq!(merged(&["one", "killed"]), (Exit::Undecided, true));
    }
}
