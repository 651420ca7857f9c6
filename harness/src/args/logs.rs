//! Command-line options of `ordeal logs`.

use crate::config::span::Span;
use clap::Args;
use std::path::PathBuf;
use std::time::Duration;

/// Options of `ordeal logs`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Lines that start with >> are the run's faults, elections and anomalies.

Exit code 64: RUN is not a run directory, or it has no such node or no times for --around")]
pub(crate) struct LogsArgs {
    /// Run directory, or a results directory to use its latest run
    #[arg(value_name = "RUN")]
    pub(crate) run: PathBuf,
    /// Show only the lines near this time of the run, such as 27.5 or 1m3s
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub(crate) around: Option<Duration>,
    /// How far before and after that time to look
    #[arg(long, value_name = "TIME", value_parser = time, default_value = "2s")]
    #[arg(requires = "around")]
    pub(crate) within: Duration,
    /// Show only the output of this node, such as n2 or 2; repeatable
    #[arg(long = "node", value_name = "N")]
    pub(crate) nodes: Vec<String>,
}

/// Parses a duration, or a number of seconds with or without its unit, as reports print it.
fn time(text: &str) -> Result<Duration, String> {
    let seconds = text.trim_end_matches('s').trim().parse().ok();
    let seconds = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    match seconds {
        Some(duration) => Ok(duration),
        None => text
            .parse::<Span>()
            .map(|span| span.0)
            .map_err(|error| error.to_string()),
    }
}
