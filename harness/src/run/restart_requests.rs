//! Recognizes the exits with which a node requests a restart from its service manager.
//!
//! Some systems exit on purpose, and expect a supervisor such as systemd to start them again. A
//! target lists the log lines that announce such an exit under `logs.restart` in its `target.toml`.

use super::line_pattern::LinePattern;
use crate::plan::Plan;
use crate::store::RunDirectory;
use ordeal_nemesis::Node;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek, SeekFrom};

/// The patterns of `logs.restart`, and the output to which they apply.
#[derive(Debug)]
pub(super) struct RestartRequests {
    patterns: Vec<LinePattern>,
    directory: RunDirectory,
    /// The offset in each node's log at which the output of its latest process begins.
    offsets: Mutex<BTreeMap<Node, u64>>,
}

impl RestartRequests {
    /// Returns `None` if the target has no such patterns.
    pub(super) fn of(plan: &Plan, directory: &RunDirectory) -> Option<Self> {
        let patterns = &plan.cluster.log_patterns()?.restart;
        (!patterns.is_empty()).then(|| RestartRequests {
            patterns: Vec::from_iter(patterns.iter().map(|pattern| LinePattern::new(pattern))),
            directory: directory.clone(),
            offsets: Mutex::default(),
        })
    }

    /// Disregards the output of `node` so far, because a new process is about to start.
    pub(super) fn reset(&self, node: Node) {
        let log = self.directory.node_log(node).metadata();
        let length = log.map_or(0, |log| log.len());
        self.offsets.lock().insert(node, length);
    }

    /// Returns true if the latest process of `node` has printed a matching line. With an unreadable
    /// log, it has not.
    pub(super) fn is_made_by(&self, node: Node) -> bool {
        self.has_match(node).unwrap_or(false)
    }

    fn has_match(&self, node: Node) -> io::Result<bool> {
        let offset = self.offsets.lock().get(&node).copied().unwrap_or(0);
        let mut log = File::open(self.directory.node_log(node))?;
        log.seek(SeekFrom::Start(offset))?;
        for line in BufReader::new(log).split(b'\n') {
            let line = line?;
            let line = String::from_utf8_lossy(&line);
            if self.patterns.iter().any(|pattern| pattern.is_match(&line)) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
