//! The fault backends of a run without namespaces, and the faults that they cannot inject.
//!
//! The network of such a run is the *relay*, which redirects the nodes' socket calls with seccomp
//! and forwards their traffic on the loopback interface.

use std::sync::Arc;

use crate::{
    clock::VdsoClocks,
    disk::SeccompDisks,
    fault::{DiskFaultKind, FaultKind, FaultSpec, properties::NetworkFeature},
    mark::Mark,
    network::{NetworkError, Relay, localhost::Localhost},
};

/// The reason why a fault of the simulated disk is impossible.
pub(crate) const NEEDS_FUSE: &str = "it needs the simulated disk, and so namespaces and FUSE";

/// Creates the network for `nodes` nodes. `mark` is the tag that identifies the run's processes. A
/// process can have only one seccomp listener, so the network also passes each node's system calls
/// to the backends for `disks` and `clocks`.
///
/// # Errors
///
/// Fails if `nodes` is out of range, or the relay cannot be started.
pub fn create_relay(
    mark: Mark,
    nodes: u16,
    disks: Option<Arc<SeccompDisks>>,
    clocks: Option<Arc<VdsoClocks>>,
) -> Result<Relay, NetworkError> {
    create_routing_relay(mark, nodes, disks, clocks, None)
}

/// Does the same as [`create_relay`]. With `localhost`, the nodes reach each other on loopback
/// addresses.
///
/// # Errors
///
/// Fails if `nodes` is out of range, or the relay cannot be started.
pub fn create_routing_relay(
    mark: Mark,
    nodes: u16,
    disks: Option<Arc<SeccompDisks>>,
    clocks: Option<Arc<VdsoClocks>>,
    localhost: Option<&Arc<Localhost>>,
) -> Result<Relay, NetworkError> {
    Relay::create(mark, nodes, localhost, move |node| {
        let disk = disks.as_ref().and_then(|disks| disks.interceptor(node));
        let clock = clocks.as_ref().and_then(|clocks| clocks.interceptor(node));
        disk.into_iter().chain(clock).collect()
    })
}

/// Returns the reason why `fault` needs namespaces, if it does.
pub fn needs_namespaces(fault: &FaultSpec) -> Option<String> {
    if fault.holds_event() {
        return Some("holding a protocol event needs namespaces and FUSE".to_owned());
    }

    match fault.action.network_feature() {
        Some(NetworkFeature::Gates) => return Some("a gate needs namespaces".to_owned()),
        Some(NetworkFeature::Effects(shaping)) => {
            let mut effects = shaping.effects();
            if let Some(effect) = effects.find(|effect| !Relay::EFFECTS.contains(effect)) {
                return Some(format!("the packet effect `{effect}` needs namespaces"));
            }
        }
        Some(NetworkFeature::Tap) | None => {}
    }

    let needs_fuse = matches!(fault.class(), FaultKind::PowerLoss | FaultKind::Damage)
        || fault.watches_disk()
        || fault
            .disk_fault_kind()
            .is_some_and(DiskFaultKind::needs_fuse);
    needs_fuse.then(|| NEEDS_FUSE.to_owned())
}
