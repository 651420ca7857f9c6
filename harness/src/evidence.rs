//! The evidence of a run: everything that its verdict depends on. It can be read back from the run
//! directory.
//!
//! ```text
//!   plan.toml  history.jsonl  faults.jsonl  cluster.jsonl  events.jsonl  clocks.jsonl
//!                        course.json                                    before checking
//!        └──────────────────────────────┴──▶ Evidence ──▶ checks ──▶ Verdict ──▶ report
//! ```

mod legacy;
mod lines;
mod machine_load;
mod record;

use crate::finding::facts::NodeEvent;
pub(crate) use lines::{ClockReading, FaultLine, Observation};
pub(crate) use machine_load::{CpuTime, MachineLoad};
pub(crate) use record::{
    Milestones, NodeExit, NodeStatus, RECORD_FILE, RequestedExit, Rerun, RunRecord, Transition,
};

use crate::failure::Failure;
use crate::output::printable;
use crate::plan::{Plan, read_stored};
use crate::store::clusters::OWN_VERDICT;
use crate::store::{HistoryFile, RunDirectory, confined};
use crate::verdict::Verdict;
use ordeal_checker::history::Time;
use ordeal_nemesis::scenario::StepEvent;
use std::io;
use std::path::{Path, PathBuf};

/// The evidence of one run. Everything except the history is held in memory.
#[derive(Debug)]
pub(crate) struct Evidence {
    pub(crate) plan: Plan,
    /// The operations of all clients.
    pub(crate) history: HistoryFile,
    /// The events of the scenario's steps, if the plan has a scenario.
    pub(crate) steps: Vec<StepEvent>,
    /// The fault id and the time of each fault event in `faults.jsonl`.
    pub(crate) fault_times: Vec<(u32, Time)>,
    /// The changes in each node's role and term.
    pub(crate) cluster: Vec<Observation>,
    /// The changes in each node's role and term within each shard.
    pub(crate) shards: Vec<Observation>,
    /// The evidence from inside the nodes.
    pub(crate) events: Vec<NodeEvent>,
    /// The offsets of the nodes' wall clocks, if the plan has clock faults.
    pub(crate) clocks: Vec<ClockReading>,
    /// The contents of `course.json`.
    pub(crate) record: RunRecord,
}

/// A finished run, read from its directory.
#[derive(Debug)]
pub(crate) struct StoredRun {
    pub(crate) directory: RunDirectory,
    pub(crate) evidence: Evidence,
    /// The contents of `verdict.json`, if it exists.
    pub(crate) verdict: Option<Verdict>,
    /// Whether the evidence suffices to repeat all checks. Early versions did not write
    /// `course.json`.
    pub(crate) is_complete: bool,
}

impl StoredRun {
    /// Reads the verdict of this evidence alone, for a run on several clusters.
    ///
    /// # Errors
    /// If its file is missing or malformed.
    pub(crate) fn own_verdict(&self) -> Result<Verdict, Failure> {
        let path = self.directory.file(OWN_VERDICT);
        let missing = || Failure::in_file(&path, "it is missing; copy the whole run directory");
        read_json(&path)?.ok_or_else(missing)
    }
}

/// The possible locations of a run, relative to a directory that the user names.
const RUN_LOCATIONS: [&str; 3] = ["", "latest", "runs/latest"];

/// Returns the directories that `path` may refer to as a run: itself, or the latest run below it in
/// ordeal's or Jepsen's layout. Links that lead elsewhere are left out.
pub(crate) fn run_candidates(path: &Path) -> Vec<PathBuf> {
    let locations = RUN_LOCATIONS.map(|location| confined::inside(path, location));
    locations.into_iter().flatten().collect()
}

/// Resolves `path` to a run directory, preferring the first candidate whose run has finished. The
/// directory of a campaign case also has a `plan.toml`, but its results are in a subdirectory.
pub(crate) fn resolve_run(path: &Path) -> Option<PathBuf> {
    let is_run = |directory: &&PathBuf| directory.join("plan.toml").is_file();
    let candidates = run_candidates(path);
    let mut runs = candidates.iter().filter(is_run);
    let finished = runs.clone().find(|directory| is_finished(directory));
    let found = finished.or_else(|| runs.next_back())?.clone();
    // Resolve the `latest` link, because the next run replaces it.
    Some(found.canonicalize().unwrap_or(found))
}

/// Resolves `path` to a plan file. For a run directory, that is the plan as it was run.
pub(crate) fn resolve_plan(path: &Path) -> PathBuf {
    match resolve_run(path) {
        Some(run) => run.join("plan.toml"),
        None if path.is_dir() => path.join("plan.toml"),
        None => path.to_owned(),
    }
}

/// Returns true if the run in the directory `run` has finished, so that it can be checked.
pub(crate) fn is_finished(run: &Path) -> bool {
    [RECORD_FILE, "verdict.json"]
        .iter()
        .any(|name| run.join(name).is_file())
}

impl Evidence {
    /// Reads the run that `path` refers to; see [`resolve_run`].
    ///
    /// # Errors
    /// If `path` is not a run directory, the run has not finished, or a file is malformed.
    pub(crate) fn open(path: &Path) -> Result<StoredRun, Failure> {
        let Some(path) = resolve_run(path) else {
            // If a link that leads elsewhere was left out, report that instead.
            for location in RUN_LOCATIONS {
                confined::inside(path, location)?;
            }
            let path = printable::path(path);
            return Err(Failure::usage(format!(
                "{path} is not a run directory: it has no plan.toml"
            )));
        };

        // Check the history's path now. When the file is opened later, an error would count as a
        // failure of the harness.
        confined::inside(&path, "history.jsonl")?;
        let unfinished = || {
            Failure::usage(format!(
                "{} has neither {RECORD_FILE} nor verdict.json, so the run is still in progress \
                 or was aborted; use `ordeal check` to check its partial history",
                printable::path(&path)
            ))
        };
        if !is_finished(&path) {
            return Err(unfinished());
        }

        let directory = RunDirectory::existing(path.clone());
        let plan = read_stored(&path.join("plan.toml"))?;
        let (faults, steps) = FaultLine::split(lines::all(&path.join("faults.jsonl"))?);
        let verdict: Option<Verdict> = read_json(&path.join("verdict.json"))?;
        let record: Option<RunRecord> = read_json(&path.join(RECORD_FILE))?;

        let is_complete = record.is_some();
        let record = match (record, &verdict) {
            (Some(record), _) => record.check_format(&path)?,
            (None, Some(verdict)) => {
                legacy::record(&plan, &faults, verdict, &path).map_err(Failure::usage)?
            }
            (None, None) => return Err(unfinished()),
        };

        let evidence = Evidence {
            history: HistoryFile::of(&directory, record.events),
            steps,
            fault_times: FaultLine::times(&faults),
            cluster: lines::all(&path.join("cluster.jsonl"))?,
            shards: lines::all(&path.join("groups.jsonl"))?,
            events: lines::all(&path.join("events.jsonl"))?,
            clocks: lines::all(&path.join("clocks.jsonl"))?,
            plan,
            record,
        };
        Ok(StoredRun {
            directory,
            evidence,
            verdict,
            is_complete,
        })
    }
}

/// Reads a text file. Returns `None` if it does not exist.
fn read_text(path: &Path) -> Result<Option<String>, Failure> {
    match confined::open(path).and_then(io::read_to_string) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some).map_err(|source| {
            Failure::usage(format!("cannot read {}: {source}", printable::path(path)))
        }),
    }
}

/// Reads a JSON file. Returns `None` if it does not exist.
fn read_json<T: serde::de::DeserializeOwned>(path: &Path) -> Result<Option<T>, Failure> {
    let read = read_text(path)?.map(|text| serde_json::from_str(&text));
    read.transpose()
        .map_err(|error| Failure::in_file(path, error))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn path_resolves_to_the_finished_run() {
        let directory = tempfile::tempdir().unwrap();
        let case = directory.path().canonicalize().unwrap();
        let run = case.join("runs/latest");
        assert_eq!(resolve_run(&case), None);
        fs::create_dir_all(&run).unwrap();
        fs::write(case.join("plan.toml"), "").unwrap();
        assert_eq!(resolve_run(&case), Some(case.clone()));
        fs::write(run.join("plan.toml"), "").unwrap();
        assert_eq!(
            resolve_run(&case),
            Some(run.clone()),
            "the run is in progress"
        );
        fs::write(run.join(RECORD_FILE), "").unwrap();
        assert_eq!(resolve_run(&case), Some(run.clone()));
        assert_eq!(resolve_run(&case.join("runs")), Some(run.clone()));
        // The run's own plan wins, because its schedule may have been regenerated.
        assert_eq!(resolve_plan(&case), run.join("plan.toml"));
        assert_eq!(
            resolve_plan(&case.join("plan.toml")),
            case.join("plan.toml")
        );
        // A finished run takes precedence over the runs below it.
        fs::write(case.join("verdict.json"), "").unwrap();
        assert_eq!(resolve_run(&case), Some(case));
    }
}
