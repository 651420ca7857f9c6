//! Generates input for `iptables-restore` and parses the output of `iptables-save -c`.
//!
//! ```text
//!  INPUT ─▶ ORDEAL-IN ─▶ ORDEAL-CUT    one chain per partition: counts and marks packets
//!                     ├▶ marked: DROP
//!                     └▶ ORDEAL-SHAPE  one chain per packet fault: loss, reset, refuse, duplicate
//!  OUTPUT ─▶ ORDEAL-OUT                one chain per packet fault: marks packets for queueing
//!                     └▶ ORDEAL-CLASS  assigns each marked packet to a queue of `eth0`
//! ```
//!
//! Packets are dropped at the receiver, because a sender would notice a local drop and retransmit
//! immediately. All rules are in the `filter` table, so a *batch*, the input of one command, is one
//! transaction. A rule's comment names its *edge* (sender and receiver) and effect, and its counter
//! shows whether the fault had an effect. In names, a *cut* is a partition, and a *shaping* is a
//! packet fault.

use std::collections::BTreeSet;

use super::queues::{CORRUPTED, Egress, HELD, QUEUED};
use crate::{
    network::{address_of, veth::INTERFACE},
    node::{Edge, Endpoint},
    shaping::{PPM_MAX, PacketEffect, Shaping},
};

/// The comment label of a rule that counts all packets on an edge.
const ALL: &str = "packets";
/// The comment label of a partition's rule.
const CUT: &str = "cut";

/// The text that precedes the edge and label in a rule's comment.
const COMMENT: &str = "--comment \"";

/// Returns the name of the inbound chain of fault `id`.
pub(super) fn chain(id: u64) -> String {
    format!("ORDEAL-{id}")
}

/// Returns the name of the outbound chain of packet fault `id`.
pub(super) fn chain_out(id: u64) -> String {
    format!("ORDEAL-{id}-OUT")
}

/// The base chains that every namespace has, without their `ORDEAL-` prefix.
const CHAINS: [&str; 5] = ["IN", "CUT", "SHAPE", "OUT", "CLASS"];
/// The rules of `ORDEAL-IN`, in order.
const INBOUND_RULES: [&str; 3] = [
    "ORDEAL-IN -j ORDEAL-CUT",
    "ORDEAL-IN -m mark --mark 0x1/0x1 -j DROP",
    "ORDEAL-IN -j ORDEAL-SHAPE",
];
/// The jump from the built-in `INPUT` chain.
const HOOK_IN: &str = "-j ORDEAL-IN";
/// The jumps from the built-in `OUTPUT` chain, in order.
const HOOKS_OUT: [&str; 2] = ["-j ORDEAL-OUT", "-j ORDEAL-CLASS"];

/// Returns the batch that creates the base chains.
pub(super) fn scaffold() -> String {
    repair("").expect("an empty rule set needs the base chains")
}

/// Returns the batch that restores the parts of [`scaffold`] missing from `listed`, the output of
/// `-S`, or `None` if nothing is missing. Installed faults are preserved.
pub(super) fn repair(listed: &str) -> Option<String> {
    let has = |rule: &str| listed.lines().any(|line| line == rule);
    let mut text = String::new();
    for chain in CHAINS {
        if !has(&format!("-N ORDEAL-{chain}")) {
            text.push_str(&format!(":ORDEAL-{chain} - [0:0]\n"));
        }
    }

    // The order of the inbound rules matters, so if any is missing, all are written again.
    let steps = INBOUND_RULES.map(|step| format!("-A {step}\n"));
    if !steps.iter().all(|step| has(step.trim_end())) {
        if has("-N ORDEAL-IN") {
            text += "-F ORDEAL-IN\n";
        }
        text += &steps.concat();
    }

    if !has(&format!("-A INPUT {HOOK_IN}")) {
        text.push_str(&format!("-I INPUT 1 {HOOK_IN}\n"));
    }
    // The two jumps from `OUTPUT` must also stay in order, so both are inserted again.
    let is_hooked = |hook: &&str| has(&format!("-A OUTPUT {hook}"));
    if !HOOKS_OUT.iter().all(is_hooked) {
        for hook in HOOKS_OUT.into_iter().filter(is_hooked) {
            text.push_str(&format!("-D OUTPUT {hook}\n"));
        }
        for (position, hook) in (1..).zip(HOOKS_OUT) {
            text.push_str(&format!("-I OUTPUT {position} {hook}\n"));
        }
    }

    (!text.is_empty()).then(|| batch(&text))
}

/// Returns the batch that removes the base chains created by [`scaffold`].
pub(super) fn dismantle() -> String {
    let mut text =
        String::from("-D INPUT -j ORDEAL-IN\n-D OUTPUT -j ORDEAL-OUT\n-D OUTPUT -j ORDEAL-CLASS\n");
    for verb in ["-F", "-X"] {
        for chain in CHAINS {
            text.push_str(&format!("{verb} ORDEAL-{chain}\n"));
        }
    }
    batch(&text)
}

/// Returns the batch that blocks `edges`, to be run in the namespace of their destination.
pub(super) fn cut(id: u64, edges: &[Edge]) -> String {
    let chain = chain(id);
    let mut text = format!(":{chain} - [0:0]\n");
    for edge in edges {
        let from = address_of(edge.from);
        let label = comment(*edge, CUT);
        text.push_str(&format!(
            "-A {chain} -s {from}/32 {label} -j MARK --set-xmark 0x1/0x1\n"
        ));
    }
    text.push_str(&format!("-A ORDEAL-CUT -j {chain}\n"));
    batch(&text)
}

/// Returns the lines that remove the rules of [`cut`].
pub(super) fn uncut(id: u64) -> String {
    unhook("ORDEAL-CUT", &chain(id))
}

/// Returns the lines that delete the jump from the chain `from` to `chain`, and then `chain`
/// itself.
fn unhook(from: &str, chain: &str) -> String {
    format!("-D {from} -j {chain}\n-F {chain}\n-X {chain}\n")
}

/// Returns the lines that apply `shaping` in the namespace of `site`, for the `edges` that start or
/// end there.
pub(super) fn shape(id: u64, site: Endpoint, edges: &BTreeSet<Edge>, shaping: &Shaping) -> String {
    let into = chain(id);
    let out = chain_out(id);
    let mut text = format!(":{into} - [0:0]\n:{out} - [0:0]\n");
    for edge in edges {
        if edge.to == site {
            shape_in(&mut text, &into, *edge, shaping);
        }
        if edge.from == site {
            shape_out(&mut text, &out, *edge, shaping);
        }
    }
    text.push_str(&format!(
        "-A ORDEAL-SHAPE -j {into}\n-A ORDEAL-OUT -j {out}\n"
    ));
    text
}

/// Returns the lines that remove the rules of [`shape`].
pub(super) fn unshape(id: u64) -> String {
    let out = unhook("ORDEAL-OUT", &chain_out(id));
    unhook("ORDEAL-SHAPE", &chain(id)) + &out
}

/// Returns the lines that assign marked packets to queues, replacing all previous assignments.
pub(super) fn classify(egress: &Egress) -> String {
    let mut text = String::from("-F ORDEAL-CLASS\n");
    for (to, link) in egress {
        let to = address_of(*to);
        let mask = QUEUED | HELD | CORRUPTED;
        for leaf in link.leaves() {
            let mark = leaf.marks;
            let class = leaf.class;
            text.push_str(&format!(
                "-A ORDEAL-CLASS -d {to}/32 -m mark --mark {mark:#x}/{mask:#x} \
                 -j CLASSIFY --set-class 1:{class:x}\n"
            ));
        }
    }
    text
}

/// Wraps `lines` in one transaction on the `filter` table.
pub(super) fn batch(lines: &str) -> String {
    format!("*filter\n{lines}COMMIT\n")
}

/// Returns true if `shaping` needs a queue, and therefore rules on the sender's side.
pub(super) fn is_queued(shaping: &Shaping) -> bool {
    let is_queue = |effect| matches!(kernel_mechanism(effect), KernelMechanism::Queue(_));
    shaping.effects().any(is_queue)
}

/// The way in which iptables and tc implement a packet effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KernelMechanism {
    /// An inbound rule, given as its match arguments and its target. `RECEIVER` in the target is a
    /// placeholder for the receiver's address.
    Rule(&'static str, &'static str),
    /// A queue on the sender's interface. A fraction of the packets gets these marks; if they are
    /// 0, the effect applies to all packets.
    Queue(u32),
    /// No implementation exists.
    Unsupported,
}

pub(super) fn kernel_mechanism(effect: PacketEffect) -> KernelMechanism {
    match effect {
        PacketEffect::Loss => KernelMechanism::Rule("", "DROP"),
        PacketEffect::Duplicate => KernelMechanism::Rule("", "TEE --gateway RECEIVER"),
        // Exclude RST segments, so that the reset sent to the other end can pass.
        PacketEffect::Reset => KernelMechanism::Rule("-p tcp -m tcp ! --tcp-flags RST RST", REJECT),
        PacketEffect::Refuse => KernelMechanism::Rule("-p tcp -m tcp --syn", REJECT),
        PacketEffect::Delay | PacketEffect::Rate => KernelMechanism::Queue(0),
        PacketEffect::Reorder => KernelMechanism::Queue(HELD),
        PacketEffect::Corrupt => KernelMechanism::Queue(CORRUPTED),
        PacketEffect::CorruptDeliver => KernelMechanism::Unsupported,
    }
}

/// Appends the receiver's rules for `edge`: one for each effect that needs no queue.
fn shape_in(text: &mut String, chain: &str, edge: Edge, shaping: &Shaping) {
    // Duplicates arrive on the loopback interface, so they do not match again.
    let matches = format!("-A {chain} -i {INTERFACE} -s {}/32", address_of(edge.from));
    // One rule counts all packets of the edge. If the fault has a queue, the sender has that rule.
    if !is_queued(shaping) {
        text.push_str(&format!("{matches} {}\n", comment(edge, ALL)));
    }
    let receiver = address_of(edge.to).to_string();
    for effect in shaping.effects() {
        let KernelMechanism::Rule(filter, target) = kernel_mechanism(effect) else {
            continue;
        };
        let target = target.replace("RECEIVER", &receiver);
        let chance = chance(shaping.share(effect));
        let label = comment(edge, effect.name());
        text.push_str(&format!(
            "{matches} {filter} {chance} {label} -j {target}\n"
        ));
    }
}

const REJECT: &str = "REJECT --reject-with tcp-reset";

/// Appends the sender's rules for `edge`, which mark its packets for the queues.
fn shape_out(text: &mut String, chain: &str, edge: Edge, shaping: &Shaping) {
    let matches = format!("-A {chain} -d {}/32", address_of(edge.to));
    if !is_queued(shaping) {
        return;
    }
    let label = comment(edge, ALL);
    text.push_str(&format!(
        "{matches} {label} -j MARK --or-mark {QUEUED:#x}\n"
    ));
    for effect in shaping.effects() {
        let KernelMechanism::Queue(marks) = kernel_mechanism(effect) else {
            continue;
        };
        let label = comment(edge, effect.name());
        let marked = match marks {
            // The effect applies to every packet, so its rule only counts them.
            0 => label,
            _ => {
                let chance = chance(shaping.share(effect));
                format!("{chance} {label} -j MARK --or-mark {marks:#x}")
            }
        };
        text.push_str(&format!("{matches} {marked}\n"));
    }
}

fn comment(edge: Edge, kind: &str) -> String {
    format!("-m comment {COMMENT}{edge} {kind}\"")
}

/// Returns the number of rules in `rules` whose counters [`counts`] reads.
pub(super) fn counting(rules: &str) -> usize {
    rules.matches(COMMENT).count()
}

/// Returns the match arguments that select `share` packets per million at random.
fn chance(share: u32) -> String {
    if share == PPM_MAX {
        return String::new();
    }
    let whole = share / PPM_MAX;
    let millionths = share % PPM_MAX;
    format!("-m statistic --mode random --probability {whole}.{millionths:06}")
}

/// The packet counter of one rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct RuleCount {
    pub(super) edge: Edge,
    /// The effect whose packets the rule counts, or `None` if it counts all on the edge.
    pub(super) effect: Option<PacketEffect>,
    pub(super) packets: u64,
}

/// Parses the counters of fault `id` from `saved`, the output of `iptables-save -c`. Returns `None`
/// if the fault's chains do not exist.
pub(super) fn counts(saved: &str, id: u64) -> Option<Vec<RuleCount>> {
    let chains = [chain(id), chain_out(id)];
    let exists = chains.iter().any(|chain| declares(saved, chain));
    let counts = saved.lines().filter_map(|line| saved_count(line, &chains));
    exists.then(|| counts.collect())
}

/// Returns true if `saved`, the output of `iptables-save`, has `chain`.
pub(super) fn declares(saved: &str, chain: &str) -> bool {
    let start = format!(":{chain} ");
    saved.lines().any(|line| line.starts_with(&start))
}

/// Parses `[12:3456] -A CHAIN … --comment "n1 -> n2 loss" …`.
fn saved_count(line: &str, chains: &[String]) -> Option<RuleCount> {
    let (counters, rule) = line.strip_prefix('[')?.split_once("] -A ")?;
    let (packets, _) = counters.split_once(':')?;
    count(rule, packets, chains)
}

/// Parses `CHAIN … --comment "n1 -> n2 loss" …`.
pub(super) fn count(rule: &str, packets: &str, chains: &[String]) -> Option<RuleCount> {
    let (chain, rest) = rule.split_once(' ')?;
    if !chains.iter().any(|known| known == chain) {
        return None;
    }
    let (_, label) = rest.split_once(COMMENT)?;
    let (label, _) = label.split_once('"')?;
    let (edge, kind) = label.rsplit_once(' ')?;
    Some(RuleCount {
        edge: edge.parse().ok()?,
        effect: PacketEffect::from_name(kind),
        packets: packets.parse().ok()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repair_restores_base_chains_in_order() {
        let all = "\
            -N ORDEAL-IN\n-N ORDEAL-CUT\n-N ORDEAL-SHAPE\n-N ORDEAL-OUT\n-N ORDEAL-CLASS\n\
            -A INPUT -j ORDEAL-IN\n-A OUTPUT -j ORDEAL-OUT\n-A OUTPUT -j ORDEAL-CLASS\n\
            -A ORDEAL-IN -j ORDEAL-CUT\n\
            -A ORDEAL-IN -m mark --mark 0x1/0x1 -j DROP\n\
            -A ORDEAL-IN -j ORDEAL-SHAPE\n";
        assert_eq!(repair(all), None);
        let without = |line: &str| repair(&all.replace(line, "")).unwrap();
        assert_eq!(
            without("-A OUTPUT -j ORDEAL-OUT\n"),
            "*filter\n-D OUTPUT -j ORDEAL-CLASS\n\
             -I OUTPUT 1 -j ORDEAL-OUT\n-I OUTPUT 2 -j ORDEAL-CLASS\nCOMMIT\n"
        );
        assert_eq!(
            without("-A ORDEAL-IN -j ORDEAL-CUT\n"),
            "*filter\n-F ORDEAL-IN\n-A ORDEAL-IN -j ORDEAL-CUT\n\
             -A ORDEAL-IN -m mark --mark 0x1/0x1 -j DROP\n\
             -A ORDEAL-IN -j ORDEAL-SHAPE\nCOMMIT\n"
        );
        assert!(without("-N ORDEAL-CLASS\n").contains(":ORDEAL-CLASS - [0:0]\n"));
    }

    #[test]
    fn share_is_formatted_as_a_probability() {
        assert_eq!(chance(PPM_MAX), "");
        assert!(chance(100_000).ends_with("0.100000"));
        assert!(chance(1).ends_with("0.000001"));
    }
}
