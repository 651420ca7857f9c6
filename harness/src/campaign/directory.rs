//! The directory of a campaign: its files, its state, and the results of the earlier times that it
//! ran.
//!
//! A *shard* is the part of the campaign's runs that one machine executes. A *build* identifies the
//! code under test. A *baseline* is an earlier result with which the findings are compared.

use super::journal::lines;
use super::matrix::CaseEntry;
use super::outcome::CaseOutcome;
use super::shard::Shard;
use super::summary::Summary;
use crate::failure::Failure;
use crate::finding::known::KnownEntry;
use crate::output::printable;
use crate::store::confined;
use crate::target::build::Build;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The copy of the campaign file.
pub(crate) const FILE: &str = "campaign.toml";
/// The list of all runs, including those of other shards.
pub(crate) const CASES: &str = "cases.jsonl";
/// The outcomes of the finished runs.
pub(crate) const JOURNAL: &str = "journal.jsonl";
/// The runs that the budget left out. It exists only if the shard ended normally.
pub(crate) const SKIPPED: &str = "skipped.jsonl";
/// The [`State`].
pub(crate) const STATE: &str = "state.json";
/// The summary as HTML, Markdown and JUnit XML.
pub(crate) const REPORTS: [&str; 3] = ["index.html", "summary.md", "junit.xml"];
/// The directory that has a numbered subdirectory for each earlier result.
const EARLIER: &str = "earlier";

/// The builds that a campaign tests, and its progress. Older versions did not store it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct State {
    /// The time of the start, in RFC 3339.
    pub(crate) started: Option<String>,
    /// The build of each target.
    pub(crate) builds: BTreeMap<String, Build>,
    /// The known findings of the targets, including those that have expired.
    pub(crate) known: BTreeSet<KnownEntry>,
    /// The shards, as `N/M`, that executed all their runs or used up their budget.
    pub(crate) finished: BTreeSet<String>,
    /// Whether the latest command is still running, or ended before its runs had their verdicts.
    pub(crate) is_unfinished: bool,
}

impl State {
    pub(crate) fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).expect("the state can be represented as JSON")
    }

    /// Returns true if `shard` can continue with the stored results, when it would test `builds`.
    /// `has_open_runs` is true if some of its runs have no verdict yet.
    ///
    /// Results of another build are never reused, and repeating a finished shard tests it again.
    pub(crate) fn can_resume(
        &self,
        shard: Shard,
        builds: &BTreeMap<String, Build>,
        has_open_runs: bool,
    ) -> bool {
        let has_finished = self.finished.contains(&shard.to_string());
        self.builds == *builds && !has_finished && (self.is_unfinished || has_open_runs)
    }
}

/// The results in a campaign directory.
#[derive(Debug)]
pub(crate) struct StoredCampaign {
    pub(crate) directory: PathBuf,
    pub(crate) state: State,
    pub(crate) cases: Vec<CaseEntry>,
    pub(crate) outcomes: Vec<CaseOutcome>,
    pub(crate) skipped: Vec<CaseEntry>,
}

impl StoredCampaign {
    /// Returns true if `directory` is that of a campaign.
    pub(crate) fn is_at(directory: &Path) -> bool {
        directory.join(CASES).is_file()
    }

    /// Reads the campaign in `directory`.
    ///
    /// # Errors
    /// If it is not a campaign directory, or a file is unreadable.
    pub(crate) fn read(directory: &Path) -> Result<Self, Failure> {
        let read = || -> io::Result<Self> {
            Ok(StoredCampaign {
                cases: lines(&directory.join(CASES))?,
                outcomes: optional_lines(&directory.join(JOURNAL))?,
                skipped: optional_lines(&directory.join(SKIPPED))?,
                state: read_state(&directory.join(STATE))?,
                directory: directory.canonicalize()?,
            })
        };
        read().map_err(|error| {
            let shown = printable::path(directory);
            Failure::usage(format!("{shown} is not a campaign directory: {error}"))
        })
    }

    pub(crate) fn summary(&self) -> Summary {
        Summary::of(&self.cases, &self.outcomes)
    }

    /// Returns the directories of the runs that found a violation.
    pub(crate) fn runs_with_findings(&self) -> Vec<PathBuf> {
        let summary = self.summary();
        let runs = summary.findings().flat_map(|group| &group.runs);
        let kept = BTreeSet::from_iter(runs.filter_map(|run| run.kept.as_ref()));
        Vec::from_iter(kept.into_iter().map(|kept| self.directory.join(kept)))
    }

    /// Returns the position of the best baseline among `earlier`, which are oldest first: the
    /// latest that finished, or else the latest that has a verdict at all.
    pub(crate) fn latest_usable<'a>(earlier: impl Iterator<Item = &'a Self>) -> Option<usize> {
        let has_verdict = |campaign: &Self| campaign.outcomes.iter().any(CaseOutcome::has_verdict);
        let usable = earlier
            .enumerate()
            .filter(|(_, stored)| has_verdict(stored));
        // Tuples compare in order, so having finished outweighs being recent.
        let best = usable.max_by_key(|(position, stored)| {
            let is_finished = !stored.state.is_unfinished;
            (is_finished, *position)
        });
        best.map(|(position, _)| position)
    }

    /// Returns the previous campaign in `directory`, with which the current one is compared.
    pub(crate) fn previous(directory: &Path) -> Option<Self> {
        let mut candidates = Vec::new();
        // Read from the newest backward, only as far as the first usable one that finished.
        // `candidates` stays oldest first.
        for path in earlier(directory).into_iter().rev() {
            if let Ok(campaign) = StoredCampaign::read(&path) {
                candidates.insert(0, campaign);
            }
            let best = StoredCampaign::latest_usable(candidates.iter());
            if best.is_some_and(|best| !candidates[best].state.is_unfinished) {
                break;
            }
        }
        let best = StoredCampaign::latest_usable(candidates.iter())?;
        Some(candidates.swap_remove(best))
    }
}

/// Reads the state, or returns the default for a campaign of an older version, which has none.
fn read_state(path: &Path) -> io::Result<State> {
    match confined::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(State::default()),
        read => serde_json::from_slice(&read?)
            .map_err(|error| io::Error::other(format!("{STATE} is invalid: {error}"))),
    }
}

/// Reads a JSON Lines file that a shard need not have written.
fn optional_lines<T: DeserializeOwned>(path: &Path) -> io::Result<Vec<T>> {
    match lines(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        read => read,
    }
}

/// Returns the directories of the earlier results of the campaign in `directory`, oldest first.
pub(crate) fn earlier(directory: &Path) -> Vec<PathBuf> {
    numbered(directory).into_values().collect()
}

/// Returns the subdirectories of [`EARLIER`] by their numbers.
fn numbered(directory: &Path) -> BTreeMap<u64, PathBuf> {
    let parent = confined::inside(directory, EARLIER);
    let entries = parent
        .into_iter()
        .flat_map(fs::read_dir)
        .flatten()
        .flatten();
    let subdirectories = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let number =
        |entry: fs::DirEntry| Some((entry.file_name().to_str()?.parse().ok()?, entry.path()));
    subdirectories.filter_map(number).collect()
}

/// Moves the results in `directory` to a new subdirectory, and returns its path. The state is
/// moved last, so that after an interruption the next command also decides to archive.
///
/// # Errors
/// If a file cannot be moved.
pub(crate) fn archive(directory: &Path) -> io::Result<PathBuf> {
    let last = numbered(directory).into_keys().next_back().unwrap_or(0);
    let name = format!("{EARLIER}/{}", last.saturating_add(1));
    let destination = confined::inside(directory, name)?;
    fs::create_dir_all(&destination)?;

    // Copy the campaign file instead of moving it. If the user named this directory instead of a
    // file, this copy is the campaign's only definition.
    if let Ok(text) = confined::read(&directory.join(FILE)) {
        confined::replace(&destination.join(FILE), text)?;
    }

    let results = [JOURNAL, "cases", SKIPPED].into_iter().chain(REPORTS);
    for name in results.chain([CASES, STATE]) {
        match fs::rename(directory.join(name), destination.join(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            moved => moved?,
        }
    }
    Ok(destination)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unfinished_shards_of_the_same_build_resume() {
        let builds = |digest: &str| {
            let build = Build {
                digest: digest.into(),
                ..Build::default()
            };
            BTreeMap::from([("kv".to_owned(), build)])
        };
        let mut state = State {
            builds: builds("a"),
            finished: ["1/2".to_owned()].into(),
            ..State::default()
        };
        let [first, second] = ["1/2", "2/2"].map(|shard| shard.parse::<Shard>().unwrap());
        assert!(state.can_resume(second, &builds("a"), true));
        assert!(!state.can_resume(second, &builds("b"), true));
        assert!(!state.can_resume(first, &builds("a"), true));
        assert!(!state.can_resume(Shard::ALL, &builds("a"), false));
        state.is_unfinished = true;
        assert!(state.can_resume(Shard::ALL, &builds("a"), false));
        assert!(!State::default().can_resume(Shard::ALL, &builds("a"), true));
    }

    #[test]
    fn baseline_is_the_latest_campaign_that_finished() {
        let (cases, outcomes) = crate::campaign::sample();
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        for (is_unfinished, runs) in [(false, 1), (false, 2), (true, 3), (false, 0)] {
            let state = State {
                is_unfinished,
                ..State::default()
            };
            fs::write(path.join(STATE), state.to_json()).unwrap();
            fs::write(path.join(CASES), crate::campaign::to_lines(&cases)).unwrap();
            fs::write(
                path.join(JOURNAL),
                crate::campaign::to_lines(&outcomes[..runs]),
            )
            .unwrap();
            archive(path).unwrap();
        }
        assert!(earlier(path).len() == 4 && !StoredCampaign::is_at(path));
        assert_eq!(StoredCampaign::previous(path).unwrap().outcomes.len(), 2);
    }
}
