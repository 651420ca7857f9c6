//! Tests which faults can be injected without namespaces. The network is then the *relay*, which
//! forwards the nodes' connections on the loopback interface.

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

/// Probes the faults of `plan`, or all fault classes if there is none, and returns one row of
/// results for each class. `mark` is the tag that identifies this run's processes.
pub fn examine_unprivileged(mark: Mark, plan: Option<&FaultPlan>) -> Vec<Row> {
    let classes = plan.map_or(FaultClass::ALL.into(), probed_classes);
    let effects = plan.map_or(Relay::EFFECTS.into(), FaultPlan::effects);
    // The probes connect as a client. The relay refuses a client's connection by accepting and
    // resetting it, so the effect `refuse` is probed as `reset`.
    let as_client = |effect| match effect {
        PacketEffect::Refuse => PacketEffect::Reset,
        effect => effect,
    };
    let effects = BTreeSet::from_iter(effects.into_iter().map(as_client));

    let relay = with_retry(|_| Ok(create_relay(mark, 1, None, None)?));
    let network = relay.as_ref().map(|relay| relay as &dyn Network);

    let examine = |class| {
        let mut row = match class {
            // Seccomp can fail disk calls. The other disk faults need FUSE, and so are unavailable.
            FaultClass::Disk => return Some(seccomp::examine_with_relay(mark)),
            _ if class.needs_disk() => probe_class(class, None, Err(&NEEDS_FUSE.into()), &effects)?,
            _ => probe_class(class, None, network, &effects)?,
        };

        // `probe_class` labels network faults with the switch, but the relay was probed instead.
        if row.backend.is_some() {
            row.backend = None;
            row.mechanism = MECHANISM;
        }

        // The relay blocks TCP streams in another way than datagrams, so they need their own probe.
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
