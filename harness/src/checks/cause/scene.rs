//! Finds the time and the nodes at which an anomaly must have come about.
//!
//! A lost or duplicated write may be noticed minutes later, so its scene is that of the write. The
//! scene of any other anomaly is the interval between the operations that conflict.

use super::Course;
use super::witnesses::{Witness, Witnesses};
use crate::checks::diagnosis::Diagnosis;
use crate::finding::axis::Axis;
use crate::finding::details;
use ordeal_checker::finding::Anomaly;
use ordeal_checker::history::Time;
use std::collections::BTreeSet;

/// The time after a timeout in which a write is assumed to be still pending, in nanoseconds.
const PENDING_NS: u64 = 3_000_000_000;

/// The way in which an anomaly shows, which determines the faults that can explain it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// The results of some operations conflict.
    Conflict,
    /// An acknowledged write is gone.
    Loss,
    /// A write was applied twice.
    Duplicate,
    /// A node failed by itself, instead of giving a wrong answer.
    NodeFailure,
}

/// The circumstances of one anomaly.
///
/// For example, a write is invoked at 10 s and lost, the next write that survives completes at 12
/// s, and a read notices the loss at 60 s. Then `from` is 10 s, `until` is 12 s and `to` is 60 s.
pub(super) struct Scene<'a> {
    /// The start of the interval between the conflicting operations.
    pub(super) from: Time,
    /// The end of the part of that interval in which the cause most likely lies.
    pub(super) until: Time,
    /// The time at which the anomaly was noticed.
    pub(super) to: Time,
    /// The time of the anomaly if no fault explains it.
    pub(super) time: Time,
    /// The nodes involved. If it is empty, all are.
    pub(super) nodes: BTreeSet<&'a str>,
    /// The node that shows the anomaly. A lost or duplicated write has none: all nodes show it.
    pub(super) observer: Option<&'a str>,
    pub(super) effect: Effect,
    /// The successful operations: the node that is known to have answered, and when.
    pub(super) answers: Vec<(&'a str, Time, Time)>,
}

impl<'a> Scene<'a> {
    /// Returns the scene of an anomaly, or `None` if it has neither operations nor a time.
    /// A violated invariant has none either, because its step is the cause.
    pub(super) fn of(
        diagnosis: &Diagnosis<'a>,
        witnesses: &'a Witnesses,
        course: &Course<'a>,
        knows_responders: bool,
    ) -> Option<Self> {
        if diagnosis.axis == Axis::Trace {
            return None;
        }

        let find = |index: &u64| witnesses.seen.get(index);
        let operations = Vec::from_iter(diagnosis.anomaly.events.iter().filter_map(find));
        let mut scene = match diagnosis.writes.first().and_then(find) {
            _ if operations.is_empty() => Scene::without_operations(diagnosis.anomaly, course)?,
            Some(write) if diagnosis.kind.is_loss() => {
                Scene::of_loss(write, &operations, witnesses, course)
            }
            Some(write) => Scene::of_duplicate(write, &operations, course),
            None => Scene::of_conflict(operations, course)?,
        };
        if !knows_responders {
            scene.answers.clear();
        }
        Some(scene)
    }

    /// Returns the scene from the invocation of `first` until `to`, at the nodes that decided the
    /// results of `involved`.
    fn between(first: &Witness, to: Time, involved: &[&'a Witness], course: &Course<'a>) -> Self {
        // Every node has to answer the final reads, so their leaders say nothing about the place.
        let involved = involved.iter().copied().filter(|witness| !witness.is_final);
        let answered = involved.clone().filter(|witness| witness.is_ok);
        let answer = |witness: &'a Witness| {
            Some((witness.node.as_deref()?, witness.invoked, witness.completed))
        };
        Scene {
            from: first.invoked,
            until: to,
            to,
            time: first.completed,
            nodes: involved
                .flat_map(|witness| witness.deciders(course))
                .collect(),
            observer: None,
            effect: Effect::Conflict,
            answers: answered.filter_map(answer).collect(),
        }
    }

    /// Returns the scene of `operations`, of which the first shows the anomaly.
    fn of_conflict(mut operations: Vec<&'a Witness>, course: &Course<'a>) -> Option<Self> {
        let observer = operations.first()?.node.as_deref();
        operations.sort_by_key(|witness| witness.invoked);
        let last = last_answered(&operations)?;
        // The last operation conflicts with the latest of those that had ended when it began.
        let ended = operations
            .iter()
            .rposition(|witness| witness.completed < last.invoked);
        let involved = &operations[ended.unwrap_or(0)..];
        let mut scene = Scene::between(involved[0], last.completed, involved, course);
        if !last.is_final {
            scene.time = last.completed;
        }
        scene.nodes.extend(observer);
        Some(Scene { observer, ..scene })
    }

    fn of_loss(
        write: &'a Witness,
        operations: &[&'a Witness],
        witnesses: &Witnesses,
        course: &Course<'a>,
    ) -> Self {
        let noticed_by = if operations.len() > 1 {
            last_answered(operations)
        } else {
            None
        };
        let to = noticed_by.map_or(Time(u64::MAX), |read| read.completed);
        // A fault destroys the latest writes, so it comes before the next one that survived.
        let survivors = &witnesses.survivors;
        let next = survivors.partition_point(|(invoked, _)| *invoked <= write.completed);
        let survived = survivors.get(next).map(|(_, completed)| *completed);
        Scene {
            until: survived.map_or(to, |survived| survived.min(to)),
            effect: Effect::Loss,
            ..Scene::between(write, to, operations, course)
        }
    }

    /// Returns the scene of a duplicate, which came about while the write was pending.
    fn of_duplicate(write: &'a Witness, operations: &[&'a Witness], course: &Course<'a>) -> Self {
        let noticed = last_answered(operations).map(|read| read.completed);
        // A node may still hold a write whose client has given up.
        let given_up = Time(write.completed.0.saturating_add(PENDING_NS));
        let to = match noticed {
            Some(noticed) if !write.is_ok => noticed.clamp(write.completed, given_up),
            _ => write.completed,
        };
        Scene {
            time: write.invoked,
            effect: Effect::Duplicate,
            ..Scene::between(write, to, &[write], course)
        }
    }

    /// Returns the scene of a node's own failure, such as a crash or a missed recovery.
    fn without_operations(anomaly: &'a Anomaly, course: &Course<'_>) -> Option<Self> {
        let nodes = anomaly.nodes.iter().map(String::as_str);
        let last_failure = details::last_failure_time(anomaly);
        let time = details::time(anomaly).or(last_failure)?;
        // A node that does not recover has been stuck since the last fault.
        let windows = course.faults.iter().filter_map(|fault| fault.window(time));
        let windows = windows.filter(|(start, _)| *start <= time && last_failure.is_some());
        let stuck_since = windows.map(|(_, end)| end.min(time)).max();
        // One that exits without having answered again has been in trouble since it fell silent.
        let observer = anomaly.nodes.first().map(String::as_str);
        let mut observations = course.observations.iter();
        let last_status =
            observations.rfind(|seen| seen.time <= time && Some(&*seen.node) == observer);
        let silent_since = last_status
            .filter(|seen| seen.role == "silent")
            .map(|seen| seen.time);
        Some(Scene {
            from: stuck_since.or(silent_since).unwrap_or(time),
            until: time,
            to: time,
            time,
            nodes: nodes.collect(),
            observer,
            effect: Effect::NodeFailure,
            answers: Vec::new(),
        })
    }
}

/// Returns the successful operation that completed last, or else the last of any outcome.
fn last_answered<'a>(operations: &[&'a Witness]) -> Option<&'a Witness> {
    let operations = operations.iter().copied();
    operations.max_by_key(|witness| (witness.is_ok, witness.completed))
}
