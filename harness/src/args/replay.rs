//! The flags of `ordeal replay` and `ordeal shrink`.

use super::RESULTS;
use crate::plan::DiskSetting;
use clap::Args;
use std::path::PathBuf;

/// Flags that `ordeal replay` and `ordeal shrink` share.
#[derive(Args, Clone, Debug)]
pub(crate) struct RerunArgs {
    /// The directory of a run that is not valid
    #[arg(value_name = "RUN")]
    pub(crate) run: PathBuf,
    /// Number of concurrent runs [default: adapts to the machine's load]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub(crate) jobs: Option<u16>,
    /// Directory for results
    #[arg(long, value_name = "DIR", default_value = RESULTS)]
    pub(crate) results: PathBuf,
    /// Execute the commands that the plan embeds without asking
    #[arg(long)]
    pub(crate) yes: bool,
    /// Allow faults on the hosts of an external cluster
    #[arg(long)]
    pub(crate) allow_faults: bool,
}

/// Flags of `ordeal replay`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
A violation recurs if the same check reports the same kind of anomaly. The runs in which it recurs \
are kept in RESULTS/replays.

Exit codes:
  0   the violation did not recur
  1   the violation recurred
  2   every run was undecided
  64  invalid arguments, or RUN is valid
  70  a run has no verdict")]
pub(crate) struct ReplayArgs {
    #[command(flatten)]
    pub(crate) rerun: RerunArgs,
    /// Number of times to run the plan
    #[arg(
        long,
        value_name = "N",
        default_value_t = 20,
        value_parser = clap::value_parser!(u32).range(1..=10_000)
    )]
    pub(crate) times: u32,
    /// Use this disk backend instead of the plan's. ext4 or xfs shows whether the violation also
    /// occurs on a real file system
    #[arg(long, value_name = "NAME")]
    pub(crate) disk: Option<DiskSetting>,
}

/// Flags of `ordeal shrink`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Each smaller plan that reproduces the violation is written to RESULTS/shrinks/RUN/plan.toml.

Exit codes:
  0   a plan reproduces the violation at the required rate
  2   not even the original plan does
  64  invalid arguments, or RUN is valid
  70  a run has no verdict")]
pub(crate) struct ShrinkArgs {
    #[command(flatten)]
    pub(crate) rerun: RerunArgs,
    /// Percentage of runs in which a plan must reproduce the violation
    #[arg(
        long,
        value_name = "PERCENT",
        default_value_t = 50,
        value_parser = clap::value_parser!(u8).range(1..=100)
    )]
    pub(crate) rate: u8,
    /// Maximum number of runs for each candidate plan
    #[arg(
        long,
        value_name = "N",
        default_value_t = 6,
        value_parser = clap::value_parser!(u32).range(1..=1000)
    )]
    pub(crate) times: u32,
}
