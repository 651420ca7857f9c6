//! `ordeal replay` reproduces a violation, and `ordeal shrink` minimizes its plan.

use crate::{Results, cluster_slot, ordeal, stderr, stdout};
use std::fs;

#[test]
fn violation_recurs_and_its_plan_shrinks() {
    let _cluster = cluster_slot();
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
    let rerun = |command: &str, more: &[&str]| {
        let mut rerun = ordeal(&[command, "--jobs", "1", "--results"]);
        rerun
            .arg(results.path())
            .arg(&run)
            .args(more)
            .output()
            .unwrap()
    };
    let replay = rerun("replay", &["--times", "2"]);
    assert_eq!(replay.status.code(), Some(1), "{}", stderr(&replay));
    let replays = results
        .path()
        .join("replays")
        .join(run.file_name().unwrap());
    assert!((1..=2).contains(&fs::read_dir(replays).unwrap().count()));
    // Shrinking takes about twenty more runs.
    if std::env::var("ORDEAL_SEEDS").as_deref() != Ok("all") {
        return;
    }
    let shrink = rerun("shrink", &["--times", "2"]);
    assert_eq!(shrink.status.code(), Some(0), "{}", stderr(&shrink));
    let name = run.file_name().unwrap();
    let plan = results.path().join("shrinks").join(name).join("plan.toml");
    let plan = fs::read_to_string(plan).unwrap();
    assert!(plan.matches("[[fault]]").count() <= 2, "{plan}");
    assert!(plan.contains("ack_on_append"), "{plan}");
}
