//! The header and file name of a log segment.
//!
//! ```text
//! 0          8       16      24             32         40      48      56    60
//! │ magic    │ owner │ seq   │ previous end │ capacity │ base  │ chain │ crc │ 0 │ records …
//! ```
//!
//! A segment is preallocated to its full capacity before it gets its final name, and its size never
//! changes. A shorter file has therefore lost data, and a sync does not have to wait for file
//! system metadata.

use std::path::{Path, PathBuf};

use super::record::Chain;
use crate::raft::Index;

/// The length of a segment header in bytes, which is also the offset of the first record.
pub(super) const HEADER_BYTES: usize = 64;

/// The default segment size in bytes. A write that does not fit gets a larger segment.
pub(super) const CAPACITY: u64 = 16 * 1024 * 1024;

const MAGIC: &[u8; 8] = b"TNWAL\0\0\x02";

/// The metadata at the start of a log segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentHeader {
    /// The ID of the node that owns the log. See [`Identity::owner`](super::Identity::owner).
    pub(super) owner: u64,
    /// The segment's sequence number, starting at 1.
    pub(super) sequence: u64,
    /// The offset at which the previous segment's records end, or 0 for the first segment.
    pub(super) previous_end: u64,
    /// The file size in bytes.
    pub(super) capacity: u64,
    /// The log's last index when this segment was created. Earlier segments are obsolete once a
    /// snapshot covers this index.
    pub(super) base: Index,
    /// The checksum chain of all records in earlier segments.
    pub(super) chain: Chain,
}

impl SegmentHeader {
    /// Returns the segment-specific value that is included in each record's checksum.
    pub(super) fn salt(&self) -> u64 {
        self.owner ^ self.sequence.rotate_left(48)
    }

    pub(super) fn encode(&self) -> [u8; HEADER_BYTES] {
        let mut bytes = [0; HEADER_BYTES];
        bytes[..8].copy_from_slice(MAGIC);
        let numbers = [
            self.owner,
            self.sequence,
            self.previous_end,
            self.capacity,
            self.base,
            u64::from(self.chain.0),
        ];
        for (number, slot) in numbers.into_iter().zip(bytes[8..].chunks_exact_mut(8)) {
            slot.copy_from_slice(&number.to_le_bytes());
        }
        let checksum = crc32fast::hash(&bytes[..56]);
        bytes[56..60].copy_from_slice(&checksum.to_le_bytes());
        bytes
    }

    /// Decodes the header at the start of `bytes`. Returns `None` if it is corrupt or truncated.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let bytes: &[u8; HEADER_BYTES] = bytes.first_chunk()?;
        let number = |offset: usize| {
            let bytes = bytes[offset..offset + 8]
                .try_into()
                .expect("the slice has 8 bytes");
            u64::from_le_bytes(bytes)
        };
        let header = Self {
            owner: number(8),
            sequence: number(16),
            previous_end: number(24),
            capacity: number(32),
            base: number(40),
            chain: Chain(u32::try_from(number(48)).ok()?),
        };
        (header.encode() == *bytes).then_some(header)
    }
}

/// Returns the path of the segment with number `sequence` in the log directory `dir`.
pub(super) fn path(dir: &Path, sequence: u64) -> PathBuf {
    dir.join(format!("{sequence:016x}.wal"))
}

/// Parses the sequence number from a file name. Returns `None` if `name` is not a segment name.
pub(super) fn sequence(name: &str) -> Option<u64> {
    let digits = name.strip_suffix(".wal")?;
    let sequence = u64::from_str_radix(digits, 16).ok()?;
    (digits == format!("{sequence:016x}")).then_some(sequence)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_round_trips_and_detects_changed_bytes() {
        let header = SegmentHeader {
            owner: 9,
            sequence: 2,
            previous_end: 4096,
            capacity: CAPACITY,
            base: 17,
            chain: Chain(5),
        };
        let bytes = header.encode();
        assert_eq!(SegmentHeader::decode(&bytes), Some(header));
        for offset in 0..HEADER_BYTES {
            let mut bad = bytes;
            bad[offset] ^= 1;
            assert_eq!(SegmentHeader::decode(&bad), None, "byte {offset}");
        }
        assert_eq!(SegmentHeader::decode(&bytes[..HEADER_BYTES - 1]), None);
    }

    #[test]
    fn only_canonical_names_have_a_sequence_number() {
        assert_eq!(sequence("000000000000001f.wal"), Some(31));
        assert_eq!(sequence("1f.wal"), None);
        assert_eq!(sequence("000000000000001F.wal"), None);
        assert_eq!(sequence("next.tmp"), None);
    }
}
