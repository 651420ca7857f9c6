//! Finds the optional directory of third-party histories with known results.
#![allow(dead_code, clippy::unwrap_used)]

use std::env;
use std::fs;
use std::path::{Path, PathBuf};

/// Returns the directory that `ORDEAL_HISTORIES` names, or else `../shared/histories`, if it
/// exists.
pub(crate) fn directory() -> Option<PathBuf> {
    let named = env::var_os("ORDEAL_HISTORIES").map(PathBuf::from);
    let default = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../shared/histories");
    named
        .or(Some(default))
        .filter(|directory| directory.is_dir())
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

/// Returns every history file, recursively, or nothing if the directory does not exist.
pub(crate) fn all() -> Vec<PathBuf> {
    let mut directories: Vec<PathBuf> = directory().into_iter().collect();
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
