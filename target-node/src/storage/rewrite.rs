//! Rewrites recovered data that may exist only in the page cache.
//!
//! Linux marks pages clean after a failed write-back. Reads still return the new data and the next
//! fsync succeeds without writing it, but a power loss discards it (Rebello et al., "Can
//! Applications Recover from fsync Failures?", USENIX ATC 2020). Data after the last [durability
//! mark](super::record::Record::durability_mark) may be in this state, so a sync is not enough to
//! make it durable. The bytes must be written again first.
//!
//! ```text
//!    segment 7                            segment 8
//!    header │ … records │ mark │ next     header │ records     │ new mark
//!                       └──────── rewritten and synced ────────┘ after a directory sync
//! ```
//!
//! After a clean shutdown, or a kill between two writes, nothing follows the mark. Only the mark
//! itself is then rewritten, and it becomes durable with the next write.
//!
//! The rewrite is in place. Each sector gets the contents that it had or should have had, so a
//! crash during the rewrite is harmless and a full disk does not prevent startup. Snapshots need no
//! rewrite, because the log references one only after its new file and directory entry are synced.

use std::path::Path;

use super::recover::{Replay, used};
use super::vfs::Vfs;
use super::{StorageError, segment, sync_dir};
use crate::defect::SeededDefect;

/// Rewrites the log from its last durability mark on, zeroes any torn tail, and syncs the result.
/// Returns the number of bytes written, or 0 if only the mark itself had to be rewritten.
pub(super) fn rewrite_tail(
    files: &dyn Vfs,
    dir: &Path,
    segments: &[(u64, Vec<u8>)],
    replay: &Replay,
) -> Result<u64, StorageError> {
    if files.has_defect(SeededDefect::PageCacheTrusted) && replay.torn_bytes == 0 {
        return Ok(0);
    }
    let (marked_sequence, offset) = replay
        .durability_mark
        .map_or((0, 0), |mark| (mark.sequence, mark.offset));
    let last = segments.last().map_or(0, |&(sequence, _)| sequence);
    let is_clean = replay.ends_with_durability_mark() && replay.torn_bytes == 0;
    let mut rewritten = 0;
    for (sequence, bytes) in segments
        .iter()
        .filter(|(sequence, _)| *sequence >= marked_sequence)
    {
        let from = if *sequence == marked_sequence {
            offset
        } else {
            0
        };
        let path = segment::path(dir, *sequence);
        let mut contents = bytes[from..used(bytes).max(from)].to_vec();
        if *sequence == last {
            contents.truncate(replay.end - from);
            contents.resize(replay.end - from + replay.torn_bytes, 0);
        }
        let write = || {
            let file = files.open(&path)?;
            file.write_at(&contents, from as u64)?;
            if is_clean { Ok(()) } else { file.sync_all() }
        };
        write().map_err(StorageError::io("rewrite", &path))?;
        rewritten += contents.len() as u64;
    }
    if is_clean {
        return Ok(0);
    }
    sync_dir(files, dir)?;
    Ok(rewritten)
}
