//! The flags of `ordeal clean`.

use super::RESULTS;
use clap::Args;
use std::path::PathBuf;

/// Flags of `ordeal clean`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Never removes a run in progress, the target of a symlink, a renamed run, or a directory that is \
not a run.

Exit codes:
  0   success
  64  the results directory cannot be read
  70  something could not be removed")]
pub(crate) struct CleanArgs {
    /// Results directory
    #[arg(long, value_name = "DIR", default_value = RESULTS)]
    pub(crate) results: PathBuf,
    /// Also remove old runs, except for the most recent ones and those that found a violation
    #[arg(long)]
    pub(crate) runs: bool,
    /// With --runs: number of recent runs to keep
    #[arg(long, value_name = "N", default_value_t = 10, requires = "runs")]
    pub(crate) keep: usize,
    /// With --runs: also remove old runs that found a violation
    #[arg(long, requires = "runs")]
    pub(crate) violated: bool,
    /// Also empty the cache of unpacked container images, except for those that a run is using
    #[arg(long)]
    pub(crate) images: bool,
    /// Print the files that would be removed, without removing them
    #[arg(long)]
    pub(crate) dry_run: bool,
}
