//! The flags of `ordeal session`.

use super::RunArgs;
use clap::{Arg, Args};

/// The flags of `ordeal run` that choose faults, limit the time or start many runs. In a session,
/// the typed lines decide what happens, so its help hides them.
const INAPPLICABLE: &str = "nemesis fault-duration fault-interval crash-first-start limit runs \
                            budget jobs stop-at-first shard baseline regressions min-rounds \
                            min-operations";

pub(super) const EXAMPLE: &str = "\
Example:
  ordeal session --target etcd --nodes 3

At the prompt, `help` lists the commands. Input that is not a terminal ends at its first error.";

/// Flags of `ordeal session`: those of `ordeal run` that describe the cluster and its clients.
#[derive(Args, Clone, Debug)]
pub(crate) struct SessionArgs {
    #[command(flatten)]
    pub(crate) run: RunArgs,
    /// Answer each line with one JSON object on stdout
    #[arg(long, conflicts_with = "pause_on_violation")]
    pub(crate) json: bool,
}

impl SessionArgs {
    /// Returns a flag that was passed although it has no meaning in a session.
    pub(crate) fn inapplicable_flag(&self) -> Option<&'static str> {
        let settings = &self.run.settings;
        let flags = [
            ("--nemesis", settings.nemesis.is_some()),
            ("--fault-duration", settings.fault_duration.is_some()),
            ("--fault-interval", settings.fault_interval.is_some()),
            ("--crash-first-start", settings.crash_first_start.is_some()),
            ("--limit", self.run.campaign.limit.is_some()),
            ("--min-rounds", settings.min_rounds.is_some()),
            ("--min-operations", settings.min_operations.is_some()),
            ("--runs", self.run.runs.is_some()),
            ("--budget", self.run.campaign.budget.is_some()),
        ];
        let passed = flags.into_iter().find(|(_, is_passed)| *is_passed);
        passed.map(|(flag, _)| flag)
    }
}

/// Adapts the help of one of the flags of `ordeal run`.
pub(super) fn arrange(arg: Arg) -> Arg {
    let arg = super::help::arrange(arg);
    let help = match arg.get_long() {
        // The only argument without a long name is the positional `PLAN`.
        None => "Plan file or run directory whose settings to use, without its faults",
        Some("time") => "Time after which the session ends by itself [default: 24h]",
        Some("workload") => {
            "Workload to run: a name from `ordeal list`, the path of a workload file, or none \
             [default: a mix of all that the target supports]"
        }
        Some("concurrency") => "Number of standard workers [default: 2 per node]",
        Some("long-timeout-clients") => "Number of workers with six times the timeout [default: 0]",
        Some("rate") => "Limit on the operations per second [default: 40 per node, at most 200]",
        Some(flag) if INAPPLICABLE.split(' ').any(|name| name == flag) => return arg.hide(true),
        Some(_) => return arg,
    };
    arg.help(help)
}
