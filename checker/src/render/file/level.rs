//! The wording of findings about the levels below linearizability.

use std::fmt::{self, Display, Formatter};

use super::duration;
use crate::check::Level;
use crate::check::facts::level::{
    Citation, Eventual, InvalidFinalRead, InvalidRead, Kind, Leveled, Observed, ReadCause,
    Regression, Sessions, Unorderable,
};
use crate::indirect::SortIndirectly;
use crate::render::{counted, grouped};

/// Joins `items`, of which there are `count` in all: `a, b and 3 others`.
fn listed(items: &[impl Display], count: usize) -> String {
    let mut items = Vec::from_iter(items.iter().map(ToString::to_string));
    if count > items.len() {
        items.push(counted(count - items.len(), "other"));
    }
    match items.split_last() {
        Some((last, others @ [_, ..])) => format!("{} and {last}", others.join(", ")),
        _ => items.concat(),
    }
}

/// Returns the name of the property that `level` stands for.
fn property(level: Level) -> String {
    match level {
        Level::Causal => "causal consistency".to_owned(),
        _ => level.to_string().replace('-', " "),
    }
}

impl Display for Leveled<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.content)?;
        let strongest = listed(self.strongest_levels, 0);
        match (self.level, self.strongest_levels) {
            (None, []) => {}
            (Some(level), []) => write!(f, "; checked at {level}")?,
            (Some(level), [only]) if level == *only => {
                write!(
                    f,
                    "; checked at {level}, the strongest level that it passes"
                )?;
            }
            (level, _) => {
                (level.iter()).try_for_each(|level| write!(f, "; checked at {level}"))?;
                write!(f, "; it passes a check at {strongest}")?;
            }
        }
        let permitted = self.permitted.iter().map(|(kind, count)| match kind {
            Kind::MissedDependency if *count > 1 => {
                format!("{} missed dependencies", grouped(count))
            }
            _ => counted(count, &kind.name().replace('-', " ")),
        });
        match listed(&Vec::from_iter(permitted), 0).as_str() {
            "" => Ok(()),
            permitted => write!(f, "; permitted: {permitted}"),
        }
    }
}

impl Display for Citation {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.operation.short())?;
        (self.key.iter()).try_for_each(|key| write!(f, " on key {key}"))?;
        write!(f, " ({})", self.operation.location)
    }
}

impl Display for Sessions {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let count = |operations: &usize| counted(operations, "operation");
        match self {
            Sessions::Consistent { level, operations } => {
                let verb = if *operations == 1 {
                    "satisfies"
                } else {
                    "satisfy"
                };
                write!(f, "{} {verb} {}", count(operations), property(*level))
            }
            Sessions::Inconsistent {
                level,
                operations,
                reads,
            } => {
                let verb = if *reads == 1 { "violates" } else { "violate" };
                let (reads, property) = (counted(reads, "read"), property(*level));
                write!(f, "{reads} {verb} {property} ({})", count(operations))
            }
            Sessions::AmbiguousReads { operations } => write!(
                f,
                "undecided: some reads may have observed one of several writes ({}); write each \
                 value only once, without deletes",
                count(operations)
            ),
            Sessions::BudgetExhausted { operations } => {
                let operations = count(operations);
                write!(f, "undecided: the check ran out of budget ({operations})")
            }
            Sessions::DuplicateElements { duplicate_reads } => {
                let reads = counted(duplicate_reads, "read");
                write!(f, "{reads} returned duplicate elements")
            }
        }
    }
}

impl Display for Observed {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{} observed {}.", self.read, self.write)
    }
}

impl Display for InvalidRead {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let read = &self.read;
        match &self.cause {
            ReadCause::Unwritten => write!(
                f,
                "Unwritten value: no acknowledged or indeterminate write explains {read}. If a \
                 write that was recorded as failed took effect, record it as info. If the value \
                 was there at the start, pass --initial."
            )?,
            ReadCause::Cycle => write!(
                f,
                "Causality cycle: {read} observed a write that depends on this read."
            )?,
            ReadCause::Missed {
                violates,
                missed,
                source,
            } => {
                let (name, relation) = match violates {
                    Level::ReadYourWrites => ("Read-your-writes", "the same process sent earlier"),
                    Level::MonotonicReads => ("Monotonic reads", "the same process had observed"),
                    Level::MonotonicWrites => (
                        "Monotonic writes",
                        "is or precedes a write of that process that the reader has observed",
                    ),
                    Level::WritesFollowReads => (
                        "Writes-follow-reads",
                        "the reader has observed, directly or through a write that followed it",
                    ),
                    _ => ("Causal consistency", "happens before the read"),
                };
                write!(
                    f,
                    "{name} violation: {read} does not reflect {missed}, which {relation}. "
                )?;
                match source {
                    Some(source) => write!(f, "It observed {source}, which is older.")?,
                    None => f.write_str("It observed the initial state.")?,
                }
            }
        }
        (self.evidence.iter()).try_for_each(|observed| write!(f, "\n{observed}"))
    }
}

impl Display for Unorderable {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Sequential consistency violation: no order of these {} preserves the order of each \
             client and produces the recorded results.",
            counted(self.count, "operation")
        )?;
        let mut conflict = Vec::from_iter(&self.conflict);
        conflict.sort_indirectly(|one| (&one.operation.client, one.operation.location.event));
        conflict.iter().try_for_each(|one| write!(f, "\n{one}"))?;
        match self.count - conflict.len() {
            0 => Ok(()),
            others => write!(f, "\nand {}", counted(others, "other")),
        }
    }
}

impl Display for Regression {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Sequential consistency violation: {} is less than that process had read and added up \
             to {}, although no addition is negative.",
            self.read, self.previous
        )
    }
}

impl Display for Eventual {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match *self {
            Eventual::Converged {
                final_reads,
                keys,
                keys_unread,
                convergence,
            } => {
                f.write_str(&counted(final_reads, "final read"))?;
                if keys > 1 {
                    write!(f, " of {}", counted(keys, "key"))?;
                }
                f.write_str(match final_reads {
                    1 => " reflects the acknowledged writes",
                    _ => " agree and reflect the acknowledged writes",
                })?;
                if keys_unread > 0 {
                    write!(f, " ({} had none)", counted(keys_unread, "other key"))?;
                }
                match convergence {
                    None => Ok(()),
                    Some(0) => f.write_str("; no read diverged after the last write"),
                    Some(lag) => write!(
                        f,
                        "; reads diverged until {} after the last write",
                        duration(lag)
                    ),
                }
            }
            Eventual::Diverged { keys: 1, .. } => {
                f.write_str("the history is not eventually consistent")
            }
            Eventual::Diverged { keys, keys_invalid } => {
                let verb = if keys_invalid == 1 { "is" } else { "are" };
                let (invalid, keys) = (grouped(keys_invalid), counted(keys, "key"));
                write!(f, "{invalid} of {keys} {verb} not eventually consistent")
            }
            Eventual::NoFinalReads => {
                f.write_str("nothing to check: no final read succeeded after the last write")
            }
            Eventual::LateWrite => f.write_str(
                "undecided: the history is linearizable, but a write took effect during the final \
                 reads; wait longer before them",
            ),
            Eventual::BudgetExhausted { operations } => {
                let operations = counted(operations, "operation");
                write!(f, "undecided: the search ran out of budget ({operations})")
            }
        }
    }
}

impl Display for InvalidFinalRead {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            InvalidFinalRead::Disagreement { read, other } => {
                write!(f, "Final reads disagree: {read} differs from {other}.")
            }
            InvalidFinalRead::LostWrites { read, lost, count } => write!(
                f,
                "Lost write: the final read, {read}, does not reflect {}: {}.",
                counted(count, "acknowledged write"),
                listed(lost, *count)
            ),
            InvalidFinalRead::Impossible { read } => write!(
                f,
                "Unexplained final value: the acknowledged and indeterminate writes cannot produce \
                 {read} in any order."
            ),
            InvalidFinalRead::WrongSum {
                read,
                acknowledged,
                indeterminate,
            } => {
                write!(
                    f,
                    "Unexplained final value: {read} differs from {}, the result of the \
                     acknowledged additions",
                    grouped(acknowledged)
                )?;
                if *indeterminate > 0 {
                    let additions = counted(indeterminate, "indeterminate addition");
                    write!(f, ", and no subset of {additions} explains the difference")?;
                }
                f.write_str(".")
            }
        }
    }
}
