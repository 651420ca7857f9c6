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
mod campaign;
mod check;
mod checked_target;
mod clean;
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
mod image;
mod leaks;
mod level;
mod lifecycle;
mod maelstrom;
mod manual;
mod mode;
mod names;
mod other_tools;
mod own_client;
mod own_target;
mod own_workload;
mod pasted;
mod phases;
mod power;
mod prerequisite;
mod process;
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
mod shutdown;
mod simulation;
mod starter;
mod stored_results;
mod systems;
mod triggers;
mod unprivileged;
mod untrusted;
mod whole_run;

use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Output};
use tempfile::TempDir;

/// The tests of every module. A list that is missing here is reported as dead code.
const MODULES: &[&[runner::Test]] = &[
    admin_commands::TESTS,
    bad_input::TESTS,
    campaign::TESTS,
    check::TESTS,
    checked_target::TESTS,
    clean::TESTS,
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
    image::TESTS,
    image::sources::TESTS,
    level::TESTS,
    lifecycle::TESTS,
    maelstrom::TESTS,
    manual::TESTS,
    mode::TESTS,
    names::TESTS,
    other_tools::TESTS,
    own_client::TESTS,
    own_target::TESTS,
    own_workload::TESTS,
    pasted::TESTS,
    phases::TESTS,
    power::TESTS,
    process::TESTS,
    protocol::TESTS,
    released::TESTS,
    replay::TESTS,
    report::TESTS,
    roles::TESTS,
    rootless::TESTS,
    rust_target::TESTS,
    scenario::TESTS,
    serve::TESTS,
    shutdown::TESTS,
    simulation::TESTS,
    starter::TESTS,
    stored_results::TESTS,
    systems::TESTS,
    triggers::TESTS,
    unprivileged::TESTS,
    untrusted::TESTS,
    whole_run::TESTS,
];

fn main() -> ExitCode {
    simulation::main_if_requested().unwrap_or_else(|| runner::run(MODULES))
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

    /// Returns the contents of the latest run's `file`.
    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.latest(file)).expect(file)
    }

    /// Writes the file `name` in this directory, and returns its path.
    fn write(&self, name: &str, text: &str) -> String {
        let path = self.path().join(name);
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

/// Splits a command line that has no quoting.
fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// Runs a command to completion.
trait Finish {
    fn finish(&mut self) -> Output;

    /// Also asserts the exit code.
    fn exits(&mut self, code: i32) -> Output;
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
}

/// Copies the files of this package's directory `from` into the directory `to`.
fn copy_files(from: &str, to: &Path) {
    fs::create_dir_all(to).unwrap();
    let files = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(from)).unwrap();
    for file in files.flatten().filter(|file| file.path().is_file()) {
        fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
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
