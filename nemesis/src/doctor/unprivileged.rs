//! Probes the fault backends that need no namespaces.

use std::collections::BTreeSet;

use super::{Row, probe_class, probed_classes, seccomp};
use crate::{
    fault::{FaultClass, PacketEffect, partition},
    mark::Mark,
    network::{Network, Relay},
    probe::with_retry,
    schedule::FaultPlan,
    unprivileged::{NEEDS_FUSE, create_relay},
};

const MECHANISM: &str = "relay on the loopback interface, with seccomp user notification";

/// Probes the faults of `plan`, or all fault classes if there is none.
pub fn examine_unprivileged(mark: Mark, plan: Option<&FaultPlan>) -> Vec<Row> {
    let classes = plan.map_or(FaultClass::ALL.into(), probed_classes);
    let effects = plan.map_or(Relay::EFFECTS.into(), FaultPlan::effects);
    // The probes act as a client, whose refused connections the relay resets.
    let as_client = |effect| match effect {
        PacketEffect::Refuse => PacketEffect::Reset,
        effect => effect,
    };
    let effects = BTreeSet::from_iter(effects.into_iter().map(as_client));

    let relay = with_retry(|_| Ok(create_relay(mark, 1, None, None)?));
    let network = relay.as_ref().map(|relay| relay as &dyn Network);

    let examine = |class| {
        let mut row = match class {
            FaultClass::Disk => return Some(seccomp::examine_with_relay(mark)),
            _ if class.needs_disk() => probe_class(class, None, Err(&NEEDS_FUSE.into()), &effects)?,
            _ => probe_class(class, None, network, &effects)?,
        };

        // A row that names a network backend was probed on the relay instead.
        if row.backend.take().is_some() {
            row.mechanism = MECHANISM;
        }

        if class == FaultClass::Partition
            && row.is_available()
            && let Ok(network) = network
        {
            let streams = with_retry(|budget| partition::probe::cut_stream(network, budget));
            row.result = streams.and(row.result);
        }
        Some(row)
    };
    classes.into_iter().filter_map(examine).collect()
}
