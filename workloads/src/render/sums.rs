//! The messages for anomalies of counters and accounts.

use super::join;
use crate::facts::{
    Candidates, IndeterminateChange, SumAnomaly, SumChange, SumName, SumStep, Suspects, WrongRead,
    WrongSum,
};
use ordeal_checker::render::{counted, grouped};
use std::fmt::{self, Display, Formatter};

impl Display for SumAnomaly {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::LostChange {
                change,
                read,
                is_kept,
            } => {
                let name = if *is_kept { "Stale read" } else { "Lost write" };
                write!(
                    f,
                    "{name}: {} was {}, but {read}.",
                    describe(&change.deltas),
                    change.write
                )
            }
            Self::WrongSum { read, suspects, .. } => {
                write!(f, "Wrong sum: {read}.")?;
                suspects.iter().try_for_each(|suspects| suspects.fmt(f))
            }
            Self::Contradiction {
                read,
                earlier,
                sums,
            } => write!(
                f,
                "Contradictory reads: between {earlier} and {read}, {}.\n\
                 No combination of indeterminate writes accounts for the difference.",
                join(sums, " and ")
            ),
        }
    }
}

impl Display for SumStep {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} went from {} to {}",
            self.name.key(),
            self.before,
            self.after
        )
    }
}

impl Display for WrongRead {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.read.fmt(f)?;
        if self.other_reads > 0 {
            write!(f, " and {}", counted(self.other_reads, "other read"))?;
        }
        write!(f, " returned {}", join(&self.sums, " and "))
    }
}

impl Display for WrongSum {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let (name, min, max) = (self.name.key(), self.expected_min, self.expected_max);
        write!(f, "{} for {name} (expected {min}", self.observed)?;
        if min < max {
            write!(
                f,
                " to {max}, depending on which indeterminate writes took effect"
            )?;
        }
        f.write_str(")")
    }
}

/// Describes the operation that makes these `deltas`.
fn describe(deltas: &[(SumName, i64)]) -> String {
    match deltas {
        [(from, _), (to, amount)] => {
            format!(
                "the transfer of {amount} from {} to {}",
                from.key(),
                to.key()
            )
        }
        deltas => {
            let additions = deltas
                .iter()
                .map(|(name, delta)| format!("{delta} to {}", name.key()));
            format!("the addition of {}", join(additions, " and "))
        }
    }
}

impl Display for SumChange {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}, {}", describe(&self.deltas), self.write)
    }
}

impl Display for IndeterminateChange {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let (change, process, invoked) = (describe(&self.deltas), self.process, self.invoked);
        write!(f, "{change}, which {process} invoked at {invoked}")
    }
}

/// Formats the lines that follow the first sentence of an anomaly, each after a line break.
impl Display for Suspects {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Candidates {
                missing,
                duplicated,
                duplicated_indeterminate,
            } => {
                write_candidates(f, missing, "Possibly lost")?;
                write_candidates(f, duplicated, "Possibly applied twice")?;
                if !duplicated_indeterminate.is_empty() {
                    let changes = join(duplicated_indeterminate, "\n  or ");
                    write!(
                        f,
                        "\nIndeterminate, and possibly applied twice:\n  {changes}"
                    )?;
                }
                Ok(())
            }
            Self::Consecutive {
                count,
                from,
                to,
                first,
            } => {
                let writes = counted(count, "consecutive write");
                write!(
                    f,
                    "\nPossibly lost: {writes}, acknowledged from {from} to {to}:"
                )?;
                first
                    .iter()
                    .try_for_each(|change| write!(f, "\n  {change}"))?;
                match count - first.len() {
                    0 => Ok(()),
                    more => write!(f, "\n  and {} more", grouped(more)),
                }
            }
        }
    }
}

fn write_candidates(f: &mut Formatter<'_>, candidates: &Candidates, title: &str) -> fmt::Result {
    for (index, set) in candidates.sets.iter().enumerate() {
        let changes = join(set, ", together with ");
        match index {
            0 => write!(f, "\n{title}:\n  {changes}")?,
            _ => write!(f, "\n  or {changes}")?,
        }
    }
    if candidates.has_more && !candidates.sets.is_empty() {
        f.write_str("\n  or older writes")?;
    }
    Ok(())
}
