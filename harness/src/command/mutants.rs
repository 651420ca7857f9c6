//! `ordeal mutants`: how many seeded defects do ordinary runs find that are told of none?
//!
//! ```text
//!   no defect   seed 1  ordeal run plan.toml  valid        a control
//!   defect A    seed 1  ordeal run plan.toml  violated     found, by consistency and trace
//!   defect A    seed 2  …
//! ```
//!
//! Each run is a process of its own, with the very plan that `ordeal run --seed N` would have, and
//! the defect in it. What it came to is one line of a journal: who stops and starts again goes on.

mod table;

use crate::args::MutantsArgs;
use crate::campaign::{self, ChildRun, JobResult, Journal, Parallelism, RunPool};
use crate::console::{end, print, say};
use crate::failure::Failure;
use crate::names;
use crate::plan::{self, Draft};
use crate::target::{DefectNotes, Targets};
use crate::verdict::{Exit, Verdict};
use ordeal_checker::verdict::Validity;
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::{Path, PathBuf};

/// What came of one run; a line of the journal.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct MutantOutcome {
    /// None for a control.
    defect: Option<String>,
    seed: u64,
    /// How long faults were to come and go, in milliseconds.
    time_ms: u64,
    /// The exit code of the run.
    exit: u8,
    /// Which answers were `invalid`.
    by: Vec<String>,
    /// How long the main phase lasted: it ends when a violation is certain.
    took_ms: u64,
    /// What the first of them says, or why the run is undecided.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    says: String,
}

impl MutantOutcome {
    /// Whether the run told that something is wrong with the target.
    fn has_found(&self) -> bool {
        matches!(self.exit, 1 | 3)
    }

    fn is_of(&self, run: &MutantRun, time_ms: u64) -> bool {
        (&self.defect, self.seed, self.time_ms) == (&run.defect, run.seed, time_ms)
    }
}

/// One run to be done.
#[derive(Clone, Debug)]
struct MutantRun {
    defect: Option<String>,
    seed: u64,
}

/// Runs every defect with every seed, and prints what was found.
pub(crate) fn mutants(args: &MutantsArgs, targets: &Targets) -> Result<Exit, Failure> {
    let table = tabled(args, targets)?;
    let printed = print(&table.text);
    Ok(if table.is_enough {
        end(printed, Exit::Valid)
    } else {
        Exit::Violated
    })
}

/// The table, written where it was asked for.
fn tabled(args: &MutantsArgs, targets: &Targets) -> Result<table::Table, Failure> {
    let page_with = |path: &Path, table: &str| {
        let shown = path.display();
        let unfit = |why| Failure::usage(format!("cannot put the table into {shown}: {why}"));
        let page = fs::read_to_string(path).map_err(|error| unfit(error.to_string()))?;
        table::placed(&page, table).map_err(unfit)
    };
    let write = |path: &Path, text: &str| fs::write(path, text).map_err(Failure::writing(path));
    if let Some(path) = &args.update {
        // Before the runs, which take long.
        page_with(path, "")?;
    }
    let (outcomes, defects) = measured(args, targets)?;
    let table = table::table(&outcomes, &defects, args);
    write(&args.results.join("mutants.md"), &table.text)?;
    if let Some(path) = &args.update {
        write(path, &page_with(path, &table.text)?)?;
    }
    Ok(table)
}

/// A defect that was asked for.
struct Mutant {
    name: &'static str,
    /// What it does wrong.
    summary: &'static str,
    notes: DefectNotes,
}

fn measured(
    args: &MutantsArgs,
    targets: &Targets,
) -> Result<(Vec<MutantOutcome>, Vec<Mutant>), Failure> {
    names::exact("target", &args.target, targets.names())?;
    let target = targets.get(&args.target);
    let Some(target) = target.filter(|target| !target.defects().is_empty()) else {
        let name = &args.target;
        let why = format!("target {name} has no seeded defects; `ordeal list` tells which has");
        return Err(Failure::usage(why));
    };
    let all = target.defects();
    for name in &args.defects {
        names::exact("defect", name, all.iter().map(|(name, _)| *name))?;
    }
    let is_asked =
        |name: &str| args.defects.is_empty() || args.defects.iter().any(|asked| asked == name);
    let defects = all.into_iter().filter(|(name, _)| is_asked(name));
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
    let folder = args.results.join("mutants");
    let _held = campaign::claim(&folder)?;
    let path = args.results.join("mutants.jsonl");
    let runner = MutantRunner {
        args,
        targets,
        time_ms: args.time.as_millis(),
        folder,
        pool: RunPool::new(None),
        journal: Journal::open(path.clone()).map_err(Failure::writing(&path))?,
    };
    runner.work(&runs)?;
    let mut outcomes = runner.journal.done();
    outcomes.retain(|outcome| runs.iter().any(|run| outcome.is_of(run, runner.time_ms)));
    Ok((outcomes, defects))
}

/// Where runs are done.
struct MutantRunner<'a> {
    args: &'a MutantsArgs,
    targets: &'a Targets,
    time_ms: u64,
    /// Where the runs are; nobody else does any there.
    folder: PathBuf,
    pool: RunPool,
    journal: Journal<MutantOutcome>,
}

impl MutantRunner<'_> {
    /// Does all runs that are not done yet, several at once; the first failure ends it.
    fn work(&self, runs: &[MutantRun]) -> Result<(), Failure> {
        let done = self.journal.done();
        let is_open =
            |run: &&MutantRun| !done.iter().any(|outcome| outcome.is_of(run, self.time_ms));
        let open: Vec<MutantRun> = runs.iter().filter(is_open).cloned().collect();
        if open.len() < runs.len() {
            say(format_args!(
                "ordeal: {} of {} runs are taken from {}; remove it to measure another build",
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
                "interrupted; the same command goes on",
            )),
            None => Ok(()),
        }
    }

    /// The plan of an ordinary run with this seed, and the defect in it; and whether its faults may
    /// be drawn again.
    fn plan(&self, run: &MutantRun) -> Result<(String, bool), Failure> {
        let draft = Draft {
            target: Some(self.args.target.clone()),
            time: Some(self.args.time),
            seed: Some(run.seed),
            stop_on_violation: Some(true),
            ..Draft::default()
        };
        let made = plan::over(draft, Draft::default(), self.targets, || run.seed)?;
        let (mut plan, is_drawn) = made;
        plan.defects.extend(run.defect.clone());
        Ok((plan.to_toml(), is_drawn))
    }

    fn run(&self, run: &MutantRun) -> Result<JobResult<MutantRun>, Failure> {
        let name = run.defect.as_deref().unwrap_or("none");
        // What was kept of shorter or longer runs stays.
        let folder = format!("{name}-{}-{}ms", run.seed, self.time_ms);
        let folder = self.folder.join(folder);
        let (plan, is_drawn) = self.plan(run)?;
        let verdict = match campaign::run(&self.pool, &plan, is_drawn, &folder)? {
            ChildRun::Judged(judged) => judged.1,
            ChildRun::Interrupted => return Ok(JobResult::default()),
            ChildRun::Failed(says, _) => return Err(campaign::no_verdict(&says, &folder)),
        };
        if verdict.signal.is_some() {
            return Ok(JobResult::default());
        }
        // A false alarm may not come back.
        let is_suspect = run.defect.is_none() && verdict.exit() != Exit::Valid;
        if !self.args.keep && !is_suspect {
            // What it left can be had again by its plan.
            drop(fs::remove_dir_all(folder.join("runs")));
        }
        let (by, says): (_, Vec<_>) = found_by(&verdict).unzip();
        let unknown = verdict
            .answers()
            .find(|(_, answer)| answer.validity == Validity::Unknown);
        let doubt = unknown.map(|(_, answer)| answer.summary.clone());
        let outcome = MutantOutcome {
            defect: run.defect.clone(),
            seed: run.seed,
            time_ms: self.time_ms,
            exit: verdict.exit().code(),
            by,
            took_ms: verdict.timing.main_ms,
            says: says.into_iter().next().or(doubt).unwrap_or_default(),
        };
        say(table::line(&outcome));
        let noted = self.journal.note(outcome);
        noted.map_err(Failure::writing(self.journal.path()))?;
        Ok(JobResult::default())
    }
}

/// What convicts the target, or says that it does not serve.
fn found_by(verdict: &Verdict) -> impl Iterator<Item = (String, String)> {
    let told = verdict.answers().filter(|(axis, _)| *axis != "coverage");
    let invalid = told.filter(|(_, answer)| answer.validity == Validity::Invalid);
    invalid.map(|(axis, answer)| (axis.to_owned(), answer.summary.clone()))
}
