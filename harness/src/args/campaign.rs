//! The flags of `ordeal campaign` and `ordeal merge`.

use super::RESULTS;
use crate::campaign::Shard;
use crate::span::Span;
use clap::Args;
use std::path::PathBuf;

/// Options that control how a campaign is executed.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct CampaignOptions {
    /// Execute only shard N of M, for example 2/8 [default: from the CI environment (GitHub
    /// Actions, GitLab, Kubernetes, Slurm), else 1/1]
    #[arg(long, value_name = "N/M")]
    pub(crate) shard: Option<Shard>,
    /// Number of concurrent runs [default: adapts to the machine's load]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub(crate) jobs: Option<u16>,
    /// Start no more runs after this time [default: no limit]
    #[arg(long, value_name = "DURATION")]
    pub(crate) budget: Option<Span>,
    /// Stop at the first violation (exit code 1 or 3)
    #[arg(long)]
    pub(crate) stop_at_first: bool,
}

/// Flags of `ordeal campaign`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Writes index.html, summary.md, junit.xml and every run that is not valid to \
RESULTS/campaigns/NAME. To resume an interrupted campaign, repeat the command.

Exit codes:
  0-3  the exit code of the worst run, as for `ordeal run`
  64   invalid arguments or campaign file
  70   a run has no verdict, or a file cannot be written")]
pub(crate) struct CampaignArgs {
    /// A campaign file, or the directory of a campaign to resume
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// Directory for results
    #[arg(long, value_name = "DIR", default_value = RESULTS)]
    pub(crate) results: PathBuf,
    /// Execute the commands that a plan or a resumed campaign embeds without asking
    #[arg(long)]
    pub(crate) yes: bool,
    /// Allow faults on the hosts of an external cluster
    #[arg(long)]
    pub(crate) allow_faults: bool,
    #[command(flatten)]
    pub(crate) campaign: CampaignOptions,
}

/// Flags of `ordeal merge`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
The summary is the same as if one machine had executed every run. It links to the runs in the \
shards' directories, so move those together with it.

Exit codes, in addition to those of `ordeal campaign`:
  2   runs are missing, and none of the others has a violation; runs that a shard's --budget \
skipped are not missing
  64  a directory is not a shard of this campaign")]
pub(crate) struct MergeArgs {
    /// The campaign directories of the shards
    #[arg(value_name = "DIR", required = true)]
    pub(crate) parts: Vec<PathBuf>,
    /// Directory for the merged summary
    #[arg(long, value_name = "DIR", default_value = "merged")]
    pub(crate) into: PathBuf,
}
