//! Reads the state of the git repository that contains a target.

use crate::finding::known::KNOWN_FILE;
use crate::target::build::{Checksum, Checksums};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The length of the status that precedes each path in the output of `git status --porcelain`.
const STATUS_BYTES: usize = 3;

/// A working tree of git.
pub(super) struct Repository {
    root: PathBuf,
}

impl Repository {
    /// Returns the repository that contains `file`, if git is installed and finds one.
    pub(super) fn of(file: &Path) -> Option<Self> {
        let root = git(file.parent()?, &["rev-parse", "--show-toplevel"])?;
        Some(Repository {
            root: root.trim_end_matches('\n').into(),
        })
    }

    pub(super) fn commit(&self) -> Option<String> {
        let commit = git(&self.root, &["rev-parse", "--verify", "--quiet", "HEAD"])?;
        Some(commit.trim().to_owned())
    }

    /// Returns the checksums of the tracked files that differ from the commit.
    ///
    /// Untracked files are left out, because they include results and logs. So is the file of known
    /// findings, which affects how a run is judged but not the code under test.
    pub(super) fn uncommitted(&self) -> Option<Checksums> {
        let flags = ["--porcelain", "-z", "--untracked-files=no", "--no-renames"];
        let status = git(&self.root, &[&["status"], &flags[..]].concat())?;

        let entries = status.split('\0');
        let names = entries.filter_map(|entry| entry.get(STATUS_BYTES..));
        let names = names.filter(|name| !Path::new(name).ends_with(KNOWN_FILE));
        let checksums = names.map(|name| (name, Checksum::of_file(&self.root.join(name))));
        Some(checksums.collect())
    }
}

/// Returns the output of a git command in `directory`, if it succeeds.
fn git(directory: &Path, arguments: &[&str]) -> Option<String> {
    let mut git = Command::new("git");
    // Neither write to the user's index, nor start a daemon in the run's sandbox.
    git.args(["--no-optional-locks", "-c", "core.fsmonitor="]);
    git.arg("-C").arg(directory).args(arguments);
    git.stdin(Stdio::null()).stderr(Stdio::null());
    let output = git.output().ok().filter(|git| git.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).into_owned())
}
