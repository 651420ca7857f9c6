//! The wording of the finding on a run that `--time`, `--limit` or a failure cut short.
//!
//! Such a run passes only with a minimum of successful operations, and of rounds: attempts at a
//! fault situation, which count if their faults were confirmed and clients got answers.

use crate::finding::facts::{CutShort, Cutoff, Share, ShareUnit};
use ordeal_checker::render::{counted, grouped};
use std::fmt::{self, Display};

impl Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let noun = match self.unit {
            ShareUnit::Episodes => "episode",
            ShareUnit::Rounds => "round",
            ShareUnit::Seconds => "second",
        };
        let planned = counted(self.planned, noun);
        write!(f, "{} of {planned}", grouped(self.tested))
    }
}

impl Display for CutShort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (cause, remedy) = match self.by {
            Cutoff::Time => ("`--time`", "raise `--time`"),
            Cutoff::Limit => ("`--limit`", "raise `--limit`"),
            Cutoff::Failure => ("a failure", "avoid that failure"),
        };
        write!(f, "{cause} cut the run short to {}", self.share)?;

        if !self.rounds.is_enough() {
            write!(
                f,
                "; {} counted, but a pass needs {} ({remedy}, or lower `--min-rounds`)",
                counted(self.rounds.count, "round"),
                grouped(self.rounds.minimum)
            )?;
        }
        if let Some(operations) = self.operations.filter(|it| !it.is_enough()) {
            write!(
                f,
                "; {} succeeded, but a pass needs {} ({remedy}, raise `--rate` or `--op-timeout`, \
                 or lower `--min-operations`)",
                counted(operations.count, "operation"),
                grouped(operations.minimum)
            )?;
        }
        Ok(())
    }
}
