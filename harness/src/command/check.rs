//! `ordeal check`: judges runs again, and history files, a run's own or other tools'.
//!
//! The folder of a run gets the verdict of its run, on all axes. A run's history alone goes through
//! the checks of its workload; every other file through the checker, as the object that it is of.

mod run;
mod text;

use super::source::{history_in, unknown_format, without_verdict};
use crate::args::{CheckArgs, Limit};
use crate::console::{end, print};
use crate::failure::Failure;
use crate::plan::Plan;
use crate::verdict::{Exit, Verdict};
use ordeal_checker::budget::Budget as Effort;
use ordeal_checker::finding::Finding;
use ordeal_checker::format::{Format, Reading};
use ordeal_checker::history::Event;
use ordeal_checker::judge::{JudgeError, NotJudged, judge_file};
use ordeal_checker::verdict::Validity;
use ordeal_nemesis::allocator::release_free_memory;
use ordeal_workloads::WorkloadName;
use ordeal_workloads::check::{
    CheckResult as Judgement, DEFAULT_BUDGET, HistoryCheck, checks_per_pass,
};
use ordeal_workloads::workload::Workload as Load;
use serde::Serialize;
use std::fs::{File, Metadata};
use std::io::BufReader;
use std::path::{Path, PathBuf};

/// What became of one file that could be judged.
#[derive(Serialize)]
struct CheckedFile {
    path: PathBuf,
    validity: Validity,
    format: String,
    /// What it was judged as: a model or a workload.
    judged_as: String,
    /// What of that nobody said.
    guessed: Vec<&'static str>,
    events: usize,
    /// The last line, where it is cut off and left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    torn_line: Option<usize>,
    /// What else is to be said before anybody relies on it.
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<&'static str>,
    /// What else is to be known of the file: what ordered its events, and the like.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    notes: Vec<String>,
    findings: Vec<Finding>,
    #[serde(skip_serializing_if = "Option::is_none")]
    explanation: Option<String>,
    /// Of a run's folder: all axes.
    #[serde(skip_serializing_if = "Option::is_none")]
    verdict: Option<Verdict>,
    /// As the run told it.
    #[serde(skip)]
    words: Option<String>,
}

/// One file's line in the JSON and in the summary.
#[derive(Serialize)]
#[serde(untagged)]
enum FileOutcome {
    Judged(Box<CheckedFile>),
    /// It could not be judged.
    Refused {
        path: PathBuf,
        error: String,
        #[serde(skip)]
        exit: Exit,
    },
}

impl From<NotJudged> for Failure {
    fn from(error: NotJudged) -> Self {
        match &error {
            NotJudged::File(JudgeError::UnknownFormat(path)) => unknown_format(path),
            NotJudged::File(JudgeError::Empty(..)) => Failure::new(Exit::Undecided, error),
            _ => Failure::usage(error),
        }
    }
}

impl CheckedFile {
    /// A run's history, with what the checks of its workload found.
    fn of_run(path: PathBuf, workload: &str, events: usize, findings: Vec<Finding>) -> Self {
        CheckedFile {
            path,
            validity: Validity::worst(findings.iter().map(|finding| finding.validity)),
            format: Format::Jsonl.to_string(),
            judged_as: format!("a run's {workload} workload"),
            guessed: Vec::new(),
            events,
            torn_line: None,
            note: None,
            notes: Vec::new(),
            findings,
            explanation: None,
            verdict: None,
            words: None,
        }
    }
}

/// Judges every file and tells; the worst of them is the exit code.
pub(crate) fn check(args: &CheckArgs) -> Exit {
    let mut outcomes = Vec::new();
    let mut printed = Ok(());
    for path in &args.files {
        let outcome = match judge_one(path, args) {
            Ok(judged) => FileOutcome::Judged(Box::new(judged)),
            Err(failure) => FileOutcome::Refused {
                path: path.clone(),
                error: failure.to_string(),
                exit: failure.report(),
            },
        };
        if !args.json {
            printed = printed.and_then(|()| print(&outcome.to_text(args.explain)));
        }
        outcomes.push(outcome);
    }
    if args.json {
        let text = serde_json::to_string_pretty(&outcomes).expect("verdicts are plain data");
        printed = print(&format!("{text}\n"));
    } else if outcomes.len() > 1 {
        printed = printed.and_then(|()| print(&text::table(&outcomes)));
    }
    let worst = outcomes.iter().map(FileOutcome::exit).reduce(Exit::worse);
    end(printed, worst.unwrap_or(Exit::Usage))
}

/// How many workers there were does not matter to what must hold.
const WORKERS: u32 = 10;

/// What became of a last line that is cut off.
pub(super) fn torn(line: usize) -> String {
    format!("line {line}, the last, is cut off, as by a kill of its writer: it is left out")
}

fn judge_one(path: &Path, args: &CheckArgs) -> Result<CheckedFile, Failure> {
    if let Some(run) = run::finished_run(path, args) {
        return run::judge(&run, args);
    }
    let path = history_in(path)?;
    if let Some(workload) = RunWorkload::of(&path, args)? {
        return judge_run(&path, &workload, args);
    }
    let answer = judge_file(&path, &args.question())?;
    let guesses = [
        (args.format.is_none(), "format"),
        (args.model.is_none(), "model"),
    ];
    Ok(CheckedFile {
        note: without_verdict(&path),
        notes: answer.notes,
        path,
        validity: answer.finding.validity,
        format: answer.format.to_string(),
        judged_as: answer.model.to_string(),
        guessed: guesses.iter().filter(|(is, _)| *is).map(|g| g.1).collect(),
        events: answer.events,
        torn_line: answer.torn,
        findings: vec![answer.finding.into()],
        explanation: answer.explanation,
        verdict: None,
        words: None,
    })
}

/// A run records in which phase an operation was done, from the very first one.
fn is_of_a_run(path: &Path, args: &CheckArgs) -> Result<bool, Failure> {
    // What comes through a pipe can be read once only, and a run leaves a file.
    let is_file = std::fs::metadata(path).is_ok_and(|file| file.is_file());
    if !is_file || !matches!(args.format, None | Some(Format::Jsonl)) {
        return Ok(false);
    }
    // Whatever is wrong with the line is for the checker to say.
    let first = reading(path)?.next();
    Ok(first.is_some_and(|line| line.is_ok_and(|(_, event)| event.phase.is_some())))
}

/// The events of a run's own history, one by one, with their lines.
fn reading(path: &Path) -> Result<Reading, Failure> {
    let io = |source| Failure::in_file(path, source);
    let file = BufReader::new(File::open(path).map_err(io)?);
    let reading = Reading::open(file, Some(Format::Jsonl)).map_err(io)?;
    Ok(reading.expect("its format is known"))
}

/// So many events of a run have every kind of operation among them.
const FIRST: usize = 1_000;

/// What the clients of a run did, and so what its history must keep.
struct RunWorkload {
    name: WorkloadName,
    load: Box<dyn Load>,
    is_guessed: bool,
    /// Why the plan beside the history did not say it, where there is one.
    unreadable_plan: Option<String>,
}

impl RunWorkload {
    /// That of a history, where it is a run's and no other question is asked: the workload of the
    /// plan beside it, or of the flag; where there is neither, one that has these operations.
    fn of(history: &Path, args: &CheckArgs) -> Result<Option<Self>, Failure> {
        if args.asks_for_model() || args.workload.is_none() && !is_of_a_run(history, args)? {
            return Ok(None);
        }
        let path = history.with_file_name("plan.toml");
        let plan = Plan::stored(&path);
        if let Ok(plan) = &plan
            && args.workload.is_none_or(|name| name == plan.workload)
        {
            return Ok(Some(RunWorkload {
                name: plan.workload,
                load: plan.load(),
                is_guessed: false,
                unreadable_plan: None,
            }));
        }
        let error = plan.err().filter(|_| path.exists());
        let unreadable_plan = error.map(|error| {
            let error = error.to_string();
            let cause = error.lines().next().unwrap_or_default();
            format!("judged without the plan beside it: {cause}")
        });
        let name = match args.workload {
            Some(name) => Some(name),
            None => guessed_by_operations(history)?,
        };
        Ok(name.map(|name| RunWorkload {
            name,
            load: name.build(WORKERS),
            is_guessed: args.workload.is_none(),
            unreadable_plan,
        }))
    }
}

/// The workload whose operations these are: all that is known of a history without its plan.
fn guessed_by_operations(history: &Path) -> Result<Option<WorkloadName>, Failure> {
    let mut events = reading(history)?;
    let Some(first) = events.next() else {
        return Ok(None);
    };
    let (_, first) = first.map_err(|source| Failure::in_file(history, source))?;
    // What is wrong further on is told by whoever judges it.
    let others = events.flatten().take(FIRST).map(|(_, event)| event);
    let first: Vec<Event> = [first].into_iter().chain(others).collect();
    let writes = || first.iter().any(|event| event.f == "write");
    Ok(WorkloadName::that_asks(&first).or_else(|| writes().then_some(WorkloadName::MIXED)))
}

/// How hard to look.
fn effort(args: &CheckArgs) -> Effort {
    let mut effort = DEFAULT_BUDGET;
    for limit in &args.limits {
        match limit {
            Limit::States(states) => effort.states_max = *states,
            Limit::Bytes(bytes) => effort.bytes_max = *bytes,
            Limit::Time(time) => effort.wall_max = Some(time.0),
        }
    }
    effort
}

/// An event of a run takes no fewer bytes in its file, but for the shortest.
const EVENT_BYTES: u64 = 150;

/// How many events a file has, more or less; none, where it can be read only once.
fn events_about(path: &Path) -> u64 {
    let file = path.metadata().ok().filter(Metadata::is_file);
    file.map_or(0, |file| file.len() / EVENT_BYTES)
}

/// What these checks say, of how many events, and the last line where that is cut off.
fn judge_together(
    path: &Path,
    workload: WorkloadName,
    checks: &[HistoryCheck],
    effort: &Effort,
) -> Result<(Vec<Judgement>, usize, Option<usize>), Failure> {
    let mut judges: Vec<_> = checks.iter().map(HistoryCheck::start).collect();
    let mut count = 0;
    let mut lines = reading(path)?;
    for event in lines.by_ref() {
        let (line, event) = event.map_err(|source| Failure::in_file(path, source))?;
        for judge in &mut judges {
            let seen = judge.observe(line, &event);
            let seen = seen.map_err(|why| format!("as a history of {workload}: {why}"));
            seen.map_err(|why| Failure::in_file(path, why))?;
        }
        count += 1;
    }
    let torn_line = lines.torn();
    if count == 0 {
        return Err(match lines.into_torn() {
            Some(torn) => Failure::in_file(path, torn),
            None => NotJudged::from(JudgeError::Empty(path.to_owned(), Format::Jsonl)).into(),
        });
    }
    let judgements = judges.into_iter().map(|judge| judge.finish(effort));
    Ok((judgements.collect(), count, torn_line))
}

fn judge_run(
    path: &Path,
    workload: &RunWorkload,
    args: &CheckArgs,
) -> Result<CheckedFile, Failure> {
    let (effort, checks) = (effort(args), workload.load.checks());
    let (mut judgements, mut events, mut torn_line) = (Vec::new(), 0, None);
    for together in checks.chunks(checks_per_pass(checks.len(), events_about(path))) {
        // Of a long history, what the checks before took note of.
        release_free_memory();
        let judged;
        (judged, events, torn_line) = judge_together(path, workload.name, together, &effort)?;
        judgements.extend(judged);
    }
    let explanations = judgements
        .iter()
        .filter_map(|told| told.explanation.clone());
    let explanation = explanations.reduce(|all, next| format!("{all}\n{next}"));
    let findings: Vec<Finding> = judgements.into_iter().map(|told| told.finding).collect();
    Ok(CheckedFile {
        note: without_verdict(path),
        notes: Vec::from_iter(workload.unreadable_plan.clone()),
        guessed: Vec::from_iter(workload.is_guessed.then_some("workload")),
        torn_line,
        explanation,
        ..CheckedFile::of_run(path.to_owned(), workload.name.as_str(), events, findings)
    })
}

/// `1 event`, `2 events`.
pub(super) fn counted(count: usize, noun: &str) -> String {
    let plural = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{plural}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Cli, Command};
    use crate::fuzz::{fuzz, kept};
    use clap::Parser;
    use std::fs;

    /// A few operations of the main phase, and the last ones of all.
    fn excerpt(history: &str) -> String {
        let lines: Vec<&str> = history.lines().collect();
        let end = lines.len() - 6;
        [&lines[..20], &lines[end..]].concat().join("\n") + "\n"
    }

    #[test]
    fn histories_of_runs_fuzzed() {
        let histories = kept("history.jsonl");
        let samples: Vec<String> = histories.iter().map(|text| excerpt(text)).collect();
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("history.jsonl");
        let words = ["ordeal", "check", "--budget=10000", path.to_str().unwrap()];
        let Command::Check(args) = Cli::try_parse_from(words).unwrap().command else {
            unreachable!("it is what was written");
        };
        fuzz("histories of runs", samples, move |text| {
            fs::write(folder.path().join("history.jsonl"), text).unwrap();
            match judge_one(folder.path(), &args) {
                Ok(judged) => {
                    let told = FileOutcome::Judged(Box::new(judged)).to_text(true);
                    assert!(told.contains("judged as"), "{told}");
                    true
                }
                Err(failure) => {
                    assert!(failure.to_string().contains("history.jsonl"), "{failure}");
                    false
                }
            }
        });
    }
}
