//! A simulated network with partitions and with message loss, delay, duplication and reordering.

use rand::RngExt;
use rand::rngs::ChaCha8Rng;

use super::event_queue::{TICK, Time};
use super::summary::{Count, Summary};
use crate::raft::NodeId;

/// The state of all links and the packet fault rates.
#[derive(Debug)]
pub(super) struct Network {
    size: NodeId,
    /// One link for each ordered pair of nodes.
    links: Vec<Link>,
    loss: f64,
    duplication: f64,
    /// The maximum delay of a message that is not a straggler.
    delay_max: Time,
    /// The probability that a message is a straggler, which is delayed by up to 60 ticks.
    straggler: f64,
    sent: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct Link {
    is_cut: bool,
    /// The highest sequence number of the messages delivered on this link.
    arrived: u64,
}

/// The network's decision on how to deliver one message.
#[derive(Clone, Copy, Debug)]
pub(super) struct PacketDisposition {
    /// The sequence number of the message, in sending order.
    pub(super) number: u64,
    /// The delivery delays of the message and of its duplicate. Both are `None` if it is lost.
    pub(super) delays: [Option<Time>; 2],
}

impl Network {
    pub(super) fn new(size: NodeId, rng: &mut ChaCha8Rng) -> Self {
        let links = size * size;
        Self {
            size,
            links: (0..links).map(|_| Link::default()).collect(),
            loss: [0.0, 0.02, 0.15][rng.random_range(0..3)],
            duplication: [0.0, 0.05, 0.2][rng.random_range(0..3)],
            delay_max: [2, 10, 40][rng.random_range(0..3)],
            straggler: [0.0, 0.02, 0.1][rng.random_range(0..3)],
            sent: 0,
        }
    }

    fn link(&mut self, from: NodeId, to: NodeId) -> &mut Link {
        let index = (from - 1) * self.size + to - 1;
        let index = usize::try_from(index).expect("the link index fits in usize");
        &mut self.links[index]
    }

    /// Decides whether a message is dropped or duplicated, and when it is delivered.
    pub(super) fn send(
        &mut self,
        (from, to): (NodeId, NodeId),
        rng: &mut ChaCha8Rng,
        summary: &mut Summary,
    ) -> PacketDisposition {
        self.sent += 1;
        summary.add(Count::Messages, 1);
        let mut disposition = PacketDisposition {
            number: self.sent,
            delays: [None; 2],
        };
        if self.link(from, to).is_cut {
            summary.add(Count::Cut, 1);
        } else if rng.random_bool(self.loss) {
            summary.add(Count::Lost, 1);
        } else {
            disposition.delays[0] = Some(self.delay(rng, summary));
            if rng.random_bool(self.duplication) {
                summary.add(Count::Doubled, 1);
                disposition.delays[1] = Some(self.delay(rng, summary));
            }
        }
        disposition
    }

    fn delay(&self, rng: &mut ChaCha8Rng, summary: &mut Summary) -> Time {
        let is_straggler = rng.random_bool(self.straggler);
        summary.add(Count::Stragglers, u64::from(is_straggler));
        let longest = if is_straggler {
            60 * TICK
        } else {
            self.delay_max
        };
        rng.random_range(1..=longest)
    }

    /// Records the delivery of message `number`. Returns true if a later message on the same link
    /// was delivered first.
    pub(super) fn arrived(&mut self, (from, to): (NodeId, NodeId), number: u64) -> bool {
        let link = self.link(from, to);
        let is_overtaken = link.arrived > number;
        link.arrived = link.arrived.max(number);
        is_overtaken
    }

    /// Replaces the current partition with a random one: two groups, two groups with a bridge node,
    /// an isolated node, a node isolated in one direction, random links, or none.
    pub(super) fn change(&mut self, rng: &mut ChaCha8Rng, summary: &mut Summary) {
        self.links.iter_mut().for_each(|link| link.is_cut = false);
        let victim = rng.random_range(1..=self.size);
        let kind = rng.random_range(0..7);
        let side: u64 = rng.random();
        let is_in = |id: NodeId| side >> id & 1 == 1;
        for from in 1..=self.size {
            for to in 1..=self.size {
                let is_cut = from != to
                    && match kind {
                        0 => is_in(from) != is_in(to),
                        1 => from == victim || to == victim,
                        2 => from == victim,
                        3 => to == victim,
                        4 => rng.random_bool(0.3),
                        5 => is_in(from) != is_in(to) && from != victim && to != victim,
                        _ => false,
                    };
                self.link(from, to).is_cut = is_cut;
            }
        }
        for from in 1..=self.size {
            for to in from + 1..=self.size {
                let ways = [(from, to), (to, from)].map(|(a, b)| self.link(a, b).is_cut);
                summary.add(Count::Partitions, u64::from(ways[0] && ways[1]));
                summary.add(Count::OneWay, u64::from(ways[0] != ways[1]));
            }
        }
    }

    /// Blocks messages from `from` to `to`, in addition to the current partition.
    pub(super) fn cut(&mut self, (from, to): (NodeId, NodeId), summary: &mut Summary) {
        let link = self.link(from, to);
        summary.add(Count::OneWay, u64::from(!link.is_cut));
        link.is_cut = true;
    }

    /// Removes all partitions and packet faults, and limits delays to one tick.
    pub(super) fn heal(&mut self) {
        self.links.iter_mut().for_each(|link| link.is_cut = false);
        self.loss = 0.0;
        self.duplication = 0.0;
        self.straggler = 0.0;
        self.delay_max = self.delay_max.min(TICK);
    }
}
