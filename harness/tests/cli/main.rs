//! End-to-end tests of the `ordeal` executable, as a user or a script sees it.
//!
//! Only a few tests that start a cluster run at a time, because more would overload a small
//! machine.

#![allow(
    clippy::unwrap_used,
    reason = "a panic reports the failing line of a test"
)]

mod admin_commands;
mod bad_input;
mod browser;
mod campaign;
mod check;
mod checked_target;
mod clean;
mod compose;
mod crash_points;
mod disk_space;
mod documented;
mod evidence;
mod export;
mod external;
mod false_positives;
mod fault_backends;
mod foreign;
mod image;
mod leaks;
mod level;
mod maelstrom;
mod manual;
mod mode;
mod names;
mod other_tools;
mod own_client;
mod own_target;
mod own_workload;
mod pasted;
mod power;
mod process;
mod protocol;
mod replay;
mod report;
mod roles;
mod rootless;
mod rust_target;
mod scenario;
mod serve;
mod shutdown;
mod starter;
mod stored_results;
mod systems;
mod triggers;
mod untrusted;
mod whole_run;

use serde_json::Value;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::{Condvar, Mutex, PoisonError};
use tempfile::TempDir;

/// The number of clusters that may run concurrently. Clusters are mostly idle, but they have
/// deadlines.
const CLUSTERS_MAX: usize = 4;

/// The number of slots in use, and the condition variable that signals a release.
static CLUSTERS: (Mutex<usize>, Condvar) = (Mutex::new(0), Condvar::new());

/// Held by the next test in line. Without it, a test that needs many slots would be overtaken until
/// it ran last and alone.
static NEXT: Mutex<()> = Mutex::new(());

/// A guard that holds this number of cluster slots until it is dropped.
struct Cluster(usize);

/// Waits for one free cluster slot.
fn cluster_slot() -> Cluster {
    cluster_slots(1)
}

/// Waits for `slots` free cluster slots, for a test that runs several clusters or a busy one.
fn cluster_slots(slots: usize) -> Cluster {
    let _next = NEXT.lock().unwrap_or_else(PoisonError::into_inner);
    // The count is still correct if a test panicked while it held the lock.
    let running = CLUSTERS.0.lock().unwrap_or_else(PoisonError::into_inner);
    let is_full = |running: &mut usize| *running + slots > CLUSTERS_MAX;
    let running = CLUSTERS.1.wait_while(running, is_full);
    *running.unwrap_or_else(PoisonError::into_inner) += slots;
    Cluster(slots)
}

impl Drop for Cluster {
    fn drop(&mut self) {
        *CLUSTERS.0.lock().unwrap_or_else(PoisonError::into_inner) -= self.0;
        CLUSTERS.1.notify_all();
    }
}

/// The maximum number of attempts at a run that machine overload leaves undecided.
const ATTEMPTS_MAX: usize = 3;

/// Calls `run`, which must write to `results`, and repeats it if machine overload left it
/// undecided.
fn retry_if_overloaded(results: &Results, mut run: impl FnMut() -> Output) -> Output {
    let mut output = run();
    for _ in 1..ATTEMPTS_MAX {
        if output.status.code() != Some(2) || !is_overloaded(results) {
            break;
        }
        output = run();
    }
    output
}

/// Returns true if a finding of the latest run reports that the machine was overloaded.
fn is_overloaded(results: &Results) -> bool {
    findings(&results.verdict()).any(|finding| !finding["details"]["overload"].is_null())
}

/// Returns all findings of `verdict`.
fn findings(verdict: &Value) -> impl Iterator<Item = &Value> {
    let categories = ["consistency", "durability", "progress", "coverage", "trace"];
    let lists = categories.map(|category| verdict[category]["findings"].as_array());
    lists.into_iter().flatten().flatten()
}

/// Returns the first finding of `check` in `verdict`.
fn finding<'a>(verdict: &'a Value, check: &str) -> &'a Value {
    let finding = findings(verdict).find(|finding| finding["check"] == check);
    finding.unwrap_or_else(|| panic!("no finding of {check} in {verdict:#}"))
}

/// A temporary results directory. Its path appears in the command line of every process of the run,
/// which lets tests find them.
struct Results(TempDir);

impl Results {
    fn new() -> Self {
        Results(TempDir::with_prefix("ordeal-test-").unwrap())
    }

    fn path(&self) -> &Path {
        self.0.path()
    }

    fn latest(&self, file: &str) -> PathBuf {
        self.path().join("runs/latest").join(file)
    }

    /// Returns the contents of the latest run's `verdict.json`.
    fn verdict(&self) -> Value {
        self.json("verdict.json")
    }

    /// Parses the JSON file `file` of the latest run.
    fn json(&self, file: &str) -> Value {
        let text = std::fs::read_to_string(self.latest(file)).expect(file);
        serde_json::from_str(&text).unwrap()
    }

    /// Parses the JSON Lines file `file` of the latest run.
    fn json_lines(&self, file: &str) -> Vec<Value> {
        let text = std::fs::read_to_string(self.latest(file)).expect(file);
        let lines = text.lines().map(|line| serde_json::from_str(line).unwrap());
        lines.collect()
    }

    /// Returns true if the latest run confirmed a fault with a proof of this `kind`.
    fn has_proof(&self, kind: &str) -> bool {
        let events = self.json_lines("faults.jsonl");
        events.iter().any(|event| event["proof"]["kind"] == kind)
    }

    /// Returns an `ordeal run` command with `flags` and this results directory. Unless a plan file
    /// or `--rate` is given, it uses a low rate, so that other clusters can run concurrently.
    /// Unless the flags or the plan file have a seed, it uses seed 1 instead of a random one.
    fn command(&self, flags: &[&str]) -> Command {
        let mut command = ordeal(&["run", "--results"]);
        command.arg(self.path()).args(flags);
        let has_no_plan = flags.first().is_none_or(|flag| flag.starts_with("--"));
        if has_no_plan && !flags.contains(&"--rate") {
            command.args(["--rate", "100"]);
        }
        if !flags.contains(&"--seed") && (has_no_plan || lacks_seed(Path::new(flags[0]))) {
            command.args(["--seed", "1"]);
        }
        command
    }

    fn run(&self, flags: &[&str]) -> Output {
        self.command(flags).output().unwrap()
    }
}

/// Returns true if `plan` is a file without a seed.
fn lacks_seed(plan: &Path) -> bool {
    let has_seed = |text: String| text.lines().any(|line| line.trim().starts_with("seed"));
    plan.is_file() && !std::fs::read_to_string(plan).is_ok_and(has_seed)
}

/// Reports that the current test is skipped because the machine lacks the capability `capability`.
/// The test must then return. Panics if `ORDEAL_REQUIRE` lists the capability.
///
/// libtest cannot ignore a test at run time, and counts it as passed. This function therefore
/// bypasses output capture and prints a line in libtest's format, as the custom test runners do.
fn skip_without(capability: &str, reason: &str) {
    let required = std::env::var("ORDEAL_REQUIRE").unwrap_or_default();
    let mut required = required.split_whitespace();
    let is_required = required.any(|one| one == capability || one == "all");
    assert!(
        !is_required,
        "ORDEAL_REQUIRE lists {capability}, but it is missing: {reason}"
    );
    let current = std::thread::current();
    let name = current.name().unwrap_or("a test");
    let line = format!("\ntest {name} ... ignored, {capability}: {reason}\n");
    std::io::stdout().write_all(line.as_bytes()).unwrap();
}

fn ordeal(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ordeal"));
    command.args(args).env("NO_COLOR", "1");
    command
}

/// Returns the command's stderr and stdout, for assertion messages.
fn transcript(output: &Output) -> String {
    format!("{}\n{}", stderr(output), stdout(output))
}

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn stdout(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}
