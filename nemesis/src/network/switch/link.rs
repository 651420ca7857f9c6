//! Applies one packet fault to the packets of one edge, and counts its effects.
//!
//! ```text
//!  packet ─▶ lost? ─▶ reset? refused? ─▶ altered? corrupted? ─▶ rate ─▶ delay, held back ─▶ due
//!              │        └▶ forged reset to the sender     └▶ buffer full: dropped
//!              └▶ dropped                           duplicated: a copy with its own delay
//! ```
//!
//! A forged reset to the sender is subject to the faults of the reverse edge, except that it never
//! triggers another reset.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use rand::{SeedableRng, rngs::ChaCha8Rng};

use super::{disposition::PacketDisposition, packet};
use crate::{
    network::PacketSeed,
    node::{Edge, Endpoint},
    proof::PacketCounts,
    shaping::{PacketEffect, Shaping},
};

/// The extra delay of a packet that is held back for reordering.
const HELD_BACK: Duration = Duration::from_millis(10);

/// The longest time that a packet can queue for a rate-limited link. Packets that would wait longer
/// are dropped.
const QUEUE_DELAY_MAX: Duration = Duration::from_millis(500);

/// A packet in flight, and its delivery time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PacketInFlight {
    pub(super) due: Instant,
    pub(super) bytes: Vec<u8>,
}

/// The packets that result from sending one packet over a link.
#[derive(Debug, Default)]
pub(super) struct LinkOutput {
    /// The packets for the receiver: the original, a duplicate or a reset. Empty if it was lost.
    pub(super) onward: Vec<PacketInFlight>,
    /// The forged resets for the sender.
    pub(super) back: Vec<Vec<u8>>,
    /// Whether the input was a forged reset, which must not trigger another one.
    is_forged: bool,
}

impl LinkOutput {
    /// Wraps a packet that is sent at time `due`.
    pub(super) fn of(due: Instant, bytes: Vec<u8>) -> Self {
        Self {
            onward: vec![PacketInFlight { due, bytes }],
            ..Self::default()
        }
    }

    /// Wraps a forged reset that is sent at time `due`.
    pub(super) fn forged(due: Instant, bytes: Vec<u8>) -> Self {
        Self {
            is_forged: true,
            ..Self::of(due, bytes)
        }
    }
}

/// The state of one packet fault on one edge, which is one direction between two endpoints.
#[derive(Debug)]
pub(crate) struct ShapedLink {
    /// The fault's effects, such as loss or delay, and their parameters.
    shaping: Shaping,
    rng: ChaCha8Rng,
    counts: PacketCounts,
    /// The time at which the rate-limited link finishes sending its backlog.
    busy_until: Option<Instant>,
    /// The packets in flight that no later packet has overtaken yet, by delivery time. Used to
    /// count reordered packets.
    in_flight: BTreeSet<(Instant, u64)>,
}

impl ShapedLink {
    pub(super) fn new(edge: Edge, shaping: &Shaping, seed: PacketSeed) -> Self {
        let effects: BTreeMap<_, _> = shaping.effects().map(|effect| (effect, 0)).collect();
        Self {
            shaping: shaping.clone(),
            rng: ChaCha8Rng::from_seed(edge_seed(edge, seed)),
            counts: PacketCounts {
                packets: 0,
                effects,
            },
            busy_until: None,
            in_flight: BTreeSet::new(),
        }
    }

    pub(super) fn counts(&self) -> PacketCounts {
        self.counts.clone()
    }

    /// Applies the fault to `packet`, which enters this link at `packet.due`, and adds the results
    /// to `output`.
    pub(super) fn carry(&mut self, mut packet: PacketInFlight, output: &mut LinkOutput) {
        let disposition = self.sample();
        if disposition.lost {
            self.count(PacketEffect::Loss);
            return;
        }

        if disposition.reset
            && !output.is_forged
            && let Some(resets) = packet::resets(&packet.bytes)
        {
            self.count(PacketEffect::Reset);
            output.back.push(resets.back);
            packet.bytes = resets.onward;
        }

        if disposition.refused
            && !output.is_forged
            && packet::opens_connection(&packet.bytes)
            && let Some(resets) = packet::resets(&packet.bytes)
        {
            self.count(PacketEffect::Refuse);
            output.back.push(resets.back);
            return;
        }

        if disposition.altered && packet::alter(&mut packet.bytes, disposition.bit) {
            self.count(PacketEffect::CorruptDeliver);
        }
        if disposition.corrupted && packet::corrupt(&mut packet.bytes, disposition.bit) {
            self.count(PacketEffect::Corrupt);
        }

        let sent = packet.due;
        let may_drop = true;
        let Some(transmitted) = self.transmitted(sent, packet.bytes.len(), may_drop) else {
            return;
        };

        if disposition.duplicated {
            self.count(PacketEffect::Duplicate);
        }
        let copies = std::iter::repeat_n(packet.bytes, 1 + usize::from(disposition.duplicated));
        for (bytes, jitter) in copies.zip(disposition.delays) {
            let due = self.due(sent, transmitted, jitter, disposition.held_back);
            output.onward.push(PacketInFlight { due, bytes });
        }
    }

    /// Applies the fault to `payload` bytes of a datagram or a stream. This serves the relay
    /// backend, which forwards data instead of packets. Returns the times of transmission and
    /// delivery, or `None` if the datagram is dropped or the stream is reset.
    pub(crate) fn carry_data(
        &mut self,
        sent: Instant,
        payload: usize,
        is_stream: bool,
    ) -> Option<[Instant; 2]> {
        let disposition = self.sample();
        if disposition.reset && is_stream {
            self.count(PacketEffect::Reset);
            return None;
        }
        // The rate limit also counts 28 bytes of IP and UDP headers. Only datagrams may be dropped.
        let transmitted = self.transmitted(sent, payload + 28, !is_stream)?;
        let held_back = false;
        let due = self.due(sent, transmitted, disposition.delays[0], held_back);
        Some([transmitted, due])
    }

    /// Returns true if the fault refuses an attempt to connect.
    pub(crate) fn refuses(&mut self) -> bool {
        let is_refused = self.sample().refused;
        if is_refused {
            self.count(PacketEffect::Refuse);
        }
        is_refused
    }

    fn sample(&mut self) -> PacketDisposition {
        self.counts.packets += 1;
        PacketDisposition::sample(&self.shaping, &mut self.rng)
    }

    /// Returns the time at which a packet of `bytes` bytes has been transmitted under the rate
    /// limit, or `None` if it `may_drop` and would wait too long.
    fn transmitted(&mut self, sent: Instant, bytes: usize, may_drop: bool) -> Option<Instant> {
        let Some(duration) = self.shaping.transmission_time(bytes) else {
            return Some(sent);
        };
        self.count(PacketEffect::Rate);
        let begins = self.busy_until.map_or(sent, |free| free.max(sent));
        if may_drop && begins.saturating_duration_since(sent) > QUEUE_DELAY_MAX {
            return None;
        }
        let ends = begins + duration;
        self.busy_until = Some(ends);
        Some(ends)
    }

    /// Returns the delivery time of a packet transmitted at `transmitted`, and counts the packets
    /// that it overtakes. `jitter` selects the delay within its range, as a fraction of `u32::MAX`.
    fn due(
        &mut self,
        sent: Instant,
        transmitted: Instant,
        jitter: u32,
        held_back: bool,
    ) -> Instant {
        let mut due = transmitted;
        if let Some((shortest, range)) = self.shaping.delay() {
            self.count(PacketEffect::Delay);
            due += shortest + range.mul_f64(f64::from(jitter) / f64::from(u32::MAX));
        }
        if held_back {
            due += HELD_BACK;
        }
        if let Some(reordered) = self.counts.effects.get_mut(&PacketEffect::Reorder) {
            // Packets that have already been delivered cannot be overtaken.
            self.in_flight = self.in_flight.split_off(&(sent, 0));
            // Those that are due later than this one are overtaken. Removing them ensures that
            // each is counted only once.
            *reordered += self.in_flight.split_off(&(due, u64::MAX)).len() as u64;
            self.in_flight.insert((due, self.counts.packets));
        }
        due
    }

    fn count(&mut self, effect: PacketEffect) {
        *self.counts.effects.entry(effect).or_default() += 1;
    }
}

/// Returns a random seed that is unique to the edge, the fault and the plan.
fn edge_seed(edge: Edge, PacketSeed { seed, fault }: PacketSeed) -> [u8; 32] {
    let port = |end: Endpoint| end.node().map_or(0, |node| node.0).to_le_bytes();
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    bytes[8..12].copy_from_slice(&fault.to_le_bytes());
    bytes[12..14].copy_from_slice(&port(edge.from));
    bytes[14..16].copy_from_slice(&port(edge.to));
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::Node;

    fn link(text: &str, fault: u32) -> ShapedLink {
        let edge = Edge::new(Node(1), Node(2));
        ShapedLink::new(edge, &text.parse().unwrap(), PacketSeed { seed: 5, fault })
    }

    /// Sends 1000 packets of 125 bytes, one every `every_us` microseconds. Returns the delivery
    /// time of each, relative to the start, and its number.
    fn arrivals(link: &mut ShapedLink, every_us: u64) -> Vec<(Duration, u64)> {
        let start = Instant::now();
        let mut arrived = Vec::new();
        for number in 0..1000_u64 {
            let due = start + Duration::from_micros(number * every_us);
            let bytes = [&number.to_le_bytes()[..], &[0; 117]].concat();
            let mut output = LinkOutput::default();
            link.carry(PacketInFlight { due, bytes }, &mut output);
            arrived.extend(
                output
                    .onward
                    .into_iter()
                    .map(|packet| (packet.due - start, number)),
            );
        }
        arrived.sort();
        arrived
    }

    #[test]
    fn arrivals_are_determined_by_seed_and_fault() {
        let text = "delay 50ms ±10ms, loss 10%, duplicate 10%, reorder 10%, rate 10mbit";
        let run = |fault| arrivals(&mut link(text, fault), 100);
        assert_eq!(run(1), run(1));
        assert_ne!(run(1), run(2));
    }

    #[test]
    fn delay_keeps_order_and_jitter_stays_in_bounds() {
        let numbers = |arrived: &[(Duration, u64)]| arrived.iter().map(|(_, n)| *n).collect();
        let arrived = arrivals(&mut link("delay 50ms", 1), 10);
        let order: Vec<u64> = numbers(&arrived);
        assert!(order.is_sorted());
        for (at, number) in arrivals(&mut link("delay 50ms ±10ms", 1), 1000) {
            let delay = at - Duration::from_millis(number);
            assert!((40..=60).contains(&delay.as_millis()), "{delay:?}");
        }
    }

    #[test]
    fn reorder_counts_exactly_the_overtaken_packets() {
        for (every_us, reordered) in [(1000, true), (20_000, false)] {
            let mut link = link("reorder 10%", 1);
            let arrived = arrivals(&mut link, every_us);
            let mut latest = 0;
            let mut behind = 0;
            for (_, number) in &arrived {
                behind += u64::from(*number < latest);
                latest = latest.max(*number);
            }
            assert_eq!(link.counts().effects[&PacketEffect::Reorder], behind);
            assert_eq!(
                behind > 0,
                reordered,
                "packets are held back for 10 ms only"
            );
        }
    }

    #[test]
    fn rate_limit_spaces_packets_and_drops_overflow() {
        // At 1 Mbit/s, 125 bytes take 1 ms, and the packets are sent twice as fast.
        let arrived = arrivals(&mut link("rate 1mbit", 1), 500);
        for pair in arrived.windows(2) {
            assert!(pair[1].0 - pair[0].0 >= Duration::from_millis(1));
        }
        assert_eq!(
            arrived.len(),
            1000,
            "the last one waits less than half a second"
        );
        let arrived = arrivals(&mut link("rate 1mbit", 1), 0);
        assert_eq!(arrived.len(), 501, "the buffer holds half a second");
    }

    #[test]
    fn inapplicable_effects_are_not_counted() {
        let mut link = link("reset 100%, corrupt-deliver 100%", 1);
        arrivals(&mut link, 10);
        assert_eq!(
            link.counts().effects[&PacketEffect::Reset],
            0,
            "the packets are not TCP"
        );
        assert_eq!(link.counts().packets, 1000);
    }
}
