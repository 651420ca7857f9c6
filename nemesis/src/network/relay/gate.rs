//! A TCP socket of the relay, at which the kernel drops packets during a partition.
//!
//! The sender gets no acknowledgments, so it retransmits, backs off and times out as on a real
//! network. Merely not reading would answer its keepalives, and accept its new connections.

use std::{io, net::SocketAddrV4, os::fd::OwnedFd, time::Duration};

use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, socket_with, sockopt};

use crate::sys;

/// The flags of every socket of the relay.
pub(super) const FLAGS: SocketFlags = SocketFlags::NONBLOCK.union(SocketFlags::CLOEXEC);

/// The idle time after which a healed connection checks whether its peer has given up meanwhile.
const KEEPALIVE: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Gate {
    pub(super) socket: OwnedFd,
    /// While the gate is closed, the socket's count of dropped packets at the last look.
    counted: Option<u32>,
}

impl Gate {
    pub(super) fn new(socket: OwnedFd) -> io::Result<Self> {
        sockopt::set_tcp_nodelay(&socket, true)?;
        // An accepted socket inherits the state of its listener.
        sys::drop_packets(&socket, false)?;
        let counted = None;
        Ok(Self { socket, counted })
    }

    /// Creates a socket that is bound to `address`.
    pub(super) fn bind(address: SocketAddrV4) -> io::Result<Self> {
        let socket = socket_with(AddressFamily::INET, SocketType::STREAM, FLAGS, None)?;
        sockopt::set_socket_reuseaddr(&socket, true)?;
        bind(&socket, &address)?;
        Self::new(socket)
    }

    pub(super) fn is_closed(&self) -> bool {
        self.counted.is_some()
    }

    pub(super) fn set_closed(&mut self, is_closed: bool) -> io::Result<()> {
        if is_closed != self.is_closed() {
            sys::drop_packets(&self.socket, is_closed)?;
            self.counted = is_closed.then(|| sys::dropped_packets(&self.socket));
            sockopt::set_tcp_keepidle(&self.socket, KEEPALIVE)?;
            sockopt::set_socket_keepalive(&self.socket, !is_closed)?;
        }
        Ok(())
    }

    /// Returns the number of packets that the closed gate has dropped since the last call.
    pub(super) fn take_dropped(&mut self) -> u64 {
        let Some(counted) = &mut self.counted else {
            return 0;
        };
        let total = sys::dropped_packets(&self.socket);
        total.wrapping_sub(std::mem::replace(counted, total)).into()
    }

    /// Makes dropping the socket reset its connection.
    pub(super) fn abort(&self) {
        // This fails only for a descriptor that is no socket.
        let _ = sockopt::set_socket_linger(&self.socket, Some(Duration::ZERO));
    }
}
