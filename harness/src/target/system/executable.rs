//! Finds the executables of a target on this machine.

use nix::unistd::{AccessFlags, access};
use std::env;
use std::ffi::OsString;
use std::path::PathBuf;

/// Directories that contain servers but are often missing from an unprivileged user's `PATH`.
pub(super) const SERVER_DIRECTORIES: [&str; 3] = ["/usr/local/sbin", "/usr/sbin", "/sbin"];

/// Returns the executable that `program` names, as a path or as a file in [`search_path`].
pub(super) fn find_executable(program: &str) -> Option<PathBuf> {
    let can_run = |path: &PathBuf| path.is_file() && access(path, AccessFlags::X_OK).is_ok();
    if program.contains('/') {
        return Some(PathBuf::from(program)).filter(can_run);
    }
    env::split_paths(&search_path())
        .map(|directory| directory.join(program))
        .find(can_run)
}

/// Returns the `PATH` for all of a target's processes: the user's, followed by the
/// [`SERVER_DIRECTORIES`] that it lacks.
pub(crate) fn search_path() -> OsString {
    let path = env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into());
    let more = SERVER_DIRECTORIES.map(PathBuf::from);
    let directories: Vec<PathBuf> = env::split_paths(&path).collect();
    let more = more
        .into_iter()
        .filter(|directory| !directories.contains(directory));
    env::join_paths(directories.iter().cloned().chain(more)).expect("no directory contains a colon")
}
