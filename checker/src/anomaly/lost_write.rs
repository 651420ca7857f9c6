//! Checks that a grow-only set still contains every acknowledged element at the end of a test.
//!
//! ```text
//!   add 7   ├──────┤ ok at 3.1 s by n2, term 4
//!   heal                     ▼
//!   final read of n1            ├────┤ {1, 2, 3, 7}
//!   final read of n3            ├────┤ {1, 2, 3}          7 is missing: it began after 3.1 s
//! ```
//!
//! The check is linear in the number of elements and reads. It is sound: a set only grows, so a
//! read must contain every element whose add completed before the read began. It is not complete:
//! use [`crate::linearizability`] to find reads that only disagree about the order of adds.

pub(crate) mod facts;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::json;

use super::Scope;
use super::facts::UnexpectedCause;
use crate::finding::{Anomaly, Finding, Validity};
use crate::history::{Process, Time};
use crate::indirect::SortIndirectly;
use facts::{DuplicateElement, LossGroup, MissingElement, Presence, SetSummary, UnexpectedElement};

#[allow(deprecated)]
pub use crate::compat::lost_write::check;

/// One attempt to add an element to the set.
#[derive(Clone, Debug, PartialEq)]
pub struct Add {
    /// The element, which is unique within a run.
    pub element: i64,
    /// The process that invoked the add.
    pub process: Process,
    /// The time of the invocation.
    pub invoked: Time,
    /// The outcome of the add.
    pub outcome: AddOutcome,
    /// The `Event::index` of the invocation, by which anomalies refer to this add.
    pub event: u64,
}

/// The outcome of an add, as its client knows it.
#[derive(Clone, Debug, PartialEq)]
pub enum AddOutcome {
    /// The add succeeded. `node` and `term` are only reported, and do not affect the verdict.
    Acknowledged {
        /// The time of the acknowledgement.
        at: Time,
        /// The node that acknowledged the add, if known.
        node: Option<Arc<str>>,
        /// The term in which the node acknowledged the add, if known.
        term: Option<u64>,
    },
    /// The add is indeterminate: it may or may not have taken effect.
    Unknown,
    /// The add did not take effect, and never will.
    Failed,
}

/// One attempt to read the entire set.
#[derive(Clone, Debug, PartialEq)]
pub struct SetRead {
    /// The node that the request was sent to, if known.
    pub node: Option<Arc<str>>,
    /// The process that invoked the read.
    pub process: Process,
    /// The time of the invocation.
    pub invoked: Time,
    /// The time of the completion, if the read succeeded.
    pub returned: Option<Time>,
    /// The elements that the read returned, or `None` if it did not succeed.
    pub elements: Option<Vec<i64>>,
    /// Whether this is a final read, made after all faults were healed. Only an element that is
    /// missing from the final reads counts as lost.
    pub is_final: bool,
    /// The `Event::index` of the invocation, by which anomalies refer to this read.
    pub event: u64,
}

/// Checks `reads` against `adds`, and reports the anomalies that belong to `scope`.
///
/// | kind | meaning | scope |
/// |---|---|---|
/// | `lost_write` | an element is missing from every later final read | durability |
/// | `stale_read` | an element is missing from some later reads, but is not lost | contents |
/// | `unexpected_element` | a read returned an element that cannot have been added | contents |
/// | `duplicate_element` | a read returned an element more than once | contents |
///
/// The `events` of the first two kinds start with the add, followed by the reads that lack its
/// element. Those of the other two start with the read, followed by the adds of the element.
///
/// If there is no anomaly in any scope, and no successful final read began after an
/// acknowledgement, nothing was tested and the result is unknown.
pub fn check_set(adds: &[Add], reads: &[SetRead], scope: Scope) -> Finding {
    let mut check = SetCheck::new(adds, reads);
    for add in adds {
        check.find_missing(add);
    }
    check.find_unexpected();
    check.finding(adds, reads, scope)
}

#[derive(Default)]
struct SetCheck<'a> {
    reads: Vec<CompleteRead<'a>>,
    /// All adds, sorted by element.
    attempts: Vec<&'a Add>,
    lost: Vec<Anomaly>,
    /// The lost elements, grouped by the node and term that acknowledged them.
    lost_by: BTreeMap<Acknowledger, Vec<i64>>,
    stale: Vec<Anomaly>,
    unexpected: Vec<Anomaly>,
    /// The elements that a read returned more than once, each with the first such read.
    duplicates: BTreeMap<i64, &'a SetRead>,
    /// The number of indeterminate adds whose element is in a final read.
    recovered: usize,
    /// The number of adds that were acknowledged before a successful final read began. Only their
    /// loss can be detected.
    tested: usize,
}

/// The node and the term of an acknowledgement, if they are known.
type Acknowledger = (Option<Arc<str>>, Option<u64>);

/// A successful read.
struct CompleteRead<'a> {
    read: &'a SetRead,
    /// The elements of the read, sorted and without duplicates.
    elements: Vec<i64>,
}

impl CompleteRead<'_> {
    fn has(&self, element: i64) -> bool {
        self.elements.binary_search(&element).is_ok()
    }
}

impl<'a> SetCheck<'a> {
    fn new(adds: &'a [Add], reads: &'a [SetRead]) -> Self {
        let mut attempts: Vec<&Add> = adds.iter().collect();
        attempts.sort_indirectly(|add| add.element);
        let mut duplicates: BTreeMap<i64, &SetRead> = BTreeMap::new();
        let mut complete: Vec<CompleteRead<'a>> = Vec::new();
        for read in reads {
            let Some(listed) = &read.elements else {
                continue;
            };
            let mut elements = listed.clone();
            elements.sort_unstable();
            let repeated = elements.array_windows().filter(|[one, next]| one == next);
            for [element, _] in repeated {
                let first = duplicates.entry(*element).or_insert(read);
                if read.invoked < first.invoked {
                    *first = read;
                }
            }
            elements.dedup();
            complete.push(CompleteRead { read, elements });
        }
        complete.sort_indirectly(|complete| (complete.read.invoked, complete.read.event));
        SetCheck {
            reads: complete,
            attempts,
            duplicates,
            ..SetCheck::default()
        }
    }

    /// Reports the element of `add` if a read lacks it after it was known to be in the set.
    fn find_missing(&mut self, add: &Add) {
        let has = |complete: &&CompleteRead| complete.has(add.element);
        let acknowledged = matches!(add.outcome, AddOutcome::Acknowledged { .. });
        if add.outcome == AddOutcome::Unknown && self.finals().any(|complete| has(&complete)) {
            self.recovered += 1;
        }
        let Some((since, presence)) = self.earliest_presence(add) else {
            return;
        };
        let later = self.reads.iter().filter(|one| one.read.invoked > since);
        self.tested += usize::from(acknowledged && later.clone().any(|one| one.read.is_final));
        let (with, without): (Vec<&CompleteRead>, Vec<&CompleteRead>) = later.partition(has);
        let Some(first) = without.first() else {
            return;
        };
        let kept = with.iter().rev().find(|complete| complete.read.is_final);
        let is_lost = kept.is_none() && without.iter().any(|complete| complete.read.is_final);
        let facts = MissingElement {
            element: add.element,
            is_lost,
            presence,
            missing_from: first.read.into(),
            reads_missing: without.len(),
            present_in: kept.or(with.last()).map(|complete| complete.read.into()),
        };
        let reads = without.iter().map(|complete| complete.read.event);
        let anomaly = Anomaly::new(if is_lost { "lost_write" } else { "stale_read" }, &facts)
            .with_key(add.element.to_string())
            .with_events(std::iter::once(add.event).chain(reads));
        if is_lost {
            let by = match &add.outcome {
                AddOutcome::Acknowledged { node, term, .. } => (node.clone(), *term),
                AddOutcome::Unknown | AddOutcome::Failed => (None, None),
            };
            self.lost_by.entry(by).or_default().push(add.element);
            self.lost.push(anomaly);
        } else {
            self.stale.push(anomaly);
        }
    }

    /// Returns the earliest time at which the element of `add` was certainly in the set, and the
    /// proof: its acknowledgement, or a read that returned it. A set only grows, so every read that
    /// begins after that time must contain the element.
    fn earliest_presence(&self, add: &Add) -> Option<(Time, Presence)> {
        let containing = self.reads.iter().filter(|one| one.has(add.element));
        let returned = containing.filter_map(|one| Some((one.read.returned?, one.read)));
        let first_read = returned.min_by_key(|(time, _)| *time);
        match &add.outcome {
            AddOutcome::Acknowledged { at, node, term }
                if first_read.is_none_or(|(time, _)| *at <= time) =>
            {
                let presence = Presence::Acknowledged {
                    process: add.process,
                    time: *at,
                    node: node.as_deref().map(str::to_owned),
                    term: *term,
                };
                Some((*at, presence))
            }
            _ => first_read.map(|(time, read)| (time, Presence::Read(read.into()))),
        }
    }

    /// Reports the elements that were read although no add was attempted, every add failed, or
    /// every add was invoked after the read completed.
    fn find_unexpected(&mut self) {
        let mut reported = BTreeSet::new();
        for complete in &self.reads {
            for element in &complete.elements {
                let attempts = self.attempts(*element);
                let failed = |add: &&Add| add.outcome == AddOutcome::Failed;
                let returned = complete.read.returned;
                let too_late = |add: &&Add| returned.is_some_and(|read| read < add.invoked);
                let cause = if attempts.is_empty() {
                    UnexpectedCause::NeverAttempted
                } else if attempts.iter().all(failed) {
                    UnexpectedCause::AllAttemptsFailed
                } else if attempts.iter().all(too_late) {
                    UnexpectedCause::AttemptedLater
                } else {
                    continue;
                };
                if reported.insert(*element) {
                    let facts = UnexpectedElement {
                        element: *element,
                        read: complete.read.into(),
                        cause,
                    };
                    let adds = attempts.iter().map(|add| add.event);
                    let anomaly = Anomaly::new("unexpected_element", &facts)
                        .with_key(element.to_string())
                        .with_events(std::iter::once(complete.read.event).chain(adds));
                    self.unexpected.push(anomaly);
                }
            }
        }
    }

    /// Returns one anomaly for each duplicated element.
    fn duplicate_anomalies(&self) -> Vec<Anomaly> {
        let Some((&lowest, _)) = self.duplicates.first_key_value() else {
            return Vec::new();
        };
        let anomalies = self.duplicates.iter().map(|(&element, &read)| {
            let facts = DuplicateElement {
                element,
                read: read.into(),
                count: self.duplicates.len(),
                lowest,
            };
            let adds = self.attempts(element).iter().map(|add| add.event);
            Anomaly::new("duplicate_element", &facts)
                .with_key(element.to_string())
                .with_events(std::iter::once(read.event).chain(adds))
        });
        anomalies.collect()
    }

    fn attempts(&self, element: i64) -> &[&'a Add] {
        let attempts = &self.attempts;
        let from = attempts.partition_point(|add| add.element < element);
        let count = attempts[from..].partition_point(|add| add.element == element);
        &attempts[from..from + count]
    }

    fn finals(&self) -> impl Iterator<Item = &CompleteRead<'a>> {
        self.reads.iter().filter(|complete| complete.read.is_final)
    }

    fn finding(self, adds: &[Add], reads: &[SetRead], scope: Scope) -> Finding {
        let count = |outcome| adds.iter().filter(|add| add.outcome == outcome).count();
        let (failed, unknown) = (count(AddOutcome::Failed), count(AddOutcome::Unknown));
        let summary = SetSummary {
            scope,
            validity: self.validity(scope),
            acknowledged: adds.len() - failed - unknown,
            tested: self.tested,
            final_reads: self.finals().count(),
            final_reads_tried: reads.iter().filter(|read| read.is_final).count(),
            lost: self.lost.len(),
            stale: self.stale.len(),
            unexpected: self.unexpected.len(),
            duplicated: self.duplicates.len(),
            lost_by: loss_groups(&self.lost_by),
        };
        let statistics = [
            ("attempted", adds.len()),
            ("acknowledged", summary.acknowledged),
            ("failed", failed),
            ("unknown", unknown),
            ("tested", summary.tested),
            ("final_reads", summary.final_reads),
            ("final_reads_tried", summary.final_reads_tried),
            ("lost", summary.lost),
            ("stale", summary.stale),
            ("unexpected", summary.unexpected),
            ("duplicates", summary.duplicated),
            ("recovered", self.recovered),
        ];
        let (check, property) = match scope {
            Scope::Contents => ("set_contents", "set consistency"),
            Scope::All | Scope::Durability => ("lost_writes", "durability"),
        };
        let mut finding = Finding::new(check, summary.validity, &summary);
        finding.property = Some(property.to_owned());
        finding.statistics = statistics
            .map(|(name, count)| (name.to_owned(), json!(count)))
            .into();
        finding.counts.lost = Some(summary.lost as u64);
        let duplicates = self.duplicate_anomalies();
        if scope != Scope::Contents {
            finding.counts.acknowledged = Some(summary.tested as u64);
            finding.anomalies = self.lost;
        }
        if scope != Scope::Durability {
            finding.counts.operations = Some((adds.len() + reads.len()) as u64);
            finding.counts.unexpected = Some(summary.unexpected as u64);
            finding.counts.duplicated = Some(summary.duplicated as u64);
            let others = self.stale.into_iter().chain(self.unexpected);
            finding.anomalies.extend(others.chain(duplicates));
        }
        finding
    }

    fn validity(&self, scope: Scope) -> Validity {
        let has_losses = !self.lost.is_empty();
        let has_wrong_contents =
            !(self.stale.is_empty() && self.unexpected.is_empty() && self.duplicates.is_empty());
        let is_violated = match scope {
            Scope::All => has_losses || has_wrong_contents,
            Scope::Durability => has_losses,
            Scope::Contents => has_wrong_contents,
        };
        if is_violated {
            Validity::Invalid
        } else if has_losses || has_wrong_contents || self.tested > 0 {
            Validity::Valid
        } else {
            Validity::Unknown
        }
    }
}

/// Summarizes the lost elements of each node and term, largest group first.
fn loss_groups(lost: &BTreeMap<Acknowledger, Vec<i64>>) -> Vec<LossGroup> {
    let groups = lost.iter().filter_map(|((node, term), elements)| {
        Some(LossGroup {
            node: node.as_deref().map(str::to_owned),
            term: *term,
            count: elements.len(),
            lowest: *elements.iter().min()?,
            highest: *elements.iter().max()?,
        })
    });
    let mut groups: Vec<LossGroup> = groups.collect();
    groups.sort_indirectly(|group| std::cmp::Reverse(group.count));
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(element: i64, outcome: AddOutcome) -> Add {
        let second = 1_000_000_000 * element.unsigned_abs();
        Add {
            element,
            process: Process(1),
            invoked: Time(second),
            outcome,
            event: element.unsigned_abs() * 2,
        }
    }

    fn acknowledged(element: i64) -> Add {
        let at = Time(1_000_000_000 * element.unsigned_abs() + 500_000);
        let (node, term) = (Some("n2".into()), Some(4));
        add(element, AddOutcome::Acknowledged { at, node, term })
    }

    fn final_read(node: &str, elements: Option<&[i64]>) -> SetRead {
        SetRead {
            node: Some(node.into()),
            process: Process(9),
            invoked: Time(60_000_000_000),
            returned: elements.map(|_| Time(60_100_000_000)),
            elements: elements.map(<[i64]>::to_vec),
            is_final: true,
            event: 100,
        }
    }

    fn check(adds: &[Add], reads: &[SetRead]) -> Finding {
        check_set(adds, reads, Scope::All)
    }

    fn kinds(finding: &Finding) -> Vec<&str> {
        finding.anomalies.iter().map(|a| a.kind.as_str()).collect()
    }

    #[test]
    fn final_reads_decide_the_result() {
        let [one, two, late] = [1, 2, 70].map(acknowledged);
        let (unknown, failed) = (add(1, AddOutcome::Unknown), add(2, AddOutcome::Failed));
        let check = |adds: &[&Add], reads: &[&[i64]]| {
            let reads = Vec::from_iter(reads.iter().map(|seen| final_read("n1", Some(seen))));
            check(&Vec::from_iter(adds.iter().copied().cloned()), &reads)
        };
        // An element that is acknowledged after the read may be missing.
        for (other, seen, tested) in [(&two, &[1, 2][..], 2), (&late, &[1], 1)] {
            let finding = check(&[&one, other], &[seen]);
            assert_eq!(finding.validity, Validity::Valid, "{finding:?}");
            assert_eq!(finding.statistics["tested"], tested);
        }
        let invented = "unexpected_element unexpected_element duplicate_element";
        for (finding, expected) in [
            (check(&[&one], &[&[], &[1]]), "stale_read"),
            (check(&[&one, &two], &[&[]]), "lost_write lost_write"),
            (check(&[&one, &late], &[&[1, 70]]), "unexpected_element"),
            (check(&[&one, &failed], &[&[1, 2, 3, 3]]), invented),
        ] {
            assert_eq!(finding.validity, Validity::Invalid);
            assert_eq!(kinds(&finding).join(" "), expected);
        }
        assert_eq!(check(&[&one], &[]).validity, Validity::Unknown);
        let unacknowledged = check(&[&unknown, &failed], &[&[1]]);
        assert_eq!(unacknowledged.validity, Validity::Unknown);
        assert_eq!(unacknowledged.statistics["recovered"], 1);
    }

    #[test]
    fn lost_element_reports_its_acknowledgement() {
        let adds = [acknowledged(1), acknowledged(2)];
        let reads = [final_read("n1", Some(&[1])), final_read("n3", Some(&[1]))];
        let finding = check(&adds, &reads);
        assert_eq!(finding.validity, Validity::Invalid);
        assert_eq!(kinds(&finding), ["lost_write"]);
        assert_eq!(
            finding.anomalies[0].details["presence"],
            json!({"type": "acknowledged", "process": 1, "time": 2_000_500_000_u64, "node": "n2",
                "term": 4})
        );
        assert_eq!(finding.anomalies[0].details["reads_missing"], 2);
        assert_eq!(finding.anomalies[0].events, [4, 100, 100]);
    }

    #[test]
    fn each_duplicate_names_its_read_and_its_add() {
        let reads = [final_read("n1", Some(&[1, 2, 2, 3, 3]))];
        let finding = check(&[1, 2, 3].map(acknowledged), &reads);
        let events = finding.anomalies.iter().map(|anomaly| &anomaly.events[..]);
        assert_eq!(Vec::from_iter(events), [[100, 4], [100, 6]]);
        assert_eq!(finding.anomalies[1].details["element"], 3);
    }

    #[test]
    fn losses_are_grouped_by_node_and_term() {
        let adds: Vec<Add> = (1..=9).map(acknowledged).collect();
        let finding = check(&adds, &[final_read("n1", Some(&[5]))]);
        assert_eq!(finding.anomalies.len(), 8);
        assert_eq!(
            finding.details["lost_by"],
            json!([{"node": "n2", "term": 4, "count": 8, "lowest": 1, "highest": 9}])
        );
    }

    #[test]
    fn observed_indeterminate_add_must_persist() {
        let adds = [acknowledged(1), add(7, AddOutcome::Unknown)];
        let first = final_read("n1", Some(&[1, 7]));
        let second = SetRead {
            invoked: Time(61_000_000_000),
            ..final_read("n2", Some(&[1]))
        };
        let finding = check(&adds, &[first.clone(), second]);
        assert_eq!(kinds(&finding), ["lost_write"]);
        let details = &finding.anomalies[0].details;
        assert_eq!(details["presence"]["type"], "read");
        assert_eq!(details["presence"]["node"], "n1");
        assert_eq!(details["missing_from"]["node"], "n2");
        // A read that overlaps the first read may be ordered before it.
        let overlapping = SetRead {
            invoked: Time(60_050_000_000),
            ..final_read("n2", Some(&[1]))
        };
        assert_eq!(
            check(&adds, &[first, overlapping]).validity,
            Validity::Valid
        );
    }

    #[test]
    fn each_scope_reports_only_its_own_anomalies() {
        use Validity::{Invalid, Valid};
        let check = |elements, scope| {
            let adds = [acknowledged(1), acknowledged(2)];
            check_set(&adds, &[final_read("n1", Some(elements))], scope)
        };
        assert_eq!(kinds(&check(&[1, 9], Scope::Durability)), ["lost_write"]);
        assert_eq!(
            kinds(&check(&[1, 9], Scope::Contents)),
            ["unexpected_element"]
        );
        let scopes = [Scope::Durability, Scope::Contents];
        assert_eq!(
            scopes.map(|scope| check(&[1], scope).validity),
            [Invalid, Valid]
        );
        assert_eq!(
            scopes.map(|scope| check(&[1, 2, 9], scope).validity),
            [Valid, Invalid]
        );
        let counts = check(&[1], Scope::Durability).counts;
        assert_eq!((counts.acknowledged, counts.lost), (Some(2), Some(1)));
    }

    #[test]
    fn wording() {
        let adds = [1, 2, 3, 70].map(acknowledged);
        let adds = [&adds[..], &[add(4, AddOutcome::Failed)]].concat();
        let wrong = [
            final_read("n1", Some(&[1, 1, 4, 9, 70])),
            final_read("n3", Some(&[1, 2, 2])),
        ];
        let mut lines = Vec::new();
        for scope in [Scope::All, Scope::Durability, Scope::Contents] {
            lines.push(format!(
                "{scope:?} => {}",
                check_set(&adds, &wrong, scope).details
            ));
        }
        let anomalies = check(&adds, &wrong).anomalies.into_iter();
        lines.extend(anomalies.map(|one| format!("{} => {}", one.kind, one.details)));
        for (case, finding) in [
            ("no adds", check(&[], &[])),
            ("no reads", check(&adds, &[final_read("n1", None)])),
            (
                "late add",
                check(&adds[3..], &[final_read("n1", Some(&[]))]),
            ),
        ] {
            assert_eq!(finding.validity, Validity::Unknown, "{case}");
            lines.push(format!("{case} => {}", finding.details));
        }
        insta::assert_snapshot!(lines.join("\n"));
    }
}
