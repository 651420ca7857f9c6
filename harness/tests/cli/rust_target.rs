//! A Rust target written against the first release (f1a2ae0) still runs and gets the right
//! verdicts.

use crate::script::assert_exit;
use crate::{Finish, Results, prerequisite, stderr, stdout};
use std::process::{Command, Output};

tests! {
    first_release_target_gets_correct_verdicts: Cluster(10),
}

/// Runs `harness/examples/first_target.rs`.
fn first_target(results: &Results, args: &[&str]) -> Output {
    let program = prerequisite::example("first_target");
    let mut command = Command::new(program);
    command.args(args).env("NO_COLOR", "1");
    // Without `--results`, runs are written below the working directory.
    command.current_dir(results.path()).finish()
}

fn first_release_target_gets_correct_verdicts() {
    let results = Results::new();
    let memory = ["run", "--target", "memory", "--nodes", "1"];
    let keys = "workload = 'register'\nseed = 1\nrate = 200\nwarm_up = '0s'";
    let steps = [
        "wait = 'ok 100'",
        "inject = 'kill n1'",
        "heal = 'all'",
        "wait = 'ok 50'",
    ];
    for (steps, code, consistency) in [
        (steps[..1].to_vec(), 0, "valid"),
        // The registers are only in memory, so a kill loses them. Whether the durability check
        // notices depends on timing, because clients may overwrite them before the final reads.
        (steps.repeat(3), 1, "invalid"),
    ] {
        let plan = results.write_scenario(keys, &steps);
        let args = [&memory[..], &[&plan, "--results", "."]].concat();
        let output = first_target(&results, &args);
        assert_exit(&output, code);
        results.assert_validity("consistency", consistency);
    }
    let checked = first_target(&results, &["target", "check", "memory"]);
    let printed = stdout(&checked) + &stderr(&checked);
    assert_exit(&checked, 0);
    // Each operation appears in an example, and in the checks with a lost request and response.
    for operation in ["write", "cas"] {
        let lines = printed.lines().filter(|line| line.contains(operation));
        assert!(lines.count() >= 3, "{operation}: {printed}");
    }
}
