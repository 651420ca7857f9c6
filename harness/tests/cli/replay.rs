//! How often a violation comes back, and what is left of its plan when all else is taken away.

use crate::{Results, ordeal, room_for_a_cluster, stderr, stdout};
use std::fs;

#[test]
fn a_violation_comes_back_and_its_plan_gets_small() {
    let _cluster = room_for_a_cluster();
    let results = Results::new();
    let flags = [
        "--defect",
        "ack_on_append",
        "--time",
        "8s",
        "--seed",
        "1",
        "--nodes",
        "3",
    ];
    let run = results.run(&flags);
    assert_eq!(run.status.code(), Some(1), "{}", stdout(&run));
    let run = results.latest("").canonicalize().unwrap();
    let asked = |command: &str, more: &[&str]| {
        let mut asked = ordeal(&[command, "--jobs", "1", "--results"]);
        asked
            .arg(results.path())
            .arg(&run)
            .args(more)
            .output()
            .unwrap()
    };
    let replay = asked("replay", &["--times", "2"]);
    assert_eq!(replay.status.code(), Some(1), "{}", stderr(&replay));
    assert!(
        stdout(&replay).contains("of 2 runs (95 % sure: "),
        "{}",
        stdout(&replay)
    );
    // Some twenty runs more.
    if std::env::var("ORDEAL_SEEDS").as_deref() != Ok("all") {
        return;
    }
    let shrink = asked("shrink", &["--times", "2"]);
    assert_eq!(shrink.status.code(), Some(0), "{}", stderr(&shrink));
    let name = run.file_name().unwrap();
    let plan = results.path().join("shrinks").join(name).join("plan.toml");
    let plan = fs::read_to_string(plan).unwrap();
    assert!(plan.matches("[[fault]]").count() <= 2, "{plan}");
    assert!(plan.contains("ack_on_append"), "{plan}");
}
