//! Do all see writes in one order? A long fork is where two do not.
//!
//! ```text
//!   write x ├──┤                 T1 read x and not y: x came first
//!   write y ├──┤                 T2 read y and not x: y came first
//! ```
//!
//! After `jepsen.tests.long-fork`: each register is written once, and groups of them are read in
//! one transaction. What the reads of a group have seen then forms a chain, each all that the one
//! before has and perhaps more; any two that do not are a fork, which parallel snapshot isolation
//! allows and snapshot isolation does not. Linear, but for sorting.
//!
//! ```
//! use ordeal_checker::anomaly::long_fork::LongFork;
//! use ordeal_checker::history::Process;
//! use ordeal_checker::verdict::Validity;
//!
//! let judge = |second: [bool; 2]| {
//!     let mut reads = LongFork::default();
//!     for (event, seen) in [(0, [true, false]), (2, second)] {
//!         let names = ["x", "y"].map(str::to_owned);
//!         reads.read(Process(0), event, names.into_iter().zip(seen).collect());
//!     }
//!     reads.finding().validity
//! };
//! assert_eq!(judge([true, true]), Validity::Valid);
//! assert_eq!(judge([false, true]), Validity::Invalid);
//! ```

use std::collections::BTreeMap;

use super::{FoundAnomalies, counted};
use crate::history::Process;
use crate::indirect::SortIndirectly;
use crate::verdict::{Finding, Validity};

/// Reads of groups of registers, as they come.
#[derive(Clone, Debug, Default)]
pub struct LongFork {
    groups: BTreeMap<Vec<String>, Vec<GroupRead>>,
    found: FoundAnomalies,
}

/// Which registers of a group somebody saw written.
#[derive(Clone, Debug)]
struct GroupRead {
    seen: Vec<bool>,
    process: Process,
    event: u64,
}

impl GroupRead {
    fn count(&self) -> usize {
        self.seen.iter().filter(|seen| **seen).count()
    }

    /// The first register that this one saw, and the other did not.
    fn more_than(&self, other: &GroupRead) -> Option<usize> {
        let mut pairs = self.seen.iter().zip(&other.seen);
        pairs.position(|(this, other)| *this && !other)
    }
}

impl LongFork {
    /// Somebody read these at once, and saw some of them written; `event` is its place in the
    /// history.
    pub fn read(&mut self, process: Process, event: u64, seen: BTreeMap<String, bool>) {
        let (names, seen) = seen.into_iter().unzip();
        let group = self.groups.entry(names).or_default();
        group.push(GroupRead {
            seen,
            process,
            event,
        });
    }

    /// Somebody read a value that was asked to be written only after that.
    pub fn read_unwritten(&mut self, process: Process, event: u64, name: &str, value: i64) {
        self.found.push("future-read", &[event], || {
            format!("{process} read {value} in {name}, which was written only later.")
        });
    }

    /// The verdict on all of them.
    pub fn finding(self) -> Finding {
        let mut found = self.found;
        let reads: usize = self.groups.values().map(Vec::len).sum();
        // How often each group was read of which somebody saw a part.
        let partly = self.groups.iter().filter_map(|(names, reads)| {
            let is_part = |read: &GroupRead| (1..names.len()).contains(&read.count());
            reads.iter().any(is_part).then_some(reads.len())
        });
        let partly = partly.max();
        for (names, mut reads) in self.groups {
            reads.sort_indirectly(GroupRead::count);
            for pair in reads.windows(2) {
                let [one, other] = pair else { continue };
                // Who saw as many or more saw all of it.
                let (Some(x), Some(y)) = (one.more_than(other), other.more_than(one)) else {
                    continue;
                };
                found.push("long-fork", &[one.event, other.event], || {
                    let (x, y) = (&names[x], &names[y]);
                    format!(
                        "{} saw {x} written and not {y}, and {} saw {y} and not {x}: they saw two \
                         writes in different orders.",
                        one.process, other.process
                    )
                });
            }
        }
        let otherwise = match (reads, partly) {
            (0, _) => (Validity::Unknown, "nothing was read".to_owned()),
            (_, Some(2..)) => {
                let summary = format!("{} saw writes in one order", counted(reads, "group read"));
                (Validity::Valid, summary)
            }
            (_, partly) => {
                let summary = match partly {
                    None => "no read saw one write of a group and missed another",
                    Some(_) => "a group of which a part was seen was read once: nothing to compare",
                };
                (Validity::Unknown, summary.to_owned())
            }
        };
        found.finding("long fork", otherwise)
    }
}
