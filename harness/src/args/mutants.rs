//! The flags of `ordeal mutants`.

use super::RESULTS;
use crate::span::Span;
use clap::Args;
use std::path::PathBuf;

/// Flags of `ordeal mutants`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Done runs stand in RESULTS/mutants.jsonl: the same command goes on where it was stopped. The plan \
of each stays in RESULTS/mutants.
Exit codes: 0 enough were found, and no sound node was convicted · 1 not so · 64 bad usage · \
70 a run has no verdict")]
pub(crate) struct MutantsArgs {
    /// Only these defects; repeatable [default: all of the target's]
    #[arg(long = "defect", value_name = "NAME")]
    pub(crate) defects: Vec<String>,
    /// Whose defects
    #[arg(long, value_name = "NAME", default_value = "raft")]
    pub(crate) target: String,
    /// How many seeds for each, and for the node without a defect
    #[arg(long, value_name = "N", default_value_t = 3)]
    pub(crate) seeds: u64,
    /// The first of them
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(crate) first_seed: u64,
    /// How long faults come and go in each run
    #[arg(long, value_name = "SPAN", default_value = "30s")]
    pub(crate) time: Span,
    /// How many runs at once
    #[arg(
        long,
        value_name = "N",
        default_value_t = 1,
        value_parser = clap::value_parser!(u16).range(1..=64)
    )]
    pub(crate) jobs: u16,
    /// Exit with 1 where fewer percent of the defects are found
    #[arg(
        long,
        value_name = "PERCENT",
        default_value_t = 0,
        value_parser = clap::value_parser!(u8).range(..=100)
    )]
    pub(crate) at_least: u8,
    /// Put the table into this file, too, between `<!-- mutants -->` and `<!-- /mutants -->`
    #[arg(long, value_name = "FILE")]
    pub(crate) update: Option<PathBuf>,
    /// Keep what the runs left
    #[arg(long)]
    pub(crate) keep: bool,
    /// Where the journal, the table and the plans are kept
    #[arg(long, value_name = "DIR", default_value = RESULTS)]
    pub(crate) results: PathBuf,
}
