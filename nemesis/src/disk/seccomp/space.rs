//! The space on a node's real disk: the ranges that its files already have, and the free space that
//! statfs(2) reports while a fault limits it.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    ops::Range,
    os::unix::fs::{FileExt, MetadataExt},
    path::{Path, PathBuf},
    time::Duration,
};

use rustix::fs::{SeekFrom, seek, statfs};

use super::syscall_target::{descriptor, has_open_flag, resolve_path};
use crate::{disk::ranges::Ranges, sys::Syscall};

/// A file's inode and creation time. The time distinguishes it from a deleted file with that inode.
type FileId = (u64, Option<Duration>);

/// The ranges that a node has reserved with fallocate(2). Not every file system can list them.
#[derive(Default)]
pub(super) struct Reservations(BTreeMap<FileId, Ranges>);

impl Reservations {
    /// Records the effect of `call`, which is about to be executed.
    pub(super) fn note(&mut self, call: &Syscall) {
        if call.number == libc::SYS_fallocate {
            self.note_fallocate(call);
        } else if !self.0.is_empty() {
            self.note_truncation(call);
        }
    }

    /// If `call` truncates a file, drops its reservations beyond the new length. Extending a file
    /// keeps them.
    fn note_truncation(&mut self, call: &Syscall) {
        if let Some((path, length)) = truncation(call)
            && let Ok(file) = fs::metadata(path)
            && length <= file.size()
            && let Some(reserved) = self.0.get_mut(&id_of(&file))
        {
            reserved.remove(&(length..u64::MAX));
        }
    }

    /// Records the effect of `fallocate(fd, mode, offset, length)`.
    fn note_fallocate(&mut self, call: &Syscall) {
        let Ok(file) = fs::metadata(descriptor(call, 0)) else {
            return;
        };
        let reserved = self.0.entry(id_of(&file)).or_default();
        let range = call.args[2]..call.args[2].saturating_add(call.args[3]);
        if call.int(1) & libc::FALLOC_FL_PUNCH_HOLE == 0 {
            reserved.insert(range);
        } else {
            reserved.remove(&range);
        }
    }

    /// Returns the number of bytes in `range` of the file at `path` that are neither reserved nor
    /// written.
    pub(super) fn missing(&self, path: &Path, range: &Range<u64>) -> u64 {
        let Ok(file) = fs::metadata(path) else {
            return 0;
        };
        let unreserved = match self.0.get(&id_of(&file)) {
            Some(reserved) => reserved.gaps(range),
            None => vec![range.clone()],
        };
        let missing = |gap: &Range<u64>| gap.end - gap.start - written(path, &file, gap);
        unreserved.iter().map(missing).sum()
    }

    /// Returns the space that the files under `directory` take, in bytes.
    pub(super) fn used(&self, directory: &Path) -> u64 {
        let entries = fs::read_dir(directory).into_iter().flatten().flatten();
        let sizes = entries.map(|entry| match entry.metadata() {
            Ok(file) if file.is_dir() => self.used(&entry.path()),
            Ok(file) => self.used_by_file(&entry.path(), &file),
            // The file was deleted after it was listed.
            Err(_) => 0,
        });
        sizes.sum()
    }

    /// Returns the space of the file at `path`: its reservations, and the data outside them.
    fn used_by_file(&self, path: &Path, file: &fs::Metadata) -> u64 {
        let whole = 0..file.size();
        let Some(reserved) = self.0.get(&id_of(file)) else {
            return written(path, file, &whole);
        };
        let unreserved = reserved.gaps(&whole);
        let data: u64 = unreserved.iter().map(|gap| written(path, file, gap)).sum();
        reserved.total() + data
    }
}

/// Returns the file whose length `call` sets, if any, and its new length.
fn truncation(call: &Syscall) -> Option<(PathBuf, u64)> {
    let truncates = |flags_arg| has_open_flag(call, flags_arg, libc::O_TRUNC);
    Some(match call.number {
        libc::SYS_ftruncate => (descriptor(call, 0), call.args[1]),
        libc::SYS_truncate => (resolve_path(call, None, 0)?, call.args[1]),
        libc::SYS_openat | libc::SYS_openat2 if truncates(2) => {
            (resolve_path(call, Some(0), 1)?, 0)
        }
        #[cfg(target_arch = "x86_64")]
        libc::SYS_open if truncates(1) => (resolve_path(call, None, 0)?, 0),
        #[cfg(target_arch = "x86_64")]
        libc::SYS_creat => (resolve_path(call, None, 0)?, 0),
        _ => return None,
    })
}

#[allow(clippy::disallowed_types, reason = "the time only identifies a file")]
fn id_of(file: &fs::Metadata) -> FileId {
    let created = file.created().ok();
    let since_epoch = created.and_then(|time| time.duration_since(std::time::UNIX_EPOCH).ok());
    (file.ino(), since_epoch)
}

/// Returns the number of bytes in `range` that are within the file and not in a hole.
fn written(path: &Path, metadata: &fs::Metadata, range: &Range<u64>) -> u64 {
    let end = range.end.min(metadata.size());
    let bytes_in_file = end.saturating_sub(range.start);
    // Opening anything but a regular file could block.
    if bytes_in_file == 0 || !metadata.is_file() {
        return bytes_in_file;
    }
    let Ok(file) = File::open(path) else {
        return bytes_in_file;
    };
    let mut at = range.start;
    let mut total = 0;
    // Add up the stretches from each start of data to the next hole. `SEEK_DATA` fails if no data
    // follows, which ends the loop.
    while at < end
        && let Ok(data) = seek(&file, SeekFrom::Data(at))
    {
        at = seek(&file, SeekFrom::Hole(data)).unwrap_or(end);
        total += at.min(end).saturating_sub(data);
    }
    total
}

/// Answers the statfs or fstatfs `call` for `directory`, by writing the result into the caller's
/// memory. It reports at most `free` bytes. Returns `None` if that fails.
pub(super) fn report_free_space(call: &Syscall, directory: &Path, free: u64) -> Option<()> {
    let real = statfs(directory).ok()?;
    let size = u64::try_from(real.f_bsize).ok()?;
    let blocks = free.checked_div(size)?;
    let id = rustix::fs::statvfs(directory).ok()?.f_fsid;

    // A `struct statfs` of a 64-bit machine, which ends in four words of padding.
    let words: [u64; 15] = [
        u64::try_from(real.f_type).ok()?,
        size,
        real.f_blocks,
        real.f_bfree.min(blocks),
        real.f_bavail.min(blocks),
        real.f_files,
        real.f_ffree,
        id,
        u64::try_from(real.f_namelen).ok()?,
        u64::try_from(real.f_frsize).ok()?,
        u64::try_from(real.f_flags).ok()?,
        0,
        0,
        0,
        0,
    ];

    let bytes = words.map(u64::to_ne_bytes);
    call.memory()
        .ok()?
        .write_all_at(bytes.as_flattened(), call.args[1])
        .ok()
}
