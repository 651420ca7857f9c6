//! What went wrong in a run, in the form that reports show.
//!
//! One bug often causes many anomalies on the same *object*, such as a key. An [`Incident`] is the
//! first of them, and counts the others as its consequences. A [`Group`] holds the incidents with
//! the same *symptom*, such as a lost write.

use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::axis::Axis;
use crate::finding::traits::Traits;
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use serde::{Deserialize, Serialize};

/// The incidents of one workload that have the same symptom.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Group {
    /// The incident that reports show.
    #[serde(flatten)]
    pub(crate) first: Incident,
    /// The number of anomalies, including consequences.
    pub(crate) count: usize,
    /// The other incidents, in order of time. Older versions only counted them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) later: Vec<Incident>,
}

impl Group {
    /// Returns the group of `incidents`, unless there are none.
    pub(crate) fn of(incidents: impl IntoIterator<Item = Incident>) -> Option<Self> {
        let mut incidents = incidents.into_iter();
        let mut group = Group {
            first: incidents.next()?,
            count: 0,
            later: incidents.collect(),
        };
        group.count = (group.incidents().map(Incident::anomalies)).fold(0, usize::saturating_add);
        Some(group)
    }

    pub(crate) fn incidents(&self) -> impl Iterator<Item = &Incident> {
        std::iter::once(&self.first).chain(&self.later)
    }

    /// Returns what went wrong.
    pub(crate) fn anomaly_kind(&self) -> AnomalyKind {
        self.first.anomaly_kind()
    }

    /// Returns true if an older version stored the group, whose cause is then a guess.
    pub(crate) fn is_from_guesses(&self) -> bool {
        let first = &self.first;
        first.axis != Axis::Trace && first.time.is_some() && first.window.is_none()
    }
}

/// The first illegal result of one object, or one failure of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Incident {
    /// The axis of `example`.
    pub(crate) axis: Axis,
    /// The name under which the check stored `example`.
    pub(crate) kind: String,
    /// What went wrong. Older versions did not store it, so use [`Incident::anomaly_kind`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) symptom: Option<AnomalyKind>,
    /// The workload whose check found the incident. In a mix of workloads, it is one of the parts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) workload: Option<String>,
    /// The anomaly that shows the incident: the index of its finding in the axis, and its index in
    /// that finding.
    pub(crate) example: (usize, usize),
    /// Whether `example` only follows from a lost or duplicated write, which gives the symptom.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_consequence: bool,
    /// Whether a lost write would explain the incident, although its symptom is another one: it
    /// involves a write that no other node has returned since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) fits_loss: bool,
    /// The number of the object's other anomalies.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) consequences: usize,
    /// The invocation of the write that was lost or duplicated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) write: Option<u64>,
    /// The moment to look at first, which may be long before a client noticed anything.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) time: Option<Time>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) window: Option<Window>,
    /// The ids of the faults that were in effect during `window`, in order of their start.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) candidates: Vec<u32>,
    /// The few faults that reports list: the candidates that are nearest to the incident, nearest
    /// first, and then the faults that acted together with the first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) nearest: Vec<u32>,
    /// The candidate that would be the `cause` if the history named the nodes that answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) likely_cause: Option<u32>,
    /// The only candidate that evidence ties to the incident.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cause: Option<Cause>,
    /// The ids of the faults that `ordeal shrink` has proved necessary, by repeating the run
    /// without each. The list is empty if no fault is necessary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) necessary: Option<Vec<u32>>,
    /// Further facts that can tell two bugs with the same symptom apart.
    #[serde(default, skip_serializing_if = "Traits::is_empty")]
    pub(crate) traits: Traits,
    /// The process that answered the operation which `traits` describe.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) process: Option<ProcessLife>,
    /// The sentence with which the run's report states the incident, if it does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) statement: Option<String>,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde's signature")]
fn is_zero(count: &usize) -> bool {
    *count == 0
}

impl Incident {
    /// Returns what went wrong.
    pub(crate) fn anomaly_kind(&self) -> AnomalyKind {
        let stored = || AnomalyKind::named(&self.kind);
        self.symptom.clone().unwrap_or_else(stored)
    }

    /// Returns the number of its anomalies.
    pub(crate) fn anomalies(&self) -> usize {
        self.consequences.saturating_add(1)
    }

    /// Returns the ids of the faults that an experiment or other evidence shows to be the cause.
    pub(crate) fn proven_faults(&self) -> Vec<u32> {
        let by_evidence = || Vec::from_iter(self.cause.as_ref().map(|cause| cause.fault));
        self.necessary.clone().unwrap_or_else(by_evidence)
    }
}

/// The first violation that was noticed while a run lasted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LiveViolation {
    pub(crate) axis: Axis,
    /// The workload whose check noticed it. In a mix of workloads, it is one of the parts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) workload: Option<String>,
    pub(crate) description: String,
}

impl LiveViolation {
    /// Returns a violation that belongs to no workload.
    pub(crate) fn on(axis: Axis, description: String) -> Self {
        LiveViolation {
            axis,
            workload: None,
            description,
        }
    }

    /// Returns true if `incident` can be this violation, as the final checks report it.
    pub(crate) fn may_be(&self, incident: &Incident) -> bool {
        if self.axis.is_about_history() {
            let is_same_workload = self.workload.is_none() || self.workload == incident.workload;
            incident.axis.is_about_history() && is_same_workload
        } else {
            incident.axis == self.axis
        }
    }
}

/// The time in which an incident came about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Window {
    /// The last moment at which the object was provably right, or the node served.
    pub(crate) from: Time,
    /// The moment of the first illegal result, or of the node's failure.
    pub(crate) to: Time,
}

/// The life of one process of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProcessLife {
    pub(crate) node: Node,
    /// The end of the node's previous process, or zero.
    pub(crate) from: Time,
    /// Its own end, unless it lasted until the end of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) to: Option<Time>,
}

/// A fault, and the evidence that it caused an incident.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Cause {
    /// The fault's id.
    pub(crate) fault: u32,
    pub(crate) link: Link,
}

/// The evidence that ties a fault to an incident.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Link {
    /// A node answered one of the operations while the fault cut it off from the majority.
    AnsweredAlone,
    /// The fault destroyed the latest writes, or data in a file that the failing node names.
    Destroyed,
    /// The rank that an older version gave its guess.
    #[serde(untagged)]
    Guess(String),
}
