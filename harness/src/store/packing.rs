//! Reduces the disk usage of stopped nodes' data by making the files sparse.
//!
//! Databases preallocate their files: a log of the bundled node can be 16 MiB long from its first
//! record. Each run of zero blocks is replaced by a hole, which reads the same but takes no space,
//! so the node's tools can still open the data.

use super::files::files;
use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, OFlag, fallocate};
use nix::unistd::{Whence, lseek};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

/// The granularity of holes, in bytes.
const BLOCK: usize = 4096;
/// The size of the read buffer, in bytes.
const CHUNK: usize = 64 * BLOCK;

/// Makes every file under `directory` sparse. Files that are read-only, or whose file system does
/// not support holes, are left unchanged.
pub(super) fn pack(directory: &Path) {
    for stored in files(directory) {
        if stored.is_file && stored.bytes > 0 {
            // After a failure the file is still correct, only larger.
            drop(pack_one(&stored.path));
        }
    }
}

/// Replaces each run of zero blocks in the file at `path` by a hole.
fn pack_one(path: &Path) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.read(true).write(true);
    // Do not follow a symbolic link or block on a FIFO.
    let flags = OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK;
    let file = options.custom_flags(flags.bits()).open(path)?;
    let length = file.metadata()?.len();

    let mut buffer = vec![0; CHUNK];
    let mut at = 0;
    // The start of the current run of zeros, which is the end of the last block with data.
    let mut zeros_from = 0;
    while let Some(from) = next_written(&file, at)?.filter(|from| *from < length) {
        // Align the read to a block boundary.
        at = from - from % BLOCK as u64;
        let wanted = usize::try_from(length - at).map_or(CHUNK, |left| left.min(CHUNK));
        file.read_exact_at(&mut buffer[..wanted], at)?;

        // Each block with data ends a run of zeros.
        for block in buffer[..wanted].chunks(BLOCK) {
            if block.iter().any(|byte| *byte != 0) {
                make_hole(&file, zeros_from, at)?;
                zeros_from = at + block.len() as u64;
            }
            at += block.len() as u64;
        }
    }
    make_hole(&file, zeros_from, length.next_multiple_of(BLOCK as u64))
}

/// Returns the offset of the first data at or after `at`, or `None` if only a hole remains.
fn next_written(file: &File, at: u64) -> io::Result<Option<u64>> {
    let from = i64::try_from(at).map_err(io::Error::other)?;
    match lseek(file, from, Whence::SeekData) {
        Ok(next) => Ok(u64::try_from(next).ok()),
        Err(Errno::ENXIO) => Ok(None),
        Err(errno) => Err(errno.into()),
    }
}

/// Deallocates the range `from..to`, including space that was preallocated but never written.
fn make_hole(file: &File, from: u64, to: u64) -> io::Result<()> {
    if to <= from {
        return Ok(());
    }
    let signed = |offset| i64::try_from(offset).map_err(io::Error::other);
    let length = signed(to - from)?;
    let from = signed(from)?;
    let flags = FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_KEEP_SIZE;
    Ok(fallocate(file, flags, from, length)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::{MetadataExt, symlink};

    #[test]
    fn zero_blocks_become_holes_without_changing_contents() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a/b");
        fs::create_dir(path.parent().unwrap()).unwrap();
        let mut bytes = vec![0_u8; 3 * CHUNK + 777];
        for offset in [5, BLOCK * 3, CHUNK - 1, CHUNK, 2 * CHUNK + 9 * BLOCK] {
            bytes[offset] = 7;
        }
        fs::write(&path, &bytes).unwrap();
        let before = fs::metadata(&path).unwrap();
        pack(directory.path());
        let after = fs::metadata(&path).unwrap();
        assert_eq!(fs::read(&path).unwrap(), bytes);
        assert!(after.blocks() * 512 <= 6 * BLOCK as u64, "{after:?}");
        assert!(before.blocks() * 512 >= 3 * CHUNK as u64, "{before:?}");
    }

    #[test]
    fn preallocated_space_is_released() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log");
        let file = File::create(&path).unwrap();
        fallocate(&file, FallocateFlags::empty(), 0, 1 << 20).unwrap();
        file.write_all_at(b"entry", 100).unwrap();
        assert!(fs::metadata(&path).unwrap().blocks() >= 2048);
        pack(directory.path());
        let after = fs::metadata(&path).unwrap();
        assert!(after.len() == 1 << 20 && after.blocks() <= 8, "{after:?}");
        assert!(fs::read(&path).unwrap()[100..].starts_with(b"entry\0"));
    }

    #[test]
    fn symbolic_links_are_not_followed() {
        let directory = tempfile::tempdir().unwrap();
        let outside = tempfile::tempdir().unwrap();
        let path = outside.path().join("zeros");
        fs::write(&path, vec![0; CHUNK]).unwrap();
        let before = fs::metadata(&path).unwrap().blocks();
        symlink(&path, directory.path().join("file")).unwrap();
        symlink(outside.path(), directory.path().join("directory")).unwrap();
        pack(directory.path());
        assert_eq!(fs::metadata(&path).unwrap().blocks(), before);
    }
}
