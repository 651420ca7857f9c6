//! What a start has read back although it may be on no disk, written anew.
//!
//! Linux takes pages for clean once their write-back has failed: whoever reads them sees what was
//! written, the next fsync has nothing to write and says yes, and the next power loss takes them
//! (Rebello and others, "Can Applications Recover from fsync Failures?", USENIX ATC 2020). So what
//! follows the last [proof](super::record::Record::proof) in the log is in doubt, and no sync alone
//! can settle that; the same bytes written once more can.
//!
//! ```text
//!    file 7                             file 8
//!    head │ … records │ proof │ goes on   head │ records          │ proof
//!                     └──────── in doubt: written anew, synced ───┘ then, with the names
//! ```
//!
//! After a stop in order, or a kill between two writes, nothing follows the proof: then only the
//! proof itself is written again, and becomes durable with the next write.
//!
//! It is done in place. Every sector says afterwards what it said before or should have said, so a
//! crash in between costs nothing, and a full disk does not keep a node from starting. Snapshots
//! need none of this: the log names them only after a sync of a new file and of its name.

use std::path::Path;

use super::recover::{Replay, used};
use super::vfs::Vfs;
use super::{StorageError, segment, sync_dir};
use crate::defect::SeededDefect;

/// Writes anew what is in doubt, clears what a torn write has left behind the end, and makes both
/// durable. Returns how many bytes that were.
pub(super) fn settle(
    files: &dyn Vfs,
    dir: &Path,
    segments: &[(u64, Vec<u8>)],
    replay: &Replay,
) -> Result<u64, StorageError> {
    if files.carries(SeededDefect::PageCacheTrusted) && replay.torn_bytes == 0 {
        return Ok(0);
    }
    let (proven, offset) = replay
        .proof
        .map_or((0, 0), |proof| (proof.sequence, proof.offset));
    let last = segments.last().map_or(0, |&(sequence, _)| sequence);
    let is_settled = replay.ends_in_proof() && replay.torn_bytes == 0;
    let mut doubtful = 0;
    for (sequence, bytes) in segments.iter().filter(|(place, _)| *place >= proven) {
        let from = if *sequence == proven { offset } else { 0 };
        let path = segment::path(dir, *sequence);
        let mut anew = bytes[from..used(bytes).max(from)].to_vec();
        if *sequence == last {
            anew.truncate(replay.end - from);
            anew.resize(replay.end - from + replay.torn_bytes, 0);
        }
        let write = || {
            let file = files.open(&path)?;
            file.write_at(&anew, from as u64)?;
            if is_settled { Ok(()) } else { file.sync_all() }
        };
        write().map_err(StorageError::io("write anew", &path))?;
        doubtful += anew.len() as u64;
    }
    if is_settled {
        return Ok(0);
    }
    sync_dir(files, dir)?;
    Ok(doubtful)
}
