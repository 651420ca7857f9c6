//! End-to-end tests of the `ordeal` executable, as a user or a script sees it.
//!
//! Each module lists its tests in `tests!`, which `runner.rs` explains.

#![deny(dead_code, reason = "an unlisted test would never run")]
#![allow(
    clippy::unwrap_used,
    reason = "a panic reports the failing line of a test"
)]

#[macro_use]
mod runner;

mod admin_commands;
mod bad_input;
mod browser;
mod builds;
mod built_in_clients;
mod campaign;
mod check;
mod checked_target;
mod clean;
mod clusters;
mod compose;
mod crash_points;
mod disk_space;
mod documented;
mod episodes;
mod evidence;
mod export;
mod external;
mod false_positives;
mod fault_backends;
mod foreign;
mod groups;
mod held_events;
mod image;
mod invariants;
mod known;
mod leaks;
mod level;
mod lifecycle;
mod limit;
mod literal_commands;
mod localhost;
mod machine;
mod maelstrom;
mod manual;
mod mode;
mod names;
mod other_tools;
mod own_client;
mod own_target;
mod own_workload;
mod pace;
mod pasted;
mod phases;
mod power;
mod prerequisite;
mod process;
mod progress;
mod promises;
mod protocol;
mod released;
mod replay;
mod report;
mod roles;
mod rootless;
mod rust_target;
mod scenario;
mod script;
mod serve;
mod session;
mod shutdown;
mod simulation;
mod starter;
mod steps;
mod stored_results;
mod systems;
mod terminal;
mod triggers;
mod tutorial;
mod unprivileged;
mod untrusted;
mod whole_run;

use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, Output, Stdio};
use tempfile::TempDir;

/// The tests of every module. A list that is missing here is reported as dead code.
const MODULES: &[&[runner::Test]] = &[
    admin_commands::TESTS,
    bad_input::TESTS,
    builds::TESTS,
    built_in_clients::TESTS,
    campaign::TESTS,
    check::TESTS,
    checked_target::TESTS,
    clean::TESTS,
    clusters::TESTS,
    compose::TESTS,
    crash_points::TESTS,
    disk_space::TESTS,
    documented::TESTS,
    episodes::TESTS,
    evidence::TESTS,
    export::TESTS,
    external::TESTS,
    external::engines::TESTS,
    false_positives::TESTS,
    fault_backends::TESTS,
    foreign::TESTS,
    groups::TESTS,
    held_events::TESTS,
    image::TESTS,
    image::sources::TESTS,
    known::TESTS,
    level::TESTS,
    lifecycle::TESTS,
    limit::TESTS,
    literal_commands::TESTS,
    localhost::TESTS,
    machine::TESTS,
    maelstrom::TESTS,
    manual::TESTS,
    mode::TESTS,
    names::TESTS,
    other_tools::TESTS,
    own_client::TESTS,
    own_target::TESTS,
    own_workload::TESTS,
    pace::TESTS,
    pasted::TESTS,
    phases::TESTS,
    power::TESTS,
    process::TESTS,
    progress::TESTS,
    promises::TESTS,
    protocol::TESTS,
    released::TESTS,
    replay::TESTS,
    report::TESTS,
    roles::TESTS,
    invariants::TESTS,
    rootless::TESTS,
    rust_target::TESTS,
    scenario::TESTS,
    steps::TESTS,
    serve::TESTS,
    session::TESTS,
    shutdown::TESTS,
    simulation::TESTS,
    starter::TESTS,
    stored_results::TESTS,
    systems::TESTS,
    triggers::TESTS,
    tutorial::TESTS,
    unprivileged::TESTS,
    untrusted::TESTS,
    whole_run::TESTS,
];

fn main() -> ExitCode {
    simulation::main_if_requested().unwrap_or_else(|| runner::run(MODULES))
}

/// A JSON value that must be an array.
trait Array {
    fn items(&self) -> &[Value];
}

impl Array for Value {
    #[track_caller]
    fn items(&self) -> &[Value] {
        self.as_array().expect("an array")
    }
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

/// Returns the anomalies of all findings of `verdict`.
fn anomalies(verdict: &Value) -> impl Iterator<Item = &Value> {
    let lists = findings(verdict).filter_map(|finding| finding["anomalies"].as_array());
    lists.flatten()
}

/// A temporary results directory. Its path appears in the command line of every process of the run,
/// which lets tests find them.
struct Results(TempDir);

impl Drop for Results {
    /// Keeps the directory of a failed test, with the nodes' logs, if `ORDEAL_KEEP_FAILED` is set.
    fn drop(&mut self) {
        if runner::has_failed() && std::env::var_os("ORDEAL_KEEP_FAILED").is_some() {
            self.0.disable_cleanup(true);
            let test = std::thread::current();
            let test = test.name().unwrap_or("a test");
            eprintln!("kept {} of {test}", self.path().display());
        }
    }
}

impl Results {
    fn new() -> Self {
        Results(TempDir::with_prefix("ordeal-test-").unwrap())
    }

    fn path(&self) -> &Path {
        self.0.path()
    }

    fn at(&self, name: &str) -> PathBuf {
        self.path().join(name)
    }

    fn latest(&self, file: &str) -> PathBuf {
        self.at("runs/latest").join(file)
    }

    /// Replaces this directory's path in `text`, for a snapshot.
    fn mask(&self, text: &str) -> String {
        text.replace(self.path().to_str().unwrap(), "DIR")
    }

    /// Returns the contents of the latest run's `file`.
    fn read(&self, file: &str) -> String {
        read(self.latest(file))
    }

    /// Writes the file `name` below this directory, and returns its path.
    fn write(&self, name: &str, text: impl AsRef<[u8]>) -> String {
        let path = self.at(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    }

    /// Like [`Results::write`], for an executable.
    fn program(&self, name: &str, text: &str) -> String {
        let path = self.write(name, text);
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        path
    }

    /// Returns the contents of the latest run's `verdict.json`.
    fn verdict(&self) -> Value {
        self.json("verdict.json")
    }

    /// Returns the latest run's first finding of `check`.
    fn finding(&self, check: &str) -> Value {
        finding(&self.verdict(), check).clone()
    }

    /// Returns the duration of the latest run's main phase.
    fn main_ms(&self) -> u64 {
        self.verdict()["timing"]["main_ms"].as_u64().unwrap()
    }

    /// Parses the JSON file `file` of the latest run.
    fn json(&self, file: &str) -> Value {
        serde_json::from_str(&self.read(file)).unwrap()
    }

    /// Parses the JSON Lines file `file` of the latest run.
    fn json_lines(&self, file: &str) -> Vec<Value> {
        let text = self.read(file);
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
        self.command(flags).finish()
    }

    /// Makes `command` work in this directory, and keep its approvals and images here.
    fn enter(&self, mut command: Command) -> Command {
        command.env("ORDEAL_STATE_DIR", self.at("approvals"));
        command.env("ORDEAL_CACHE_DIR", self.at("cache"));
        command.current_dir(self.path()).stdin(Stdio::null());
        command
    }

    /// Returns an `ordeal` command with the words of `line` that works in this directory.
    fn ordeal(&self, line: &str) -> Command {
        self.enter(ordeal(&words(line)))
    }

    /// Runs [`Results::ordeal`], and asserts its exit code.
    #[track_caller]
    fn exits(&self, line: &str, code: i32) -> Output {
        self.ordeal(line).exits(code)
    }
}

/// Returns true if `plan` is a file without a seed.
fn lacks_seed(plan: &Path) -> bool {
    let has_seed = |text: String| text.lines().any(|line| line.trim().starts_with("seed"));
    plan.is_file() && !fs::read_to_string(plan).is_ok_and(has_seed)
}

fn ordeal(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ordeal"));
    command
        .args(args)
        .env("NO_COLOR", "1")
        .env("PATH", prerequisite::path());
    command
}

/// Returns a command that runs the shell script `setup` and then `ordeal`, in the namespaces that
/// the `flags` of `unshare` create.
fn unshared(flags: &str, setup: &str) -> Command {
    let (mut command, script) = (Command::new("unshare"), format!("{setup} && exec \"$@\""));
    command.args(words(flags)).args(["sh", "-c", &script, "sh"]);
    command.arg(env!("CARGO_BIN_EXE_ordeal"));
    command.envs([("NO_COLOR", "1"), ("PATH", prerequisite::path())]);
    command
}

/// Splits a command line that has no quoting.
fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

/// The ways to execute a command.
trait Finish {
    /// Runs it to completion.
    fn finish(&mut self) -> Output;

    /// Also asserts the exit code.
    fn exits(&mut self, code: i32) -> Output;

    /// Starts it, and discards its output.
    fn start(&mut self) -> Child;
}

impl Finish for Command {
    #[track_caller]
    fn finish(&mut self) -> Output {
        self.output().unwrap()
    }

    #[track_caller]
    fn exits(&mut self, code: i32) -> Output {
        let output = self.finish();
        let (actual, printed) = (output.status.code(), transcript(&output));
        assert_eq!(actual, Some(code), "{self:?}: {printed}");
        output
    }

    fn start(&mut self) -> Child {
        let quiet = self.stdout(Stdio::null()).stderr(Stdio::null());
        quiet.spawn().unwrap()
    }
}

/// Returns the path of `name` in this package.
fn source(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

fn read(path: impl AsRef<Path>) -> String {
    let path = path.as_ref();
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{path:?}: {error}"))
}

/// Returns true if the file at `path` exists and contains `text`.
fn has_text(path: impl AsRef<Path>, text: &str) -> bool {
    fs::read_to_string(path).is_ok_and(|all| all.contains(text))
}

/// Replaces the first occurrence of `from` in the file at `path`. Panics if there is none.
fn edit(path: &Path, from: &str, to: &str) {
    let text = read(path);
    assert!(text.contains(from), "{path:?} has no {from:?}");
    fs::write(path, text.replacen(from, to, 1)).unwrap();
}

/// Copies the contents of this package's directory `from` into the directory `to`.
fn copy_files(from: &str, to: &Path) {
    fs::create_dir_all(to).unwrap();
    let from = source(from).join(".");
    Command::new("cp").arg("-r").arg(from).arg(to).exits(0);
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
