//! The local record of the commands that this installation wrote or that its user approved.
//!
//! Each entry is a file that holds the exact text. Its name is a checksum, which only locates it.
//!
//! A plan from someone else can name any program, so its commands need the user's approval. This
//! record keeps ordeal from asking again about the same commands.

use flate2::Crc;
use nix::unistd::geteuid;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

/// The record's directory, or `None` if this user has none.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Approvals(Option<PathBuf>);

impl Approvals {
    /// Locates the record from the environment variables that `variable` returns.
    pub(crate) fn locate(variable: impl Fn(&str) -> Option<OsString>) -> Self {
        // A relative path could lead into the directory whose plan is to be approved.
        let absolute = |name| {
            variable(name)
                .map(PathBuf::from)
                .filter(|path| path.is_absolute())
        };
        let state = absolute("ORDEAL_STATE_DIR")
            .or_else(|| Some(absolute("XDG_STATE_HOME")?.join("ordeal")))
            .or_else(|| Some(absolute("HOME")?.join(".local/state/ordeal")));
        let directory = state.map(|state| state.join("approved"));
        Approvals(directory.filter(|directory| !is_of_another_user(directory)))
    }

    /// Returns the path of the entry for `text`, or `None` if this user has no record.
    fn file(&self, text: &str) -> Option<PathBuf> {
        let mut checksum = Crc::new();
        checksum.update(text.as_bytes());
        Some(self.0.as_ref()?.join(format!("{:08x}", checksum.sum())))
    }

    /// Returns true if the record holds exactly `text`.
    pub(crate) fn contains(&self, text: &str) -> bool {
        let stored = self.file(text).and_then(|file| fs::read(file).ok());
        stored.is_some_and(|stored| stored == text.as_bytes())
    }

    /// Adds `text` to the record. Only the user can read it, because it may contain passwords.
    ///
    /// # Errors
    /// If there is no record, or it cannot be written.
    pub(crate) fn add(&self, text: &str) -> io::Result<()> {
        if self.contains(text) {
            return Ok(());
        }
        let (directory, file) = self
            .0
            .as_ref()
            .zip(self.file(text))
            .ok_or(io::ErrorKind::NotFound)?;
        fs::create_dir_all(directory)?;
        let mut options = File::options();
        options.write(true).create(true).truncate(true).mode(0o600);
        options.open(file)?.write_all(text.as_bytes())
    }
}

/// Returns true if `path` would be inside another user's directory, as under `sudo --preserve-env`.
/// Root must neither trust that user's record nor leave its own files there.
pub(crate) fn is_of_another_user(path: &Path) -> bool {
    // `path` need not exist yet, so its nearest existing ancestor decides. Uid 0 is root.
    let nearest = path.ancestors().find_map(|path| path.metadata().ok());
    nearest.is_some_and(|nearest| ![0, geteuid().as_raw()].contains(&nearest.uid()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_checksums_do_not_approve_another_text() {
        let directory = tempfile::tempdir().unwrap();
        let record = Approvals(Some(directory.path().join("approved")));
        let one = "plumless";
        let other = "buckeroo";
        assert_eq!(record.file(one), record.file(other));
        record.add(one).unwrap();
        assert!(record.contains(one) && !record.contains(other));
    }

    #[test]
    fn first_absolute_variable_locates_the_record() {
        let locate = |values: [&str; 3]| {
            let names = ["ORDEAL_STATE_DIR", "XDG_STATE_HOME", "HOME"];
            let index = |name: &str| names.iter().position(|known| *known == name);
            Approvals::locate(|name| Some(values[index(name)?].into())).0
        };
        assert_eq!(locate(["/o", "/x", "/h"]), Some("/o/approved".into()));
        assert_eq!(locate(["o", "/x", "/h"]), Some("/x/ordeal/approved".into()));
        let in_home = "/h/.local/state/ordeal/approved";
        assert_eq!(locate(["", "", "/h"]), Some(in_home.into()));
        assert_eq!(locate(["", "", ""]), None);
    }
}
