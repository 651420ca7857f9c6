//! Tests which network faults iptables and tc can inject on this machine, for `ordeal doctor` and
//! for the choice of a backend. Each mechanism is probed separately, because each needs its own
//! kernel module, and yields one [`Row`] of results.

use std::collections::{BTreeMap, BTreeSet};

use super::Row;
use crate::{
    fault::{
        FaultClass, PacketEffect,
        packets::probe as packets,
        partition::probe::{PARTITION, cut},
    },
    network::{Backend, Iptables, IptablesOptions},
    probe::{ProbeBudget, ProbeError, ProbeResult, with_retry},
    sandbox::Sandbox,
};

const PARTITION_MECHANISM: &str = "iptables MARK and DROP";
pub(super) const NETEM: &str = "tc netem";

/// Returns the position of the row for `effect` in the output, and the mechanism that implements
/// the effect.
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

/// Probes the iptables and tc features that `classes` and `effects` need. Returns one row per
/// mechanism.
pub(super) fn examine(
    sandbox: &Sandbox,
    classes: &BTreeSet<FaultClass>,
    effects: &BTreeSet<PacketEffect>,
) -> Vec<Row> {
    // The effects to probe, by the position and the name of their mechanism. The entry for
    // partitions comes first, and has no effects.
    let mut needed = BTreeMap::new();
    if classes.contains(&FaultClass::Partition) {
        needed.insert((0, PARTITION_MECHANISM), Vec::new());
    }
    if classes.contains(&FaultClass::Packet) {
        for effect in effects {
            needed.entry(mechanism(*effect)).or_default().push(*effect);
        }
    }
    if needed.is_empty() {
        return Vec::new();
    }

    let network = with_retry(|_| Ok(Iptables::create(sandbox, 1, &IptablesOptions::default())?));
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
                Ok(network) => with_retry(|budget| attempt(network, &effects, budget)),
                Err(why) => Err(why.clone()),
            },
            effects,
        }
    };
    needed.into_iter().map(row).collect()
}

/// Probes `effects`, or a partition if `effects` is empty.
fn attempt(network: &Iptables, effects: &[PacketEffect], budget: &ProbeBudget) -> ProbeResult {
    if effects.is_empty() {
        return cut(network, budget);
    }
    let result = packets::attempt(network, effects.iter().copied(), budget);
    result.map_err(|error| match error {
        ProbeError::QdiscRejected(error) if mechanism(effects[0]).1 == NETEM => no_netem(&error),
        other => other,
    })
}

fn no_netem(error: &str) -> ProbeError {
    ProbeError::Unsupported {
        reason: "netem is unavailable".to_owned(),
        remedy: format!(
            "run `sudo modprobe sch_netem` (on Ubuntu, first `sudo apt install \
             linux-modules-extra-$(uname -r)`), or use `--network switch`; the error was: {error}"
        ),
    }
}
