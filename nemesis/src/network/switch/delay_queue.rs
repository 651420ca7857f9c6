//! A queue of delayed packets, ordered by delivery time.

use std::{collections::BTreeMap, time::Instant};

/// The capacity of the queue: about one second of the switch's maximum throughput.
const DELAYED_MAX: usize = 100_000;

/// A packet awaiting delivery.
#[derive(Debug)]
pub(super) struct DelayedPacket {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) bytes: Vec<u8>,
}

/// The delayed packets of all edges.
#[derive(Debug, Default)]
pub(super) struct DelayQueue {
    /// The packets by due time, and then in the order of their arrival.
    packets: BTreeMap<(Instant, u64), DelayedPacket>,
    pushed: u64,
}

impl DelayQueue {
    /// Enqueues a packet. Returns false if the queue is full.
    pub(super) fn push(&mut self, due: Instant, from: usize, to: usize, bytes: Vec<u8>) -> bool {
        if self.packets.len() >= DELAYED_MAX {
            return false;
        }
        self.pushed += 1;
        let packet = DelayedPacket { from, to, bytes };
        self.packets.insert((due, self.pushed), packet);
        true
    }

    /// Returns the earliest due time.
    pub(super) fn first_due(&self) -> Option<Instant> {
        self.packets.keys().next().map(|(due, _)| *due)
    }

    /// Returns the latest due time on the edge from port `from` to port `to`.
    pub(super) fn last_due(&self, from: usize, to: usize) -> Option<Instant> {
        let mut packets = self.packets.iter();
        let ((due, _), _) = packets.rfind(|(_, packet)| (packet.from, packet.to) == (from, to))?;
        Some(*due)
    }

    /// Removes and returns the first packet if it is due at `now`.
    pub(super) fn pop_due(&mut self, now: Instant) -> Option<DelayedPacket> {
        let first = self.packets.first_entry()?;
        (first.key().0 <= now).then(|| first.remove())
    }

    /// Removes and returns, in order, the packets on edges for which `is_shaped` is false.
    pub(super) fn release(
        &mut self,
        is_shaped: impl Fn(usize, usize) -> bool,
    ) -> Vec<DelayedPacket> {
        let is_free = |_: &_, packet: &mut DelayedPacket| !is_shaped(packet.from, packet.to);
        let free = self.packets.extract_if(.., is_free);
        free.map(|(_, packet)| packet).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn packets_leave_by_due_time_then_insertion_order() {
        let now = Instant::now();
        let mut queue = DelayQueue::default();
        let at = |ms| now + Duration::from_millis(ms);
        for (ms, name) in [(2, b'c'), (1, b'a'), (1, b'b'), (9, b'd')] {
            assert!(queue.push(at(ms), 1, 2, vec![name]));
        }
        assert_eq!(queue.first_due(), Some(at(1)));
        let mut left = Vec::new();
        while let Some(packet) = queue.pop_due(at(2)) {
            left.extend(packet.bytes);
        }
        assert_eq!(left, b"abc");
        assert_eq!(queue.first_due(), Some(at(9)));
    }

    #[test]
    fn healed_edge_releases_only_its_own_packets() {
        let now = Instant::now();
        let mut queue = DelayQueue::default();
        for (to, name) in [(2, b'a'), (3, b'x'), (2, b'b')] {
            queue.push(now, 1, to, vec![name]);
        }
        let released = queue.release(|_, to| to == 3);
        let bytes: Vec<u8> = released
            .into_iter()
            .flat_map(|packet| packet.bytes)
            .collect();
        assert_eq!(bytes, b"ab");
        assert_eq!(queue.pop_due(now).map(|packet| packet.to), Some(3));
    }
}
