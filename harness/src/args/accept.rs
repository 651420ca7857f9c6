//! The flags of `ordeal accept`.

use crate::finding::known::Date;
use clap::Args;
use std::path::PathBuf;

/// Flags of `ordeal accept`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
A run whose findings are all known exits with 0. The file is meant to be read, narrowed and \
committed. Several runs of one bug give entries that are more likely to cover other seeds.

Exit codes:
  0   the findings are known now
  64  invalid arguments or file, or the runs have no finding
  70  the file cannot be written")]
pub(crate) struct AcceptArgs {
    /// Directories of runs or campaigns
    #[arg(value_name = "RUN", required = true)]
    pub(crate) runs: Vec<PathBuf>,
    /// Why the findings are accepted
    #[arg(long, value_name = "TEXT")]
    pub(crate) reason: String,
    /// Accept only findings of this kind, such as "stale read"; repeatable [default: all]
    #[arg(long = "finding", value_name = "KIND")]
    pub(crate) kinds: Vec<String>,
    /// Address of the bug report
    #[arg(long, value_name = "URL")]
    pub(crate) link: Option<String>,
    /// Last day on which the entries apply, such as 2027-03-01
    #[arg(long, value_name = "DATE")]
    pub(crate) expires: Option<Date>,
    /// Cover a finding only if a node printed a matching line within 10 s of it
    #[arg(long, value_name = "REGEX")]
    pub(crate) log: Option<String>,
    /// File to add the entries to [default: known.toml next to the run's target.toml, or else in
    /// the current directory]
    #[arg(long, value_name = "FILE")]
    pub(crate) known: Option<PathBuf>,
    /// Print the entries, and change no file
    #[arg(long)]
    pub(crate) dry_run: bool,
}
