//! The flags of `ordeal maelstrom`. Those of `test` have the names and defaults of Maelstrom's.

mod draft;
mod jepsen;

use super::RESULTS;
use crate::config::level::{LevelParser, RequestedLevels};
use crate::maelstrom::Settings;
use clap::{Args, Subcommand, value_parser};
use jepsen::JepsenArgs;
use std::path::PathBuf;
use std::time::Duration;

/// The subcommands of `ordeal maelstrom`.
#[derive(Debug, Subcommand)]
pub(crate) enum MaelstromCommand {
    /// Run one of Maelstrom's workloads against a program that speaks its protocol
    Test(Box<MaelstromArgs>),
    /// Connect one such program to the network (the harness starts this command once per node)
    #[command(hide = true)]
    Node {
        /// The program and its arguments
        #[arg(last = true, required = true)]
        command: Vec<String>,
    },
}

/// Flags of `ordeal maelstrom test`.
#[derive(Args, Debug)]
#[command(args_override_self = true)]
pub(crate) struct MaelstromArgs {
    /// Program that runs one node
    #[arg(long, value_name = "PROGRAM")]
    pub(crate) bin: PathBuf,
    /// Arguments for that program; put -- before any that start with a hyphen
    #[arg(value_name = "ARG")]
    pub(crate) arguments: Vec<String>,
    /// Number of nodes, whose ids start at n0 [default: 5, with the ids n1 to n5]
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=50))]
    pub(crate) node_count: Option<u16>,
    /// Duration of the main phase
    #[arg(long, value_name = "SECONDS", default_value = "60", value_parser = seconds)]
    pub(crate) time_limit: Duration,
    /// Mean requests per second of all workers together. It is rounded up, to at least 1
    #[arg(long, value_name = "N", default_value = "5", value_parser = rate)]
    pub(crate) rate: u32,
    /// Number of workers; the suffix n multiplies it by the number of nodes
    #[arg(long, value_name = "N", default_value = "1n", value_parser = concurrency)]
    pub(crate) concurrency: (u32, bool),
    /// Faults to inject, separated by commas: partition, pause, kill, or another nemesis from
    /// `ordeal list nemeses`, such as loss [default: none]
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub(crate) nemesis: Vec<String>,
    /// Mean duration of a fault, and of the time between two
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = seconds)]
    pub(crate) nemesis_interval: Duration,
    /// Isolation levels of the transactional workloads, separated by commas
    #[arg(long, value_name = "LEVEL", default_value = "strict-serializable")]
    #[arg(value_parser = LevelParser, hide_possible_values = true)]
    pub(crate) consistency_models: RequestedLevels,
    /// The flags that the plan's `[maelstrom]` table records.
    #[command(flatten)]
    pub(crate) settings: Settings,
    /// Time that nodes get to converge before the final reads of sets, counters and logs
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = seconds)]
    pub(crate) settle_time: Duration,
    /// Seed for all random choices [default: random]
    #[arg(long, value_name = "N")]
    pub(crate) seed: Option<u64>,
    /// As for `ordeal run`: auto, namespaces or unprivileged [default: auto]
    #[arg(long, value_name = "KIND", hide_possible_values = true)]
    pub(crate) sandbox: Option<crate::plan::SandboxSetting>,
    /// Results directory
    #[arg(long, value_name = "DIR", default_value = RESULTS)]
    pub(crate) results: PathBuf,
    /// Print the plan for `ordeal run` and exit without starting anything
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) jepsen: JepsenArgs,
}

/// Parses a number of seconds, which may have a fraction, up to one day.
fn seconds(text: &str) -> Result<Duration, &'static str> {
    let number = text
        .parse()
        .ok()
        .filter(|seconds| (0.0..=86_400.0).contains(seconds));
    let seconds = number.ok_or("expected a number of seconds from 0 to 86400")?;
    Ok(Duration::from_secs_f64(seconds))
}

#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the range is checked"
)]
fn rate(text: &str) -> Result<u32, &'static str> {
    let number = text
        .parse()
        .ok()
        .filter(|number| (0.0..=100_000.0).contains(number));
    let rate: f64 = number.ok_or("expected a number from 0 to 100000")?;
    Ok((rate.ceil() as u32).max(1))
}

/// Parses `6` or `2n`. Returns the number, and true if it is per node.
fn concurrency(text: &str) -> Result<(u32, bool), &'static str> {
    let per_node = text.strip_suffix('n');
    let count = per_node.unwrap_or(text).parse();
    let count = count.or(Err(
        "expected a number of workers such as 6, or per node such as 2n",
    ))?;
    Ok((count, per_node.is_some()))
}
