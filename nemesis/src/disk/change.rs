//! The changes to a simulated file that are not yet durable.

use std::ops::Range;

use super::content::Content;

/// A time on a volume's clock, in nanoseconds. No two operations have the same moment.
pub(super) type Moment = u64;

/// A change, and the moment at which it was made.
#[derive(Debug, Clone)]
pub(super) struct Pending {
    pub(super) moment: Moment,
    pub(super) change: FileChange,
}

/// A change to the contents or the length of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum FileChange {
    Write {
        at: u64,
        bytes: Vec<u8>,
    },
    Resize(u64),
    Zero(Range<u64>),
    /// A marker that changes no data: the earlier writes were sent to the device, for example by
    /// `O_DIRECT`. They become durable when the device next flushes its cache.
    Submit,
}

impl FileChange {
    pub(super) fn apply(&self, content: &mut Content) {
        match self {
            Self::Write { at, bytes } => content.write(*at, bytes),
            Self::Resize(len) => content.resize(*len),
            Self::Zero(range) => content.zero(range.clone()),
            Self::Submit => {}
        }
    }

    /// Returns the number of bytes that this change writes.
    pub(super) fn bytes(&self) -> u64 {
        match self {
            Self::Write { bytes, .. } => bytes.len() as u64,
            _ => 0,
        }
    }

    /// Returns true if the change goes through the file system's journal, which orders it with
    /// directory changes. If it survives a power loss, so do all earlier changes to the file.
    pub(super) fn is_journalled(&self) -> bool {
        !matches!(self, Self::Write { .. })
    }

    /// Returns the bytes whose pages the change dirties in a file of length `len`. That includes
    /// the page with the end of the file if the length changes, because its tail is zeroed.
    pub(super) fn dirtied(&self, len: u64) -> Range<u64> {
        let last_byte = |len: u64| len.saturating_sub(1)..len;
        match self {
            Self::Write { at, bytes } => *at..at + bytes.len() as u64,
            Self::Resize(new_len) => last_byte(len.min(*new_len)),
            Self::Zero(range) => range.clone(),
            Self::Submit => 0..0,
        }
    }
}
