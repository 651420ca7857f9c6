//! The flags of `ordeal check`, and what a budget is.

use super::{NameParser, workload};
use crate::span::Span;
use clap::Args;
use ordeal_checker::format::Format;
use ordeal_checker::judge::{Initial, Level, ModelName, Question};
use ordeal_workloads::WorkloadName;
use std::path::PathBuf;
use std::str::FromStr;

/// Flags of `ordeal check`. What is not said is guessed where it is unambiguous, and told.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Exit codes: 0 all valid · 1 one is invalid · 2 one is undecided, none invalid · 64 bad usage, or a \
file that is no history, and no other invalid; of a run's folder those of `ordeal run`")]
pub(crate) struct CheckArgs {
    /// The folder of a run; or histories, as they are or packed by gzip or zstd; of Jepsen's folder
    /// the history in it; - reads standard input
    #[arg(value_name = "FILE", required = true)]
    pub(crate) files: Vec<PathBuf>,
    /// What the history is of: see `ordeal list` [default: told from its operations]
    #[arg(long, value_parser = NameParser("model", ModelName::ALL), conflicts_with = "workload")]
    pub(crate) model: Option<ModelName>,
    /// What every object holds at first, as 0, nil, "text" or [1 2]; or by key, as {x 0, y 1}. For
    /// a lock who holds it [default: nil, 0 or nothing, as the model begins; of registers in
    /// transactions what is read first]
    #[arg(
        long,
        value_name = "VALUE",
        allow_hyphen_values = true,
        conflicts_with = "workload"
    )]
    pub(crate) initial: Option<Initial>,
    /// Judge as the history of a run with this workload [default: told from the history]
    #[arg(long, value_name = "NAME", value_parser = workload, conflicts_with = "format")]
    pub(crate) workload: Option<WorkloadName>,
    /// What must hold: of transactions an isolation level, of objects linearizable or sequential
    /// [default: the strictest that there is]
    #[arg(long, value_parser = NameParser("level", Level::ALL), conflicts_with = "workload")]
    pub(crate) level: Option<Level>,
    /// How the file is written: see `ordeal list` [default: told from its beginning]
    #[arg(long, value_parser = NameParser("format", &Format::ALL))]
    pub(crate) format: Option<Format>,
    /// Configurations to visit before it stays undecided (100000) or a time (30s), each for every
    /// key; or memory for them (512MiB), beside the history's; repeatable
    #[arg(long = "budget", value_name = "LIMIT")]
    pub(crate) limits: Vec<Limit>,
    /// Print the verdicts as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Draw the operations that contradict each other
    #[arg(long, conflicts_with = "json")]
    pub(crate) explain: bool,
}

/// One limit of a budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Limit {
    /// Configurations.
    States(u64),
    /// Bytes of memory for them.
    Bytes(u64),
    /// Wall clock.
    Time(Span),
}

/// Not a limit.
#[derive(Debug, thiserror::Error)]
#[error("{0:?} is not a limit: write configurations (100000), a time (30s) or memory (512MiB)")]
pub(crate) struct NotALimit(String);

impl FromStr for Limit {
    type Err = NotALimit;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let fails = || NotALimit(text.to_owned());
        let unit = |name: &str| text.strip_suffix(name);
        for (name, shift) in [("KiB", 10), ("MiB", 20), ("GiB", 30)] {
            if let Some(number) = unit(name) {
                let number: u64 = number.trim().parse().map_err(|_| fails())?;
                let bytes = number.checked_mul(1 << shift).ok_or_else(fails)?;
                return Ok(Limit::Bytes(bytes));
            }
        }
        match text.parse() {
            Ok(states) => Ok(Limit::States(states)),
            Err(_) => text.parse().map(Limit::Time).map_err(|_| fails()),
        }
    }
}

impl CheckArgs {
    /// Whether a flag asks about a model, and not about what a run's workload promises.
    pub(crate) fn asks_for_model(&self) -> bool {
        self.model.is_some() || self.initial.is_some() || self.level.is_some()
    }

    /// The flags as a question to the checker.
    pub(crate) fn question(&self) -> Question {
        let mut question = Question::default();
        question.format = self.format;
        question.model = self.model;
        question.level = self.level;
        question.initial = self.initial.clone().unwrap_or_default();
        for limit in &self.limits {
            match *limit {
                Limit::States(states) => question.budget.states_max = states,
                Limit::Bytes(bytes) => question.budget.bytes_max = bytes,
                Limit::Time(span) => question.budget.wall_max = Some(span.0),
            }
        }
        question
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_a_number_of_configurations_a_time_or_memory() {
        assert_eq!("5000".parse::<Limit>().unwrap(), Limit::States(5000));
        assert_eq!("2MiB".parse::<Limit>().unwrap(), Limit::Bytes(2 << 20));
        let time = Limit::Time(Span::from_millis(1500));
        assert_eq!("1500ms".parse::<Limit>().unwrap(), time);
        for wrong in ["", "-1", "lots", "99999999999GiB", "2MB", "1.5GiB"] {
            assert!(wrong.parse::<Limit>().is_err(), "{wrong}");
        }
    }
}
