//! Checks consecutive final reads against each other: a change that one read includes must also be
//! in every later read.
//!
//! ```text
//!   move 5 from a to b ├──┤ ok    move 5 from b to a ├─── (unknown)
//!   final reads: a 100, b 100 └ both happened ┘    a 95, b 105 └ the second did not ┘
//! ```

use super::{SumDurabilityChecker, SumIndex, SumRead};
use crate::facts::{SumAnomaly, SumStep};
use ordeal_checker::finding::Anomaly;
use std::collections::BTreeMap;

impl SumDurabilityChecker {
    /// Returns an anomaly for each final read that contradicts the previous read of the same sums.
    pub(super) fn contradictions(&self) -> Vec<Anomaly> {
        let mut reads: Vec<&SumRead> = self.final_reads.iter().collect();
        reads.sort_by_key(|read| (read.at, read.event));
        // Compare only reads that began after the last acknowledgement. Otherwise an acknowledged
        // change could legitimately fall between them.
        let changed = self.changes.iter().map(|change| change.acknowledgement.at);
        let changed = changed.max();
        let mut last: BTreeMap<Vec<SumIndex>, &SumRead> = BTreeMap::new();
        let mut found = Vec::new();
        for read in reads {
            let sums = read.seen.iter().map(|(sum, _)| *sum).collect();
            let before = last.insert(sums, read);
            let before = before.filter(|before| before.returned < read.at);
            let before = before.filter(|before| changed < Some(before.at));
            let before = before.filter(|before| !self.is_possible_after(before, read));
            found.extend(before.map(|before| self.contradiction(before, read)));
        }
        found
    }

    /// Returns true if indeterminate changes can account for the difference between two reads.
    fn is_possible_after(&self, before: &SumRead, read: &SumRead) -> bool {
        let pairs = before.seen.iter().zip(&read.seen);
        let difference = pairs.map(|((sum, old), (_, new))| (*sum, new.saturating_sub(*old)));
        let difference: Vec<(SumIndex, i64)> = difference.collect();
        self.is_each_possible(&difference) && self.indeterminate.has(&difference)
    }

    fn contradiction(&self, before: &SumRead, read: &SumRead) -> Anomaly {
        let pairs = before.seen.iter().zip(&read.seen);
        let changed = pairs.filter(|((_, old), (_, new))| old != new);
        let sums = changed.map(|(&(sum, before), &(_, after))| SumStep {
            name: self.sums[sum].name.clone(),
            before,
            after,
        });
        let facts = SumAnomaly::Contradiction {
            read: read.into(),
            earlier: before.into(),
            sums: sums.collect(),
        };
        Anomaly::new("wrong_sum", &facts).with_events([read.event, before.event])
    }
}
