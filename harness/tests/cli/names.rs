//! Command-line names: prefixes, typos, and a run directory in place of a file.

use crate::{Results, ordeal, stderr, stdout};
use std::fs;

tests! {
    unique_prefix_selects_a_name,
    misspelled_names_get_suggestions,
    run_directory_is_accepted_as_plan_or_history,
}

fn unique_prefix_selects_a_name() {
    let results = Results::new();
    let plan = results.run(&[
        "--nemesis",
        "client",
        "--workload",
        "reg",
        "--target",
        "ra",
        "--defect",
        "ack_on",
        "--dry-run",
    ]);
    let text = stdout(&plan);
    assert_eq!(plan.status.code(), Some(0), "{}", stderr(&plan));
    for line in [
        "nemesis = \"client-cut\"",
        "workload = \"register\"",
        "target = \"raft\"",
        "defects = [\"ack_on_append\"]",
    ] {
        assert!(text.contains(line), "{line}: {text}");
    }
    for (typed, name) in [
        ("s02", "s02-leader-crash"),
        ("s11", "s11-minority-leader"),
        ("s11-stale-read", "stale-read"),
    ] {
        let scenario = ordeal(&["scenario", typed, "--dry-run"]).output().unwrap();
        let line = format!("name = \"{name}\"");
        assert!(stdout(&scenario).contains(&line), "{typed}");
    }
}

fn misspelled_names_get_suggestions() {
    let results = Results::new();
    let written = |name: &str, text: &str| {
        let plan = results.path().join(name);
        fs::write(&plan, text).unwrap();
        plan.to_str().unwrap().to_owned()
    };
    let plan = &*written("nemesis.toml", "nemesis = \"isolate-laeder\"\n");
    let target = &*written("target.toml", "target = \"rafft\"\n");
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
        let output = ordeal(command).output().unwrap();
        assert_eq!(
            output.status.code(),
            Some(64),
            "{command:?}: {}",
            stderr(&output)
        );
        format!("{command:?} => {}", stderr(&output))
    });
    let directory = results.path().to_str().unwrap();
    insta::assert_snapshot!(errors.concat().replace(directory, "DIR"));
}

fn run_directory_is_accepted_as_plan_or_history() {
    let results = Results::new();
    let run = results.path().join("runs/one");
    fs::create_dir_all(&run).unwrap();
    let generated = results.run(&["--seed", "7", "--nodes", "3", "--dry-run"]);
    fs::write(run.join("plan.toml"), &generated.stdout).unwrap();
    let events = "{\"index\":0,\"process\":1,\"type\":\"invoke\",\"f\":\"write\",\"value\":1,\
                  \"time\":1}\n{\"index\":1,\"process\":1,\"type\":\"ok\",\"f\":\"write\",\
                  \"value\":null,\"time\":2}\n";
    fs::write(run.join("history.jsonl"), events).unwrap();
    let run = run.to_str().unwrap();
    let again = results.run(&[run, "--dry-run"]);
    assert_eq!(stdout(&again), stdout(&generated), "{}", stderr(&again));
    let check = ordeal(&["check", run]).output().unwrap();
    assert_eq!(check.status.code(), Some(0), "{}", stderr(&check));
    let export = ordeal(&["export", run]).output().unwrap();
    assert_eq!(stdout(&export).lines().count(), 2, "{}", stderr(&export));
    let none = results.run(&[results.path().to_str().unwrap(), "--dry-run"]);
    assert_eq!(none.status.code(), Some(64));
    assert!(stderr(&none).contains("plan.toml"), "{}", stderr(&none));
}
