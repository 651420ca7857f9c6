//! Turns the output and the SDK assertion files of the nodes into events.

use super::EventStream;
use super::tail::{LINE_BYTES_MAX, Tail};
use crate::facts::{Assertion, AssertionType, NodeEventKind};
use crate::plan::Plan;
use crate::run::cluster_view::ClusterView;
use crate::run::setting::RunSetting;
use crate::target::system::{ASSERTIONS_DIR, Logs};
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::{EventTraps, Occurrence, Trigger};
use regex_lite::Regex;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::Duration;

/// The interval between reads of the files.
const READ_INTERVAL: Duration = Duration::from_millis(50);

/// The interval between reads if a fault of the plan waits for a line.
const TRIGGER_INTERVAL: Duration = Duration::from_millis(2);
/// The number of events that are published for one node and pattern.
const MATCHES_MAX: u32 = 10_000;
/// The number of characters of a log line that an event keeps.
const LINE_CHARS_MAX: usize = 500;
/// The first line of a report of AddressSanitizer and its relatives, or of Go's race detector.
const SANITIZER: &str =
    r"(ERROR|WARNING): \w+Sanitizer: |:\d+:\d+: runtime error: |^WARNING: DATA RACE";
/// A part of every match of [`SANITIZER`]. Searching for these is much faster.
const SANITIZER_PARTS: [&str; 3] = ["Sanitizer: ", "runtime error: ", "DATA RACE"];

/// A thread that reads the nodes' files until it is stopped.
pub(in crate::run) struct OutputMonitor {
    /// Dropping this sender stops the thread.
    stop: Sender<()>,
    thread: JoinHandle<()>,
}

impl OutputMonitor {
    /// Returns true if a run of `plan` has a use for the nodes' output.
    pub(in crate::run) fn is_needed(plan: &Plan) -> bool {
        plan.capabilities().has_node_events || has_log_trigger(plan)
    }

    /// Starts reading the files of the nodes of `plan`.
    pub(in crate::run) fn start(
        plan: &Plan,
        setting: &RunSetting,
        stream: EventStream,
        cluster: Arc<ClusterView>,
    ) -> io::Result<Self> {
        let patterns = plan.log_patterns().map(Patterns::of);
        let (directory, error) = (&setting.directory, setting.declaration_error.clone());
        let has_trigger = has_log_trigger(plan);
        let interval = if has_trigger {
            TRIGGER_INTERVAL
        } else {
            READ_INTERVAL
        };
        let nodes = Node::first(plan.processes());
        let readers = nodes.map(|node| NodeReader::new(node, directory.node_log(node)));
        let mut readers: Vec<NodeReader> = readers.collect();
        let (stop, stopped) = mpsc::channel();
        let read_all = move || loop {
            let is_last = stopped.recv_timeout(interval) != Err(RecvTimeoutError::Timeout);
            for reader in &mut readers {
                let traps = has_trigger.then_some(&cluster.traps);
                reader.read_log(patterns.as_ref(), (&stream, traps), is_last);
                reader
                    .read_assertions(&stream)
                    .unwrap_or_else(|message| error.raise(message));
            }
            if is_last {
                break;
            }
        };
        let thread = std::thread::Builder::new()
            .name("output".to_owned())
            .spawn(read_all)?;
        Ok(OutputMonitor { stop, thread })
    }

    /// Reads the rest of the files, and stops. Call this after all nodes have exited.
    pub(in crate::run) fn stop(self) {
        drop(self.stop);
        self.thread.join().expect("the monitor does not panic");
    }
}

fn has_log_trigger(plan: &Plan) -> bool {
    plan.faults().faults.iter().any(
        |one| matches!(&one.fault.trigger, Some(Trigger::Event(wanted, _)) if wanted.is_logged()),
    )
}

/// The compiled form of [`Logs`].
struct Patterns {
    sanitizer: Regex,
    fail: Vec<Regex>,
    ignore: Vec<Regex>,
    events: Vec<(String, Regex)>,
}

impl Patterns {
    fn of(logs: &Logs) -> Self {
        let compile = |pattern: &str| Regex::new(pattern).expect("the patterns were validated");
        let all = |patterns: &[String]| patterns.iter().map(|it| compile(it)).collect();
        let events = logs.events.iter();
        Patterns {
            sanitizer: compile(SANITIZER),
            fail: all(&logs.fail),
            ignore: all(&logs.ignore),
            events: events
                .map(|(name, it)| (name.clone(), compile(it)))
                .collect(),
        }
    }

    /// Returns the events for `line`, each with the number of its pattern.
    fn matches(&self, line: &str) -> Vec<(usize, NodeEventKind)> {
        let any = |patterns: &[Regex]| patterns.iter().any(|pattern| pattern.is_match(line));
        let kept = || line.trim().chars().take(LINE_CHARS_MAX).collect();
        let is_sanitizer =
            SANITIZER_PARTS.iter().any(|part| line.contains(part)) && self.sanitizer.is_match(line);
        let mut found = Vec::new();
        if (is_sanitizer || any(&self.fail)) && !any(&self.ignore) {
            found.push((
                is_sanitizer.into(),
                NodeEventKind::LogFailure {
                    line: kept(),
                    is_sanitizer,
                },
            ));
        }
        for (number, (name, pattern)) in (2..).zip(&self.events) {
            if pattern.is_match(line) {
                found.push((
                    number,
                    NodeEventKind::LogEvent {
                        name: name.clone(),
                        line: kept(),
                    },
                ));
            }
        }
        found
    }
}

/// What tells the records of one file apart: the property, and `hit` and `condition`.
type RecordKey = (AssertionType, String, bool, bool);

/// The state of reading one node's files.
struct NodeReader {
    node: Node,
    log_path: PathBuf,
    log: Tail,
    /// The number of matches of each pattern.
    matches: BTreeMap<usize, u32>,
    assertions: BTreeMap<PathBuf, (Tail, BTreeSet<RecordKey>)>,
    /// The properties that were declared. Every start of a process repeats them.
    declared: BTreeSet<RecordKey>,
}

/// One line of an SDK's output. Lines of other kinds are ignored.
#[derive(Deserialize)]
#[serde(expecting = "a JSON object")]
struct SdkRecord {
    antithesis_assert: Option<Assertion>,
    #[serde(default)]
    antithesis_setup: serde_json::Value,
}

impl NodeReader {
    fn new(node: Node, log_path: PathBuf) -> Self {
        NodeReader {
            node,
            log_path,
            log: Tail::default(),
            matches: BTreeMap::new(),
            assertions: BTreeMap::new(),
            declared: BTreeSet::new(),
        }
    }

    fn read_log(
        &mut self,
        patterns: Option<&Patterns>,
        (stream, traps): (&EventStream, Option<&EventTraps>),
        is_last: bool,
    ) {
        let mut visit = |line: &str| {
            if let Some(traps) = traps {
                traps.publish(self.node, &Occurrence::Log(line.to_owned()));
            }
            for (pattern, event) in patterns.map_or(Vec::new(), |it| it.matches(line)) {
                if let (Some(traps), NodeEventKind::LogEvent { name, .. }) = (traps, &event) {
                    traps.publish(self.node, &Occurrence::Event(name.clone()));
                }
                let count = self.matches.entry(pattern).or_default();
                if *count < MATCHES_MAX {
                    *count += 1;
                    stream.publish(self.node, event);
                }
            }
        };
        // After a failed read, the next one continues at the same position.
        let _ = self.log.read(&self.log_path, &mut visit);
        if is_last {
            visit(&self.log.rest());
        }
    }

    /// Publishes the new records of all assertion files.
    ///
    /// # Errors
    /// If a record is malformed.
    fn read_assertions(&mut self, stream: &EventStream) -> Result<(), String> {
        let entries = self.log_path.with_file_name(ASSERTIONS_DIR).read_dir();
        let paths = entries
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path());
        let mut result = Ok(());
        for path in paths.filter(|path| path.extension().is_some_and(|it| it == "jsonl")) {
            let (tail, seen) = self.assertions.entry(path.clone()).or_default();
            let _ = tail.read(&path, |line| match parse(line) {
                Ok(None) => {}
                Ok(Some(NodeEventKind::Assertion(one))) => {
                    let seen = if one.hit {
                        &mut *seen
                    } else {
                        &mut self.declared
                    };
                    if seen.insert((one.assert_type, one.message.clone(), one.hit, one.condition)) {
                        stream.publish(self.node, NodeEventKind::Assertion(one));
                    }
                }
                Ok(Some(event)) => stream.publish(self.node, event),
                Err(_) if result.is_err() => {}
                Err(problem) => {
                    result = Err(format!(
                        "malformed assertion in {}: {problem}; the line is {:?}. Each process \
                         must write complete Antithesis SDK records to a file of its own",
                        path.display(),
                        String::from_iter(line.chars().take(LINE_CHARS_MAX)),
                    ));
                }
            });
        }
        result
    }
}

fn parse(line: &str) -> Result<Option<NodeEventKind>, String> {
    // A file that was truncated under a writer has a hole before that writer's next record.
    match line.trim_start_matches('\0').trim() {
        "" => Ok(None),
        _ if line.len() as u64 >= LINE_BYTES_MAX => Err("the record exceeds 1 MiB".to_owned()),
        record => match serde_json::from_str::<SdkRecord>(record) {
            Ok(record) if record.antithesis_setup["status"] == "complete" => {
                Ok(Some(NodeEventKind::SetupComplete))
            }
            Ok(record) => Ok(record.antithesis_assert.map(NodeEventKind::Assertion)),
            Err(error) => Err(error.to_string()),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sanitizer_reports_fail_unless_they_are_ignored() {
        let patterns = Patterns::of(&Logs {
            ignore: vec!["LeakSanitizer".to_owned()],
            ..Logs::default()
        });
        for (line, fails) in [
            ("==7==ERROR: AddressSanitizer: heap-use-after-free", true),
            ("WARNING: ThreadSanitizer: data race (pid=7)", true),
            ("kv.c:3:5: runtime error: signed integer overflow", true),
            ("==7==ERROR: LeakSanitizer: detected memory leaks", false),
            ("panic: runtime error: index out of range", false),
        ] {
            assert_eq!(patterns.matches(line).len(), usize::from(fails), "{line}");
        }
    }
}
