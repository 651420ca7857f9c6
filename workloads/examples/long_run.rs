//! How long does it take to judge a long run, and how much memory?
//!
//! ```text
//! cargo run --release -p ordeal-workloads --example long_run -- register
//! cargo run --release -p ordeal-workloads --example long_run -- bank 600 2000
//! ```
//!
//! The history of a run of so many seconds, with so many operations in each, is written to a file,
//! by clients of a system that is right. Then a process of its own judges it as `ordeal run` does:
//! line by line, with all checks of the workload. It should take less time than the run did, and
//! less than 1 GiB.

#![allow(clippy::unwrap_used, reason = "it says where it failed")]
#![allow(clippy::disallowed_methods, reason = "it measures time")]

use ordeal_checker::history::{Event, EventKind, Outcome, Process, Reason, Time};
use ordeal_checker::verdict::Validity;
use ordeal_workloads::check::{DEFAULT_BUDGET, HistoryError, check_all};
use ordeal_workloads::{Generator, Request, Workload, WorkloadName};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::path::Path;
use std::process::{Command, exit};
use std::time::Instant;

const WORKERS: u32 = 50;
/// So many nodes are asked for all that was written.
const NODES: u64 = 5;
/// Of one in so many operations nobody hears what became of it.
const UNKNOWN: u64 = 1_000;

const USAGE: &str = "usage: long_run WORKLOAD [SECONDS [OPERATIONS_A_SECOND]]";

fn main() {
    let words: Vec<String> = std::env::args().skip(1).collect();
    if let [option, name, path] = &words[..]
        && option == "--judge"
    {
        return judge(name.parse().unwrap(), Path::new(path));
    }
    let number = |place: usize, usual| match words.get(place) {
        None => Ok(usual),
        Some(word) => word.parse().map_err(|_| format!("{word} is no number")),
    };
    let name = words.first().ok_or("which workload?".to_owned());
    let name = name.and_then(|name| name.parse::<WorkloadName>().map_err(|why| why.to_string()));
    let (name, seconds, rate) = match (name, number(1, 600), number(2, 2_000)) {
        (Ok(name), Ok(seconds @ 1..), Ok(rate @ 1..)) => (name, seconds, rate),
        (Err(why), ..) | (_, Err(why), _) | (.., Err(why)) => fail(&format!("{why}; {USAGE}")),
        _ => fail(USAGE),
    };
    let path = std::env::temp_dir().join(format!("ordeal-long-run-{}", std::process::id()));
    let file = File::create(&path).unwrap_or_else(|why| fail(&format!("{why}: {path:?}")));
    let written = write(&*name.build(WORKERS), seconds, rate, BufWriter::new(file));
    println!("{name}: {seconds} s with {rate} operations each");
    let this = std::env::current_exe().unwrap();
    let words = ["--judge", name.as_str(), path.to_str().unwrap()];
    let judged = written.and_then(|()| Command::new(this).args(words).status());
    fs::remove_file(&path).unwrap();
    match judged {
        Ok(status) if status.success() => {}
        Ok(_) => exit(1),
        Err(why) => fail(&why.to_string()),
    }
}

fn fail(why: &str) -> ! {
    eprintln!("{why}");
    exit(64)
}

/// Somebody who asks, and what is under way.
struct Worker {
    requests: Box<dyn Generator>,
    process: u64,
    pending: Option<Request>,
}

/// A history on its way to a file.
struct Run<'a, W> {
    load: &'a dyn Workload,
    file: W,
    events: u64,
    /// What the system holds.
    held: Value,
    /// Nanoseconds from one event to the next.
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

    /// The system does what a worker has asked, and mostly tells it.
    fn answer(&mut self, worker: &mut Worker) -> io::Result<()> {
        let Some(request) = worker.pending.take() else {
            return Ok(());
        };
        let answer = self.load.apply(&mut self.held, &request);
        let is_lost =
            self.events.is_multiple_of(UNKNOWN) && !request.is_read() && !request.takes_one();
        let why = Reason::default();
        let (kind, outcome) = match answer {
            _ if is_lost => (EventKind::Info, Outcome::Info(why)),
            None => (EventKind::Fail, Outcome::Fail(why)),
            Some(result) => (EventKind::Ok, Outcome::Ok(result)),
        };
        worker.requests.learn(&request, &outcome);
        let value = outcome.ok().cloned().unwrap_or_default();
        self.record((kind, worker.process), &request, value, None)?;
        worker.process += u64::from(is_lost) * (u64::from(WORKERS) + NODES);
        Ok(())
    }
}

/// Each worker hears of what it asked when its turn comes again.
fn write(load: &dyn Workload, seconds: u64, rate: u64, file: impl Write) -> io::Result<()> {
    let mut run = Run {
        load,
        file,
        events: 0,
        held: Value::Null,
        step: 500_000_000 / rate,
    };
    let worker = |number| Worker {
        requests: load.generator(1, number),
        process: number.into(),
        pending: None,
    };
    let mut workers: Vec<Worker> = (0..WORKERS).map(worker).collect();
    let (mut used, count) = (BTreeSet::new(), workers.len());
    for turn in 0..usize::try_from(seconds * rate).unwrap() {
        let worker = &mut workers[turn % count];
        run.answer(worker)?;
        let request = worker.requests.next_request();
        used.extend(request.keys());
        let asked = (EventKind::Invoke, worker.process);
        run.record(asked, &request, request.value.clone(), None)?;
        worker.pending = Some(request);
    }
    let mut settling = Vec::new();
    for worker in &mut workers {
        run.answer(worker)?;
        settling.extend(worker.requests.final_requests());
    }
    for node in 0..NODES {
        let process = u64::from(WORKERS) + node;
        let last = load.final_requests(&used).into_iter();
        for request in last.chain(std::mem::take(&mut settling)) {
            let phase = Some("final");
            let asked = (EventKind::Invoke, process);
            run.record(asked, &request, request.value.clone(), phase)?;
            let (kind, value) = match load.apply(&mut run.held, &request) {
                Some(result) => (EventKind::Ok, result),
                None => (EventKind::Fail, Value::Null),
            };
            run.record((kind, process), &request, value, phase)?;
        }
    }
    run.file.flush()
}

/// Says what a history amounts to, and what it took to find that out.
fn judge(name: WorkloadName, path: &Path) {
    let begun = Instant::now();
    let lines = || BufReader::new(File::open(path).unwrap()).lines();
    let (events, worst) = judged(&*name.build(WORKERS), lines);
    let took = begun.elapsed().as_secs_f64();
    println!(
        "{events} events, {worst}: {took:.1} s, peak {} MB",
        peak_megabytes()
    );
    if worst == Validity::Invalid {
        exit(1);
    }
}

fn judged<Lines>(load: &dyn Workload, lines: impl Fn() -> Lines) -> (usize, Validity)
where
    Lines: Iterator<Item = io::Result<String>>,
{
    let event = |line: io::Result<String>| Ok(serde_json::from_str(&line.unwrap()).unwrap());
    let events = || Ok::<_, HistoryError>(lines().map(event));
    let (count, checks) = (lines().count(), load.checks());
    let judgements = check_all(&checks, &DEFAULT_BUDGET, count as u64, events).unwrap();
    let findings = judgements.into_iter().map(|judgement| {
        let finding = judgement.finding;
        println!("  {}: {}", finding.validity, finding.summary);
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
    fn what_is_written_is_right_for_every_workload() {
        for name in WorkloadName::all() {
            let (load, mut file) = (name.build(WORKERS), Vec::new());
            write(&*load, 2, 2_000, &mut file).unwrap();
            let (events, worst) = judged(&*load, || file.lines());
            assert!(events > 8_000, "{name}");
            assert_eq!(worst, Validity::Valid, "{name}");
        }
    }
}
