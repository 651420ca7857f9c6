//! The wire format of peer messages.
//!
//! ```text
//! 0        4        8             12         16      20          28        36        44
//! │ u32 len│ u32 crc│ crc of `len` │ version 5 │ group │ cluster   │ from    │ to      │ body
//! ```
//!
//! `len` is the number of bytes after `crc`, and `crc` covers those bytes. The length has its own
//! checksum, which is verified before waiting for the rest of the frame. Otherwise one flipped bit
//! could make the receiver buffer minutes of heartbeats as a single frame.
//!
//! Integers are little-endian. `cluster` is a hash of the cluster name; the first message on a
//! connection carries the full name. A node runs only one Raft group, and `group` lets it detect
//! and reject a peer that runs several.

use thiserror::Error;

use super::PeerMessage;
use crate::raft::NodeId;

const PREFIX: usize = 8;
/// The size of the length's checksum, in bytes.
const CHECK: usize = 4;
const HEAD: usize = 32;
const VERSION: u32 = 5;
const GROUP: u32 = 0;

/// The maximum frame length in bytes, far above the size of an append message.
const LENGTH_MAX: usize = 64 * 1024 * 1024;

/// The cluster hash, sender and recipient of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Route {
    pub(super) cluster: u64,
    pub(super) from: NodeId,
    pub(super) to: NodeId,
}

/// An invalid frame. The connection must be closed, because the start of the next frame is unknown.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub(super) enum FrameError {
    #[error("invalid frame length: {0} bytes")]
    Length(usize),
    #[error("frame length checksum mismatch")]
    LengthChecksum,
    #[error("frame checksum mismatch")]
    Checksum,
    #[error("unsupported frame version {0}, expected {VERSION}")]
    Version(u32),
    #[error("unknown Raft group {0}, expected {GROUP}")]
    Group(u32),
    #[error("cannot decode the message: {0}")]
    Decode(#[from] postcard::Error),
}

/// Returns a 64-bit hash of the cluster name.
pub(super) fn cluster_hash(name: &str) -> u64 {
    let low = crc32fast::hash(name.as_bytes());
    let high = crc32fast::hash(&[name.as_bytes(), &[0]].concat());
    u64::from(high) << 32 | u64::from(low)
}

/// Appends the frame for `message` to `bytes`.
pub(super) fn encode(route: Route, message: &PeerMessage, bytes: &mut Vec<u8>) {
    let start = bytes.len();
    bytes.extend_from_slice(&[0; PREFIX + CHECK]);
    bytes.extend_from_slice(&VERSION.to_le_bytes());
    bytes.extend_from_slice(&GROUP.to_le_bytes());
    for number in [route.cluster, route.from, route.to] {
        bytes.extend_from_slice(&number.to_le_bytes());
    }
    let body = postcard::to_stdvec(message).expect("peer messages are serializable");
    bytes.extend_from_slice(&body);
    let length = u32::try_from(bytes.len() - start - PREFIX).expect("messages are below 4 GiB");
    seal(length, &mut bytes[start..]);
}

/// Fills in the length and both checksums of `frame`.
fn seal(length: u32, frame: &mut [u8]) {
    let length = length.to_le_bytes();
    frame[..4].copy_from_slice(&length);
    frame[PREFIX..PREFIX + CHECK].copy_from_slice(&crc32fast::hash(&length).to_le_bytes());
    let checksum = crc32fast::hash(&frame[PREFIX..]);
    frame[4..PREFIX].copy_from_slice(&checksum.to_le_bytes());
}

/// Decodes the first frame in `bytes`. Returns its route, message and size, or `None` if the frame
/// is incomplete.
pub(super) fn decode(bytes: &[u8]) -> Result<Option<(Route, PeerMessage, usize)>, FrameError> {
    let Some((prefix, rest)) = bytes.split_first_chunk::<PREFIX>() else {
        return Ok(None);
    };
    let Some(check) = rest.get(..CHECK) else {
        return Ok(None);
    };
    if crc32fast::hash(&prefix[..4]) != read_u32(check) {
        return Err(FrameError::LengthChecksum);
    }
    let length = read_u32(&prefix[..4]) as usize;
    if !(CHECK + HEAD..=LENGTH_MAX).contains(&length) {
        return Err(FrameError::Length(length));
    }
    let Some(content) = rest.get(..length) else {
        return Ok(None);
    };
    if crc32fast::hash(content) != read_u32(&prefix[4..]) {
        return Err(FrameError::Checksum);
    }
    let (head, body) = content[CHECK..].split_at(HEAD);
    let version = read_u32(&head[..4]);
    if version != VERSION {
        return Err(FrameError::Version(version));
    }
    let group = read_u32(&head[4..8]);
    if group != GROUP {
        return Err(FrameError::Group(group));
    }
    let number = |at: usize| {
        u64::from_le_bytes(
            head[at..at + 8]
                .try_into()
                .expect("the header has three u64 fields"),
        )
    };
    let route = Route {
        cluster: number(8),
        from: number(16),
        to: number(24),
    };
    Ok(Some((route, postcard::from_bytes(body)?, PREFIX + length)))
}

fn read_u32(bytes: &[u8]) -> u32 {
    u32::from_le_bytes(bytes.try_into().expect("four bytes"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::raft::{Body, Entry, LogId, Members, Message, Opaque, Payload};

    const ROUTE: Route = Route {
        cluster: 5,
        from: 1,
        to: 2,
    };

    /// Returns a hello frame, followed by a proposal.
    fn frames() -> Vec<u8> {
        let mut bytes = Vec::new();
        for message in &messages()[..2] {
            encode(ROUTE, message, &mut bytes);
        }
        bytes
    }

    /// Returns sample messages of several types.
    fn messages() -> Vec<PeerMessage> {
        let entry = Entry {
            id: LogId::new(2, 7),
            payload: Payload::Command(Opaque::from(&b"{}"[..])),
        };
        let raft = |body| {
            PeerMessage::Raft(Message {
                from: 1,
                to: 2,
                term: 2,
                body,
            })
        };
        vec![
            PeerMessage::Hello {
                cluster: "demo".to_owned(),
                client: "c:1".to_owned(),
                founders: [1, 2].into(),
            },
            PeerMessage::Propose {
                ticket: 3,
                command: Opaque::from(&b"{}"[..]),
            },
            PeerMessage::Proposed {
                ticket: 3,
                result: Opaque::from(&b"{}"[..]),
            },
            raft(Body::Append {
                prev: LogId::new(1, 6),
                entries: vec![entry],
                commit: 6,
            }),
            raft(Body::Vote {
                last: LogId::new(1, 6),
                is_transfer: false,
                committed: LogId::ZERO,
            }),
            raft(Body::Snapshot {
                last: LogId::new(1, 6),
                members: Members::of([1, 2].into()),
                total: 2,
                offset: 0,
                chunk: Opaque::from(&b"{}"[..]),
            }),
        ]
    }

    #[test]
    fn consecutive_frames_round_trip() {
        let bytes = frames();
        let (route, message, used) = decode(&bytes).unwrap().unwrap();
        assert_eq!((route, &message), (ROUTE, &messages()[0]));
        let (_, message, rest) = decode(&bytes[used..]).unwrap().unwrap();
        assert!(matches!(message, PeerMessage::Propose { ticket: 3, .. }));
        assert_eq!(used + rest, bytes.len());
    }

    #[test]
    fn rejects_frames_for_another_group() {
        let mut bytes = Vec::new();
        encode(ROUTE, &messages()[1], &mut bytes);
        bytes[PREFIX + CHECK + 4] = 7;
        let length = u32::try_from(bytes.len() - PREFIX).unwrap();
        seal(length, &mut bytes);
        assert_eq!(decode(&bytes), Err(FrameError::Group(7)));
    }

    #[test]
    fn incomplete_or_corrupted_frame_never_decodes() {
        let (_, _, used) = decode(&frames()).unwrap().unwrap();
        for offset in 0..used {
            let mut bytes = frames();
            assert_eq!(decode(&bytes[..offset]), Ok(None));
            bytes[offset] ^= 0x10;
            assert!(!matches!(decode(&bytes), Ok(Some(_))), "byte {offset}");
        }
    }

    #[test]
    fn corrupted_length_is_rejected_immediately() {
        for bit in 0..32 {
            let mut bytes = frames();
            bytes[bit / 8] ^= 1 << (bit % 8);
            let result = decode(&bytes[..PREFIX + CHECK]);
            assert_eq!(result, Err(FrameError::LengthChecksum), "bit {bit}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_do_not_panic(bytes in proptest::collection::vec(any::<u8>(), 0..99)) {
            let _ = decode(&bytes);
        }

        /// A frame with valid checksums and arbitrary contents, such as one from another version,
        /// is either decoded or rejected.
        #[test]
        fn arbitrary_frame_contents_do_not_panic(
            template in 0..messages().len(),
            edits in proptest::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..6),
            extra in proptest::collection::vec(any::<u8>(), 0..20),
        ) {
            let mut bytes = Vec::new();
            encode(ROUTE, &messages()[template], &mut bytes);
            bytes.extend_from_slice(&extra);
            for (offset, byte) in edits {
                let offset = PREFIX + offset.index(bytes.len() - PREFIX);
                bytes[offset] = byte;
            }
            let length = u32::try_from(bytes.len() - PREFIX).unwrap();
            seal(length, &mut bytes);
            if let Ok(Some((_, message, used))) = decode(&bytes) {
                prop_assert_eq!(used, bytes.len());
                let _ = (message.label(), message.promise(), message.sender());
            }
        }
    }
}
