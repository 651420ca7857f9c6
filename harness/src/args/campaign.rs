//! The flags of `ordeal campaign` and `ordeal merge`.

use super::RESULTS;
use crate::campaign::Shard;
use crate::config::jobs::Jobs;
use crate::config::limit::Limit;
use crate::config::span::Span;
use clap::Args;
use std::path::PathBuf;

/// Options that control how a campaign is executed.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct CampaignOptions {
    /// Execute only shard N of M, for example 2/8 [default: from the CI environment (GitHub
    /// Actions, GitLab, Kubernetes, Slurm), else 1/1]
    #[arg(long, value_name = "N/M")]
    pub(crate) shard: Option<Shard>,
    /// Number of concurrent runs, or `auto` [default: auto, which adapts to the machine's load]
    #[arg(long, value_name = "N")]
    pub(crate) jobs: Option<Jobs>,
    /// Start no more runs after this time [default: no limit]
    #[arg(long, value_name = "DURATION")]
    pub(crate) budget: Option<Span>,
    /// Stop at the first violation that is not known (exit code 1 or 3)
    #[arg(long)]
    pub(crate) stop_at_first: bool,
    /// End the whole command within this time, with a verdict on what it tested [default: no limit]
    #[arg(long, value_name = "DURATION", value_parser = limit)]
    pub(crate) limit: Option<Span>,
    /// File of known findings, which do not fail a run [default: known.toml next to target.toml]
    #[arg(long, value_name = "FILE")]
    pub(crate) known: Option<PathBuf>,
    /// Campaign directory to compare the findings with [default: the previous campaign of the same
    /// name]
    #[arg(long, value_name = "DIR")]
    pub(crate) baseline: Option<PathBuf>,
    /// Directory of shrunk plans to run first, on the campaign's target
    #[arg(long, value_name = "DIR")]
    pub(crate) regressions: Option<PathBuf>,
}

/// Parses the value of `--limit`.
fn limit(text: &str) -> Result<Span, String> {
    let limit = text.parse::<Span>().map_err(|error| error.to_string())?;
    if limit < Limit::MIN {
        return Err(format!("a run needs at least {}", Limit::MIN));
    }
    Ok(limit)
}

/// Flags of `ordeal campaign`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Writes index.html, summary.md, junit.xml and every run that is not valid to \
RESULTS/campaigns/NAME. Repeating the command resumes a campaign that is unfinished, if the build \
is the same. Otherwise it tests again, and moves the earlier results to NAME/earlier.

Exit codes:
  0-3  the exit code of the worst run, as for `ordeal run`
  64   invalid arguments or campaign file
  70   a run has no verdict, or a file cannot be written")]
pub(crate) struct CampaignArgs {
    /// A campaign file, or the directory of a campaign to resume or repeat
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
  64  a directory is not a shard of this campaign, or tested another version or commit")]
pub(crate) struct MergeArgs {
    /// The campaign directories of the shards
    #[arg(value_name = "DIR", required = true)]
    pub(crate) parts: Vec<PathBuf>,
    /// Directory for the merged summary
    #[arg(long, value_name = "DIR", default_value = "merged")]
    pub(crate) into: PathBuf,
    /// Campaign directory to compare the findings with
    #[arg(long, value_name = "DIR")]
    pub(crate) baseline: Option<PathBuf>,
}
