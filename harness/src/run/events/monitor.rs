//! Turns the nodes' logs and their Antithesis SDK assertions into events.
//!
//! One thread reads the files periodically, and matches each log line against the target's
//! patterns. A fault can also be *triggered* by a line, so the lines go to [`EventTraps`], which
//! has the faults that wait for one.

use super::EventStream;
use super::assertions::AssertionReader;
use super::failures::HeldFailures;
use super::tail::Tail;
use crate::finding::facts::NodeEventKind;
use crate::plan::Plan;
use crate::run::cluster_view::ClusterView;
use crate::run::error::RunError;
use crate::run::line_pattern::LinePattern;
use crate::run::live::Live;
use crate::run::setting::RunSetting;
use crate::target::system::{ASSERTIONS_DIR, Logs};
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::{EventTraps, Occurrence, Trigger};
use std::collections::BTreeMap;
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

/// A thread that reads the nodes' files. Dropping this reads the rest, so do that after all nodes
/// have exited.
pub(in crate::run) struct OutputMonitor {
    /// The thread, and a sender whose drop stops it.
    running: Option<(Sender<()>, JoinHandle<()>)>,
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
        cluster: &Arc<ClusterView>,
        live: &Arc<Live>,
    ) -> Result<Self, RunError> {
        let patterns = plan.cluster.log_patterns().map(Patterns::of);
        let cluster = cluster.clone();
        let error = setting.declaration_error.clone();
        let has_trigger = has_log_trigger(plan);
        let interval = if has_trigger {
            TRIGGER_INTERVAL
        } else {
            READ_INTERVAL
        };

        let nodes = Node::first(plan.processes());
        let mut readers = Vec::from_iter(nodes.map(|node| {
            let log_path = setting.directory.node_log(node);
            NodeReader {
                node,
                assertions: AssertionReader::new(log_path.with_file_name(ASSERTIONS_DIR)),
                log_path,
                log: Tail::default(),
                echo: plan.clients.shows_node_output().then(|| live.clone()),
                matches: BTreeMap::new(),
                failures: HeldFailures::default(),
            }
        }));
        if plan.capabilities().has_node_events && setting.site.has_private_namespaces() {
            mount_sdk_outputs(&mut readers, live);
        }

        let (stop, stopped) = mpsc::channel();
        let read_all = move || loop {
            let is_last = stopped.recv_timeout(interval) != Err(RecvTimeoutError::Timeout);
            for reader in &mut readers {
                let traps = has_trigger.then_some(&cluster.traps);
                reader.read_log(patterns.as_ref(), &stream, traps, is_last);
                for record in reader.assertions.read(is_last) {
                    match record {
                        Ok(event) => stream.publish(reader.node, event),
                        Err(message) => error.raise(format!("{}: {message}", reader.node)),
                    }
                }
            }
            if is_last {
                break;
            }
        };

        let name = "output".to_owned();
        let thread = std::thread::Builder::new()
            .name(name.clone())
            .spawn(read_all);
        let thread = thread.map_err(|source| RunError::Thread { name, source })?;
        Ok(OutputMonitor {
            running: Some((stop, thread)),
        })
    }
}

impl Drop for OutputMonitor {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            thread.join().expect("the monitor does not panic");
        }
    }
}

/// Mounts the file for each node's SDK assertions. Warns and gives up at the first error.
fn mount_sdk_outputs(readers: &mut [NodeReader], live: &Live) {
    for reader in readers {
        if let Err(error) = reader.assertions.mount_output() {
            let risk = "programs of one command can overwrite each other's SDK assertions";
            let warning = format!("{risk}, because mounting failed: {error}");
            live.log("warning", warning);
            return;
        }
    }
}

/// Returns true if a fault of `plan` waits for a line in a node's log.
fn has_log_trigger(plan: &Plan) -> bool {
    plan.possible_faults().faults.iter().any(|scheduled| {
        let trigger = &scheduled.fault.trigger;
        matches!(trigger, Some(Trigger::Event(wanted, _)) if wanted.is_logged())
    })
}

/// The pattern that a line matched. Each has its own limit of [`MATCHES_MAX`] events.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum PatternId {
    Failure {
        is_sanitizer: bool,
    },
    /// An index into [`Patterns::events`].
    Event(usize),
}

/// The compiled form of [`Logs`].
struct Patterns {
    sanitizer: LinePattern,
    fail: Vec<LinePattern>,
    ignore: Vec<LinePattern>,
    events: Vec<(String, LinePattern)>,
}

impl Patterns {
    fn of(logs: &Logs) -> Self {
        let compile = LinePattern::new;
        let all = |patterns: &[String]| patterns.iter().map(|pattern| compile(pattern)).collect();
        let events = logs.events.iter();
        Patterns {
            sanitizer: compile(SANITIZER),
            fail: all(&logs.fail),
            ignore: all(&logs.ignore),
            events: events
                .map(|(name, pattern)| (name.clone(), compile(pattern)))
                .collect(),
        }
    }

    /// Returns the events for `line`, each with its pattern.
    fn matches(&self, line: &str) -> Vec<(PatternId, NodeEventKind)> {
        let any = |patterns: &[LinePattern]| patterns.iter().any(|pattern| pattern.is_match(line));
        let excerpt = || line.trim().chars().take(LINE_CHARS_MAX).collect();
        let is_sanitizer =
            SANITIZER_PARTS.iter().any(|part| line.contains(part)) && self.sanitizer.is_match(line);

        let mut found = Vec::new();
        if (is_sanitizer || any(&self.fail)) && !any(&self.ignore) {
            found.push((
                PatternId::Failure { is_sanitizer },
                NodeEventKind::LogFailure {
                    line: excerpt(),
                    is_sanitizer,
                    report: None,
                },
            ));
        }
        for (index, (name, pattern)) in self.events.iter().enumerate() {
            if pattern.is_match(line) {
                found.push((
                    PatternId::Event(index),
                    NodeEventKind::LogEvent {
                        name: name.clone(),
                        line: excerpt(),
                    },
                ));
            }
        }
        found
    }
}

/// The state of reading one node's files.
struct NodeReader {
    node: Node,
    log_path: PathBuf,
    log: Tail,
    /// The live log, if it shows the node's output.
    echo: Option<Arc<Live>>,
    /// The number of matches of each pattern.
    matches: BTreeMap<PatternId, u32>,
    failures: HeldFailures,
    assertions: AssertionReader,
}

impl NodeReader {
    /// Publishes the events of the new lines in the log. If this call `is_last`, also publishes an
    /// unfinished line and all held failures.
    fn read_log(
        &mut self,
        patterns: Option<&Patterns>,
        stream: &EventStream,
        traps: Option<&EventTraps>,
        is_last: bool,
    ) {
        // Whether this call has already kept a failure.
        let mut has_failed = false;
        let mut visit = |line: &str| {
            if let Some(live) = &self.echo {
                live.print_output(self.node, line);
            }
            if let Some(traps) = traps {
                traps.publish(self.node, &Occurrence::Log(line.to_owned()));
            }
            let Some(patterns) = patterns else { return };

            if let Some(failure) = self.failures.push_line(line) {
                stream.publish_earlier(&failure);
            }
            for (pattern, event) in patterns.matches(line) {
                if let (Some(traps), NodeEventKind::LogEvent { name, .. }) = (traps, &event) {
                    traps.publish(self.node, &Occurrence::Event(name.clone()));
                }

                let count = self.matches.entry(pattern).or_default();
                // Beyond the limit, each call still keeps its first failure. A fault may excuse all
                // the earlier ones, and a later one that counts must not be lost.
                let is_first_failure = event.is_violation() && !has_failed;
                if *count < MATCHES_MAX || is_first_failure {
                    has_failed |= event.is_violation();
                    *count = count.saturating_add(1);

                    // A failure is held back until the lines after it, such as a stack trace,
                    // arrive.
                    if event.is_violation() {
                        self.failures.hold(stream.stamp(self.node, event));
                    } else {
                        stream.publish(self.node, event);
                    }
                }
            }
        };

        // After a failed read, the next one continues at the same position.
        let _ = self.log.read(&self.log_path, &mut visit);
        if is_last && !self.log.lines.is_empty() {
            visit(&self.log.lines.take());
        }

        while let Some(failure) = self.failures.release_due(stream.clock.now()) {
            stream.publish_earlier(&failure);
        }
        while is_last && let Some(failure) = self.failures.release() {
            stream.publish_earlier(&failure);
        }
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
