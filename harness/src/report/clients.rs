//! What clients did, as much of it as fits on a page: of a long run no more than of a short one.
//!
//! A history is read twice: once for who lived when and how much there is, once to draw it.

use super::anomaly::EXPLAINED_MAX;
use super::figure::millis;
use super::lane::Lane;
use super::loss::{LostWrite, lost_write_invocations};
use super::plot::Series;
use super::record::Selection;
use super::sentence::anomalies;
use crate::verdict::Verdict;
use ordeal_checker::finding::Anomaly;
use ordeal_checker::history::{Event, EventKind, Process, Time};
use ordeal_workloads::pairing::{Operation, Pairing};
use std::collections::{BTreeMap, BTreeSet};

/// Above this, operations that touch on the screen are drawn as one where no script runs, and only
/// those are kept whole that an anomaly is about.
pub(super) const OPERATIONS_KEPT_MAX: u64 = 25_000;
/// More lanes than an eye can follow: further ones are laid over the first.
const LANES_MAX: usize = 64;
/// How many boxes a lane has room for.
const LANE_BOXES_MAX: f64 = 1_500.0;

/// What clients did.
#[derive(Debug)]
pub(crate) struct HistoryView {
    /// How many operations there were.
    pub(super) count: u64,
    /// The last instant that anything is known about.
    pub(super) end: Time,
    /// When each phase began, in their order.
    pub(super) phases: Vec<(String, Time)>,
    /// What each worker did. One goes on under a new process after an unknown outcome; in a picture
    /// it stays itself.
    pub(super) lanes: Vec<Lane>,
    /// Counts and latencies over time.
    pub(super) series: Series,
    /// In order of invocation: all where they are few, else what anomalies are about.
    pub(super) operations: Vec<Operation>,
    /// Acknowledged writes that are gone.
    pub(super) lost_writes: Vec<LostWrite>,
    /// Which operations the page has one by one.
    pub(super) selection: Selection,
    /// In which lane each process lived.
    lane_of: BTreeMap<Process, usize>,
}

impl HistoryView {
    /// Of a history that can be read as often as need be, in a run that lasted at least `until`.
    ///
    /// # Errors
    /// If it cannot be read.
    pub(crate) fn of<E, I: Iterator<Item = Result<Event, E>>>(
        verdict: &Verdict,
        until: Time,
        history: impl Fn() -> Result<I, E>,
    ) -> Result<Self, E> {
        let mut statistics = HistoryStatistics::of(verdict);
        for event in history()? {
            statistics.see(&event?);
        }
        let mut view = HistoryView::empty(&statistics, until);
        let mut pairing = Pairing::default();
        for event in history()? {
            if let Some(operation) = pairing.see(event?) {
                view.add(operation, &statistics);
            }
        }
        for operation in pairing.into_pending() {
            view.add(operation, &statistics);
        }
        view.phases
            .sort_by_key(|(name, begun)| (*begun, name.clone()));
        view.operations
            .sort_by_key(|one| (one.invoked(), one.invocation.index));
        Ok(view)
    }

    /// With room for a history of these statistics, and no operation yet.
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
            lost_writes: Vec::new(),
            selection: Selection::of(statistics.invocations, statistics.succeeded),
            lane_of,
        }
    }

    /// Draws one more operation.
    fn add(&mut self, operation: Operation, statistics: &HistoryStatistics) {
        let (from, phase) = (operation.invoked(), operation.phase().unwrap_or("main"));
        match self.phases.iter_mut().find(|(name, _)| name == phase) {
            Some((_, begun)) => *begun = from.min(*begun),
            None => self.phases.push((phase.to_owned(), from)),
        }
        self.series.add(&operation);
        let (index, span) = (operation.invocation.index, self.span());
        let is_witness = statistics.witnesses.contains(&index);
        // Boxes closer than this become one.
        let gap = if self.are_all_kept() {
            0.0
        } else {
            span / LANE_BOXES_MAX
        };
        let to = operation.completed().map_or(span, millis);
        let lane = self.lane_of(&operation);
        let lane = &mut self.lanes[lane];
        lane.add((millis(from), to), operation.ending(), is_witness, gap);
        if self.selection.takes(operation.ending(), is_witness) {
            lane.lines.add(&operation, is_witness);
        }
        if statistics.lost_writes.contains(&index) {
            self.lost_writes.extend(LostWrite::of(&operation));
        }
        if self.are_all_kept() || statistics.is_explained(&operation.invocation) {
            self.operations.push(operation);
        }
    }

    /// How many milliseconds the timeline has: there is a little room at the end, for marks.
    pub(super) fn span(&self) -> f64 {
        span(self.end)
    }

    /// Whether all operations are kept whole.
    pub(super) fn are_all_kept(&self) -> bool {
        self.count <= OPERATIONS_KEPT_MAX
    }

    /// In which lane an operation is drawn.
    pub(super) fn lane_of(&self, operation: &Operation) -> usize {
        let lane = self.lane_of.get(&operation.process());
        lane.copied().unwrap_or(0) % LANES_MAX
    }
}

fn span(end: Time) -> f64 {
    (millis(end) * 1.01).ceil().max(1.0)
}

/// What must be known of a history before it is drawn.
#[derive(Default)]
struct HistoryStatistics {
    invocations: u64,
    succeeded: u64,
    end: Time,
    /// From its first invocation to its last completion.
    lives: BTreeMap<Process, (Time, Time)>,
    /// The witnesses of all anomalies.
    witnesses: BTreeSet<u64>,
    /// Those of the anomalies that the page explains, …
    explained: BTreeSet<u64>,
    /// … and what they were done to.
    objects: BTreeSet<String>,
    /// The acknowledged writes that are gone.
    lost_writes: BTreeSet<u64>,
}

impl HistoryStatistics {
    /// With what the verdict names, and no event yet.
    fn of(verdict: &Verdict) -> Self {
        let anomalies = anomalies(verdict);
        let events = |(_, _, anomaly): &(_, _, &Anomaly)| anomaly.events.clone();
        let explained = anomalies.iter().take(EXPLAINED_MAX);
        HistoryStatistics {
            witnesses: anomalies.iter().flat_map(events).collect(),
            explained: explained.flat_map(events).collect(),
            lost_writes: lost_write_invocations(verdict),
            ..HistoryStatistics::default()
        }
    }

    /// Whether the page needs this operation to explain an anomaly.
    fn is_explained(&self, invocation: &Event) -> bool {
        self.explained.contains(&invocation.index)
            || object(invocation).is_some_and(|object| self.objects.contains(&object))
    }

    fn see(&mut self, event: &Event) {
        self.end = self.end.max(event.time);
        self.succeeded += u64::from(event.kind == EventKind::Ok);
        if event.kind == EventKind::Invoke {
            self.invocations += 1;
            // Until it is answered it has no end.
            let life = self.lives.entry(event.process);
            life.or_insert((event.time, event.time)).1 = Time(u64::MAX);
            if self.explained.contains(&event.index) {
                self.objects.extend(object(event));
            }
        } else if let Some(life) = self.lives.get_mut(&event.process) {
            life.1 = event.time.max(life.0);
        }
    }

    /// A lane for every process, from 0, so that no two of a lane live at the same time.
    fn lanes(&self) -> (BTreeMap<Process, usize>, usize) {
        let lives = self.lives.iter();
        let mut births: Vec<(Time, Process)> = lives
            .map(|(process, (born, _))| (*born, *process))
            .collect();
        births.sort_unstable();
        let mut busy_until: Vec<Time> = Vec::new();
        let mut lane_of = BTreeMap::new();
        for (born, process) in births {
            let free = busy_until.iter().position(|until| *until <= born);
            let lane = free.unwrap_or(busy_until.len());
            if lane == busy_until.len() {
                busy_until.push(born);
            }
            busy_until[lane] = self.lives[&process].1;
            lane_of.insert(process, lane);
        }
        (lane_of, busy_until.len())
    }
}

/// What an operation is done to, where that is one of several.
fn object(invocation: &Event) -> Option<String> {
    invocation.key.as_ref().map(ToString::to_string)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::operation::completion_text;
    use crate::report::sample::{Sample, completion, invocation};
    use ordeal_workloads::pairing::Ending;

    #[test]
    fn a_worker_stays_in_its_lane_when_its_process_retires() {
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
        let lanes = clients.operations.iter().map(|it| clients.lane_of(it));
        assert_eq!(lanes.collect::<Vec<_>>(), [0, 1, 0]);
        assert_eq!(clients.lanes.len(), 2);
    }

    #[test]
    fn a_stray_completion_is_left_out_and_an_open_invocation_is_unknown() {
        let mut sample = Sample::small();
        sample.history = vec![
            completion(0, 1, EventKind::Ok, 5),
            invocation(1, 1, "read", 6),
        ];
        let told = sample.clients().operations;
        assert_eq!(told.len(), 1);
        assert_eq!(told[0].ending(), Ending::Info);
        assert_eq!(completion_text(&told[0]), "never answered");
    }

    #[test]
    fn of_many_operations_only_those_are_kept_that_an_anomaly_is_about() {
        let mut sample = Sample::large(30_000);
        for event in &mut sample.history {
            event.key = Some((event.index / 20).into());
        }
        let mut violated = Sample::violated().verdict;
        violated.consistency.findings[0].anomalies[0].events = vec![40_004];
        sample.verdict = violated;
        let told = sample.clients().operations;
        let indices: Vec<u64> = told.iter().map(|it| it.invocation.index).collect();
        assert_eq!(told.len(), 10, "{indices:?}");
        assert!(indices.contains(&40_004));
    }
}
