//! `ordeal merge`: combines the shards of a campaign into one summary.

use super::campaign::{CASES, JOURNAL, name_of, publish};
use crate::args::MergeArgs;
use crate::campaign::{CaseEntry, CaseOutcome, Summary, absolute, lines, to_lines};
use crate::failure::Failure;
use crate::printable;
use crate::verdict::Exit;
use std::fs;
use std::path::{Component, Path, PathBuf};

/// Merges the shards' journals, and prints and writes the summary.
pub(crate) fn merge(args: &MergeArgs) -> Result<Exit, Failure> {
    let (mut cases, mut outcomes) = (None::<Vec<CaseEntry>>, Vec::<CaseOutcome>::new());
    let mut parts = Vec::new();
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
        let journal = part.join(JOURNAL);
        // A shard may have had no runs.
        let done = if journal.exists() {
            lines(&journal).map_err(no_part)?
        } else {
            Vec::new()
        };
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
    let summary = Summary::of(&cases, &outcomes);
    let files = [
        (JOURNAL, to_lines(&summary.runs)),
        (CASES, to_lines(&cases)),
    ];
    let missing = summary.planned - summary.runs.len();
    let left = (missing > 0).then(|| format!("{missing} runs are missing from these shards"));
    let exit = publish(&into, &name, &summary, left.as_deref(), files);
    Ok(match missing {
        0 => exit,
        // A campaign with missing runs must not be reported as valid.
        _ => exit.worse(Exit::Undecided),
    })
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
        let relative = |from: &str, to: &str| {
            relative_path(Path::new(from), Path::new(to))
                .display()
                .to_string()
        };
        assert_eq!(relative("/a/merged", "/a/shard-1"), "../shard-1");
        assert_eq!(relative("/a", "/a/b/c"), "b/c");
        assert_eq!(relative("/a/b", "/a/b"), "");
        assert_eq!(relative("/x/y", "/z"), "../../z");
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
}
