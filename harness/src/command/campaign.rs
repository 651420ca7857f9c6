//! `ordeal campaign` and `ordeal run --runs`: executes many runs and summarizes them.
//!
//! A *case* is one run of a campaign, and a *shard* is the part of the cases that one machine
//! executes. *Regressions* are stored plans of earlier bugs, which run before the seeded cases.

mod rejudge;
mod runner;
mod schedule;
mod start;

use super::approval::{self, Commands, Origin};
use super::run::fresh_seed;
use super::summary::{name_of, publish, writing};
use crate::args::{CampaignArgs, CampaignOptions, RunArgs};
use crate::campaign::{
    self, CASES, Campaign, Case, FILE, SKIPPED, STATE, Shard, StoredCampaign, Summary,
};
use crate::config::file_kind::{FileKind, misplaced};
use crate::config::names;
use crate::failure::Failure;
use crate::output::shell::shell_quote;
use crate::plan;
use crate::plan::read_named_files;
use crate::report::campaign::CampaignView;
use crate::store::confined;
use crate::target::Targets;
use crate::verdict::Exit;
use runner::CampaignRunner;
use schedule::Schedule;
use std::path::Path;
use std::time::Instant;

/// One execution of a campaign.
struct Request<'a> {
    campaign: Campaign,
    directory: &'a Path,
    options: &'a CampaignOptions,
    shard: Shard,
    /// Whether the commands come from the user, or from a file that may need approval.
    origin: Origin,
    /// Whether the user approves all commands.
    yes: bool,
    /// Whether the user allows faults on an external cluster.
    allow_faults: bool,
}

/// Starts a campaign from a file, or resumes or repeats the one in a directory.
pub(crate) fn campaign(args: &CampaignArgs, targets: &Targets) -> Result<Exit, Failure> {
    let (file, directory) = if args.file.is_dir() {
        (confined::inside(&args.file, FILE)?, args.file.clone())
    } else {
        let name = args.file.file_stem().unwrap_or_default();
        (args.file.clone(), args.results.join("campaigns").join(name))
    };
    let campaign = Campaign::read(&file).map_err(|failure| {
        misplaced(&file, &[FileKind::Campaign]).map_or(failure, Failure::usage)
    })?;

    let shard = selected_shard(&args.campaign)?;
    if campaign.seeds.is_none() && shard != Shard::ALL {
        return Err(Failure::usage(format!(
            "a campaign without `seeds` cannot run as shard {shard}; add `seeds = N`, or pass \
             --shard 1/1"
        )));
    }

    let request = Request {
        // A campaign directory may come from someone else, so its commands need approval.
        origin: if args.file.is_dir() {
            Origin::Plan
        } else {
            origin(&campaign)?
        },
        campaign,
        directory: &directory,
        options: &args.campaign,
        shard,
        yes: args.yes,
        allow_faults: args.allow_faults,
    };
    request.execute(targets)
}

/// Executes the run that `args` describes with consecutive seeds: `--runs` of them, or else as many
/// as fit into `--budget`.
pub(crate) fn many(args: &RunArgs, targets: &Targets) -> Result<Exit, Failure> {
    // Without `--runs`, the number of runs is open, so they cannot be divided into shards.
    let shard = match args.runs {
        Some(_) => selected_shard(&args.campaign)?,
        None => Shard::ALL,
    };
    let campaign = with_seeds(args, shard)?;
    let name = format!("campaigns/seeds-{}", campaign.first_seed);
    let request = Request {
        origin: origin(&campaign)?,
        campaign,
        directory: &args.results.join(name),
        options: &args.campaign,
        shard,
        yes: args.yes,
        allow_faults: args.allow_faults,
    };
    request.execute(targets)
}

/// Returns the origin of the commands of a campaign that the user defined.
fn origin(campaign: &Campaign) -> Result<Origin, Failure> {
    let file = campaign.plan.as_deref().map(plan::read).transpose()?;
    let mut flags = campaign.run.clone();
    read_named_files(&mut flags)?;
    Ok(Origin::of(&flags, &file.unwrap_or_default()))
}

/// Returns the shard to execute, from the flags or the environment.
fn selected_shard(options: &CampaignOptions) -> Result<Shard, Failure> {
    match options.shard {
        Some(shard) => Ok(shard),
        None => {
            let shard = Shard::from_environment(|name| std::env::var(name).ok());
            Ok(shard.map_err(Failure::usage)?.unwrap_or(Shard::ALL))
        }
    }
}

/// Returns the campaign that repeats the run in `args` with consecutive seeds.
fn with_seeds(args: &RunArgs, shard: Shard) -> Result<Campaign, Failure> {
    if args.dry_run {
        let why = "--runs and --budget cannot be combined with --dry-run";
        return Err(Failure::usage(why));
    }
    let file = args.plan.as_deref().map(plan::read).transpose()?;
    let mut run = args.draft()?;

    // Store the target's path instead of a copy, so that repeating the campaign tests the target as
    // it is at that time.
    if let Some(path) = &args.settings.target
        && names::is_path(path)
    {
        let path = campaign::absolute(path.as_ref());
        run.target = Some(path.to_string_lossy().into_owned());
        run.system = None;
    }

    // The seed of the flags or of the file becomes the first of the campaign.
    let seed = run.seed.take().or(file.and_then(|file| file.seed));
    if seed.is_none() && shard != Shard::ALL {
        return Err(Failure::usage(format!(
            "shard {shard} needs --seed, or each machine would choose different seeds; pass the \
             same --seed to all shards, or --shard 1/1 for all runs"
        )));
    }

    Ok(Campaign {
        seeds: args.runs,
        budget: if args.runs.is_some() {
            None
        } else {
            args.campaign.budget
        },
        first_seed: seed.unwrap_or_else(fresh_seed),
        plan: args.plan.as_deref().map(campaign::absolute),
        run,
        ..Campaign::default()
    })
}

impl Request<'_> {
    /// Resumes or starts the campaign, executes its runs, and publishes the summary.
    fn execute(mut self, targets: &Targets) -> Result<Exit, Failure> {
        let started = Instant::now();
        let options = self.options;
        self.store_flags();
        let cases = self.admitted_cases(targets)?;
        let baseline = options.baseline.as_deref().map(StoredCampaign::read);
        let baseline = baseline.transpose()?;
        let known_file = self.campaign.known.as_deref();
        let (current, known) = start::current_state(&cases, known_file, options.limit, targets)?;

        let _lock = campaign::claim(self.directory)?;
        let directory = &self
            .directory
            .canonicalize()
            .map_err(writing(self.directory))?;
        let resume = self.resume_command(directory, &cases);
        let schedule = Schedule::new(&self.campaign, cases, self.shard, targets);
        let state =
            start::resume_or_archive(directory, current, &known, &schedule, &self.campaign)?;

        // An error in `result` is reported last, so that the finished runs are still summarized.
        let runner = CampaignRunner::new(directory, &self.campaign, options, state, started)?;
        runner.announce(&schedule, &resume);
        let result = runner.work(&schedule)?;

        let mut state = runner.state();
        let done = runner.outcomes();
        let entries = schedule.entries(&done);
        let summary = Summary::of(&entries.own, &done);
        let stop = runner.stop_reason(result.is_err());
        let skipped = summary.unfinished(&entries.own);
        let why_incomplete = stop.describe(!skipped.is_empty(), &resume);

        // Record whether repeating the command should resume this shard, or test again.
        state.is_unfinished = stop.is_early() || summary.exits().contains(&Exit::Harness);
        if !state.is_unfinished {
            state.finished.insert(self.shard.to_string());
        }
        let mut files = vec![
            (CASES, campaign::to_lines(&entries.all)),
            (STATE, state.to_json()),
        ];
        // `ordeal merge` uses this list to distinguish runs that lacked time from missing runs.
        if stop.is_by_time() && !skipped.is_empty() {
            files.push((SKIPPED, campaign::to_lines(skipped)));
        }

        // The summary labels each finding as new or recurring, relative to the baseline campaign.
        let baseline = baseline.or_else(|| StoredCampaign::previous(directory));
        let name = name_of(directory);
        let view = CampaignView::new(&name, &summary, &state, baseline.as_ref());
        let mut exit = publish(directory, &view.incomplete(why_incomplete), files);
        if let Err(failure) = result {
            exit = exit.worse(failure.report());
        }
        Ok(exit.or_interrupted(runner.pool.signal()))
    }

    /// Moves the flags that select the tests into the campaign, which its directory stores.
    fn store_flags(&mut self) {
        let campaign = &mut self.campaign;
        let options = self.options;
        if let Some(path) = &options.known {
            campaign.known = Some(campaign::absolute(path));
        }
        if let Some(path) = &options.regressions {
            campaign.regressions = Some(campaign::absolute(path));
        }
        if campaign.seeds.is_none() {
            campaign.budget = options.budget.or(campaign.budget);
        }
    }

    /// Returns the runs of the campaign, after passing each distinct set of commands to
    /// [`approval::admit`].
    fn admitted_cases(&self, targets: &Targets) -> Result<Vec<Case>, Failure> {
        let seeded = self.campaign.cases(targets)?;
        let regressions = match &self.campaign.regressions {
            Some(directory) => campaign::regression_cases(directory, &seeded, targets)?,
            None => Vec::new(),
        };

        // A regression's plan file can bring node flags, options and a workload of its own, so its
        // commands always count as coming from a plan.
        let origins = seeded.iter().map(|case| (case, self.origin));
        let origins = origins.chain(regressions.iter().map(|case| (case, Origin::Plan)));
        let mut seen = Vec::new();
        for (case, origin) in origins {
            approval::permit_faults(&case.plan, self.allow_faults)?;
            let commands = Commands::of(&case.plan);
            if !seen.contains(&commands) {
                approval::admit(&case.plan, origin, self.yes)?;
                seen.push(commands);
            }
        }
        Ok([regressions, seeded].concat())
    }

    /// Returns the command that resumes the campaign. It repeats the flags that are not stored.
    fn resume_command(&self, directory: &Path, cases: &[Case]) -> String {
        let options = self.options;
        let shown = |path: &Path| campaign::absolute(path).to_string_lossy().into_owned();

        // In a CI job with an index, a command without `--shard` would take its shard from the
        // environment, which a campaign without `seeds` rejects.
        let has_index = Shard::from_environment(|name| std::env::var(name).ok()) != Ok(None);
        let is_sharded = has_index || options.shard.is_some();
        let values = [
            ("--shard", is_sharded.then(|| self.shard.to_string())),
            ("--jobs", options.jobs.map(|jobs| jobs.to_string())),
            ("--budget", options.budget.map(|budget| budget.to_string())),
            ("--limit", options.limit.map(|limit| limit.to_string())),
            ("--baseline", options.baseline.as_deref().map(shown)),
        ];

        let mut command = format!("ordeal campaign {}", shell_quote(&shown(directory)));
        for (flag, value) in values {
            if let Some(value) = value {
                command += &format!(" {flag} {}", shell_quote(&value));
            }
        }
        if options.stop_at_first {
            command += " --stop-at-first";
        }
        if cases.iter().any(|case| case.plan.has_external_faults()) {
            command += " --allow-faults";
        }
        command
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Cli, Command};
    use clap::Parser;

    #[test]
    fn sharded_runs_require_an_explicit_seed() {
        let parse = |flags: &[&str], shard: &str| {
            let argv = [&["ordeal", "run", "--runs", "9"], flags].concat();
            let Command::Run(args) = Cli::try_parse_from(argv).unwrap().command else {
                unreachable!("the command is `run`");
            };
            with_seeds(&args, shard.parse().unwrap())
        };
        insta::assert_snapshot!(parse(&[], "2/8").unwrap_err());
        assert_eq!(parse(&["--seed", "5"], "2/8").unwrap().first_seed, 5);
        assert!(parse(&[], "1/1").is_ok());
    }
}
