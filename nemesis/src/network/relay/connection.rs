//! Forwards one TCP connection in both directions, under the faults of its edges.
//!
//! ```text
//!  sender ─▶ gate ─▶ read ─▶ taps ─▶ reset? rate, delay ─▶ queue ─▶ write ─▶ receiver
//! ```
//!
//! The data of one read counts as one packet. The end of the stream and a reset take the same path.

use std::{collections::VecDeque, io, time::Instant};

use rustix::{
    event::epoll::EventFlags,
    io::Errno,
    net::{SendFlags, Shutdown, send, shutdown},
};

use super::{
    gate::Gate,
    passage::{Packet, Passage},
};
use crate::network::switch::Matrix;

/// The bytes that may wait in one direction, like a TCP window.
const QUEUED_MAX: usize = 1 << 20;
/// The size of one read under a packet fault. Connections take turns on a slow link.
const SHAPED_READ: usize = 4096;
/// The number of reads after which other connections get their turn.
const READS_MAX: usize = 16;

enum Piece {
    Data(Vec<u8>),
    End,
    Reset,
}

/// The reason why a connection is over.
pub(super) enum Closed {
    InOrder,
    Reset,
}

/// The relay's socket toward one endpoint, and what has been read from it.
#[allow(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(super) struct End {
    pub(super) gate: Gate,
    endpoint: u8,
    port: u16,
    is_readable: bool,
    /// Whether the end of the stream may follow the data without another event.
    has_hung_up: bool,
    /// Whether the socket has failed, so that the end of its stream is a reset.
    is_broken: bool,
    has_read_all: bool,
    has_delivered_all: bool,
    /// The number of pieces that have passed the taps.
    sequence: u32,
    /// The piece that a tap has withheld. Like a retransmission, it is offered again.
    withheld: Option<Piece>,
    /// The time at which a slow link has transmitted the last piece.
    busy_until: Option<Instant>,
    queue: VecDeque<(Instant, Piece)>,
    queued_bytes: usize,
}

impl End {
    pub(super) fn new(gate: Gate, endpoint: u8, port: u16) -> Self {
        Self {
            gate,
            endpoint,
            port,
            is_readable: false,
            has_hung_up: false,
            is_broken: false,
            has_read_all: false,
            has_delivered_all: false,
            sequence: 0,
            withheld: None,
            busy_until: None,
            queue: VecDeque::new(),
            queued_bytes: 0,
        }
    }

    /// Notes an edge-triggered event of the socket.
    pub(super) fn notice(&mut self, event: EventFlags) {
        self.has_hung_up |= event.intersects(EventFlags::RDHUP | EventFlags::HUP);
        self.is_readable |= self.has_hung_up || event.contains(EventFlags::IN);
        if event.contains(EventFlags::ERR) {
            self.fail();
        }
    }

    fn fail(&mut self) {
        if !std::mem::replace(&mut self.is_broken, true) {
            (self.is_readable, self.has_hung_up, self.has_read_all) = (true, true, false);
        }
    }

    fn wants_to_read(&self) -> bool {
        self.is_readable
            && !self.gate.is_closed()
            && !self.has_read_all
            && self.withheld.is_none()
            && self.queued_bytes < QUEUED_MAX
    }

    fn read(&mut self, buffer: &mut [u8]) -> Option<Piece> {
        let piece = match rustix::io::read(&self.gate.socket, &mut *buffer) {
            Ok(0) if !self.is_broken => Piece::End,
            Err(Errno::AGAIN) => {
                self.is_readable = false;
                return None;
            }
            Ok(0) | Err(_) => Piece::Reset,
            Ok(length) => {
                self.is_readable = length == buffer.len() || self.has_hung_up;
                return Some(Piece::Data(buffer[..length].to_vec()));
            }
        };
        self.has_read_all = true;
        Some(piece)
    }

    /// Moves the next piece for `other` to the queue. Returns false if there is none.
    fn receive(
        &mut self,
        other: &Self,
        (matrix, now): (&Matrix, Instant),
        buffer: &mut [u8],
    ) -> Result<bool, Closed> {
        let (from, to) = (self.endpoint.into(), other.endpoint.into());
        let is_shaped = !matrix.links(from, to).is_empty();
        self.busy_until = self.busy_until.filter(|until| is_shaped && *until > now);
        let piece = if self.withheld.is_some() && matrix.passes(from, to) {
            self.withheld.take()
        } else if self.wants_to_read() && self.busy_until.is_none() {
            let length = if is_shaped { SHAPED_READ } else { buffer.len() };
            self.read(&mut buffer[..length])
        } else {
            None
        };
        let Some(piece) = piece else {
            return Ok(false);
        };
        let packet = Packet {
            endpoints: [self.endpoint, other.endpoint],
            ports: [self.port, other.port],
            sequence: Some(self.sequence),
            payload: if let Piece::Data(bytes) = &piece {
                bytes.len()
            } else {
                0
            },
        };
        match packet.cross(matrix, now) {
            Passage::Withheld => self.withheld = Some(piece),
            Passage::Lost => return Err(Closed::Reset),
            Passage::Arrives { transmitted, due } => {
                self.sequence = self.sequence.wrapping_add(1);
                self.busy_until = Some(transmitted).filter(|it| *it > now);
                self.queued_bytes += packet.payload;
                self.queue.push_back((due, piece));
            }
        }
        Ok(self.withheld.is_none())
    }

    /// Writes the pieces that are due to `other`. Returns the time at which the next one is.
    fn deliver(
        &mut self,
        other: &mut Self,
        (matrix, now): (&Matrix, Instant),
    ) -> Result<Option<Instant>, Closed> {
        let links = matrix.links(self.endpoint.into(), other.endpoint.into());
        while let Some((due, piece)) = self.queue.front_mut() {
            match piece {
                // A partition also stops what is still on its way.
                _ if self.gate.is_closed() => return Ok(None),
                _ if *due > now && !links.is_empty() => return Ok(Some(*due)),
                Piece::Reset => return Err(Closed::Reset),
                Piece::End => {
                    // If the connection has failed, its own event follows.
                    let _ = shutdown(&other.gate.socket, Shutdown::Write);
                    self.has_delivered_all = true;
                }
                Piece::Data(bytes) => {
                    let sent = match send(&other.gate.socket, bytes, SendFlags::NOSIGNAL) {
                        Ok(sent) => sent,
                        Err(Errno::AGAIN) => return Ok(None),
                        Err(_) => {
                            other.fail();
                            bytes.len()
                        }
                    };
                    self.queued_bytes -= sent;
                    if sent < bytes.len() {
                        bytes.drain(..sent);
                        continue;
                    }
                }
            }
            self.queue.pop_front();
        }
        Ok(None)
    }
}

/// The two sockets of a forwarded connection. The first belongs to the endpoint that opened it.
pub(super) struct Connection(pub(super) [End; 2]);

impl Connection {
    /// Closes the gate of each direction that a partition blocks, and opens the other.
    pub(super) fn apply(&mut self, matrix: &Matrix) -> io::Result<()> {
        self.directions()
            .try_for_each(|(gate, from, to)| gate.set_closed(matrix.is_cut(from, to)))
    }

    /// Adds the packets that the gates have dropped to the counters of the partitions.
    pub(super) fn count_dropped(&mut self, matrix: &Matrix) {
        self.directions()
            .for_each(|(gate, from, to)| matrix.count(from, to, gate.take_dropped()));
    }

    fn directions(&mut self) -> impl Iterator<Item = (&mut Gate, usize, usize)> {
        let [one, other] = &mut self.0;
        let (first, second) = (one.endpoint.into(), other.endpoint.into());
        [
            (&mut one.gate, first, second),
            (&mut other.gate, second, first),
        ]
        .into_iter()
    }

    /// Forwards what it can. Returns the time at which to continue, unless only an event or a
    /// change of the faults allows that.
    pub(super) fn advance(
        &mut self,
        matrix: &Matrix,
        buffer: &mut [u8],
    ) -> Result<Option<Instant>, Closed> {
        let ([one, other], moment) = (&mut self.0, (matrix, Instant::now()));
        for _ in 0..READS_MAX {
            let has_more =
                one.receive(other, moment, buffer)? | other.receive(one, moment, buffer)?;
            if !has_more {
                break;
            }
        }
        let due = [one.deliver(other, moment)?, other.deliver(one, moment)?];
        if one.has_delivered_all && other.has_delivered_all {
            return Err(Closed::InOrder);
        }
        let readers = self.0.iter().filter(|end| end.wants_to_read());
        let reads = readers.map(|end| end.busy_until.unwrap_or(moment.1));
        Ok(due.into_iter().flatten().chain(reads).min())
    }
}
