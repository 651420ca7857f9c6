//! Checks that the cores, the state machine and the simulation use no clocks, files, sockets or
//! threads. `clippy.toml` bans individual types and methods; this test bans entire module paths.

#![allow(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use std::fs;
use std::path::{Path, PathBuf};

const PURE: &[&str] = &[
    "raft.rs",
    "raft",
    "primary_backup.rs",
    "primary_backup",
    "quorum.rs",
    "quorum",
    "machine.rs",
    "machine",
    "defect.rs",
    "simulation.rs",
    "simulation",
];

const BANNED: &[(&str, &str)] = &[
    (
        "only the storage layer may access files",
        "files belong to the storage",
    ),
    (
        "only the peer connections may use sockets",
        "sockets belong to the peer links",
    ),
    ("the core measures time in ticks", "the core counts ticks"),
    ("the core is single-threaded", "the core is one thread"),
    (
        "only the driver may control the process",
        "the driver owns the process",
    ),
    ("only the driver may run tasks", "the driver owns the tasks"),
    ("only the server may use HTTP", "the server owns HTTP"),
    (
        "iteration order is nondeterministic",
        "its order differs from run to run",
    ),
    (
        "iteration order is nondeterministic",
        "its order differs from run to run",
    ),
    (
        "the core must not opt out of the bans",
        "there is no exception here",
    ),
    (
        "the core must emit events instead of printing",
        "the core tells events, it does not print",
    ),
];

fn sources(path: &Path) -> Vec<PathBuf> {
    if path.is_file() {
        return vec![path.to_owned()];
    }
    let entries = fs::read_dir(path)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    entries.flat_map(|entry| sources(&entry)).collect()
}

#[test]
fn cores_use_no_io_or_nondeterminism() {
    let src = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let files: Vec<PathBuf> = PURE
        .iter()
        .flat_map(|name| sources(&src.join(name)))
        .collect();
    assert!(files.len() > 15, "{files:?}");
    for file in files {
        let text = fs::read_to_string(&file).unwrap();
        for (banned, reason) in BANNED {
            let line_index = text.lines().position(|line| line.contains(banned));
            assert_eq!(line_index, None, "{}: {banned}: {reason}", file.display());
        }
    }
}
