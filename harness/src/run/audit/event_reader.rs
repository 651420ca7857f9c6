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

/// The number of bytes that are read at once.
const CHUNK_BYTES: usize = 64 << 10;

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
    /// Passes what was written since the last call to `checker`.
    fn read(&mut self, checker: &mut Checker, buffer: &mut [u8]) -> Result<(), String> {
        let node = self.node;
        let unreadable = |error: io::Error| format!("cannot read the events of {node}: {error}");

        let length = self.file.metadata().map_err(unreadable)?.len();
        if length < self.offset {
            return Err(format!(
                "{node} has truncated its events; open the file that ORDEAL_EVENTS names for \
                 appending"
            ));
        }

        while self.offset < length
            && let count @ 1.. = self.file.read(buffer).map_err(unreadable)?
        {
            self.offset += count as u64;
            let pushed = checker.push(self.source, &buffer[..count]);
            pushed.map_err(|error| error.to_string())?;
        }
        Ok(())
    }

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
    buffer: Vec<u8>,
}

impl EventReader {
    /// Opens the files of the nodes of `plan`.
    ///
    /// # Errors
    /// If a file cannot be opened.
    pub(super) fn open(plan: &Plan, directory: &RunDirectory, clock: RunClock) -> io::Result<Self> {
        let mut checker = Checker::new();
        let declared = plan.reporting_nodes();
        let members = plan.topology().count();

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
            buffer: vec![0; CHUNK_BYTES],
        })
    }

    /// Checks what the nodes have written since the last call. Returns true if there was anything.
    pub(super) fn read_on(&mut self) -> bool {
        let mut has_grown = false;
        for file in self.files.iter_mut().filter(|file| file.error.is_none()) {
            let (offset, now) = (file.offset, self.clock.now());
            file.error = file.read(&mut self.checker, &mut self.buffer).err();

            if file.offset > offset {
                has_grown = true;
                file.arrivals.push((self.checker.lines(file.source), now));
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
        self.read_on();
        for file in self.files.iter_mut().filter(|file| file.error.is_none()) {
            let ended = self.checker.end(file.source);
            file.error = ended.err().map(|error| error.to_string());
        }

        let mut report = self.checker.report();
        for NodeFile { node, file, .. } in &mut self.files {
            // A violation stands without its quotes.
            let _ = file.rewind().and_then(|()| {
                quote(
                    &mut report.violations,
                    &node.to_string(),
                    BufReader::new(file),
                )
            });
        }

        let gap = self.gap(&report);
        let nodes = self.files.iter().filter(|file| file.offset > 0).count();
        let time_of = |place: &Place| {
            let mut files = self.files.iter();
            let file = files.find(|file| file.node.to_string() == place.source)?;
            file.time_of(place.line)
        };
        (nodes > 0 || gap.is_some()).then(|| summarize(report, nodes, gap, time_of))
    }

    fn gap(&self, report: &Report) -> Option<TraceGap> {
        if let Some(error) = self.files.iter().find_map(|file| file.error.clone()) {
            return Some(TraceGap::Malformed { error });
        }

        // If only leaders report, a node that never led has nothing to say.
        let of_leaders = [Kind::Leader, Kind::GotVote, Kind::GotAck, Kind::Commit];
        let mut kinds = report.events.keys();
        if !report.events.is_empty() && kinds.all(|kind| of_leaders.contains(kind)) {
            return None;
        }

        let is_silent =
            |file: &&NodeFile| file.must_report && (report.events.is_empty() || file.offset == 0);
        let silent = self.files.iter().filter(is_silent);
        let silent = Vec::from_iter(silent.map(|file| file.node.to_string()));
        (!silent.is_empty()).then_some(TraceGap::Missing { silent })
    }
}
