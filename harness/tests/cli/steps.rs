//! The step language, in scenarios and in themes, on the simulated cluster.

use crate::simulation::{Behavior, simulated};
use crate::{Finish, Results, ordeal, stdout};
use std::collections::BTreeSet;

tests! {
    manual_has_an_example_of_every_step,
    every_example_runs_in_a_scenario,
    every_example_runs_in_a_theme,
    failed_expectation_in_a_theme_violates_progress,
    round_with_a_missed_wait_does_not_count,
    durations_have_one_syntax_in_steps_and_faults,
}

const SETTINGS: &str = "nodes = 3\nworkload = 'set'\nconcurrency = 3\nrate = 30\n\
                        long_timeout_clients = 0\nreaders = 0";

/// Returns the lines of each example in `docs/steps.md`.
fn examples() -> Vec<Vec<&'static str>> {
    let blocks = include_str!("../../../docs/steps.md")
        .split("```steps\n")
        .skip(1);
    let lines = |block: &'static str| block.lines().take_while(|line| *line != "```").collect();
    blocks.map(lines).collect()
}

/// Returns `lines` as a TOML array, followed by enough operations for the coverage check.
fn array(lines: &[&str]) -> String {
    let items = lines.iter().map(|line| {
        if line.starts_with('{') {
            format!("{line}, ")
        } else {
            format!("'{line}', ")
        }
    });
    format!(
        "[{}'wait 1s', 'wait ok 20 or 20s']",
        String::from_iter(items)
    )
}

fn scenario(lines: &[&str]) -> String {
    format!(
        "{SETTINGS}\n[scenario]\nname = 'a'\nsummary = 'a'\nstep = {}",
        array(lines)
    )
}

/// Returns the plan with the first episode that a theme of `lines` generates.
fn episode_of_theme(lines: &[&str]) -> String {
    let results = Results::new();
    let theme = format!(
        "name = 'mine'\nsummary = 'a'\nrounds = 2\nsteps = {}",
        array(lines)
    );
    let file = results.plan(&format!("{SETTINGS}\nnemesis = 'mine'\n[[theme]]\n{theme}"));
    let printed = stdout(&results.simulate(&[&file, "--dry-run"]));
    let mut plan: toml::Table = toml::from_str(&printed).unwrap();
    plan["episode"].as_array_mut().unwrap().truncate(1);
    plan.to_string()
}

fn manual_has_an_example_of_every_step() {
    let lines = examples().concat();
    let words = BTreeSet::from_iter(lines.iter().flat_map(|line| line.split(' ')));
    let wanted = "let inject admin await heal wait expect hold resume repeat as for within or";
    for word in wanted.split(' ') {
        assert!(words.contains(word), "{word}");
    }
}

fn every_example_runs_in_a_scenario() {
    for lines in examples() {
        let (results, _) = simulated(Behavior::default(), &scenario(&lines), 0);
        assert_eq!(
            results.finding("scenario")["validity"],
            "valid",
            "{lines:?}"
        );
    }
}

fn every_example_runs_in_a_theme() {
    for lines in examples() {
        let (results, _) = simulated(Behavior::default(), &episode_of_theme(&lines), 0);
        let episode = &results.finding("episodes")["details"]["episodes"][0];
        assert_eq!(episode["counted"], 2, "{lines:?}");
    }
}

fn failed_expectation_in_a_theme_violates_progress() {
    let plan = episode_of_theme(&["inject kill $follower", "expect no ok for 5s", "heal all"]);
    // Overload cannot excuse this expectation, so the check must find the step of each event.
    let behavior = Behavior {
        is_overloaded: true,
        ..Behavior::default()
    };
    let (results, _) = simulated(behavior, &plan, 3);
    assert_eq!(results.finding("expectations")["details"]["failed"], 2);
}

fn round_with_a_missed_wait_does_not_count() {
    let lines = [
        "inject kill $follower",
        "wait ok 20",
        "wait no leader within 1s",
    ];
    let (results, _) = simulated(Behavior::default(), &episode_of_theme(&lines), 2);
    let episode = &results.finding("episodes")["details"]["episodes"][0];
    assert_eq!([&episode["rounds"], &episode["counted"]], [2, 0]);
}

fn durations_have_one_syntax_in_steps_and_faults() {
    let cases = [
        ("wait 1m 30s", "90s"),
        ("inject packets all: delay 0.5s ±0.1s", "500ms ±100ms"),
        ("inject disk n1: slow-fsync 1.5s", "slow-fsync 1500ms"),
        ("inject kill-starting n1: 0.2s", "n1: 200ms"),
        (
            "inject clock n1: strobe -1h every 0.3s",
            "-3600s every 300ms",
        ),
    ];
    let results = Results::new();
    let file = results.plan(&scenario(&cases.map(|(line, _)| line)));
    let plan = stdout(&ordeal(&["scenario", &file, "--dry-run"]).exits(0));
    for (line, canonical) in cases {
        let read = match line.strip_prefix("inject ") {
            Some(fault) => fault.parse::<ordeal_nemesis::Fault>().unwrap().to_string(),
            None => plan.clone(),
        };
        assert!(read.contains(canonical), "{read}");
    }
}
