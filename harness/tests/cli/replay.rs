//! `ordeal replay` reproduces a violation, and `ordeal shrink` minimizes its plan.

use crate::script::assert_exit;
use crate::simulation::{EARLY_ACK, simulated_ordeal};
use crate::{Finish, Results};
use std::fs;
use std::path::PathBuf;

tests! {
    replay_keeps_the_runs_with_the_violation,
    shrink_keeps_only_the_necessary_faults,
}

/// Produces a run with a violation and passes it to `command`, which must exit with `exit`. Returns
/// the directory to which the command wrote.
fn rerun(results: &Results, command: &str, exit: i32) -> PathBuf {
    let plan = "nodes = 3\nworkload = 'set'\nconcurrency = 3\nrate = 20\ntime = '3s'\nfault = [
        { id = 1, at_ms = 100, for_ms = 100, fault = 'pause n2' },
        { id = 2, at_ms = 300, for_ms = 1500, fault = 'isolate leader' },
        { id = 3, at_ms = 2400, for_ms = 100, fault = 'kill n3' },
    ]";
    let run = results.simulate(&[&results.plan(plan), "--defect", EARLY_ACK]);
    assert_exit(&run, 1);
    let run = results.latest("").canonicalize().unwrap();
    let mut rerun = simulated_ordeal(&[command, "--jobs", "1", "--times", "1", "--results"]);
    rerun.arg(results.path()).arg(&run).exits(exit);
    let directory = results.path().join(format!("{command}s"));
    directory.join(run.file_name().unwrap())
}

fn replay_keeps_the_runs_with_the_violation() {
    let results = Results::new();
    let replays = rerun(&results, "replay", 1);
    assert_eq!(fs::read_dir(replays).unwrap().count(), 1);
}

fn shrink_keeps_only_the_necessary_faults() {
    let results = Results::new();
    let plan = fs::read_to_string(rerun(&results, "shrink", 0).join("plan.toml")).unwrap();
    assert_eq!(plan.matches("[[fault]]").count(), 1, "{plan}");
    assert!(plan.contains(EARLY_ACK), "{plan}");
}
