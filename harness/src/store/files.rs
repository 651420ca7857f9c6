//! What lies in a folder and how much room it takes, without ever leaving it by a link.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// A file, a link or whatever else is no folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoredFile {
    /// Where.
    pub(crate) path: PathBuf,
    /// How much of the disk it takes, which is not its length.
    pub(crate) bytes: u64,
    /// Whether it is a regular file.
    pub(crate) is_file: bool,
}

/// Everything in a folder and those in it; what cannot be looked at is passed over, and a file with
/// two names is told once.
pub(crate) fn files(folder: &Path) -> Vec<StoredFile> {
    let (mut found, mut seen) = (Vec::new(), BTreeSet::new());
    let mut folders = vec![folder.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).into_iter().flatten().flatten() {
            // Of a link this is the link's own.
            let Ok(metadata) = entry.metadata() else {
                continue;
            };
            if metadata.is_dir() {
                folders.push(entry.path());
            } else if seen.insert((metadata.dev(), metadata.ino())) {
                found.push(StoredFile {
                    path: entry.path(),
                    bytes: metadata.blocks() * 512,
                    is_file: metadata.is_file(),
                });
            }
        }
    }
    found
}

/// `640 KiB`, `12.5 MiB`.
pub(crate) fn size(bytes: u64) -> String {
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
    fn a_link_is_counted_and_not_followed_and_a_second_name_is_not_counted() {
        let folder = tempfile::tempdir().unwrap();
        let (inside, outside) = (folder.path().join("in/deep"), folder.path().join("out"));
        fs::create_dir_all(&inside).unwrap();
        fs::create_dir(&outside).unwrap();
        fs::write(outside.join("large"), vec![1; 100_000]).unwrap();
        fs::write(inside.join("a"), vec![1; 10_000]).unwrap();
        fs::hard_link(inside.join("a"), inside.join("b")).unwrap();
        symlink(&outside, folder.path().join("in/link")).unwrap();
        let found = files(&folder.path().join("in"));
        assert_eq!(found.len(), 2, "{found:?}");
        let bytes: u64 = found.iter().map(|file| file.bytes).sum();
        assert!((10_000..50_000).contains(&bytes), "{found:?}");
    }

    #[test]
    fn a_size_is_told_in_the_unit_that_fits() {
        let told = [1, 655_360, 13_107_200, 5 << 30].map(size);
        assert_eq!(told, ["1 KiB", "640 KiB", "12.5 MiB", "5.0 GiB"]);
    }
}
