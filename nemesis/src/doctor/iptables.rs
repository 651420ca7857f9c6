//! What iptables and tc can do here, effect by effect: each needs something of its own.

use std::collections::{BTreeMap, BTreeSet};

use super::Row;
use crate::{
    fault::{
        FaultClass, PacketEffect,
        packets::probe as packets,
        partition::probe::{PARTITION, cut},
    },
    network::{Backend, Iptables, IptablesOptions},
    probe::{ProbeBudget, ProbeError, ProbeResult, in_time},
    sandbox::Sandbox,
};

const CUT: &str = "iptables: a chain that marks, DROP";
const NETEM: &str = "tc netem";

/// By which means an effect comes about, behind the place of its row in what is printed.
fn mechanism(effect: PacketEffect) -> (u8, &'static str) {
    match effect {
        PacketEffect::Loss => (1, "iptables -m statistic, DROP"),
        PacketEffect::Duplicate => (2, "iptables TEE"),
        PacketEffect::Reset | PacketEffect::Refuse => {
            (3, "iptables REJECT --reject-with tcp-reset")
        }
        PacketEffect::Rate => (4, "tc htb"),
        PacketEffect::Delay | PacketEffect::Reorder | PacketEffect::Corrupt => (5, NETEM),
        PacketEffect::CorruptDeliver => (6, "none"),
    }
}

/// Tries what these faults need of iptables and tc: a row for each means.
pub(super) fn examine(
    inside: &Sandbox,
    classes: &BTreeSet<FaultClass>,
    effects: &BTreeSet<PacketEffect>,
) -> Vec<Row> {
    let mut needed = BTreeMap::new();
    if classes.contains(&FaultClass::Partition) {
        needed.insert((0, CUT), Vec::new());
    }
    if classes.contains(&FaultClass::Packet) {
        for effect in effects {
            needed.entry(mechanism(*effect)).or_default().push(*effect);
        }
    }
    if needed.is_empty() {
        return Vec::new();
    }
    let network = in_time(|_| Ok(Iptables::create(inside, 1, &IptablesOptions::default())?));
    let row = |((_, mechanism), effects): (_, Vec<PacketEffect>)| {
        let (fault, probe) = if effects.is_empty() {
            (FaultClass::Partition, PARTITION.description.to_owned())
        } else {
            (FaultClass::Packet, packets::probes(&effects))
        };
        Row {
            fault,
            backend: Some(Backend::Iptables),
            mechanism,
            probe,
            result: match &network {
                Ok(network) => in_time(|budget| attempt(network, &effects, budget)),
                Err(why) => Err(why.clone()),
            },
            effects,
        }
    };
    needed.into_iter().map(row).collect()
}

/// A cut, where there are no effects.
fn attempt(network: &Iptables, effects: &[PacketEffect], budget: &ProbeBudget) -> ProbeResult {
    if effects.is_empty() {
        return cut(network, budget);
    }
    let tried = packets::attempt(network, effects.iter().copied(), budget);
    tried.map_err(|error| match error {
        ProbeError::Failed(why) if mechanism(effects[0]).1 == NETEM => {
            ProbeError::Failed(with_netem(why))
        }
        other => other,
    })
}

fn with_netem(why: String) -> String {
    if !why.contains("qdisc") {
        return why;
    }
    format!(
        "{why}; this kernel has no netem: try `sudo modprobe sch_netem`, on Ubuntu after `sudo apt \
         install linux-modules-extra-$(uname -r)`, or use the switch"
    )
}
