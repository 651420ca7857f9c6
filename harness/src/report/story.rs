//! Lists a run's events on one clock: faults, elections, operations and the output of the nodes.
//!
//! The *sequence* of an anomaly is a short selection of these events that shows how it came about.

use super::RunView;
use super::fault_view::FaultView;
use super::figure::{at, listed};
use super::operation::{end, known_term, with_result, write_text};
use super::suspects::Suspects;
use crate::checks::diagnosis::Subject;
use crate::output::node_names::NodeNames;
use crate::output::printable;
use crate::store::LogLine;
use crate::timeline::{Interval, Outcome, POLL_LAG};
use ordeal_checker::history::Time;
use ordeal_checker::render::counted;
use ordeal_workloads::pairing::Operation;
use std::collections::BTreeMap;
use std::fmt;

/// The number of files that are named per node of a power loss. `verdict.json` has all of them.
const FILES_MAX: usize = 3;
/// The number of characters of an operation with its result.
const OPERATION_CHARS_MAX: usize = 300;
/// The number of elections in a sequence.
const ELECTIONS_MAX: usize = 2;

/// The time in which a cluster elects a leader after a fault has ended, in nanoseconds.
const REACTION_NS: u64 = 2_000_000_000;

/// One moment of a run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    pub(crate) time: Time,
    pub(super) source: Source,
    pub(super) text: String,
}

/// The origin of an [`Entry`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Source {
    Fault,
    /// The output of this node.
    Node(String),
    /// The cluster's status: an election or an exit.
    Status,
    /// An operation or an observation that is part of an anomaly.
    Anomaly,
}

impl Entry {
    pub(super) fn new(time: Time, source: Source, text: String) -> Self {
        Entry { time, source, text }
    }

    /// Returns the completion of `operation`, with the parts of it that concern `subject`.
    pub(super) fn of(operation: &Operation, subject: &Subject) -> Self {
        let node = operation.node().map(|node| format!(" at {node}"));
        let term = known_term(operation.term()).map(|term| format!(" (term {term})"));
        let [node, term] = [node, term].map(Option::unwrap_or_default);
        let text = format!(
            "{}{node}: {}{term}",
            operation.process(),
            printable::excerpt(&with_result(operation, subject), OPERATION_CHARS_MAX)
        );
        Entry::new(end(operation), Source::Anomaly, text)
    }

    /// Returns the invocation of the `write` of an element of `subject`.
    pub(super) fn of_invocation(write: &Operation, subject: &Subject) -> Self {
        let node = write.invocation.node.as_ref();
        let node = node.map_or(String::new(), |node| format!(" at {node}"));
        let process = write.process();
        let request = write_text(write, subject);
        let text = format!("{process}{node}: {request} begins");
        Entry::new(write.invoked(), Source::Anomaly, text)
    }

    /// Returns the node that printed this line, if one did.
    pub(crate) fn node(&self) -> Option<&str> {
        match &self.source {
            Source::Node(node) => Some(node),
            _ => None,
        }
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = at(self.time);
        let source = self.node().unwrap_or(">>");
        write!(f, "{time:>10}  {source:<3} {}", self.text)
    }
}

/// Interleaves the nodes' `lines` with `events`.
pub(crate) fn merged(
    lines: Vec<LogLine>,
    names: &NodeNames,
    events: impl Iterator<Item = Entry>,
) -> Vec<Entry> {
    let entry = |line: LogLine| Entry::new(line.time, Source::Node(names.of(line.node)), line.text);
    let mut all = Vec::from_iter(events.chain(lines.into_iter().map(entry)));
    all.sort_by_key(|entry| entry.time);
    all
}

/// Returns the faults, elections and exits of `run`.
pub(super) fn events(run: &RunView<'_>) -> Vec<Entry> {
    let faults = run
        .joined_faults
        .iter()
        .flat_map(|fault| fault_entries(run, fault));
    let exits = run.nodes.iter().flat_map(|node| {
        let text = |exit| format!("{} {exit}", node.name);
        (node.exits.iter()).map(move |exit| Entry::new(exit.time, Source::Status, text(exit)))
    });
    faults.chain(elections(run)).chain(exits).collect()
}

/// Returns the start of `fault`, with the files in which it destroyed data, and its end.
fn fault_entries(run: &RunView<'_>, fault: &FaultView) -> impl Iterator<Item = Entry> + use<> {
    // Nodes that lost data in the same files are named together.
    let mut nodes_by_files: BTreeMap<&[String], Vec<String>> = BTreeMap::new();
    for lost in run
        .verdict
        .lost_files
        .iter()
        .filter(|lost| lost.fault == fault.id)
    {
        let nodes = nodes_by_files.entry(&lost.files).or_default();
        nodes.push(run.names.of(lost.node));
    }
    let losses = nodes_by_files.into_iter().map(|(files, nodes)| {
        let (named, others) = files.split_at(files.len().min(FILES_MAX));
        let others = (!others.is_empty()).then(|| counted(others.len(), "other file"));
        let files = Vec::from_iter(named.iter().cloned().chain(others));
        format!("; {} lost data in {}", listed(&nodes), listed(&files))
    });
    let outcome = match fault.outcome {
        Outcome::Confirmed => losses.collect(),
        _ => format!(" ({})", fault.status()),
    };
    let moments = [
        (fault.start(), format!("{} begins{outcome}", fault.label())),
        (fault.end(), format!("{} ends", fault.label())),
    ];
    let entry = |(time, text): (Option<Time>, _)| Some(Entry::new(time?, Source::Fault, text));
    moments.into_iter().filter_map(entry)
}

/// Returns the moments at which a node was first seen as the leader of a term.
///
/// Status polls that got no answer (the role `silent`) are skipped. Otherwise a leader that only
/// missed some polls would seem to have been elected again.
fn elections(run: &RunView<'_>) -> Vec<Entry> {
    let mut last_status = BTreeMap::new();
    let statuses = if run.shards.is_empty() {
        run.observations
    } else {
        run.shards
    };

    let mut entries = Vec::new();
    for seen in statuses.iter().filter(|seen| seen.role != "silent") {
        let status = (&seen.role, seen.term);
        let previous = last_status.insert((&seen.node, &seen.group), status);
        if seen.role != "leader" || previous == Some(status) {
            continue;
        }

        let term = known_term(seen.term);
        let term = term.map_or(String::new(), |term| format!(" of term {term}"));
        let group = seen
            .group
            .as_ref()
            .map_or(String::new(), |name| format!(" in group {name}"));
        let text = format!("{} is seen as the leader{term}{group}", seen.node);
        entries.push(Entry::new(seen.time, Source::Status, text));
    }
    entries
}

/// Returns the short sequence of an anomaly: its own `moments`, the faults that `suspects` shows,
/// and the first elections. `write` is the write that was lost or duplicated, if one was.
pub(super) fn sequence(
    run: &RunView<'_>,
    mut moments: Vec<Entry>,
    suspects: &Suspects,
    write: Option<&Operation>,
) -> Vec<Entry> {
    let times = moments.iter().map(|entry| entry.time);
    let Some((first, last)) = times.clone().min().zip(times.max()) else {
        return moments;
    };

    let faults = suspects.shown();
    let entries = faults.iter().flat_map(|fault| fault_entries(run, fault));
    moments.extend(entries.filter(|entry| entry.time <= last));

    // The final reads may reveal a lost or duplicated write long after the damage, and the
    // elections in between are irrelevant. Elections are therefore listed only until shortly after
    // both the write and the shown faults have ended.
    let heals = faults.iter().filter_map(FaultView::end);
    let until = write.map_or(last, |write| {
        let decided = heals.fold(end(write), Time::max);
        last.min(Time(decided.0.saturating_add(REACTION_NS)))
    });
    let from = suspects.proven.iter().filter_map(FaultView::start);
    moments.extend(first_elections(run, from.fold(first, Time::min), until));

    moments.sort();
    moments
}

/// Returns the first elections between `from` and `until`. The last one counts those left out.
fn first_elections(run: &RunView<'_>, from: Time, until: Time) -> Vec<Entry> {
    // A status poll sees a new leader some time after its election, so the interval is extended.
    let seen_within = Interval::new(from, until).extended(POLL_LAG);
    let mut entries = elections(run);
    entries.retain(|entry| seen_within.contains(entry.time));
    let more = entries.len().saturating_sub(ELECTIONS_MAX);
    entries.truncate(ELECTIONS_MAX);
    if more > 0
        && let Some(entry) = entries.last_mut()
    {
        entry.text += &format!(", before {}", counted(more, "more election"));
    }
    entries
}
