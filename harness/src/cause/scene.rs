//! Finds the time and the nodes at which an anomaly must have come about.

use super::Course;
use crate::verdict::Verdict;
use ordeal_checker::finding::Anomaly;
use ordeal_checker::history::{Event, Time};
use ordeal_workloads::pairing::{Operation, Pairing};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Returns true if an anomaly of `kind` means that the earliest of its operations was lost.
pub(crate) fn is_loss(kind: &str) -> bool {
    let kinds =
        "lost_write lost_lock lost_release forgotten_id resurrected lost-element lost-write";
    kinds.split(' ').any(|it| it == kind)
}

/// The times, nodes and outcomes of the operations in a verdict's anomalies.
#[derive(Default)]
pub(crate) struct Witnesses {
    /// The operations, by the index of their invocations.
    seen: BTreeMap<u64, Witness>,
    /// The invocation and completion times of the acknowledged writes that are like a lost one, but
    /// survived, in order.
    survivors: Vec<(Time, Time)>,
}

struct Witness {
    invoked: Time,
    completed: Time,
    node: Option<String>,
    term: Option<u64>,
    is_ok: bool,
    is_final: bool,
}

impl Witnesses {
    /// Reads `history` if `verdict` has anomalies with operations. `class` returns `None` for an
    /// invocation that writes nothing, and equal values for writes that are checked alike.
    ///
    /// # Errors
    /// If the history cannot be read.
    pub(crate) fn of<E, I: Iterator<Item = Result<Event, E>>>(
        verdict: &Verdict,
        history: impl FnOnce() -> Result<I, E>,
        class: &dyn Fn(&Event) -> Option<&'static str>,
    ) -> Result<Self, E> {
        let findings = verdict.all_axes().flat_map(|(_, axis)| &axis.findings);
        let anomalies = Vec::from_iter(findings.flat_map(|finding| &finding.anomalies));
        let wanted = BTreeSet::from_iter(anomalies.iter().flat_map(|it| &it.events));
        let losses = anomalies.iter().filter(|it| is_loss(&it.kind));
        let lost = BTreeSet::from_iter(losses.filter_map(|it| it.events.iter().min()));
        let mut all = Witnesses::default();
        if wanted.is_empty() {
            return Ok(all);
        }
        let mut writes: BTreeMap<_, (bool, Vec<_>)> = BTreeMap::new();
        let mut final_values = BTreeSet::new();
        let mut record = |operation: Operation| {
            let (witness, invocation) = (Witness::of(&operation), &operation.invocation);
            // A declined compare-and-set has written nothing.
            let has_written = operation.success().is_some_and(|it| it.value != false);
            if let Some(class) = class(invocation).filter(|_| has_written && !lost.is_empty()) {
                let (has_loss, kept) = writes.entry((class, invocation.f.clone())).or_default();
                if lost.contains(&invocation.index) {
                    *has_loss = true;
                } else {
                    kept.push((witness.invoked, witness.completed, replacement(invocation)));
                }
            }
            if let Some(read) = operation.success().filter(|_| witness.is_final) {
                final_values.insert(located(invocation, &read.value));
            }
            if wanted.contains(&invocation.index) {
                all.seen.insert(invocation.index, witness);
            }
        };
        let mut pairing = Pairing::default();
        for event in history()? {
            pairing.observe(event?).into_iter().for_each(&mut record);
        }
        pairing.into_pending().for_each(record);
        let alike = writes.into_values().filter(|(has_loss, _)| *has_loss);
        // The checks cannot tell whether a write was lost before another one replaced it.
        let survivors = (alike.flat_map(|(_, kept)| kept))
            .filter(|(.., value)| value.as_ref().is_none_or(|it| final_values.contains(it)));
        all.survivors = survivors.map(|(from, to, _)| (from, to)).collect();
        all.survivors.sort_unstable();
        Ok(all)
    }
}

/// Returns the key and the new value, if `invocation` replaces the whole value of a key.
fn replacement(invocation: &Event) -> Option<String> {
    let value = match invocation.f.as_str() {
        "write" => &invocation.value,
        "cas" => &invocation.value[1],
        "delete" => &Value::Null,
        _ => return None,
    };
    Some(located(invocation, value))
}

/// Returns a text that identifies `value` at the key of `invocation`.
fn located(invocation: &Event, value: &Value) -> String {
    json!([invocation.key, value]).to_string()
}

impl Witness {
    fn of(operation: &Operation) -> Self {
        Witness {
            invoked: operation.invoked(),
            completed: operation.completed().unwrap_or(operation.invoked()),
            node: operation.node().map(str::to_owned),
            term: operation.term(),
            is_ok: operation.success().is_some(),
            is_final: operation.is_final(),
        }
    }

    /// Returns the nodes that may have decided the result: the one that answered, and the leaders
    /// to which it may have passed the request.
    fn deciders<'a>(&'a self, course: &Course<'a>) -> impl Iterator<Item = &'a str> {
        let all = course.observations;
        let known = &all[..all.partition_point(|seen| seen.time <= self.completed)];
        let leaders: Vec<_> = if self.term.is_some() {
            all.iter().filter(|seen| seen.term == self.term).collect()
        } else {
            let latest = BTreeMap::from_iter(known.iter().map(|seen| (&seen.node, seen)));
            latest.into_values().collect()
        };
        let leaders = leaders.into_iter().filter(|seen| seen.role == "leader");
        let leaders = leaders.map(|seen| seen.node.as_str());
        leaders.chain(self.node.as_deref())
    }
}

/// The circumstances of one anomaly.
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
    /// The node that shows the anomaly. A lost write is missing on all nodes, and so has none.
    pub(super) observer: Option<&'a str>,
    /// Whether that node failed by itself, instead of giving a wrong answer.
    pub(super) is_from_node: bool,
    /// The successful operations: the node that is known to have answered, and when.
    pub(super) answers: Vec<(&'a str, Time, Time)>,
}

impl<'a> Scene<'a> {
    /// Returns the scene of `anomaly`, or `None` if it has neither operations nor a time.
    pub(super) fn of(
        anomaly: &'a Anomaly,
        witnesses: &'a Witnesses,
        course: &Course<'a>,
        knows_responders: bool,
    ) -> Option<Self> {
        let all = anomaly.events.iter();
        let mut all = Vec::from_iter(all.filter_map(|index| witnesses.seen.get(index)));
        all.sort_by_key(|it| it.invoked);
        let Some(&last) = all.iter().max_by_key(|it| (it.is_ok, it.completed)) else {
            return Scene::without_operations(anomaly, course);
        };
        let is_loss = is_loss(&anomaly.kind);
        // The last operation conflicts with the latest of those that had ended when it began.
        let ended = all.iter().rposition(|it| it.completed < last.invoked);
        let involved = &all[ended.filter(|_| !is_loss).unwrap_or(0)..];
        let first = involved[0];
        // Every node has to answer the final reads, so their leaders say nothing about the place.
        let involved = involved.iter().copied().filter(|it| !it.is_final);
        let shown_by = anomaly.events.first().and_then(|it| witnesses.seen.get(it));
        let observer = shown_by
            .filter(|_| !is_loss)
            .and_then(|it| it.node.as_deref());
        let answers = involved.clone().filter(|it| it.is_ok && knows_responders);
        let is_open = is_loss && all.len() == 1;
        let to = if is_open {
            Time(u64::MAX)
        } else {
            last.completed
        };
        // A fault destroys the latest writes, so it comes before the next one that survived.
        let survivors = &witnesses.survivors;
        let next = survivors.get(survivors.partition_point(|it| it.0 <= first.completed));
        Some(Scene {
            from: first.invoked,
            until: next.filter(|_| is_loss).map_or(to, |it| it.1.min(to)),
            to,
            time: if is_loss || last.is_final {
                first
            } else {
                last
            }
            .completed,
            nodes: involved
                .flat_map(|it| it.deciders(course))
                .chain(observer)
                .collect(),
            observer,
            is_from_node: false,
            answers: answers
                .filter_map(|it| Some((it.node.as_deref()?, it.invoked, it.completed)))
                .collect(),
        })
    }

    fn without_operations(anomaly: &'a Anomaly, course: &Course<'_>) -> Option<Self> {
        let (details, nodes) = (&anomaly.details, anomaly.nodes.iter().map(String::as_str));
        let stuck = details["last_failure"]["time"].as_u64();
        let time = Time(details["time"].as_u64().or(stuck)?);
        // A node that does not recover has been stuck since the last fault.
        let ends = course.faults.iter().filter_map(|it| it.window(time));
        let ends = ends.filter(|(start, _)| *start <= time && stuck.is_some());
        // One that exits without having answered again has been in trouble since it fell silent.
        let observer = anomaly.nodes.first().map(String::as_str);
        let mut seen = course.observations.iter();
        let last = seen.rfind(|it| it.time <= time && Some(&*it.node) == observer);
        let silent = last.filter(|it| it.role == "silent").map(|it| it.time);
        Some(Scene {
            from: ends
                .map(|(_, end)| end.min(time))
                .max()
                .or(silent)
                .unwrap_or(time),
            until: time,
            to: time,
            time,
            nodes: nodes.collect(),
            observer,
            is_from_node: true,
            answers: Vec::new(),
        })
    }
}
