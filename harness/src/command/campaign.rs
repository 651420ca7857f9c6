//! `ordeal campaign` and `ordeal run --runs`: executes many runs and summarizes them.

mod search;

use super::approval::{self, Commands, Origin};
use super::report::regenerate;
use super::run::fresh_seed;
use super::run_report::shell_quote;
use crate::args::{CampaignArgs, CampaignOptions, RunArgs};
use crate::campaign::{
    self, Campaign, Case, CaseEntry, CaseOutcome, ChildRun, JobResult, Journal, Parallelism,
    RunPool, Shard, Summary,
};
use crate::console::{exit_after_printing, print, print_error_line};
use crate::evidence::StoredRun;
use crate::failure::Failure;
use crate::plan;
use crate::printable;
use crate::report::campaign::{self as report, CampaignView};
use crate::span::Span;
use crate::store::confined;
use crate::target::Targets;
use crate::verdict::{Exit, Verdict};
use ordeal_checker::verdict::Validity;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::Path;
use std::time::Instant;

/// The copy of the campaign file in a campaign directory.
const FILE: &str = "campaign.toml";
/// The list of all runs, including those of other shards.
pub(super) const CASES: &str = "cases.jsonl";
/// The outcomes of the finished runs.
pub(super) const JOURNAL: &str = "journal.jsonl";
/// The runs that the budget left out. It exists only if the shard ended normally.
pub(super) const SKIPPED: &str = "skipped.jsonl";
/// The maximum number of attempts for a run that is undecided because the machine was overloaded.
const ATTEMPTS_MAX: u32 = 3;

/// Starts a campaign from a file, or resumes one from its directory.
pub(crate) fn campaign(args: &CampaignArgs, targets: &Targets) -> Result<Exit, Failure> {
    let (file, directory) = if args.file.is_dir() {
        (confined::inside(&args.file, FILE)?, args.file.clone())
    } else {
        let name = args.file.file_stem().unwrap_or_default();
        (args.file.clone(), args.results.join("campaigns").join(name))
    };
    let campaign = Campaign::read(&file)?;
    let shard = selected_shard(&args.campaign)?;
    let origin = if args.file.is_dir() {
        Origin::Plan
    } else {
        origin(&campaign)?
    };
    let mut all = admitted_cases(&campaign, origin, args.yes, args.allow_faults, targets)?;
    keep_released_plans(&directory, &campaign, targets, &mut all);
    run_campaign(&campaign, all, &directory, &args.campaign, shard)
}

/// Returns the origin of the commands of a campaign that the user defined.
fn origin(campaign: &Campaign) -> Result<Origin, Failure> {
    let file = campaign.plan.as_deref().map(plan::read).transpose()?;
    Ok(Origin::of(&campaign.run, &file.unwrap_or_default()))
}

/// Returns all runs of `campaign`, after passing each distinct set of commands to
/// [`approval::admit`].
fn admitted_cases(
    campaign: &Campaign,
    origin: Origin,
    yes: bool,
    allow_faults: bool,
    targets: &Targets,
) -> Result<Vec<Case>, Failure> {
    let (all, mut seen) = (campaign.cases(targets)?, Vec::new());
    for case in &all {
        approval::permit_faults(&case.plan, allow_faults)?;
        let commands = Commands::of(&case.plan);
        if !seen.contains(&commands) {
            approval::admit(&case.plan, origin, yes)?;
            seen.push(commands);
        }
    }
    Ok(all)
}

/// If the last release started the campaign in `directory`, gives its runs the default workload
/// that they had then, so that finished runs are recognized.
fn keep_released_plans(
    directory: &Path,
    campaign: &Campaign,
    targets: &Targets,
    cases: &mut [Case],
) {
    let stored: Vec<CaseEntry> = campaign::lines(&directory.join(CASES)).unwrap_or_default();
    if stored
        .iter()
        .zip(&*cases)
        .all(|(stored, case)| *stored == case.entry)
    {
        return;
    }
    let mut released = campaign.clone();
    released.run.has_released_defaults = true;
    let released = released.cases(targets).unwrap_or_default();
    for ((case, released), stored) in cases.iter_mut().zip(released).zip(stored) {
        if released.entry == stored
            || stored.case != case.entry.case && stored.case == released.entry.case
        {
            *case = released;
        }
    }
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

/// Executes the run that `args` describes with consecutive seeds: `--runs` of them, or else as many
/// as fit into `--budget`.
pub(crate) fn many(args: &RunArgs, targets: &Targets) -> Result<Exit, Failure> {
    let shard = args
        .runs
        .map_or(Ok(Shard::ALL), |_| selected_shard(&args.campaign))?;
    let campaign = with_seeds(args, args.runs.unwrap_or(1), shard)?;
    let name = format!("campaigns/seeds-{}", campaign.first_seed);
    let directory = args.results.join(name);
    let mut all = admitted_cases(
        &campaign,
        origin(&campaign)?,
        args.yes,
        args.allow_faults,
        targets,
    )?;
    if let (None, Some(budget)) = (args.runs, args.campaign.budget) {
        return search::search(campaign, &directory, (&args.campaign, budget), targets);
    }
    keep_released_plans(&directory, &campaign, targets, &mut all);
    run_campaign(&campaign, all, &directory, &args.campaign, shard)
}

fn with_seeds(args: &RunArgs, seeds: u64, shard: Shard) -> Result<Campaign, Failure> {
    if args.dry_run {
        let why = "--runs and --budget cannot be combined with --dry-run";
        return Err(Failure::usage(why));
    }
    let file = args.plan.as_deref().map(plan::read).transpose();
    let planned = file?.and_then(|file| file.seed);
    let mut run = args.draft()?;
    let seed = run.seed.take().or(planned);
    if seed.is_none() && shard != Shard::ALL {
        return Err(Failure::usage(format!(
            "shard {shard} needs --seed, or each machine would choose different seeds; pass the \
             same --seed to all shards, or --shard 1/1 for all runs"
        )));
    }
    let first_seed = seed.unwrap_or_else(fresh_seed);
    Ok(Campaign {
        seeds,
        first_seed,
        plan: args.plan.as_deref().map(campaign::absolute),
        run,
        ..Campaign::default()
    })
}

/// A case and its attempt number, starting at 1.
struct CaseAttempt {
    case: Case,
    number: u32,
}

/// Executes the runs of a campaign in its directory.
struct CampaignRunner<'a> {
    directory: &'a Path,
    pool: RunPool,
    journal: Journal<CaseOutcome>,
    /// The number of runs in this shard (0 without a limit), and the number that have finished.
    count: Mutex<(usize, usize)>,
    stop_at_first: bool,
}

fn run_campaign(
    campaign: &Campaign,
    mut all: Vec<Case>,
    directory: &Path,
    options: &CampaignOptions,
    shard: Shard,
) -> Result<Exit, Failure> {
    let started = Instant::now();
    let _held = campaign::claim(directory)?;
    let directory = &directory.canonicalize().map_err(writing(directory))?;
    keep_stored_identities(directory, campaign, &mut all);
    let listed = Vec::from_iter(all.iter().map(|case| case.entry.clone()));
    write_manifest(directory, campaign, &listed).map_err(writing(directory))?;
    let needs_flag = all.iter().any(|case| case.plan.has_external_faults());
    let flag = if needs_flag { " --allow-faults" } else { "" };
    let places = all.into_iter().enumerate();
    let own = places.filter(|(index, _)| shard.has(*index));
    let own: Vec<Case> = own.map(|(_, case)| case).collect();
    let entries: Vec<CaseEntry> = own.iter().map(|case| case.entry.clone()).collect();
    let budget = options.budget.or(campaign.budget);
    let until = budget.and_then(|budget| started.checked_add(budget.0));
    let runner = CampaignRunner::new(
        directory,
        until,
        options.stop_at_first || campaign.stop_at_first,
    )?;
    let open = open_cases(own, &runner.journal.done());
    let (planned, left) = (entries.len(), open.len());
    print_error_line(format_args!(
        "ordeal: {planned} runs in shard {shard}, {} already finished\nordeal: to resume after \
         an interruption: {}{flag}",
        planned - left,
        resume_command(directory, options, shard)
    ));
    *runner.count.lock() = (planned, planned - left);
    let parallelism = Parallelism::new(options.jobs.or(campaign.jobs));
    let work = || runner.pool.work(open, parallelism, |one| runner.run(one));
    let worked = runner.pool.listening(work).map_err(writing(directory))?;
    let summary = Summary::of(&entries, &runner.journal.done());
    let left = runner.left(worked.is_err(), budget);
    // Unless something stopped the pool, only the budget leaves runs unfinished.
    let is_stopped = worked.is_err() || runner.pool.signal().is_some() || runner.pool.has_ended();
    let skipped = summary.unfinished(&entries);
    let skipped =
        (!is_stopped && !skipped.is_empty()).then(|| (SKIPPED, campaign::to_lines(skipped)));
    let name = name_of(directory);
    let mut exit = publish(directory, &name, &summary, left.as_deref(), skipped);
    if let Err(failure) = worked {
        exit = exit.worse(failure.report());
    }
    Ok(exit.or_interrupted(runner.pool.signal()))
}

/// Returns the command that resumes the campaign. It repeats the flags, which are not stored.
fn resume_command(directory: &Path, options: &CampaignOptions, shard: Shard) -> String {
    let is_sharded = shard != Shard::ALL || options.shard.is_some();
    let flags = [
        is_sharded.then(|| format!(" --shard {shard}")),
        options.jobs.map(|jobs| format!(" --jobs {jobs}")),
        options
            .budget
            .map(|budget| format!(" --budget {}", shell_quote(&budget.to_string()))),
        options.stop_at_first.then(|| " --stop-at-first".to_owned()),
    ];
    let flags: String = flags.into_iter().flatten().collect();
    format!(
        "ordeal campaign {}{flags}",
        shell_quote(&directory.to_string_lossy())
    )
}

/// Returns the cases that have no verdict yet.
fn open_cases(own: Vec<Case>, before: &[CaseOutcome]) -> Vec<CaseAttempt> {
    let checked = before.iter().filter(|outcome| outcome.has_verdict());
    let checked: BTreeSet<_> = checked.map(CaseOutcome::run).collect();
    let own = own.into_iter();
    own.filter(|case| !checked.contains(&case.entry.run()))
        .map(|case| CaseAttempt { case, number: 1 })
        .collect()
}

/// Gives `cases` the plan hashes stored in `directory`, if the campaign is unchanged.
///
/// A plan embeds the files of a built-in system, so its hash can change with the version of ordeal.
/// Without this, resuming after an upgrade would drop the finished runs from the summary.
fn keep_stored_identities(directory: &Path, campaign: &Campaign, cases: &mut [Case]) {
    let is_unchanged = confined::inside(directory, FILE)
        .is_ok_and(|file| Campaign::read(&file).is_ok_and(|stored| stored == *campaign));
    if !is_unchanged {
        return;
    }
    let stored: Vec<CaseEntry> = campaign::lines(&directory.join(CASES)).unwrap_or_default();
    for (case, stored) in cases.iter_mut().zip(stored) {
        // The plan of a release without episodes cannot be generated again, to compare its hash.
        let is_released = stored.themes.is_empty() && !case.entry.themes.is_empty();
        if case.entry.case == stored.case && (is_released || !campaign.refers_to_files()) {
            case.entry = stored;
        }
    }
}

/// Writes the campaign file and the list of runs to `directory`. Removes the list of skipped runs,
/// so that they count as missing if this process is killed.
fn write_manifest(directory: &Path, campaign: &Campaign, entries: &[CaseEntry]) -> io::Result<()> {
    confined::remove(&directory.join(SKIPPED))?;
    confined::replace(&directory.join(FILE), campaign.to_toml())?;
    confined::replace(&directory.join(CASES), campaign::to_lines(entries))
}

/// Returns the name of the campaign in `directory`.
pub(super) fn name_of(directory: &Path) -> String {
    let name = directory.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

/// Prints the summary, and writes the reports and the files in `more`. In the exit status, a
/// violation takes precedence over a write error.
pub(super) fn publish(
    directory: &Path,
    name: &str,
    summary: &Summary,
    left: Option<&str>,
    more: impl IntoIterator<Item = (&'static str, String)>,
) -> Exit {
    let view = CampaignView {
        name,
        summary,
        left,
    };
    let page = printable::path(&directory.join("index.html"));
    let text = format!("{}\nreport  {page}\n", report::text(&view));
    let exit = exit_after_printing(print(&text), summary.exit());
    let forms = [
        ("index.html", report::page(&view)),
        ("summary.md", report::markdown(&view)),
        ("junit.xml", report::junit(&view)),
    ];
    let write = |(name, text): (&str, String)| {
        let path = directory.join(name);
        confined::replace(&path, text).map_err(writing(&path))
    };
    // Try every file, even if an earlier one fails.
    let written: Vec<_> = forms.into_iter().chain(more).map(write).collect();
    match written.into_iter().collect::<Result<(), _>>() {
        Ok(()) => exit,
        Err(failure) => exit.worse(failure.report()),
    }
}

impl<'a> CampaignRunner<'a> {
    /// Opens the journal in `directory`. No run starts after `until`.
    fn new(
        directory: &'a Path,
        until: Option<Instant>,
        stop_at_first: bool,
    ) -> Result<Self, Failure> {
        Ok(CampaignRunner {
            directory,
            pool: RunPool::new(until),
            journal: Journal::open(directory.join(JOURNAL)).map_err(writing(directory))?,
            count: Mutex::default(),
            stop_at_first,
        })
    }

    /// Executes one run and records its outcome. The directory of a valid run is deleted.
    fn run(
        &self,
        CaseAttempt { case, number }: CaseAttempt,
    ) -> Result<JobResult<CaseAttempt>, Failure> {
        let entry = &case.entry;
        let relative = entry.directory();
        let directory = confined::inside(self.directory, &relative)?;
        let plan = case.plan.to_toml();
        let ran = match campaign::earlier_violation(&directory) {
            Some(before) => before,
            None => campaign::run(&self.pool, &plan, case.is_generated, &directory)?,
        };
        let (mut outcome, load_ratio) = match ran {
            ChildRun::Interrupted => return Ok(JobResult::default()),
            ChildRun::Failed(summary, exit) => {
                let mut outcome = CaseOutcome::failed(entry, summary, exit);
                outcome.kept = Some(relative);
                (outcome, None)
            }
            ChildRun::Checked(checked) => {
                let (opened, verdict) = &*checked;
                if matches!(verdict.exit_status(), Exit::Interrupted(_)) {
                    return Ok(JobResult::default());
                }
                let load_ratio = opened.evidence.record.load_ratio();
                if should_retry(verdict.exit(), load_ratio) && number < ATTEMPTS_MAX {
                    let number = number + 1;
                    return Ok(JobResult {
                        load_ratio: Some(load_ratio),
                        again: Some(CaseAttempt { case, number }),
                        is_last: false,
                    });
                }
                (self.outcome(entry, opened, verdict), Some(load_ratio))
            }
        };
        let exit = outcome.ended();
        if exit == Exit::Valid {
            outcome.kept = None;
        }
        self.record(outcome)?;
        if exit == Exit::Valid {
            // The run is valid, so its journal entry is enough and its directory can be deleted.
            drop(fs::remove_dir_all(&directory));
        }
        Ok(JobResult {
            load_ratio,
            again: None,
            is_last: self.stop_at_first && exit.validity() == Validity::Invalid,
        })
    }

    /// Returns the outcome of a run. It keeps the verdict even if other files are unreadable.
    fn outcome(&self, entry: &CaseEntry, opened: &StoredRun, verdict: &Verdict) -> CaseOutcome {
        let run = &opened.directory;
        if opened.verdict.is_none()
            && let Err(failure) = regenerate(run.path())
        {
            print_error_line(format_args!("ordeal: {}: {failure}", entry.case));
        }
        let outcome = CaseOutcome::of(entry, opened, verdict);
        let mut outcome = outcome.unwrap_or_else(|error| {
            let exit = verdict.exit().code();
            CaseOutcome::failed(entry, error.to_string(), exit)
        });
        let kept = run.path().strip_prefix(self.directory);
        outcome.kept = kept.ok().map(Path::to_owned);
        outcome
    }

    fn record(&self, outcome: CaseOutcome) -> Result<(), Failure> {
        let mut count = self.count.lock();
        count.1 += 1;
        print_error_line(report::line(&outcome, count.1, count.0));
        let noted = self.journal.record(outcome);
        noted.map_err(writing(self.journal.path()))
    }

    /// Returns the reason why some runs have not finished, if any have not.
    fn left(&self, has_failed: bool, budget: Option<Span>) -> Option<String> {
        let (planned, done) = *self.count.lock();
        match self.pool.signal() {
            _ if done == planned => None,
            _ if has_failed => Some("an error occurred; repeat the command to resume".to_owned()),
            Some(_) => Some("interrupted; repeat the command to resume".to_owned()),
            None if self.pool.has_ended() => Some("stopped at the first violation".to_owned()),
            None => budget.map(|budget| format!("the time budget of {budget} ran out")),
        }
    }
}

/// Returns true if a run may be undecided only because the machine was overloaded. A violation is
/// never retried, since the checks already account for overload.
fn should_retry(exit: Exit, load_ratio: f64) -> bool {
    load_ratio >= 1.0 && exit == Exit::Undecided
}

/// Like [`Failure::writing`], with a suggested fix.
fn writing(path: &Path) -> impl Fn(io::Error) -> Failure {
    let advice = "choose another directory with --results (--into for `ordeal merge`)";
    move |error| Failure::harness(format!("{}; {advice}", Failure::writing(path)(error)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Cli, Command};
    use crate::campaign::sample;
    use clap::Parser;

    #[test]
    fn only_undecided_overloaded_runs_are_retried() {
        for exit in [Exit::Valid, Exit::Violated, Exit::NoProgress] {
            assert!(!should_retry(exit, 9.0), "{exit}");
        }
        assert!(should_retry(Exit::Undecided, 1.0) && !should_retry(Exit::Undecided, 0.9));
    }

    #[test]
    fn resume_repeats_runs_without_a_verdict() {
        let campaign: Campaign = toml::from_str("seeds = 3").unwrap();
        let cases = campaign.cases(&Targets::default()).unwrap();
        let outcome =
            |index: usize, exit| CaseOutcome::failed(&cases[index].entry, "".into(), exit);
        let before = [outcome(0, 64), outcome(1, 1), outcome(2, 64), outcome(2, 0)];
        let left = open_cases(cases.clone(), &before);
        let left: Vec<u64> = left.iter().map(|one| one.case.plan.seed).collect();
        assert_eq!(left, [1]);
    }

    #[test]
    fn only_unchanged_campaigns_keep_stored_identities() {
        let parse = |text: &str| toml::from_str::<Campaign>(text).unwrap();
        let directory = tempfile::tempdir().unwrap();
        let original = parse("seeds = 1\ntargets = ['etcd']");
        let mut stored = original.cases(&Targets::default()).unwrap();
        stored[0].entry.plan = "from an older version".into();
        write_manifest(directory.path(), &original, &[stored[0].entry.clone()]).unwrap();
        let is_kept = |campaign: &Campaign| {
            let mut cases = campaign.cases(&Targets::default()).unwrap();
            keep_stored_identities(directory.path(), campaign, &mut cases);
            cases[0].entry == stored[0].entry
        };
        assert!(is_kept(&original));
        assert!(!is_kept(&parse(
            "seeds = 1\ntargets = ['etcd']\nrun.nodes = 3"
        )));
    }

    #[test]
    fn violation_outranks_an_unwritable_report() {
        let (cases, outcomes) = sample();
        let directory = Path::new("/dev/null/campaign");
        let ended = |count: usize| {
            let summary = Summary::of(&cases[..count], &outcomes);
            publish(directory, "x", &summary, None, [])
        };
        assert_eq!((ended(1), ended(5)), (Exit::Harness, Exit::Violated));
    }

    #[test]
    fn sharded_runs_require_an_explicit_seed() {
        let parse = |flags: &[&str], shard: &str| {
            let argv = [&["ordeal", "run", "--runs", "9"], flags].concat();
            let Command::Run(args) = Cli::try_parse_from(argv).unwrap().command else {
                unreachable!("the command is `run`");
            };
            with_seeds(&args, 9, shard.parse().unwrap())
        };
        insta::assert_snapshot!(parse(&[], "2/8").unwrap_err());
        assert_eq!(parse(&["--seed", "5"], "2/8").unwrap().first_seed, 5);
        assert!(parse(&[], "1/1").is_ok());
    }
}
