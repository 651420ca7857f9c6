//! Benchmarks linearizability checking on 640 cells: kind × length × clients × crashes × validity.
//!
//! `cargo bench -p ordeal-checker --bench cells` runs all cells. Arguments after `--` select some:
//! kinds (`reg5`, `regu`, `kv10`, `kv`), `n=1000,10000`, `c=5,10`, `crash=0,20`, `valid`,
//! `violated`, `seconds=60`, `seed=1`.
//!
//! Each cell runs in its own process. The reported time covers the check and its explanation. The
//! reported memory is the peak of the process, which includes the history. Both limits are
//! enforced: the data segment is limited to [`MEGABYTES_MAX`], and a process that exceeds the time
//! limit by [`GRACE`] is killed.

#![allow(missing_docs)]

mod load;
#[path = "../../tests/all/support/random.rs"]
#[allow(dead_code)]
mod random;

use std::env;
use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use load::Load;
use ordeal_checker::budget::Budget;
use ordeal_checker::linearizability::check;
use ordeal_checker::model::{CasRegister, PerKey};
use random::Random;

/// The memory limit of a cell. A cell that exceeds it counts as undecided.
const MEGABYTES_MAX: u64 = 2048;
/// Extra time for generating the history and for the checker's last look at the clock.
const GRACE: Duration = Duration::from_secs(20);

fn main() {
    let args: Vec<String> = env::args().skip(1).filter(|arg| arg != "--bench").collect();
    if args.first().is_some_and(|arg| arg == "--cell") {
        run_cell(&args[1..]);
    } else {
        run_table(&args);
    }
}

fn load_of(kind: &str) -> (u64, Option<u64>) {
    match kind {
        "reg5" => (1, Some(5)),
        "regu" => (1, None),
        "kv10" => (10, None),
        "kv" => (100, None),
        "kv10-5" => (10, Some(5)),
        "kv-5" => (100, Some(5)),
        other => panic!("unknown kind {other}; expected reg5, regu, kv10, kv, kv10-5 or kv-5"),
    }
}

/// Checks one history in the child process and prints the result on one line.
fn run_cell(args: &[String]) {
    let number = |index: usize| args[index].parse::<u64>().expect("a number");
    let (keys, values) = load_of(&args[0]);
    let load = Load {
        operations: number(1),
        clients: usize::try_from(number(2)).expect("few clients"),
        crash_per_1000: number(3),
        keys,
        values,
        is_violated: args[4] == "violated",
    };
    let history = load.history(number(5));
    let budget = Budget {
        states_max: u64::MAX,
        bytes_max: 1 << 30,
        wall_max: Some(Duration::from_secs(number(6))),
    };
    let started = Instant::now();
    let verdict = check(&PerKey::<u64, CasRegister>::default(), &history, &budget);
    let states: u64 = verdict.keys.iter().map(|key| key.states).sum();
    println!(
        "{} {} {} {states}",
        verdict.validity(),
        started.elapsed().as_micros(),
        peak_megabytes()
    );
}

fn peak_megabytes() -> u64 {
    let status = fs::read_to_string("/proc/self/status").expect("/proc is mounted");
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kilobytes = peak.and_then(|peak| peak.trim().split(' ').next()?.parse::<u64>().ok());
    kilobytes.expect("VmHWM is a number of kB") / 1024
}

struct CellResult {
    is_decided: bool,
    label: String,
    microseconds: u64,
    megabytes: u64,
}

/// Runs one cell in a child process. `cell` lists the kind, the operations, the clients, the
/// crashes per 1,000 operations, and `valid` or `violated`.
fn run_in_child(cell: &str, seed: u64, seconds: u64) -> CellResult {
    let expected = if cell.ends_with("violated") {
        "invalid"
    } else {
        "valid"
    };
    // The shell sets the memory limit, which the child inherits.
    let (kilobytes, timeout) = (MEGABYTES_MAX * 1024, seconds + GRACE.as_secs());
    let script = format!(
        "ulimit -d {kilobytes}; \
         exec timeout --foreground -s KILL {timeout} \"$0\" --cell {cell} {seed} {seconds}"
    );
    let this = env::current_exe().expect("the benchmark has a path");
    let output = Command::new("sh").args(["-c", &script]).arg(this).output();
    let line = String::from_utf8(output.expect("sh starts").stdout).expect("the output is UTF-8");
    let parts: Vec<&str> = line.split_whitespace().collect();
    let [verdict, microseconds, megabytes, _states] = parts[..] else {
        return CellResult {
            is_decided: false,
            label: "died".into(),
            microseconds: 0,
            megabytes: 0,
        };
    };
    let microseconds: u64 = microseconds.parse().expect("the child prints numbers");
    let megabytes: u64 = megabytes.parse().expect("the child prints numbers");
    assert!(
        verdict == expected || verdict == "unknown",
        "WRONG: {cell} seed {seed}: {verdict}"
    );
    let is_decided =
        verdict == expected && megabytes <= MEGABYTES_MAX && microseconds <= seconds * 1_000_000;
    let mark = if is_decided { "" } else { "?" };
    let time = Duration::from_micros(microseconds);
    let label = format!("{mark}{time:.1?} {megabytes}M");
    CellResult {
        is_decided,
        label,
        microseconds,
        megabytes,
    }
}

struct Selection {
    kinds: Vec<String>,
    operations: Vec<u64>,
    clients: Vec<u64>,
    crashes: Vec<u64>,
    truths: &'static [&'static str],
    seconds: u64,
    seed: u64,
}

fn selection(args: &[String]) -> Selection {
    let list = |name: &str, all: &[u64]| {
        let given = args.iter().find_map(|arg| arg.strip_prefix(name));
        given.map_or(all.to_vec(), |given| {
            given
                .split(',')
                .map(|n| n.parse().expect("a number"))
                .collect()
        })
    };
    let has = |name: &str| args.iter().any(|arg| arg == name);
    let mut kinds: Vec<String> = args
        .iter()
        .filter(|arg| arg.starts_with("reg") || arg.starts_with("kv"))
        .cloned()
        .collect();
    if kinds.is_empty() {
        kinds = ["reg5", "regu", "kv10", "kv"].map(String::from).to_vec();
    }
    Selection {
        kinds,
        operations: list("n=", &[1_000, 10_000, 100_000, 1_000_000]),
        clients: list("c=", &[5, 10, 20, 50, 100]),
        crashes: list("crash=", &[0, 1, 5, 20]),
        truths: match (has("valid"), has("violated")) {
            (true, false) => &["valid"],
            (false, true) => &["violated"],
            _ => &["valid", "violated"],
        },
        seconds: list("seconds=", &[60])[0],
        seed: list("seed=", &[1])[0],
    }
}

/// Formats the median and the maximum of time and peak memory.
fn summary(largest: &[(u64, u64)]) -> String {
    let (mut times, mut peaks): (Vec<u64>, Vec<u64>) = largest.iter().copied().unzip();
    times.sort_unstable();
    peaks.sort_unstable();
    let (middle, last) = (times.len() / 2, times.len() - 1);
    format!(
        "time median {} ms, worst {} ms; peak memory median {} MB, worst {} MB",
        times[middle] / 1000,
        times[last] / 1000,
        peaks[middle],
        peaks[last]
    )
}

fn run_table(args: &[String]) {
    let selection = selection(args);
    let (mut decided, mut cells) = (0, 0);
    for kind in &selection.kinds {
        load_of(kind); // Panics if the kind is unknown.
        for truth in selection.truths {
            println!(
                "\n{kind}, {truth}\n\n| crash/1000 | C | {:?} |",
                selection.operations
            );
            let mut largest: Vec<(u64, u64)> = Vec::new();
            let before = (decided, cells);
            for &crash_per_1000 in &selection.crashes {
                for &clients in &selection.clients {
                    let mut row = format!("| {crash_per_1000} | {clients} |");
                    for &operations in &selection.operations {
                        let cell =
                            format!("{kind} {operations} {clients} {crash_per_1000} {truth}");
                        let result = run_in_child(&cell, selection.seed, selection.seconds);
                        row.push_str(&format!(" {} |", result.label));
                        cells += 1;
                        decided += u32::from(result.is_decided);
                        if Some(&operations) == selection.operations.last() {
                            largest.push((result.microseconds, result.megabytes));
                        }
                    }
                    println!("{row}");
                }
            }
            println!(
                "{} of {} decided; longest histories: {}",
                decided - before.0,
                cells - before.1,
                summary(&largest)
            );
        }
    }
    println!("\n{decided} of {cells} cells decided");
}
