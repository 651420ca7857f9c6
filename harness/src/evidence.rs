//! Everything that a run left, as a folder that reads back into the value that it was written from.
//!
//! ```text
//!   plan.toml  history.jsonl  faults.jsonl  cluster.jsonl  clocks.jsonl   as it happens
//!                        course.json                                    before it is judged
//!        └──────────────────────────────┴──▶ Evidence ──▶ judge ──▶ Verdict ──▶ report
//! ```

mod legacy;
mod lines;
mod machine_load;
mod record;

pub(crate) use lines::{ClockReading, FaultLine, Observation};
pub(crate) use machine_load::{CpuTime, MachineLoad};
pub(crate) use record::{Milestones, NodeDeath, NodeStatus, RECORD_FILE, Rerun, RunRecord};

use crate::failure::Failure;
use crate::plan::Plan;
use crate::printable;
use crate::store::{HistoryFile, RunFolder};
use crate::verdict::Verdict;
use ordeal_nemesis::scenario::StepEvent;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// What a run leaves. All but what clients saw is in memory.
#[derive(Debug)]
pub(crate) struct Evidence {
    /// What was planned.
    pub(crate) plan: Plan,
    /// What clients saw.
    pub(crate) history: HistoryFile,
    /// What became of each step of its scenario.
    pub(crate) steps: Vec<StepEvent>,
    /// Who led when, as seen from outside.
    pub(crate) cluster: Vec<Observation>,
    /// How wrong wall clocks were when, where faults made them wrong.
    pub(crate) clocks: Vec<ClockReading>,
    /// Everything else.
    pub(crate) record: RunRecord,
}

/// A run's folder, read back.
#[derive(Debug)]
pub(crate) struct StoredRun {
    /// Where it is.
    pub(crate) folder: RunFolder,
    /// What is in it.
    pub(crate) evidence: Evidence,
    /// What the run was judged to be, where it was.
    pub(crate) verdict: Option<Verdict>,
    /// Whether everything is there that a verdict rests on: earlier versions left less.
    pub(crate) is_whole: bool,
}

/// Where a run may be that is meant by a folder: in this one, or the last one in a folder of runs,
/// ours or Jepsen's.
pub(crate) fn places(path: &Path) -> [PathBuf; 3] {
    ["", "latest", "runs/latest"].map(|inside| path.join(inside))
}

/// The run's folder that is meant: the first one whose run has ended. The folder of a campaign's
/// run has a `plan.toml`, too, but what was found is deeper.
pub(crate) fn run_in(path: &Path) -> Option<PathBuf> {
    let is_run = |folder: &&PathBuf| folder.join("plan.toml").is_file();
    let places = places(path);
    let mut runs = places.iter().filter(is_run);
    let ended = runs.clone().find(|folder| is_finished(folder));
    let found = ended.or_else(|| runs.next_back())?.clone();
    // `latest` is the name of another one soon.
    Some(found.canonicalize().unwrap_or(found))
}

/// The plan that is meant by a path: that file, or the one of a run's folder, as it was run.
pub(crate) fn plan_in(path: &Path) -> PathBuf {
    match run_in(path) {
        Some(run) => run.join("plan.toml"),
        None if path.is_dir() => path.join("plan.toml"),
        None => path.to_owned(),
    }
}

/// Whether a run has ended there, and left what there is to judge.
pub(crate) fn is_finished(run: &Path) -> bool {
    [RECORD_FILE, "verdict.json"]
        .iter()
        .any(|name| run.join(name).is_file())
}

impl Evidence {
    /// Reads a run's folder back, or the last one in a folder of runs.
    ///
    /// # Errors
    /// If it is none, if the run has not ended, or if a file is not what a run leaves.
    pub(crate) fn open(path: &Path) -> Result<StoredRun, Failure> {
        let no_run = || {
            let path = printable::path(path);
            Failure::usage(format!("{path} is no run's folder: it has no plan.toml"))
        };
        let path = run_in(path).ok_or_else(no_run)?;
        let unfinished = || {
            Failure::usage(format!(
                "{} has neither {RECORD_FILE} nor verdict.json: the run goes on still, or was \
                 ended before its time; `ordeal check` judges the history that it left",
                printable::path(&path)
            ))
        };
        if !is_finished(&path) {
            return Err(unfinished());
        }
        let folder = RunFolder::existing(path.clone());
        let plan = Plan::stored(&path.join("plan.toml"))?;
        let (faults, steps) = FaultLine::split(lines::all(&path.join("faults.jsonl"))?);
        let verdict: Option<Verdict> = json(&path.join("verdict.json"))?;
        let record: Option<RunRecord> = json(&path.join(RECORD_FILE))?;
        let is_whole = record.is_some();
        let record = match (record, &verdict) {
            (Some(record), _) => record.known(&path)?,
            (None, Some(verdict)) => {
                legacy::record(&plan, &faults, verdict, &path).map_err(Failure::usage)?
            }
            (None, None) => return Err(unfinished()),
        };
        let evidence = Evidence {
            history: HistoryFile::of(&folder, record.events),
            steps,
            cluster: lines::all(&path.join("cluster.jsonl"))?,
            clocks: lines::all(&path.join("clocks.jsonl"))?,
            plan,
            record,
        };
        Ok(StoredRun {
            folder,
            evidence,
            verdict,
            is_whole,
        })
    }
}

/// The text of a file; none where there is no such file.
fn text(path: &Path) -> Result<Option<String>, Failure> {
    match fs::read_to_string(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some).map_err(|source| {
            Failure::usage(format!("cannot read {}: {source}", printable::path(path)))
        }),
    }
}

/// The whole file as one value, if it is there.
fn json<T: serde::de::DeserializeOwned>(path: &Path) -> Result<Option<T>, Failure> {
    let read = text(path)?.map(|text| serde_json::from_str(&text));
    read.transpose()
        .map_err(|error| Failure::in_file(path, error))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A violated run of an earlier version, with the record that this one would have left; without
    /// the verdict, as where that found no room.
    pub(crate) fn unjudged(run: &Path) {
        let left = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/runs/earlier");
        let record = Evidence::open(&left).unwrap().evidence.record;
        fs::create_dir_all(run).unwrap();
        for name in [
            "plan.toml",
            "history.jsonl",
            "faults.jsonl",
            "cluster.jsonl",
        ] {
            fs::copy(left.join(name), run.join(name)).unwrap();
        }
        fs::write(run.join(RECORD_FILE), record.to_json()).unwrap();
    }

    #[test]
    fn the_run_is_meant_that_has_ended_and_not_the_plan_that_it_was_begun_with() {
        let folder = tempfile::tempdir().unwrap();
        let case = folder.path().canonicalize().unwrap();
        let run = case.join("runs/latest");
        assert_eq!(run_in(&case), None);
        fs::create_dir_all(&run).unwrap();
        fs::write(case.join("plan.toml"), "").unwrap();
        assert_eq!(run_in(&case), Some(case.clone()));
        fs::write(run.join("plan.toml"), "").unwrap();
        assert_eq!(run_in(&case), Some(run.clone()), "it goes on");
        fs::write(run.join(RECORD_FILE), "").unwrap();
        assert_eq!(run_in(&case), Some(run.clone()));
        assert_eq!(run_in(&case.join("runs")), Some(run.clone()));
        // It may have been drawn again there.
        assert_eq!(plan_in(&case), run.join("plan.toml"));
        assert_eq!(plan_in(&case.join("plan.toml")), case.join("plan.toml"));
        // A run that has ended is meant itself, whatever is in it.
        fs::write(case.join("verdict.json"), "").unwrap();
        assert_eq!(run_in(&case), Some(case));
    }
}
