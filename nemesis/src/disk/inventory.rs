//! Tells whether a node has stored anything, by comparing two listings of its disk.
//!
//! Neither sizes nor times suffice. A write to a preallocated file keeps its size, and a write
//! through mapped memory may keep its time too. A listing therefore also has a digest of the start
//! of each recent file.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    fs,
    hash::{DefaultHasher, Hasher},
    io::{self, Read},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    time::{Duration, UNIX_EPOCH},
};

use super::volume::{InodeKind, Volume};

/// The number of bytes at the start of a file that its digest covers.
const DIGESTED_BYTES: u32 = 64 << 10;

/// The number of files that get a digest. The others are compared by size and time.
const DIGESTED_FILES_MAX: usize = 64;

/// The size of the largest file that is taken for a pid file or a lock file, in bytes.
const MARKER_BYTES_MAX: u64 = 128;

/// The regular files on one disk at one moment, by their relative paths.
#[derive(Debug, Default)]
pub struct Inventory(BTreeMap<PathBuf, FileState>);

#[derive(Debug)]
struct FileState {
    length: u64,
    /// The modification time, relative to the Unix epoch.
    modified: Duration,
    digest: Option<u64>,
}

impl FileState {
    fn new(length: u64, modified: Duration) -> Self {
        Self {
            length,
            modified,
            digest: None,
        }
    }

    /// Returns true if the contents may differ from the `earlier` ones.
    fn differs_from(&self, earlier: &Self) -> bool {
        if self.length != earlier.length {
            return true;
        }

        let was_touched = self.modified != earlier.modified;
        match self.digest.zip(earlier.digest) {
            Some((now, before)) if now != before => true,
            Some(_) if self.length <= DIGESTED_BYTES.into() => false,
            // The digests do not cover the whole file, so only its time is left to go by.
            _ => was_touched && self.length > 0,
        }
    }
}

impl Inventory {
    /// Lists the files below `root`, without following symbolic links.
    ///
    /// # Errors
    ///
    /// Fails if a directory cannot be read.
    pub fn of_directory(root: &Path) -> io::Result<Self> {
        let mut inventory = Self::default();
        let mut pending = vec![PathBuf::new()];
        while let Some(directory) = pending.pop() {
            let Some(entries) = unless_removed(fs::read_dir(root.join(&directory)))? else {
                continue;
            };
            for entry in entries {
                let entry = entry?;
                let Some(metadata) = unless_removed(entry.metadata())? else {
                    continue;
                };

                let path = directory.join(entry.file_name());
                if metadata.is_dir() {
                    pending.push(path);
                } else if metadata.is_file() && may_hold_data(&path) {
                    let modified = metadata.modified()?.duration_since(UNIX_EPOCH);
                    let state = FileState::new(metadata.len(), modified.unwrap_or_default());
                    inventory.0.insert(path, state);
                }
            }
        }

        inventory.add_digests(|path| read_start(&root.join(path)).ok());
        Ok(inventory)
    }

    /// Lists the files of a simulated disk.
    pub(super) fn of_volume(volume: &Volume) -> Self {
        let mut inventory = Self::default();
        let mut contents = BTreeMap::new();
        for (path, number) in volume.walk() {
            if let Ok(inode) = volume.inode(number)
                && let InodeKind::File(file) = &inode.kind
                && may_hold_data(&path)
            {
                let state = FileState::new(file.current().len(), inode.attributes.modified);
                inventory.0.insert(path.clone(), state);
                contents.insert(path, file.current());
            }
        }

        inventory.add_digests(|path| Some(contents.get(path)?.read(0, DIGESTED_BYTES as usize)));
        inventory
    }

    /// Adds the digests of the most recent files. `read_start` returns the bytes to cover.
    fn add_digests(&mut self, read_start: impl Fn(&Path) -> Option<Vec<u8>>) {
        let mut files = Vec::from_iter(&mut self.0);
        files.sort_by_key(|(_, state)| Reverse(state.modified));
        for (path, state) in files.into_iter().take(DIGESTED_FILES_MAX) {
            state.digest = read_start(path).map(|bytes| {
                let mut hasher = DefaultHasher::new();
                hasher.write(&bytes);
                hasher.finish()
            });
        }
    }

    /// Returns the files of the `earlier` listing that have become longer.
    pub(crate) fn grown_since(&self, earlier: &Self) -> Vec<PathBuf> {
        let grown = self.0.iter().filter(|(path, now)| {
            let before = earlier.0.get(*path);
            before.is_some_and(|before| now.length > before.length)
        });
        grown.map(|(path, _)| path.clone()).collect()
    }

    pub(crate) fn contains(&self, path: &Path) -> bool {
        self.0.contains_key(path)
    }

    /// Returns true if a file was created or changed since the `earlier` listing.
    pub fn has_changed_since(&self, earlier: &Self) -> bool {
        self.0.iter().any(|(path, now)| {
            let before = earlier.0.get(path);
            before.is_none_or(|before| now.differs_from(before))
        })
    }

    /// Like [`Self::has_changed_since`], for a node that has restarted in between. It ignores what
    /// a restart alone changes: pid files, lock files, and files that are written again as before.
    pub fn has_changed_across_restarts(&self, earlier: &Self) -> bool {
        // The earlier listing followed a start too, so it has as many files as a start creates.
        if self.0.len() > earlier.0.len() {
            return true;
        }

        let mut substantial = self
            .0
            .iter()
            .filter(|(_, now)| now.length > MARKER_BYTES_MAX);
        substantial.any(|(path, now)| match earlier.0.get(path) {
            None => true,
            Some(before) if now.length > before.length => true,
            // A fault that damages a file changes its contents, but not its time.
            Some(before) => now.differs_from(before) && now.modified != before.modified,
        })
    }
}

/// Returns false for the counters that every JVM keeps changing in `/tmp/hsperfdata_USER`.
fn may_hold_data(path: &Path) -> bool {
    let directory = path.parent().and_then(Path::file_name).unwrap_or_default();
    !directory.as_encoded_bytes().starts_with(b"hsperfdata_")
}

/// Turns the error for a file that the running node has just removed into `None`.
fn unless_removed<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

fn read_start(path: &Path) -> io::Result<Vec<u8>> {
    // The node may have replaced the file by a link or a pipe since it was listed.
    let flags = libc::O_NOFOLLOW | libc::O_NONBLOCK;
    let file = fs::File::options()
        .read(true)
        .custom_flags(flags)
        .open(path)?;

    let mut bytes = Vec::new();
    file.take(DIGESTED_BYTES.into()).read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The path of a file, its contents, and its modification time in seconds.
    type File<'a> = (&'a str, &'a str, u64);

    fn inventory(files: &[File<'_>]) -> Inventory {
        let root = tempfile::tempdir().unwrap();
        for (path, contents, seconds) in files {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, contents).unwrap();
            let time = UNIX_EPOCH + Duration::from_secs(*seconds);
            fs::File::open(path).unwrap().set_modified(time).unwrap();
        }
        Inventory::of_directory(root.path()).unwrap()
    }

    /// Returns whether the change counts without a restart, and with one.
    fn counts(before: &[File<'_>], after: &[File<'_>]) -> (bool, bool) {
        let (before, after) = (inventory(before), inventory(after));
        (
            after.has_changed_since(&before),
            after.has_changed_across_restarts(&before),
        )
    }

    #[test]
    fn files_of_a_start_are_not_stored_data() {
        let config = &"x".repeat(500);
        let first = [("kv.conf", &**config, 1), ("pid", "7", 1), ("lock", "", 1)];
        let touched = [("kv.conf", &**config, 2), ("pid", "7", 2), ("lock", "", 2)];
        let restarted = [("kv.conf", &**config, 2), ("pid", "81", 2), ("lock", "", 2)];
        assert_eq!(counts(&first, &touched), (false, false));
        assert_eq!(counts(&first, &restarted), (true, false));
        assert_eq!(
            counts(&[("7.pid", "", 1)], &[("9.pid", "", 2)]),
            (true, false)
        );
    }

    #[test]
    fn counters_of_a_jvm_are_not_stored_data() {
        let [old, new] = ["0", "1"].map(|byte| byte.repeat(500));
        for (path, is_data) in [("tmp/hsperfdata_kv/7", false), ("tmp/kv/7", true)] {
            let counted = counts(&[(path, &old, 1)], &[(path, &new, 2)]);
            assert_eq!(counted, (is_data, is_data), "{path}");
        }
    }

    #[test]
    fn appended_new_and_overwritten_files_are_stored_data() {
        let [empty, used] = ["0", "1"].map(|byte| byte.repeat(500));
        let large = "0".repeat(100_000);
        for (before, after) in [
            (("wal/log", "", 1), ("wal/log", &*used, 1)),
            (("snapshot-1", &*empty, 1), ("snapshot-2", &*used, 1)),
            (("pages", &*empty, 1), ("pages", &*used, 2)),
            (("pages", &*large, 1), ("pages", &*large, 2)),
        ] {
            assert_eq!(counts(&[before], &[after]), (true, true), "{}", before.0);
        }
        assert_eq!(counts(&[], &[("k1", "5", 1)]), (true, true));
    }

    #[test]
    fn change_that_keeps_size_and_time_counts_unless_it_may_be_damage() {
        let [empty, used] = ["0", "1"].map(|byte| byte.repeat(500));
        let changed = counts(&[("mapped", &empty, 1)], &[("mapped", &used, 1)]);
        assert_eq!(changed, (true, false));
    }
}
