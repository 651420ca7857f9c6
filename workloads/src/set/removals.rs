//! Checks that removed elements stay out of a set.
//!
//! ```text
//!   add 7     ├──┤ ok
//!   remove 7         ├──┤ ok
//!   final read                ├──┤ {1, 7}      7 is resurrected
//! ```
//!
//! An element is added once and removed at most once, so it is absent, present and absent again.
//! The check of the grow-only set covers the time before the removal, and this one the time after.

use crate::durability::{Acknowledgement, Acknowledgers};
use crate::facts::{ReadAt, RemovedElement, Summary};
use crate::pairing::Operation;
use ordeal_checker::anomaly::Scope;
use ordeal_checker::anomaly::lost_write::{Add, AddOutcome, SetRead};
use ordeal_checker::finding::{Anomaly, Details, Finding, Validity};
use ordeal_checker::history::Time;
use std::collections::BTreeMap;

/// A `remove` that may have taken effect.
pub(super) struct Removal {
    element: i64,
    invoked: Time,
    /// The `Event::index` of the invocation.
    index: u64,
    /// The acknowledgement, or `None` if the removal is indeterminate.
    acknowledgement: Option<Acknowledgement>,
}

impl Removal {
    /// Returns the removal of `element` by `operation`, or `None` if it failed.
    pub(super) fn of(
        element: i64,
        operation: &Operation,
        interned: &mut Acknowledgers,
    ) -> Option<Self> {
        (!operation.has_failed()).then(|| Removal {
            element,
            invoked: operation.invocation.time,
            index: operation.invocation.index,
            acknowledgement: Acknowledgement::of(operation, interned),
        })
    }

    /// Returns an anomaly if one of `reads` has the element after it was known to be gone. `added`
    /// is the time by which the element was in the set. The elements of each read must be sorted.
    fn check(&self, added: Time, reads: &[SetRead]) -> Option<Anomaly> {
        let has = |read: &&SetRead| contains(read, self.element);
        let successful = reads.iter().filter(|read| read.elements.is_some());
        // A removal that overlaps the add may have come first, and removed nothing.
        let acknowledgement = self.acknowledgement.as_ref();
        let acknowledgement = acknowledgement.filter(|_| added < self.invoked);
        let lacking = successful.clone().filter(|read| {
            read.invoked > added && read.returned >= Some(self.invoked) && !has(read)
        });
        let lacking = lacking.filter_map(|read| read.returned);
        let gone = lacking.chain(acknowledgement.map(|it| it.at)).min()?;
        let later = successful.filter(|read| read.invoked > gone);
        let (with, without): (Vec<&SetRead>, Vec<&SetRead>) = later.partition(has);
        let is_final = |read: &&SetRead| read.is_final;
        let is_resurrected = with.iter().any(is_final) && !without.iter().any(is_final);
        let first = with.first()?;
        let facts = RemovedElement {
            element: self.element,
            is_resurrected,
            write: acknowledgement.map(Into::into),
            absent_since: gone,
            read: ReadAt {
                node: first.node.as_deref().map(Into::into),
                at: first.invoked,
            },
            reads: with.len(),
        };
        let kind = if is_resurrected { RESURRECTED } else { STALE };
        let events = with.iter().map(|read| read.event);
        let anomaly = Anomaly::new(kind, &facts).with_key(self.element.to_string());
        Some(anomaly.with_events(std::iter::once(self.index).chain(events)))
    }
}

/// The kind of anomaly for an element that is in every final read after its removal.
const RESURRECTED: &str = "resurrected";
/// The kind of anomaly for an element that is in some reads after its removal.
const STALE: &str = "stale_read";

fn contains(read: &SetRead, element: i64) -> bool {
    let elements = read.elements.as_deref().unwrap_or_default();
    elements.binary_search(&element).is_ok()
}

/// The result of checking the removals of a set.
pub(super) struct CheckedRemovals {
    acknowledged: usize,
    anomalies: Vec<Anomaly>,
}

/// Checks `removals`, and then puts each removed element back into the `reads` that may lack it, so
/// that they are reads of a grow-only set.
pub(super) fn check_and_undo(
    removals: &[Removal],
    adds: &[Add],
    reads: &mut [SetRead],
) -> CheckedRemovals {
    let mut attempts: BTreeMap<i64, Vec<&Add>> = BTreeMap::new();
    attempts.extend(removals.iter().map(|it| (it.element, Vec::new())));
    for add in adds.iter().filter(|add| add.outcome != AddOutcome::Failed) {
        if let Some(attempts) = attempts.get_mut(&add.element) {
            attempts.push(add);
        }
    }
    for elements in reads.iter_mut().filter_map(|read| read.elements.as_mut()) {
        elements.sort_unstable();
    }
    // An indeterminate add may take effect after the removal.
    let anomalies = removals.iter().filter_map(|removal| {
        let [add] = attempts[&removal.element][..] else {
            return None;
        };
        let AddOutcome::Acknowledged { at, .. } = add.outcome else {
            return None;
        };
        removal.check(at, reads)
    });
    let anomalies = anomalies.collect();
    for read in reads {
        let has_begun = |invoked| read.returned >= Some(invoked);
        let undone = removals.iter().filter(|removal| {
            let mut adds = attempts[&removal.element].iter();
            has_begun(removal.invoked)
                && adds.any(|add| has_begun(add.invoked))
                && !contains(read, removal.element)
        });
        let mut undone: Vec<i64> = undone.map(|removal| removal.element).collect();
        undone.sort_unstable();
        undone.dedup();
        if let Some(elements) = &mut read.elements {
            elements.extend(undone);
        }
    }
    let acknowledged = removals.iter().filter(|it| it.acknowledgement.is_some());
    CheckedRemovals {
        acknowledged: acknowledged.count(),
        anomalies,
    }
}

impl CheckedRemovals {
    /// Adds the anomalies that belong to `scope` to the `finding` of the grow-only set.
    pub(super) fn add_to(mut self, finding: &mut Finding, scope: Scope) {
        let is_durability = scope == Scope::Durability;
        let kind = if is_durability { RESURRECTED } else { STALE };
        self.anomalies.retain(|anomaly| anomaly.kind == kind);
        let present = self.anomalies.len();
        if self.acknowledged > 0 {
            let statistics = &mut finding.statistics;
            statistics.insert("removed".to_owned(), self.acknowledged.into());
        }
        if present == 0 {
            return;
        }
        finding.validity = Validity::Invalid;
        finding.details = Details::new(&Summary::Removals {
            is_resurrected: is_durability,
            present,
            other: finding.anomalies.len(),
        });
        if is_durability {
            let counts = &mut finding.counts;
            counts.lost = Some(counts.lost.unwrap_or(0) + present as u64);
        }
        finding.anomalies.extend(self.anomalies);
    }
}
