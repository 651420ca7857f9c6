//! What seeded defects make of the files that a start reads.

use super::recover::{self, Corruption, Replay};
use super::vfs::Vfs;
use crate::defect::SeededDefect;

/// As [`recover::replay`], by a node with the defects of these files. Segments that it takes for no
/// part of the log are dropped.
pub(super) fn replay(
    files: &dyn Vfs,
    segments: &mut Vec<(u64, Vec<u8>)>,
    owner: u64,
) -> Result<Replay, Corruption> {
    let replayed = recover::replay(segments, owner);
    let is_torn = replayed.as_ref().is_ok_and(|replay| replay.torn_bytes > 0);
    if files.carries(SeededDefect::ChecksumIgnored)
        || files.carries(SeededDefect::TornTailAccepted) && is_torn
    {
        let (replay, corruption) = recover::survey(segments, owner, true);
        return corruption.map_or(Ok(replay), Err);
    }
    match replayed {
        Ok(replay) if is_torn && files.carries(SeededDefect::TornTailRefused) => {
            Err(replay.corrupt_end("the last record is not whole".to_owned()))
        }
        Err(corruption)
            if files.carries(SeededDefect::CorruptionEndsLog)
                || files.carries(SeededDefect::SecondHeader) =>
        {
            segments.retain(|(sequence, _)| *sequence <= corruption.sequence);
            if let (Some((_, bytes)), Ok(end)) =
                (segments.last_mut(), usize::try_from(corruption.offset))
            {
                bytes[end..].fill(0);
            }
            recover::replay(segments, owner)
        }
        replayed => replayed,
    }
}
