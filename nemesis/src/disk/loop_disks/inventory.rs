//! Finds out what a power loss took from a real file system, by comparing its files before and
//! after.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Read},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use super::device::hash;
use crate::{disk::page_store::PAGE, proof::Lost};

/// The age in seconds, relative to the newest file, beyond which a file is not inspected. The
/// kernel has written it back by then, so a power loss cannot change it.
const WRITTEN_BACK_S: i64 = 60;

/// The length and the page hashes of each recently changed file under a directory.
pub(super) struct Inventory(BTreeMap<PathBuf, (u64, Vec<u64>)>);

impl Inventory {
    /// Records the recently changed files under `root`.
    pub(super) fn take(root: &Path) -> io::Result<Self> {
        let mut directories = vec![PathBuf::new()];
        let mut files = Vec::new();
        while let Some(directory) = directories.pop() {
            for entry in fs::read_dir(root.join(&directory))? {
                let entry = entry?;
                let path = directory.join(entry.file_name());
                let metadata = entry.metadata()?;
                if metadata.is_dir() {
                    directories.push(path);
                } else if metadata.is_file() {
                    files.push((metadata.ctime(), path));
                }
            }
        }
        let newest = files.iter().map(|(changed, _)| *changed).max().unwrap_or(0);
        files.retain(|(changed, _)| newest - changed <= WRITTEN_BACK_S);
        let read = |(_, path): (i64, PathBuf)| Ok((path.clone(), pages(&root.join(path))?));
        files
            .into_iter()
            .map(read)
            .collect::<io::Result<_>>()
            .map(Self)
    }

    /// Returns what is missing under `root` now, counting whole pages, and the affected files.
    pub(super) fn losses(self, root: &Path) -> (Lost, Vec<PathBuf>) {
        let mut lost = Lost::default();
        let mut files = Vec::new();
        for (path, (len, before)) in self.0 {
            match pages(&root.join(&path)) {
                Ok((new_len, after)) if (new_len, &after) == (len, &before) => continue,
                Ok((new_len, after)) => {
                    // If the file is shorter, its missing bytes are counted by length. Skip its
                    // last page, whose hash would differ just because of that.
                    let comparable = if new_len < len {
                        after.len().saturating_sub(1)
                    } else {
                        after.len()
                    };
                    let pairs = before.iter().zip(&after[..comparable]);
                    let changed = pairs.filter(|(before, after)| before != after).count();
                    lost.files += 1;
                    lost.bytes += len.min(len.saturating_sub(new_len) + (changed * PAGE) as u64);
                }
                Err(_) => lost.names += 1,
            }
            files.push(path);
        }
        (lost, files)
    }
}

/// Returns the length of the file at `path` and the hash of each page.
fn pages(path: &Path) -> io::Result<(u64, Vec<u64>)> {
    const CHUNK: u64 = 1 << 20;
    let file = File::open(path)?;
    let mut chunk = Vec::new();
    let mut len = 0;
    let mut hashes = Vec::new();
    while (&file).take(CHUNK).read_to_end(&mut chunk)? > 0 {
        // Preallocated files are mostly zeros, which are faster to compare than to hash.
        let hash = |page: &[u8]| if page == [0; PAGE] { 0 } else { hash(page) };
        hashes.extend(chunk.chunks(PAGE).map(hash));
        len += chunk.len() as u64;
        chunk.clear();
    }
    Ok((len, hashes))
}
