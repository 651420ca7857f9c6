//! Seeded defects in log recovery.

use super::recover::{self, Corruption, Replay};
use super::vfs::Vfs;
use crate::defect::SeededDefect;

/// Replays `segments` like [`recover::replay`], but with the seeded defects enabled in `files`. A
/// defect that treats corruption as the end of the log also removes the later data from `segments`.
pub(super) fn replay(
    files: &dyn Vfs,
    segments: &mut Vec<(u64, Vec<u8>)>,
    owner: u64,
) -> Result<Replay, Corruption> {
    let replayed = recover::replay(segments, owner);
    let is_torn = replayed.as_ref().is_ok_and(|replay| replay.torn_bytes > 0);
    if files.has_defect(SeededDefect::ChecksumIgnored)
        || files.has_defect(SeededDefect::TornTailAccepted) && is_torn
    {
        let (replay, corruption) = recover::replay_prefix(segments, owner, true);
        return corruption.map_or(Ok(replay), Err);
    }
    match replayed {
        Ok(replay) if is_torn && files.has_defect(SeededDefect::TornTailRefused) => {
            Err(replay.corrupt_end("the last record is incomplete".to_owned()))
        }
        Err(corruption)
            if files.has_defect(SeededDefect::CorruptionEndsLog)
                || files.has_defect(SeededDefect::SecondHeader) =>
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
