//! Feeds the nodes' files of protocol events to the checker while they grow.

use crate::checks::invariants::summarize;
use crate::finding::facts::{TraceGap, TraceSummary, TraceViolation};
use crate::plan::Plan;
use crate::store::RunDirectory;
use crate::time::clock::RunClock;
use ordeal_checker::history::Time;
use ordeal_checker::protocol::{Checker, Kind, Place, Report, Source, quote};
use ordeal_nemesis::Node;
use std::fs::File;
use std::io::{self, BufReader, Read as _, Seek as _};

/// The number of bytes of a file that are read at once.
const CHUNK_BYTES: u64 = 1 << 20;

/// The file of one node.
struct NodeFile {
    node: Node,
    /// The open file. The node cannot redirect it by replacing the path.
    file: File,
    source: Source,
    offset: u64,
    /// The number of lines that had been read at each time at which the file had grown.
    arrivals: Vec<(u64, Time)>,
    /// Whether the target declares that the node reports. A spare need not, since it may not start.
    must_report: bool,
    /// The reason why the rest of the file is not checked.
    error: Option<String>,
}

impl NodeFile {
    /// Returns the next bytes of the file, or none if it has an error, which is then kept.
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

    /// Returns the time at which the line with the number `line` was read.
    fn time_of(&self, line: u64) -> Option<Time> {
        let earlier = self.arrivals.partition_point(|(lines, _)| *lines < line);
        let (_, time) = self.arrivals.get(earlier).or(self.arrivals.last())?;
        Some(*time)
    }
}

/// A reader of the events of all nodes.
pub(super) struct EventReader {
    checker: Checker,
    files: Vec<NodeFile>,
    clock: RunClock,
}

impl EventReader {
    /// Opens the files of the nodes of `plan`.
    ///
    /// # Errors
    /// If a file cannot be opened.
    pub(super) fn open(plan: &Plan, directory: &RunDirectory, clock: RunClock) -> io::Result<Self> {
        let mut checker = Checker::new();
        let declared = plan.reporting_nodes();
        let members = plan.cluster.topology().count();

        let open = |node: Node| {
            Ok(NodeFile {
                node,
                file: File::open(directory.protocol_events(node))?,
                source: checker.add_source(&node.to_string()),
                offset: 0,
                arrivals: Vec::new(),
                must_report: declared.contains(&node) && node.0 <= members,
                error: None,
            })
        };
        let files = Node::first(plan.processes()).map(open);
        Ok(EventReader {
            files: files.collect::<io::Result<_>>()?,
            checker,
            clock,
        })
    }

    /// Checks what the nodes have written since the last call, up to [`CHUNK_BYTES`] each. Returns
    /// true if there was anything.
    pub(super) fn read_more(&mut self) -> bool {
        let now = self.clock.now();
        let chunks = Vec::from_iter(self.files.iter_mut().map(NodeFile::next_chunk));

        for (number, line) in interleaved(&chunks) {
            let file = &mut self.files[number];
            if let Err(error) = self.checker.push(file.source, line) {
                file.error.get_or_insert_with(|| error.to_string());
            }
        }

        let mut has_grown = false;
        for (file, chunk) in self.files.iter_mut().zip(&chunks) {
            if !chunk.is_empty() {
                file.arrivals.push((self.checker.lines(file.source), now));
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
        while self.read_more() {}
        for file in self.files.iter_mut().filter(|file| file.error.is_none()) {
            let ended = self.checker.end(file.source);
            file.error = ended.err().map(|error| error.to_string());
        }

        let mut report = self.checker.report();
        for NodeFile { node, file, .. } in &mut self.files {
            // A violation is still reported if its lines cannot be quoted.
            let _ = file.rewind().and_then(|()| {
                quote(
                    &mut report.violations,
                    &node.to_string(),
                    BufReader::new(file),
                )
            });
        }

        let gap = self.gap(&report);
        let nodes = self
            .files
            .iter()
            .filter(|file| self.checker.has_members(file.source))
            .count();
        let time_of = |place: &Place| {
            let mut files = self.files.iter();
            let file = files.find(|file| file.node.to_string() == place.source)?;
            file.time_of(place.line)
        };
        (nodes > 0 || gap.is_some()).then(|| summarize(report, nodes, gap, time_of))
    }

    /// Returns the reason why the events are incomplete, if they are.
    fn gap(&self, report: &Report) -> Option<TraceGap> {
        if let Some(error) = self.files.iter().find_map(|file| file.error.clone()) {
            return Some(TraceGap::Malformed { error });
        }

        // If only leaders report, a node that never led has no events.
        let of_every_node = [Kind::Start, Kind::Save, Kind::Log, Kind::Applied];
        let is_from_all = |kind| report.events.contains_key(kind);
        if report.members > 0 && !of_every_node.iter().any(is_from_all) {
            return None;
        }

        let is_silent =
            |file: &&NodeFile| file.must_report && !self.checker.has_members(file.source);
        let silent = self.files.iter().filter(is_silent);
        let silent = Vec::from_iter(silent.map(|file| file.node.to_string()));
        (!silent.is_empty()).then_some(TraceGap::Missing { silent })
    }
}

/// Returns the lines of all `chunks` with the number of their chunk, as if each chunk had been
/// written evenly in the same period. The logs of a violation then show about one moment.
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
