//! Reduces a history of any length to a bounded amount of data for the HTML report.
//!
//! The report's timeline draws each operation as a box in a *lane*, which is a row for clients
//! whose lifetimes do not overlap. A *witness* is an operation that is part of an anomaly.
//!
//! The history is read twice: first for process lifetimes and totals, then to draw the operations.

use super::anomaly::examples;
use super::bands::stack;
use super::figure::millis;
use super::lane::Lane;
use super::plot::Series;
use super::record::Selection;
use super::sentence::anomalies;
use crate::checks::operation_counts::Tally;
use crate::checks::restore_values;
use crate::finding::facts::Outcomes;
use crate::time::latencies::Latencies;
use crate::timeline::Interval;
use crate::verdict::Verdict;
use ordeal_checker::finding::Anomaly;
use ordeal_checker::history::{Event, EventKind, Process, Time};
use ordeal_workloads::internal::Placeholders;
use ordeal_workloads::pairing::{Operation, Pairing};
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of operations that are kept in full. In a longer history only those relevant
/// to an anomaly are kept, and adjacent operations share a box in the static timeline.
pub(super) const OPERATIONS_KEPT_MAX: u64 = 25_000;
/// The maximum number of lanes. Additional lanes are drawn on top of the first ones.
const LANES_MAX: usize = 64;
/// The maximum number of operation types (the `f` of an event) whose latencies are shown.
const FUNCTIONS_MAX: usize = 64;
/// The number of boxes that fit across one lane.
const LANE_BOXES_MAX: f64 = 1_500.0;

/// The client operations of a run, prepared for display.
#[derive(Debug)]
pub(crate) struct HistoryView {
    /// The total number of operations.
    pub(super) count: u64,
    /// The time of the last event of the run.
    pub(super) end: Time,
    /// The name and start time of each phase, in chronological order.
    pub(super) phases: Vec<(String, Time)>,
    /// One lane per worker. A worker keeps its lane when it switches to a new process after an
    /// indeterminate operation.
    pub(super) lanes: Vec<Lane>,
    /// Counts and latencies over time.
    pub(super) series: Series,
    /// The operations in order of invocation. In a long history, only the operations of the
    /// explained anomalies and the other operations on their keys.
    pub(super) operations: Vec<Operation>,
    pub(super) outcomes: Outcomes,
    /// The latencies of each type of operation, indexed by outcome: `ok`, `fail` and `info`.
    pub(super) latencies: BTreeMap<String, [Latencies; 3]>,
    /// The sample of operations that the page embeds individually.
    pub(super) selection: Selection,
    /// The lane of each process.
    lane_of: BTreeMap<Process, usize>,
}

impl HistoryView {
    /// Builds the view of a run that lasted at least until `until`. Each call of `history` must
    /// return all events from the start.
    ///
    /// # Errors
    /// If the history cannot be read.
    pub(crate) fn of<E, I: Iterator<Item = Result<Event, E>>>(
        verdict: &Verdict,
        until: Time,
        history: impl Fn() -> Result<I, E>,
    ) -> Result<Self, E> {
        let mut statistics = HistoryStatistics::of(verdict);
        for event in history()? {
            statistics.record(&event?);
        }
        let mut view = HistoryView::empty(&statistics, until);
        let mut pairing = Pairing::default();
        let mut placeholders = Placeholders::default();
        for event in history()? {
            let event = restore_values(event?, &mut placeholders);
            if let Some(operation) = pairing.observe(event) {
                view.add(operation, &statistics);
            }
        }
        for operation in pairing.into_pending() {
            view.add(operation, &statistics);
        }
        view.phases
            .sort_by_key(|(name, start)| (*start, name.clone()));
        view.operations
            .sort_by_key(|operation| (operation.invoked(), operation.invocation.index));
        view.outcomes = statistics.tally.finish();
        Ok(view)
    }

    /// Creates an empty view that is sized for a history with these `statistics`.
    fn empty(statistics: &HistoryStatistics, until: Time) -> Self {
        let (lane_of, lanes) = statistics.lanes();
        let end = statistics.end.max(until);
        HistoryView {
            count: statistics.invocations,
            end,
            phases: Vec::new(),
            lanes: (0..lanes.min(LANES_MAX)).map(|_| Lane::default()).collect(),
            series: Series::new(span(end)),
            operations: Vec::new(),
            outcomes: Outcomes::default(),
            latencies: BTreeMap::new(),
            selection: Selection::of(statistics.invocations, statistics.succeeded),
            lane_of,
        }
    }

    /// Adds `operation` to its lane, the plots and, if needed, the kept operations.
    fn add(&mut self, operation: Operation, statistics: &HistoryStatistics) {
        self.add_to_phase(&operation);
        self.series.add(&operation);
        self.add_to_lane(&operation, statistics);
        self.add_latency(&operation);
        if self.are_all_kept() || statistics.is_explained(&operation.invocation) {
            self.operations.push(operation);
        }
    }

    /// Records the phase of `operation`. A phase starts with its earliest invocation.
    fn add_to_phase(&mut self, operation: &Operation) {
        let from = operation.invoked();
        let phase = operation.phase().unwrap_or("main");
        match self.phases.iter_mut().find(|(name, _)| name == phase) {
            Some((_, start)) => *start = from.min(*start),
            None => self.phases.push((phase.to_owned(), from)),
        }
    }

    /// Draws `operation` in its lane, and embeds it in the page if it is part of the sample.
    fn add_to_lane(&mut self, operation: &Operation, statistics: &HistoryStatistics) {
        let from = operation.invoked();
        let index = operation.invocation.index;
        let span = self.span();
        let is_witness = statistics.witnesses.contains(&index);
        // Boxes that are less than `gap` milliseconds apart are merged.
        let gap = if self.are_all_kept() {
            0.0
        } else {
            span / LANE_BOXES_MAX
        };
        let to = operation.completed().map_or(span, millis);
        let lane_index = self.lane_of(operation);
        let lane = &mut self.lanes[lane_index];
        lane.add(millis(from), to, operation.status(), is_witness, gap);

        let is_sampled = self.selection.select(operation.status(), is_witness);
        if is_sampled {
            lane.lines.add(operation, is_witness);
        }
        lane.name(operation.process(), statistics.explained.contains(&index));
    }

    /// Records the latency of `operation`, unless its type would exceed [`FUNCTIONS_MAX`].
    fn add_latency(&mut self, operation: &Operation) {
        let f = &operation.invocation.f;
        let has_room = self.latencies.len() < FUNCTIONS_MAX || self.latencies.contains_key(f);
        if has_room && let Some(latency) = operation.latency() {
            let by_outcome = self.latencies.entry(f.clone()).or_default();
            by_outcome[operation.status() as usize].add(latency);
        }
    }

    /// Returns the length of the timeline in milliseconds, including a margin for anomaly marks.
    pub(super) fn span(&self) -> f64 {
        span(self.end)
    }

    /// Returns true if every operation is kept in full.
    pub(super) fn are_all_kept(&self) -> bool {
        self.count <= OPERATIONS_KEPT_MAX
    }

    /// Returns the index of the lane in which `operation` is drawn.
    pub(super) fn lane_of(&self, operation: &Operation) -> usize {
        let lane = self.lane_of.get(&operation.process());
        lane.copied().unwrap_or(0) % LANES_MAX
    }
}

/// Returns the length in milliseconds of a timeline that reaches `end`, with a margin of 1%.
fn span(end: Time) -> f64 {
    (millis(end) * 1.01).ceil().max(1.0)
}

/// The totals that the first pass collects, and the operations that the verdict names.
#[derive(Default)]
struct HistoryStatistics {
    invocations: u64,
    succeeded: u64,
    end: Time,
    /// The lifetime of each process, from its first invocation to its last completion.
    lifetimes: BTreeMap<Process, (Time, Time)>,
    /// The invocation indices of the operations of all anomalies.
    witnesses: BTreeSet<u64>,
    /// The invocation indices of the operations of the anomalies that the page explains.
    explained: BTreeSet<u64>,
    /// The keys of the operations in `explained`.
    explained_keys: BTreeSet<String>,
    tally: Tally,
}

impl HistoryStatistics {
    /// Creates empty statistics with the operations that `verdict` names.
    fn of(verdict: &Verdict) -> Self {
        let anomalies = anomalies(verdict);
        let events = |(_, _, anomaly): &(_, _, &Anomaly)| anomaly.events.clone();
        HistoryStatistics {
            witnesses: anomalies.iter().flat_map(events).collect(),
            explained: examples(verdict)
                .flat_map(|anomaly| anomaly.events.clone())
                .collect(),
            ..HistoryStatistics::default()
        }
    }

    /// Returns true if the page needs this operation to explain an anomaly.
    fn is_explained(&self, invocation: &Event) -> bool {
        self.explained.contains(&invocation.index)
            || key_of(invocation).is_some_and(|key| self.explained_keys.contains(&key))
    }

    fn record(&mut self, event: &Event) {
        self.tally.count(event);
        self.end = self.end.max(event.time);
        if event.kind == EventKind::Ok {
            self.succeeded += 1;
        }
        if event.kind == EventKind::Invoke {
            self.invocations += 1;
            // A process with a pending operation has no end time.
            let lifetime = self.lifetimes.entry(event.process);
            let (_, end) = lifetime.or_insert((event.time, event.time));
            *end = Time(u64::MAX);
            if self.explained.contains(&event.index) {
                self.explained_keys.extend(key_of(event));
            }
        } else if let Some((start, end)) = self.lifetimes.get_mut(&event.process) {
            *end = event.time.max(*start);
        }
    }

    /// Assigns lanes so that the lifetimes in a lane do not overlap. Returns the lane of each
    /// process and the number of lanes.
    fn lanes(&self) -> (BTreeMap<Process, usize>, usize) {
        let mut lifetimes = Vec::from_iter(&self.lifetimes);
        lifetimes.sort_by_key(|(_, (start, _))| *start);
        let mut ends = Vec::new();
        let assign = |(process, &(start, end)): (&Process, &_)| {
            (*process, stack(&mut ends, Interval::new(start, end)))
        };
        let lane_of = lifetimes.into_iter().map(assign).collect();
        (lane_of, ends.len())
    }
}

/// Returns the key of `invocation` as a string, if it has one.
fn key_of(invocation: &Event) -> Option<String> {
    invocation.key.as_ref().map(ToString::to_string)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::sample::{Sample, completion, invocation};
    use ordeal_workloads::pairing::OperationStatus;

    #[test]
    fn worker_keeps_its_lane_across_processes() {
        let mut sample = Sample::small();
        sample.history = vec![
            invocation(0, 1, "read", 10),
            invocation(1, 2, "read", 11),
            completion(2, 1, EventKind::Info, 20),
            invocation(3, 11, "read", 30),
            completion(4, 2, EventKind::Ok, 40),
            completion(5, 11, EventKind::Ok, 50),
        ];
        let clients = sample.clients();
        let lanes = clients
            .operations
            .iter()
            .map(|operation| clients.lane_of(operation));
        assert_eq!(lanes.collect::<Vec<_>>(), [0, 1, 0]);
        assert_eq!(clients.lanes.len(), 2);
    }

    #[test]
    fn unpaired_events_are_dropped_or_indeterminate() {
        let mut sample = Sample::small();
        sample.history = vec![
            completion(0, 1, EventKind::Ok, 5),
            invocation(1, 1, "read", 6),
        ];
        let kept = sample.clients().operations;
        assert_eq!(kept.len(), 1);
        assert_eq!(kept[0].status(), OperationStatus::Info);
        assert_eq!(kept[0].completion, None);
    }

    #[test]
    fn long_history_keeps_only_anomalous_keys() {
        let mut sample = Sample::large(30_000);
        for event in &mut sample.history {
            event.key = Some((event.index / 20).into());
        }
        let mut violated = Sample::violated().verdict;
        violated.consistency.findings[0].anomalies[0].events = vec![40_004];
        sample.verdict = violated;
        let kept = sample.clients().operations;
        let indices: Vec<u64> = kept
            .iter()
            .map(|operation| operation.invocation.index)
            .collect();
        assert_eq!(kept.len(), 10, "{indices:?}");
        assert!(indices.contains(&40_004));
    }
}
