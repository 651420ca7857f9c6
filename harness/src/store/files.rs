//! Lists the files under a directory and their disk usage, without following symbolic links.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// A directory entry that is not a directory, such as a file or a symbolic link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoredFile {
    pub(crate) path: PathBuf,
    /// The allocated size, which can differ from the length.
    pub(crate) bytes: u64,
    /// Whether it is a regular file.
    pub(crate) is_file: bool,
}

/// Lists all files under `directory` recursively. Unreadable entries are skipped, and a file with
/// several hard links is listed once.
pub(crate) fn files(directory: &Path) -> Vec<StoredFile> {
    let mut found = Vec::new();
    let mut seen = BTreeSet::new();
    let mut pending = vec![directory.to_owned()];
    while let Some(directory) = pending.pop() {
        for entry in fs::read_dir(&directory).into_iter().flatten().flatten() {
            // This does not follow symbolic links.
            let Ok(metadata) = entry.metadata() else {
                continue;
            };
            if metadata.is_dir() {
                pending.push(entry.path());
            } else if seen.insert((metadata.dev(), metadata.ino())) {
                found.push(StoredFile {
                    path: entry.path(),
                    // `stat` counts blocks of 512 bytes, whatever the file system's block size.
                    bytes: metadata.blocks() * 512,
                    is_file: metadata.is_file(),
                });
            }
        }
    }
    found
}

/// Formats a size in binary units: `640 KiB`, `12.5 MiB`.
pub(crate) fn size(bytes: u64) -> String {
    // Formats `bytes` in units of 2^shift bytes, with one decimal.
    let tenths = |shift: u32| {
        let tenths = (u128::from(bytes) * 10) >> shift;
        format!("{}.{}", tenths / 10, tenths % 10)
    };
    match bytes {
        0..1_048_576 => format!("{} KiB", bytes.div_ceil(1024)),
        1_048_576..1_073_741_824 => format!("{} MiB", tenths(20)),
        _ => format!("{} GiB", tenths(30)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn links_are_neither_followed_nor_counted_twice() {
        let directory = tempfile::tempdir().unwrap();
        let [inside, outside] = ["in/deep", "out"].map(|name| directory.path().join(name));
        fs::create_dir_all(&inside).unwrap();
        fs::create_dir(&outside).unwrap();
        fs::write(outside.join("large"), vec![1; 100_000]).unwrap();
        fs::write(inside.join("a"), vec![1; 10_000]).unwrap();
        fs::hard_link(inside.join("a"), inside.join("b")).unwrap();
        symlink(&outside, directory.path().join("in/link")).unwrap();
        let found = files(&directory.path().join("in"));
        assert_eq!(found.len(), 2, "{found:?}");
        let bytes: u64 = found.iter().map(|file| file.bytes).sum();
        assert!((10_000..50_000).contains(&bytes), "{found:?}");
    }

    #[test]
    fn size_uses_the_largest_fitting_unit() {
        let formatted = [1, 655_360, 13_107_200, 5 << 30].map(size);
        assert_eq!(formatted, ["1 KiB", "640 KiB", "12.5 MiB", "5.0 GiB"]);
    }
}
