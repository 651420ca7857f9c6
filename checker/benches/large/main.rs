//! Benchmarks the inputs that need the most memory: a million transactions, and a large file.
//!
//! `cargo bench -p ordeal-checker --bench large` runs all cases, each in its own process. Arguments
//! after `--` select some:
//!
//! - `list-append`: transactions of four operations on 100 active lists (`n=1000000`), once valid,
//!   once with a G-single anomaly, and once with a stale read.
//! - `file`: a JSON Lines file of register operations (`megabytes=600`, `keys=100`).
//! - `transaction-file`: the same transactions as a JSON Lines file, valid and with a G-single
//!   anomaly.
//!
//! The reported time covers the check, including reading the file. The reported memory is the peak
//! of the process.

#![allow(missing_docs)]

mod files;
mod transactions;

use std::env;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::process::{Command, exit};
use std::time::Instant;

use ordeal_checker::budget::Budget;
use ordeal_checker::check::{CheckOptions, check_file};
use ordeal_checker::transaction::{Kind, check_strict};
use transactions::Fault;

fn main() {
    let args: Vec<String> = env::args().skip(1).filter(|arg| arg != "--bench").collect();
    let number = |name: &str, or: u64| {
        let given = args.iter().find_map(|arg| arg.strip_prefix(name));
        given.map_or(or, |given| given.parse().expect("a number"))
    };
    match args.first().map(String::as_str) {
        Some("--list-append") => return list_append(number("n=", 0), &args[1]),
        Some("--file") => return file(Path::new(&args[1])),
        _ => {}
    }
    let chosen = |name: &str| {
        let is_named = |arg: &String| !arg.contains('=');
        !args.iter().any(is_named) || args.iter().any(|arg| arg == name)
    };
    if chosen("list-append") {
        let count = format!("n={}", number("n=", 1_000_000));
        for fault in ["valid", "G-single", "G-single-realtime"] {
            run_in_child(&["--list-append", fault, &count]);
        }
    }
    if chosen("file") {
        let (bytes, keys) = (number("megabytes=", 600) << 20, number("keys=", 100));
        check_generated_file(|out| files::registers(out, bytes, keys));
    }
    if chosen("transaction-file") {
        for fault in [Fault::Nothing, Fault::Skew] {
            let history = transactions::large(number("n=", 1_000_000), fault);
            check_generated_file(|out| files::transactions(out, &history));
        }
    }
}

/// Writes a temporary file with `write`, checks it in a child process, and removes it.
fn check_generated_file(write: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>) {
    let name = format!("ordeal-large-{}.jsonl", std::process::id());
    let path = env::temp_dir().join(name);
    let mut out = BufWriter::new(File::create(&path).expect("the file can be created"));
    let written = write(&mut out).and_then(|()| out.flush());
    written.expect("the file can be written");
    run_in_child(&["--file", path.to_str().expect("the path is UTF-8")]);
    fs::remove_file(&path).expect("the file can be removed");
}

/// Runs this benchmark with `args` in a child process, which prints its own measurements.
fn run_in_child(args: &[&str]) {
    let this = env::current_exe().expect("the benchmark has a path");
    let status = Command::new(this).args(args).status();
    if !status.expect("a child starts").success() {
        exit(1);
    }
}

fn list_append(count: u64, kind: &str) {
    let (fault, expected): (_, &[&str]) = match kind {
        "G-single" => (Fault::Skew, &["G-single"]),
        "G-single-realtime" => (Fault::Stale, &["G-single-realtime"]),
        _ => (Fault::Nothing, &[]),
    };
    let history = transactions::large(count, fault);
    let started = Instant::now();
    let verdict = check_strict(Kind::ListAppend, &history, &Budget::default());
    let took = started.elapsed();
    let kinds: Vec<_> = verdict.anomalies.iter().map(|found| &found.kind).collect();
    assert_eq!(kinds, expected);
    println!(
        "list-append, {count} transactions, {kinds:?}: {:.2} s, peak {} MB",
        took.as_secs_f64(),
        peak_megabytes()
    );
}

fn file(path: &Path) {
    let started = Instant::now();
    let mut options = CheckOptions::default();
    options.budget.bytes_max = u64::MAX;
    let report = check_file(path, &options).expect("the generated file is well-formed");
    let took = started.elapsed();
    let size = fs::metadata(path).expect("the file exists").len() >> 20;
    let peak = peak_megabytes();
    println!(
        "file of {size} MB, {} events, {}: {:.2} s, peak {peak} MB, {} % of the file",
        report.events,
        report.finding.details,
        took.as_secs_f64(),
        100 * peak / size.max(1)
    );
}

fn peak_megabytes() -> u64 {
    let status = fs::read_to_string("/proc/self/status").expect("/proc is mounted");
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kilobytes = peak.and_then(|peak| peak.trim().split(' ').next()?.parse::<u64>().ok());
    kilobytes.expect("VmHWM is a number of kB") / 1024
}
