//! Many runs: one page over all of them, whoever did them, and however often they were stopped.

use crate::{Results, ordeal, room_for_a_cluster, stderr, stdout};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

/// Four short runs, two of them with a defect that they find.
const CAMPAIGN: &str = "\
seeds = 2
defects = [\"none\", \"ack_on_append\"]

[run]
nodes = 3
time = \"6s\"
";

fn file(results: &Results, text: &str) -> PathBuf {
    let path = results.path().join("nightly.toml");
    fs::write(&path, text).unwrap();
    path
}

fn campaign(results: &Results, file: &Path, flags: &[&str]) -> Command {
    let mut command = ordeal(&["campaign", "--jobs", "1", "--results"]);
    command.arg(results.path()).arg(file).args(flags);
    command
}

fn journal(folder: &Path) -> Vec<Value> {
    let text = fs::read_to_string(folder.join("journal.jsonl")).unwrap_or_default();
    text.lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

/// Waits until so many runs are done.
fn wait_for(folder: &Path, runs: usize) {
    let begun = Instant::now();
    while journal(folder).len() < runs {
        assert!(begun.elapsed() < Duration::from_secs(300), "no run ends");
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn a_campaign_that_was_killed_goes_on_and_shards_add_up_to_the_whole() {
    let _cluster = room_for_a_cluster();
    let results = Results::new();
    let file = file(&results, CAMPAIGN);
    let folder = results.path().join("campaigns/nightly");
    let mut first = campaign(&results, &file, &[])
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    wait_for(&folder, 1);
    kill(
        Pid::from_raw(first.id().try_into().unwrap()),
        Signal::SIGKILL,
    )
    .unwrap();
    first.wait().unwrap();
    let before = journal(&folder);
    let whole = campaign(&results, &file, &[]).output().unwrap();
    assert_eq!(whole.status.code(), Some(1), "{}", stderr(&whole));
    let after = journal(&folder);
    assert_eq!((after.len(), &after[..before.len()]), (4, &before[..]));
    for run in &after {
        let kept = run["kept"]
            .as_str()
            .map(|kept| folder.join(kept).join("report.html"));
        assert_eq!(
            run["exit"] != 0,
            kept.is_some_and(|page| page.is_file()),
            "{run}"
        );
    }
    let page = fs::read_to_string(folder.join("index.html")).unwrap();
    assert!(page.contains("raft-set-isolate-leader-ack_on_append-1"));
    is_the_same_in_parts(&results, &folder, &after);
}

/// The same outcomes as two machines would have them.
fn is_the_same_in_parts(results: &Results, whole: &Path, runs: &[Value]) {
    let parts = ["one", "two"].map(|name| results.path().join("campaigns").join(name));
    for (place, part) in parts.iter().enumerate() {
        fs::create_dir(part).unwrap();
        fs::copy(whole.join("cases.jsonl"), part.join("cases.jsonl")).unwrap();
        let own = runs
            .iter()
            .skip(place)
            .step_by(2)
            .map(|run| format!("{run}\n"));
        fs::write(part.join("journal.jsonl"), own.collect::<String>()).unwrap();
    }
    let merge = |parts: &[PathBuf]| -> Output {
        let into = results.path().join("campaigns/nightly-merged");
        ordeal(&["merge", "--into"])
            .arg(into)
            .args(parts)
            .output()
            .unwrap()
    };
    let merged = merge(&parts);
    assert_eq!(merged.status.code(), Some(1), "{}", stderr(&merged));
    let counts = |folder: &str| {
        let text = fs::read_to_string(results.path().join("campaigns").join(folder)).unwrap();
        let table = text
            .lines()
            .filter(|line| line.starts_with('|') || line.contains("runs:"));
        table.map(str::to_owned).collect::<Vec<_>>()
    };
    assert_eq!(
        counts("nightly-merged/summary.md"),
        counts("nightly/summary.md")
    );
    let half = merge(&parts[..1]);
    assert!(
        stdout(&half).contains("2 runs are in none of the folders"),
        "{}",
        stdout(&half)
    );
}

#[test]
fn runs_with_many_seeds_are_told_together_and_a_shard_does_its_own() {
    let _cluster = room_for_a_cluster();
    let results = Results::new();
    let flags = ["--runs", "3", "--seed", "7", "--time", "3s", "--nodes", "1"];
    let more = ["--nemesis", "none", "--shard", "1/2", "--jobs", "2"];
    let output = results.run(&[&flags[..], &more].concat());
    let folder = results.path().join("campaigns/seeds-7");
    let runs = journal(&folder);
    assert_eq!(runs.len(), 1, "{}", stderr(&output));
    assert_eq!(runs[0]["case"], "raft-mixed-none-7");
    assert_eq!(
        output.status.code().map(i64::from),
        runs[0]["exit"].as_i64()
    );
    assert!(stdout(&output).contains("1 run: 1 "), "{}", stdout(&output));
    let resume = "campaigns/seeds-7 --shard 1/2 --jobs 2\n";
    assert!(stderr(&output).contains(resume), "{}", stderr(&output));
    // What is done is only told again.
    let again = ordeal(&["campaign", "--shard", "1/2"])
        .arg(&folder)
        .output()
        .unwrap();
    assert_eq!(stdout(&again), stdout(&output), "{}", stderr(&again));
}

#[test]
fn what_cannot_be_done_is_refused_before_anything_starts() {
    let results = Results::new();
    let refused = |output: &Output, words: &str| {
        assert_eq!(output.status.code(), Some(64), "{}", stderr(output));
        assert!(stderr(output).contains(words), "{}", stderr(output));
    };
    let file = file(&results, "seeds = 2\nnemeses = [\"bad-luck\"]\n");
    refused(
        &campaign(&results, &file, &[]).output().unwrap(),
        "there is no nemesis",
    );
    refused(
        &campaign(&results, &file, &["--shard", "3/2"])
            .output()
            .unwrap(),
        "is no shard",
    );
    refused(&results.run(&["--shard", "1/2"]), "--runs");
    let none = results.path().display().to_string();
    refused(
        &ordeal(&["merge", &none]).output().unwrap(),
        "is no campaign's folder",
    );
    refused(
        &ordeal(&["replay", &none]).output().unwrap(),
        "is no run's folder",
    );
    refused(
        &ordeal(&["shrink", &none]).output().unwrap(),
        "is no run's folder",
    );
    assert!(!results.path().join("campaigns").exists());
}
