//! Final reads that follow each other: what one of them has, the next has, too.
//!
//! ```text
//!   move 5 from a to b ├──┤ ok    move 5 from b to a ├─── (unknown)
//!   final reads: a 100, b 100 └ both happened ┘    a 95, b 105 └ the second did not ┘
//! ```

use super::{SumDurabilityJudge, SumIndex, SumRead};
use crate::finding::anomaly;
use ordeal_checker::verdict::Anomaly;
use std::collections::BTreeMap;

impl SumDurabilityJudge {
    /// Of reads that are each possible, those that are not after the one before them.
    pub(super) fn contradictions(&self) -> Vec<Anomaly> {
        let mut reads: Vec<&SumRead> = self.final_reads.iter().collect();
        reads.sort_by_key(|read| (read.at, read.event));
        // What was acknowledged meanwhile is in the one, and perhaps not in the other.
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

    /// Whether changes of unknown outcome explain all that came between two reads.
    fn is_possible_after(&self, before: &SumRead, read: &SumRead) -> bool {
        let pairs = before.seen.iter().zip(&read.seen);
        let more = pairs.map(|((sum, held), (_, holds))| (*sum, holds.saturating_sub(*held)));
        let more: Vec<(SumIndex, i64)> = more.collect();
        self.is_each_possible(&more) && self.unknown.has(&more)
    }

    fn contradiction(&self, before: &SumRead, read: &SumRead) -> Anomaly {
        let pairs = before.seen.iter().zip(&read.seen);
        let changed = pairs.filter(|((_, held), (_, holds))| held != holds);
        let words = changed.map(|((sum, held), (_, holds))| {
            format!("{holds} in {}, and {held} before", self.sums[*sum].name)
        });
        let node = |read: &SumRead| read.node.clone().unwrap_or("a node".to_owned());
        let message = format!(
            "the final read of {} at {} has {}, as {} said at {}: no change of unknown outcome \
             makes that of it",
            node(read),
            read.at,
            words.collect::<Vec<_>>().join(", and "),
            node(before),
            before.at
        );
        anomaly("wrong_sum", None, message, &[before.event, read.event])
    }
}
