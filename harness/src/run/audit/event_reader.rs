//! Feeds the nodes' files of protocol events to the checker while they grow.
//!
//! A protocol event is a line in which a node reports one of its Raft steps, such as a vote or a
//! commit. Each node appends to its own file, and the checker tests the events of all nodes against
//! Raft's invariants. The events of a whole run are called its *trace*.

use super::giving_up::giving_up_line;
use crate::checks::invariants::summarize;
use crate::finding::facts::{TraceGap, TraceSummary, TraceViolation};
use crate::plan::Plan;
use crate::run::snapshot_signs::SnapshotSigns;
use crate::store::RunDirectory;
use crate::time::clock::RunClock;
use ordeal_checker::history::Time;
use ordeal_checker::internal::is_rule_for_one_member;
use ordeal_checker::protocol::{Checker, Gap, GapCause, Kind, Place, Report, Source, quote};
use ordeal_nemesis::Node;
use std::fs::File;
use std::io::{self, BufReader, Read as _, Seek as _};
use std::path::PathBuf;
use std::sync::Arc;

/// The number of bytes of a file that are read at once.
const CHUNK_BYTES: u64 = 1 << 20;

/// A moment at which new lines of a file had been read. It gives those lines a time in the run.
struct Arrival {
    /// The number of lines that had been read from the file by then, in total.
    line_count: u64,
    time: Time,
}

/// The event file of one node, and the progress of reading it.
struct NodeFile {
    node: Node,
    /// The open file. The node cannot redirect it by replacing the path.
    file: File,
    /// The path of the node's output.
    log: PathBuf,
    /// The handle by which the checker identifies this file.
    source: Source,
    /// The number of bytes that have been read.
    offset: u64,
    /// One entry for each read that found new bytes, oldest first.
    arrivals: Vec<Arrival>,
    /// Whether the trace is incomplete without events from this node. That holds if the target
    /// declares events for the node, unless it is a spare: an extra node that may never start.
    must_report: bool,
    /// The reason why the rest of the file is not checked.
    error: Option<String>,
}

impl NodeFile {
    /// Returns the next bytes of the file. The first failed read is stored in `self.error`, and no
    /// bytes are returned from then on.
    fn next_chunk(&mut self) -> Vec<u8> {
        if self.error.is_none() {
            match self.read() {
                Ok(bytes) => return bytes,
                Err(error) => self.error = Some(error),
            }
        }
        Vec::new()
    }

    /// Returns up to [`CHUNK_BYTES`] of the bytes that were written since the last call.
    fn read(&mut self) -> Result<Vec<u8>, String> {
        let node = self.node;
        let unreadable = |error: io::Error| format!("cannot read the events of {node}: {error}");

        let length = self.file.metadata().map_err(unreadable)?.len();
        let Some(unread) = length.checked_sub(self.offset) else {
            return Err(format!(
                "{node} has truncated its events; open the file that ORDEAL_EVENTS names for \
                 appending"
            ));
        };

        let mut bytes = Vec::new();
        let mut new_part = (&self.file).take(unread.min(CHUNK_BYTES));
        self.offset += new_part.read_to_end(&mut bytes).map_err(unreadable)? as u64;
        Ok(bytes)
    }

    /// Returns the time at which the line with the number `line` was read. A last line without a
    /// newline is counted only after the last read, so it gets the time of that read.
    fn time_of(&self, line: u64) -> Option<Time> {
        let index = self
            .arrivals
            .partition_point(|arrival| arrival.line_count < line);
        let arrival = self.arrivals.get(index).or(self.arrivals.last())?;
        Some(arrival.time)
    }
}

/// A reader of the events of all nodes.
pub(super) struct EventReader {
    checker: Checker,
    files: Vec<NodeFile>,
    clock: RunClock,
    snapshots: Arc<SnapshotSigns>,
}

impl EventReader {
    /// Opens the files of the nodes of `plan`.
    ///
    /// # Errors
    /// If a file cannot be opened.
    pub(super) fn open(
        plan: &Plan,
        directory: &RunDirectory,
        clock: RunClock,
        snapshots: Arc<SnapshotSigns>,
    ) -> io::Result<Self> {
        let mut checker = Checker::new();
        let reporting_nodes = plan.reporting_nodes();
        let initial_node_count = plan.cluster.topology().count();

        let mut files = Vec::new();
        for node in Node::first(plan.processes()) {
            let is_spare = node.0 > initial_node_count;
            files.push(NodeFile {
                node,
                file: File::open(directory.protocol_events(node))?,
                log: directory.node_log(node),
                source: checker.add_source(&node.to_string()),
                offset: 0,
                arrivals: Vec::new(),
                must_report: reporting_nodes.contains(&node) && !is_spare,
                error: None,
            });
        }
        Ok(EventReader {
            checker,
            files,
            clock,
            snapshots,
        })
    }

    /// Checks what the nodes have written since the last call, up to [`CHUNK_BYTES`] each. Returns
    /// true if there was anything.
    pub(super) fn read_more(&mut self) -> bool {
        let now = self.clock.now();
        let chunks = Vec::from_iter(self.files.iter_mut().map(NodeFile::next_chunk));

        for (file_index, line) in interleaved(&chunks) {
            let file = &mut self.files[file_index];
            self.snapshots.note_protocol_event(file.node, line);
            if let Err(error) = self.checker.push(file.source, line) {
                file.error.get_or_insert_with(|| error.to_string());
            }
        }

        let mut has_grown = false;
        for (file, chunk) in self.files.iter_mut().zip(&chunks) {
            if !chunk.is_empty() {
                file.arrivals.push(Arrival {
                    line_count: self.checker.lines(file.source),
                    time: now,
                });
                has_grown = true;
            }
        }
        has_grown
    }

    /// Returns the result so far.
    pub(super) fn report(&self) -> Report {
        self.checker.report()
    }

    /// Checks the rest after all nodes have exited. Returns `None` if no node has reported
    /// anything, and none had to.
    pub(super) fn finish(mut self) -> Option<(TraceSummary, Vec<TraceViolation>)> {
        self.read_to_end();
        let mut report = self.checker.report();
        self.quote_lines(&mut report);

        let unmarked_stop = self.account_for_unmarked_stops(&mut report);
        let gap = unmarked_stop.or_else(|| self.gap(&report));
        let files_with_events = self.files.iter().filter(|file| self.has_events(file));
        let node_count = files_with_events.count();
        if node_count == 0 && gap.is_none() && report.gaps.is_empty() {
            return None;
        }
        let time_of = |place: &Place| self.time_of(place);
        Some(summarize(report, node_count, gap, time_of))
    }

    /// Checks all remaining lines, and tells the checker that each file has ended.
    fn read_to_end(&mut self) {
        while self.read_more() {}
        for file in self.files.iter_mut().filter(|file| file.error.is_none()) {
            let ended = self.checker.end_whole(file.source);
            file.error = ended.err().map(|error| error.to_string());
        }
    }

    /// Reads the files again, to add the text of the events that each violation refers to.
    fn quote_lines(&mut self, report: &mut Report) {
        for NodeFile { node, file, .. } in &mut self.files {
            // Errors are ignored, because a violation is worth reporting even without that text.
            if file.rewind().is_ok() {
                let reader = BufReader::new(file);
                let _ = quote(&mut report.violations, &node.to_string(), reader);
            }
        }
    }

    /// Returns the gap of a node that has given up without a `stopped` event, as it must if it
    /// cannot write its file. The missing steps may explain any rule that the node seems to break
    /// after a restart, so this removes those violations from `report`.
    fn account_for_unmarked_stops(&self, report: &mut Report) -> Option<TraceGap> {
        let mut first = None;
        for file in &self.files {
            let node = file.node.to_string();
            let is_mark =
                |gap: &Gap| gap.source == node && matches!(gap.cause, GapCause::Stopped { .. });
            let has_reporter = file.must_report || self.has_events(file);
            if !has_reporter || report.gaps.iter().any(is_mark) {
                continue;
            }

            if let Some(line) = giving_up_line(&file.log) {
                report.violations.retain(|it| {
                    let may_follow_gap = it.step.source == node && it.incarnation > 1;
                    !(may_follow_gap && is_rule_for_one_member(it.invariant))
                });
                first.get_or_insert(TraceGap::GaveUp { node, line });
            }
        }
        first
    }

    /// Returns the time at which the event at `place`, a file and a line, was read.
    fn time_of(&self, place: &Place) -> Option<Time> {
        let mut files = self.files.iter();
        let file = files.find(|file| file.node.to_string() == place.source)?;
        file.time_of(place.line)
    }

    /// Returns true if some member of a Raft group has reported an event in `file`.
    fn has_events(&self, file: &NodeFile) -> bool {
        self.checker.has_members(file.source)
    }

    /// Returns the reason why the trace is incomplete, if it is: a file could not be read or
    /// parsed, or a node that must report has written no events.
    fn gap(&self, report: &Report) -> Option<TraceGap> {
        if let Some(error) = self.files.iter().find_map(|file| file.error.clone()) {
            return Some(TraceGap::Malformed { error });
        }

        // A node that has stopped reporting is silent for a known reason.
        if !report.gaps.is_empty() {
            return None;
        }

        // A target may report only the steps of leaders, so that a node that never led rightly has
        // no events. Such a trace has none of the kinds of event that every node produces.
        let kinds_of_every_node = [Kind::Start, Kind::Save, Kind::Log, Kind::Applied];
        let has_occurred = |kind| report.events.contains_key(kind);
        let expects_every_node = kinds_of_every_node.iter().any(has_occurred);
        if report.members > 0 && !expects_every_node {
            return None;
        }

        let mut silent = Vec::new();
        for file in &self.files {
            if file.must_report && !self.has_events(file) {
                silent.push(file.node.to_string());
            }
        }
        (!silent.is_empty()).then_some(TraceGap::Missing { silent })
    }
}

/// Merges the lines of all `chunks`, and returns each with the index of its chunk.
///
/// A violation shows the Raft logs of all nodes, as far as the checker has read their events. To
/// make those logs show about the same moment, the lines are sorted by their relative position in
/// their chunk, as if all chunks had been written evenly during the same period.
fn interleaved(chunks: &[Vec<u8>]) -> impl Iterator<Item = (usize, &[u8])> {
    let mut lines = Vec::new();
    for (number, chunk) in chunks.iter().enumerate() {
        let mut offset = 0;
        for line in chunk.split_inclusive(|byte| *byte == b'\n') {
            let progress = offset as f64 / chunk.len() as f64;
            lines.push((progress, number, line));
            offset += line.len();
        }
    }

    lines.sort_by(|one, other| one.0.total_cmp(&other.0));
    lines.into_iter().map(|(_, number, line)| (number, line))
}
