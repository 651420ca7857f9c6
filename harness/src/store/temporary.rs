//! A folder that goes with whoever made it. Should that be killed, `ordeal clean` finds it.

use super::{StoreError, fails, fresh, hold};
use nix::unistd::getuid;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// How its name begins.
const NAME: &str = "ordeal-check-";

/// A folder among the machine's temporary ones, with all that is in it.
pub(crate) struct TemporaryFolder {
    path: PathBuf,
    /// Held by this process and all that it forks: who finds it free finds it abandoned.
    _held: Option<File>,
}

impl TemporaryFolder {
    /// Makes one.
    ///
    /// # Errors
    /// If there is no room for it.
    pub(crate) fn create() -> Result<Self, StoreError> {
        let path = fresh(
            &std::env::temp_dir(),
            &format!("{NAME}{}", std::process::id()),
        )?;
        let held = hold(&path).map_err(fails("open the folder", &path))?;
        Ok(TemporaryFolder { path, _held: held })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for TemporaryFolder {
    fn drop(&mut self) {
        // It may be gone already; and what cannot be removed now is found by `ordeal clean`.
        let _ = fs::remove_dir_all(&self.path);
    }
}

/// Those of this user that nobody holds any more.
pub(crate) fn abandoned() -> Vec<PathBuf> {
    let entries = fs::read_dir(std::env::temp_dir()).into_iter().flatten();
    let entries = entries.flatten().filter(|entry| {
        let is_named = entry.file_name().to_string_lossy().starts_with(NAME);
        // Of a link this is the link's own.
        let is_own = |it: fs::Metadata| it.is_dir() && it.uid() == getuid().as_raw();
        is_named && entry.metadata().is_ok_and(is_own)
    });
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    paths.retain(|path| hold(path).is_ok_and(|held| held.is_some()));
    paths.sort();
    paths
}
