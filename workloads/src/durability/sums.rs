//! Durability of counters and accounts: a final value must equal the initial value plus all
//! acknowledged changes plus some subset of the indeterminate changes.
//!
//! ```text
//!   add 5 ├──┤ ok    add 3 ├──┤ ok    add 4 ├─── (unknown)      final read: 8 or 12, not 5, not 9
//! ```
//!
//! If it does not, [`explain`] looks for the acknowledged changes that account for the difference.

mod consecutive;
mod explain;
mod indeterminate;
mod monotonic;

use super::{Acknowledgement, Acknowledgers};
use crate::check::Checker;
use crate::facts::{Inconclusive, Object, ReadAt, SumChange, SumName, Summary};
use crate::finding::{Conclusion, count_writes};
use crate::pairing::{Operation, OperationChecker, paired};
use crate::placeholder::Placeholders;
use crate::window::RESERVED_KEYS;
use explain::TOTAL_STEPS;
use indeterminate::{IndeterminateChanges, IndeterminateTotals};
use ordeal_checker::finding::{Anomaly, Finding};
use ordeal_checker::history::{Event, Process, Time};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Describes how to extract additions and reads from the events of a workload.
#[derive(Clone, Copy)]
pub(crate) struct SumDurability {
    /// The kind of object that holds a sum.
    pub(crate) object: Object,
    /// The initial value of every sum.
    pub(crate) initial: i64,
    /// Returns the sums that an invocation changes, each with its delta.
    pub(crate) adds: fn(&Event) -> Vec<(SumName, i64)>,
    /// Returns the sums that a read observed, given its invocation and its result.
    pub(crate) reads: fn(&Event, &Value) -> Vec<(SumName, i64)>,
}

impl SumDurability {
    pub(crate) fn checker(self) -> Box<dyn Checker> {
        paired(SumDurabilityChecker {
            check: self,
            acknowledgers: Acknowledgers::default(),
            placeholders: Placeholders::default(),
            indices: BTreeMap::new(),
            sums: Vec::new(),
            changes: Vec::new(),
            indeterminate: IndeterminateTotals::default(),
            unacknowledged: Vec::new(),
            final_reads: Vec::new(),
        })
    }
}

/// An index into `SumDurabilityChecker::sums`.
type SumIndex = usize;

/// The state of one counter or account.
struct Sum {
    name: SumName,
    /// The initial value plus all acknowledged changes.
    acknowledged: i64,
    /// The possible totals of the indeterminate changes.
    indeterminate: IndeterminateChanges,
    /// The indices of the acknowledged changes to this sum, in order of acknowledgement.
    changes: Vec<usize>,
}

/// An acknowledged operation and its delta for each sum that it changed.
struct Change {
    added: Vec<(SumIndex, i64)>,
    acknowledgement: Acknowledgement,
}

/// An indeterminate operation and its delta for each sum that it may have changed.
struct UnacknowledgedChange {
    added: Vec<(SumIndex, i64)>,
    process: Process,
    invoked: Time,
    event: u64,
}

/// A final read of one or more sums.
struct SumRead {
    seen: Vec<(SumIndex, i64)>,
    node: Option<String>,
    at: Time,
    returned: Time,
    event: u64,
}

struct SumDurabilityChecker {
    check: SumDurability,
    acknowledgers: Acknowledgers,
    placeholders: Placeholders,
    indices: BTreeMap<SumName, SumIndex>,
    sums: Vec<Sum>,
    changes: Vec<Change>,
    indeterminate: IndeterminateTotals,
    unacknowledged: Vec<UnacknowledgedChange>,
    final_reads: Vec<SumRead>,
}

impl OperationChecker for SumDurabilityChecker {
    fn record(&mut self, operation: &Operation) {
        let invocation = &operation.invocation;
        let added = (self.check.adds)(invocation).into_iter();
        let added: Vec<(SumIndex, i64)> = added.map(|one| self.index(one)).collect();
        if let Some(acknowledgement) = Acknowledgement::of(operation, &mut self.acknowledgers) {
            if !added.is_empty() {
                for (index, delta) in &added {
                    let sum = &mut self.sums[*index];
                    sum.acknowledged = sum.acknowledged.saturating_add(*delta);
                    sum.changes.push(self.changes.len());
                }
                self.changes.push(Change {
                    added,
                    acknowledgement,
                });
            }
        } else if !operation.has_failed() && !added.is_empty() {
            self.indeterminate.add(&added);
            for (index, delta) in &added {
                self.sums[*index].indeterminate.add(*delta);
            }
            self.unacknowledged.push(UnacknowledgedChange {
                added,
                process: invocation.process,
                invoked: invocation.time,
                event: invocation.index,
            });
        }
        if let Some(completion) = operation.success().filter(|_| operation.is_final()) {
            self.placeholders.observe(completion);
            let seen = (self.check.reads)(invocation, &completion.value).into_iter();
            let seen: Vec<(SumIndex, i64)> = seen.map(|one| self.index(one)).collect();
            self.final_reads.extend((!seen.is_empty()).then(|| SumRead {
                seen,
                node: invocation.node.clone(),
                at: invocation.time,
                returned: completion.time,
                event: invocation.index,
            }));
        }
    }

    fn finding(self) -> Finding {
        // Report reads that returned the same values together.
        let mut groups: BTreeMap<&[(SumIndex, i64)], Vec<&SumRead>> = BTreeMap::new();
        for read in &self.final_reads {
            groups.entry(&read.seen).or_default().push(read);
        }
        let (mut wrong, mut anomalies): (usize, Vec<Anomaly>) = (0, Vec::new());
        let mut steps = TOTAL_STEPS;
        for reads in groups.values() {
            let found = self.anomalies(reads, &mut steps);
            wrong += if found.is_empty() { 0 } else { reads.len() };
            anomalies.extend(found);
        }
        if anomalies.is_empty() {
            anomalies = self.contradictions();
            wrong = anomalies.len();
        }
        let (final_reads, object) = (self.final_reads.len(), self.check.object);
        let reads = self.final_reads.iter().flat_map(|read| &read.seen);
        let read_sums: BTreeSet<SumIndex> = reads.map(|(sum, _)| *sum).collect();
        let inconclusive = match (
            self.changes.len().min(final_reads),
            self.count_unread(&read_sums),
        ) {
            (0, _) => Some(Inconclusive::NothingRead { object }),
            (_, 0) => None,
            (_, count) => Some(Inconclusive::Unread { object, count }),
        };
        let is_tested =
            |change: &&Change| change.added.iter().any(|(sum, _)| read_sums.contains(sum));
        let acknowledged = self.changes.iter().filter(is_tested).count();
        let lost = count_writes(&anomalies, "lost_write");
        let conclusion = Conclusion {
            check: "lost_writes",
            summary: Summary::Sums {
                object,
                acknowledged,
                final_reads,
                wrong_reads: wrong,
            },
            inconclusive,
            anomalies,
            statistics: &[
                ("acknowledged", self.changes.len()),
                ("final_reads", final_reads),
            ],
        };
        conclusion.into_durability_finding(acknowledged, lost)
    }
}

impl From<&SumRead> for ReadAt {
    fn from(read: &SumRead) -> Self {
        ReadAt {
            node: read.node.clone(),
            at: read.at,
        }
    }
}

impl SumDurabilityChecker {
    /// Replaces the name in a `(name, value)` pair with its index, registering a new sum if needed.
    fn index(&mut self, (name, value): (SumName, i64)) -> (SumIndex, i64) {
        if let Some(known) = self.indices.get(&name) {
            return (*known, value);
        }
        let index = self.sums.len();
        self.indices.insert(name.clone(), index);
        self.sums.push(Sum {
            name,
            acknowledged: self.check.initial,
            indeterminate: IndeterminateChanges::default(),
            changes: Vec::new(),
        });
        (index, value)
    }

    /// Returns the indices of the acknowledged changes to any of `sums`, in order of
    /// acknowledgement.
    fn changes_of(&self, sums: impl Iterator<Item = SumIndex>) -> Vec<usize> {
        let changes = sums.flat_map(|sum| self.sums[sum].changes.iter().copied());
        Vec::from_iter(changes.collect::<BTreeSet<usize>>())
    }

    /// Returns true if indeterminate changes can account for each sum's `excess` (its observed
    /// minus its acknowledged value), taking each sum separately.
    fn is_each_possible(&self, excess: &[(SumIndex, i64)]) -> bool {
        excess
            .iter()
            .all(|(sum, excess)| self.sums[*sum].indeterminate.has(*excess))
    }

    /// Returns the number of sums that were changed but are not in `read`, excluding those of
    /// probes.
    fn count_unread(&self, read: &BTreeSet<SumIndex>) -> usize {
        let is_probe = |name: &SumName| match name {
            SumName::Counter(key) => key.parse().is_ok_and(|key: u64| key >= RESERVED_KEYS),
            SumName::Account(_) => false,
        };
        let is_unread = |(index, sum): &(SumIndex, &Sum)| {
            !sum.changes.is_empty() && !read.contains(index) && !is_probe(&sum.name)
        };
        self.sums.iter().enumerate().filter(is_unread).count()
    }

    /// Returns the facts of the acknowledged change at `index`.
    fn change_facts(&self, index: usize) -> SumChange {
        let change = &self.changes[index];
        SumChange {
            deltas: self.named(&change.added),
            write: (&change.acknowledgement).into(),
        }
    }

    /// Replaces the index of each sum in `added` with its name.
    fn named(&self, added: &[(SumIndex, i64)]) -> Vec<(SumName, i64)> {
        let name = |(sum, delta): &(SumIndex, i64)| (self.sums[*sum].name.clone(), *delta);
        added.iter().map(name).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::WorkloadName;
    use crate::check::Axis;
    use crate::samples::{finding_of, rendered};
    use ordeal_checker::finding::Validity;
    use serde_json::json;

    /// Checks the additions `adds`, which are separated by commas, and two final reads of `last`.
    fn check_counter(adds: &str, last: i64) -> Finding {
        let adds = String::from_iter(adds.split(',').map(|add| format!("1 add k1 {add};")));
        let read = format!("8 read k1 final → {last};");
        finding("counter", &(adds + &read.repeat(2)))
    }

    /// Returns 40 additions of distinct powers of two, and a final read that lacks `missing`.
    fn powers(key: u64, missing: i64) -> String {
        let adds = (0..40).map(|power| format!("1 add k{key} {};", 1_i64 << power));
        String::from_iter(adds) + &format!("8 read k{key} final → {};", (1 << 40) - 1 - missing)
    }

    fn finding(name: &str, text: &str) -> Finding {
        let checks = name.parse::<WorkloadName>().unwrap().build(2).checks();
        let sums = checks.iter().find(|check| check.axis() == Axis::Durability);
        finding_of(sums.unwrap().start(), text)
    }

    fn anomalies(finding: &Finding) -> Vec<(&str, &[u64])> {
        let anomalies = finding.anomalies.iter();
        let anomalies = anomalies.map(|anomaly| (anomaly.kind.as_str(), &anomaly.events[..]));
        anomalies.collect()
    }

    #[test]
    fn single_lost_addition_is_identified() {
        let lost = check_counter("5, 3, 9", 14);
        assert_eq!(anomalies(&lost), [("lost_write", &[2, 6, 8][..])]);
        assert_eq!(lost.counts.lost, Some(1));
        assert_eq!(lost.counts.acknowledged, Some(3));
        assert_eq!(lost.details["wrong_reads"], 2);
        insta::assert_snapshot!(rendered(&lost));
    }

    #[test]
    fn indeterminate_transfers_do_not_hide_a_loss() {
        let text = r#"1 transfer {"from":2,"to":0,"amount":5} ?;
            1 transfer {"from":1,"to":3,"amount":5} ?; 1 transfer {"from":0,"to":1,"amount":5};
            2 read final → {"0":100,"1":100,"2":100,"3":100,"4":100,"5":100,"6":100,"7":100}"#;
        let lost = finding("bank", text);
        assert_eq!(lost.validity, Validity::Invalid, "{lost:?}");
        assert_eq!(anomalies(&lost), [("lost_write", &[4, 6][..])]);
    }

    #[test]
    fn unread_counter_makes_the_result_unknown() {
        let probe = RESERVED_KEYS + 31;
        let text = format!("1 add k1 5; 1 add k2 5; 1 add k{probe} 5; 8 read k1 final → 5");
        let half = finding("counter", &text);
        assert_eq!(half.validity, Validity::Unknown);
        let expected = json!({"type": "unread", "object": "counter", "count": 1});
        assert_eq!(half.details.fields(), &expected);
    }

    #[test]
    fn smallest_explanation_is_reported() {
        let lost = check_counter("1, 10, 100, 1000", 1001);
        let events = [("lost_write", &[4, 8, 10][..]), ("lost_write", &[2, 8, 10])];
        assert_eq!(anomalies(&lost), events);
    }

    #[test]
    fn ambiguous_loss_lists_candidates_newest_first() {
        let lost = check_counter(&["3"; 9].join(","), 24);
        assert_eq!(
            anomalies(&lost),
            [("wrong_sum", &[18, 20, 16, 14, 12, 10, 8][..])]
        );
        let missing = &lost.anomalies[0].details["suspects"]["missing"];
        assert_eq!(missing["has_more"], true);
        assert_eq!(missing["sets"][0][0]["write"]["at"], 17_000_000_000_u64);
        let duplicated = check_counter("3, 4", 11);
        assert_eq!(anomalies(&duplicated), [("wrong_sum", &[4, 6, 2][..])]);
        let suspects = &duplicated.anomalies[0].details["suspects"];
        assert_eq!(
            suspects["duplicated"]["sets"][0][0]["deltas"],
            json!([[{"counter": "1"}, 4]])
        );
        let nothing = check_counter("3, 4", 1_000);
        assert_eq!(anomalies(&nothing), [("wrong_sum", &[4, 6][..])]);
        let indeterminate = check_counter("5, 4 ?", 7);
        insta::assert_snapshot!(
            [&lost, &duplicated, &nothing, &indeterminate]
                .map(rendered)
                .join("\n\n")
        );
    }

    #[test]
    fn indeterminate_addition_that_is_applied_twice_is_not_a_loss() {
        // Either 30 was applied twice, or 62 was applied and 2 is lost.
        let found = check_counter("100, 2, 30 ?, 62 ?", 162);
        assert_eq!(anomalies(&found), [("wrong_sum", &[8, 10, 2, 4][..])]);
        assert_eq!(found.counts.lost, Some(0));
        let suspects = &found.anomalies[0].details["suspects"];
        assert_eq!(suspects["duplicated_indeterminate"][0]["deltas"][0][1], 30);
    }

    #[test]
    fn single_loss_is_found_after_the_budget_is_exhausted() {
        // Each of 50 counters lacks six of its 40 additions. The last counter lacks only one.
        let text = String::from_iter((0..50).map(|key| powers(key, 0b1010_1010_1010)));
        let found = finding("counter", &(text + &powers(50, 1 << 7)));
        let kinds: Vec<&str> = anomalies(&found).iter().map(|(kind, _)| *kind).collect();
        assert_eq!(kinds[..50], ["wrong_sum"; 50]);
        assert_eq!(kinds[50..], ["lost_write"]);
    }

    #[test]
    fn consecutive_lost_changes_are_reported_together() {
        let anomaly = &finding("counter", &powers(1, (1 << 30) - (1 << 20))).anomalies[0];
        assert_eq!(anomaly.details["suspects"]["count"], 10);
        assert_eq!(anomaly.details["suspects"]["from"], 41_000_000_000_u64);
        insta::assert_snapshot!(anomaly.details.to_string());
        assert_eq!(anomaly.events.len(), 11, "the read and the ten lost writes");
    }

    #[test]
    fn indeterminate_addition_is_all_or_nothing() {
        let validity = |last| check_counter("5, 3, 4 ?", last).validity;
        assert_eq!([8, 12].map(validity), [Validity::Valid; 2]);
        assert_eq!([5, 9].map(validity), [Validity::Invalid; 2]);
    }

    #[test]
    fn lost_transfer_is_reported_once() {
        let text = r#"1 transfer {"from":0,"to":7,"amount":5};
            1 transfer {"from":1,"to":7,"amount":4}; 2 read final → {"0":95,"1":100,"7":105}"#;
        let lost = finding("bank", text);
        assert_eq!(anomalies(&lost), [("lost_write", &[2, 4][..])]);
        assert_eq!(lost.counts.lost, Some(1));
        insta::assert_snapshot!(rendered(&lost));
    }

    #[test]
    fn later_read_must_keep_an_indeterminate_addition() {
        let text = "1 add k1 5; 1 add k1 4 ?; 8 read k1 final → 9; 8 read k1 final → 5";
        let finding = finding("counter", text);
        assert_eq!(anomalies(&finding), [("wrong_sum", &[6, 4][..])]);
        insta::assert_snapshot!(rendered(&finding));
    }
}
