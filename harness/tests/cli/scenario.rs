//! Scripted runs: those that come along, one in a file, and those that cannot be.

use crate::{Results, decided, ordeal, room_for, room_for_a_cluster, stderr, stdout};
use serde_json::Value;
use std::fs;
use std::process::Output;

fn play(results: &Results, name: &str, more: &[&str]) -> Output {
    let mut command = ordeal(&["scenario", name, "--results"]);
    command.arg(results.path()).args(more);
    command.output().unwrap()
}

fn said(output: &Output) -> String {
    format!("{}\n{}", stderr(output), stdout(output))
}

/// The names, with the exit codes that they announce.
fn listed() -> Vec<(String, i32)> {
    let list = stdout(&ordeal(&["list"]).output().unwrap());
    let scenarios = list.split("scenarios\n").nth(1).unwrap();
    let lines = scenarios.lines().take_while(|line| !line.is_empty());
    let scenario = |line: &str| {
        let name = line.split_whitespace().next().unwrap().to_owned();
        let (_, exit) = line.rsplit_once("(exit ").unwrap();
        (name, exit.trim_end_matches(')').parse().unwrap())
    };
    lines.map(scenario).collect()
}

/// Two of them always; all with `ORDEAL_SCENARIOS=all`.
#[test]
fn a_scenario_ends_with_the_exit_code_that_it_announces() {
    let _guard = room_for_a_cluster();
    let all = std::env::var("ORDEAL_SCENARIOS").is_ok_and(|which| which == "all");
    let few = ["s02-leader-crash", "stale-read"];
    let scenarios = listed();
    assert!(scenarios.len() >= 10, "{scenarios:?}");
    for (name, exit) in scenarios {
        if !all && !few.contains(&name.as_str()) {
            continue;
        }
        let results = Results::new();
        let output = play(&results, &name, &["--seed", "1"]);
        assert_eq!(
            output.status.code(),
            Some(exit),
            "{name}: {}",
            said(&output)
        );
        assert!(
            !said(&output).contains("MISSED"),
            "{name}: {}",
            said(&output)
        );
    }
}

/// The manual's table: a scenario, its outcome, its counterpart, and the outcome of that.
fn counterparts() -> Vec<[&'static str; 4]> {
    let lines = include_str!("../../../docs/scenarios.md").lines();
    let lines = lines.skip_while(|line| !line.starts_with("| scenario |"));
    let rows = lines.filter(|line| line.starts_with("| `s")).map(|row| {
        let cells = row.trim_matches('|').split('|');
        let cells: Vec<_> = cells.map(|cell| cell.trim_matches([' ', '`'])).collect();
        cells.try_into().unwrap()
    });
    rows.collect()
}

/// Plays a scenario with these flags, or without a defect; what it said, if it ends otherwise.
fn deviation(name: &str, change: &str, outcome: &str) -> Option<String> {
    let _guard = room_for_a_cluster();
    let results = Results::new();
    let file = results.path().join("sound.toml");
    let mut flags = vec!["--seed=1"];
    let scenario = if let Some(defect) = change.strip_prefix("without `") {
        let plan = stdout(&play(&results, name, &["--dry-run"]));
        let line = format!("defects = [\"{defect}\"]");
        fs::write(&file, plan.replace(&line, "")).unwrap();
        file.to_str().unwrap()
    } else {
        flags.extend(change.split_whitespace());
        name
    };
    let output = play(&results, scenario, &flags);
    let is_met = match (outcome.split(':').next().unwrap(), output.status.code()) {
        ("valid", Some(0)) | ("violation", Some(1)) => true,
        ("expectation fails", Some(2 | 3)) => stderr(&output).contains("FAILED expect"),
        _ => false,
    };
    (!is_met).then(|| format!("{name} {change}: not \"{outcome}\"\n{}", said(&output)))
}

/// Plays nothing unless `ORDEAL_SCENARIOS` is `all`, or the beginning of a name.
#[test]
fn a_numbered_scenario_and_its_counterpart_end_as_the_manual_says() {
    let table = counterparts();
    let names = listed().into_iter().map(|(name, _)| name);
    let numbered: Vec<_> = names
        .filter(|name| name[1..3].parse::<u8>().is_ok())
        .collect();
    assert_eq!(numbered, table.iter().map(|row| row[0]).collect::<Vec<_>>());
    let Ok(which) = std::env::var("ORDEAL_SCENARIOS") else {
        return;
    };
    let mut deviations = Vec::new();
    for [name, outcome, counterpart, its_outcome] in table {
        if which == "all" || name.starts_with(&which) {
            deviations.extend(deviation(name, "", outcome));
            deviations.extend(deviation(name, counterpart, its_outcome));
        }
    }
    assert!(deviations.is_empty(), "{}", deviations.join("\n"));
}

const FAILOVER: &str = r#"
nodes = 3
rate = 100
warm_up = "200ms"

[scenario]
name = "failover"
summary = "a leader crashes, and stays the leader"
exit = 3

[[scenario.step]]
let = "old"
is = "$leader"

[[scenario.step]]
inject = "kill $old"
as = "crash"

[[scenario.step]]
expect = "leader is $old"
within = "2s"

[[scenario.step]]
wait = "ok 30"

[[scenario.step]]
heal = "crash"
"#;

#[test]
fn a_failed_expectation_is_a_finding_and_the_stored_plan_plays_it_again() {
    // Beside other clusters nodes wait for a processor, and are not blamed for what they miss.
    let _guard = room_for(crate::CLUSTERS_MAX);
    let results = Results::new();
    let file = results.path().join("failover.toml");
    fs::write(&file, FAILOVER).unwrap();
    let output = decided(|| play(&results, file.to_str().unwrap(), &["--seed", "5"]));
    assert_eq!(output.status.code(), Some(3), "{}", said(&output));
    let verdict = fs::read_to_string(results.latest("verdict.json")).unwrap();
    let verdict: Value = serde_json::from_str(&verdict).unwrap();
    let summary = verdict["progress"]["summary"].as_str().unwrap();
    assert!(
        summary.contains("failed: step 3 (expect leader is $old"),
        "{summary}"
    );
    assert_eq!(verdict["coverage"]["validity"], "valid", "{verdict:#}");
    assert_eq!(verdict["nemesis"], "failover");

    let lines = fs::read_to_string(results.latest("faults.jsonl")).unwrap();
    let lines: Vec<Value> = lines
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let of_steps = lines.iter().filter(|line| line["step"].is_u64());
    let ends: Vec<&str> = of_steps.filter_map(|line| line["what"].as_str()).collect();
    let expected = [
        "begun", "met", "begun", "met", "begun", "failed", "begun", "met", "begun", "met",
    ];
    assert_eq!(ends, expected, "{lines:#?}");
    assert!(
        lines.iter().any(|line| line["what"] == "healed"),
        "{lines:#?}"
    );
    let page = fs::read_to_string(results.latest("report.html")).unwrap();
    assert!(page.contains("kill $old"), "the steps are in the report");

    let plan = results.latest("plan.toml");
    let again = decided(|| results.run(&[plan.to_str().unwrap()]));
    assert_eq!(again.status.code(), Some(3), "{}", said(&again));
}

#[test]
fn a_dry_run_prints_the_whole_scenario_and_starts_nothing() {
    let results = Results::new();
    let output = play(&results, "s02-leader-crash", &["--dry-run", "--seed", "7"]);
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));
    let text = stdout(&output);
    assert!(
        text.contains("inject = \"kill $old\"") && text.contains("seed = 7"),
        "{text}"
    );
    assert!(!results.path().join("runs").exists());
}

#[test]
fn a_scenario_that_cannot_be_is_refused_with_line_key_and_reason() {
    let results = Results::new();
    let file = results.path().join("bad.toml");
    let refused = |name: &str, words: &str| {
        let output = play(&results, name, &[]);
        assert_eq!(output.status.code(), Some(64), "{}", said(&output));
        assert!(stderr(&output).contains(words), "{}", stderr(&output));
    };
    for (right, wrong, words) in [
        (
            "heal = \"crash\"",
            "heal = \"crush\"",
            "line 26: step 5, `heal`: no fault was injected as `crush`",
        ),
        (
            "as = \"crash\"",
            "as = \"\"",
            "line 15: step 2: as = \"\" is no name",
        ),
        (
            "within = \"2s\"",
            "within = \"2x\"",
            "line 19: step 3: within = \"2x\" is not a length of time",
        ),
        (
            "inject = \"kill $old\"",
            "inject = \"damage all: wipe\"",
            "line 15: step 2: ",
        ),
    ] {
        fs::write(&file, FAILOVER.replace(right, wrong)).unwrap();
        refused(file.to_str().unwrap(), words);
    }
    refused("s99-nothing", "there is no scenario \"s99-nothing\"");
    let plan = results.path().join("plan.toml");
    fs::write(&plan, "nodes = 3\n").unwrap();
    let output = play(&results, plan.to_str().unwrap(), &[]);
    assert_eq!(output.status.code(), Some(64), "{}", said(&output));
    let output = play(&results, "s02-leader-crash", &["--nemesis", "kill"]);
    assert_eq!(output.status.code(), Some(64), "{}", said(&output));
    assert!(!results.path().join("runs").exists(), "nothing was started");
}

#[test]
fn who_trusts_its_page_cache_after_a_failed_fsync_is_convicted_in_these_words() {
    let _guard = room_for_a_cluster();
    let results = Results::new();
    let output = results.run(&["--defect", "page_cache_trusted", "--seed", "1"]);
    assert_eq!(output.status.code(), Some(1), "{}", said(&output));
    let verdict = fs::read_to_string(results.latest("verdict.json")).unwrap();
    let verdict: Value = serde_json::from_str(&verdict).unwrap();
    let durability = &verdict["durability"];
    assert_eq!(durability["validity"], "invalid", "{verdict:#}");
    let why = durability["summary"].as_str().unwrap();
    assert!(why.contains("n2 lost power (fault "), "{why}");
    assert!(
        why.contains("in its page cache only, and whoever trusts that"),
        "{why}"
    );
}
