//! `ordeal run --jobs`, which shares the episodes of one run among several clusters.

use crate::leaks::{Machine, processes_of, send};
use crate::script::{DEADLINE, LIGHT, assert_contains, assert_error, assert_exit, wait_until};
use crate::simulation::{NO_FSYNC, NO_RESTART};
use crate::{Array, Finish, Results, read, stderr, stdout, transcript};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use std::fs;
use std::process::Child;

tests! {
    clusters_have_one_display_and_the_coverage_of_the_whole,
    violation_of_any_cluster_decides_and_can_be_replayed,
    accepting_a_run_covers_the_findings_of_all_its_clusters,
    known_finding_of_a_cluster_that_tested_little_is_judged_by_the_whole,
    limit_names_the_share_of_the_whole,
    cluster_without_a_verdict_fails_the_run,
    plan_without_episodes_needs_no_clusters,
    signals_leave_no_cluster_behind: Cluster(12),
}

const CLIENTS: &str = "nodes = 3\nworkload = 'set'\nconcurrency = 3\nrate = 30\nseed = 1\n";

/// Returns a plan with an episode of two rounds for each of `faults`, which also names its theme.
fn plan(keys: &str, faults: &[&str]) -> String {
    let episode = |fault: &&str| {
        let theme = fault.split(' ').next().unwrap();
        let round =
            format!("{{ steps = ['wait ok 9', 'inject {fault}', 'heal all', 'wait ok 9'] }}");
        format!("[[episode]]\ntheme = '{theme}'\nround = [{round}, {round}]\n")
    };
    format!("{keys}\n{}", String::from_iter(faults.iter().map(episode)))
}

/// Returns the directory of a simulated target with these `defects`, and of a plan with `faults`.
fn prepared(defects: &[&str], faults: &[&str]) -> Results {
    let results = Results::new();
    results.build_kv(defects);
    results.write("plan.toml", plan(CLIENTS, faults));
    results
}

/// The command that runs the plan of [`prepared`].
const RUN: &str = "run plan.toml --target ./kv --results . --yes";

fn themes(plan: &str) -> Vec<String> {
    let plan: Value = toml::from_str(plan).unwrap();
    let episodes = plan["episode"].items().iter();
    Vec::from_iter(episodes.map(|episode| episode["theme"].as_str().unwrap().to_owned()))
}

fn clusters_have_one_display_and_the_coverage_of_the_whole() {
    let results = prepared(&[], &["pause n1", "kill n2", "isolate n3"]);
    let output = results.simulated(&format!("{RUN} --jobs 8"), 0);
    let progress = stderr(&output);
    assert_contains(&progress, &["clusters  3,", "1 of 3: ", "3 of 3: "]);
    assert_eq!(progress.matches("  target ").count(), 1, "{progress}");
    assert_contains(&stdout(&output), &["VALID", "whole.toml", "--jobs 3"]);
    assert_eq!(fs::read_dir(results.at("runs")).unwrap().count(), 2);

    let verdict = results.verdict();
    assert_eq!(verdict["clusters"].items().len(), 3);
    let classes = &results.finding("faults")["details"]["classes"];
    let confirmed = ["pause", "kill", "partition"].map(|class| &classes[class]["confirmed"]);
    assert_eq!(confirmed, [2, 2, 2]);
    let untested = verdict["not_exercised"]["fault_classes"].items();
    assert!(!untested.contains(&json!("kill")) && untested.contains(&json!("clock")));

    let own_operations = results.json("cluster.json")["operations"]["ok"].as_u64();
    assert!(verdict["operations"]["ok"].as_u64() > own_operations.map(|count| 2 * count));
    assert_eq!(themes(&results.read("plan.toml")).len(), 1);

    // The directory stands for the whole run.
    let again = results.simulated("run runs/latest --dry-run", 0);
    assert_eq!(themes(&stdout(&again)), ["pause", "kill", "isolate"]);
    let checked = stdout(&results.exits("check runs/latest --json", 0));
    assert_contains(&checked, &["\"is_shown\""]);
}

fn violation_of_any_cluster_decides_and_can_be_replayed() {
    let results = prepared(&[NO_FSYNC], &["pause n1", "power-loss all", "kill n2"]);
    let output = results.simulated(&format!("{RUN} --jobs 3 --stop-on-violation"), 1);
    assert_contains(&stderr(&output), &["of 3: power-loss", "(cluster 2)"]);
    assert_eq!(results.verdict()["episode"]["theme"], "power-loss");
    assert_eq!(results.verdict()["signal"], Value::Null);
    assert_eq!(themes(&results.read("plan.toml")), ["power-loss"]);
    assert_contains(&results.read("report.html"), &["those of cluster 2"]);

    results.exits("check runs/latest", 1);
    results.exits("report runs/latest", 0);
    results.simulated("replay runs/latest --results . --times 1 --jobs 1", 1);
    results.simulated("shrink runs/latest --results . --times 1 --jobs 1", 0);
}

fn accepting_a_run_covers_the_findings_of_all_its_clusters() {
    let results = prepared(&[NO_FSYNC], &["power-loss all", "pause n1"]);
    results.simulated(&format!("{RUN} --jobs 2"), 1);
    results.exits("accept runs/latest --reason known", 0);
    let output = results.simulated(&format!("{RUN} --jobs 2"), 0);
    assert_contains(&stdout(&output), &["KNOWN"]);

    let results = prepared(&[NO_RESTART], &["kill n1", "pause n2", "stop n3"]);
    let output = results.simulated(&format!("{RUN} --jobs 3"), 3);
    assert_contains(
        &stdout(&output).replace("\n            ", " "),
        &["has findings too"],
    );
    let accepted = results.exits("accept runs/latest --reason known", 0);
    assert_contains(&read(results.at("kv/known.toml")), &["crash"]);
    let mut others = fs::read_dir(results.latest("clusters")).unwrap();
    let is_covered = |other: fs::DirEntry| {
        let line = format!("accept {} --reason again", other.path().display());
        stdout(&results.ordeal(&line).finish()).contains("already covers")
    };
    assert!(
        others.any(|it| is_covered(it.unwrap())),
        "{}",
        transcript(&accepted)
    );
}

fn known_finding_of_a_cluster_that_tested_little_is_judged_by_the_whole() {
    let results = prepared(&[NO_FSYNC], &["power-loss all"]);
    results.simulated(RUN, 1);
    results.exits("accept runs/latest --reason known", 0);

    // Each cluster finishes two rounds before the limit ends its long episode.
    let nap = "[[episode]]\ntheme = 'nap'\nround = [{ steps = ['inject pause n1', 'wait 9m'] }]\n";
    let short = plan(CLIENTS, &["power-loss all", "pause n1"]);
    results.write("plan.toml", format!("{short}{nap}{nap}"));
    let run = |rounds: u32, exit| {
        let flags = format!("--jobs 2 --limit 40s --min-rounds {rounds}");
        results.simulated(&format!("{RUN} {flags}"), exit)
    };
    assert_contains(&stdout(&run(4, 0)), &["KNOWN"]);
    assert_contains(&stdout(&run(9, 2)), &["UNDECIDED"]);
}

fn limit_names_the_share_of_the_whole() {
    let results = Results::new();
    let flags = "--target simulated --results . --rate 40 --concurrency 5 --seed 1";
    let output = results.simulated(&format!("run {flags} --limit 25s --jobs 3"), 0);

    let coverage = results.finding("episodes");
    let episodes = coverage["details"]["episodes"].items();
    let tested = episodes.iter().filter(|it| it["counted"] != 0).count();
    assert!((3..episodes.len()).contains(&tested), "{coverage}");
    let share = format!("in {tested} of {} episodes", episodes.len());
    assert_contains(&stdout(&output), &[&share]);
}

fn cluster_without_a_verdict_fails_the_run() {
    let results = prepared(&[], &["pause n1", "kill n2"]);
    fs::remove_file(results.at("kv/server")).unwrap();
    let text = read(results.at("kv/target.toml"));
    results.write(
        "kv/target.toml",
        text.replace("{dir}/server", "no-such-server"),
    );

    let output = results.ordeal(&format!("{RUN} --jobs 2")).finish();
    assert_error(&output, 64, &["no-such-server"]);
    assert_eq!(stderr(&output).matches("no-such-server").count(), 1);
    assert_eq!(fs::read_dir(results.at("runs")).unwrap().count(), 0);
}

fn plan_without_episodes_needs_no_clusters() {
    let results = Results::new();
    for (line, parts) in [
        (
            "run --jobs 2 --nemesis kill",
            &["not episodes", "--runs"][..],
        ),
        ("run --jobs 0", &["`auto` or a number"]),
        ("run --jobs 2 --pause-on-violation", &["--jobs"]),
        ("scenario deadlock --jobs 2", &["--jobs"]),
    ] {
        assert_error(&results.ordeal(line).finish(), 64, parts);
    }
    results.exits("run --jobs auto --nemesis kill --dry-run", 0);
    assert!(!results.at("results").exists());
}

/// Starts two clusters of the bundled node, and waits until both have an active fault.
fn start_two_clusters(results: &Results) -> Child {
    let round =
        "[[episode]]\ntheme = 'nap'\nround = [{ steps = ['inject pause n1', 'wait 3m'] }]\n";
    let plan = results.plan(&format!("{LIGHT}\nnodes = 3\n{round}{round}"));
    let child = results.command(&[&plan, "--jobs", "2"]).start();
    for number in [1, 2] {
        let faults = results.latest(&format!("clusters/{number}/runs/latest/faults.jsonl"));
        wait_until("a pause", || crate::has_text(&faults, "\"paused\""));
    }
    child
}

fn signals_leave_no_cluster_behind() {
    for signal in [Signal::SIGINT, Signal::SIGKILL] {
        let (results, before) = (Results::new(), Machine::snapshot());
        let child = start_two_clusters(&results);
        let processes = processes_of(results.path());
        send(child.id(), signal);
        let output = child.wait_with_output().unwrap();
        before.assert_clean(results.path(), &processes, DEADLINE);

        if signal == Signal::SIGINT {
            assert_exit(&output, 130);
            assert_eq!(results.verdict()["clusters"].items().len(), 2);
        } else {
            let data = results.latest("clusters/2/runs/latest/nodes/n1/data");
            assert!(data.exists());
            let unfinished = results.exits("check runs/latest", 64);
            assert_error(&unfinished, 64, &["was killed", "clusters/2/runs/"]);
            results.exits("clean --results .", 0);
            assert!(!data.exists());
        }
    }
}
