//! A simulated cluster, on which `ordeal run` executes in simulated time and starts no process.
//!
//! Everything above the deployment is the real code: the plan, the runner, the workers, the fault
//! driver, the checks and the reports. A run depends only on its plan and its [`Behavior`].

mod backends;
mod behavior;
mod cluster;
mod consensus;
mod replica;
mod scheduler;
mod system_calls;
mod target;
mod world;

pub(crate) use behavior::*;

use crate::script::assert_exit;
use crate::{Finish, Results, read, words};
use cluster::SimulatedCluster;
use ordeal::internal::{Provider, capture, main_on};
use scheduler::simulate;
use std::ffi::OsString;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, ExitStatus, Output};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

tests! {
    threads_wait_in_simulated_time,
    deadlock_fails_instead_of_hanging,
    seed_determines_all_evidence,
}

/// The variable that makes this executable act as `ordeal` on the simulated cluster.
const VARIABLE: &str = "ORDEAL_SIMULATED";

/// Returns a command like [`crate::ordeal`] whose runs are simulated, for the commands that start
/// each run as a process. Their plans must name the target `simulated`.
pub(crate) fn simulated_ordeal(args: &[&str]) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(args).env("NO_COLOR", "1").env(VARIABLE, "1");
    command
}

/// Acts as `ordeal` if this process descends from [`simulated_ordeal`].
pub(crate) fn main_if_requested() -> Option<ExitCode> {
    std::env::var_os(VARIABLE)?;
    let args = Vec::from_iter(std::env::args_os());
    let starts_cluster = ["run", "scenario", "session"]
        .iter()
        .any(|name| args[1] == *name);
    let has_children = |arg: &OsString| arg == "--runs" || arg == "--budget" || arg == "--jobs";
    let is_one_run = starts_cluster && !args.iter().any(has_children);
    // The files of a described target, which its plan embeds, name the defects of its build.
    let plans = args
        .iter()
        .filter_map(|arg| std::fs::read_to_string(arg).ok());
    let behavior = match args.iter().position(|arg| arg == "--target") {
        Some(flag) => Behavior::of_build(&server_of(args[flag + 1].as_ref())),
        None => Behavior::of_build(&String::from_iter(plans)),
    };
    let provider: Arc<dyn Provider> = Arc::new(SimulatedCluster::new(behavior));
    let main = move || main_on(&provider, &args);
    Some(if is_one_run { simulate(main) } else { main() })
}

fn server_of(target: &Path) -> String {
    std::fs::read_to_string(target.join("server")).unwrap_or_default()
}

/// Simulates the plan `text` in a new directory, and asserts its exit code.
#[track_caller]
pub(crate) fn simulated(behavior: Behavior, text: &str, code: i32) -> (Results, Output) {
    let results = Results::new();
    let output = results.simulate_plan(behavior, text);
    assert_exit(&output, code);
    (results, output)
}

impl Results {
    /// Like [`Results::run`], on a correct simulated cluster.
    pub(crate) fn simulate(&self, flags: &[&str]) -> Output {
        self.simulate_with(Behavior::default(), flags)
    }

    /// Simulates the plan `text`.
    pub(crate) fn simulate_plan(&self, behavior: Behavior, text: &str) -> Output {
        self.simulate_with(behavior, &[&self.plan(text)])
    }

    /// Like [`Results::run`], on a simulated cluster. If the flags name a described target, the
    /// cluster replaces its programs.
    pub(crate) fn simulate_with(&self, behavior: Behavior, flags: &[&str]) -> Output {
        let mut command = self.command(flags);
        if !flags.contains(&"--target") {
            command.args(["--target", target::NAME]);
        }
        self.simulate_command(behavior, &command)
    }

    /// Executes the arguments of `command`, which starts one run, on a simulated cluster.
    pub(crate) fn simulate_command(&self, behavior: Behavior, command: &Command) -> Output {
        let args = std::iter::once(command.get_program()).chain(command.get_args());
        let args = Vec::from_iter(args.map(OsString::from));
        let cluster = SimulatedCluster::new(behavior);
        let provider: Arc<dyn Provider> = Arc::new(cluster.clone());
        let (exit, printed) = capture(|| simulate(move || main_on(&provider, &args)));
        if let Some(world) = cluster.world.get() {
            let journal = world.lock().unwrap().journal.join("\n");
            self.write("journal", journal);
        }
        let code = (0..=u8::MAX).find(|code| ExitCode::from(*code) == exit);
        Output {
            status: ExitStatus::from_raw(i32::from(code.unwrap()) << 8),
            stdout: printed.stdout.into(),
            stderr: printed.stderr.into(),
        }
    }

    /// Passes the simulated `run` to the `command` `replay` or `shrink`, and asserts its exit code.
    /// Returns the directory to which it wrote, and its output.
    pub(crate) fn rerun(&self, command: &str, run: &Path, code: i32) -> (PathBuf, Output) {
        let mut rerun = simulated_ordeal(&[command, "--jobs", "1", "--times", "1", "--results"]);
        let output = rerun.arg(self.path()).arg(run).exits(code);
        let directory = self.at(&format!("{command}s"));
        (directory.join(run.file_name().unwrap()), output)
    }

    /// Describes a target for a simulated cluster, and returns its directory. The text `more`
    /// follows the `[client]` table.
    pub(crate) fn described(&self, more: &str) -> String {
        let text = "name = 'kv'\nworkloads = ['register']\nport = 1\ncommand = ['true']\n\
                    [client]\nprotocol = 2\ncommand = ['true']\nreports_leader = true\n";
        self.description(&format!("{text}{more}"))
    }

    /// Writes the target `./kv`, whose server has these `defects` in runs of
    /// [`Results::simulated`].
    pub(crate) fn build_kv(&self, defects: &[&str]) {
        let text = "name = 'kv'\nworkloads = ['register', 'set']\nport = 1\n\
                    command = ['{dir}/server']\n\
                    [client]\nprotocol = 2\ncommand = ['true']\nreports_leader = true\n";
        self.write("kv/target.toml", text);
        let lines = defects.iter().map(|name| format!("{DEFECT_MARK}{name}\n"));
        self.write(
            "kv/server",
            format!("#!/bin/sh\n{}", String::from_iter(lines)),
        );
    }

    /// Executes the words of `line` with [`simulated_ordeal`] in this directory, and asserts the
    /// exit code. A `+` stands for a space within a word.
    #[track_caller]
    pub(crate) fn simulated(&self, line: &str, code: i32) -> Output {
        let mut command = simulated_ordeal(&[]);
        command.args(words(line).iter().map(|word| word.replace('+', " ")));
        self.enter(command).exits(code)
    }

    /// Writes the `target.toml` with this `text`, and returns its directory.
    pub(crate) fn description(&self, text: &str) -> String {
        self.write("described/target.toml", text);
        self.at("described").display().to_string()
    }

    /// Returns the lines that contain one of `words`, of all that the nodes of the last simulated
    /// run printed. Each starts with its node, and declared commands appear as `n1 ran KEY`.
    pub(crate) fn journal(&self, words: &[&str]) -> Vec<String> {
        let text = read(self.at("journal"));
        let lines = text
            .lines()
            .filter(|line| words.iter().any(|it| line.contains(it)));
        lines.map(str::to_owned).collect()
    }
}

fn threads_wait_in_simulated_time() {
    let minutes = |count: u64| Duration::from_secs(60 * count);
    let woken = simulate(move || {
        let (start, woken) = (Instant::now(), Mutex::new(Vec::new()));
        let wake = |name| {
            let minute = start.elapsed().as_secs() / 60;
            woken.lock().unwrap().push((name, minute));
        };
        let (_sender, receiver) = channel::<()>();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                std::thread::sleep(minutes(3));
                wake("sleep");
            });
            scope.spawn(|| {
                let runtime = tokio::runtime::Runtime::new().unwrap();
                runtime.block_on(async { tokio::time::sleep(minutes(1)).await });
                wake("tokio");
            });
            assert_eq!(
                receiver.recv_timeout(minutes(2)),
                Err(RecvTimeoutError::Timeout)
            );
            wake("channel");
        });
        woken.into_inner().unwrap()
    });
    assert_eq!(woken, [("tokio", 1), ("channel", 2), ("sleep", 3)]);
}

fn deadlock_fails_instead_of_hanging() {
    let wait = || {
        let (_sender, receiver) = channel::<()>();
        receiver.recv()
    };
    assert!(std::panic::catch_unwind(|| simulate(wait)).is_err());
}

fn seed_determines_all_evidence() {
    let evidence = |seed| {
        let results = Results::new();
        let flags = format!("--time 4s --rate 40 --min-rounds 1 --seed {seed}");
        let output = results.simulate(&words(&flags));
        assert_exit(&output, 0);
        let files = words("plan.toml history.jsonl faults.jsonl cluster.jsonl");
        Vec::from_iter(files.iter().map(|file| results.read(file)))
    };
    let (first, again, other) = (evidence("11"), evidence("11"), evidence("12"));
    for ((first, again), other) in first.iter().zip(&again).zip(&other) {
        let difference = first.lines().zip(again.lines()).find(|(a, b)| a != b);
        assert_eq!((difference, first.len()), (None, again.len()));
        assert!(first != other);
    }
}
