//! The flags of `ordeal mutants`.

use super::RESULTS;
use crate::config::span::Span;
use clap::{Args, ValueEnum};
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
    /// Whether the bundled node writes the trace that is checked for broken invariants
    #[arg(long, value_enum, default_value_t = TraceMode::On)]
    trace: TraceMode,
    /// Skip a defect's remaining runs once one has found it
    #[arg(long)]
    pub(crate) until_found: bool,
    /// The first seed
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(crate) first_seed: u64,
    /// Length of each run's fault phase [default: until its episodes have finished]
    #[arg(long, value_name = "DURATION")]
    pub(crate) time: Option<Span>,
    /// Number of concurrent runs
    #[arg(
        long,
        value_name = "N",
        default_value_t = 1,
        value_parser = clap::value_parser!(u16).range(1..=64)
    )]
    pub(crate) jobs: u16,
    /// Exit with code 1 if less than this percentage of the defects is found; with `--trace both`,
    /// without the trace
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

/// The values of `--trace`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum TraceMode {
    /// Also check the trace
    On,
    /// Use only what clients saw and process exits, as for any other system
    Off,
    /// Measure both, and report the figure without the trace first
    Both,
}

impl MutantsArgs {
    /// Returns, for each measurement in the order of reporting, whether the trace is off.
    pub(crate) fn black_box_modes(&self) -> &'static [bool] {
        match self.trace {
            TraceMode::On => &[false],
            TraceMode::Off => &[true],
            TraceMode::Both => &[true, false],
        }
    }
}
