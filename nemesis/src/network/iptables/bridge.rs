//! The bridge that connects all veth pairs in the hub namespace.

use crate::{
    network::{Namespace, NetworkError, endpoint::failed, endpoints, netlink, veth::hub_end},
    node::Endpoint,
};

/// Creates the bridge in `hub`, and attaches the veth of every endpoint.
pub(super) fn join(hub: &Namespace, nodes: u16) -> Result<(), NetworkError> {
    const BRIDGE: &str = "br0";
    let work = move || {
        // Keep bridged packets out of the hub's own iptables. The setting exists only on kernels
        // that would filter them.
        let _ = std::fs::write("/proc/sys/net/bridge/bridge-nf-call-iptables", "0");
        netlink::add_bridge(BRIDGE).map_err(|source| ("create the bridge", source))?;
        netlink::raise(BRIDGE).map_err(|source| ("bring the bridge up", source))?;
        let index = nix::net::if_::if_nametoindex(BRIDGE)
            .map_err(|errno| ("find the bridge", errno.into()))?;
        for end in endpoints(nodes) {
            netlink::enslave(&hub_end(end), index)
                .map_err(|source| ("attach a veth to the bridge", source))?;
        }
        Ok(())
    };
    let joined = hub
        .run(work)
        .unwrap_or_else(|e| Err(("enter the hub namespace", e)));
    joined.map_err(|error| failed(Endpoint::Clients, error))
}
