//! The data that a gate holds for one direction of a TCP connection. A gate queues messages in the
//! switch until they are released, and a *message* is the data of one write, which ends with a
//! segment that has the PSH flag. A *position* is a TCP sequence number.
//!
//! A sender that got no acknowledgments would slow down, merge its messages, and finally close the
//! connection. The gate therefore acknowledges what it holds, as a proxy does. It then owes that
//! data to the receiver, and keeps it until the receiver has acknowledged it too.
//!
//! ```text
//!   sender ──data──▶ [ waiting │ released ] ──data──▶ receiver
//!          ◀──ack───                        ◀──ack───
//! ```

use std::collections::VecDeque;

use super::packet::{ACK, FIN, RST, TcpHeader};
use crate::network::tap::PSH;

/// The most bytes that one stream holds and acknowledges. The receiver's own acknowledgments lag
/// behind the gate's by this amount, and Linux ignores a segment whose acknowledgment is more than
/// a window (initially 64 KB) behind. Data beyond the limit stays with the sender.
const BYTES_MAX: u32 = 48_000;
/// The distance from the stream's position at which a sequence number is outside of any window.
const OUT_OF_WINDOW: u32 = 1 << 30;

/// Returns true if the sequence number `first` comes before `second`. They wrap around.
fn precedes(first: u32, second: u32) -> bool {
    first.wrapping_sub(second).cast_signed() < 0
}

#[derive(Debug)]
struct HeldSegment {
    sequence: u32,
    /// The sequence number that follows it.
    end: u32,
    flags: u8,
    payload: Vec<u8>,
    /// Its arrival number among all packets that the gates have held.
    order: u64,
}

impl HeldSegment {
    fn ends_message(&self) -> bool {
        self.flags & PSH != 0 && !self.payload.is_empty()
    }
}

/// The contiguous data that the receiver has not acknowledged.
#[derive(Debug)]
pub(super) struct HeldStream {
    /// The sender's latest header.
    sender: TcpHeader,
    /// The receiver's latest header, once that has shown that no earlier data is missing.
    receiver: Option<TcpHeader>,
    /// The segments that have been sent to the receiver, and are kept for retransmission.
    released: VecDeque<HeldSegment>,
    /// The segments that have not been released yet. They follow those in `released`.
    waiting: VecDeque<HeldSegment>,
    /// The sequence number that follows all data.
    end: u32,
    /// Whether the sender has reset the connection. The receiver learns that after the data.
    is_reset: bool,
}

impl HeldStream {
    /// Creates an empty stream that begins at the segment with this header.
    pub(super) fn new(sender: TcpHeader) -> Self {
        Self {
            sender,
            receiver: None,
            released: VecDeque::new(),
            waiting: VecDeque::new(),
            end: sender.sequence,
            is_reset: false,
        }
    }

    /// Returns the sequence number of the first byte that the stream keeps.
    fn start(&self) -> u32 {
        let first = self.released.front().or(self.waiting.front());
        first.map_or(self.end, |segment| segment.sequence)
    }

    /// Returns true until the receiver is known to have all data that precedes the stream.
    pub(super) fn may_have_gap(&self) -> bool {
        self.receiver.is_none()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.released.is_empty() && self.waiting.is_empty()
    }

    /// Takes a segment from the sender, and keeps it if it continues the stream. Returns true if
    /// that completes a message.
    pub(super) fn push(&mut self, header: TcpHeader, payload: &[u8], order: u64) -> bool {
        if header.has(RST) {
            self.is_reset = true;
            return false;
        }

        self.sender = header;
        let length = u32::try_from(payload.len()).expect("a packet is short");
        let length = length + u32::from(header.has(FIN));
        if length == 0 {
            return false;
        }

        // The sender is retransmitting data from before the stream's start, so start again there.
        // The gate has acknowledged nothing yet, so the sender will also repeat the dropped data.
        if self.may_have_gap() && precedes(header.sequence, self.start()) {
            *self = Self::new(header);
        }

        let segment = HeldSegment {
            sequence: header.sequence,
            end: header.sequence.wrapping_add(length),
            flags: header.flags & (PSH | FIN),
            payload: payload.to_vec(),
            order,
        };
        let continues = !precedes(self.end, segment.sequence) && precedes(self.end, segment.end);
        if !continues || self.end.wrapping_sub(self.start()) >= BYTES_MAX {
            return false;
        }

        let ends_message = segment.ends_message();
        self.end = segment.end;
        self.waiting.push_back(segment);
        ends_message
    }

    /// Takes a header from the receiver, and drops the data that it acknowledges. Returns true if
    /// it is the first to show that the receiver has all data before the stream. From then on, the
    /// gate may acknowledge the stream to the sender.
    pub(super) fn note_receiver(&mut self, header: TcpHeader) -> bool {
        if precedes(header.acknowledged, self.start()) {
            return false;
        }
        let is_missing = |segment: &HeldSegment| precedes(header.acknowledged, segment.end);
        self.released.retain(is_missing);
        self.waiting.retain(is_missing);
        self.receiver.replace(header).is_none()
    }

    /// Returns a packet for the sender that acknowledges all held data. Returns `None` while the
    /// receiver may lack earlier data, because the packet would acknowledge that too.
    pub(super) fn acknowledgment(&self) -> Option<Vec<u8>> {
        let header = TcpHeader {
            sequence: self.sender.acknowledged,
            acknowledged: self.end,
            flags: ACK,
            ..self.receiver?
        };
        Some(header.packet(&[]))
    }

    /// Returns true if `header`, of a segment without data, is a keep-alive probe: its sequence
    /// number is one that the gate has already acknowledged. The gate must answer the probe,
    /// because the receiver has not reached that number and would ignore it.
    pub(super) fn is_keep_alive(&self, header: TcpHeader) -> bool {
        !self.may_have_gap() && precedes(header.sequence, self.end)
    }

    /// Returns the receiver's `header` with the gate's acknowledgment number in place of its own.
    /// Returns `None` if that is unnecessary, because its own is at most a window behind, so that
    /// the sender accepts it. The window's scale factor is unknown, so 1 is assumed.
    pub(super) fn updated(&self, header: TcpHeader) -> Option<TcpHeader> {
        let position = header.acknowledged.wrapping_add(header.window.into());
        (!self.may_have_gap() && precedes(position, self.end)).then_some(TcpHeader {
            acknowledged: self.end,
            ..header
        })
    }

    /// Returns a packet that the receiver discards, and answers with its position and its window.
    pub(super) fn probe(&self) -> Vec<u8> {
        self.for_receiver(self.start().wrapping_sub(OUT_OF_WINDOW), ACK, &[0])
    }

    /// Returns a packet that tells the receiver what the sender has acknowledged.
    pub(super) fn bare_header(&self) -> Vec<u8> {
        self.for_receiver(self.released_end(), ACK, &[])
    }

    /// Returns the sequence number that follows the released data.
    fn released_end(&self) -> u32 {
        self.waiting
            .front()
            .map_or(self.end, |segment| segment.sequence)
    }

    /// Forges a packet from the sender to the receiver.
    fn for_receiver(&self, sequence: u32, flags: u8, payload: &[u8]) -> Vec<u8> {
        let header = TcpHeader {
            sequence,
            flags,
            ..self.sender
        };
        header.packet(payload)
    }

    fn packet_of(&self, segment: &HeldSegment) -> Vec<u8> {
        self.for_receiver(segment.sequence, segment.flags | ACK, &segment.payload)
    }

    /// Returns the arrival number of the oldest segment that has not been released.
    pub(super) fn oldest(&self) -> Option<u64> {
        self.waiting.front().map(|segment| segment.order)
    }

    pub(super) fn waiting_messages(&self) -> usize {
        self.waiting
            .iter()
            .filter(|segment| segment.ends_message())
            .count()
    }

    /// Releases the oldest message, and a close that follows it. Returns their packets.
    pub(super) fn release_message(&mut self) -> Vec<Vec<u8>> {
        let mut packets = Vec::new();
        let mut is_complete = false;
        while let Some(segment) = self
            .waiting
            .pop_front_if(|segment| !is_complete || segment.payload.is_empty())
        {
            is_complete |= segment.ends_message();
            packets.push(self.packet_of(&segment));
            self.released.push_back(segment);
        }
        packets
    }

    /// Returns the packets that have been released, but may have been lost on their way.
    pub(super) fn unacknowledged(&self) -> impl Iterator<Item = Vec<u8>> {
        self.released.iter().map(|segment| self.packet_of(segment))
    }

    /// Returns the sender's reset, if the stream has held one back.
    pub(super) fn late_reset(&self) -> Option<Vec<u8>> {
        self.is_reset.then(|| self.for_receiver(self.end, RST, &[]))
    }

    /// Returns two resets for the receiver. It accepts only a reset with exactly the next sequence
    /// number that it expects, which depends on whether the released data has arrived.
    pub(super) fn receiver_resets(&self) -> [Vec<u8>; 2] {
        [self.start(), self.released_end()].map(|position| self.for_receiver(position, RST, &[]))
    }

    pub(super) fn sender_reset(&self) -> Vec<u8> {
        let header = TcpHeader {
            ends: self.sender.ends.reversed(),
            sequence: self.sender.acknowledged,
            acknowledged: 0,
            flags: RST,
            window: 0,
        };
        header.packet(&[])
    }
}
