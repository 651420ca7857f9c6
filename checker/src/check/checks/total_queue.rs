//! Checks that every element that is enqueued is dequeued, in any order.
//!
//! ```text
//!   enqueue 1 ├──┤   enqueue 2 ├──┤                      drain ├──────┤ 2
//!                       dequeue → 3 ├──┤                 1 is lost, and 3 is unexpected
//! ```
//!
//! This follows Jepsen's `total-queue` checker. An element that was acknowledged before a drain
//! began must have been dequeued by the end of that drain, unless an indeterminate operation may
//! have removed it. Without a drain, a missing element may still be in the queue. Duplicate
//! deliveries are counted but are not violations, because at-least-once queues allow them.

use rustc_hash::FxHashMap;
use serde_json::Value;
use smallvec::SmallVec;

use super::anomalies::FoundAnomalies;
use super::{Check, CompletedOperation, ObjectResult, unknown_function};
use crate::anomaly::Scope;
use crate::anomaly::facts::{
    Acknowledgement, Client, ObjectSummary, QueueSummary, UnexpectedCause, Violation,
};
use crate::check::reading::{InputError, list_or_nil};
use crate::finding::Counts;
use crate::history::{Event, EventKind, Process, Time};
use crate::indirect::SortIndirectly;

const LOST: &str = "lost-element";
const UNEXPECTED: &str = "unexpected-element";

/// The operations on one queue so far.
#[derive(Default)]
pub(in crate::check) struct TotalQueue {
    scope: Scope,
    /// The counts for each element, keyed by its JSON.
    elements: FxHashMap<Box<str>, ElementCounts>,
    /// The event number of the invocation of the last successful drain.
    last_drain: Option<u64>,
    /// The number of successful dequeues and drains whose result is not nil.
    dequeues: usize,
    /// The number of indeterminate dequeues that may each have removed any one element.
    indeterminate_dequeues: usize,
    /// Whether an indeterminate drain may have removed any number of elements.
    has_indeterminate_drain: bool,
    found: FoundAnomalies,
}

/// The operations on one element.
#[derive(Default)]
struct ElementCounts {
    invoked: usize,
    failed: usize,
    /// The acknowledged enqueues. `None` represents an element that was in the queue initially.
    acknowledged: SmallVec<[Option<Enqueue>; 1]>,
    dequeued: usize,
    /// The number of indeterminate operations that named this element as the one to remove.
    possibly_dequeued: usize,
    /// The process and the invocation's event number of the first dequeue that completed while an
    /// enqueue of this element had been invoked and had not failed.
    first_dequeue: Option<(Process, u64)>,
}

/// An acknowledged enqueue, with the event numbers of its invocation and completion.
#[derive(Clone)]
struct Enqueue {
    process: Process,
    began: u64,
    ended: u64,
    time: Time,
    node: Option<String>,
    term: Option<u64>,
}

/// Converts a key of [`TotalQueue::elements`] back to the element.
fn parse_element(json: &str) -> Value {
    serde_json::from_str(json).unwrap_or_else(|_| json.into())
}

impl TotalQueue {
    pub(super) fn new(scope: Scope) -> Self {
        TotalQueue {
            scope,
            ..TotalQueue::default()
        }
    }

    fn element(&mut self, element: &Value) -> &mut ElementCounts {
        self.elements.entry(element.to_string().into()).or_default()
    }

    /// Records that the operation invoked at event number `event` removed `element`.
    fn record_dequeue(&mut self, process: Process, event: u64, element: &Value) {
        let counts = self.element(element);
        counts.dequeued += 1;
        if counts.invoked > counts.failed {
            counts.first_dequeue = counts.first_dequeue.or(Some((process, event)));
            return;
        }
        let cause = match counts.invoked {
            0 => UnexpectedCause::NeverAttempted,
            _ => UnexpectedCause::AllAttemptsFailed,
        };
        self.report_unexpected(process, event, element.clone(), cause);
    }

    fn report_unexpected(
        &mut self,
        process: Process,
        event: u64,
        element: Value,
        cause: UnexpectedCause,
    ) {
        self.found.push(UNEXPECTED, &[event], move |file| {
            Violation::UnexpectedElement {
                process: Client::new(file.names(), process),
                element,
                cause,
            }
        });
    }

    /// Reports the elements that were dequeued while an enqueue was in flight, if all of their
    /// enqueues failed in the end.
    fn find_failed_enqueues(&mut self) {
        let failed = self.elements.iter().filter_map(|(json, counts)| {
            let (process, event) = counts.first_dequeue?;
            (counts.invoked <= counts.failed).then(|| (event, process, json.clone()))
        });
        let mut failed: Vec<_> = failed.collect();
        failed.sort_unstable();
        for (event, process, json) in failed {
            let cause = UnexpectedCause::AllAttemptsFailed;
            self.report_unexpected(process, event, parse_element(&json), cause);
        }
    }

    /// Reports the lost elements, and returns the counts for the entire queue.
    fn find_lost(&mut self) -> QueueSummary {
        let ended = |enqueue: &Option<Enqueue>| enqueue.as_ref().map_or(0, |one| one.ended);
        let mut summary = QueueSummary::default();
        let mut lost = Vec::new();
        for (json, counts) in &self.elements {
            summary.acknowledged += counts.acknowledged.len();
            summary.duplicated += counts.dequeued.saturating_sub(counts.invoked.max(1));
            let removed = counts.dequeued + counts.possibly_dequeued;
            let missing = counts.acknowledged.len().saturating_sub(removed);
            let enqueues = counts.acknowledged.iter();
            let before_drain = enqueues.filter(|one| Some(ended(one)) < self.last_drain);
            let count = lost.len();
            lost.extend(before_drain.take(missing).map(|enqueue| (enqueue, json)));
            summary.undrained += missing - (lost.len() - count);
        }
        if lost.len() <= self.indeterminate_dequeues || self.has_indeterminate_drain {
            summary.possibly_dequeued = lost.len();
            return summary;
        }
        // Indeterminate dequeues may explain some of these, but not which ones, so all are listed.
        summary.lost = lost.len();
        lost.sort_indirectly(|(enqueue, json)| (ended(enqueue), *json));
        for (enqueue, json) in lost {
            let (enqueue, element) = (enqueue.clone(), parse_element(json));
            let began = enqueue.as_ref().map(|enqueue| enqueue.began);
            self.found
                .push(LOST, began.as_slice(), move |file| Violation::LostElement {
                    element,
                    acknowledgement: enqueue.map(|enqueue| Acknowledgement {
                        process: Client::new(file.names(), enqueue.process),
                        time: file.source.has_clock().then_some(enqueue.time),
                        node: enqueue.node,
                        term: enqueue.term,
                    }),
                });
        }
        summary
    }
}

impl Check for TotalQueue {
    fn invoke(&mut self, event: &Event) -> Result<(), InputError> {
        match event.f.as_str() {
            "enqueue" => self.element(&event.value).invoked += 1,
            "dequeue" | "drain" => {}
            other => return Err(unknown_function(other, "enqueue, dequeue or drain")),
        }
        Ok(())
    }

    fn complete(&mut self, operation: &CompletedOperation<'_>) -> Result<(), InputError> {
        let (invocation, completion) = (operation.invocation, operation.completion);
        let (process, began, result) = (invocation.process, operation.began, &completion.value);
        match (invocation.f.as_str(), completion.kind) {
            ("enqueue", EventKind::Ok) => {
                let counts = self.element(&invocation.value);
                counts.acknowledged.push(Some(Enqueue {
                    process,
                    began,
                    ended: operation.ended,
                    time: completion.time,
                    node: completion.node.clone(),
                    term: completion.term,
                }));
            }
            ("enqueue", EventKind::Fail) => self.element(&invocation.value).failed += 1,
            ("dequeue", EventKind::Ok) if !result.is_null() => {
                self.dequeues += 1;
                self.record_dequeue(process, began, result);
            }
            ("drain", EventKind::Ok) => {
                self.dequeues += usize::from(!result.is_null());
                for element in list_or_nil(result)? {
                    self.record_dequeue(process, began, element);
                }
                self.last_drain = self.last_drain.max(Some(began));
            }
            // Some clients know which element they tried to remove, but not whether they succeeded.
            ("dequeue", EventKind::Info) => match self.elements.get_mut(&*result.to_string()) {
                Some(counts) => counts.possibly_dequeued += 1,
                // The value is nil or an error description.
                None => self.indeterminate_dequeues += 1,
            },
            ("drain", EventKind::Info) => match result.as_array() {
                Some(elements) => {
                    for element in elements {
                        self.element(element).possibly_dequeued += 1;
                    }
                }
                None => self.has_indeterminate_drain = true,
            },
            _ => {}
        }
        Ok(())
    }

    fn set_initial(&mut self, value: &Value) -> Result<(), InputError> {
        let error = || format!("expected a list of elements such as [1 2], found {value}");
        for element in value.as_array().ok_or_else(error)? {
            let counts = self.element(element);
            counts.invoked += 1;
            counts.acknowledged.push(None);
        }
        Ok(())
    }

    fn finish(mut self: Box<Self>) -> ObjectResult {
        self.find_failed_enqueues();
        let summary = QueueSummary {
            scope: self.scope,
            dequeues: self.dequeues,
            unexpected: self.found.count(UNEXPECTED),
            ..self.find_lost()
        };
        let mut found = self.found;
        let mut counts = Counts {
            acknowledged: Some(summary.acknowledged as u64),
            lost: Some(summary.lost as u64),
            unexpected: Some(summary.unexpected as u64),
            duplicated: Some(summary.duplicated as u64),
            ..Counts::default()
        };
        let mut property = "at-least-once delivery";
        let is_accounted_for =
            summary.acknowledged > 0 && summary.possibly_dequeued + summary.undrained == 0;
        let validity = match self.scope {
            Scope::All => found.validity(is_accounted_for),
            Scope::Durability => {
                property = "durability";
                (counts.unexpected, counts.duplicated) = (None, None);
                found.reported.retain(|anomaly| anomaly.kind == LOST);
                // The durability checks of all workloads use this kind.
                for anomaly in &mut found.reported {
                    anomaly.kind = "lost_write";
                }
                found.validity(is_accounted_for && summary.unexpected == 0)
            }
            Scope::Contents => {
                counts.acknowledged = None;
                found.reported.retain(|anomaly| anomaly.kind != LOST);
                found.validity(summary.dequeues > 0)
            }
        };
        ObjectResult {
            check: "total queue",
            property,
            validity,
            summary: ObjectSummary::Queue(summary),
            counts,
            found,
        }
    }
}
