//! A Rust target written against the first release (f1a2ae0) still runs and gets the right
//! verdicts.

use crate::{Results, cluster_slot, skip_without, stderr, stdout};
use serde_json::Value;
use std::fs;
use std::path::Path;
use std::process::{Command, Output};

/// Runs `harness/examples/first_target.rs`, or returns `None` if it is not built. Cargo builds
/// examples for a package's whole test suite, but not for `--test cli` alone.
fn first_target(results: &Results, args: &[&str]) -> Option<Output> {
    let binary = Path::new(env!("CARGO_BIN_EXE_ordeal"));
    let program = binary.with_file_name("examples").join("first_target");
    if !program.exists() {
        let advice = "first_target is not built: cargo build -p ordeal --examples";
        skip_without("examples", advice);
        return None;
    }
    let mut command = Command::new(program);
    command.args(args).env("NO_COLOR", "1");
    // Without `--results`, runs are written below the working directory.
    Some(command.current_dir(results.path()).output().unwrap())
}

#[test]
fn first_release_target_gets_correct_verdicts() {
    let _slot = cluster_slot();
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
        let Some(output) = first_target(&results, &args) else {
            return;
        };
        let printed = stdout(&output) + &stderr(&output);
        assert_eq!(output.status.code(), Some(code), "{nemesis}: {printed}");
        let verdict = fs::read(results.path().join("results/runs/latest/verdict.json"));
        let verdict: Value = serde_json::from_slice(&verdict.unwrap()).unwrap();
        assert_eq!(verdict["consistency"]["validity"], consistency, "{printed}");
    }
    let checked = first_target(&results, &["target", "check", "memory"]).unwrap();
    let printed = stdout(&checked) + &stderr(&checked);
    assert_eq!(checked.status.code(), Some(0), "{printed}");
    // Each operation appears in an example, and in the checks with a lost request and response.
    for operation in ["write", "cas"] {
        let lines = printed.lines().filter(|line| line.contains(operation));
        assert!(lines.count() >= 3, "{operation}: {printed}");
    }
}
