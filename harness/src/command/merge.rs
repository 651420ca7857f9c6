//! `ordeal merge`: the parts of a campaign that several machines have done, as one.

use super::campaign::{CASES, JOURNAL, name_of, publish};
use crate::args::MergeArgs;
use crate::campaign::{CaseEntry, CaseOutcome, Summary, absolute, lines, to_lines};
use crate::failure::Failure;
use crate::printable;
use crate::verdict::Exit;
use std::fs;
use std::path::{Component, Path, PathBuf};

/// Merges the parts, and tells the whole.
pub(crate) fn merge(args: &MergeArgs) -> Result<Exit, Failure> {
    let (mut cases, mut outcomes) = (None::<Vec<CaseEntry>>, Vec::<CaseOutcome>::new());
    let mut parts = Vec::new();
    for part in &args.parts {
        let shown = printable::path(part);
        let no_part = |error| Failure::usage(format!("{shown} is no campaign's folder: {error}"));
        let own = lines(&part.join(CASES)).map_err(no_part)?;
        match &cases {
            _ if own.is_empty() => {
                let list = printable::path(&part.join(CASES));
                let why = format!("{list} lists no runs: do that part again");
                return Err(Failure::usage(why));
            }
            Some(cases) if *cases != own => {
                let first = printable::path(&args.parts[0]);
                return Err(Failure::usage(format!(
                    "{first} and {shown} are of different campaigns: their lists of runs differ"
                )));
            }
            _ => cases = Some(own),
        }
        let journal = part.join(JOURNAL);
        // A part may have had nothing to do.
        let done = if journal.exists() {
            lines(&journal).map_err(no_part)?
        } else {
            Vec::new()
        };
        parts.push((part.canonicalize().map_err(no_part)?, done));
    }
    // Where it cannot be made, that is said once the parts are told.
    let into = fs::create_dir_all(&args.into).and_then(|()| args.into.canonicalize());
    let into = into.unwrap_or_else(|_| absolute(&args.into));
    let name = parts
        .first()
        .map_or(String::new(), |(part, _)| name_of(part));
    for (part, done) in parts {
        let way = way(&into, &part);
        outcomes.extend(done.into_iter().map(|outcome: CaseOutcome| CaseOutcome {
            kept: outcome.kept.as_ref().map(|kept| way.join(kept)),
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
    let left = (missing > 0).then(|| format!("{missing} runs are in none of the folders"));
    let exit = publish(&into, &name, &summary, left.as_deref(), files);
    Ok(match missing {
        0 => exit,
        // What nobody has done is no pass.
        _ => exit.worse(Exit::Undecided),
    })
}

/// The way from one folder to another, both from the root on.
fn way(from: &Path, to: &Path) -> PathBuf {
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
    fn a_way_goes_up_and_down_again() {
        let told = |from: &str, to: &str| way(Path::new(from), Path::new(to)).display().to_string();
        assert_eq!(told("/a/merged", "/a/shard-1"), "../shard-1");
        assert_eq!(told("/a", "/a/b/c"), "b/c");
        assert_eq!(told("/a/b", "/a/b"), "");
        assert_eq!(told("/x/y", "/z"), "../../z");
    }

    #[test]
    fn a_part_without_runs_is_no_pass() {
        let part = tempfile::tempdir().unwrap();
        fs::write(part.path().join(CASES), "").unwrap();
        let args = MergeArgs {
            parts: vec![part.path().to_owned()],
            into: part.path().join("merged"),
        };
        let refused = merge(&args).unwrap_err().to_string();
        assert!(refused.contains("lists no runs"), "{refused}");
    }
}
