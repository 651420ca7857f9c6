//! Many changes that are missing at once: a row of them, all acknowledged by one node in one term,
//! as a primary loses that was alone when it said yes.
//!
//! ```text
//!   n1, term 3:   add 4   add 1   add 8   add 2   add 7   add 5      final read: 18 less
//!                         ╰───────── 18 ─────────╯
//! ```
//!
//! Sums of rows are compared by one number each: the changes of all sums, weighted by where they
//! belong. Equal numbers are looked at again.

use super::{SumDurabilityJudge, SumIndex};
use crate::durability::Acknowledger;
use std::collections::BTreeMap;

/// So many changes of a row are told, and so many have their events named.
const TOLD_MAX: usize = 5;
const EVENTS_MAX: usize = 100;

/// What stands for a change of that sum.
fn weight(sum: SumIndex) -> i64 {
    let mut mixed = (sum as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    (mixed ^ (mixed >> 31)).cast_signed() | 1
}

/// One number for changes of several sums.
fn fingerprint<'a>(changes: impl IntoIterator<Item = &'a (SumIndex, i64)>) -> i64 {
    let weighted = changes
        .into_iter()
        .map(|(sum, delta)| delta.wrapping_mul(weight(*sum)));
    weighted.fold(0, i64::wrapping_add)
}

impl SumDurabilityJudge {
    /// The shortest row whose absence makes of what was acknowledged what was read: in words, with
    /// its invocations. `over` is by how much more was read.
    pub(super) fn missing_row(&self, over: &[(SumIndex, i64)]) -> Option<(String, Vec<u64>)> {
        let mut rows: BTreeMap<&Acknowledger, Vec<usize>> = BTreeMap::new();
        for place in self.changes_of(over.iter().map(|(sum, _)| *sum)) {
            let by = &self.changes[place].acknowledgement.by;
            rows.entry(by).or_default().push(place);
        }
        let rows = rows.values().filter_map(|row| self.shortest(row, over));
        let row = rows.min_by_key(|row| row.len())?;
        let (first, last) = (&self.changes[*row.first()?], &self.changes[*row.last()?]);
        let told = self.acknowledged(&row[..row.len().min(TOLD_MAX)]);
        let more = match row.len().saturating_sub(TOLD_MAX) {
            0 => String::new(),
            more => format!("; and {more} more"),
        };
        let words = format!(
            ": {} changes in a row, acknowledged from {} to {}, may be missing: {}{more}",
            row.len(),
            first.acknowledgement.at,
            last.acknowledgement.at,
            told.join("; ")
        );
        let events = row.iter().take(EVENTS_MAX);
        let events = events.map(|place| self.changes[*place].acknowledgement.index);
        Some((words, events.collect()))
    }

    /// The shortest part of these changes that makes the difference.
    fn shortest<'r>(&self, row: &'r [usize], over: &[(SumIndex, i64)]) -> Option<&'r [usize]> {
        let missing = fingerprint(over).wrapping_neg();
        let is_read = |(sum, _): &&(SumIndex, i64)| over.iter().any(|(read, _)| read == sum);
        // Where a sum of all changes from the first one on was last seen.
        let mut ends = BTreeMap::from([(0_i64, 0)]);
        let (mut sum, mut found): (i64, Option<&[usize]>) = (0, None);
        for (at, place) in (1..).zip(row) {
            let added = self.changes[*place].added.iter().filter(is_read);
            sum = sum.wrapping_add(fingerprint(added));
            if let Some(from) = ends.get(&sum.wrapping_sub(missing)) {
                let part = &row[*from..at];
                let is_shorter = found.is_none_or(|found| part.len() < found.len());
                if is_shorter && self.makes(part, over) {
                    found = Some(part);
                }
            }
            ends.insert(sum, at);
        }
        found
    }

    /// Whether these changes are exactly what is missing.
    fn makes(&self, row: &[usize], over: &[(SumIndex, i64)]) -> bool {
        over.iter().all(|(sum, over)| {
            let added = row.iter().flat_map(|place| &self.changes[*place].added);
            let its = added.filter(|(changed, _)| changed == sum);
            its.map(|(_, delta)| delta).sum::<i64>() == -over
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::check::{Axis, DEFAULT_BUDGET};
    use crate::request::Request;
    use crate::samples::history;
    use crate::{Key, WorkloadName};
    use serde_json::{Value, json};

    #[test]
    fn many_changes_that_one_node_acknowledged_and_nobody_has_are_told_as_a_row() {
        let add = |delta: i64| Request::of("add", Key(1), delta);
        let adds = (0..40).map(|place| (1, add(1 << place), Some(Value::Null), ""));
        let missing: i64 = (20..30).map(|place| 1_i64 << place).sum();
        let read = Request::of("read", Key(1), Value::Null);
        let last = (8, read, Some(json!((1_i64 << 40) - 1 - missing)), "final");
        let lines: Vec<_> = adds.chain([last]).collect();
        let load = "counter".parse::<WorkloadName>().unwrap().build(2);
        let mut checks = load.checks().into_iter();
        let sums = checks.find(|check| check.axis() == Axis::Durability);
        let judged = sums.unwrap().run(&history(&lines), &DEFAULT_BUDGET);
        let anomaly = judged.unwrap().finding.anomalies.remove(0);
        let words = "10 changes in a row, acknowledged from 41.000000 s to 59.000000 s, may be \
                     missing: 1048576 added to k1, acknowledged to p1";
        assert!(anomaly.message.contains(words), "{}", anomaly.message);
        assert!(anomaly.message.ends_with("and 5 more"));
        assert_eq!(anomaly.events.len(), 11, "the read, and each of them");
    }
}
