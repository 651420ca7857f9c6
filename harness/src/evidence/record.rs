//! `course.json`: how a run went, as far as no other file has it line by line.

use super::MachineLoad;
use crate::failure::Failure;
use ordeal_checker::finding::Finding;
use ordeal_checker::history::Time;
use ordeal_nemesis::injector::FaultRecord;
use ordeal_nemesis::process::Death;
use serde::{Deserialize, Serialize};
use std::path::Path;

/// The file's name.
pub(crate) const RECORD_FILE: &str = "course.json";

/// The format that this version writes.
const FORMAT: u32 = 1;

/// Where the commit under test is told: by hand, by GitHub Actions, by GitLab.
const COMMIT_VARIABLES: [&str; 3] = ["ORDEAL_COMMIT", "GITHUB_SHA", "CI_COMMIT_SHA"];

/// How a run went. Plain data: `course.json` is this and nothing else.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct RunRecord {
    /// Version of this format.
    pub(crate) format: u32,
    /// How many events `history.jsonl` has.
    pub(crate) events: u64,
    /// When the phases began.
    pub(crate) phases: Milestones,
    /// What became of each planned fault.
    pub(crate) faults: Vec<FaultRecord>,
    /// Nodes that ended without having been told to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) deaths: Vec<NodeDeath>,
    /// When each node served the probe of recovery, in their order.
    pub(crate) served: Vec<Option<Time>>,
    /// Why nobody was asked to, if so: what is still in force.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) not_asked: Option<String>,
    /// How each node stood when the probe of recovery was over.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) statuses: Vec<NodeStatus>,
    /// Why the main phase ended before its time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) interrupted: Option<String>,
    /// The signal that asked for an end, whenever it came.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) signal: Option<u8>,
    /// What the nodes' own records prove, where they can be held against them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) trace: Option<Finding>,
    /// Whether harness and nodes got to run.
    #[serde(rename = "burden")]
    pub(crate) machine_load: MachineLoad,
    /// Versions, kernel, and by which means faults were injected: name and value, as they are told.
    pub(crate) facts: Vec<(String, String)>,
    /// The commit under test, where the environment tells it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) commit: Option<String>,
    /// How the command was called.
    pub(crate) rerun: Rerun,
}

/// When the phases of a run began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Milestones {
    /// The first write was acknowledged.
    pub(crate) first_write: Time,
    /// Faults may come.
    pub(crate) main: Time,
    /// The last fault was healed, or had no effect any more.
    pub(crate) last_heal: Time,
    /// Clients were told to stop.
    pub(crate) stopped: Time,
    /// Clients have stopped, and everything is healed that can be.
    pub(crate) healed: Time,
    /// Whether every node serves again is known.
    pub(crate) recovered: Time,
}

/// A node that ended without having been told to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeDeath {
    /// When.
    pub(crate) time: Time,
    /// Who, and how.
    #[serde(flatten)]
    pub(crate) death: Death,
}

impl NodeDeath {
    /// What its log ends with: its panic, or else its last line.
    pub(crate) fn last_output(&self) -> String {
        match (&self.death.panic, self.death.last_words()) {
            (Some(panic), _) => format!("it panicked: {panic}"),
            (None, Some(line)) => format!("its last words: {line}"),
            (None, None) => "it said nothing".to_owned(),
        }
    }
}

/// What a node said of itself, to its observer and in its log. It explains, and decides nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeStatus {
    /// Which node.
    pub(crate) node: String,
    /// Its role; none where it did not answer.
    pub(crate) role: Option<String>,
    /// Its term, where it has one.
    pub(crate) term: Option<u64>,
    /// The highest index that it has applied, where it tells.
    pub(crate) applied: Option<u64>,
    /// The highest index that it holds, where it tells.
    pub(crate) last: Option<u64>,
    /// The last lines that it printed.
    #[serde(default)]
    pub(crate) log_tail: String,
}

/// What of a command line is to be said again for another run like it, besides the plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rerun {
    /// The program, as it was called.
    pub(crate) program: String,
    /// Flags that are no part of a plan.
    pub(crate) flags: Vec<String>,
}

impl RunRecord {
    /// How busy the machine was from the main phase to recovery: from 1 on, too busy.
    pub(crate) fn strain(&self) -> f64 {
        self.machine_load
            .strain(self.phases.main, self.phases.recovered)
    }

    /// Of this version and of the commit under test, with nothing else in it.
    pub(crate) fn begun() -> Self {
        let mut commits = COMMIT_VARIABLES
            .iter()
            .filter_map(|name| std::env::var(name).ok());
        RunRecord {
            format: FORMAT,
            commit: commits.find(|commit| !commit.is_empty()),
            ..RunRecord::default()
        }
    }

    /// The file's text.
    pub(crate) fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec_pretty(self).expect("a record is plain data")
    }

    /// Refuses what only a later version knows how to read.
    pub(super) fn known(self, run: &Path) -> Result<Self, Failure> {
        match self.format {
            FORMAT => Ok(self),
            other => {
                let why = format!("it has format {other}, but this ordeal reads format {FORMAT}");
                Err(Failure::in_file(&run.join(RECORD_FILE), why))
            }
        }
    }
}
