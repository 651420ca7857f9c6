//! A temporary directory that is removed on drop. If its process is killed, `ordeal clean` removes
//! it.

use super::{StoreError, create_unique, error_context, lock_directory};
use nix::mount::{MntFlags, umount2};
use nix::unistd::getuid;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The prefix of the directory's name.
const PREFIX: &str = "ordeal-check-";
/// The file whose presence prevents the removal. A flag in memory would not do, because the process
/// that calls `keep` may be a fork of the one that removes the directory.
const KEEP_FILE: &str = "keep";

/// A directory under the system's temporary directory, which is removed with its contents on drop.
#[derive(Debug)]
pub(crate) struct TemporaryDirectory {
    path: PathBuf,
    /// A lock that this process and its forks hold. An unlocked directory is abandoned.
    _held: Option<File>,
}

impl TemporaryDirectory {
    /// Creates and locks a new directory.
    ///
    /// # Errors
    /// If the directory cannot be created.
    pub(crate) fn create() -> Result<Self, StoreError> {
        let path = create_unique(
            &std::env::temp_dir(),
            &format!("{PREFIX}{}", std::process::id()),
        )?;
        let held = lock_directory(&path).map_err(error_context("open the directory", &path))?;
        Ok(TemporaryDirectory { path, _held: held })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Leaves the directory to `ordeal clean`. Returns false if that is impossible.
    pub(crate) fn keep(&self) -> bool {
        File::create(self.path.join(KEEP_FILE)).is_ok()
    }

    /// Removes the mounts that a killed run has left, and the directory unless it is kept.
    pub(crate) fn remove(&self) {
        let mut pending = vec![self.path.clone()];
        while let Some(directory) = pending.pop() {
            for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
                let flags = MntFlags::MNT_DETACH | MntFlags::UMOUNT_NOFOLLOW;
                // Several mounts may be stacked on one path.
                while umount2(&entry.path(), flags).is_ok() {}
                if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                    pending.push(entry.path());
                }
            }
        }
        if self.path.join(KEEP_FILE).exists() {
            return;
        }

        // The directory may already be gone. If removal fails, `ordeal clean` finds it later.
        let _ = fs::remove_dir_all(&self.path);
    }
}

impl Drop for TemporaryDirectory {
    fn drop(&mut self) {
        self.remove();
    }
}

/// Returns the current user's temporary directories that no process has locked.
pub(crate) fn abandoned() -> Vec<PathBuf> {
    abandoned_if(|_| true)
}

/// Returns those of the [`abandoned`] directories that are `wanted`.
pub(super) fn abandoned_if(wanted: impl Fn(&Path) -> bool) -> Vec<PathBuf> {
    let entries = fs::read_dir(std::env::temp_dir()).into_iter().flatten();
    let entries = entries.flatten().filter(|entry| {
        let is_named = entry.file_name().to_string_lossy().starts_with(PREFIX);
        // `DirEntry::metadata` does not follow symbolic links.
        let is_own =
            |metadata: fs::Metadata| metadata.is_dir() && metadata.uid() == getuid().as_raw();
        is_named && entry.metadata().is_ok_and(is_own)
    });
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    paths.retain(|path| wanted(path) && lock_directory(path).is_ok_and(|held| held.is_some()));
    paths.sort();
    paths
}
