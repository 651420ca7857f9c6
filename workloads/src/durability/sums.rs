//! Numbers that are added to: what is there at the end is the sum of what was acknowledged, and of
//! any part of what nobody knows of.
//!
//! ```text
//!   add 5 ├──┤ ok    add 3 ├──┤ ok    add 4 ├─── (unknown)      final read: 8 or 12, not 5, not 9
//! ```
//!
//! Where it is another sum, the acknowledged changes are told that explain it: see [`explain`].

mod consecutive;
mod explain;
mod monotonic;
mod unknown;

use super::{Acknowledgement, Acknowledgers, were};
use crate::check::Checker;
use crate::finding::Conclusion;
use crate::pairing::{Operation, OperationChecker, paired};
use crate::window::FREE;
use explain::TRIES_IN_ALL;
use ordeal_checker::history::{Event, Time};
use ordeal_checker::verdict::{Anomaly, Finding};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use unknown::{UnknownChanges, UnknownTotals};

/// How the sums of a workload are read.
#[derive(Clone, Copy)]
pub(crate) struct SumDurability {
    /// What one sum is called: `account`, `counter`.
    pub(crate) noun: &'static str,
    /// What each holds at first.
    pub(crate) first: i64,
    /// What an invocation adds, and to which.
    pub(crate) adds: fn(&Event) -> Vec<(String, i64)>,
    /// What a read has seen, by its invocation and its result.
    pub(crate) reads: fn(&Event, &Value) -> Vec<(String, i64)>,
}

impl SumDurability {
    pub(crate) fn checker(self) -> Box<dyn Checker> {
        paired(SumDurabilityJudge {
            check: self,
            acknowledgers: Acknowledgers::default(),
            indices: BTreeMap::new(),
            sums: Vec::new(),
            changes: Vec::new(),
            unknown: UnknownTotals::default(),
            final_reads: Vec::new(),
        })
    }
}

/// The place of a sum among all.
type SumIndex = usize;

/// What is known of one sum.
struct Sum {
    name: String,
    /// What all acknowledged changes make.
    acknowledged: i64,
    /// Those of unknown outcome.
    unknown: UnknownChanges,
    /// The acknowledged changes of it, in the order in which they were.
    changes: Vec<usize>,
}

/// An acknowledged change: what it added, and to which sums.
struct Change {
    added: Vec<(SumIndex, i64)>,
    acknowledgement: Acknowledgement,
}

/// A final read of some sums.
struct SumRead {
    seen: Vec<(SumIndex, i64)>,
    node: Option<String>,
    at: Time,
    returned: Time,
    event: u64,
}

struct SumDurabilityJudge {
    check: SumDurability,
    acknowledgers: Acknowledgers,
    indices: BTreeMap<String, SumIndex>,
    sums: Vec<Sum>,
    changes: Vec<Change>,
    unknown: UnknownTotals,
    final_reads: Vec<SumRead>,
}

impl OperationChecker for SumDurabilityJudge {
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
        } else if !operation.has_failed() {
            self.unknown.add(&added);
            for (index, delta) in added {
                self.sums[index].unknown.add(delta);
            }
        }
        if let Some(completion) = operation.success().filter(|_| operation.is_final()) {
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
        // Nodes that tell the same are told of at once.
        let mut alike: BTreeMap<&[(SumIndex, i64)], Vec<&SumRead>> = BTreeMap::new();
        for read in &self.final_reads {
            alike.entry(&read.seen).or_default().push(read);
        }
        let (mut wrong, mut anomalies): (usize, Vec<Anomaly>) = (0, Vec::new());
        let mut tries = TRIES_IN_ALL;
        for reads in alike.values() {
            let found = self.anomalies(reads, &mut tries);
            wrong += if found.is_empty() { 0 } else { reads.len() };
            anomalies.extend(found);
        }
        if anomalies.is_empty() {
            anomalies = self.contradictions();
            wrong = anomalies.len();
        }
        let (reads, noun) = (self.final_reads.len(), self.check.noun);
        let writes = self.changes.len();
        let doubt = match (writes.min(reads), self.unread()) {
            (0, _) => Some(format!("no {noun} was changed and then read at the end")),
            (_, 0) => None,
            (_, unread) => Some(format!(
                "{} changed and not read at the end; no final read has another sum",
                were(unread, noun)
            )),
        };
        let conclusion = Conclusion {
            check: "lost_writes",
            invalid: format!("{wrong} of {reads} final reads of {noun}s have another sum"),
            doubt,
            valid: format!("every final read of {noun}s has all of {writes} acknowledged changes"),
            statistics: &[("acknowledged", writes), ("final_reads", reads)],
        };
        conclusion.with(anomalies)
    }
}

impl SumDurabilityJudge {
    fn index(&mut self, (name, value): (String, i64)) -> (SumIndex, i64) {
        if let Some(known) = self.indices.get(&name) {
            return (*known, value);
        }
        let index = self.sums.len();
        self.indices.insert(name.clone(), index);
        self.sums.push(Sum {
            name,
            acknowledged: self.check.first,
            unknown: UnknownChanges::default(),
            changes: Vec::new(),
        });
        (index, value)
    }

    /// The acknowledged changes of any of these sums, in the order in which they were.
    fn changes_of(&self, sums: impl Iterator<Item = SumIndex>) -> Vec<usize> {
        let changes = sums.flat_map(|sum| self.sums[sum].changes.iter().copied());
        Vec::from_iter(changes.collect::<BTreeSet<usize>>())
    }

    /// Whether changes of unknown outcome may have added that, to each sum taken alone.
    fn is_each_possible(&self, over: &[(SumIndex, i64)]) -> bool {
        over.iter()
            .all(|(sum, over)| self.sums[*sum].unknown.has(*over))
    }

    /// How many were changed, and no final read has them; but for what shows that a node serves.
    fn unread(&self) -> usize {
        let reads = self.final_reads.iter().flat_map(|read| &read.seen);
        let read: BTreeSet<SumIndex> = reads.map(|(sum, _)| *sum).collect();
        let is_probe = |name: &str| {
            let key = name.strip_prefix('k').and_then(|key| key.parse().ok());
            key.is_some_and(|key: u64| key >= FREE)
        };
        let is_unread = |(index, sum): &(SumIndex, &Sum)| {
            !sum.changes.is_empty() && !read.contains(index) && !is_probe(&sum.name)
        };
        self.sums.iter().enumerate().filter(is_unread).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::{Axis, DEFAULT_BUDGET};
    use crate::request::Request;
    use crate::samples::history;
    use crate::{Key, WorkloadName};
    use ordeal_checker::verdict::Validity;
    use serde_json::json;

    /// What is said of the counter to which these were added, acknowledged or not, and that is read
    /// at the end by two nodes.
    fn judged(adds: &[(i64, bool)], last: i64) -> Finding {
        let add = |(delta, is_known): &(i64, bool)| {
            let result = is_known.then_some(Value::Null);
            (1, Request::of("add", Key(1), *delta), result, "")
        };
        let read = || Request::of("read", Key(1), Value::Null);
        let reads = [8, 9].map(|process| (process, read(), Some(json!(last)), "final"));
        let lines: Vec<_> = adds.iter().map(add).chain(reads).collect();
        finding("counter", &history(&lines))
    }

    fn finding(name: &str, events: &[Event]) -> Finding {
        let load = name.parse::<WorkloadName>().unwrap().build(2);
        let mut checks = load.checks().into_iter();
        let sums = checks.find(|check| check.axis() == Axis::Durability);
        let judged = sums.unwrap().run(events, &DEFAULT_BUDGET);
        judged.unwrap().finding.into()
    }

    fn anomalies(finding: &Finding) -> Vec<(&str, &[u64])> {
        let anomalies = finding.anomalies.iter();
        let anomalies = anomalies.map(|anomaly| (anomaly.kind.as_str(), &anomaly.events[..]));
        anomalies.collect()
    }

    #[test]
    fn the_one_addition_that_is_missing_is_told_with_who_had_it() {
        let lost = judged(&[(5, true), (3, true), (9, true)], 14);
        assert_eq!(anomalies(&lost), [("lost_write", &[2, 6, 8][..])]);
        assert_eq!(
            lost.anomalies[0].message,
            "3 added to k1 was acknowledged to p1 at 3.000000 s by n1 in term 3, and is missing: \
             the final read of n1 at 6.000000 s, and one other, has 14 in k1, where what was \
             acknowledged makes 17"
        );
        assert_eq!(
            lost.summary,
            "2 of 2 final reads of counters have another sum"
        );
    }

    #[test]
    fn a_lost_transfer_is_no_part_of_those_that_nobody_knows_of() {
        let transfer = |from: u64, to: u64| {
            let asked = json!({"from": from, "to": to, "amount": 5});
            Request::whole("transfer", asked)
        };
        let balances: serde_json::Map<_, _> = (0..8).map(|n| (n.to_string(), json!(100))).collect();
        let read = Request::whole("read", Value::Null);
        let lost = finding(
            "bank",
            &history(&[
                (1, transfer(2, 0), None, ""),
                (2, transfer(1, 3), None, ""),
                (3, transfer(0, 1), Some(Value::Null), ""),
                (8, read, Some(balances.into()), "final"),
            ]),
        );
        assert_eq!(lost.validity, Validity::Invalid, "{lost:?}");
        assert_eq!(anomalies(&lost), [("lost_write", &[4, 6][..])]);
    }

    #[test]
    fn a_counter_that_nobody_read_at_the_end_may_have_lost_something() {
        let add = |key| (1, Request::of("add", Key(key), 5), Some(Value::Null), "");
        let read = Request::of("read", Key(1), Value::Null);
        let half = [
            add(1),
            add(2),
            add(FREE + 31),
            (8, read, Some(json!(5)), "final"),
        ];
        let half = finding("counter", &history(&half));
        assert_eq!(half.validity, Validity::Unknown);
        assert!(
            half.summary
                .starts_with("1 counter was changed and not read")
        );
    }

    #[test]
    fn the_fewest_that_explain_a_sum_are_told() {
        let lost = judged(&[(1, true), (10, true), (100, true), (1000, true)], 1001);
        let events = [("lost_write", &[4, 8, 10][..]), ("lost_write", &[2, 8, 10])];
        assert_eq!(anomalies(&lost), events);
    }

    #[test]
    fn who_may_have_been_lost_is_told_with_the_others_the_newest_first() {
        let lost = judged(&[(3, true); 9], 24);
        assert_eq!(
            anomalies(&lost),
            [("wrong_sum", &[18, 20, 16, 14, 12, 10, 8][..])]
        );
        let message = &lost.anomalies[0].message;
        let words = "any of these may be missing, or an older one: 3 added to k1, acknowledged to \
                     p1 at 17.000000 s by n1 in term 3; 3 added";
        assert!(message.contains(words), "{message}");
        let duplicated = judged(&[(3, true), (4, true)], 11);
        assert_eq!(anomalies(&duplicated), [("wrong_sum", &[4, 6, 2][..])]);
        assert!(
            duplicated.anomalies[0]
                .message
                .contains("may be there twice")
        );
        let nothing = judged(&[(3, true), (4, true)], 1_000);
        assert_eq!(anomalies(&nothing), [("wrong_sum", &[4, 6][..])]);
    }

    #[test]
    fn a_single_change_is_found_however_much_else_is_wrong() {
        // Of each of many counters six of forty additions are missing, and of the last one.
        let mut lines = Vec::new();
        let mut count = |key: u64, missing: i64| {
            let add = |delta: i64| Request::of("add", Key(key), 1_i64 << delta);
            lines.extend((0..40).map(|delta| (1, add(delta), Some(Value::Null), "")));
            let (read, last) = (
                Request::of("read", Key(key), Value::Null),
                (1_i64 << 40) - 1,
            );
            lines.push((8, read, Some(json!(last - missing)), "final"));
        };
        (0..50).for_each(|key| count(key, 0b1010_1010_1010));
        count(50, 1 << 7);
        let found = finding("counter", &history(&lines));
        let kinds: Vec<&str> = anomalies(&found).iter().map(|(kind, _)| *kind).collect();
        assert_eq!(kinds[..50], ["wrong_sum"; 50]);
        assert_eq!(kinds[50..], ["lost_write"]);
    }

    #[test]
    fn what_nobody_knows_of_is_there_as_a_whole_or_not_at_all() {
        let validity = |last| judged(&[(5, true), (3, true), (4, false)], last).validity;
        assert_eq!([8, 12].map(validity), [Validity::Valid; 2]);
        assert_eq!([5, 9].map(validity), [Validity::Invalid; 2]);
    }

    #[test]
    fn a_lost_transfer_is_told_once_for_both_of_its_accounts() {
        let transfer = |from: u64, amount: i64| {
            let asked = json!({"from": from, "to": 7, "amount": amount});
            (1, Request::whole("transfer", asked), Some(Value::Null), "")
        };
        let balances = json!({"0": 95, "1": 100, "7": 105});
        let read = Request::whole("read", Value::Null);
        let lines = [
            transfer(0, 5),
            transfer(1, 4),
            (2, read, Some(balances), "final"),
        ];
        let lost = finding("bank", &history(&lines));
        assert_eq!(anomalies(&lost), [("lost_write", &[2, 4][..])]);
        let message = &lost.anomalies[0].message;
        assert!(
            message.starts_with("4 moved from account 1 to account 7 was"),
            "{message}"
        );
    }
}
