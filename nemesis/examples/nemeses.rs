//! Runs every nemesis against the bundled node over several seeds, and prints a table of results.
//!
//! ```text
//! cargo build --release
//! cargo run --release -p ordeal-nemesis --example nemeses -- target/release/ordeal
//!     [--seeds 10] [--time 15s] [--jobs 2] [--directory target/nemeses] [--only NAME,NAME]
//! ```
//!
//! Each run is `BINARY run --nemesis NAME --seed SEED --time TIME`. Its outcome is appended to
//! `outcomes.jsonl` in the directory, so an interrupted invocation resumes where it stopped.
//! Outcomes from a different binary or run time are ignored. A run's files are kept unless it
//! exited with 0 and confirmed every fault class.
//!
//! Exits with 1 if more than a tenth of a nemesis's runs failed, and with 70 if some runs could not
//! be completed.

use std::{
    collections::BTreeMap,
    error::Error,
    fs::{self, OpenOptions},
    io::Write,
    path::PathBuf,
    process::{Command, ExitCode, Stdio},
    sync::{Mutex, PoisonError},
    thread,
    time::UNIX_EPOCH,
};

use ordeal_nemesis::planner::Nemesis;
use serde::{Deserialize, Serialize};
use serde_json::Value;

type Failure = Box<dyn Error + Send + Sync>;

struct Options {
    binary: PathBuf,
    seeds: u64,
    time: String,
    jobs: usize,
    directory: PathBuf,
    only: Vec<Nemesis>,
}

/// The outcome of one run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Outcome {
    nemesis: Nemesis,
    seed: u64,
    time: String,
    /// An identifier of the binary, made from its size and modification time.
    binary: String,
    exit: i32,
    /// Whether at least one fault of every planned class was confirmed.
    proven: bool,
}

fn main() -> ExitCode {
    match options().and_then(|options| tabulate(&options)) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(1),
        Err(error) => {
            eprintln!("nemeses: {error}");
            ExitCode::from(70)
        }
    }
}

fn options() -> Result<Options, Failure> {
    let mut args = std::env::args().skip(1);
    let binary = args.next().filter(|arg| !arg.starts_with("--"));
    let binary = binary.ok_or(
        "the first argument must be the path of the binary, such as target/release/ordeal",
    )?;
    let mut options = Options {
        binary: fs::canonicalize(&binary).map_err(|error| format!("{binary}: {error}"))?,
        seeds: 10,
        time: "15s".to_owned(),
        jobs: 2,
        directory: "target/nemeses".into(),
        only: Nemesis::ALL.into(),
    };
    while let Some(flag) = args.next() {
        let value = args.next().ok_or(format!("{flag} requires a value"))?;
        match flag.as_str() {
            "--seeds" => options.seeds = value.parse()?,
            "--time" => options.time = value,
            "--jobs" | "--at-once" => options.jobs = value.parse()?,
            "--directory" | "--folder" => options.directory = value.into(),
            "--only" => {
                options.only = value.split(',').map(str::parse).collect::<Result<_, _>>()?;
            }
            _ => {
                let known = "--seeds, --time, --jobs, --directory or --only";
                return Err(format!("unknown flag {flag}; expected {known}").into());
            }
        }
    }
    Ok(options)
}

/// Performs the missing runs and prints the table. Returns true if every nemesis passed.
fn tabulate(options: &Options) -> Result<bool, Failure> {
    fs::create_dir_all(&options.directory)?;
    let binary = fs::metadata(&options.binary)?;
    let written = binary.modified()?.duration_since(UNIX_EPOCH)?.as_secs();
    let binary = format!("{} bytes, {written}", binary.len());
    let path = options.directory.join("outcomes.jsonl");
    // A truncated last line is ignored, so its run is repeated.
    let known = fs::read_to_string(&path).unwrap_or_default();
    let known = known
        .lines()
        .filter_map(|line| serde_json::from_str(line).ok());
    let known =
        known.filter(|entry: &Outcome| entry.binary == binary && entry.time == options.time);
    let mut outcomes: BTreeMap<(Nemesis, u64), Outcome> = known
        .map(|entry| ((entry.nemesis, entry.seed), entry))
        .collect();
    let pairs = (1..=options.seeds).flat_map(|seed| options.only.iter().map(move |n| (*n, seed)));
    let mut pending: Vec<(Nemesis, u64)> =
        pairs.filter(|pair| !outcomes.contains_key(pair)).collect();
    pending.reverse();
    let (all, pending) = (pending.len(), Mutex::new(pending));
    let mut file = OpenOptions::new().create(true).append(true).open(&path)?;
    writeln!(file)?;
    let (done, failed) = (Mutex::new((file, Vec::new())), Mutex::new(Vec::new()));
    // The closure releases the lock before the run starts.
    let next = || locked(&pending).pop();
    let work = || -> Result<(), Failure> {
        while let Some((nemesis, seed)) = next() {
            let outcome = match run(options, &binary, nemesis, seed) {
                Ok(outcome) => outcome,
                Err(error) => {
                    eprintln!("{error}");
                    locked(&failed).push(error);
                    continue;
                }
            };
            let mut done = locked(&done);
            writeln!(done.0, "{}", serde_json::to_string(&outcome)?)?;
            done.1.push(outcome);
            let (count, Outcome { exit, proven, .. }) = (done.1.len(), &done.1[done.1.len() - 1]);
            let proven = if *proven { "confirmed" } else { "UNCONFIRMED" };
            eprintln!("{count:>4} of {all}  {nemesis:<16} seed {seed:<3} exit {exit}  {proven}");
        }
        Ok(())
    };
    thread::scope(|scope| {
        let workers: Vec<_> = (0..options.jobs.max(1))
            .map(|_| scope.spawn(work))
            .collect();
        workers.into_iter().try_for_each(|worker| {
            let panicked = |panic| std::panic::resume_unwind(panic);
            worker.join().unwrap_or_else(panicked)
        })
    })?;
    outcomes.extend(
        locked(&done)
            .1
            .drain(..)
            .map(|entry| ((entry.nemesis, entry.seed), entry)),
    );
    outcomes.retain(|(nemesis, seed), _| options.only.contains(nemesis) && *seed <= options.seeds);
    print!("{}", table(options, &outcomes));
    let failed = locked(&failed);
    if let Some(last) = failed.last() {
        let count = failed.len();
        return Err(format!("{count} runs failed; run again to retry. Last error: {last}").into());
    }
    Ok(all_passed(&outcomes))
}

/// Locks `mutex`, ignoring poisoning: no thread panics in the middle of an update.
fn locked<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn run(options: &Options, binary: &str, nemesis: Nemesis, seed: u64) -> Result<Outcome, Failure> {
    let results = options.directory.join(format!("{nemesis}-{seed}"));
    if results.exists() {
        fs::remove_dir_all(&results)?;
    }
    fs::create_dir_all(&results)?;
    let output = fs::File::create(results.join("output.txt"))?;
    let mut command = Command::new(&options.binary);
    command.args(["run", "--nemesis", nemesis.name(), "--time", &options.time]);
    command
        .args(["--seed", &seed.to_string(), "--results"])
        .arg(&results);
    if nemesis == Nemesis::LyingFsync {
        // `ordeal run` rejects this nemesis without the flag.
        command.arg("--unsurvivable");
    }
    let command = command
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output);
    let exit = command.status()?.code();
    let verdict = fs::read(results.join("runs/latest/verdict.json"));
    let verdict: Option<Value> = verdict
        .ok()
        .and_then(|json| serde_json::from_slice(&json).ok());
    let complete = verdict.filter(|verdict| verdict.get("interrupted").is_none());
    let (Some(exit), Some(verdict)) = (exit, complete) else {
        let output = results.join("output.txt");
        return Err(format!(
            "{nemesis}, seed {seed}: no verdict; see {}",
            output.display()
        )
        .into());
    };
    let findings = verdict["coverage"]["findings"].as_array();
    let faults = findings.and_then(|all| all.iter().find(|entry| entry["check"] == "faults"));
    let proven = faults.is_some_and(|faults| faults["validity"] == "valid");
    if exit == 0 && proven {
        fs::remove_dir_all(&results)?;
    }
    Ok(Outcome {
        nemesis,
        seed,
        time: options.time.clone(),
        binary: binary.to_owned(),
        exit,
        proven,
    })
}

/// Formats the results as a Markdown table, in the order of `ordeal list`.
fn table(options: &Options, outcomes: &BTreeMap<(Nemesis, u64), Outcome>) -> String {
    let mut text = format!(
        "| nemesis | runs with every class confirmed, of {} | exit codes |\n|---|---|---|\n",
        options.seeds
    );
    for nemesis in &options.only {
        let runs: Vec<&Outcome> = outcomes_of(outcomes, *nemesis).collect();
        let proven = runs.iter().filter(|run| run.proven).count();
        let mut exits: BTreeMap<i32, usize> = BTreeMap::new();
        for run in &runs {
            *exits.entry(run.exit).or_default() += 1;
        }
        let exits = exits
            .iter()
            .map(|(exit, times)| format!("{exit} × {times}"));
        let exits = exits.collect::<Vec<_>>().join(", ");
        text.push_str(&format!("| `{nemesis}` | {proven} | {exits} |\n"));
    }
    text
}

fn outcomes_of(
    outcomes: &BTreeMap<(Nemesis, u64), Outcome>,
    nemesis: Nemesis,
) -> impl Iterator<Item = &Outcome> {
    outcomes
        .values()
        .filter(move |entry| entry.nemesis == nemesis)
}

/// Returns true if, for each nemesis, at least 90% of the runs confirmed every class and exited
/// with 0. The exit code is ignored for nemeses that a cluster is not expected to survive.
fn all_passed(outcomes: &BTreeMap<(Nemesis, u64), Outcome>) -> bool {
    let row_holds = |nemesis: Nemesis| {
        let is_unsurvivable = matches!(nemesis, Nemesis::CorruptDeliver | Nemesis::LyingFsync);
        let good = |entry: &&Outcome| entry.proven && (is_unsurvivable || entry.exit == 0);
        let good = outcomes_of(outcomes, nemesis).filter(good).count();
        10 * good >= 9 * outcomes_of(outcomes, nemesis).count()
    };
    Nemesis::ALL.into_iter().all(row_holds)
}
