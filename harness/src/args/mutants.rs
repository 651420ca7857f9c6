//! The flags of `ordeal mutants`.

use super::RESULTS;
use crate::span::Span;
use clap::Args;
use std::path::PathBuf;

/// Flags of `ordeal mutants`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Records finished runs in RESULTS/mutants.jsonl, and their plans in RESULTS/mutants. To resume \
after an interruption, repeat the command.

Exit codes:
  0   enough defects were found, and no control run reported a violation
  1   too few defects were found, or a control run reported a violation
  64  invalid arguments
  70  a run has no verdict")]
pub(crate) struct MutantsArgs {
    /// Test only this defect; repeatable [default: all defects of the target]
    #[arg(long = "defect", value_name = "NAME")]
    pub(crate) defects: Vec<String>,
    /// The target whose seeded defects are tested
    #[arg(long, value_name = "NAME", default_value = "raft")]
    pub(crate) target: String,
    /// Number of seeds for each defect, and for the control runs without a defect
    #[arg(long, value_name = "N", default_value_t = 3)]
    pub(crate) seeds: u64,
    /// The first seed
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(crate) first_seed: u64,
    /// Length of each run's fault phase
    #[arg(long, value_name = "DURATION", default_value = "30s")]
    pub(crate) time: Span,
    /// Number of concurrent runs
    #[arg(
        long,
        value_name = "N",
        default_value_t = 1,
        value_parser = clap::value_parser!(u16).range(1..=64)
    )]
    pub(crate) jobs: u16,
    /// Exit with code 1 if less than this percentage of the defects is found
    #[arg(
        long,
        value_name = "PERCENT",
        default_value_t = 0,
        value_parser = clap::value_parser!(u8).range(..=100)
    )]
    pub(crate) at_least: u8,
    /// Also write the table to FILE, between `<!-- mutants -->` and `<!-- /mutants -->`
    #[arg(long, value_name = "FILE")]
    pub(crate) update: Option<PathBuf>,
    /// Keep the run directories
    #[arg(long)]
    pub(crate) keep: bool,
    /// Directory for the journal, the table and the plans
    #[arg(long, value_name = "DIR", default_value = RESULTS)]
    pub(crate) results: PathBuf,
}
