//! The wording of the trace finding.

use crate::finding::facts::{TraceOutcome, TraceSummary, TraceViolation};
use ordeal_checker::render::{counted, grouped};
use std::fmt::{self, Display};

impl Display for TraceSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.outcome {
            TraceOutcome::Clean => {
                let elections = counted(self.elections, "election");
                let applied = self.applied;
                let entries = if applied == 1 { "entry" } else { "entries" };
                let applied = grouped(applied);
                write!(
                    f,
                    "no Raft invariant violated in {elections} and {applied} applied {entries}"
                )
            }
            TraceOutcome::Violated { first, truncated } => {
                write!(f, "{} {}", first.node, first.detail)?;
                let at_least = if *truncated { "at least " } else { "" };
                match self.safety_violations + self.liveness_violations {
                    1 => Ok(()),
                    count => write!(f, " (first of {at_least}{} violations)", grouped(count)),
                }
            }
            TraceOutcome::Incomplete { gap } => {
                write!(f, "the trace is incomplete: {} {}", gap.node, gap.detail)
            }
            TraceOutcome::Unreadable { error } => f.write_str(error),
        }
    }
}

impl Display for TraceViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let node = &self.node;
        let line = self.line;
        let incarnation = self.incarnation;
        writeln!(f, "{node} {}.", self.detail)?;
        write!(
            f,
            "See record {line} of incarnation {incarnation} in the trace of {node}."
        )
    }
}
