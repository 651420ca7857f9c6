//! Measures the time and memory needed to check a long run.
//!
//! ```text
//! cargo run --release -p ordeal-workloads --example long_run -- register
//! cargo run --release -p ordeal-workloads --example long_run -- bank 600 2000
//! ```
//!
//! The example simulates a correct system for the given number of seconds at the given rate, and
//! writes the history to a file. A separate process then streams the file through all checks of the
//! workload, as `ordeal run` does. Checking should take less time than the simulated run, and less
//! than 1 GiB of memory.

#![allow(clippy::unwrap_used, reason = "a panic reports the failure")]
#![allow(clippy::disallowed_methods, reason = "this example measures time")]

use ordeal_checker::finding::Validity;
use ordeal_checker::history::{Event, EventKind, Outcome, Process, Reason, Time};
use ordeal_workloads::check::{DEFAULT_BUDGET, HistoryError, check_all};
use ordeal_workloads::mix::{KeyLifetimes, RequestSettings};
use ordeal_workloads::workload::{Generator, Workload};
use ordeal_workloads::{Request, WorkloadName};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::path::Path;
use std::process::{Command, exit};
use std::time::Instant;

const WORKERS: u32 = 50;
/// The number of nodes that receive the final requests.
const NODES: u64 = 5;
/// About one write in this many has an indeterminate outcome.
const INDETERMINATE_ONE_IN: u64 = 1_000;

const USAGE: &str = "usage: long_run WORKLOAD [SECONDS [OPERATIONS_PER_SECOND]]";

fn main() {
    let args: Vec<String> = std::env::args().skip(1).collect();
    if let [option, name, path] = &args[..]
        && option == "--check"
    {
        return check_file(name.parse().unwrap(), Path::new(path));
    }
    let number = |index: usize, default| match args.get(index) {
        None => Ok(default),
        Some(arg) => arg
            .parse()
            .map_err(|_| format!("expected a positive integer, got {arg}")),
    };
    let name = args.first().ok_or("missing workload name".to_owned());
    let name = name.and_then(|name| {
        name.parse::<WorkloadName>()
            .map_err(|error| error.to_string())
    });
    let (name, seconds, rate) = match (name, number(1, 600), number(2, 2_000)) {
        (Ok(name), Ok(seconds @ 1..), Ok(rate @ 1..)) => (name, seconds, rate),
        (Err(error), ..) | (_, Err(error), _) | (.., Err(error)) => {
            fail(&format!("{error}; {USAGE}"))
        }
        _ => fail(USAGE),
    };
    let path = std::env::temp_dir().join(format!("ordeal-long-run-{}", std::process::id()));
    let file = File::create(&path).unwrap_or_else(|error| fail(&format!("{error}: {path:?}")));
    let written = write(&*build(name), seconds, rate, BufWriter::new(file));
    println!("{name}: {seconds} s at {rate} operations per second");
    let this = std::env::current_exe().unwrap();
    let args = ["--check", name.as_str(), path.to_str().unwrap()];
    let status = written.and_then(|()| Command::new(this).args(args).status());
    fs::remove_file(&path).unwrap();
    match status {
        Ok(status) if status.success() => {}
        Ok(_) => exit(1),
        Err(error) => fail(&error.to_string()),
    }
}

/// Creates the workload as a new plan does. The reference model of `set` takes linear time for each
/// removal, so only registers have deletes.
fn build(name: WorkloadName) -> Box<dyn Workload> {
    let settings = RequestSettings::default().with_key_lifetimes(KeyLifetimes::Zipf);
    name.build_with(WORKERS, settings.with_deletes(name != WorkloadName::SET))
}

fn fail(error: &str) -> ! {
    eprintln!("{error}");
    exit(64)
}

/// A simulated client and its request in flight.
struct Worker {
    requests: Box<dyn Generator>,
    process: u64,
    pending: Option<Request>,
}

/// A simulated run that writes its history to `file`.
struct Run<'a, W> {
    workload: &'a dyn Workload,
    file: W,
    events: u64,
    /// The state of the reference model.
    state: Value,
    /// The interval between events, in nanoseconds.
    step: u64,
}

impl<W: Write> Run<'_, W> {
    fn record(
        &mut self,
        (kind, process): (EventKind, u64),
        request: &Request,
        value: Value,
        phase: Option<&str>,
    ) -> io::Result<()> {
        let event = Event {
            index: self.events,
            process: Process(process),
            kind,
            f: request.f.into(),
            key: request.key.map(|key| json!(key)),
            value,
            time: Time(self.events * self.step),
            node: Some("n1".into()),
            term: Some(1),
            log_index: None,
            error: None,
            phase: phase.map(Into::into),
        };
        self.events += 1;
        serde_json::to_writer(&mut self.file, &event)?;
        self.file.write_all(b"\n")
    }

    /// Applies the pending request of `worker`, if any, and records its completion.
    fn complete(&mut self, worker: &mut Worker) -> io::Result<()> {
        let Some(request) = worker.pending.take() else {
            return Ok(());
        };
        let complete = self.workload.apply(&mut self.state, &request);
        let is_indeterminate = self.events.is_multiple_of(INDETERMINATE_ONE_IN)
            && !request.is_read()
            && !request.takes_one();
        let error = Reason::default();
        let (kind, outcome) = match complete {
            _ if is_indeterminate => (EventKind::Info, Outcome::Info(error)),
            None => (EventKind::Fail, Outcome::Fail(error)),
            Some(result) => (EventKind::Ok, Outcome::Ok(result)),
        };
        worker.requests.learn(&request, &outcome);
        let value = outcome.ok().cloned().unwrap_or_default();
        self.record((kind, worker.process), &request, value, None)?;
        worker.process += u64::from(is_indeterminate) * (u64::from(WORKERS) + NODES);
        Ok(())
    }
}

/// Writes the history of a run. Workers take turns, and each request completes at the start of its
/// worker's next turn.
fn write(workload: &dyn Workload, seconds: u64, rate: u64, file: impl Write) -> io::Result<()> {
    let mut run = Run {
        workload,
        file,
        events: 0,
        state: Value::Null,
        step: 500_000_000 / rate,
    };
    let worker = |number| Worker {
        requests: workload.generator(1, number),
        process: number.into(),
        pending: None,
    };
    let mut workers: Vec<Worker> = (0..WORKERS).map(worker).collect();
    let (mut used, count) = (BTreeSet::new(), workers.len());
    for turn in 0..usize::try_from(seconds * rate).unwrap() {
        let worker = &mut workers[turn % count];
        run.complete(worker)?;
        let request = worker.requests.next_request();
        used.extend(request.keys());
        let invocation = (EventKind::Invoke, worker.process);
        run.record(invocation, &request, request.value.clone(), None)?;
        worker.pending = Some(request);
    }
    let mut cleanup = Vec::new();
    for worker in &mut workers {
        run.complete(worker)?;
        cleanup.extend(worker.requests.final_requests());
    }
    for node in 0..NODES {
        let process = u64::from(WORKERS) + node;
        let last = workload.final_requests(&used).into_iter();
        for request in last.chain(std::mem::take(&mut cleanup)) {
            let phase = Some("final");
            let invocation = (EventKind::Invoke, process);
            run.record(invocation, &request, request.value.clone(), phase)?;
            let (kind, value) = match workload.apply(&mut run.state, &request) {
                Some(result) => (EventKind::Ok, result),
                None => (EventKind::Fail, Value::Null),
            };
            run.record((kind, process), &request, value, phase)?;
        }
    }
    run.file.flush()
}

/// Checks the history at `path`, and prints the result, the elapsed time and the peak memory.
fn check_file(name: WorkloadName, path: &Path) {
    let start = Instant::now();
    let lines = || BufReader::new(File::open(path).unwrap()).lines();
    let (events, worst) = check_lines(&*build(name), lines);
    let took = start.elapsed().as_secs_f64();
    println!(
        "{events} events, {worst}: {took:.1} s, peak {} MB",
        peak_megabytes()
    );
    if worst == Validity::Invalid {
        exit(1);
    }
}

fn check_lines<Lines>(workload: &dyn Workload, lines: impl Fn() -> Lines) -> (usize, Validity)
where
    Lines: Iterator<Item = io::Result<String>>,
{
    let event = |line: io::Result<String>| Ok(serde_json::from_str(&line.unwrap()).unwrap());
    let events = || Ok::<_, HistoryError>(lines().map(event));
    let (count, checks) = (lines().count(), workload.checks());
    let results = check_all(&checks, &DEFAULT_BUDGET, count as u64, events).unwrap();
    let findings = results.into_iter().map(|result| {
        let finding = result.finding;
        println!("  {}: {}", finding.validity, finding.details);
        finding.validity
    });
    (count, Validity::worst(findings))
}

fn peak_megabytes() -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kilobytes = peak.and_then(|peak| peak.trim().split(' ').next()?.parse::<u64>().ok());
    kilobytes.unwrap() / 1024
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_history_is_valid_for_every_workload() {
        for name in WorkloadName::all() {
            let (workload, mut file) = (build(name), Vec::new());
            write(&*workload, 1, 600, &mut file).unwrap();
            let (events, worst) = check_lines(&*workload, || file.lines());
            assert!(events > 1_200, "{name}");
            assert_eq!(worst, Validity::Valid, "{name}");
        }
    }
}
