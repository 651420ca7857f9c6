//! The flags of `ordeal replay` and `ordeal shrink`.

use super::{RESULTS, option};
use crate::config::span::Span;
use crate::plan::DiskSetting;
use clap::Args;
use std::path::PathBuf;

/// Flags that `ordeal replay` and `ordeal shrink` share.
#[derive(Args, Clone, Debug)]
pub(crate) struct RerunArgs {
    /// The directory of a run that is not valid
    #[arg(value_name = "RUN")]
    pub(crate) run: PathBuf,
    /// The finding to look for, by its kind or a part of its message [default: the first that is
    /// not known]
    #[arg(long, value_name = "KIND")]
    pub(crate) finding: Option<String>,
    /// Stop after this time [default: no limit; 1h for `replay --confirm` and `replay --bisect`]
    #[arg(long, value_name = "DURATION")]
    pub(crate) budget: Option<Span>,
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
A finding recurs if a run has one of the same kind, and with the same message if it has one. Those \
runs are kept in RESULTS/replays, and so is the rate that --confirm needs.

Exit codes:
  0   the finding did not recur; with --confirm, it is gone or --rarer times rarer, at 99%
  1   the finding recurred
  2   every run was undecided; with --confirm, the budget ended first
  64  invalid arguments, or RUN is valid
  70  a run has no verdict

Exit codes with --bisect:
  0    good: the absence of the finding is significant
  1    bad: the finding recurred
  125  this commit cannot be tested, or the budget ended first
  128  and above: the arguments are invalid, or the command was interrupted")]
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
    /// Run the plan on this target as it is today [default: the copy of the target's files that
    /// the run stored]
    #[arg(long, value_name = "NAME|PATH")]
    pub(crate) target: Option<String>,
    /// Change an option of the target, to test a fix by configuration; repeatable
    #[arg(long = "option", value_name = "NAME=VALUE", value_parser = option)]
    pub(crate) options: Vec<(String, String)>,
    /// Run until the finding recurs, or until its absence shows a fix
    #[arg(long, conflicts_with = "times")]
    pub(crate) confirm: bool,
    /// Like --confirm, with the exit codes of `git bisect run`
    #[arg(long, conflicts_with = "times")]
    pub(crate) bisect: bool,
    /// For a fix, require enough runs to exclude a finding that only became this many times rarer
    #[arg(
        long,
        value_name = "FACTOR",
        default_value_t = 4,
        value_parser = clap::value_parser!(u32).range(1..=100)
    )]
    pub(crate) rarer: u32,
    /// Run one at a time until a violation is certain, then freeze all nodes and open a prompt
    #[arg(long, conflicts_with_all = ["confirm", "bisect", "jobs", "budget"])]
    pub(crate) pause_on_violation: bool,
    /// Use this disk backend instead of the plan's. ext4 or xfs shows whether the violation also
    /// occurs on a real file system
    #[arg(long, value_name = "NAME")]
    pub(crate) disk: Option<DiskSetting>,
}

/// Flags of `ordeal shrink`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
The best plan so far is always in RESULTS/shrinks/RUN/plan.toml.

Exit codes:
  0   a plan reproduces the violation at the required rate
  2   no plan does, or the budget ended before one was found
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
    /// Maximum number of runs for each candidate plan, and the number that verify the result
    #[arg(
        long,
        value_name = "N",
        default_value_t = 6,
        value_parser = clap::value_parser!(u32).range(1..=1000)
    )]
    pub(crate) times: u32,
}
