//! Checks that the cores, the state machine and the simulation use no clocks, files, sockets or
//! threads. `clippy.toml` bans individual types and methods; this test bans entire module paths.

use std::fs;
use std::path::{Path, PathBuf};

pub(crate) fn cases() -> Vec<crate::Case> {
    cases![cores_use_no_io_or_nondeterminism, no_test_relies_on_libtest,]
}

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
    ("std::fs", "only the storage layer may access files"),
    ("std::net", "only the peer connections may use sockets"),
    ("std::time", "the core measures time in ticks"),
    ("std::thread", "the core is single-threaded"),
    ("std::process", "only the driver may control the process"),
    ("tokio", "only the driver may run tasks"),
    ("axum", "only the server may use HTTP"),
    ("HashMap", "iteration order is nondeterministic"),
    ("HashSet", "iteration order is nondeterministic"),
    (
        "allow(clippy::disallowed",
        "the core must not opt out of the bans",
    ),
    ("println!", "the core must emit events instead of printing"),
];

/// Returns `path` if it is a file, and otherwise all files under it.
pub(crate) fn files(path: &Path) -> Vec<PathBuf> {
    if path.is_file() {
        return vec![path.to_owned()];
    }
    let entries = fs::read_dir(path)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    entries.flat_map(|entry| files(&entry)).collect()
}

fn cores_use_no_io_or_nondeterminism() {
    let src = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let files: Vec<PathBuf> = PURE
        .iter()
        .flat_map(|name| files(&src.join(name)))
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

/// Without libtest, the compiler silently drops a function that has the `test` attribute.
fn no_test_relies_on_libtest() {
    for file in files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/node")) {
        let text = fs::read_to_string(&file).unwrap();
        let has_attribute = text.lines().any(|line| line.trim() == "#[test]");
        assert!(
            !has_attribute,
            "{}: list the test in `cases!`",
            file.display()
        );
    }
}
