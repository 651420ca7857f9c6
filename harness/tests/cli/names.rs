//! Command-line names: prefixes, typos, and a run directory in place of a file.

use crate::script::{assert_contains, assert_error};
use crate::{Finish, Results, ordeal, stderr, stdout, words};

tests! {
    unique_prefix_selects_a_name,
    misspelled_names_get_suggestions,
    run_directory_is_accepted_as_plan_or_history,
}

fn unique_prefix_selects_a_name() {
    let results = Results::new();
    let flags = "--nemesis client --workload reg --target ra --defect ack_on --dry-run";
    let plan = results.command(&words(flags)).exits(0);
    let lines = [
        "nemesis = \"client-cut\"",
        "workload = \"register\"",
        "target = \"raft\"",
        "defects = [\"ack_on_append\"]",
    ];
    assert_contains(&stdout(&plan), &lines);
    for (typed, name) in [
        ("s02", "s02-leader-crash"),
        ("s11", "s11-minority-leader"),
        ("s11-stale-read", "stale-read"),
    ] {
        let scenario = ordeal(&["scenario", typed, "--dry-run"]).finish();
        let line = format!("name = \"{name}\"");
        assert!(stdout(&scenario).contains(&line), "{typed}");
    }
}

fn misspelled_names_get_suggestions() {
    let results = Results::new();
    let plan = &*results.write("nemesis.toml", "nemesis = \"isolate-laeder\"\n");
    let target = &*results.write("target.toml", "target = \"rafft\"\n");
    let commands = [
        &["run", plan][..],
        &["run", target],
        &["run", "--nemesis", "partitoin"],
        &["run", "--workload", "regsiter"],
        &["run", "--target", "rafft"],
        &["run", "--defect", "ack-on-apend"],
        &["scenario", "s2"],
        &["scenario", "leader-crash"],
        &["check", "--model", "regsiter", "x"],
        &["check", "--workload", "sett", "x"],
    ];
    let errors = commands.map(|command| {
        let output = ordeal(command).exits(64);
        format!("{command:?} => {}", stderr(&output))
    });
    let directory = results.path().to_str().unwrap();
    insta::assert_snapshot!(errors.concat().replace(directory, "DIR"));
}

fn run_directory_is_accepted_as_plan_or_history() {
    let results = Results::new();
    let run = results.at("runs/one");
    let generated = results.run(&["--seed", "7", "--nodes", "3", "--dry-run"]);
    results.write("runs/one/plan.toml", &generated.stdout);
    let events = "{\"index\":0,\"process\":1,\"type\":\"invoke\",\"f\":\"write\",\"value\":1,\
                  \"time\":1}\n{\"index\":1,\"process\":1,\"type\":\"ok\",\"f\":\"write\",\
                  \"value\":null,\"time\":2}\n";
    results.write("runs/one/history.jsonl", events);
    let run = run.to_str().unwrap();
    let again = results.run(&[run, "--dry-run"]);
    assert_eq!(stdout(&again), stdout(&generated), "{}", stderr(&again));
    ordeal(&["check", run]).exits(0);
    let export = ordeal(&["export", run]).finish();
    assert_eq!(stdout(&export).lines().count(), 2, "{}", stderr(&export));
    let none = results.run(&[results.path().to_str().unwrap(), "--dry-run"]);
    assert_error(&none, 64, &["plan.toml"]);
}
