//! The runs in a results folder, as they are found each time somebody asks.

use super::HttpError;
use crate::evidence::RECORD_FILE;
use crate::report::ListedRun;
use axum::http::StatusCode;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::fs::{self, File};
use std::path::{Component, Path, PathBuf};

/// A results folder.
pub(super) struct ResultsFolder {
    path: PathBuf,
}

/// What of a run's record is told beside its verdict.
#[derive(Default, Deserialize)]
struct Facts {
    facts: Vec<(String, String)>,
    commit: Option<String>,
}

fn not_found(what: &str) -> HttpError {
    (StatusCode::NOT_FOUND, format!("there is no {what} here"))
}

/// The folders in a folder; links lead to what is found elsewhere.
fn folders(path: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let folders = folders.map(|entry| entry.path());
    let is_shown = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        !name.starts_with('.')
    };
    folders.filter(is_shown).collect()
}

fn read<T: DeserializeOwned>(path: &Path) -> Option<T> {
    serde_json::from_slice(&fs::read(path).ok()?).ok()
}

impl ResultsFolder {
    /// Of this folder, by its whole path.
    pub(super) fn new(results: PathBuf) -> Self {
        ResultsFolder { path: results }
    }

    /// All runs, those of campaigns that were kept among them; the newest first.
    pub(super) fn runs(&self) -> Vec<ListedRun> {
        let campaigns = folders(&self.path.join("campaigns")).into_iter();
        let cases = campaigns.flat_map(|campaign| folders(&campaign.join("cases")));
        let places = [self.path.clone()].into_iter().chain(cases);
        let runs = places.flat_map(|place| folders(&place.join("runs")));
        let mut runs: Vec<ListedRun> = runs.filter_map(|run| self.indexed(&run)).collect();
        runs.sort_by(|one, other| other.name().cmp(one.name()));
        runs
    }

    /// The campaigns that have a page.
    pub(super) fn campaigns(&self) -> Vec<String> {
        let campaigns = folders(&self.path.join("campaigns")).into_iter();
        let told = campaigns.filter(|campaign| campaign.join("index.html").is_file());
        let name = |path: PathBuf| path.file_name()?.to_str().map(str::to_owned);
        let mut names: Vec<String> = told.filter_map(name).collect();
        names.sort();
        names
    }

    fn indexed(&self, run: &Path) -> Option<ListedRun> {
        let id = run.strip_prefix(&self.path).ok()?.to_str()?.to_owned();
        if !run.join("plan.toml").is_file() {
            return None;
        }
        let Facts { mut facts, commit } = read(&run.join(RECORD_FILE)).unwrap_or_default();
        facts.extend(commit.map(|commit| ("commit".to_owned(), commit)));
        Some(ListedRun {
            id,
            verdict: read(&run.join("verdict.json")),
            facts,
            has_report: run.join("report.html").is_file(),
            plan: fs::read_to_string(run.join("plan.toml")).unwrap_or_default(),
        })
    }

    /// One run.
    ///
    /// # Errors
    /// If there is none of that name.
    pub(super) fn run(&self, id: &str) -> Result<ListedRun, HttpError> {
        let folder = self.folder(id)?;
        self.indexed(&folder).ok_or_else(|| not_found("such run"))
    }

    /// The folder of a run.
    ///
    /// # Errors
    /// If there is none of that name.
    pub(super) fn folder(&self, id: &str) -> Result<PathBuf, HttpError> {
        let path = self.inside(id)?;
        let is_run = path.join("plan.toml").is_file();
        is_run.then_some(path).ok_or_else(|| not_found("such run"))
    }

    /// A file that a run or a campaign has left.
    ///
    /// # Errors
    /// If there is none, or it is none of theirs.
    pub(super) fn file(&self, name: &str) -> Result<(PathBuf, File), HttpError> {
        let path = self.inside(name)?;
        let file = File::open(&path).ok().filter(|_| path.is_file());
        let file = file.ok_or_else(|| not_found("such file"))?;
        Ok((path, file))
    }

    /// The path below the results folder, wherever links lead.
    fn inside(&self, name: &str) -> Result<PathBuf, HttpError> {
        let is_plain = |part: Component<'_>| matches!(part, Component::Normal(_));
        let is_below = Path::new(name).components().all(is_plain);
        let path = self.path.join(name).canonicalize().ok();
        let path = path.filter(|path| is_below && path.starts_with(&self.path));
        path.ok_or_else(|| not_found("such thing"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::RunRecord;

    #[test]
    fn a_runs_commit_is_among_what_it_is_found_by() {
        let run = tempfile::tempdir().unwrap();
        let record = RunRecord {
            commit: Some("c0ffee".into()),
            ..RunRecord::begun()
        };
        fs::write(run.path().join("plan.toml"), "").unwrap();
        fs::write(run.path().join(RECORD_FILE), record.to_json()).unwrap();
        let found = ResultsFolder::new(run.path().to_owned()).indexed(run.path());
        assert_eq!(found.unwrap().facts, [("commit".into(), "c0ffee".into())]);
    }
}
