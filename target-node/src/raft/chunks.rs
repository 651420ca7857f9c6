//! Chunked snapshot transfer, shared by Raft and primary-backup replication.
//!
//! One chunk is in flight at a time. The receiver responds to each chunk with the number of bytes
//! that it has, and the sender continues from that offset.

use std::mem;

use super::entry::{LogId, Opaque, Term};
use super::snapshot::Snapshot;

/// The sender's state for a snapshot transfer to one node.
#[derive(Debug)]
pub(crate) struct SnapshotSender {
    /// The snapshot being sent. It is kept even if a newer one is taken, because a slow receiver
    /// might otherwise never receive a complete snapshot.
    pub(crate) snapshot: Snapshot,
    /// The byte offset of the next chunk.
    offset: usize,
    /// The byte count in the receiver's latest response. It is less than `offset` if the receiver
    /// has started over or the response was delayed.
    acknowledged: usize,
}

impl SnapshotSender {
    pub(crate) fn new(snapshot: Snapshot) -> Self {
        Self {
            snapshot,
            offset: 0,
            acknowledged: 0,
        }
    }

    /// Returns the size of the snapshot in bytes.
    pub(crate) fn total(&self) -> u64 {
        self.snapshot.state.as_bytes().len() as u64
    }

    /// Returns the next chunk, of at most `bytes_max` bytes, and its offset.
    pub(crate) fn chunk(&self, bytes_max: usize) -> (Opaque, u64) {
        let rest = &self.snapshot.state.as_bytes()[self.offset..];
        let chunk = &rest[..rest.len().min(bytes_max)];
        (Opaque::from(chunk), self.offset as u64)
    }

    /// Records that the receiver has `received` bytes of the snapshot that ends at `last`. Returns
    /// true if this advances the transfer.
    ///
    /// The caller must send the next chunk only if this returns true. Otherwise every retransmitted
    /// or duplicated message would add one more chunk in flight for the rest of the transfer (the
    /// Sorcerer's Apprentice syndrome of TFTP, RFC 1123 section 4.2.3.1).
    pub(crate) fn acknowledge(&mut self, last: LogId, received: u64) -> bool {
        if self.snapshot.last != last || received > self.total() {
            return false;
        }
        self.acknowledged =
            usize::try_from(received).expect("`received` is at most the snapshot size");
        let has_advanced = self.acknowledged > self.offset;
        self.offset = self.offset.max(self.acknowledged);
        has_advanced
    }

    /// Resumes a stalled transfer from the offset in the receiver's latest response.
    pub(crate) fn rewind(&mut self) {
        self.offset = self.acknowledged;
    }
}

/// The receiver's buffer for a partially received snapshot.
#[derive(Debug, Default)]
pub(crate) struct PartialSnapshot {
    /// The sender's term and the snapshot's last entry, which together identify the transfer.
    id: (Term, LogId),
    bytes: Vec<u8>,
}

impl PartialSnapshot {
    /// Returns the number of bytes received of the snapshot identified by `term` and `last`. First
    /// discards any buffered bytes of a different snapshot.
    pub(crate) fn resume(&mut self, term: Term, last: LogId) -> u64 {
        if self.id != (term, last) {
            *self = Self {
                id: (term, last),
                bytes: Vec::new(),
            };
        }
        self.bytes.len() as u64
    }

    /// Appends `chunk` and returns the total number of bytes received.
    pub(crate) fn push(&mut self, chunk: &Opaque) -> u64 {
        self.bytes.extend_from_slice(chunk.as_bytes());
        self.bytes.len() as u64
    }

    /// Returns the received bytes and resets the buffer.
    pub(crate) fn take(&mut self) -> Opaque {
        Opaque::from(mem::take(self).bytes)
    }
}
