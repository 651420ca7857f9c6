//! `--limit` bounds a whole run, and gives a verdict on what fitted into it.

use crate::script::{assert_contains, assert_exit, timed};
use crate::simulation::{Behavior, LOCAL_READS, NO_STORAGE};
use crate::{Array, Results, stdout, words};
use std::process::Output;
use std::time::Duration;

tests! {
    limit_cuts_the_episodes_short_and_keeps_the_verdict,
    limit_that_cuts_recovery_short_is_no_violation,
    limit_that_cuts_convergence_short_keeps_the_differences,
    write_that_every_node_lacks_is_lost_despite_a_short_wait,
    nodes_that_differ_after_the_whole_wait_have_diverged,
    limit_without_time_for_an_episode_is_named_first,
    request_that_the_limit_ends_is_not_called_slow,
    every_headline_names_the_share_of_a_short_run,
    run_below_the_minimum_is_undecided,
    schedule_names_its_share_of_the_time,
    limit_reorders_new_episodes_but_not_stored_ones,
}

/// Returns the time of the last operation of the latest run.
fn last_operation(results: &Results) -> Duration {
    let history = results.json_lines("history.jsonl");
    Duration::from_nanos(history.last().unwrap()["time"].as_u64().unwrap())
}

fn limit_cuts_the_episodes_short_and_keeps_the_verdict() {
    let results = Results::new();
    let output = results.simulate(&["--limit", "10s", "--rate", "40", "--concurrency", "5"]);
    assert_exit(&output, 0);
    assert_eq!(results.verdict()["limit"], "10s", "{}", stdout(&output));
    assert!(results.main_ms() > 3000 && last_operation(&results) <= Duration::from_secs(9));
    assert_exit(&results.run(&["--limit", "1s"]), 64);
}

fn every_headline_names_the_share_of_a_short_run() {
    let results = Results::new();
    let output = results.simulate(&words("--limit 15s --rate 40 --concurrency 5"));
    assert_exit(&output, 0);

    let coverage = results.finding("episodes");
    let episodes = coverage["details"]["episodes"].items();
    let tested = episodes.iter().filter(|it| it["counted"] != 0).count();
    let planned = episodes.len();
    assert!((1..planned).contains(&tested), "{coverage}");

    let headline = format!("no violations found in {tested} of {planned} episodes");
    assert_contains(&stdout(&output), &[&format!("VALID: {headline} (exit 0)")]);
    for file in ["report.html", "summary.md", "junit.xml"] {
        assert_contains(&results.read(file), &[&headline]);
    }
}

fn run_below_the_minimum_is_undecided() {
    let results = Results::new();
    let run = |flags: &str| {
        let behavior = Behavior {
            latency: Duration::from_millis(400),
            ..Behavior::default()
        };
        let flags = format!("--limit 10s --rate 10 --concurrency 3 {flags}");
        results.simulate_with(behavior, &words(&flags))
    };

    let output = run("");
    assert_exit(&output, 2);
    let remedies = ["`--limit`", "`--min-rounds`", "`--min-operations`"];
    assert_contains(&stdout(&output), &remedies);
    assert_contains(&stdout(&output), &["no violations found in 1 of "]);

    assert_exit(&run("--min-rounds 1"), 2);
    assert_exit(&run("--min-rounds 1 --min-operations 10"), 0);
    // The plan stores the minimum, so a later check agrees.
    results.exits("check runs/latest", 0);
}

fn schedule_names_its_share_of_the_time() {
    let results = Results::new();
    for (nemesis, code) in [("none", 0), ("pause", 2)] {
        let flags = format!("--nemesis {nemesis} --time 60s --limit 10s --concurrency 5");
        let output = results.simulate(&words(&flags));
        assert_exit(&output, code);
        assert_eq!(
            results.finding("cut_short")["validity"] == "valid",
            code == 0
        );
        assert_contains(&stdout(&output), &["found in 5 of 60 seconds"]);
    }
}

fn limit_reorders_new_episodes_but_not_stored_ones() {
    let results = Results::new();
    let planned = |flags: &[&str]| stdout(&results.run(&[flags, &["--dry-run"]].concat()));
    let first_theme = |plan: &str| {
        let plan: serde_json::Value = toml::from_str(plan).unwrap();
        plan["episode"][0]["theme"].clone()
    };

    let whole = planned(&["--seed", "3"]);
    let short = planned(&["--seed", "3", "--limit", "2m"]);
    assert_eq!(first_theme(&whole), "leader-churn");
    assert_eq!(first_theme(&short), "blackout");

    let stored = results.plan(&whole);
    assert_eq!(planned(&[&stored, "--limit", "2m"]), whole);
    // A campaign passes each plan that it has generated in this way.
    assert_eq!(planned(&[&stored, "--limit", "2m", "--drawn"]), short);
}

fn limit_that_cuts_recovery_short_is_no_violation() {
    let results = Results::new();
    let run = |limit| {
        let behavior = Behavior {
            stall: Duration::from_secs(3)..Duration::from_secs(99),
            ..Behavior::default()
        };
        let flags = ["--nemesis", "none", "--time", "3s", "--limit", limit];
        results.simulate_with(behavior, &flags)
    };
    assert_exit(&run("10s"), 2);
    assert_eq!(results.finding("recovery")["validity"], "unknown");
    assert!(last_operation(&results) <= Duration::from_secs(10));
    assert_exit(&run("10m"), 3);
}

fn limit_that_cuts_convergence_short_keeps_the_differences() {
    let results = Results::new();
    let behavior = Behavior {
        lags_from: Some(Duration::from_secs(1)),
        ..Behavior::with(LOCAL_READS)
    };
    let flags = "--nemesis none --workload register --level eventual --nodes 3 --rate 30 \
                 --time 3s --limit 10s";
    let output = results.simulate_with(behavior, &words(flags));
    assert_exit(&output, 2);

    let convergence = &results.verdict()["convergence"];
    let differing = convergence["differing_reads"].as_u64().unwrap();
    assert!(differing > 1, "{convergence}");
    assert_eq!(convergence["is_cut_short"], true, "{convergence}");
    let words = format!("differed on {differing} reads");
    assert_contains(&stdout(&output), &[&words, "--limit"]);
    assert_eq!(results.verdict()["sufficient_limit"], "2m");
}

/// Runs `flags` on a cluster with local reads, whose followers stop applying writes.
fn run_lagging(results: &Results, flags: &str) -> Output {
    let behavior = Behavior {
        lags_from: Some(Duration::from_secs(1)),
        ..Behavior::with(LOCAL_READS)
    };
    let plan = results.plan("guarantees.reads = 'local'");
    let flags = format!("{plan} --nemesis none --nodes 3 --rate 30 --time 3s {flags}");
    results.simulate_with(behavior, &words(&flags))
}

fn nodes_that_differ_after_the_whole_wait_have_diverged() {
    for workload in ["register", "set", "counter"] {
        let results = Results::new();
        let output = run_lagging(&results, &format!("--workload {workload} --limit 10s"));
        assert_exit(&output, 2);
        let verdict = results.verdict();
        assert_eq!(verdict["excuses"][0]["excuse"], "convergence_cut_short");

        let limit = verdict["sufficient_limit"].as_str().unwrap();
        let output = run_lagging(&results, &format!("--workload {workload} --limit {limit}"));
        assert_exit(&output, 1);
        let text = stdout(&output);
        assert_contains(&text, &["Divergent final reads"]);
        assert!(!text.to_lowercase().contains("stale read"), "{text}");
    }
}

fn write_that_every_node_lacks_is_lost_despite_a_short_wait() {
    let results = Results::new();
    let behavior = Behavior {
        lags_from: Some(Duration::from_secs(3)),
        defects: vec![LOCAL_READS, NO_STORAGE],
        ..Behavior::default()
    };
    let settings = "guarantees.reads = 'local'\nnodes = 3\ntime = '4s'\nrate = 50";
    let plan = results.plan(&timed(settings, &[(500, 100, "kill all")]));
    let flags = format!("{plan} --workload set --limit 12s");
    let output = results.simulate_with(behavior, &words(&flags));
    assert_exit(&output, 1);

    let verdict = results.verdict();
    assert_eq!(verdict["convergence"]["is_cut_short"], true);
    let mut findings = verdict["findings"].items().iter();
    assert!(findings.all(|it| it["kind"] == "lost write"), "{verdict}");
}

fn limit_without_time_for_an_episode_is_named_first() {
    let results = Results::new();
    let behavior = Behavior {
        latency: Duration::from_secs(2),
        ..Behavior::default()
    };
    let output = results.simulate_with(behavior, &words("--limit 15s --op-timeout 5s --rate 1"));
    assert_exit(&output, 2);
    let headline = "UNDECIDED: --limit 15s left no time to test any episode; try --limit ";
    assert_contains(&stdout(&output), &[headline]);
}

fn request_that_the_limit_ends_is_not_called_slow() {
    let results = Results::new();
    let behavior = Behavior {
        stall: Duration::from_secs(3)..Duration::from_secs(99),
        ..Behavior::default()
    };
    let flags = "--nemesis none --time 3s --limit 10s --op-timeout 20s";
    results.simulate_with(behavior, &words(flags));
    let history = results.read("history.jsonl");
    let last = history.lines().last().unwrap();
    assert_contains(last, &["--limit ended the request after"]);
}
