//! `ordeal campaign`, and `ordeal run --runs`: many runs, and one summary.

use super::report::rendered;
use super::run::fresh_seed;
use super::run_report::quoted;
use crate::args::{CampaignArgs, CampaignOptions, RunArgs};
use crate::campaign::{
    self, Campaign, Case, CaseEntry, CaseOutcome, ChildRun, JobResult, Journal, Parallelism,
    RunPool, Shard, Summary,
};
use crate::console::{end, print, say};
use crate::evidence::StoredRun;
use crate::failure::Failure;
use crate::plan;
use crate::printable;
use crate::report::campaign::{self as report, CampaignView};
use crate::span::Span;
use crate::target::Targets;
use crate::verdict::{Exit, Verdict};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::Path;
use std::time::Instant;

/// The file that a campaign's folder has of it.
const FILE: &str = "campaign.toml";
/// All its runs, those of other parts too.
pub(super) const CASES: &str = "cases.jsonl";
/// What came of them.
pub(super) const JOURNAL: &str = "journal.jsonl";
/// So often is a run done whose verdict the machine has spoilt.
const ATTEMPTS_MAX: u32 = 3;

/// Does the campaign of a file, or goes on with one.
pub(crate) fn campaign(args: &CampaignArgs, targets: &Targets) -> Result<Exit, Failure> {
    let (file, folder) = if args.file.is_dir() {
        (args.file.join(FILE), args.file.clone())
    } else {
        let name = args.file.file_stem().unwrap_or_default();
        (args.file.clone(), args.results.join("campaigns").join(name))
    };
    let campaign = Campaign::read(&file)?;
    let shard = part(&args.campaign)?;
    run_campaign(&campaign, &folder, &args.campaign, shard, targets)
}

/// Which part of a campaign is done here.
fn part(options: &CampaignOptions) -> Result<Shard, Failure> {
    match options.shard {
        Some(shard) => Ok(shard),
        None => {
            let shard = Shard::of_surroundings(|name| std::env::var(name).ok());
            Ok(shard.map_err(Failure::usage)?.unwrap_or(Shard::ALL))
        }
    }
}

/// Does the run that these flags describe with many seeds.
pub(crate) fn many(args: &RunArgs, runs: u64, targets: &Targets) -> Result<Exit, Failure> {
    let shard = part(&args.campaign)?;
    let campaign = with_seeds(args, runs, shard)?;
    let name = format!("campaigns/seeds-{}", campaign.first_seed);
    let folder = args.results.join(name);
    run_campaign(&campaign, &folder, &args.campaign, shard, targets)
}

fn with_seeds(args: &RunArgs, seeds: u64, shard: Shard) -> Result<Campaign, Failure> {
    if args.dry_run {
        let why = "--runs does not go with --dry-run; leave one of them out";
        return Err(Failure::usage(why));
    }
    let file = args.plan.as_deref().map(plan::read).transpose();
    let planned = file?.and_then(|file| file.seed);
    let mut run = args.draft()?;
    let seed = run.seed.take().or(planned);
    if seed.is_none() && shard != Shard::ALL {
        return Err(Failure::usage(format!(
            "every machine draws a first seed of its own, and shard {shard} would be one of \
             another campaign: say the same --seed for all, or --shard 1/1 for all runs on this one"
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

/// A case, and how often it was tried.
struct CaseAttempt {
    case: Case,
    number: u32,
}

/// Those who do the runs of a campaign in its folder.
struct CampaignRunner<'a> {
    folder: &'a Path,
    pool: RunPool,
    journal: Journal<CaseOutcome>,
    /// How many are to be done here, and are.
    count: Mutex<(usize, usize)>,
    stop_at_first: bool,
}

fn run_campaign(
    campaign: &Campaign,
    folder: &Path,
    options: &CampaignOptions,
    shard: Shard,
    targets: &Targets,
) -> Result<Exit, Failure> {
    let begun = Instant::now();
    let all = campaign.cases(targets)?;
    let _held = campaign::claim(folder)?;
    let folder = &folder.canonicalize().map_err(writing(folder))?;
    begin(folder, campaign, &all).map_err(writing(folder))?;
    let places = all.into_iter().enumerate();
    let own = places.filter(|(place, _)| shard.has(*place));
    let own: Vec<Case> = own.map(|(_, case)| case).collect();
    let entries: Vec<CaseEntry> = own.iter().map(|case| case.entry.clone()).collect();
    let journal = Journal::open(folder.join(JOURNAL)).map_err(writing(folder))?;
    let open = open_cases(own, &journal.done());
    let budget = options.budget.or(campaign.budget);
    let until = budget.and_then(|budget| begun.checked_add(budget.0));
    let (planned, left) = (entries.len(), open.len());
    say(format_args!(
        "ordeal: {planned} runs, {} of them done; shard {shard}\n\
         ordeal: to go on after a stop: {}",
        planned - left,
        resume_command(folder, options, shard)
    ));
    let runner = CampaignRunner {
        folder,
        pool: RunPool::new(until),
        journal,
        count: Mutex::new((planned, planned - left)),
        stop_at_first: options.stop_at_first || campaign.stop_at_first,
    };
    let parallelism = Parallelism::new(options.jobs.or(campaign.jobs));
    let work = || runner.pool.work(open, parallelism, |one| runner.run(one));
    let worked = runner.pool.listening(work).map_err(writing(folder))?;
    let summary = Summary::of(&entries, &runner.journal.done());
    let left = runner.left(worked.is_err(), budget);
    let mut exit = publish(folder, &name_of(folder), &summary, left.as_deref(), []);
    if let Err(failure) = worked {
        exit = exit.worse(failure.report());
    }
    Ok(exit.or_interrupted(runner.pool.signal()))
}

/// The command that goes on in that folder, which does not know what flags have said.
fn resume_command(folder: &Path, options: &CampaignOptions, shard: Shard) -> String {
    let is_said = shard != Shard::ALL || options.shard.is_some();
    let flags = [
        is_said.then(|| format!(" --shard {shard}")),
        options.jobs.map(|jobs| format!(" --jobs {jobs}")),
        options
            .budget
            .map(|budget| format!(" --budget {}", quoted(&budget.to_string()))),
        options.stop_at_first.then(|| " --stop-at-first".to_owned()),
    ];
    let flags: String = flags.into_iter().flatten().collect();
    format!(
        "ordeal campaign {}{flags}",
        quoted(&folder.to_string_lossy())
    )
}

/// What is still to be done: also what had no verdict before.
fn open_cases(own: Vec<Case>, before: &[CaseOutcome]) -> Vec<CaseAttempt> {
    let judged = before.iter().filter(|outcome| outcome.is_judged());
    let judged: BTreeSet<_> = judged.map(CaseOutcome::run).collect();
    let own = own.into_iter();
    own.filter(|case| !judged.contains(&case.entry.run()))
        .map(|case| CaseAttempt { case, number: 1 })
        .collect()
}

/// Says in the folder what is to be done.
fn begin(folder: &Path, campaign: &Campaign, all: &[Case]) -> io::Result<()> {
    fs::write(folder.join(FILE), campaign.to_toml())?;
    let entries = all.iter().map(|case| &case.entry);
    fs::write(folder.join(CASES), campaign::to_lines(entries))
}

/// What the campaign in a folder is called.
pub(super) fn name_of(folder: &Path) -> String {
    let name = folder.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

/// Tells the summary, and writes every form of it, and whatever else the folder has. A violation
/// that was found counts more than a file that cannot be written.
pub(super) fn publish(
    folder: &Path,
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
    let page = printable::path(&folder.join("index.html"));
    let text = format!("{}\nreport  {page}\n", report::text(&view));
    let exit = end(print(&text), summary.exit());
    let forms = [
        ("index.html", report::page(&view)),
        ("summary.md", report::markdown(&view)),
        ("junit.xml", report::junit(&view)),
    ];
    let write = |(name, text): (&str, String)| {
        let path = folder.join(name);
        fs::write(&path, text).map_err(writing(&path))
    };
    // What finds room is written, whatever does not.
    let written: Vec<_> = forms.into_iter().chain(more).map(write).collect();
    match written.into_iter().collect::<Result<(), _>>() {
        Ok(()) => exit,
        Err(failure) => exit.worse(failure.report()),
    }
}

impl CampaignRunner<'_> {
    /// Does one run and takes it down; of a valid one nothing else is kept.
    fn run(
        &self,
        CaseAttempt { case, number }: CaseAttempt,
    ) -> Result<JobResult<CaseAttempt>, Failure> {
        let entry = &case.entry;
        let place = entry.place();
        let folder = self.folder.join(&place);
        let plan = case.plan.to_toml();
        let ran = match campaign::convicted(&folder) {
            Some(before) => before,
            None => campaign::run(&self.pool, &plan, case.is_drawn, &folder)?,
        };
        let (mut outcome, strain) = match ran {
            ChildRun::Interrupted => return Ok(JobResult::default()),
            ChildRun::Failed(says, exit) => {
                let mut outcome = CaseOutcome::failed(entry, says, exit);
                outcome.kept = Some(place);
                (outcome, None)
            }
            ChildRun::Judged(judged) => {
                let (opened, verdict) = &*judged;
                if matches!(verdict.ends_with(), Exit::Interrupted(_)) {
                    return Ok(JobResult::default());
                }
                let strain = opened.evidence.record.strain();
                if is_spoilt(verdict.exit(), strain) && number < ATTEMPTS_MAX {
                    let number = number + 1;
                    return Ok(JobResult {
                        strain: Some(strain),
                        again: Some(CaseAttempt { case, number }),
                        is_last: false,
                    });
                }
                (self.outcome(entry, opened, verdict), Some(strain))
            }
        };
        let exit = outcome.ended();
        if exit == Exit::Valid {
            outcome.kept = None;
        }
        self.note(outcome)?;
        if exit == Exit::Valid {
            // It is in the journal: what is left of it is only in the way.
            drop(fs::remove_dir_all(&folder));
        }
        Ok(JobResult {
            strain,
            again: None,
            is_last: self.stop_at_first && exit == Exit::Violated,
        })
    }

    /// What a run found, whatever else of it can be read or written.
    fn outcome(&self, entry: &CaseEntry, opened: &StoredRun, verdict: &Verdict) -> CaseOutcome {
        let run = &opened.folder;
        if opened.verdict.is_none()
            && let Err(failure) = rendered(run.path())
        {
            say(format_args!("ordeal: {}: {failure}", entry.case));
        }
        let outcome = CaseOutcome::of(entry, opened, verdict);
        let mut outcome = outcome.unwrap_or_else(|error| {
            let exit = verdict.exit().code();
            CaseOutcome::failed(entry, error.to_string(), exit)
        });
        let kept = run.path().strip_prefix(self.folder);
        outcome.kept = kept.ok().map(Path::to_owned);
        outcome
    }

    fn note(&self, outcome: CaseOutcome) -> Result<(), Failure> {
        let mut count = self.count.lock();
        count.1 += 1;
        say(report::line(&outcome, count.1, count.0));
        let noted = self.journal.note(outcome);
        noted.map_err(writing(self.journal.path()))
    }

    /// Why not everything is done, where that is so.
    fn left(&self, has_failed: bool, budget: Option<Span>) -> Option<String> {
        let (planned, done) = *self.count.lock();
        match self.pool.signal() {
            _ if done == planned => None,
            _ if has_failed => Some("it ended with an error; the same command goes on".to_owned()),
            Some(_) => Some("it was interrupted; the same command goes on".to_owned()),
            None if self.pool.has_ended() => Some("it ended with the first violation".to_owned()),
            None => budget.map(|budget| format!("the budget of {budget} is spent")),
        }
    }
}

/// Whether the machine may have kept a run from a verdict. Who is convicted nevertheless is so in
/// spite of that: the judge holds nothing against a target that the machine has done.
fn is_spoilt(exit: Exit, strain: f64) -> bool {
    strain >= 1.0 && exit == Exit::Undecided
}

/// [`Failure::writing`], with advice.
fn writing(path: &Path) -> impl Fn(io::Error) -> Failure {
    let advice = "choose another folder with --results, or with --into where parts are merged";
    move |error| Failure::harness(format!("{}; {advice}", Failure::writing(path)(error)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Cli, Command};
    use crate::campaign::sample;
    use clap::Parser;

    #[test]
    fn only_what_the_machine_left_undecided_is_done_again() {
        for exit in [Exit::Valid, Exit::Violated, Exit::NoProgress] {
            assert!(!is_spoilt(exit, 9.0), "{exit}");
        }
        assert!(is_spoilt(Exit::Undecided, 1.0) && !is_spoilt(Exit::Undecided, 0.9));
    }

    #[test]
    fn who_goes_on_does_what_had_no_verdict_once_more() {
        let campaign: Campaign = toml::from_str("seeds = 3").unwrap();
        let cases = campaign.cases(&Targets::default()).unwrap();
        let outcome =
            |place: usize, exit| CaseOutcome::failed(&cases[place].entry, "".into(), exit);
        let before = [outcome(0, 64), outcome(1, 1), outcome(2, 64), outcome(2, 0)];
        let left = open_cases(cases.clone(), &before);
        let left: Vec<u64> = left.iter().map(|one| one.case.plan.seed).collect();
        assert_eq!(left, [1]);
    }

    #[test]
    fn a_violation_is_told_where_its_page_cannot_be_written() {
        let (cases, outcomes) = sample();
        let folder = Path::new("/dev/null/campaign");
        let ended = |count: usize| {
            let summary = Summary::of(&cases[..count], &outcomes);
            publish(folder, "x", &summary, None, [])
        };
        assert_eq!((ended(1), ended(5)), (Exit::Harness, Exit::Violated));
    }

    #[test]
    fn a_part_of_runs_needs_the_seed_that_the_others_have() {
        let asked = |flags: &[&str], shard: &str| {
            let words = [&["ordeal", "run", "--runs", "9"], flags].concat();
            let Command::Run(args) = Cli::try_parse_from(words).unwrap().command else {
                unreachable!("it is what was written");
            };
            with_seeds(&args, 9, shard.parse().unwrap())
        };
        let refused = asked(&[], "2/8").unwrap_err().to_string();
        assert!(refused.contains("say the same --seed"), "{refused}");
        assert_eq!(asked(&["--seed", "5"], "2/8").unwrap().first_seed, 5);
        assert!(asked(&[], "1/1").is_ok());
    }
}
