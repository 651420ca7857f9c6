//! Taps: observers that see each packet that the switch is about to forward, and may withhold it.
//!
//! A fault installs a tap to act at the exact moment at which a node sends a certain message.

use std::{fmt::Debug, time::Instant};

use crate::node::Edge;

/// The TCP flag that marks the end of one write.
pub(super) const PSH: u8 = 8;

/// A TCP segment or a UDP datagram.
#[derive(Debug, Clone, Copy)]
pub struct Segment<'a> {
    /// The sender and the receiver.
    pub(crate) edge: Edge,
    /// The source and the destination port.
    pub(crate) ports: [u16; 2],
    /// The sequence number, acknowledgment number and flags, or `None` for UDP.
    pub(crate) tcp: Option<(u32, u32, u8)>,
    /// The number of bytes after the headers.
    pub(crate) payload: usize,
    /// The whole IP packet.
    pub(crate) bytes: &'a [u8],
}

impl Segment<'_> {
    /// Returns true if the segment ends the data of one system call.
    pub(crate) fn ends_message(&self) -> bool {
        self.payload > 0 && self.tcp.is_none_or(|(_, _, flags)| flags & PSH != 0)
    }
}

/// A tap's decision about one segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TapVerdict {
    /// The segment continues.
    Forward,
    /// The segment continues, and the switch then calls [`Tap::delivers_at`].
    Track,
    /// The segment goes no further.
    Withhold,
}

/// An observer of packets. It runs on the forwarding thread, and must not block.
pub trait Tap: Send + Sync + Debug {
    /// Decides what happens to `segment`.
    fn inspect(&self, segment: &Segment<'_>) -> TapVerdict;

    /// Receives the time by which a tracked segment, and all before it on its edge, are delivered.
    fn delivers_at(&self, _time: Instant) {}

    /// Returns the packets to forward now that the tap has been removed, in order.
    fn release(&self) -> Vec<(Edge, Vec<u8>)> {
        Vec::new()
    }
}
