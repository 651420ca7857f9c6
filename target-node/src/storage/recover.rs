//! Rebuilds the log from the contents of its segments, or reports corruption.
//!
//! A crash can interrupt the last write and leave a torn tail. That write was never acknowledged,
//! so recovery discards it. Damage to data that was once durable is different: acknowledged entries
//! may be missing, and a node that votes without them can make the whole cluster lose them. Sync
//! marks distinguish the two cases (✗ is an invalid record):
//!
//! ```text
//!   … records │ mark "durable up to here" │ records ✗ records       torn: truncate at ✗
//!   … records ✗ records │ mark past ✗ │ …                           corrupt: fail
//! ```
//!
//! A mark is written right after each sync and becomes durable with the next sync. At most the last
//! write before a power loss is therefore not covered by a mark.

use std::path::Path;

use super::Damage;
use super::record::{self, ALIGNMENT, Chain, Decoded, Record};
use super::segment::{self, HEADER_BYTES, SegmentHeader};
use crate::raft::{Entry, HardState, Index, LogId, Recovered};

/// The repairs that recovery made.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Repair {
    /// The size in bytes of the discarded torn tail, which held no acknowledged record.
    pub(crate) torn_bytes: u64,
    /// The number of bytes that were rewritten because they might not have been durable.
    pub(crate) rewritten_bytes: u64,
    /// Whether the log has no durability mark. In that case no earlier startup confirmed that the
    /// directory was durable, so the identity file may not be durable either.
    pub(crate) is_identity_unconfirmed: bool,
    /// The latest snapshot, if it was unreadable and recovery fell back to an older state. The
    /// fallback loses no entries.
    pub(crate) unreadable: Option<LogId>,
}

/// Corruption in the log: the segment's sequence number, the byte offset and a description.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Corruption {
    pub(super) sequence: u64,
    pub(super) offset: u64,
    pub(super) reason: String,
}

impl Corruption {
    /// Converts this to a [`Damage`] with the segment's path, given the log directory `dir`.
    pub(super) fn in_dir(self, dir: &Path) -> Damage {
        let file = segment::path(dir, self.sequence);
        Damage::new(&file, self.offset, &self.reason)
    }
}

/// The position of a [durability mark](Record::durability_mark) in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MarkPosition {
    /// The sequence number of the segment that contains the mark.
    pub(super) sequence: u64,
    /// The offset of the mark's first byte.
    pub(super) offset: usize,
    /// The offset just past the mark.
    end: usize,
}

/// The state obtained by replaying the log segments.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Replay {
    /// The recovered hard state and entries. The snapshot is loaded separately.
    pub(super) recovered: Recovered,
    /// The latest snapshot that the log references.
    pub(super) snapshot: Option<LogId>,
    /// The previous snapshot, if the log has the entries between it and the latest one. It can then
    /// serve as a fallback.
    pub(super) older: Option<LogId>,
    /// The purge limit: segments with entries after this index must be kept. It is the last index
    /// of the fallback snapshot, or 0 if the fallback is the empty state. If the latest snapshot
    /// replaced the entire log, it is that snapshot's last index.
    pub(super) floor: Index,
    /// Each segment's sequence number, and the log's last index when the segment was created.
    pub(super) files: Vec<(u64, Index)>,
    /// The offset for the next record in the last segment.
    pub(super) end: usize,
    /// The checksum chain of all records before `end`.
    pub(super) chain: Chain,
    /// The position of the last durability mark, or `None` if the log has none.
    pub(super) durability_mark: Option<MarkPosition>,
    /// Whether the last segment read ends with a reference to a next segment.
    has_next_segment: bool,
    /// Whether to accept records without verifying their checksums (a seeded defect).
    ignores_checksums: bool,
    /// The number of bytes from `end` through the last nonzero byte. They must be zeroed before the
    /// next write, or a later recovery could read them as records.
    pub(super) torn_bytes: usize,
}

/// Replays `segments`, given in order as pairs of sequence number and contents.
pub(super) fn replay(segments: &[(u64, Vec<u8>)], owner: u64) -> Result<Replay, Corruption> {
    let (replay, corruption) = replay_prefix(segments, owner, false);
    corruption.map_or(Ok(replay), Err)
}

/// Replays `segments` up to the first corruption, and returns the partial state along with that
/// corruption. Only seeded defects set `ignores_checksums`.
pub(super) fn replay_prefix(
    segments: &[(u64, Vec<u8>)],
    owner: u64,
    ignores_checksums: bool,
) -> (Replay, Option<Corruption>) {
    let mut replay = Replay {
        ignores_checksums,
        ..Replay::default()
    };
    let end = replay.apply_segments(segments, owner);
    (replay, end.err())
}

fn check_header(
    sequence: u64,
    expected: u64,
    bytes: &[u8],
    owner: u64,
) -> Result<SegmentHeader, &'static str> {
    let header = SegmentHeader::decode(bytes).ok_or("the segment header is corrupt")?;
    if header.owner != owner {
        return Err("the segment belongs to another node");
    }
    if header.sequence != sequence || sequence != expected {
        return Err("the preceding segment is missing");
    }
    if header.capacity != bytes.len() as u64 {
        return Err("the file size differs from the size in the segment header");
    }
    Ok(header)
}

/// Returns the offset of a sync mark after `end` that shows that data past `end` was durable.
fn find_mark_after(bytes: &[u8], end: usize, used: usize, salt: u64) -> Option<usize> {
    let mut candidates = (end.next_multiple_of(ALIGNMENT)..used).step_by(ALIGNMENT);
    candidates.find(|&offset| {
        matches!(record::decode(bytes, offset, salt),
            Decoded::Record(Record::SyncMark(durable, _), _) if durable > end as u64)
    })
}

/// Returns the length of `bytes` without its trailing zeros.
pub(super) fn used(bytes: &[u8]) -> usize {
    const PAGE: usize = 4096;
    let is_used = |page: &&[u8]| **page != [0; PAGE][..page.len()];
    let last_page = bytes.chunks(PAGE).rposition(|page| is_used(&page));
    let end = last_page.map_or(0, |last| bytes.len().min((last + 1) * PAGE));
    let last = bytes[..end].iter().rposition(|&byte| byte != 0);
    last.map_or(0, |last| last + 1)
}

type ScanError = (usize, &'static str);

impl Replay {
    /// Returns a `Corruption` located at the end of the replayed records.
    pub(super) fn corrupt_end(&self, reason: String) -> Corruption {
        Corruption {
            sequence: self.files.last().map_or(1, |&(sequence, _)| sequence),
            offset: self.end as u64,
            reason,
        }
    }

    fn apply_segments(
        &mut self,
        segments: &[(u64, Vec<u8>)],
        owner: u64,
    ) -> Result<(), Corruption> {
        for (position, (sequence, bytes)) in segments.iter().enumerate() {
            let corrupt = |offset: usize, reason: &str| Corruption {
                sequence: *sequence,
                offset: offset as u64,
                reason: reason.to_owned(),
            };
            let first = segments[0].0;
            let expected = first + position as u64;
            let header = check_header(*sequence, expected, bytes, owner)
                .map_err(|reason| corrupt(0, reason))?;
            self.files.push((*sequence, header.base));
            if position == 0 {
                self.recovered.base.index = header.base;
                self.chain = header.chain;
            } else if (header.previous_end, header.chain) != (self.end as u64, self.chain) {
                return Err(corrupt(
                    0,
                    "the end of the preceding segment does not match this segment's header",
                ));
            }
            let (end, damage) = self
                .apply_records(bytes, header.salt())
                .map_err(|(offset, reason)| corrupt(offset, reason))?;
            let used = used(bytes);
            if let Some(offset) = find_mark_after(bytes, end, used, header.salt()) {
                let cause = damage.unwrap_or("a record is missing");
                let reason =
                    format!("{cause}, but the sync mark at byte {offset} shows it was durable");
                return Err(corrupt(end, &reason));
            }
            self.end = end;
            self.torn_bytes = used.saturating_sub(end);
        }
        if let Some((sequence, _)) = segments.last().filter(|_| self.has_next_segment) {
            let next = sequence + 1;
            let reason = format!("the log continues in segment {next}, which is missing");
            return Err(self.corrupt_end(reason));
        }
        self.check_snapshot().map_err(|reason| Corruption {
            sequence: segments.first().map_or(1, |&(sequence, _)| sequence),
            offset: 0,
            reason: reason.to_owned(),
        })
    }

    /// Applies the valid records at the start of a segment. Returns the offset at which they end,
    /// and the decoding error if the bytes there are not zeros.
    fn apply_records(
        &mut self,
        bytes: &[u8],
        salt: u64,
    ) -> Result<(usize, Option<&'static str>), ScanError> {
        let mut offset = HEADER_BYTES;
        self.has_next_segment = false;
        loop {
            let unchecked = self
                .ignores_checksums
                .then(|| record::decode_unchecked(bytes, offset))
                .flatten();
            match unchecked.unwrap_or_else(|| record::decode(bytes, offset, salt)) {
                Decoded::Record(Record::NextSegment(_), _) => {
                    self.has_next_segment = true;
                    return Ok((offset, None));
                }
                Decoded::Record(record, next) => {
                    if record.is_durability_mark(offset) {
                        self.durability_mark =
                            self.files.last().map(|&(sequence, _)| MarkPosition {
                                sequence,
                                offset,
                                end: next,
                            });
                    }
                    self.apply(record, offset)
                        .map_err(|reason| (offset, reason))?;
                    self.chain = self.chain.extended(bytes, offset);
                    offset = next;
                }
                Decoded::Empty => return Ok((offset, None)),
                Decoded::Corrupt(reason) => return Ok((offset, Some(reason))),
            }
        }
    }

    /// Applies one record. A record with a valid checksum that contradicts earlier records cannot
    /// have been written by a correct node, so it is reported as corruption.
    fn apply(&mut self, record: Record, offset: usize) -> Result<(), &'static str> {
        match record {
            Record::Entry(entry) => apply_entry(&mut self.recovered, entry),
            Record::HardState(new) => {
                let is_successor = is_successor(self.recovered.hard_state, new);
                self.recovered.hard_state = new;
                is_successor
                    .then_some(())
                    .ok_or("the term decreased, or the vote changed within a term")
            }
            Record::TruncateFrom(first) => self.apply_truncation(first),
            Record::Snapshot(last, drops_log) => self.apply_snapshot(last, drops_log),
            Record::SyncMark(durable, _) if durable > offset as u64 => {
                Err("a sync mark refers to an offset after itself")
            }
            Record::NextSegment(_) => unreachable!("apply_records stops at the end of a segment"),
            Record::SyncMark(_, chain) => (chain == self.chain).then_some(()).ok_or(
                "the checksum chain does not match, so a record before this sync mark is stale",
            ),
        }
    }

    /// Returns true if the last record is a durability mark, so that everything before it is
    /// durable.
    pub(super) fn ends_with_durability_mark(&self) -> bool {
        let last = self.files.last().map(|&(sequence, _)| sequence);
        self.durability_mark
            .is_some_and(|mark| (Some(mark.sequence), mark.end) == (last, self.end))
    }

    /// Returns the state to recover from if the latest snapshot is unreadable: `Some(Some(_))` for
    /// the previous snapshot, or `Some(None)` for the empty state. Returns `None` if the log lacks
    /// entries after that state, because falling back would lose acknowledged data.
    pub(super) fn fallback(&self) -> Option<Option<LogId>> {
        let base = self.recovered.base.index;
        let drops_log = self.older.is_none() && self.floor > 0;
        (!drops_log && base <= self.floor).then_some(self.older)
    }

    /// Removes the entries from index `first` on. If earlier segments were purged, `first` may
    /// precede the first remaining entry. The records that follow then replace the purged entries.
    fn apply_truncation(&mut self, first: Index) -> Result<(), &'static str> {
        let log = &mut self.recovered;
        let is_prefix_purged = log.base.index > 0 && log.base.term == 0;
        if is_prefix_purged && (1..=log.base.index).contains(&first) {
            log.base.index = first - 1;
            log.entries.clear();
            return Ok(());
        }
        let kept = first.checked_sub(log.base.index + 1);
        let kept = kept.and_then(|kept| usize::try_from(kept).ok());
        let kept = kept.filter(|&kept| kept < log.entries.len());
        let kept = kept.ok_or("a truncation index is outside the log")?;
        log.entries.truncate(kept);
        Ok(())
    }

    /// Applies a snapshot record. Unless the snapshot replaces the log (`drops_log`), the log must
    /// contain its last entry.
    fn apply_snapshot(&mut self, last: LogId, drops_log: bool) -> Result<(), &'static str> {
        let log = &mut self.recovered;
        if drops_log {
            if self.snapshot.is_some_and(|older| last <= older) {
                return Err("a snapshot is not newer than the previous snapshot");
            }
            log.base = last;
            log.entries.clear();
            (self.older, self.floor) = (None, last.index);
        } else if !log.holds(last) {
            return Err("a snapshot's last entry is not in the log");
        } else if self.snapshot != Some(last) {
            self.floor = self.snapshot.map_or(0, |older| older.index);
            self.older = self.snapshot;
        }
        self.snapshot = Some(last);
        Ok(())
    }

    /// Checks that the snapshot covers all purged entries and does not extend past the end of the
    /// log. Then determines the full ID of the log's base entry, whose term no segment header
    /// stores.
    fn check_snapshot(&mut self) -> Result<(), &'static str> {
        let log = &mut self.recovered;
        let snapshot = self.snapshot.unwrap_or_default();
        if log.base.index > snapshot.index {
            return Err("the preceding segment is missing, and no snapshot covers its entries");
        }
        if log.last().index < snapshot.index {
            return Err("the log ends before the snapshot's last entry");
        }
        let older = self.older.unwrap_or_default();
        if log.base.index == snapshot.index {
            log.base = snapshot;
        } else if log.base.index == older.index {
            log.base = older;
        } else if log.base.term == 0 && log.base.index > 0 {
            // The base entry's term is unknown, so the first entry becomes the base.
            log.base = log.entries.remove(0).id;
        }
        Ok(())
    }
}

fn apply_entry(recovered: &mut Recovered, entry: Entry) -> Result<(), &'static str> {
    if entry.id.index != recovered.last().index + 1 {
        return Err("an entry's index is not consecutive");
    }
    let term_before = recovered.last().term;
    if !(term_before..=recovered.hard_state.term).contains(&entry.id.term) {
        return Err("an entry's term is below the previous entry's term or above the current term");
    }
    recovered.entries.push(entry);
    Ok(())
}

/// Returns true if `new` may follow `old`: the term never decreases, and a vote never changes
/// within a term.
fn is_successor(old: HardState, new: HardState) -> bool {
    new.term > old.term || (new.term == old.term && (old.vote.is_none() || old.vote == new.vote))
}
