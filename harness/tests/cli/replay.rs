//! `ordeal replay` reproduces a violation, and `ordeal shrink` minimizes its plan.

use crate::script::assert_exit;
use crate::simulation::EARLY_ACK;
use crate::{Results, read};
use std::fs;

tests! {
    replay_keeps_the_violation_and_shrink_only_its_fault,
}

fn replay_keeps_the_violation_and_shrink_only_its_fault() {
    let results = Results::new();
    let plan = "nodes = 3\nworkload = 'set'\nconcurrency = 3\nrate = 20\ntime = '3s'\nfault = [
        { id = 1, at_ms = 100, for_ms = 100, fault = 'pause n2' },
        { id = 2, at_ms = 300, for_ms = 1500, fault = 'isolate leader' },
        { id = 3, at_ms = 2400, for_ms = 100, fault = 'kill n3' },
    ]";
    let run = results.simulate(&[&results.plan(plan), "--defect", EARLY_ACK]);
    assert_exit(&run, 1);
    let run = results.latest("").canonicalize().unwrap();
    let (replays, _) = results.rerun("replay", &run, 1);
    assert_eq!(fs::read_dir(replays).unwrap().count(), 1);
    let plan = read(results.rerun("shrink", &run, 0).0.join("plan.toml"));
    assert_eq!(plan.matches("[[fault]]").count(), 1, "{plan}");
    assert!(plan.contains(EARLY_ACK), "{plan}");
}
