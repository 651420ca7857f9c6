//! `ordeal replay` reproduces a violation, and `ordeal shrink` minimizes its plan.

use crate::{Results, ordeal, stderr, stdout};
use std::fs;
use std::path::PathBuf;

tests! {
    replay_keeps_the_runs_with_the_violation: Slow("takes 30 s"),
    shrink_keeps_only_the_necessary_faults: Slow("takes about twenty runs"),
}

/// Produces a run with a violation and passes it to `command`, which must exit with `exit`. Returns
/// the directory to which the command wrote.
fn rerun(results: &Results, command: &str, exit: i32) -> PathBuf {
    let flags = [
        "--defect=ack_on_append",
        "--time=8s",
        "--seed=1",
        "--nodes=3",
    ];
    let run = results.run(&flags);
    assert_eq!(run.status.code(), Some(1), "{}", stdout(&run));
    let run = results.latest("").canonicalize().unwrap();
    let mut rerun = ordeal(&[command, "--jobs", "1", "--times", "2", "--results"]);
    let output = rerun.arg(results.path()).arg(&run).output().unwrap();
    assert_eq!(output.status.code(), Some(exit), "{}", stderr(&output));
    let directory = results.path().join(format!("{command}s"));
    directory.join(run.file_name().unwrap())
}

fn replay_keeps_the_runs_with_the_violation() {
    let results = Results::new();
    let replays = rerun(&results, "replay", 1);
    assert!((1..=2).contains(&fs::read_dir(replays).unwrap().count()));
}

fn shrink_keeps_only_the_necessary_faults() {
    let results = Results::new();
    let plan = fs::read_to_string(rerun(&results, "shrink", 0).join("plan.toml")).unwrap();
    assert!(plan.matches("[[fault]]").count() <= 2, "{plan}");
    assert!(plan.contains("ack_on_append"), "{plan}");
}
