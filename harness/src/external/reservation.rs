//! Keeps two runs on this machine from using one external node at the same time. Each would take
//! the effects of the other's faults for failures of the system.

use std::io;
use std::net::SocketAddr;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{self, UnixDatagram};

/// The exclusive use of some nodes, until it is dropped or the process exits.
///
/// Each node has a name in the abstract socket namespace. Like the nodes' addresses, such names
/// belong to a network namespace, and they leave no file behind.
pub(crate) struct Reservation {
    _sockets: Vec<UnixDatagram>,
}

impl Reservation {
    /// Reserves all of `nodes`, or returns `None` if another run has one of them.
    pub(crate) fn try_new(nodes: &[SocketAddr]) -> io::Result<Option<Self>> {
        let mut nodes = nodes.to_vec();
        // With a common order, one of two competing runs gets all of its nodes.
        nodes.sort_unstable();
        let bind = |node: &SocketAddr| {
            let name = format!("ordeal/external/{node}");
            UnixDatagram::bind_addr(&net::SocketAddr::from_abstract_name(name)?)
        };
        match nodes.iter().map(bind).collect() {
            Ok(sockets) => Ok(Some(Reservation { _sockets: sockets })),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => Ok(None),
            Err(error) => Err(error),
        }
    }
}
