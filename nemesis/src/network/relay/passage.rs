//! Applies the taps and the packet faults of an edge to a datagram or a piece of a stream.

use std::time::Instant;

use super::address::endpoint;
use crate::{
    network::{
        switch::Matrix,
        tap::{Segment, TapVerdict},
    },
    node::Edge,
    sync::lock,
};

/// The bytes of the IP and UDP headers, which a rate limit counts.
const HEADERS: usize = 28;
/// The TCP flag that marks the end of one write.
const PUSH: u8 = 8;

/// The description of some data in the relay. Each pair is in the order sender, receiver.
pub(super) struct Packet {
    pub(super) endpoints: [u8; 2],
    pub(super) ports: [u16; 2],
    /// The position in its stream, or `None` for a datagram.
    pub(super) sequence: Option<u32>,
    pub(super) payload: usize,
}

/// The fate of a [`Packet`].
pub(super) enum Passage {
    /// A tap has stopped it.
    Withheld,
    /// A datagram has overflowed a slow link, or a stream has been reset.
    Lost,
    /// It has left a slow link at the first time, and arrives at the second.
    Arrives { transmitted: Instant, due: Instant },
}

impl Packet {
    pub(super) fn cross(&self, matrix: &Matrix, now: Instant) -> Passage {
        let [from, to] = self.endpoints;
        let segment = Segment {
            edge: Edge::new(endpoint(from), endpoint(to)),
            ports: self.ports,
            tcp: self.sequence.map(|it| (it, 0, PUSH)),
            payload: self.payload,
            // The relay keeps what is withheld.
            bytes: &[],
        };
        let verdicts = Vec::from_iter(matrix.taps.iter().map(|tap| tap.inspect(&segment)));
        let passage = if verdicts.contains(&TapVerdict::Withhold) {
            Passage::Withheld
        } else {
            self.shape(matrix, now).unwrap_or(Passage::Lost)
        };
        for (tap, verdict) in matrix.taps.iter().zip(verdicts) {
            match (verdict, &passage) {
                (TapVerdict::Track, Passage::Arrives { due, .. }) => tap.delivers_at(*due),
                (TapVerdict::Track, _) => tap.delivers_at(now),
                _ => {}
            }
        }
        passage
    }

    fn shape(&self, matrix: &Matrix, now: Instant) -> Option<Passage> {
        let (mut transmitted, mut due) = (now, now);
        let (bytes, is_stream) = (self.payload + HEADERS, self.sequence.is_some());
        for link in matrix.links(self.endpoints[0].into(), self.endpoints[1].into()) {
            let (left, arrived) = lock(link).carry_data(due, bytes, is_stream)?;
            (transmitted, due) = (transmitted + (left - due), arrived);
        }
        Some(Passage::Arrives { transmitted, due })
    }
}
