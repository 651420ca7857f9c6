//! Log entries, their identifiers, and the persistent term and vote.

use std::fmt;
use std::sync::Arc;

use super::members::Members;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// A node's ID within its cluster, starting at 1.
pub type NodeId = u64;

/// A Raft term. Each term has at most one leader.
pub type Term = u64;

/// A log index, starting at 1. Index 0 is the position before the first entry.
pub type Index = u64;

/// The term and index of a log entry. Two entries with the same ID are identical (Log Matching,
/// Raft paper section 5.3).
///
/// IDs are ordered by term and then by index, which is the "up to date" comparison of elections
/// (section 5.4.1). The derived `Ord` depends on the order of the fields.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct LogId {
    /// The term of the leader that created the entry.
    pub term: Term,
    /// The entry's log index.
    pub index: Index,
}

impl LogId {
    /// The position before the first entry, at which all logs match.
    pub const ZERO: Self = Self { term: 0, index: 0 };

    /// Returns the ID of the entry created at `index` in `term`.
    #[must_use]
    pub const fn new(term: Term, index: Index) -> Self {
        Self { term, index }
    }
}

impl fmt::Display for LogId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.index, self.term)
    }
}

/// A byte string that the core does not interpret. Clones share the allocation.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Opaque(Arc<[u8]>);

impl Opaque {
    /// Returns the contents as a byte slice.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl From<Vec<u8>> for Opaque {
    fn from(bytes: Vec<u8>) -> Self {
        Self(bytes.into())
    }
}

impl From<&[u8]> for Opaque {
    fn from(bytes: &[u8]) -> Self {
        Self(bytes.into())
    }
}

impl fmt::Debug for Opaque {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", self.0.escape_ascii())
    }
}

impl Serialize for Opaque {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Opaque {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Bytes;
        impl de::Visitor<'_> for Bytes {
            type Value = Opaque;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("bytes")
            }

            fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<Opaque, E> {
                Ok(Opaque::from(bytes))
            }
        }
        deserializer.deserialize_bytes(Bytes)
    }
}

/// The contents of a log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Payload {
    /// An empty entry. A new leader appends one, so that committing it commits all earlier entries.
    Noop,
    /// A command for the state machine.
    Command(Opaque),
    /// A new cluster configuration.
    Members(Members),
}

impl Payload {
    /// Returns the size of the payload in bytes.
    #[must_use]
    pub fn len(&self) -> usize {
        match self {
            Self::Noop => 0,
            Self::Command(command) => command.as_bytes().len(),
            Self::Members(members) => 8 * (members.all().len() + 3),
        }
    }

    /// Returns true if the payload has a size of zero.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// An entry in the replicated log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The entry's term and index.
    pub id: LogId,
    /// The entry's contents.
    pub payload: Payload,
}

impl Entry {
    /// Returns true if `entries` can directly follow `prev` in the log of the leader of `term`:
    /// indexes are consecutive, and terms neither decrease nor exceed `term`.
    pub(crate) fn are_behind(entries: &[Self], mut prev: LogId, term: Term) -> bool {
        entries.iter().all(|entry| {
            let follows = Some(entry.id.index) == prev.index.checked_add(1)
                && (prev.term..=term).contains(&entry.id.term);
            prev = entry.id;
            follows
        })
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.payload {
            Payload::Noop => write!(f, "{}", self.id),
            Payload::Command(command) => write!(f, "{}:{command:?}", self.id),
            Payload::Members(members) => write!(f, "{}:members={members}", self.id),
        }
    }
}

/// The term and vote, which a node must persist in addition to its log. They are stored as one
/// value so that a vote is never recovered with the wrong term.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HardState {
    /// The highest term that this node has seen.
    pub term: Term,
    /// The candidate that this node voted for in `term`, if any.
    pub vote: Option<NodeId>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_ids_compare_by_term_then_index() {
        assert!(LogId::new(3, 5) > LogId::new(2, 9));
        assert!(LogId::new(3, 6) > LogId::new(3, 5));
    }

    #[test]
    fn opaque_bytes_round_trip_through_wire_format() {
        let entry = Entry {
            id: LogId::new(2, 7),
            payload: Payload::Command(Opaque::from(&b"\0\xffx"[..])),
        };
        let bytes = postcard::to_stdvec(&entry).unwrap();
        assert_eq!(postcard::from_bytes::<Entry>(&bytes).unwrap(), entry);
    }
}
