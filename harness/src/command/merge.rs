//! `ordeal merge`: combines the shards of a campaign into one summary.

use super::campaign::{CASES, JOURNAL, SKIPPED, name_of, publish};
use crate::args::MergeArgs;
use crate::campaign::{CaseEntry, CaseOutcome, Summary, absolute, lines, to_lines};
use crate::failure::Failure;
use crate::printable;
use crate::verdict::Exit;
use ordeal_checker::render::counted;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Component, Path, PathBuf};

/// Merges the shards' journals, and prints and writes the summary.
pub(crate) fn merge(args: &MergeArgs) -> Result<Exit, Failure> {
    let (mut cases, mut outcomes) = (None::<Vec<CaseEntry>>, Vec::<CaseOutcome>::new());
    let (mut parts, mut skipped) = (Vec::new(), Vec::<CaseEntry>::new());
    for part in &args.parts {
        let shown = printable::path(part);
        let no_part =
            |error| Failure::usage(format!("{shown} is not a campaign directory: {error}"));
        let own = lines(&part.join(CASES)).map_err(no_part)?;
        match &cases {
            _ if own.is_empty() => {
                let list = printable::path(&part.join(CASES));
                let why = format!("{list} lists no runs; run that shard again");
                return Err(Failure::usage(why));
            }
            Some(cases) if *cases != own => {
                let first = printable::path(&args.parts[0]);
                return Err(Failure::usage(format!(
                    "{first} and {shown} belong to different campaigns: their lists of runs differ"
                )));
            }
            _ => cases = Some(own),
        }
        let done = optional_lines(&part.join(JOURNAL)).map_err(no_part)?;
        skipped.extend(optional_lines(&part.join(SKIPPED)).map_err(no_part)?);
        parts.push((part.canonicalize().map_err(no_part)?, done));
    }
    // If the directory cannot be created, the error is reported after the summary.
    let into = fs::create_dir_all(&args.into).and_then(|()| args.into.canonicalize());
    let into = into.unwrap_or_else(|_| absolute(&args.into));
    let name = parts
        .first()
        .map_or(String::new(), |(part, _)| name_of(part));
    for (part, done) in parts {
        let relative_path = relative_path(&into, &part);
        outcomes.extend(done.into_iter().map(|outcome: CaseOutcome| CaseOutcome {
            kept: outcome.kept.as_ref().map(|kept| relative_path.join(kept)),
            ..outcome
        }));
    }
    let cases = cases.unwrap_or_default();
    let mut summary = Summary::of(&cases, &outcomes);
    let skipped: BTreeSet<_> = skipped.iter().map(CaseEntry::run).collect();
    let unfinished = summary.unfinished(&cases).into_iter();
    let (skipped, missing): (Vec<_>, Vec<_>) =
        unfinished.partition(|case| skipped.contains(&case.run()));
    summary.missing = missing.len();
    let files = [
        (JOURNAL, to_lines(&summary.runs)),
        (CASES, to_lines(&cases)),
        (SKIPPED, to_lines(&skipped)),
    ];
    let left = incomplete(missing.len(), skipped.len());
    Ok(publish(&into, &name, &summary, left.as_deref(), files))
}

/// Reads a JSON Lines file that a shard need not have written.
fn optional_lines<T: DeserializeOwned>(path: &Path) -> io::Result<Vec<T>> {
    match lines(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        read => read,
    }
}

/// Returns the reason why some runs have no outcome, if any have none.
fn incomplete(missing: usize, skipped: usize) -> Option<String> {
    let reasons = [
        (missing, "missing from these shards"),
        (skipped, "skipped by the time budget"),
    ];
    let reasons = reasons.into_iter().filter(|(runs, _)| *runs > 0);
    let reasons = reasons.map(|(runs, reason)| format!("{} {reason}", counted(runs, "run")));
    reasons.reduce(|one, other| format!("{one}, and {other}"))
}

/// Returns the relative path from `from` to `to`, both of which must be absolute.
fn relative_path(from: &Path, to: &Path) -> PathBuf {
    let (from, to): (Vec<Component<'_>>, Vec<_>) =
        (from.components().collect(), to.components().collect());
    let same = from
        .iter()
        .zip(&to)
        .take_while(|(one, other)| one == other)
        .count();
    let up = from[same..].iter().map(|_| Component::ParentDir);
    up.chain(to[same..].iter().copied()).collect()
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
        };
        let error = merge(&args).unwrap_err();
        assert_eq!(error.exit, Exit::Usage);
        assert!(error.to_string().contains(CASES), "{error}");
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
            let exit = merge(&MergeArgs { parts, into }).unwrap();
            let junit = fs::read_to_string(at("merged/junit.xml")).unwrap();
            (exit, junit.contains("<error "))
        };
        assert_eq!(merged(&["one", "two"]), (Exit::Valid, false));
        assert_eq!(merged(&["merged"]), (Exit::Valid, false));
        assert_eq!(merged(&["one"]), (Exit::Undecided, true));
        assert_eq!(merged(&["one", "killed"]), (Exit::Undecided, true));
    }
}
