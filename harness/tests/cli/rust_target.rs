//! A Rust target written against the first release (f1a2ae0) still runs and gets the right
//! verdicts.

use crate::{Results, prerequisite, stderr, stdout};
use serde_json::Value;
use std::fs;
use std::process::{Command, Output};

tests! {
    first_release_target_gets_correct_verdicts: Cluster(5),
}

/// Runs `harness/examples/first_target.rs`.
fn first_target(results: &Results, args: &[&str]) -> Output {
    let program = prerequisite::example("first_target");
    let mut command = Command::new(program);
    command.args(args).env("NO_COLOR", "1");
    // Without `--results`, runs are written below the working directory.
    command.current_dir(results.path()).output().unwrap()
}

fn first_release_target_gets_correct_verdicts() {
    let results = Results::new();
    let memory = ["run", "--target", "memory", "--nodes", "1"];
    let work = ["--workload", "register", "--time", "5s", "--seed", "1"];
    for (nemesis, code, consistency) in [
        ("none", 0, "valid"),
        // The registers are only in memory, so a kill loses them. Whether the durability check
        // notices depends on timing, because clients may overwrite them before the final reads.
        ("kill", 1, "invalid"),
    ] {
        let args = [&memory[..], &work, &["--nemesis", nemesis]].concat();
        let output = first_target(&results, &args);
        let printed = stdout(&output) + &stderr(&output);
        assert_eq!(output.status.code(), Some(code), "{nemesis}: {printed}");
        let verdict = fs::read(results.path().join("results/runs/latest/verdict.json"));
        let verdict: Value = serde_json::from_slice(&verdict.unwrap()).unwrap();
        assert_eq!(verdict["consistency"]["validity"], consistency, "{printed}");
    }
    let checked = first_target(&results, &["target", "check", "memory"]);
    let printed = stdout(&checked) + &stderr(&checked);
    assert_eq!(checked.status.code(), Some(0), "{printed}");
    // Each operation appears in an example, and in the checks with a lost request and response.
    for operation in ["write", "cas"] {
        let lines = printed.lines().filter(|line| line.contains(operation));
        assert!(lines.count() >= 3, "{operation}: {printed}");
    }
}
