//! The binary from the outside: what a person or a script gets to see.
//!
//! Every test runs the real program; of those that start a cluster a few run at once, because many
//! clusters on two cores test the scheduler.

#![allow(clippy::unwrap_used, reason = "a test says where it failed")]

mod bad_input;
mod browser;
mod campaign;
mod check;
mod checked_target;
mod clean;
mod documented;
mod ending;
mod evidence;
mod export;
mod foreign;
mod level;
mod lever;
mod manual;
mod mode;
mod names;
mod order;
mod other_tools;
mod own_client;
mod own_target;
mod pasted;
mod power;
mod process;
mod record;
mod replay;
mod report;
mod room;
mod rootless;
mod rust_target;
mod scenario;
mod serve;
mod sound;
mod starter;
mod systems;
mod trace;
mod whole_run;

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::{Condvar, Mutex, PoisonError};
use tempfile::TempDir;

/// So many clusters run at once: they wait more than they work, but have deadlines.
const CLUSTERS_MAX: usize = 4;

/// How many run, and who waits for one to end.
static CLUSTERS: (Mutex<usize>, Condvar) = (Mutex::new(0), Condvar::new());

/// Held by who is next: others wait behind it, or a test that needs much room would come last, and
/// run alone.
static NEXT: Mutex<()> = Mutex::new(());

/// Held by a test while its cluster runs; how many others it keeps away.
struct Cluster(usize);

/// Waits until one more cluster can run without harm to the others.
fn room_for_a_cluster() -> Cluster {
    room_for(1)
}

/// The same for a test that has more of them, or as much work as so many.
fn room_for(places: usize) -> Cluster {
    let _next = NEXT.lock().unwrap_or_else(PoisonError::into_inner);
    // A test that failed with the count in hand has changed it as it should.
    let running = CLUSTERS.0.lock().unwrap_or_else(PoisonError::into_inner);
    let is_full = |running: &mut usize| *running + places > CLUSTERS_MAX;
    let running = CLUSTERS.1.wait_while(running, is_full);
    *running.unwrap_or_else(PoisonError::into_inner) += places;
    Cluster(places)
}

impl Drop for Cluster {
    fn drop(&mut self) {
        *CLUSTERS.0.lock().unwrap_or_else(PoisonError::into_inner) -= self.0;
        CLUSTERS.1.notify_all();
    }
}

/// How often a run is played that a busy machine leaves undecided, as campaigns do.
const PLAYED_MAX: usize = 3;

/// The output of a run that says more than that this machine was too busy for it.
fn decided(mut play: impl FnMut() -> Output) -> Output {
    let is_open = |output: &Output| {
        output.status.code() == Some(2) && stdout(output).contains("this machine was too busy")
    };
    let mut output = play();
    for _ in 1..PLAYED_MAX {
        if !is_open(&output) {
            break;
        }
        output = play();
    }
    output
}

/// A results folder of its own, whose path also marks every process of the run.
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

    /// `ordeal run` with these flags and this results folder. Without a plan that says more,
    /// clients ask little, so that other clusters run beside it.
    fn command(&self, flags: &[&str]) -> Command {
        let mut command = ordeal(&["run", "--results"]);
        command.arg(self.path()).args(flags);
        let is_drawn = flags.first().is_none_or(|flag| flag.starts_with("--"));
        if is_drawn && !flags.contains(&"--rate") {
            command.args(["--rate", "100"]);
        }
        command
    }

    fn run(&self, flags: &[&str]) -> Output {
        self.command(flags).output().unwrap()
    }
}

/// Says that this test could not look at what it is about, since the machine lacks what goes by
/// this word; the test has to return then. What `ORDEAL_REQUIRE` names must be there.
///
/// libtest knows no test that is ignored while it runs, and counts it as passed. So it is told past
/// libtest, in its own words, as tests with a runner of ours tell it.
fn lacks(word: &str, what: &str) {
    let required = std::env::var("ORDEAL_REQUIRE").unwrap_or_default();
    let mut required = required.split_whitespace();
    let is_required = required.any(|one| one == word || one == "all");
    assert!(!is_required, "{word} is required here: {what}");
    let current = std::thread::current();
    let name = current.name().unwrap_or("a test");
    let line = format!("\ntest {name} ... ignored, {word}: {what}\n");
    std::io::stdout().write_all(line.as_bytes()).unwrap();
}

fn ordeal(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ordeal"));
    command.args(args).env("NO_COLOR", "1");
    command
}

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn stdout(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}
