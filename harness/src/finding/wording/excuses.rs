//! The wording of the excuses that a verdict has applied. An excuse is a rule by which a failure
//! does not count against the target.

use super::{list, timestamp};
use crate::finding::facts::{AppliedExcuse, SymptomKind};
use ordeal_checker::render::counted;
use std::fmt::{self, Display};

/// Displays `2 exits of n1, n3 (disk_fault: first at 6.02 s, after fault 4 (…))`.
impl Display for AppliedExcuse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let noun = match self.failure {
            SymptomKind::Exit => "exit",
            SymptomKind::Error => "error",
            SymptomKind::NoRecovery => "missed recovery bound",
            SymptomKind::Stall => "stall",
            SymptomKind::Outage => "outage",
            SymptomKind::FailedExpectation => "failed expectation",
            SymptomKind::Violation => "violation",
        };
        f.write_str(&counted(self.count, noun))?;
        if !self.nodes.is_empty() {
            write!(f, " of {}", list(&self.nodes))?;
        }
        if let Some(number) = self.cluster {
            write!(f, " in cluster {number}")?;
        }

        write!(f, " ({}", self.excuse)?;
        if let Some(time) = self.time {
            let first = if self.count > 1 { "first " } else { "" };
            write!(f, ": {first}at {}", timestamp(time))?;
        }
        if let Some(fault) = &self.fault {
            write!(f, ", after {fault}")?;
        }
        f.write_str(")")
    }
}
