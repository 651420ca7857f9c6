//! The flags of `ordeal heal`.

use std::path::PathBuf;

/// Flags of `ordeal heal`.
#[derive(clap::Args, Clone, Debug)]
#[command(after_help = "\
Runs the heal command of each fault that the run's undo log does not show as healed. It is safe to \
repeat.

Exit codes:
  0   no fault remains
  64  RUN is not a run of an external cluster, is still in progress, or was not approved
  70  a fault could not be healed")]
pub(crate) struct HealArgs {
    /// The directory of the run
    #[arg(value_name = "RUN")]
    pub(crate) run: PathBuf,
    /// Execute the commands that the plan embeds without asking
    #[arg(long)]
    pub(crate) yes: bool,
}
