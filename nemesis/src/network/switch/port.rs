//! One port of the switch. Reading it yields the packets that a namespace sends on `eth0`, and
//! writing to it delivers packets to that `eth0`.

use std::{
    io::{self, IoSlice, IoSliceMut},
    os::fd::{AsFd, BorrowedFd, OwnedFd},
};

use rustix::io::{Errno, readv, writev};

use crate::{
    network::{
        NetworkError, TcpBackoff, address_of,
        endpoint::{QUEUE_PACKETS, failed, prepare},
        netlink,
        veth::{INTERFACE, hub_end, mac},
    },
    node::Endpoint,
    sys,
};

/// The length of an Ethernet header: destination, source and type.
const HEADER: usize = 14;

/// The buffer size of a packet socket in bytes.
const BUFFER_BYTES: usize = 64 << 20;

#[derive(Debug)]
pub(super) struct Port {
    device: OwnedFd,
    /// The Ethernet header for outgoing frames on a packet socket. It is empty for a TUN device,
    /// which carries bare IP packets.
    header: Vec<u8>,
}

impl Port {
    /// Opens a TUN device as `eth0` in the calling thread's namespace. Also returns whether that
    /// namespace caps the TCP backoff.
    pub(super) fn open_tun(
        of: Endpoint,
        mtu: u16,
        backoff: TcpBackoff,
    ) -> Result<(Self, bool), NetworkError> {
        let tun = sys::open_tun().map_err(|source| NetworkError::Tun {
            advice: advice(&source),
            source,
        })?;
        let bounds_tcp_backoff = prepare(of, backoff)?;
        let device = sys::configure_interface(tun, INTERFACE, address_of(of), mtu)
            .map_err(|error| failed(of, error))?;
        netlink::set_queue_length(INTERFACE, QUEUE_PACKETS)
            .map_err(|source| failed(of, ("set the queue length", source)))?;
        netlink::route_group_traffic(INTERFACE)
            .map_err(|source| failed(of, ("add the multicast routes", source)))?;
        let header = Vec::new();
        Ok((Self { device, header }, bounds_tcp_backoff))
    }

    /// Opens a packet socket on the hub's end of the veth of endpoint `of`, and brings that end up.
    /// The calling thread must be in the hub namespace.
    pub(super) fn open_packet(of: Endpoint) -> Result<Self, NetworkError> {
        let hub_end = hub_end(of);
        let index = nix::net::if_::if_nametoindex(hub_end.as_str())
            .map_err(|errno| failed(of, ("find the veth", errno.into())))?;
        let device =
            sys::open_packet_socket(index, BUFFER_BYTES).map_err(|error| failed(of, error))?;
        netlink::raise(&hub_end).map_err(|source| failed(of, ("bring the veth up", source)))?;
        // The source address belongs to no endpoint, and the type is IPv4.
        let header = [&mac(of)[..], &[0x02, 0, 10, 77, 0xff, 0xff], &[0x08, 0x00]].concat();
        Ok(Self { device, header })
    }

    /// Returns the number of packets dropped since the last call because the receive buffer was
    /// full. Returns 0 for a TUN device, whose own queue holds 10,000 packets.
    pub(super) fn overrun(&self) -> u64 {
        sys::overrun(&self.device).unwrap_or(0)
    }

    /// Reads one packet, or fails if none is available.
    pub(super) fn read(&self, packet: &mut [u8]) -> Result<usize, Errno> {
        let header = &mut [0; HEADER][..self.header.len()];
        let mut parts = [IoSliceMut::new(header), IoSliceMut::new(packet)];
        readv(&self.device, &mut parts).map(|length| length.saturating_sub(self.header.len()))
    }

    /// Writes one packet, or fails if the device cannot accept it without blocking.
    pub(super) fn write(&self, packet: &[u8]) -> Result<(), Errno> {
        let parts = [IoSlice::new(&self.header), IoSlice::new(packet)];
        writev(&self.device, &parts).map(drop)
    }
}

impl AsFd for Port {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.device.as_fd()
    }
}

fn advice(source: &io::Error) -> &'static str {
    match source.kind() {
        io::ErrorKind::NotFound => {
            "run `sudo modprobe tun`, or start the container with `--device /dev/net/tun`"
        }
        io::ErrorKind::PermissionDenied => {
            "use sudo or run `sudo chmod 0666 /dev/net/tun` (udev's default mode); if access is \
             still denied, check `findmnt -T /dev/net/tun` for `nodev`"
        }
        _ => "the switch needs a TUN device for each node",
    }
}
