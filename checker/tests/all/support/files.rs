//! Finds the optional directory of third-party histories with known results.

use std::env;
use std::fs;
use std::path::{Path, PathBuf};

const VARIABLE: &str = "ORDEAL_HISTORIES";

/// Returns the directory that `ORDEAL_HISTORIES` names, and fails the test if there is none.
pub(crate) fn directory() -> PathBuf {
    let directory = PathBuf::from(env::var_os(VARIABLE).unwrap_or_default());
    assert!(
        directory.is_dir(),
        "this test needs the third-party histories: set {VARIABLE} to the absolute path of their \
         directory, found {directory:?}"
    );
    directory
}

/// Returns [`all`] if `ORDEAL_HISTORIES` is set, and nothing otherwise.
pub(crate) fn all_if_set() -> Vec<PathBuf> {
    env::var_os(VARIABLE).map_or_else(Vec::new, |_| all())
}

/// Returns the entries of `directory`, sorted by name.
pub(crate) fn within(directory: &Path) -> Vec<PathBuf> {
    let mut files: Vec<_> = fs::read_dir(directory)
        .unwrap()
        .map(|file| file.unwrap().path())
        .collect();
    files.sort();
    files
}

/// The extensions of history files. The directory also has notes, results and archives.
const EXTENSIONS: [&str; 5] = ["edn", "json", "jsonl", "log", "txt"];

/// Returns every history file in [`directory`], recursively.
pub(crate) fn all() -> Vec<PathBuf> {
    let mut directories = vec![directory()];
    let mut files = Vec::new();
    while let Some(directory) = directories.pop() {
        for path in within(&directory) {
            if path.is_dir() {
                directories.push(path);
            } else if EXTENSIONS
                .iter()
                .any(|known| path.extension() == Some(known.as_ref()))
            {
                files.push(path);
            }
        }
    }
    files
}
