//! The binary encoding of log records.
//!
//! ```text
//! 0        4        8    9        12                    12+len
//! │ u32 len│ u32 crc│kind│ 0 0 0  │ payload             │ zeros to a multiple of 8
//! ```
//!
//! The checksum covers the segment's salt and the record's offset, kind, length and payload. A
//! record is therefore valid only at the position where it was written. A misplaced record, or one
//! from another node's file, fails its checksum.
//!
//! A stale record, written earlier at the same position, would still pass. The [`Chain`] detects
//! it: the chain is a running checksum of all preceding records' checksums, across segments, and
//! every sync mark stores it. All integers are little-endian.

use crate::raft::{Entry, HardState, Index, LogId, Members, Opaque, Payload};

/// The length of a record header in bytes.
const HEADER_BYTES: usize = 12;

/// The alignment of records in bytes. It keeps a length field from spanning two sectors.
pub(super) const ALIGNMENT: usize = 8;

/// A record in the write-ahead log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Record {
    /// Appends an entry to the Raft log.
    Entry(Entry),
    /// Sets the current term and vote.
    HardState(HardState),
    /// Removes the entry at this index and all later entries.
    TruncateFrom(Index),
    /// Asserts that the segment was durable up to this offset when the mark was written, so an
    /// invalid record before the offset is corruption and not a torn write. The chain covers all
    /// records before the mark. See also [`Record::durability_mark`].
    SyncMark(u64, Chain),
    /// Asserts that the snapshot file that ends at this entry is durable. If the flag is true, the
    /// snapshot replaces the entire log. Otherwise it covers a prefix, which may be purged.
    Snapshot(LogId, bool),
    /// Ends a segment, and asserts that the segment with this sequence number and its directory
    /// entry are durable. The chain does not include this record.
    NextSegment(u64),
}

/// The result of decoding the bytes at an offset.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Decoded {
    /// A valid record, and the offset of the next record.
    Record(Record, usize),
    /// Zeros, as in the unused remainder of a segment.
    Empty,
    /// Nonzero bytes that are not a valid record, and the reason.
    Corrupt(&'static str),
}

/// A running checksum of the checksums of all records, starting from the first segment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Chain(pub(super) u32);

impl Chain {
    /// Returns this chain extended by the valid record at `offset` in `bytes`.
    pub(super) fn extended(self, bytes: &[u8], offset: usize) -> Self {
        let mut hasher = crc32fast::Hasher::new_with_initial(self.0);
        hasher.update(&bytes[offset + 4..offset + 8]);
        Self(hasher.finalize())
    }
}

impl Record {
    /// Creates a durability mark, to be written at offset `end` right after a successful sync.
    ///
    /// A durability mark is a sync mark with a stronger guarantee: all earlier data in all
    /// segments, and their directory entries, are durable even if a later sync fails. It stores
    /// `end - 1`. An ordinary sync mark stores its own offset. It either begins a segment, whose
    /// directory entry becomes durable only later, or was left by a startup that trusted a
    /// successful sync to cover data that an earlier sync had failed to write.
    pub(super) fn durability_mark(end: u64, chain: Chain) -> Self {
        Self::SyncMark(end - 1, chain)
    }

    /// Returns true if this record, located at `offset`, is a [`Self::durability_mark`].
    pub(super) fn is_durability_mark(&self, offset: usize) -> bool {
        matches!(self, Self::SyncMark(durable, _) if durable + 1 == offset as u64)
    }

    fn kind(&self) -> u8 {
        match self {
            Self::Entry(_) => 1,
            Self::HardState(_) => 2,
            Self::TruncateFrom(_) => 3,
            Self::SyncMark(..) => 4,
            Self::Snapshot(..) => 5,
            Self::NextSegment(_) => 6,
        }
    }

    /// Appends the encoded record to `bytes`, a buffer that will be written at file offset `base`.
    pub(super) fn encode(&self, salt: u64, base: u64, bytes: &mut Vec<u8>) {
        let start = bytes.len();
        bytes.extend_from_slice(&[0; HEADER_BYTES]);
        self.encode_payload(bytes);
        let length = u32::try_from(bytes.len() - start - HEADER_BYTES)
            .expect("the request size limit is far below 4 GiB");
        let offset = base + start as u64;
        let checksum = checksum(salt, offset, self.kind(), &bytes[start + HEADER_BYTES..]);
        bytes[start..start + 4].copy_from_slice(&length.to_le_bytes());
        bytes[start + 4..start + 8].copy_from_slice(&checksum.to_le_bytes());
        bytes[start + 8] = self.kind();
        let padded = (bytes.len() - start).next_multiple_of(ALIGNMENT);
        bytes.resize(start + padded, 0);
    }

    fn encode_payload(&self, bytes: &mut Vec<u8>) {
        match self {
            Self::Entry(entry) => {
                bytes.extend_from_slice(&entry.id.term.to_le_bytes());
                bytes.extend_from_slice(&entry.id.index.to_le_bytes());
                match &entry.payload {
                    Payload::Noop => bytes.push(0),
                    Payload::Command(command) => {
                        bytes.push(1);
                        bytes.extend_from_slice(command.as_bytes());
                    }
                    Payload::Members(members) => {
                        bytes.push(2);
                        bytes.extend_from_slice(&members.encode());
                    }
                }
            }
            Self::HardState(HardState { term, vote }) => {
                bytes.extend_from_slice(&term.to_le_bytes());
                bytes.extend_from_slice(&vote.unwrap_or(0).to_le_bytes());
            }
            Self::Snapshot(last, drops_log) => {
                bytes.extend_from_slice(&last.term.to_le_bytes());
                bytes.extend_from_slice(&last.index.to_le_bytes());
                bytes.push(u8::from(*drops_log));
            }
            Self::TruncateFrom(number) | Self::NextSegment(number) => {
                bytes.extend_from_slice(&number.to_le_bytes());
            }
            Self::SyncMark(durable, Chain(chain)) => {
                bytes.extend_from_slice(&durable.to_le_bytes());
                bytes.extend_from_slice(&chain.to_le_bytes());
            }
        }
    }

    fn decode_payload(kind: u8, payload: &[u8]) -> Option<Self> {
        let (number, rest) = number(payload)?;
        match kind {
            1 => {
                let (index, rest) = self::number(rest)?;
                let (&tag, bytes) = rest.split_first()?;
                let payload = match tag {
                    0 if bytes.is_empty() => Payload::Noop,
                    1 => Payload::Command(Opaque::from(bytes)),
                    2 => Payload::Members(Members::decode(bytes)?),
                    _ => return None,
                };
                Some(Self::Entry(Entry {
                    id: LogId::new(number, index),
                    payload,
                }))
            }
            2 => {
                let (vote, rest) = self::number(rest)?;
                let vote = (vote != 0).then_some(vote);
                rest.is_empty()
                    .then_some(Self::HardState(HardState { term: number, vote }))
            }
            3 => rest.is_empty().then_some(Self::TruncateFrom(number)),
            4 => {
                let chain = u32::from_le_bytes(rest.try_into().ok()?);
                Some(Self::SyncMark(number, Chain(chain)))
            }
            5 => {
                let (index, rest) = self::number(rest)?;
                let last = LogId::new(number, index);
                match rest {
                    [flag @ (0 | 1)] => Some(Self::Snapshot(last, *flag == 1)),
                    _ => None,
                }
            }
            6 => rest.is_empty().then_some(Self::NextSegment(number)),
            _ => None,
        }
    }
}

/// Decodes the record at `offset`. Never panics, regardless of the input.
pub(super) fn decode(bytes: &[u8], offset: usize, salt: u64) -> Decoded {
    let rest = bytes.get(offset..).unwrap_or(&[]);
    let Some((header, body)) = rest.split_at_checked(HEADER_BYTES) else {
        return if rest.iter().all(|&byte| byte == 0) {
            Decoded::Empty
        } else {
            Decoded::Corrupt("the file ends in the middle of a record")
        };
    };
    if header.iter().all(|&byte| byte == 0) {
        return Decoded::Empty;
    }
    let word = |at: usize| {
        u32::from_le_bytes([header[at], header[at + 1], header[at + 2], header[at + 3]])
    };
    let (length, expected, kind) = (word(0) as usize, word(4), header[8]);
    if header[9..] != [0; HEADER_BYTES - 9] {
        return Decoded::Corrupt("a record's reserved bytes are not zero");
    }
    let padded = (HEADER_BYTES + length).next_multiple_of(ALIGNMENT);
    let (Some(payload), Some(padding)) =
        (body.get(..length), rest.get(HEADER_BYTES + length..padded))
    else {
        return Decoded::Corrupt("a record extends past the end of the file");
    };
    if checksum(salt, offset as u64, kind, payload) != expected {
        return Decoded::Corrupt("a record's checksum does not match");
    }
    if padding.iter().any(|&byte| byte != 0) {
        return Decoded::Corrupt("a record's padding is not zero");
    }
    match Record::decode_payload(kind, payload) {
        Some(record) => Decoded::Record(record, offset + padded),
        None => Decoded::Corrupt("a record has an unknown type or a malformed payload"),
    }
}

/// Decodes the record at `offset` without verifying its checksum. Only seeded defects use this.
pub(super) fn decode_unchecked(bytes: &[u8], offset: usize) -> Option<Decoded> {
    let (header, body) = bytes.get(offset..)?.split_at_checked(HEADER_BYTES)?;
    let length = u32::from_le_bytes(*header.first_chunk()?) as usize;
    let record = Record::decode_payload(header[8], body.get(..length)?)?;
    Some(Decoded::Record(
        record,
        offset + (HEADER_BYTES + length).next_multiple_of(ALIGNMENT),
    ))
}

fn checksum(salt: u64, offset: u64, kind: u8, payload: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&salt.to_le_bytes());
    hasher.update(&offset.to_le_bytes());
    hasher.update(&[kind]);
    hasher.update(&(payload.len() as u64).to_le_bytes());
    hasher.update(payload);
    hasher.finalize()
}

fn number(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let (number, rest) = bytes.split_first_chunk()?;
    Some((u64::from_le_bytes(*number), rest))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn records() -> Vec<Record> {
        let command = Payload::Command(Opaque::from(&b"hello, log"[..]));
        vec![
            Record::HardState(HardState {
                term: 3,
                vote: Some(2),
            }),
            Record::Entry(Entry {
                id: LogId::new(3, 1),
                payload: Payload::Noop,
            }),
            Record::Entry(Entry {
                id: LogId::new(3, 2),
                payload: command,
            }),
            Record::Entry(Entry {
                id: LogId::new(3, 3),
                payload: Payload::Members(Members::of([1, 2, 4].into())),
            }),
            Record::TruncateFrom(2),
            Record::SyncMark(48, Chain(9)),
            Record::Snapshot(LogId::new(3, 2), false),
            Record::Snapshot(LogId::new(4, 9), true),
        ]
    }

    #[test]
    fn records_round_trip() {
        let mut bytes = Vec::new();
        for record in records() {
            record.encode(7, 0, &mut bytes);
        }
        let mut offset = 0;
        for expected in records() {
            let Decoded::Record(record, next) = decode(&bytes, offset, 7) else {
                panic!("{offset}")
            };
            assert_eq!(record, expected);
            offset = next;
        }
        assert_eq!(decode(&bytes, offset, 7), Decoded::Empty);
    }

    #[test]
    fn record_is_invalid_at_another_offset_or_salt() {
        let mut bytes = Vec::new();
        Record::SyncMark(0, Chain(9)).encode(7, 0, &mut bytes);
        let moved = [&[0; 8], &bytes[..]].concat();
        assert!(matches!(decode(&moved, 8, 7), Decoded::Corrupt(_)));
        assert!(matches!(decode(&bytes, 0, 8), Decoded::Corrupt(_)));
    }

    proptest! {
        #[test]
        fn decode_never_panics(
            bytes in proptest::collection::vec(any::<u8>(), 0..200),
            offset in 0_usize..220,
        ) {
            let _ = decode(&bytes, offset, 7);
        }

        #[test]
        fn any_changed_byte_invalidates_the_record(offset in 0_usize..64, flip in 1_u8..) {
            let mut bytes = Vec::new();
            let command = Payload::Command(Opaque::from(&[9; 33][..]));
            let record = Record::Entry(Entry { id: LogId::new(1, 1), payload: command });
            record.encode(7, 0, &mut bytes);
            let offset = offset % bytes.len();
            bytes[offset] ^= flip;
            prop_assert!(!matches!(decode(&bytes, 0, 7), Decoded::Record(..)));
        }
    }
}
