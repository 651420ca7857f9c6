//! Identifies the socket in a suspended system call, and inspects it later through `/proc`.

use std::{
    fs, io,
    net::{SocketAddr, SocketAddrV4},
    os::unix::fs::MetadataExt as _,
};

use rustix::{
    net::{connect, connect_unspec, getpeername},
    process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open},
};

use super::sockets::{Protocol, read_table_of};
use crate::sys::Syscall;

/// Returns the protocol and the inode of the socket in the first argument of `call`. Any protocol
/// other than TCP is treated like UDP.
pub(super) fn socket_of(call: &Syscall) -> Option<(Protocol, u64)> {
    let path = format!("/proc/{}/fd/{}", call.thread, call.int(0));
    let mut name = [0; 32];
    let length = rustix::fs::getxattr(&path, "system.sockprotoname", &mut name).ok()?;
    let is_tcp = name[..length].windows(3).any(|part| part == b"TCP");
    let protocol = if is_tcp { Protocol::Tcp } else { Protocol::Udp };
    Some((protocol, fs::metadata(path).ok()?.ino()))
}

/// A socket that another process holds. This value does not keep it open.
#[derive(Debug, Clone, Copy)]
pub(super) struct HeldSocket {
    pub(super) protocol: Protocol,
    pub(super) inode: u64,
    process: Pid,
    descriptor: i32,
}

impl HeldSocket {
    /// Returns the socket in the first argument of `call`.
    pub(super) fn of(call: &Syscall) -> Option<Self> {
        let (protocol, inode) = socket_of(call)?;
        // The calling thread may end before the socket does.
        let status = fs::read_to_string(format!("/proc/{}/status", call.thread)).ok()?;
        let process = status.lines().find_map(|line| line.strip_prefix("Tgid:"))?;
        Some(Self {
            protocol,
            inode,
            process: Pid::from_raw(process.trim().parse().ok()?)?,
            descriptor: call.int(0),
        })
    }

    /// Returns true if the process still has the socket under the same descriptor.
    pub(super) fn is_open(&self) -> bool {
        let path = format!("/proc/{}/fd/{}", self.process, self.descriptor);
        fs::metadata(path).is_ok_and(|file| file.ino() == self.inode)
    }

    /// Returns the local port. A TCP socket shows it only once it listens or is connected.
    pub(super) fn port(&self) -> Option<u16> {
        let sockets = read_table_of(self.process, self.protocol).ok()?;
        let socket = sockets.iter().find(|row| row.inode == self.inode)?;
        Some(socket.local.port())
    }

    /// Connects this UDP socket to `peer`, if it is still connected to the same port on a loopback
    /// address.
    pub(super) fn reconnect(&self, peer: SocketAddrV4) -> io::Result<()> {
        let process = pidfd_open(self.process, PidfdFlags::empty())?;
        let socket = pidfd_getfd(process, self.descriptor, PidfdGetfdFlags::empty())?;
        if rustix::fs::fstat(&socket)?.st_ino != self.inode {
            return Ok(());
        }

        let old = getpeername(&socket)?.and_then(|old| SocketAddr::try_from(old).ok());
        let is_unchanged =
            |old: &SocketAddr| old.port() == peer.port() && old.ip().to_canonical().is_loopback();
        let peer = match old.filter(is_unchanged) {
            None => return Ok(()),
            Some(SocketAddr::V4(_)) => SocketAddr::V4(peer),
            Some(SocketAddr::V6(_)) => (peer.ip().to_ipv6_mapped(), peer.port()).into(),
        };

        // The first `connect` may have chosen a loopback address as the source, which cannot reach
        // another namespace. Disconnecting resets it.
        if connect(&socket, &peer).is_err() {
            connect_unspec(&socket)?;
            connect(&socket, &peer)?;
        }
        Ok(())
    }
}
