//! Computes the qdiscs that a sender's interface needs, and the `tc` commands that get there from
//! the current ones.
//!
//! ```text
//!  eth0 ── htb 1: ── 1:10 to n1 (rate) ── 1:11 plain      netem delay
//!                │                    └── 1:12 held back  netem delay + 10 ms
//!                ├── 1:18 to n2 …     └── 1:13 corrupted  netem corrupt
//!                └── unmarked packets: sent directly
//! ```
//!
//! A *link* is the htb class for the packets to one destination, and its *leaves* are its queues.
//! iptables rules mark each packet to select a leaf. Packet faults on the same link are combined:
//! their delays and jitters add up, and the lowest rate applies. Packets in a queue are lost when
//! it is removed, as if a cable were unplugged.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    network::veth::{INTERFACE, endpoint_index},
    node::Endpoint,
    shaping::{PacketEffect, Shaping},
};

/// The firewall mark of a packet that goes through a queue.
pub(super) const QUEUED: u32 = 0x10;
/// The firewall mark of a queued packet that is held back for reordering.
pub(super) const HELD: u32 = 0x20;
/// The firewall mark of a queued packet that is corrupted.
pub(super) const CORRUPTED: u32 = 0x40;

/// The extra delay, in microseconds, of a packet that is held back for reordering.
const HELD_BACK_US: u64 = 10_000;

/// The rate, in bits per second, of a link without a limit. It exceeds the speed of any veth.
const UNLIMITED: u64 = 100_000_000_000;

/// The outgoing links of one namespace, by destination.
pub(super) type Egress = BTreeMap<Endpoint, EgressLink>;

/// The combined queueing effects on one directed edge.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct EgressLink {
    endpoint_index: u16,
    /// The rate limit in bits per second.
    rate: Option<u64>,
    delay_us: u64,
    jitter_us: u64,
    holds_back: bool,
    corrupts: bool,
}

/// One queue of a link, for packets with exactly the given marks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Leaf {
    pub(super) marks: u32,
    /// The minor number of the queue's htb class.
    pub(super) class: u16,
}

impl EgressLink {
    /// Returns a link to `to` with no effects.
    pub(super) fn to(to: Endpoint) -> Self {
        Self {
            endpoint_index: endpoint_index(to),
            ..Self::default()
        }
    }

    /// Adds the queueing effects of the packet fault `shaping`.
    pub(super) fn add(&mut self, shaping: &Shaping) {
        let micros = |time: std::time::Duration| u64::try_from(time.as_micros()).unwrap_or(0);
        if let Some((shortest, range)) = shaping.delay() {
            // netem takes the middle of the range, and a jitter to either side of it.
            self.delay_us += micros(shortest) + micros(range) / 2;
            self.jitter_us += micros(range) / 2;
        }
        if let Some(rate) = shaping.rate() {
            self.rate = Some(self.rate.map_or(rate, |other| other.min(rate)));
        }
        self.holds_back |= shaping.share(PacketEffect::Reorder) > 0;
        self.corrupts |= shaping.share(PacketEffect::Corrupt) > 0;
    }

    /// Returns the link's class number. Each link reserves eight numbers, for itself and its
    /// leaves.
    fn class(&self) -> u16 {
        self.endpoint_index * 8 + 8
    }

    /// Returns the queues that this link needs: one for each combination of marks that can occur.
    pub(super) fn leaves(&self) -> Vec<Leaf> {
        // Whether each leaf is needed, and its marks. All four are numbered, so that a leaf keeps
        // its class when others come or go.
        let all = [
            (true, 0),
            (self.holds_back, HELD),
            (self.corrupts, CORRUPTED),
            (self.holds_back && self.corrupts, HELD | CORRUPTED),
        ];
        let mut leaves = Vec::new();
        for (class, (is_needed, marks)) in (self.class() + 1..).zip(all) {
            if is_needed {
                leaves.push(Leaf {
                    marks: QUEUED | marks,
                    class,
                });
            }
        }
        leaves
    }

    /// Returns the `tc` arguments for the qdisc of `leaf`, including its handle.
    fn qdisc(&self, leaf: Leaf) -> String {
        let mut delay_us = self.delay_us;
        if leaf.marks & HELD != 0 {
            delay_us += HELD_BACK_US;
        }
        // The queue holds the delayed packets and another half second of traffic.
        let buffer_us = 500_000 + delay_us + self.jitter_us;
        let bytes = |rate: u64| (rate / 8).saturating_mul(buffer_us) / 1_000_000;
        let is_corrupt = leaf.marks & CORRUPTED != 0;
        if delay_us == 0 && !is_corrupt {
            // A plain FIFO suffices, so netem is not needed. It holds at least two full packets.
            let limit = bytes(self.rate.unwrap_or(UNLIMITED)).clamp(3_000, 500_000_000);
            return format!("handle {:x}: bfifo limit {limit}", leaf.class);
        }
        // The netem limit counts packets; assume 1500 bytes each.
        let limit = self.rate.map_or(100_000, |rate| bytes(rate) / 1500).max(2);
        // The high bit gives netem a different handle from the same leaf's bfifo.
        let mut text = format!("handle {:x}: netem limit {limit}", leaf.class | 0x8000);
        if delay_us > 0 {
            text.push_str(&format!(" delay {delay_us}us {}us", self.jitter_us));
        }
        if is_corrupt {
            text.push_str(" corrupt 100%");
        }
        text
    }

    /// Appends the `tc` commands that create or update this link's class and queues to `text`.
    fn install(&self, text: &mut String) {
        let link_class = self.class();
        let rate = self.rate.unwrap_or(UNLIMITED);
        text.push_str(&format!(
            "class replace dev {INTERFACE} parent 1: classid 1:{link_class:x} \
             htb rate {rate}bit ceil {rate}bit quantum 1514\n"
        ));
        for leaf in self.leaves() {
            let class = leaf.class;
            let guaranteed = rate.min(8_000);
            // Leaves have a negligible guaranteed rate and borrow from their parent class.
            text.push_str(&format!(
                "class replace dev {INTERFACE} parent 1:{link_class:x} classid 1:{class:x} \
                 htb rate {guaranteed}bit ceil {rate}bit quantum 1514\n\
                 qdisc replace dev {INTERFACE} parent 1:{class:x} {}\n",
                self.qdisc(leaf)
            ));
        }
    }
}

/// Returns the `tc` commands that create or update the queues of `new`. Run them before packets are
/// classified into these queues.
pub(super) fn prepare(old: &Egress, new: &Egress) -> String {
    let mut text = String::new();
    if old.is_empty() && !new.is_empty() {
        text.push_str(&format!(
            "qdisc add dev {INTERFACE} root handle 1: htb default 0\n"
        ));
    }
    for (to, link) in new {
        if old.get(to) != Some(link) {
            link.install(&mut text);
        }
    }
    text
}

/// Returns the `tc` commands that delete the queues that are in `old` but not in `new`. Run them
/// after packets have stopped being classified into these queues.
pub(super) fn clear(old: &Egress, new: &Egress) -> String {
    if new.is_empty() && !old.is_empty() {
        return format!("qdisc del dev {INTERFACE} root\n");
    }
    let mut obsolete = Vec::new();
    for (to, link) in old {
        let kept = new.get(to).map(EgressLink::leaves).unwrap_or_default();
        let leaves = link
            .leaves()
            .into_iter()
            .filter(|leaf| !kept.contains(leaf));
        obsolete.extend(leaves.map(|leaf| leaf.class));
        if !new.contains_key(to) {
            obsolete.push(link.class());
        }
    }
    let delete = |class| format!("class del dev {INTERFACE} classid 1:{class:x}\n");
    obsolete.into_iter().map(delete).collect()
}

/// Returns the `tc` command whose output [`matches_listing`] parses.
pub(super) fn show_command() -> String {
    format!("qdisc show dev {INTERFACE}\n")
}

/// Returns true if `shown`, the output of `tc qdisc show`, lists exactly the queues of `egress`.
pub(super) fn matches_listing(egress: &Egress, shown: &str) -> bool {
    let leaves = egress.values().flat_map(EgressLink::leaves);
    let wanted: BTreeSet<String> = leaves.map(|leaf| format!("1:{:x}", leaf.class)).collect();
    let parents = shown.lines().filter_map(|line| {
        let (_, rest) = line.split_once(" parent ")?;
        rest.split(' ').next().map(ToOwned::to_owned)
    });
    let is_htb_root = |line: &str| line.starts_with("qdisc htb 1: root ");
    let has_root = shown.lines().any(is_htb_root);
    let needs_root = !egress.is_empty();
    has_root == needs_root && parents.collect::<BTreeSet<_>>() == wanted
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::Node;

    fn egress(shapings: &[(u16, &str)]) -> Egress {
        let mut egress = Egress::new();
        for (node, text) in shapings {
            let to = Endpoint::Node(Node(*node));
            let line = egress.entry(to).or_insert_with(|| EgressLink::to(to));
            line.add(&text.parse().unwrap());
        }
        egress
    }

    #[test]
    fn faults_on_one_edge_share_a_link() {
        let both = egress(&[
            (1, "delay 10ms ±2ms, rate 1mbit"),
            (1, "delay 20ms, rate 2mbit"),
        ]);
        assert_eq!(
            prepare(&Egress::new(), &both),
            "qdisc add dev eth0 root handle 1: htb default 0\n\
             class replace dev eth0 parent 1: classid 1:10 htb rate 1000000bit ceil 1000000bit \
             quantum 1514\n\
             class replace dev eth0 parent 1:10 classid 1:11 htb rate 8000bit ceil 1000000bit \
             quantum 1514\n\
             qdisc replace dev eth0 parent 1:11 handle 8011: netem limit 44 delay 30000us 2000us\n"
        );
    }

    #[test]
    fn commands_touch_only_changed_queues() {
        let one = egress(&[(1, "delay 10ms"), (2, "reorder 1%")]);
        let other = egress(&[(1, "delay 10ms"), (3, "rate 8mbit")]);
        let prepared = prepare(&one, &other);
        assert!(!prepared.contains("1:10 "), "{prepared}");
        assert!(
            prepared.contains("handle 21: bfifo limit 500000\n"),
            "{prepared}"
        );
        assert_eq!(
            clear(&one, &other),
            "class del dev eth0 classid 1:19\n\
             class del dev eth0 classid 1:1a\n\
             class del dev eth0 classid 1:18\n"
        );
        assert_eq!(clear(&other, &Egress::new()), "qdisc del dev eth0 root\n");
        assert_eq!(clear(&one, &one) + &prepare(&one, &one), "");
    }

    #[test]
    fn reordered_and_corrupted_packets_use_separate_queues() {
        let line = &egress(&[(2, "reorder 1%, corrupt 1%")])[&Endpoint::Node(Node(2))];
        let classes: Vec<_> = line.leaves().iter().map(|leaf| leaf.class).collect();
        assert_eq!(classes, [0x19, 0x1a, 0x1b, 0x1c]);
        let held = line.qdisc(line.leaves()[3]);
        assert!(held.ends_with("delay 10000us 0us corrupt 100%"), "{held}");
    }

    #[test]
    fn listing_is_matched_by_parent_class() {
        let n2 = Endpoint::Node(Node(2));
        let mut line = EgressLink::to(n2);
        line.add(&"rate 1mbit".parse().unwrap());
        let one = Egress::from([(n2, line)]);
        let class = one[&n2].leaves()[0].class;
        let root = "qdisc htb 1: root refcnt 3 r2q 10 default 0\n";
        let leaf = format!("qdisc bfifo {class:x}: parent 1:{class:x} limit 62500b\n");
        let none = "qdisc noqueue 0: root refcnt 2 \n";
        let needed = format!("{root}{leaf}");
        assert!(matches_listing(&one, &needed) && matches_listing(&Egress::new(), none));
        for wrong in [
            none,
            root,
            &leaf,
            &format!("{needed}{leaf}").replace("1:1", "1:2"),
        ] {
            assert!(!matches_listing(&one, wrong), "{wrong}");
        }
        for left in [needed.as_str(), root, &leaf] {
            assert!(!matches_listing(&Egress::new(), left), "{left}");
        }
    }
}
