//! Both ends of a snapshot that travels in chunks, for every mode of replication with one log.
//!
//! One chunk is under way at a time. The receiver answers each with how many bytes it has, and the
//! sender goes on from there.

use std::mem;

use super::entry::{LogId, Opaque, Term};
use super::snapshot::Snapshot;

/// A snapshot that is being sent to one node.
#[derive(Debug)]
pub(crate) struct SnapshotSender {
    /// The snapshot, also where a newer one was taken meanwhile: a slow receiver would never have a
    /// whole one otherwise.
    pub(crate) snapshot: Snapshot,
    /// Where the next chunk begins.
    offset: usize,
    /// How many bytes the receiver said last that it has: fewer than `offset` where it has begun
    /// anew, or where the answer is an old one.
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

    /// The bytes of the whole snapshot.
    pub(crate) fn total(&self) -> u64 {
        self.snapshot.state.as_bytes().len() as u64
    }

    /// The chunk to send, and its offset.
    pub(crate) fn chunk(&self, bytes_max: usize) -> (Opaque, u64) {
        let rest = &self.snapshot.state.as_bytes()[self.offset..];
        let chunk = &rest[..rest.len().min(bytes_max)];
        (Opaque::from(chunk), self.offset as u64)
    }

    /// The receiver has so many bytes of the snapshot that ends with `last`. Whether that is news.
    ///
    /// Only news is to be answered with the next chunk. If every answer were, each chunk that is
    /// sent again, and each message that comes twice, would add one more to those under way for the
    /// rest of the transfer (the sorcerer's apprentice of TFTP, RFC 1123 section 4.2.3.1).
    pub(crate) fn acknowledge(&mut self, last: LogId, received: u64) -> bool {
        if self.snapshot.last != last || received > self.total() {
            return false;
        }
        self.acknowledged = usize::try_from(received).expect("no more than there is");
        let is_news = self.acknowledged > self.offset;
        self.offset = self.offset.max(self.acknowledged);
        is_news
    }

    /// No news came for too long: goes on from what the receiver said last.
    pub(crate) fn rewind(&mut self) {
        self.offset = self.acknowledged;
    }
}

/// A snapshot that has come in part.
#[derive(Debug, Default)]
pub(crate) struct PartialSnapshot {
    /// Whose leader sends it, and the last entry in it.
    name: (Term, LogId),
    bytes: Vec<u8>,
}

impl PartialSnapshot {
    /// Goes on with that snapshot, or begins anew where it was another; how many bytes are there.
    pub(crate) fn resume(&mut self, term: Term, last: LogId) -> u64 {
        if self.name != (term, last) {
            *self = Self {
                name: (term, last),
                bytes: Vec::new(),
            };
        }
        self.bytes.len() as u64
    }

    /// Puts a chunk at the end; how many bytes are there then.
    pub(crate) fn push(&mut self, chunk: &Opaque) -> u64 {
        self.bytes.extend_from_slice(chunk.as_bytes());
        self.bytes.len() as u64
    }

    /// All that has come; nothing is left.
    pub(crate) fn take(&mut self) -> Opaque {
        Opaque::from(mem::take(self).bytes)
    }
}
