//! The undo log, which lists the faults of a run that may still be active.
//!
//! If a run against an external cluster is killed, `ordeal heal` heals these faults. The log may
//! be untrusted, so it holds no commands or host names. Those come from the plan.

use crate::store::confined;
use crate::target::parts::{ExternalAction, ExternalStep, Task};
use ordeal_nemesis::internal::CustomStep;
use ordeal_nemesis::{FaultClass, Node};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;

const FILE: &str = "undo.jsonl";

/// The part of a fault that acts on one node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum NodeFault {
    Kill,
    Pause,
    /// The node drops the packets of these nodes.
    Partition(Vec<Node>),
    /// The custom fault with this name.
    Custom(String),
}

/// One fault on one node, with everything that its commands need.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Undo {
    /// A name that no other fault of any run has.
    pub(super) name: String,
    pub(super) node: Node,
    pub(super) fault: NodeFault,
}

impl Undo {
    /// Returns the task that performs `action` on this fault. For a custom fault, it is always the
    /// heal, because its other steps do not go through this type.
    pub(super) fn task(&self, action: ExternalAction) -> Task {
        let (class, sources) = match &self.fault {
            NodeFault::Kill => (FaultClass::Kill, Vec::new()),
            NodeFault::Pause => (FaultClass::Pause, Vec::new()),
            NodeFault::Partition(sources) => (FaultClass::Partition, sources.clone()),
            NodeFault::Custom(name) => return Task::Custom(name.clone(), CustomStep::Heal),
        };
        Task::External(ExternalStep {
            class,
            action,
            name: self.name.clone(),
            sources,
        })
    }

    /// Returns true if a run with `node_count` nodes can have written this entry.
    fn is_valid(&self, node_count: u16) -> bool {
        let sources = match &self.fault {
            NodeFault::Partition(sources) => sources.as_slice(),
            _ => &[],
        };
        let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '_';
        let mut nodes = sources.iter().chain([&self.node]);
        self.name.starts_with("ordeal_")
            && self.name.chars().all(is_plain)
            && nodes.all(|node| (1..=node_count).contains(&node.0))
    }
}

impl fmt::Display for Undo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fault = match &self.fault {
            NodeFault::Kill => "kill",
            NodeFault::Pause => "pause",
            NodeFault::Partition(_) => "partition",
            NodeFault::Custom(name) => name,
        };
        write!(f, "the {fault} of {}", self.node)
    }
}

/// A line of the log.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Line {
    /// This fault is about to be injected.
    Undo(Undo),
    /// The fault with this name has been healed.
    Done(String),
}

/// What an undo log does not show as healed.
pub(crate) struct Pending {
    /// The faults, latest first.
    pub(crate) faults: Vec<Undo>,
    /// The numbers of the lines that the run cannot have written.
    pub(crate) invalid_lines: Vec<u32>,
}

impl Pending {
    pub(crate) fn is_empty(&self) -> bool {
        self.faults.is_empty() && self.invalid_lines.is_empty()
    }
}

/// A run's undo log, open for appending.
pub(crate) struct UndoLog(File);

impl UndoLog {
    /// Opens or creates the log in the run directory `run`.
    pub(crate) fn open(run: &Path) -> io::Result<Self> {
        let path = confined::inside(run, FILE)?;
        let file = File::options().append(true).create(true).open(path)?;
        // Sync the directory, so that the log's name survives a crash of the machine.
        File::open(run)?.sync_all()?;
        Ok(UndoLog(file))
    }

    /// Reads the log in `run`, a run with `node_count` nodes.
    pub(crate) fn read(run: &Path, node_count: u16) -> io::Result<Pending> {
        let bytes = match confined::read(&run.join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            bytes => bytes?,
        };
        let mut faults = Vec::new();
        let mut invalid_lines = Vec::new();
        for (number, line) in (1..).zip(bytes.split(|byte| *byte == b'\n')) {
            // A crash of the machine can leave zeros in place of lines that were not synced.
            let line = line.split(|byte| *byte == 0).next().unwrap_or_default();
            match serde_json::from_slice(line) {
                Ok(Line::Undo(undo)) if undo.is_valid(node_count) => faults.insert(0, undo),
                Ok(Line::Done(name)) => faults.retain(|undo| undo.name != name),
                // If the write of an entry did not finish, its fault was never injected.
                Err(error) if error.is_eof() => {}
                _ => invalid_lines.push(number),
            }
        }
        Ok(Pending {
            faults,
            invalid_lines,
        })
    }

    /// Returns true if the run in `run` may have left a fault that only its log can heal.
    pub(crate) fn is_needed(run: &Path) -> bool {
        UndoLog::read(run, u16::MAX).is_ok_and(|pending| !pending.is_empty())
    }

    /// Durably records that `undo` is needed from now on.
    pub(super) fn add(&self, undo: &Undo) -> io::Result<()> {
        self.append(&Line::Undo(undo.clone()))?;
        self.0.sync_data()
    }

    /// Records that `undo` is no longer needed.
    pub(crate) fn remove(&self, undo: &Undo) -> io::Result<()> {
        self.append(&Line::Done(undo.name.clone()))
    }

    /// Ends a line that a killed run may have left incomplete.
    pub(crate) fn end_line(&self) -> io::Result<()> {
        (&self.0).write_all(b"\n")
    }

    fn append(&self, line: &Line) -> io::Result<()> {
        (&self.0).write_all((serde_json::to_string(line)? + "\n").as_bytes())
    }
}
