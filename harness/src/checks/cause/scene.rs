//! Finds the window in which an anomaly must have originated.
//!
//! ```text
//!   write 2 ├─┤     read → 2 ├─┤                    read → 1 ├─┤
//!                            └───────────── window ────────────┘
//! ```
//!
//! The window starts at the last response that shows the object to be correct. That response must
//! come from the node that later returned the illegal result, because another node may have a good
//! copy while that one is already damaged.
//!
//! A [`Scene`] is that window together with the anomaly's operations, its *witnesses*. The
//! *observer* is the operation that returned the illegal result.

use super::witnesses::{Witness, Witnesses};
use crate::checks::diagnosis::{Diagnosis, Subject, illegal_result, wrong_sum};
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::axis::Axis;
use crate::finding::details;
use crate::finding::facts::Window;
use crate::timeline::{Interval, Timeline};
use ordeal_checker::finding::Anomaly;
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;

/// The way in which an anomaly shows, which determines the evidence that can explain it.
#[derive(Clone, Copy, Debug)]
pub(super) enum Effect<'a> {
    /// The results of some operations conflict.
    Conflict,
    /// An acknowledged write is lost. `next_survivor` is the completion time of the next write of
    /// the same kind that was not lost.
    Loss { next_survivor: Time },
    /// The nodes of this anomaly crashed or stopped serving, instead of returning a wrong result.
    Failure(&'a Anomaly),
}

/// The times and the operations of one anomaly.
#[derive(Clone)]
pub(super) struct Scene<'a> {
    /// The time from the last proof of a correct state until the anomaly was noticed.
    pub(super) window: Window,
    /// The invocation of the earliest operation, or the time at which the node last served.
    pub(super) began: Time,
    /// The time that a report shows for the anomaly.
    pub(super) time: Time,
    pub(super) effect: Effect<'a>,
    /// The write that was lost or duplicated, or else the operation with the illegal result.
    pub(super) culprit: Option<&'a Witness>,
    /// The operations that conflict.
    pub(super) operations: Vec<&'a Witness>,
}

impl<'a> Scene<'a> {
    /// Returns the scene of an anomaly, or `None` if it has neither operations nor a time.
    /// A violated invariant has none either, because its step is the cause.
    pub(super) fn of(
        diagnosis: &Diagnosis<'a>,
        witnesses: &'a Witnesses,
        timeline: &Timeline,
    ) -> Option<Self> {
        if diagnosis.axis == Axis::Trace {
            return None;
        }

        let events = match &diagnosis.proved_by[..] {
            [] => &diagnosis.anomaly.events[..],
            proof => proof,
        };
        let operations = Vec::from_iter(events.iter().filter_map(|it| witnesses.get(*it)));
        match diagnosis.writes.first().and_then(|it| witnesses.get(*it)) {
            _ if operations.is_empty() => Scene::of_failure(diagnosis.anomaly, witnesses, timeline),
            Some(write) => Some(Scene::of_write(diagnosis, write, &operations, witnesses)),
            None => Scene::of_conflict(diagnosis, operations, witnesses),
        }
    }

    /// Returns the period in or near which the cause most likely acted.
    ///
    /// That is `time`, except for a loss. If a blackout at 60 s destroys every write, the first one
    /// is from 0 s, but writes survive again only from 61 s on. The period then lasts until 61 s.
    pub(super) fn focus(&self) -> Interval {
        match self.effect {
            Effect::Loss { next_survivor } => {
                Interval::new(self.time, next_survivor.min(self.window.to))
            }
            Effect::Conflict | Effect::Failure(_) => Interval::at(self.time),
        }
    }

    /// Returns this scene of a lost or duplicated write, whose effect `first` has shown earlier.
    pub(super) fn first_seen_in(&self, first: &Scene<'a>) -> Self {
        let window = Window {
            from: self.window.from.min(first.window.from),
            to: first.window.to,
        };
        Scene {
            window,
            time: self.time.clamp(window.from, window.to),
            ..self.clone()
        }
    }

    /// Returns the scene of `operations` whose results conflict.
    fn of_conflict(
        diagnosis: &Diagnosis<'_>,
        mut operations: Vec<&'a Witness>,
        witnesses: &'a Witnesses,
    ) -> Option<Self> {
        // Move the observer to the front. A proof already lists it first. Without a proof, it is
        // the operation at which the history became illegal, and operations that completed later
        // are irrelevant. For a stale read, it is the read, so writes sort last.
        let is_unproved = diagnosis.proved_by.is_empty();
        let acknowledged = |index| Some(witnesses.get(index).filter(|it| it.is_ok)?.completed);
        let illegal = illegal_result(diagnosis.anomaly, acknowledged).filter(|_| is_unproved);
        if let Some(illegal) = illegal.and_then(|index| witnesses.get(index)) {
            operations.retain(|it| it.index != illegal.index && it.completed <= illegal.completed);
            operations.insert(0, illegal);
        } else if diagnosis.kind == AnomalyKind::StaleRead || diagnosis.kind.is_final_state() {
            operations.sort_by_key(|it| it.writes());
        }

        let (&observer, others) = operations.split_first()?;
        let earliest = *operations.iter().min_by_key(|it| it.invoked)?;
        // The last successful operation, or the last of all if none succeeded.
        let last = *(operations.iter()).max_by_key(|it| (it.is_ok, it.completed))?;

        // Find the last time at which the object is known to have been correct.
        let last_correct = match others {
            [missed] if missed.writes() => {
                let last_seen = witnesses.last_sighting(&missed.written, Some(observer));
                last_seen.or(Some(earliest.invoked))
            }
            _ if others.iter().any(|it| it.writes()) => Some(earliest.invoked),
            // Reads do not show since when the object has been wrong.
            _ => (witnesses.last_answer_on_key(observer)).map(|it| it.min(earliest.invoked)),
        };
        let last_correct = last_correct.map(|time| time.min(last.completed));

        Some(Scene {
            window: Window {
                from: last_correct.unwrap_or(Time(0)),
                to: last.completed,
            },
            began: earliest.invoked,
            // A final read can come long after the damage, so the last correct time dates it
            // better.
            time: (last_correct.filter(|_| last.is_final)).unwrap_or(last.completed),
            effect: Effect::Conflict,
            culprit: Some(observer),
            operations,
        })
    }

    /// Returns the scene of a lost or duplicated `write`, which a read may notice minutes later.
    fn of_write(
        diagnosis: &Diagnosis<'_>,
        write: &'a Witness,
        operations: &[&'a Witness],
        witnesses: &Witnesses,
    ) -> Self {
        // The observer is the first other operation to succeed after the write, or else before it.
        let results = operations.iter().copied().filter(|it| it.is_ok);
        let results = results.filter(|it| !diagnosis.writes.contains(&it.index));
        let observer = results.min_by_key(|it| (it.completed < write.completed, it.completed));
        let to = observer.map_or(witnesses.end, |it| it.completed.max(write.invoked));

        let mut scene = Scene {
            window: Window {
                from: write.invoked,
                to,
            },
            began: write.invoked,
            time: write.invoked,
            effect: Effect::Conflict,
            culprit: Some(write),
            operations: std::iter::once(write).chain(observer).collect(),
        };
        if diagnosis.kind.is_loss() {
            let elements = Subject::of(diagnosis.anomaly).elements;
            let mut lost = write.written.clone();
            lost.retain(|it| elements.is_empty() || elements.contains(&it.element.into()));

            let last_seen = witnesses.last_sighting(&lost, observer);
            scene.window.from = last_seen.unwrap_or(write.invoked);
            scene.time = last_seen.unwrap_or(write.completed).min(to);
            scene.effect = Effect::Loss {
                next_survivor: witnesses.next_survivor(write).unwrap_or(to),
            };
        }

        // `write` is only the newest of the writes that would account for an ambiguous sum.
        if wrong_sum::has_unlisted_suspects(diagnosis.anomaly) {
            scene.window.from = Time(0);
        } else if wrong_sum::is_ambiguous(diagnosis.anomaly) {
            let suspects = diagnosis.writes.iter().filter_map(|it| witnesses.get(*it));
            scene.window.from = (suspects.map(|it| it.invoked)).fold(scene.window.from, Time::min);
        }
        scene
    }

    /// Returns the scene of a node's own failure, such as a crash or a missed recovery.
    fn of_failure(
        anomaly: &'a Anomaly,
        witnesses: &Witnesses,
        timeline: &Timeline,
    ) -> Option<Self> {
        let to = details::time(anomaly).or(details::last_failure_time(anomaly))?;

        // Search for the cause from the last sign of health on: the node's last acknowledged write,
        // or the time at which it stopped answering status polls.
        let nodes = details::nodes(anomaly);
        let mut began = to;
        for node in &nodes {
            let last_served = witnesses.last_served(*node, to);
            let silent_since = timeline.statuses.silent_since(*node, to);
            began = (last_served.into_iter().chain(silent_since)).fold(began, Time::min);
        }

        let mut from = began.min(details::since(anomaly).unwrap_or(to));
        for node in nodes {
            if let Some(start) = previous_start(node, Interval::new(began, to), timeline) {
                from = from.min(start);
            }
        }

        // A crash has an exact time. A missed recovery is noticed only once its time limit has
        // passed, so it is dated by the time at which the node last served.
        let has_exact_time = details::time(anomaly).is_some();
        Some(Scene {
            window: Window { from, to },
            began,
            time: if has_exact_time { to } else { began },
            effect: Effect::Failure(anomaly),
            culprit: None,
            operations: Vec::new(),
        })
    }
}

/// If `node` was restarted during `since_served`, returns the time of its last start before that
/// period, or zero if that was its first start.
///
/// A running node does not notice that its files are damaged. So the damage that a restart reveals
/// may date from any time since the previous start, which last proved the files intact.
fn previous_start(node: Node, since_served: Interval, timeline: &Timeline) -> Option<Time> {
    let mut previous = Time(0);
    let mut was_restarted = false;
    for fault in timeline
        .faults
        .iter()
        .filter(|it| it.restarted.contains(&node))
    {
        let Some(down) = fault.active() else { continue };
        if down.overlaps(since_served) {
            was_restarted = true;
        } else if down.last() < since_served.start {
            previous = previous.max(down.last());
        }
    }
    was_restarted.then_some(previous)
}
