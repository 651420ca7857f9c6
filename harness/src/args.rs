//! The command-line interface. The doc comments on commands and flags are the text of `--help`.

mod accept;
mod advice;
mod campaign;
mod check;
mod clean;
mod heal;
mod help;
mod list;
mod logs;
mod maelstrom;
mod manual;
mod mutants;
mod overview;
#[cfg(test)]
mod reference;
mod replay;
mod scenario;
mod serve;
mod session;
mod target;

pub(crate) use accept::AcceptArgs;
pub(crate) use advice::suggest_own_flag;
pub(crate) use campaign::{CampaignArgs, CampaignOptions, MergeArgs};
pub(crate) use check::{CheckArgs, Limit};
pub(crate) use clean::CleanArgs;
pub(crate) use heal::HealArgs;
pub(crate) use list::{Listing, Topic};
pub(crate) use logs::LogsArgs;
pub(crate) use maelstrom::MaelstromCommand;
pub(crate) use manual::{CompletionsArgs, ManArgs};
pub(crate) use mutants::MutantsArgs;
pub(crate) use replay::{ReplayArgs, RerunArgs, ShrinkArgs};
pub(crate) use serve::ServeArgs;
pub(crate) use session::SessionArgs;
pub(crate) use target::{AdapterArgs, Language, Library, NewArgs, TargetCheckArgs, TargetCommand};

use crate::campaign::Shard;
use crate::config::names::{self, UnknownName};
use crate::config::version;
use crate::evidence::resolve_plan;
use crate::failure::Failure;
use crate::plan::{Draft, NO_WORKLOAD, PlanError, complete_nemesis, read_named_files};
use crate::store::{clusters, confined};
use crate::target::{Targets, system};
use clap::builder::{PossibleValue, TypedValueParser};
use clap::error::{ContextKind, ContextValue};
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use ordeal_checker::format::Format;
use ordeal_workloads::WorkloadName;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

/// The default results directory.
pub(crate) const RESULTS: &str = "results";
/// The old name of `--long-timeout-clients`, without the dashes.
const OLD_FLAG: &str = "patient";

/// A Jepsen-style fault-injection tester: starts a cluster, runs a workload while injecting faults,
/// and checks the recorded history.
#[derive(Debug, Parser)]
#[command(name = "ordeal", max_term_width = 100)]
#[command(version = version::label(version::NUMBER, version::commit()))]
#[command(after_help = "\
`ordeal COMMAND --help` describes a command. The name of a target, workload or nemesis may be \
shortened to any unique prefix.

Exit codes:
  0    valid: no violations found, or only known findings
  1    violation of consistency, durability, an invariant or an assertion
  2    undecided
  3    violation of progress
  64   invalid usage or plan
  70   ordeal, a client or the cluster's start failed
  130  interrupted")]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

impl Cli {
    /// Returns the definition of the command line, with the layout of its help.
    pub(crate) fn definition() -> clap::Command {
        overview::with_commands_by_task(Cli::command())
    }

    /// Parses `args`. Requested help is an error too.
    pub(crate) fn from_args(args: &[OsString]) -> Result<Self, clap::Error> {
        Cli::from_arg_matches(&Cli::definition().try_get_matches_from(args)?)
    }
}

/// The subcommands of `ordeal`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run one test: start a cluster, run a workload, inject faults and check the history
    #[command(mut_args = help::arrange, after_help = help::EXAMPLE)]
    Run(Box<RunArgs>),
    /// Run a scripted test: a built-in scenario, or a plan file with a [scenario] table
    #[command(mut_args = scenario::arrange)]
    Scenario(Box<ScenarioArgs>),
    /// Start a cluster, and inject faults by hand or from another program
    #[command(mut_args = session::arrange, after_help = session::EXAMPLE)]
    Session(Box<SessionArgs>),
    /// Run many tests (seeds × targets × workloads × nemeses) and summarize them
    Campaign(CampaignArgs),
    /// Merge the shards of a campaign into one summary
    Merge(MergeArgs),
    /// Add a run's findings to a known.toml, so that only other findings fail later runs
    Accept(AcceptArgs),
    /// Repeat a run's plan to measure how often its violation recurs, or to confirm a fix
    Replay(ReplayArgs),
    /// Find a short scenario that still reproduces a run's violation
    Shrink(ShrinkArgs),
    /// Check a run again, or check history files from Jepsen, porcupine or Elle
    Check(CheckArgs),
    /// Regenerate a run's reports from its directory
    Report(ReportArgs),
    /// Print the logs of all nodes on the run's clock, between its faults and anomalies
    Logs(LogsArgs),
    /// Browse, filter and compare runs in a web browser (served on this machine only)
    Serve(ServeArgs),
    /// Convert a history to Jepsen's EDN format
    Export(ExportArgs),
    /// List the systems, workloads and classes of faults
    List {
        /// systems, workloads, nemeses, themes, scenarios, defects, models or all, for their
        /// details; or the name of a theme, for its file
        #[arg(value_name = "TOPIC", value_parser = Listing::parse)]
        listing: Option<Listing>,
    },
    /// Create a target for your own system, or check it
    #[command(subcommand)]
    Target(TargetCommand),
    /// Test a node that was written for Maelstrom
    #[command(subcommand)]
    Maelstrom(MaelstromCommand),
    /// Undo the faults that a killed run left in an external cluster
    Heal(HealArgs),
    /// Measure how many seeded defects default runs detect
    Mutants(MutantsArgs),
    /// Test which classes of faults this machine can inject
    Doctor,
    /// Remove the processes and data that killed runs left behind, and optionally old runs
    Clean(CleanArgs),
    /// Print a completion script for bash, zsh or fish
    Completions(CompletionsArgs),
    /// Write a man page for each command
    Man(ManArgs),
    /// Run the bundled Raft node (the harness starts this command once per node)
    #[command(hide = true)]
    Node(target_node::NodeCommand),
    /// Prepare and start one node of a target that is configured by a target.toml
    #[command(hide = true)]
    Launch(LaunchArgs),
}

/// Arguments of `ordeal launch`.
#[derive(Args, Clone, Debug)]
pub(crate) struct LaunchArgs {
    /// Launch instructions, as JSON
    pub(crate) json: String,
}

/// Flags of `ordeal run`. All are optional, and the run prints the values that it uses.
#[derive(Args, Clone, Debug)]
#[command(mut_arg("shard", |flag| flag.requires("runs")))]
#[command(group = clap::ArgGroup::new("many").args(["runs", "budget"]).multiple(true))]
#[command(mut_arg("jobs", |flag| flag.conflicts_with("pause_on_violation").help(
    "Share the run's episodes among N clusters, or as many as this machine carries with `auto`. \
     With --runs or --budget: the number of concurrent runs"
)))]
#[command(mut_arg("stop_at_first", |flag| flag.requires("many")))]
#[command(mut_arg("baseline", |flag| flag.requires("many")))]
#[command(mut_arg("regressions", |flag| flag.requires("many")))]
#[command(mut_arg("runs", |flag| flag.conflicts_with("pause_on_violation")))]
#[command(mut_arg("budget", |flag| flag.conflicts_with("pause_on_violation")))]
#[command(mut_arg("limit", |flag| flag.conflicts_with("pause_on_violation")))]
#[command(mut_arg("budget", |flag| flag.help(
    "Start no more runs after this time. Without --runs, search with new seeds until then"
)))]
pub(crate) struct RunArgs {
    /// Plan file, or the directory of an earlier run; flags override its settings
    #[arg(value_name = "PLAN")]
    pub(crate) plan: Option<PathBuf>,
    /// The settings that a plan file can also contain.
    #[command(flatten)]
    pub(crate) settings: Draft,
    /// The old name of `--long-timeout-clients`. It is a separate flag because, with a clap alias,
    /// the error for passing both could not name both.
    #[arg(long = OLD_FLAG, value_name = "N", hide = true, allow_negative_numbers = true)]
    #[arg(conflicts_with = "long_timeout_clients")]
    old_long_timeout_clients: Option<u32>,
    /// Set an option of the target (see `ordeal list systems`); repeatable
    #[arg(long = "option", value_name = "NAME=VALUE", value_parser = option, display_order = 1)]
    pub(crate) options: Vec<(String, String)>,
    /// Run the plan with N consecutive seeds, and summarize the runs as a campaign
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    pub(crate) runs: Option<u64>,
    /// Campaign options, most of which require `--runs` or `--budget`.
    #[command(flatten)]
    pub(crate) campaign: CampaignOptions,
    /// Exit when the parent process PID exits
    #[arg(long, value_name = "PID", hide = true)]
    pub(crate) with_parent: Option<u32>,
    /// Play only the episodes of cluster N of M, and report the progress to the parent process
    #[arg(long, value_name = "N/M", hide = true, requires = "with_parent")]
    pub(crate) cluster: Option<Shard>,
    /// The target.toml from which the parent process has just read the plan's target
    #[arg(long, value_name = "PATH", hide = true)]
    pub(crate) target_file: Option<PathBuf>,
    /// Treat the plan's faults as just generated, so that they may be regenerated for this machine
    #[arg(long = "drawn", hide = true)]
    pub(crate) is_generated: bool,
    /// Results directory
    #[arg(long, value_name = "DIR", default_value = RESULTS)]
    pub(crate) results: PathBuf,
    /// Keep the nodes' data directories even if the run exits with 0; other runs always keep them
    #[arg(long)]
    pub(crate) keep_data: bool,
    /// Freeze all nodes at the first certain violation, with the faults in place, and open a prompt
    #[arg(long)]
    pub(crate) pause_on_violation: bool,
    /// Print each fault with its evidence, the status every few seconds, and the whole verdict
    #[arg(long)]
    pub(crate) verbose: bool,
    /// Execute the commands that the plan embeds without asking
    #[arg(long)]
    pub(crate) yes: bool,
    /// Allow faults on the hosts of an external cluster
    #[arg(long)]
    pub(crate) allow_faults: bool,
    /// Print the plan and exit without starting anything. Assumes that this machine can inject
    /// every fault
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// With --dry-run: also print the first N operations of each worker
    #[arg(
        long,
        value_name = "N",
        default_value_t = 0,
        requires = "dry_run",
        value_parser = clap::value_parser!(u32).range(..=100_000)
    )]
    pub(crate) operations: u32,
}

/// Flags of `ordeal scenario`: those of `ordeal run`, which override the scenario's settings.
#[derive(Args, Clone, Debug)]
#[command(mut_arg("plan", |plan| plan
    .value_name("NAME|FILE")
    .required(true)
    .help("Name or unique prefix of a built-in scenario, or a plan file with a [scenario] table")))]
pub(crate) struct ScenarioArgs {
    #[command(flatten)]
    pub(crate) run: RunArgs,
}

/// Flags of `ordeal report`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Writes report.html, summary.md and junit.xml into the run directory, and prints the summary. The \
verdict does not change; use `ordeal check RUN` to check the run again.

Exit codes:
  0   success
  64  RUN is not a run directory, or the run has not finished
  70  the reports cannot be written")]
pub(crate) struct ReportArgs {
    /// Run directory, or a results directory to use its latest run
    #[arg(value_name = "RUN", required = true)]
    pub(crate) runs: Vec<PathBuf>,
}

/// Flags of `ordeal export`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Writes the history to stdout in the form that Jepsen's checkers expect: one map per line, keyed \
values as [key value], complete values in completions, a rejected cas or an empty dequeue as \
:fail, and set reads as :read. `ordeal check` can read the output, but run-specific checks such \
as durability need the run's history.jsonl.

Exit codes:
  0   success
  64  invalid usage, or FILE is not a history
  70  the output cannot be written")]
pub(crate) struct ExportArgs {
    /// History in any format that `ordeal check` accepts; - reads standard input
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// Format of the file; see `ordeal list models` [default: detected from its contents]
    #[arg(long, value_parser = NameParser("format", &Format::ALL))]
    pub(crate) format: Option<Format>,
}

/// A parser for a value from a fixed list, which accepts unique prefixes. The fields are the kind
/// of value, for error messages, and the name of each value.
#[derive(Clone, Copy)]
struct NameParser<T: 'static>(&'static str, &'static [(&'static str, T)]);

impl<T: Copy + Send + Sync + 'static> TypedValueParser for NameParser<T> {
    type Value = T;

    fn parse_ref(
        &self,
        command: &clap::Command,
        arg: Option<&clap::Arg>,
        value: &OsStr,
    ) -> Result<T, clap::Error> {
        let NameParser(kind, all) = *self;
        let find = move |text: &str| {
            let name = names::meant(kind, text, all.iter().map(|(name, _)| *name))?;
            let found = all.iter().find(|(known, _)| *known == name);
            Ok::<_, UnknownName>(found.expect("`meant` returns a known name").1)
        };
        find.parse_ref(command, arg, value)
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        let names = self.1.iter().map(|(name, _)| PossibleValue::new(*name));
        Some(Box::new(names))
    }
}

/// Parses the value of `--option`.
fn option(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// Returns the built-in workload that `text` names or abbreviates.
fn workload(text: &str) -> Result<WorkloadName, UnknownName> {
    names::workload(names::meant("workload", text, names::workloads())?)
}

impl Command {
    /// Normalizes the arguments: expands name prefixes, replaces a run directory with its plan
    /// file, and applies old flag names.
    ///
    /// # Errors
    /// If a name is unknown or ambiguous, or a run directory's plan is a link to a file elsewhere.
    pub(crate) fn complete(&mut self, targets: &Targets) -> Result<(), Failure> {
        match self {
            Command::Run(args) => args.complete_with_plan(targets),
            Command::Session(args) => args.run.complete_with_plan(targets),
            Command::Target(TargetCommand::Check(args)) if !names::is_path(&args.target) => {
                let name = names::target(&args.target, targets.names())?;
                args.target = name.to_owned();
                Ok(())
            }
            Command::Target(TargetCommand::New(args)) => {
                if let Some(name) = &mut args.like {
                    let known = system::built_in_names();
                    *name = names::meant("built-in system", name, known)?.to_owned();
                }
                Ok(())
            }
            Command::Replay(args) => {
                if let Some(name) = args.target.as_mut().filter(|name| !names::is_path(name)) {
                    *name = names::target(name, targets.names())?.to_owned();
                }
                Ok(())
            }
            Command::Check(args) => args.complete(),
            Command::Scenario(args) => {
                if let Some(name) = &mut args.run.plan {
                    *name = checked_plan(name, scenario::scenario(name)?)?;
                }
                Ok(args.run.complete(targets)?)
            }
            _ => Ok(()),
        }
    }
}

/// Returns the `plan` that the argument `named` resolves to. If the user named a directory, its
/// plan must not be a link to a file elsewhere.
fn checked_plan(named: &Path, plan: PathBuf) -> Result<PathBuf, Failure> {
    if named.is_dir() && plan != named {
        confined::entry(&plan)?;
    }
    Ok(plan)
}

impl RunArgs {
    /// Resolves the plan argument to a file, and then expands the other names. If the argument is
    /// no file but a built-in name, the error suggests the flag that takes it.
    fn complete_with_plan(&mut self, targets: &Targets) -> Result<(), Failure> {
        if let Some(plan) = &mut self.plan {
            let nemesis = self.settings.nemesis.as_deref();
            if let Some(meant) = advice::instead_of_plan(plan, nemesis, targets) {
                let message = format!("no such plan file; did you mean `{meant}`?");
                return Err(Failure::in_file(plan, message));
            }
            // In the directory of a run on several clusters, `plan.toml` has only one's episodes.
            let own = resolve_plan(plan);
            let whole = own.with_file_name(clusters::WHOLE_PLAN);
            let is_whole = plan.is_dir() && whole.exists();
            *plan = checked_plan(plan, if is_whole { whole } else { own })?;
        }
        Ok(self.complete(targets)?)
    }

    /// Applies the old flag name, and expands the prefixes of target, workload, nemesis and defect.
    fn complete(&mut self, targets: &Targets) -> Result<(), UnknownName> {
        let draft = &mut self.settings;
        if let Some(count) = self.old_long_timeout_clients {
            draft.set_from_old_flag(count);
        }
        if let Some(name) = &mut draft.target
            && !names::is_path(name)
        {
            *name = names::target(name, targets.names())?.to_owned();
        }
        if let Some(name) = &mut draft.workload
            && !names::is_path(name)
            && name != NO_WORKLOAD
        {
            *name = names::meant("workload", name, names::workloads())?.to_owned();
        }
        complete_nemesis(draft, self.plan.as_deref())?;
        // Without `--target`, accept the defects of every target, because the plan file may name
        // any of them and has not been read yet.
        let is_selected = |name: &str| draft.target.as_deref().is_none_or(|target| target == name);
        let selected = targets.iter().filter(|target| is_selected(target.name()));
        let defects: Vec<&str> = selected
            .flat_map(|target| target.defects())
            .map(|(name, _)| name)
            .collect();
        for name in draft.defects.iter_mut().flatten() {
            *name = names::meant("defect", name, defects.iter().copied())?.to_owned();
        }
        Ok(())
    }

    /// Returns the flags as a draft plan, with the files that `--target` and `--workload` name
    /// loaded.
    pub(crate) fn draft(&self) -> Result<Draft, PlanError> {
        let mut draft = self.settings.clone();
        draft.options = (!self.options.is_empty()).then(|| self.options.iter().cloned().collect());
        if self.pause_on_violation {
            draft.stop_on_violation = Some(true);
        }
        read_named_files(&mut draft)?;
        Ok(draft)
    }
}

/// Replaces an undocumented old flag in the suggestion of `error` with the current one.
pub(crate) fn hide_old_flag(mut error: clap::Error) -> clap::Error {
    let old = ContextValue::String(format!("--{OLD_FLAG}"));
    if error.get(ContextKind::SuggestedArg) == Some(&old) {
        let new = ContextValue::String("--long-timeout-clients".to_owned());
        error.insert(ContextKind::SuggestedArg, new);
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::error::ErrorKind;

    #[test]
    fn command_line_definition_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn negative_duration_is_an_invalid_value() {
        let error = Cli::try_parse_from(["ordeal", "run", "--time", "-5s"]).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::ValueValidation);
    }

    /// Returns the draft of `ordeal run` with `flags`.
    fn parse_run(flags: &str) -> Result<Draft, clap::Error> {
        let args = ["ordeal", "run"].into_iter().chain(flags.split(' '));
        let mut command = Cli::try_parse_from(args).map_err(hide_old_flag)?.command;
        command.complete(&Targets::default()).unwrap();
        match command {
            Command::Run(args) => Ok(args.draft().unwrap()),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn old_flag_works_but_is_never_suggested() {
        let draft = parse_run("--long-timeout-clients 3").unwrap();
        assert_eq!(draft.long_timeout_clients, Some(3));
        assert_eq!(parse_run("--patient 3").unwrap(), draft);
        let both = parse_run("--patient 3 --long-timeout-clients 3").unwrap_err();
        assert_eq!(both.kind(), ErrorKind::ArgumentConflict);
        for flag in ["--patient", "--long-timeout-clients"] {
            assert!(both.to_string().contains(flag), "{both}");
        }
        let typo = parse_run("--patiemt 3").unwrap_err().to_string();
        assert!(!typo.contains("--patient"), "{typo}");
    }

    #[test]
    fn short_help_of_run_has_headings_and_no_old_flag() {
        let help = |flag| {
            let cli = Cli::definition().term_width(100);
            let help = cli.try_get_matches_from(["ordeal", "run", flag]);
            help.unwrap_err().to_string()
        };
        assert!(!help("--help").contains(OLD_FLAG));
        let cli = Cli::command();
        let flags = cli.find_subcommand("run").unwrap().get_opts();
        let mut shown = flags.filter(|flag| !flag.is_hide_set());
        assert_eq!(shown.find(|flag| flag.get_help_heading().is_none()), None);
        insta::assert_snapshot!(help("-h"));
    }

    #[test]
    fn help_of_scenario_omits_the_flags_that_it_rejects() {
        let help = Cli::try_parse_from(["ordeal", "scenario", "--help"])
            .unwrap_err()
            .to_string();
        assert!(help.contains("--seed <N>"), "{help}");
        for absent in ["--nemesis <", "--fault-", "Many runs"] {
            assert!(!help.contains(absent), "{help}");
        }
    }
}
