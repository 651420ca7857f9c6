//! The wording of the verdict on a history of transactions.

use std::fmt::{self, Display, Formatter};

use super::super::{counted, grouped};
use super::key_name;
use crate::finding::Validity;
use crate::transaction::Level;
use crate::transaction::facts::{Progress, Resource, Summary, Undecided};

impl Display for Summary {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if self.transactions == 0 {
            return f.write_str("no transactions to check");
        }
        let (level, transactions) = (self.level, counted(self.transactions, "transaction"));
        match self.validity {
            Validity::Valid => write!(f, "{level} holds for {transactions}")?,
            Validity::Unknown => write!(f, "{level} is undecided for {transactions}")?,
            Validity::Invalid => {
                let violations = counted(self.violations, "violation");
                write!(f, "{violations} of {level} in {transactions}")?;
            }
        }
        match (&self.first, self.violations) {
            (Some(kind), 1) => write!(f, ": {kind}")?,
            (Some(kind), _) => write!(f, ", starting with {kind}")?,
            (None, _) => {}
        }
        if self.omitted > 0 {
            write!(f, " ({} not listed)", grouped(self.omitted))?;
        }
        for reason in &self.undecided {
            write!(f, "; {reason}")?;
        }
        self.write_strongest(f)?;
        let some_level_holds = self.validity == Validity::Valid || self.strongest_level.is_some();
        if some_level_holds && self.inferred_initial_values > 0 {
            let keys = counted(self.inferred_initial_values, "key");
            write!(
                f,
                ", assuming the initial values inferred from reads of {keys}"
            )?;
        }
        let permitted = self.permitted.iter();
        let permitted = permitted.map(|(kind, count)| format!("{} {kind}", grouped(count)));
        match Vec::from_iter(permitted).join(", ").as_str() {
            "" => Ok(()),
            permitted => write!(f, "; permitted anomalies: {permitted}"),
        }
    }
}

impl Summary {
    /// Writes the clause about the strongest levels that hold, unless it adds nothing.
    fn write_strongest(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let names = Vec::from_iter(self.strongest_levels.iter().map(Level::to_string));
        let (subject, verb, names) = match &names[..] {
            [others @ .., last] if !others.is_empty() => {
                let names = format!("{} and {last}", others.join(", "));
                ("the strongest levels that hold are", "hold", names)
            }
            _ => ("the strongest level that holds is", "holds", names.concat()),
        };
        match (self.strongest_level, self.weakest_undecided_level) {
            (Some(Level::StrictSerializable), _) | (None, Some(_)) => Ok(()),
            (Some(_), None) => write!(f, "; {subject} {names}"),
            (Some(_), Some(undecided)) => {
                write!(f, "; {names} {verb}, and {undecided} is undecided")
            }
            (None, None) => f.write_str("; no isolation level holds"),
        }
    }
}

impl Display for Undecided {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Undecided::BudgetExhausted { resource, progress } => {
                let resource = match resource {
                    Resource::Memory => "memory",
                    Resource::Time => "time",
                };
                write!(f, "the {resource} limit was reached {progress}")
            }
            Undecided::OrderSearchIncomplete => {
                f.write_str("the search for an order of the transactions exhausted its budget")
            }
            Undecided::UnsupportedStep { process } => write!(
                f,
                "a transaction of {process} has a step that this model does not support"
            ),
            Undecided::AmbiguousWrites {
                skipped,
                keys,
                first_key,
                involves_initial_value,
            } => {
                let cause = if *involves_initial_value {
                    "written twice, or may be both the initial value and a write"
                } else {
                    "written twice"
                };
                write!(
                    f,
                    "skipped {} of {}, starting with key {}, because a value was {cause}",
                    grouped(skipped),
                    counted(keys, "key"),
                    key_name(first_key)
                )
            }
            Undecided::NothingCommitted => f.write_str("no transaction is known to have committed"),
        }
    }
}

impl Display for Progress {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Progress::Transactions { checked, total } => write!(
                f,
                "after checking {} of {} for internal consistency",
                grouped(checked),
                counted(total, "transaction")
            ),
            Progress::Keys { checked, total } => write!(
                f,
                "after comparing the reads of {} of {}",
                grouped(checked),
                counted(total, "key")
            ),
            Progress::Cycles { keys } => write!(
                f,
                "during cycle detection, after comparing the reads of {}",
                counted(keys, "key")
            ),
            Progress::ShortCycles => f.write_str("during the search for shorter cycles"),
        }
    }
}
