//! The flags of `ordeal campaign` and `ordeal merge`.

use super::RESULTS;
use crate::campaign::Shard;
use crate::span::Span;
use clap::Args;
use std::path::PathBuf;

/// How a campaign is done.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct CampaignOptions {
    /// Do a part of the runs only, as 2/8: its number, counted from 1, and how many parts there are
    /// [default: as GitLab, Kubernetes, Slurm or the workflow of GitHub Actions say, or 1/1]
    #[arg(long, value_name = "N/M")]
    pub(crate) shard: Option<Shard>,
    /// How many runs at once [default: as many as the machine carries without harm to verdicts]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub(crate) jobs: Option<u16>,
    /// Begin no further run after this time [default: do all]
    #[arg(long, value_name = "SPAN")]
    pub(crate) budget: Option<Span>,
    /// End with the first violation [default: go on]
    #[arg(long)]
    pub(crate) stop_at_first: bool,
}

/// Flags of `ordeal campaign`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Everything is in RESULTS/campaigns/NAME: index.html, summary.md, junit.xml, and the runs that are \
not valid. The same command goes on where it was stopped, however that was.
Exit codes: those of `ordeal run`, of the worst run · 64 bad usage, or a campaign that cannot be \
run · 70 a run has no verdict, or something cannot be written")]
pub(crate) struct CampaignArgs {
    /// A campaign's file, or the folder of one that was begun
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// Where campaigns are kept
    #[arg(long, value_name = "DIR", default_value = RESULTS)]
    pub(crate) results: PathBuf,
    #[command(flatten)]
    pub(crate) campaign: CampaignOptions,
}

/// Flags of `ordeal merge`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
The summary is the one that a single machine would give. Kept runs stay where they are, and the \
page links to them: move the folders together.
Exit codes: as of `ordeal campaign` · 2 where runs are missing, and nothing is wrong with the \
others · 64 a folder is no campaign's, or of another one")]
pub(crate) struct MergeArgs {
    /// The folders of the parts
    #[arg(value_name = "DIR", required = true)]
    pub(crate) parts: Vec<PathBuf>,
    /// Where the whole is written
    #[arg(long, value_name = "DIR", default_value = "merged")]
    pub(crate) into: PathBuf,
}
