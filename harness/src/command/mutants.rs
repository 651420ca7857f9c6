//! `ordeal mutants`: measures how many seeded defects default runs detect.
//!
//! ```text
//!   no defect   seed 1  ordeal run plan.toml  valid        a control
//!   defect A    seed 1  ordeal run plan.toml  violated     found by consistency and trace
//!   defect A    seed 2  …
//! ```
//!
//! Each run is a child process with the plan of `ordeal run --seed N` plus the defect, so the plan
//! is not adapted to the defect. Outcomes are recorded in a journal, from which the command
//! resumes.

mod table;

use crate::args::MutantsArgs;
use crate::campaign::{self, ChildRun, JobResult, Journal, Parallelism, RunPool};
use crate::console::{exit_after_printing, print, print_error_line};
use crate::failure::Failure;
use crate::names;
use crate::plan::{self, Draft};
use crate::target::{DefectNotes, Targets};
use crate::verdict::{Exit, Verdict};
use ordeal_checker::verdict::Validity;
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::{Path, PathBuf};

/// One line of the journal.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct MutantOutcome {
    /// The defect, or `None` for a control run.
    defect: Option<String>,
    seed: u64,
    /// The planned length of the main phase, in milliseconds.
    time_ms: u64,
    /// The exit code of the run.
    exit: u8,
    /// The check categories that were invalid.
    by: Vec<String>,
    /// The actual length of the main phase, which stops at the first violation.
    took_ms: u64,
    /// The summary of the first invalid check, or the reason why the run is undecided.
    #[serde(rename = "says", default, skip_serializing_if = "String::is_empty")]
    summary: String,
}

impl MutantOutcome {
    /// Returns true if the run reported a safety or progress violation.
    fn has_found(&self) -> bool {
        matches!(self.exit, 1 | 3)
    }

    fn is_of(&self, run: &MutantRun, time_ms: u64) -> bool {
        (&self.defect, self.seed, self.time_ms) == (&run.defect, run.seed, time_ms)
    }
}

/// A run to execute.
#[derive(Clone, Debug)]
struct MutantRun {
    defect: Option<String>,
    seed: u64,
}

/// Runs every defect with every seed, and prints the table of results.
pub(crate) fn mutants(args: &MutantsArgs, targets: &Targets) -> Result<Exit, Failure> {
    let table = measure_and_write(args, targets)?;
    let printed = print(&table.text);
    Ok(if table.is_enough {
        exit_after_printing(printed, Exit::Valid)
    } else {
        Exit::Violated
    })
}

/// Executes the runs, writes the table to its files, and returns it.
fn measure_and_write(args: &MutantsArgs, targets: &Targets) -> Result<table::Table, Failure> {
    let page_with = |path: &Path, table: &str| {
        let shown = path.display();
        let unfit = |why| Failure::usage(format!("cannot update the table in {shown}: {why}"));
        let page = fs::read_to_string(path).map_err(|error| unfit(error.to_string()))?;
        table::placed(&page, table).map_err(unfit)
    };
    let write = |path: &Path, text: &str| fs::write(path, text).map_err(Failure::writing(path));
    if let Some(path) = &args.update {
        // Validate the file before the runs, which take a long time.
        page_with(path, "")?;
    }
    let (outcomes, defects) = measure(args, targets)?;
    let table = table::table(&outcomes, &defects, args);
    write(&args.results.join("mutants.md"), &table.text)?;
    if let Some(path) = &args.update {
        write(path, &page_with(path, &table.text)?)?;
    }
    Ok(table)
}

/// A seeded defect to test.
struct Mutant {
    name: &'static str,
    /// A description of the bug.
    summary: &'static str,
    notes: DefectNotes,
}

fn measure(
    args: &MutantsArgs,
    targets: &Targets,
) -> Result<(Vec<MutantOutcome>, Vec<Mutant>), Failure> {
    names::exact("target", &args.target, targets.names())?;
    let target = targets.get(&args.target);
    let Some(target) = target.filter(|target| !target.defects().is_empty()) else {
        let name = &args.target;
        let why = format!("target {name} has no seeded defects; see `ordeal list`");
        return Err(Failure::usage(why));
    };
    let all = target.defects();
    for name in &args.defects {
        names::exact("defect", name, all.iter().map(|(name, _)| *name))?;
    }
    let is_selected = |name: &str| {
        args.defects.is_empty() || args.defects.iter().any(|selected| selected == name)
    };
    let defects = all.into_iter().filter(|(name, _)| is_selected(name));
    let mutant = |(name, summary)| Mutant {
        name,
        summary,
        notes: target.defect_notes(name),
    };
    let defects: Vec<Mutant> = defects.map(mutant).collect();
    let seeds = args.first_seed..args.first_seed.saturating_add(args.seeds);
    let seeded = defects.iter().map(|mutant| Some(mutant.name));
    let mut runs = Vec::new();
    for name in [None].into_iter().chain(seeded) {
        for seed in seeds.clone() {
            let defect = name.map(str::to_owned);
            runs.push(MutantRun { defect, seed });
        }
    }
    let directory = args.results.join("mutants");
    let _held = campaign::claim(&directory)?;
    let path = args.results.join("mutants.jsonl");
    let runner = MutantRunner {
        args,
        targets,
        time_ms: args.time.as_millis(),
        directory,
        pool: RunPool::new(None),
        journal: Journal::open(path.clone()).map_err(Failure::writing(&path))?,
    };
    runner.work(&runs)?;
    let mut outcomes = runner.journal.done();
    outcomes.retain(|outcome| runs.iter().any(|run| outcome.is_of(run, runner.time_ms)));
    Ok((outcomes, defects))
}

/// Executes the runs and records their outcomes.
struct MutantRunner<'a> {
    args: &'a MutantsArgs,
    targets: &'a Targets,
    time_ms: u64,
    /// The locked parent directory of the runs.
    directory: PathBuf,
    pool: RunPool,
    journal: Journal<MutantOutcome>,
}

impl MutantRunner<'_> {
    /// Executes the runs that are not in the journal. Stops at the first error.
    fn work(&self, runs: &[MutantRun]) -> Result<(), Failure> {
        let done = self.journal.done();
        let is_open =
            |run: &&MutantRun| !done.iter().any(|outcome| outcome.is_of(run, self.time_ms));
        let open: Vec<MutantRun> = runs.iter().filter(is_open).cloned().collect();
        if open.len() < runs.len() {
            print_error_line(format_args!(
                "ordeal: reusing {} of {} runs from {}; delete that file to measure a new build",
                runs.len() - open.len(),
                runs.len(),
                self.journal.path().display()
            ));
        }
        let parallelism = Parallelism::new(Some(self.args.jobs));
        let work = || self.pool.work(open, parallelism, |run| self.run(&run));
        let worked = self.pool.listening(work);
        worked.map_err(campaign::not_started)??;
        match self.pool.signal() {
            Some(signal) => Err(Failure::new(
                Exit::Interrupted(signal),
                "interrupted; repeat the command to resume",
            )),
            None => Ok(()),
        }
    }

    /// Returns the default plan for the run's seed with its defect enabled, and whether the
    /// schedule may be regenerated.
    fn plan(&self, run: &MutantRun) -> Result<(String, bool), Failure> {
        let draft = Draft {
            target: Some(self.args.target.clone()),
            time: Some(self.args.time),
            seed: Some(run.seed),
            stop_on_violation: Some(true),
            ..Draft::default()
        };
        let made = plan::over(draft, Draft::default(), self.targets, || run.seed)?;
        let (mut plan, is_generated) = made;
        plan.defects.extend(run.defect.clone());
        Ok((plan.to_toml(), is_generated))
    }

    fn run(&self, run: &MutantRun) -> Result<JobResult<MutantRun>, Failure> {
        let name = run.defect.as_deref().unwrap_or("none");
        // The name includes the length, so that runs of other lengths are not overwritten.
        let directory = format!("{name}-{}-{}ms", run.seed, self.time_ms);
        let directory = self.directory.join(directory);
        let (plan, is_generated) = self.plan(run)?;
        let verdict = match campaign::run(&self.pool, &plan, is_generated, &directory)? {
            ChildRun::Checked(checked) => checked.1,
            ChildRun::Interrupted => return Ok(JobResult::default()),
            ChildRun::Failed(summary, _) => return Err(campaign::no_verdict(&summary, &directory)),
        };
        if verdict.signal.is_some() {
            return Ok(JobResult::default());
        }
        // Keep the files of a control run that is not valid, because the false alarm may not recur.
        let is_suspect = run.defect.is_none() && verdict.exit() != Exit::Valid;
        if !self.args.keep && !is_suspect {
            // The plan remains, so the run can be repeated.
            drop(fs::remove_dir_all(directory.join("runs")));
        }
        let (by, summary): (_, Vec<_>) = found_by(&verdict).unzip();
        let unknown = verdict
            .all_axes()
            .find(|(_, result)| result.validity == Validity::Unknown);
        let unknown_summary = unknown.map(|(_, result)| result.summary.clone());
        let outcome = MutantOutcome {
            defect: run.defect.clone(),
            seed: run.seed,
            time_ms: self.time_ms,
            exit: verdict.exit().code(),
            by,
            took_ms: verdict.timing.main_ms,
            summary: summary
                .into_iter()
                .next()
                .or(unknown_summary)
                .unwrap_or_default(),
        };
        print_error_line(table::line(&outcome));
        let noted = self.journal.record(outcome);
        noted.map_err(Failure::writing(self.journal.path()))?;
        Ok(JobResult::default())
    }
}

/// Returns the category and summary of each invalid check, other than coverage.
fn found_by(verdict: &Verdict) -> impl Iterator<Item = (String, String)> {
    let checks = verdict.all_axes().filter(|(axis, _)| *axis != "coverage");
    let invalid = checks.filter(|(_, result)| result.validity == Validity::Invalid);
    invalid.map(|(axis, result)| (axis.to_owned(), result.summary.clone()))
}
