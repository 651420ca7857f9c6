//! Campaigns: resuming, sharding, merging and rejecting bad input.

use crate::leaks::send;
use crate::script::{assert_contains, assert_error, assert_exit, wait_until};
use crate::simulation::simulated_ordeal;
use crate::{Finish, Results, ordeal, read, stderr, stdout};
use nix::sys::signal::Signal;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

tests! {
    killed_campaign_resumes_and_shards_merge,
    shard_executes_only_its_own_seeds,
    shards_that_exhaust_their_budget_merge,
    budget_takes_new_seeds_until_it_ends,
    either_kind_of_violation_stops_a_campaign,
    summary_lists_the_pairs_of_theme_and_setting,
    invalid_input_is_rejected_before_any_run,
}

/// Four short runs, two of which have an easily detected defect.
const CAMPAIGN: &str = "\
seeds = 2
defects = [\"none\", \"early_ack\"]

[run]
target = \"simulated\"
workload = \"set\"
nemesis = \"isolate-leader\"
rate = 40
nodes = 3
time = \"6s\"
";

fn campaign(results: &Results, file: &str, flags: &[&str]) -> Command {
    let mut command = simulated_ordeal(&["campaign", "--jobs", "1", "--results"]);
    command.arg(results.path()).arg(file).args(flags);
    command
}

fn journal(directory: &Path) -> Vec<Value> {
    let text = fs::read_to_string(directory.join("journal.jsonl")).unwrap_or_default();
    text.lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

/// Sends `signal` to `child` once the journal has `runs` entries, and returns its exit code.
fn signal_after(runs: usize, directory: &Path, mut child: Child, signal: Signal) -> Option<i32> {
    wait_until("the runs", || journal(directory).len() >= runs);
    send(child.id(), signal);
    child.wait().unwrap().code()
}

/// Returns an `ordeal run` command on the simulated cluster, with the words of `flags`.
fn run(results: &Results, flags: &str) -> Command {
    let mut command = simulated_ordeal(&["run", "--target=simulated", "--rate=40", "--results"]);
    command.arg(results.path()).args(flags.split(' '));
    command
}

fn killed_campaign_resumes_and_shards_merge() {
    let results = Results::new();
    let file = results.write("nightly.toml", CAMPAIGN);
    let directory = results.at("campaigns/nightly");
    let first = campaign(&results, &file, &[]).start();
    signal_after(1, &directory, first, Signal::SIGKILL);
    let before = journal(&directory);
    campaign(&results, &file, &[]).exits(1);
    let after = journal(&directory);
    assert_eq!((after.len(), &after[..before.len()]), (4, &before[..]));
    for run in &after {
        let has_report = |kept| directory.join(kept).join("report.html").is_file();
        let is_kept = run["kept"].as_str().is_some_and(has_report);
        assert_eq!(run["exit"] != 0, is_kept, "{run}");
    }
    let page = read(directory.join("index.html"));
    assert!(page.contains("simulated-set-isolate-leader-early_ack-1"));
    assert_shards_merge(&results, &directory, &after);
}

/// Splits the journal into two shards, and asserts that merging them gives the same summary.
fn assert_shards_merge(results: &Results, whole: &Path, runs: &[Value]) {
    let parts = ["one", "two"].map(|name| results.at("campaigns").join(name));
    for (index, part) in parts.iter().enumerate() {
        fs::create_dir(part).unwrap();
        fs::copy(whole.join("cases.jsonl"), part.join("cases.jsonl")).unwrap();
        let own = runs
            .iter()
            .skip(index)
            .step_by(2)
            .map(|run| format!("{run}\n"));
        fs::write(part.join("journal.jsonl"), own.collect::<String>()).unwrap();
    }
    let merged = results.at("campaigns/nightly-merged");
    let merge = |parts: &[PathBuf]| {
        let mut command = ordeal(&["merge", "--into"]);
        command.arg(&merged).args(parts).finish()
    };
    assert_exit(&merge(&parts), 1);
    let counts = |directory: &Path| {
        let text = read(directory.join("summary.md"));
        let table = text.lines().filter(|line| line.starts_with('|'));
        table.map(str::to_owned).collect::<Vec<_>>()
    };
    assert_eq!(counts(&merged), counts(whole));
    merge(&parts[..1]);
    assert_eq!(journal(&merged).len(), 2);
}

fn shard_executes_only_its_own_seeds() {
    let results = Results::new();
    let flags = "--runs 3 --seed 7 --time 3s --nodes 1 --nemesis none --shard 1/2 --jobs 2";
    let output = run(&results, flags).finish();
    let directory = results.at("campaigns/seeds-7");
    let runs = journal(&directory);
    assert_eq!(runs.len(), 1, "{}", stderr(&output));
    assert_eq!(runs[0]["case"], "simulated-mixed-none-7");
    assert_eq!(runs[0]["exit"], output.status.code().unwrap());
    let resume = "campaigns/seeds-7 --shard 1/2 --jobs 2\n";
    assert_contains(&stderr(&output), &[resume]);
    // A finished campaign runs again, and keeps its results.
    let mut again = simulated_ordeal(&["campaign", "--shard", "1/2", "--budget", "0s"]);
    again.arg(&directory).exits(2);
    assert_eq!(journal(&directory.join("earlier/1")), runs);
}

fn shards_that_exhaust_their_budget_merge() {
    let results = Results::new();
    let run = "[run]\nnodes = 1\ntime = '3s'\nrate = 100\nnemesis = 'none'\ntarget = 'simulated'";
    let file = results.write("nightly.toml", format!("seeds = 2\n{run}"));
    let flags = ["--shard", "1/1", "--budget", "1ms"];
    let shard = campaign(&results, &file, &flags).finish();
    let directory = results.at("campaigns/nightly");
    let skipped = read(directory.join("skipped.jsonl"));
    assert_eq!(skipped.lines().count() + journal(&directory).len(), 2);
    let mut merge = ordeal(&["merge", "--into"]);
    merge.arg(results.at("merged")).arg(&directory);
    assert_eq!(merge.finish().status, shard.status);
    // A killed shard does not write this file.
    fs::remove_file(directory.join("skipped.jsonl")).unwrap();
    merge.exits(2);
}

fn budget_takes_new_seeds_until_it_ends() {
    let results = Results::new();
    let flags = "--seed 7 --time 1s --nodes 1 --nemesis none --jobs 1 --budget";
    let search = |budget| run(&results, &format!("{flags} {budget}"));
    let directory = results.at("campaigns/seeds-7");
    let code = signal_after(2, &directory, search("1h").start(), Signal::SIGTERM);
    assert_eq!(code, Some(143));
    let runs = journal(&directory);
    for (seed, run) in (7..).zip(&runs) {
        assert_eq!(run["case"], format!("simulated-mixed-none-{seed}"));
    }
    // The directory continues the search with the next seed.
    let mut resume = simulated_ordeal(&["campaign", "--jobs", "1"]);
    let resumed = resume.arg(&directory).start();
    signal_after(runs.len() + 1, &directory, resumed, Signal::SIGTERM);
    let (before, runs) = (runs, journal(&directory));
    assert_eq!(runs[..before.len()], before);
    let seed = 7 + before.len();
    assert_eq!(
        runs[before.len()]["case"],
        format!("simulated-mixed-none-{seed}")
    );
    // Without any time, it only summarizes the seeds that are finished.
    assert_contains(
        &stdout(&search("0s").exits(0)),
        &[&format!("{} valid", runs.len())],
    );
    assert_eq!(journal(&directory), runs);
}

fn either_kind_of_violation_stops_a_campaign() {
    for (faults, code) in [
        ("--defect early_ack --nemesis isolate-leader", 1),
        ("--defect no_restart --nemesis kill", 3),
    ] {
        let results = Results::new();
        let flags = "--runs 3 --jobs 1 --stop-at-first --seed 1 --workload set --nodes 3 --time 6s";
        run(&results, &format!("{flags} {faults}")).exits(code);
        assert_eq!(journal(&results.at("campaigns/seeds-1")).len(), 1);
    }
}

fn summary_lists_the_pairs_of_theme_and_setting() {
    let results = Results::new();
    let flags = "--runs 2 --seed 1 --time 3s --concurrency 5 --min-rounds 1 --min-operations 20";
    let output = run(&results, flags).exits(0);
    let headline = "2 valid; 2 were cut short, to as little as ";
    assert!(stdout(&output).contains(headline), "{}", stdout(&output));
    assert!(stdout(&output).contains("pairs"), "{}", stdout(&output));
    let summary = read(results.at("campaigns/seeds-1/summary.md"));
    // These seeds select 3 and 5 nodes, and their time is too short for most themes.
    for (nodes, is_covered) in [(3, true), (4, false), (5, true)] {
        let setting = format!(", {nodes} nodes |");
        let row = summary.lines().find(|it| it.contains(&setting));
        let has_exceptions = row.expect(&summary).contains("but not");
        assert_eq!(has_exceptions, is_covered, "{summary}");
    }
}

fn invalid_input_is_rejected_before_any_run() {
    let results = Results::new();
    let file = results.write("nightly.toml", "seeds = 2\nnemeses = [\"bad-luck\"]\n");
    for (flags, culprit) in [(&[][..], "bad-luck"), (&["--shard", "3/2"], "3/2")] {
        assert_error(&campaign(&results, &file, flags).finish(), 64, &[culprit]);
    }
    assert_error(&results.run(&["--shard", "1/2"]), 64, &["--runs"]);
    let none = results.path().display().to_string();
    for command in ["merge", "replay", "shrink"] {
        assert_error(&ordeal(&[command, &none]).finish(), 64, &[&none]);
    }
    assert!(!results.at("campaigns").exists());
}
