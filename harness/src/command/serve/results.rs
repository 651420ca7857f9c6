//! Finds runs and files in the results directory. Nothing is cached between requests.
//!
//! Runs are in `runs/`. A campaign in `campaigns/NAME/` keeps its runs in `cases/CASE/runs/`, and
//! the results of its previous executions in `earlier/N/`, with the same layout.

use super::HttpError;
use crate::campaign::{self, StoredCampaign};
use crate::evidence::RECORD_FILE;
use crate::report::{ListedRun, Listing};
use crate::store::confined;
use crate::target::build::Build;
use axum::http::StatusCode;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

/// The results directory that is being served.
pub(super) struct ResultsDir {
    path: PathBuf,
}

/// The fields of a run record that the run list shows and searches.
#[derive(Default, Deserialize)]
struct Facts {
    facts: Vec<(String, String)>,
    commit: Option<String>,
    build: Option<Build>,
}

fn not_found(what: &str) -> HttpError {
    (StatusCode::NOT_FOUND, format!("{what} not found"))
}

/// Returns the subdirectories of `path`, except for hidden ones and symbolic links.
fn subdirectories(path: &Path) -> Vec<PathBuf> {
    let entries = confined::entry(path).into_iter().flat_map(fs::read_dir);
    let entries = entries.flatten().flatten();
    let subdirectories = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let subdirectories = subdirectories.map(|entry| entry.path());
    let is_shown = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        !name.starts_with('.')
    };
    subdirectories.filter(is_shown).collect()
}

/// Returns the directories of a campaign's earlier results, followed by that of the `latest`.
fn with_earlier(latest: &Path) -> Vec<PathBuf> {
    [campaign::earlier(latest), vec![latest.to_owned()]].concat()
}

fn read<T: DeserializeOwned>(path: &Path) -> Option<T> {
    serde_json::from_slice(&confined::read(path).ok()?).ok()
}

/// Returns true if `directory` is that of a run, which is in a directory named `runs`.
fn is_run(directory: &Path) -> bool {
    directory
        .parent()
        .is_some_and(|parent| parent.ends_with("runs"))
        && directory.join("plan.toml").is_file()
}

/// Returns true if the file `path` is in a subdirectory of a run, where its nodes can write.
pub(super) fn is_below_run(path: &Path) -> bool {
    // The first two ancestors are the file itself and its directory.
    path.ancestors().skip(2).any(is_run)
}

impl ResultsDir {
    /// Wraps `results`, which must be a canonical path.
    pub(super) fn new(results: PathBuf) -> Self {
        ResultsDir { path: results }
    }

    /// Returns all runs, newest first, including the runs that campaigns kept.
    pub(super) fn runs(&self) -> Vec<ListedRun> {
        let campaigns = subdirectories(&self.path.join("campaigns")).into_iter();
        let campaigns = campaigns.flat_map(|latest| with_earlier(&latest));
        let cases = campaigns.flat_map(|campaign| subdirectories(&campaign.join("cases")));
        let roots = [self.path.clone()].into_iter().chain(cases);
        let runs = roots.flat_map(|root| subdirectories(&root.join("runs")));
        let mut runs: Vec<ListedRun> = runs.filter_map(|run| self.load_run(&run)).collect();
        runs.sort_by(|run, other| other.name().cmp(run.name()));
        runs
    }

    /// Returns the sorted names of the campaigns that have an `index.html`.
    pub(super) fn campaigns(&self) -> Vec<String> {
        let campaigns = subdirectories(&self.path.join("campaigns")).into_iter();
        let reported = campaigns.filter(|campaign| campaign.join("index.html").is_file());
        let name = |path: PathBuf| path.file_name()?.to_str().map(str::to_owned);
        let mut names: Vec<String> = reported.filter_map(name).collect();
        names.sort();
        names
    }

    /// Returns all results of the campaign `name`, oldest first, each with its relative path.
    pub(super) fn history(&self, name: &str) -> Result<Vec<(String, StoredCampaign)>, HttpError> {
        let latest = self.resolve(&format!("campaigns/{name}"))?;
        let read = |directory: PathBuf| {
            let path = directory.strip_prefix(&self.path).ok()?.to_str()?;
            Some((path.to_owned(), StoredCampaign::read(&directory).ok()?))
        };
        let all = Vec::from_iter(with_earlier(&latest).into_iter().filter_map(read));
        if all.is_empty() {
            return Err(not_found("campaign"));
        }
        Ok(all)
    }

    fn load_run(&self, run: &Path) -> Option<ListedRun> {
        let id = run.strip_prefix(&self.path).ok()?.to_str()?.to_owned();
        let plan = confined::read(&run.join("plan.toml")).ok()?;
        let record: Facts = read(&run.join(RECORD_FILE)).unwrap_or_default();
        let mut facts = record.facts;
        facts.extend(record.commit.map(|commit| ("commit".to_owned(), commit)));
        facts.extend(
            record
                .build
                .map(|build| ("digest".to_owned(), build.digest)),
        );
        Some(ListedRun {
            id,
            verdict: read(&run.join("verdict.json")),
            facts,
            has_report: run.join("report.html").is_file(),
            plan: String::from_utf8(plan).unwrap_or_default(),
        })
    }

    /// Returns the run whose path relative to the results directory is `id`, or a 404 error.
    pub(super) fn run(&self, id: &str) -> Result<ListedRun, HttpError> {
        let dir = self.run_dir(id)?;
        self.load_run(&dir).ok_or_else(|| not_found("run"))
    }

    /// Returns the directory of the run `id`, or a 404 error.
    pub(super) fn run_dir(&self, id: &str) -> Result<PathBuf, HttpError> {
        let path = self.resolve(id)?;
        let is_run = path.join("plan.toml").is_file();
        is_run.then_some(path).ok_or_else(|| not_found("run"))
    }

    /// Lists the directory `name` if it is that of a run, or inside one. Links are left out,
    /// because they could lead elsewhere.
    pub(super) fn listing(&self, name: &str) -> Option<Listing> {
        let path = self.resolve(name).ok()?;
        let run = path
            .ancestors()
            .filter(|ancestor| ancestor.starts_with(&self.path));
        // Take the outermost run, because a node can create directories that look like one.
        let run = run.filter(|ancestor| is_run(ancestor)).last()?;
        let entries = fs::read_dir(&path).ok()?.flatten().filter_map(|entry| {
            let metadata = entry
                .metadata()
                .ok()
                .filter(|metadata| metadata.is_file() || metadata.is_dir())?;
            let bytes = metadata.is_file().then_some(metadata.len());
            Some((entry.file_name().into_string().ok()?, bytes))
        });
        Some(Listing {
            run: run.strip_prefix(&self.path).ok()?.to_str()?.to_owned(),
            path: path.strip_prefix(run).ok()?.to_str()?.to_owned(),
            entries: entries.collect(),
        })
    }

    /// Opens the regular file `name` inside the results directory, or returns a 404 error.
    pub(super) fn file(&self, name: &str) -> Result<(PathBuf, File), HttpError> {
        let path = self.resolve(name)?;
        // Opening a named pipe would wait for a writer.
        if !path.is_file() {
            return Err(not_found("file"));
        }
        let file = File::open(&path).map_err(|_| not_found("file"))?;
        Ok((path, file))
    }

    /// Resolves `name`. Returns a 404 error unless [`confined::inside`] accepts it.
    fn resolve(&self, name: &str) -> Result<PathBuf, HttpError> {
        let path = confined::inside(&self.path, name).ok();
        let path = path.and_then(|path| path.canonicalize().ok());
        path.ok_or_else(|| not_found("path"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::RunRecord;

    #[test]
    fn commit_is_a_searchable_fact() {
        let run = tempfile::tempdir().unwrap();
        let record = RunRecord {
            commit: Some("c0ffee".into()),
            ..RunRecord::new()
        };
        fs::write(run.path().join("plan.toml"), "").unwrap();
        fs::write(run.path().join(RECORD_FILE), record.to_json()).unwrap();
        let found = ResultsDir::new(run.path().to_owned()).load_run(run.path());
        assert_eq!(found.unwrap().facts, [("commit".into(), "c0ffee".into())]);
    }

    #[test]
    fn named_pipe_is_not_served() {
        let directory = tempfile::tempdir().unwrap();
        let pipe = directory.path().join("pipe");
        nix::unistd::mkfifo(&pipe, nix::sys::stat::Mode::S_IRWXU).unwrap();
        let results = ResultsDir::new(directory.path().canonicalize().unwrap());
        assert_eq!(results.file("pipe").unwrap_err().0, StatusCode::NOT_FOUND);
    }
}
