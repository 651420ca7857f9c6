//! Reads the output and the message journals of a run's nodes, by time.
//!
//! `log-times.jsonl` has the length of each log whenever it changed. A line arrived at the first
//! time at which the log included its end, so any interval can be read without reading the rest.
//!
//! Each recorded length is a *mark*. A *journal* lists the messages that a Maelstrom node sent and
//! received.

use super::confined;
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::network::NODES_MAX;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Seek as _, SeekFrom};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

/// The name of the file of [`LogMark`]s in a run directory.
pub(crate) const LOG_TIMES_FILE: &str = "log-times.jsonl";
/// The path of the file of [`MessageRecord`]s in the directory of a Maelstrom node.
pub(crate) const JOURNAL_FILE: &str = "trace/messages.jsonl";
/// The number of bytes that are read of one line.
const LINE_BYTES_MAX: u64 = 16 << 10;

/// One line of [`LOG_TIMES_FILE`].
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum LogMark {
    /// The log of `node` had this many bytes at `time`.
    Length { time: Time, node: Node, bytes: u64 },
    /// The machine's monotonic time at which the run's clock was zero.
    Origin { origin_ns: u64 },
}

/// A message that a Maelstrom node sent or received.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct MessageRecord {
    /// The machine's monotonic time in the file, and the run's time once it has been read.
    pub(crate) time: Time,
    pub(crate) sent: bool,
    pub(crate) src: String,
    pub(crate) dest: String,
    #[serde(rename = "type")]
    pub(crate) kind: String,
    /// The start of the message, which includes its id.
    pub(crate) text: String,
}

/// A line of a node's output.
pub(crate) struct LogLine {
    pub(crate) time: Time,
    pub(crate) node: Node,
    pub(crate) text: String,
}

/// The length of a log at one time.
#[derive(Clone, Copy, Debug)]
struct Mark {
    time: Time,
    bytes: u64,
}

/// The index of the logs of one run.
#[derive(Debug, Default)]
pub(crate) struct NodeLogs {
    run: PathBuf,
    /// The machine's monotonic time at which the run's clock was zero, if the run recorded it.
    origin_ns: Option<u64>,
    /// The times and lengths of each log. Both increase, and the last length is that of the file.
    marks: BTreeMap<Node, Vec<Mark>>,
}

impl NodeLogs {
    /// Reads the index of the run in the directory `run`. Unreadable files count as empty.
    pub(crate) fn open(run: &Path) -> Self {
        let mut logs = NodeLogs {
            run: run.to_owned(),
            ..NodeLogs::default()
        };

        let mut recorded: BTreeMap<Node, Vec<Mark>> = BTreeMap::new();
        for line in logs.records(LOG_TIMES_FILE) {
            match line {
                LogMark::Origin { origin_ns } => logs.origin_ns = Some(origin_ns),
                LogMark::Length { time, node, bytes } => {
                    add_mark(recorded.entry(node).or_default(), Mark { time, bytes });
                }
            }
        }

        for node in Node::first(NODES_MAX) {
            let Ok(length) = logs.log(node).and_then(|log| Ok(log.metadata()?.len())) else {
                continue;
            };
            let mut marks = recorded.remove(&node).unwrap_or_default();
            end_marks_at(&mut marks, length);
            logs.marks.insert(node, marks);
        }
        logs
    }

    /// Returns false if the run did not record the times of its lines, which are then all zero.
    pub(crate) fn has_times(&self) -> bool {
        self.origin_ns.is_some()
    }

    /// Returns the nodes that have a log.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = Node> {
        self.marks.keys().copied()
    }

    /// Returns the first time from `from` on at which output arrived.
    pub(crate) fn next_arrival(&self, from: Time) -> Option<Time> {
        let next = |marks: &Vec<Mark>| {
            let index = marks.partition_point(|mark| mark.time < from);
            Some(marks.get(index)?.time)
        };
        self.marks.values().filter_map(next).min()
    }

    /// Returns the number of bytes that `node` printed `during` an interval.
    pub(crate) fn bytes(&self, node: Node, during: &Range<Time>) -> u64 {
        let range = self.marks.get(&node).map(|marks| offsets(marks, during));
        range.map_or(0, |range| range.end - range.start)
    }

    /// Returns true if a node printed a line that matches the regular expression `pattern`,
    /// `during` an interval.
    pub(crate) fn has_line(&self, pattern: &str, during: &Range<Time>) -> bool {
        self.nodes()
            .any(|node| self.has_line_of(node, pattern, during))
    }

    /// Like [`NodeLogs::has_line`], for one `node`.
    pub(crate) fn has_line_of(&self, node: Node, pattern: &str, during: &Range<Time>) -> bool {
        let Ok(pattern) = regex_lite::Regex::new(pattern) else {
            return false;
        };
        let mut is_found = false;
        self.read(node, during, |line| {
            is_found = pattern.is_match(&line.text);
            !is_found
        });
        is_found
    }

    /// Passes the lines that `node` printed `during` an interval to `visit`, while it returns true.
    pub(crate) fn read(
        &self,
        node: Node,
        during: &Range<Time>,
        mut visit: impl FnMut(LogLine) -> bool,
    ) {
        let (Some(marks), Ok(log)) = (self.marks.get(&node), self.log(node)) else {
            return;
        };

        // After a read error, the log counts as ending there.
        let _ = read_lines(&log, offsets(marks, during), |end, text| {
            // The line arrived at the first mark that includes its end.
            let arrival = marks.partition_point(|mark| mark.bytes < end);
            match marks.get(arrival) {
                Some(&Mark { time, .. }) => visit(LogLine { time, node, text }),
                None => false,
            }
        });
    }

    /// Returns the lines of all nodes that arrived `during` an interval, in order of time.
    pub(crate) fn lines(&self, during: &Range<Time>) -> Vec<LogLine> {
        let mut lines = Vec::new();
        for node in self.nodes() {
            self.read(node, during, |line| {
                lines.push(line);
                true
            });
        }
        lines.sort_by_key(|line| line.time);
        lines
    }

    /// Returns the journals of all nodes, one after another.
    pub(crate) fn messages(&self) -> impl Iterator<Item = MessageRecord> {
        let journal = |node| self.records(&format!("nodes/{node}/{JOURNAL_FILE}"));
        let records = self.nodes().flat_map(journal);
        records.filter_map(|record: MessageRecord| {
            let time = Time(record.time.0.checked_sub(self.origin_ns?)?);
            Some(MessageRecord { time, ..record })
        })
    }

    fn log(&self, node: Node) -> io::Result<File> {
        File::open(confined::inside(&self.run, super::node_log(node))?)
    }

    /// Returns the well-formed lines of the JSON Lines file `name`.
    fn records<T: DeserializeOwned>(&self, name: &str) -> impl Iterator<Item = T> + use<T> {
        let path = confined::inside(&self.run, name).ok();
        let file = path.and_then(|path| File::open(path).ok());
        let lines = file.map(|file| BufReader::new(file).split(b'\n').map_while(Result::ok));
        let lines = lines.into_iter().flatten();
        lines.filter_map(|line| serde_json::from_slice(&line).ok())
    }
}

/// Appends `new` to `marks`, and removes those that it contradicts, because a node may truncate its
/// output.
fn add_mark(marks: &mut Vec<Mark>, new: Mark) {
    let is_contradicted = |old: &Mark| old.time > new.time || old.bytes >= new.bytes;
    while marks.last().is_some_and(is_contradicted) {
        marks.pop();
    }
    marks.push(new);
}

/// Makes `marks` end at the actual `length` of their file, which may differ from the recorded one.
fn end_marks_at(marks: &mut Vec<Mark>, length: u64) {
    let shorter = marks.partition_point(|mark| mark.bytes < length);
    // The file's end arrived at the first mark that includes it. If the file grew after the last
    // mark, that mark's time is the best estimate.
    let last = marks.get(shorter).or(marks.last());
    let time = last.map(|mark| mark.time).unwrap_or_default();
    marks.truncate(shorter);
    marks.push(Mark {
        time,
        bytes: length,
    });
}

/// Returns the positions of the bytes that arrived `during` an interval.
fn offsets(marks: &[Mark], during: &Range<Time>) -> Range<u64> {
    let length_before = |time| {
        let earlier = &marks[..marks.partition_point(|mark| mark.time < time)];
        earlier.last().map_or(0, |mark| mark.bytes)
    };
    length_before(during.start)..length_before(during.end.max(during.start))
}

/// Returns the offset at which the line that contains `offset` starts. Looks back by at most
/// [`LINE_BYTES_MAX`].
fn line_start(log: &File, offset: u64) -> io::Result<u64> {
    let lookback = offset.min(LINE_BYTES_MAX);
    let mut before = vec![0_u8; usize::try_from(lookback).unwrap_or_default()];
    log.read_exact_at(&mut before, offset - lookback)?;
    let earlier_bytes = before
        .iter()
        .rev()
        .take_while(|byte| **byte != b'\n')
        .count();
    Ok(offset - earlier_bytes as u64)
}

/// Passes each line of `log` that ends in the byte `range` to `visit`, until it returns false.
/// `visit` gets the offset after the line, and the line's text.
fn read_lines(
    mut log: &File,
    range: Range<u64>,
    mut visit: impl FnMut(u64, String) -> bool,
) -> io::Result<()> {
    if range.is_empty() {
        return Ok(());
    }

    // The first line may have begun before `range`.
    let first_line_start = line_start(log, range.start)?;
    let mut end = log.seek(SeekFrom::Start(first_line_start))?;

    let is_end_of_log = range.end >= log.metadata()?.len();
    let mut reader = BufReader::new(log.take(range.end - end));
    let mut line = Vec::new();
    while end < range.end {
        line.clear();
        let mut count = (&mut reader)
            .take(LINE_BYTES_MAX)
            .read_until(b'\n', &mut line)?;
        let mut is_complete = line.ends_with(b"\n");
        if !is_complete {
            // Either the line is too long, or `range` ends inside it. Skip its rest: it is complete
            // if that ends with a newline, or at the end of the log.
            count += reader.skip_until(b'\n')?;
            let mut last_byte = [0];
            log.read_exact_at(&mut last_byte, (end + count as u64).saturating_sub(1))?;
            is_complete = last_byte == *b"\n" || is_end_of_log;
        }
        end += count as u64;

        let mut text = String::from_utf8_lossy(line.trim_ascii_end()).into_owned();
        if count > line.len() {
            text += &format!("… ({} more bytes)", count - line.len());
        }
        if count == 0 || !is_complete || !visit(end, text) {
            break;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn each_line_arrives_once_with_its_end() {
        let run = tempfile::tempdir().unwrap();
        let long = "x".repeat(40_000);
        for (node, log) in [
            ("n1", format!("one\ntwo\n{long}\nlast")),
            ("n2", "a\r\n".into()),
        ] {
            fs::create_dir_all(run.path().join("nodes").join(node)).unwrap();
            fs::write(run.path().join(format!("nodes/{node}/log.txt")), log).unwrap();
        }
        let marks = [
            (1, 1, 99),
            (2, 1, 6),
            (3, 2, 3),
            (4, 1, 30_000),
            (5, 1, 40_011),
        ];
        let marks = marks.map(|(time, node, bytes)| {
            format!("{{\"time\":{time},\"node\":\"n{node}\",\"bytes\":{bytes}}}\n")
        });
        let index = format!("{{\"origin_ns\":0}}\n{}{{\"time\":", marks.concat());
        fs::write(run.path().join(LOG_TIMES_FILE), index).unwrap();
        let logs = NodeLogs::open(run.path());
        let read = |from, to| {
            let lines = logs.lines(&(Time(from)..Time(to))).into_iter();
            Vec::from_iter(
                lines.map(|line| format!("{} {} {:.4}", line.time.0, line.node, line.text)),
            )
        };
        let all = ["2 n1 one", "3 n2 a", "4 n1 two", "5 n1 xxxx", "5 n1 last"];
        assert_eq!(read(0, 9), all);
        assert_eq!(
            Vec::from_iter((0..9).flat_map(|time| read(time, time + 1))),
            all
        );
        assert_eq!(logs.bytes(Node(1), &(Time(2)..Time(4))), 6);
    }
}
