//! The command line.

mod campaign;
mod check;
mod manual;
mod mutants;
mod replay;
mod scenario;
mod serve;

pub(crate) use campaign::{CampaignArgs, CampaignOptions, MergeArgs};
pub(crate) use check::{CheckArgs, Limit};
pub(crate) use manual::{CompletionsArgs, ManArgs};
pub(crate) use mutants::MutantsArgs;
pub(crate) use replay::{ReplayArgs, RerunArgs, ShrinkArgs};
pub(crate) use serve::ServeArgs;

use crate::evidence::plan_in;
use crate::names::{self, UnknownName};
use crate::plan::{Draft, PlanError};
use crate::target::{Targets, system};
use clap::builder::{PossibleValue, TypedValueParser};
use clap::{Args, Parser, Subcommand};
use ordeal_checker::format::Format;
use ordeal_workloads::WorkloadName;
use std::ffi::OsStr;
use std::path::PathBuf;

/// Where runs are kept unless told otherwise.
pub(crate) const RESULTS: &str = "results";

/// Puts replicated systems through a trial: breaks them knowingly, records what clients saw, and
/// gives a verdict.
#[derive(Debug, Parser)]
#[command(name = "ordeal", version, max_term_width = 100)]
#[command(after_help = "\
Names may be cut short to a beginning that no other name has.
Exit codes: 0 all four axes valid · 1 consistency or durability violated · 3 progress violated ·
2 undecided · 130 interrupted · 64 bad usage or plan · 70 the harness failed")]
pub(crate) struct Cli {
    /// What to do.
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// What to do.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// One run: start a cluster, let clients work, inject faults, judge
    Run(Box<RunArgs>),
    /// A scripted run: one of `ordeal list`, or a file with a table `scenario`
    Scenario(Box<ScenarioArgs>),
    /// Many runs: seeds × targets × workloads × nemeses, and one page over all of them
    Campaign(CampaignArgs),
    /// Make one summary of the parts of a campaign that several machines have done
    Merge(MergeArgs),
    /// How often does a run's violation come back, when its plan is run many times?
    Replay(ReplayArgs),
    /// The smallest plan that still brings a run's violation back
    Shrink(ShrinkArgs),
    /// Judge a run again, on every axis; or history files: Jepsen's, porcupine's, Elle's
    Check(CheckArgs),
    /// Write a run's reports again, from what it left
    Report(ReportArgs),
    /// Show all runs in a browser: filter them, compare two, open reports; on this machine alone
    Serve(ServeArgs),
    /// Write a history as Jepsen's EDN, for the tools that read it
    Export(ExportArgs),
    /// What there is: targets, workloads, nemeses, defects, models, formats
    List,
    /// A target of your own: a folder to begin with, and whether its client keeps its word
    #[command(subcommand)]
    Target(TargetCommand),
    /// How many seeded defects do ordinary runs find that are told of none?
    Mutants(MutantsArgs),
    /// What this machine can inject: each class of faults is really tried, in a scratch network
    Doctor,
    /// Removes what killed runs have left: processes, and their nodes' data; and old runs, if asked
    Clean(CleanArgs),
    /// What bash, zsh or fish needs to complete such a command line
    Completions(CompletionsArgs),
    /// Write the man pages: one for each command
    Man(ManArgs),
    /// The bundled Raft node (the harness starts this very binary again, once for each node)
    #[command(hide = true)]
    Node(target_node::NodeCommand),
    /// A node of a described target: makes its files, then takes its place
    #[command(hide = true)]
    Launch(LaunchArgs),
}

/// What to do about a target of one's own.
#[derive(Debug, Subcommand)]
pub(crate) enum TargetCommand {
    /// Write a description and a client to begin with; they work as they are
    New(NewArgs),
    /// Start one node, do each operation once, and break connections under the client
    Check(TargetCheckArgs),
}

/// Flags of `ordeal target new`.
#[derive(Args, Clone, Debug)]
pub(crate) struct NewArgs {
    /// The folder to write: it must not be there yet, or be empty
    #[arg(value_name = "DIR")]
    pub(crate) dir: PathBuf,
    /// The language of the client
    #[arg(long, value_enum, default_value_t = Language::Python)]
    pub(crate) client: Language,
    /// Begin with a target that is described already: see `ordeal list`
    #[arg(long, value_name = "NAME", conflicts_with = "client")]
    pub(crate) like: Option<String>,
}

/// What a client to begin with is written in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Language {
    /// `client.py`
    Python,
    /// `client.go`, to be built
    Go,
    /// `client.rs`, to be built
    Rust,
    /// `client.sh`
    Shell,
    /// `client.mjs`, for Node.js
    #[value(name = "javascript")]
    JavaScript,
}

/// Flags of `ordeal target check`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Exit codes: 0 all is as it must be · 1 the client does not keep its word · 64 the description is \
wrong, or a program is missing · 70 the node does not serve, or the client cannot be used")]
pub(crate) struct TargetCheckArgs {
    /// A target.toml or its folder, or a name of `ordeal list`
    #[arg(value_name = "NAME|PATH")]
    pub(crate) target: String,
    /// As for a run
    #[arg(long = "option", value_name = "NAME=VALUE", value_parser = option)]
    pub(crate) options: Vec<(String, String)>,
    /// How many nodes to start; as many as the system needs if left out
    #[arg(long, value_name = "N")]
    pub(crate) nodes: Option<u32>,
    /// Keep what the check leaves in DIR/runs, like the logs of the nodes
    #[arg(long, value_name = "DIR")]
    pub(crate) results: Option<PathBuf>,
}

/// What the harness says to a described node.
#[derive(Args, Clone, Debug)]
pub(crate) struct LaunchArgs {
    /// All there is to know, as JSON
    pub(crate) json: String,
}

/// Flags of `ordeal run`. Whatever is left out is chosen; the plan that is printed says how.
#[derive(Args, Clone, Debug)]
#[command(mut_arg("shard", |flag| flag.requires("runs")))]
#[command(mut_arg("jobs", |flag| flag.requires("runs")))]
#[command(mut_arg("budget", |flag| flag.requires("runs")))]
#[command(mut_arg("stop_at_first", |flag| flag.requires("runs")))]
pub(crate) struct RunArgs {
    /// A plan file, or the folder of an earlier run; flags win over it
    #[arg(value_name = "PLAN")]
    pub(crate) plan: Option<PathBuf>,
    /// What a plan file may say, too.
    #[command(flatten)]
    pub(crate) settings: Draft,
    /// How the target is to be, where it can be chosen: see `ordeal list`; repeatable
    #[arg(long = "option", value_name = "NAME=VALUE", value_parser = option, display_order = 1)]
    pub(crate) options: Vec<(String, String)>,
    /// Do so many runs, each with the seed after the last one's, and tell them as `ordeal campaign`
    /// does
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    pub(crate) runs: Option<u64>,
    /// How these are done; a run alone has no use for it.
    #[command(flatten)]
    pub(crate) campaign: CampaignOptions,
    /// End with this process, which started this one
    #[arg(long, value_name = "PID", hide = true)]
    pub(crate) with_parent: Option<u32>,
    /// The plan's faults were drawn just now, and may be drawn again
    #[arg(long, hide = true)]
    pub(crate) drawn: bool,
    /// Where runs are kept
    #[arg(long, value_name = "DIR", default_value = RESULTS)]
    pub(crate) results: PathBuf,
    /// Keep the nodes' data directories of a valid run too; those of any other are always kept
    #[arg(long)]
    pub(crate) keep_data: bool,
    /// Print the plan as it would be stored where nothing is missing, and the first operations of
    /// each worker; start and try nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// With --dry-run: how many operations of each worker to print
    #[arg(
        long,
        value_name = "N",
        default_value_t = 0,
        requires = "dry_run",
        value_parser = clap::value_parser!(u32).range(..=100_000)
    )]
    pub(crate) operations: u32,
}

/// Flags of `ordeal scenario`: those of a run, which win over what the scenario says.
#[derive(Args, Clone, Debug)]
#[command(mut_arg("plan", |plan| plan
    .value_name("NAME|FILE")
    .required(true)
    .help("A scenario by its name or a beginning of it, or a plan file with a [scenario] in it")))]
pub(crate) struct ScenarioArgs {
    /// As for a run.
    #[command(flatten)]
    pub(crate) run: RunArgs,
}

/// Flags of `ordeal clean`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
A run that still goes on is never touched, nor what a link leads to, nor a folder that is no run or
was given another name.
Exit codes: 0 done · 64 the folder cannot be read · 70 something could not be removed")]
pub(crate) struct CleanArgs {
    /// Where runs are kept
    #[arg(long, value_name = "DIR", default_value = RESULTS)]
    pub(crate) results: PathBuf,
    /// Remove old runs, too: all but the last ones and those that found a violation
    #[arg(long)]
    pub(crate) runs: bool,
    /// With --runs: how many of the last runs to keep
    #[arg(long, value_name = "N", default_value_t = 10, requires = "runs")]
    pub(crate) keep: usize,
    /// With --runs: remove those that found a violation like any other
    #[arg(long, requires = "runs")]
    pub(crate) violated: bool,
    /// Say what would be removed, and remove nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
}

/// Flags of `ordeal report`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Writes report.html, summary.md and junit.xml into the run's folder, and the summary to stdout. The \
verdict stays as it is; `ordeal check RUN` judges anew.
Exit codes: 0 written · 64 it is no run's folder, or the run has not ended · 70 it cannot be \
written")]
pub(crate) struct ReportArgs {
    /// The folder of a run, or of many, of which it is the last
    #[arg(value_name = "RUN", required = true)]
    pub(crate) runs: Vec<PathBuf>,
}

/// Flags of `ordeal export`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
The export goes to stdout as Jepsen's checkers read it: one map a line, keys as [key value], the \
whole value in completions, a refused cas and a dequeue that found nothing as :fail, a set under \
:read. `ordeal check` reads it again; a run's own checks, as of durability, need its history.jsonl.
Exit codes: 0 all of it is written · 64 bad usage, or a file that is no history · 70 it cannot be \
written")]
pub(crate) struct ExportArgs {
    /// A history, as for `ordeal check`; - reads standard input
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// How the file is written: see `ordeal list` [default: told from its beginning]
    #[arg(long, value_parser = NameParser("format", &Format::ALL))]
    pub(crate) format: Option<Format>,
}

/// What has a name: in a word, and all names with what they stand for.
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
        let find = move |word: &str| {
            let name = names::meant(kind, word, all.iter().map(|(name, _)| *name))?;
            let found = all.iter().find(|(known, _)| *known == name);
            Ok::<_, UnknownName>(found.expect("a name that is known").1)
        };
        find.parse_ref(command, arg, value)
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        let names = self.1.iter().map(|(name, _)| PossibleValue::new(*name));
        Some(Box::new(names))
    }
}

/// An option of a target.
fn option(word: &str) -> Result<(String, String), String> {
    let (name, value) = word.split_once('=').ok_or("write it as NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

fn workload(word: &str) -> Result<WorkloadName, UnknownName> {
    names::workload(names::meant("workload", word, names::workloads())?)
}

impl Command {
    /// Writes out the names that are only begun, and takes a run's folder for the plan in it.
    ///
    /// # Errors
    /// If a name is none, or could be several.
    pub(crate) fn complete(&mut self, targets: &Targets) -> Result<(), UnknownName> {
        match self {
            Command::Run(args) => {
                if let Some(plan) = &mut args.plan {
                    *plan = plan_in(plan);
                }
                args.complete(targets)
            }
            Command::Target(TargetCommand::Check(args)) if !names::is_path(&args.target) => {
                let name = names::meant("target", &args.target, targets.names())?;
                args.target = name.to_owned();
                Ok(())
            }
            Command::Target(TargetCommand::New(args)) => {
                if let Some(name) = &mut args.like {
                    let known = system::ready_made_names();
                    *name = names::meant("described target", name, known)?.to_owned();
                }
                Ok(())
            }
            Command::Scenario(args) => {
                if let Some(name) = &mut args.run.plan {
                    *name = scenario::scenario(name)?;
                }
                args.run.complete(targets)
            }
            _ => Ok(()),
        }
    }
}

impl RunArgs {
    fn complete(&mut self, targets: &Targets) -> Result<(), UnknownName> {
        let draft = &mut self.settings;
        if let Some(name) = &mut draft.target
            && !names::is_path(name)
        {
            *name = names::meant("target", name, targets.names())?.to_owned();
        }
        if let Some(name) = &mut draft.workload
            && !names::is_path(name)
        {
            *name = names::meant("workload", name, names::workloads())?.to_owned();
        }
        if let Some(name) = &mut draft.nemesis {
            *name = names::meant("nemesis", name, names::nemeses())?.to_owned();
        }
        // Where no flag names the target a plan may, and it is not read yet.
        let asked = |name: &str| draft.target.as_deref().is_none_or(|target| target == name);
        let asked = targets.iter().filter(|target| asked(target.name()));
        let defects: Vec<&str> = asked
            .flat_map(|target| target.defects())
            .map(|(name, _)| name)
            .collect();
        for name in draft.defects.iter_mut().flatten() {
            *name = names::meant("defect", name, defects.iter().copied())?.to_owned();
        }
        Ok(())
    }

    /// The flags as a draft of a plan, with what the files say that they name.
    pub(crate) fn draft(&self) -> Result<Draft, PlanError> {
        let mut draft = self.settings.clone();
        draft.options = (!self.options.is_empty()).then(|| self.options.iter().cloned().collect());
        draft.read_files()?;
        Ok(draft)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_command_line_is_well_formed() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_command_line_of_the_manual_is_one() {
        let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let pages = root.join("docs").read_dir().unwrap();
        for page in pages
            .map(|entry| entry.unwrap().path())
            .filter(|path| path.is_file())
        {
            let text = std::fs::read_to_string(page).unwrap();
            for line in text.lines().filter(|line| line.starts_with("$ ordeal ")) {
                let command = line[2..].split(['#', '>', '|']).next().unwrap();
                let parsed = Cli::try_parse_from(command.split_whitespace());
                parsed.unwrap_or_else(|error| panic!("{line}: {error}"));
            }
        }
    }

    #[test]
    fn a_negative_time_is_refused_in_words() {
        let error = Cli::try_parse_from(["ordeal", "run", "--time", "-5s"]).unwrap_err();
        assert!(
            error.to_string().contains("is not a length of time"),
            "{error}"
        );
    }
}
