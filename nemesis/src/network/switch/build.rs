//! Creates the switch's devices: TUN if it is available, and otherwise packet sockets on veth
//! pairs.

use std::io;

use super::{Ports, SwitchOptions, port::Port};
use crate::{
    network::{Namespace, NetworkError, endpoint::failed, endpoints, veth::VethPairs},
    node::{Endpoint, Node},
    sys,
};

/// The namespaces of a switch and the links to them.
#[derive(Debug)]
pub(super) struct Wiring {
    pub(super) namespaces: Vec<Namespace>,
    pub(super) bounds_tcp_backoff: bool,
    /// A description of the devices, for display.
    pub(super) device_kind: String,
    /// The veth pairs, if packet sockets are used.
    pub(super) veth: Option<VethPairs>,
}

/// Creates the namespaces and their ports. The clients' port comes first, then n1's, and so on.
pub(super) fn wire(
    nodes: u16,
    options: &SwitchOptions,
) -> Result<(Wiring, Vec<Port>), NetworkError> {
    match options.ports {
        Ports::Tun => over_tun(nodes, options),
        Ports::Packet => over_packet_sockets(nodes, options, "as requested"),
        Ports::Auto => match sys::open_tun() {
            Err(error) if is_inaccessible(&error) => {
                over_packet_sockets(nodes, options, "/dev/net/tun is unavailable")
            }
            // Any other error recurs in `over_tun`, which reports it with a suggested fix.
            _ => over_tun(nodes, options),
        },
    }
}

/// Returns true if `error` means that TUN is missing or forbidden, rather than malfunctioning.
fn is_inaccessible(error: &io::Error) -> bool {
    let kind = error.kind();
    kind == io::ErrorKind::NotFound
        || kind == io::ErrorKind::PermissionDenied
        || error.raw_os_error() == Some(libc::ENODEV)
        || error.raw_os_error() == Some(libc::ENXIO)
}

fn over_tun(nodes: u16, options: &SwitchOptions) -> Result<(Wiring, Vec<Port>), NetworkError> {
    let (port, mut bounds_tcp_backoff) =
        Port::open_tun(Endpoint::Clients, options.mtu, options.backoff)?;
    let mut ports = vec![port];
    let mut namespaces = Vec::new();
    for (namespace, (port, bounds)) in tun_ports(Node::first(nodes), options)? {
        namespaces.push(namespace);
        ports.push(port);
        bounds_tcp_backoff &= bounds;
    }
    let wiring = Wiring {
        namespaces,
        bounds_tcp_backoff,
        device_kind: "TUN".to_owned(),
        veth: None,
    };
    Ok((wiring, ports))
}

/// A port, and whether its namespace caps the TCP backoff.
type TunPort = (Port, bool);

/// Creates a namespace and a TUN port for each of `nodes`.
pub(super) fn tun_ports(
    nodes: impl IntoIterator<Item = Node>,
    options: &SwitchOptions,
) -> Result<Vec<(Namespace, TunPort)>, NetworkError> {
    let SwitchOptions { mtu, backoff, .. } = *options;
    Namespace::create_each(nodes, move |node| Port::open_tun(node.into(), mtu, backoff))
}

fn over_packet_sockets(
    nodes: u16,
    options: &SwitchOptions,
    why: &str,
) -> Result<(Wiring, Vec<Port>), NetworkError> {
    let uses_arp = false;
    let veth = VethPairs::create(nodes, options.mtu, uses_arp, options.backoff)?;
    let open = move || endpoints(nodes).map(Port::open_packet).collect();
    let opened: io::Result<Result<_, _>> = veth.hub.run(open);
    let ports = opened
        .map_err(|source| failed(Endpoint::Clients, ("enter the hub namespace", source)))??;
    veth.await_carrier()?;
    let wiring = Wiring {
        namespaces: veth.nodes.clone(),
        bounds_tcp_backoff: veth.bounds_tcp_backoff,
        device_kind: format!("packet sockets and veth ({why})"),
        veth: Some(veth),
    };
    Ok((wiring, ports))
}
