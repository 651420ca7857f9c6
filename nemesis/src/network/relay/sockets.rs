//! Reads the kernel's socket tables, to learn where the nodes listen and who has connected to them.

use std::{
    collections::BTreeSet,
    fs, io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddrV4},
    os::fd::AsRawFd as _,
};

use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket,
};

use super::address::Block;
use crate::network::resend::{ipv4, sockets};

const ESTABLISHED: &str = "01";
const LISTENING: &str = "0A";

/// The transport protocol of a socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Protocol {
    Tcp,
    Udp,
}

/// The listening TCP sockets and the bound UDP sockets in a block of addresses.
#[derive(Debug, Default)]
pub(super) struct Listeners(BTreeSet<(Protocol, SocketAddrV4)>);

impl Listeners {
    pub(super) fn read(block: Block) -> io::Result<Self> {
        // Reading the TCP table takes milliseconds, but needs no kernel module.
        let tcp = query_listeners().or_else(|_| read_table("tcp", Some(LISTENING)))?;
        let tcp = tcp.into_iter().map(|it| (Protocol::Tcp, it));
        let udp = read_table("udp", None)?
            .into_iter()
            .map(|it| (Protocol::Udp, it));
        let all = tcp.chain(udp);
        Ok(Self(
            all.filter(|it| block.split(*it.1.ip()).is_some()).collect(),
        ))
    }

    /// Adds a UDP socket that has just sent a datagram.
    pub(super) fn add_sender(&mut self, address: SocketAddrV4) {
        self.0.insert((Protocol::Udp, address));
    }

    /// Returns the first of `addresses` that has a socket on `port`.
    pub(super) fn find(
        &self,
        protocol: Protocol,
        addresses: &[Ipv4Addr],
        port: u16,
    ) -> Option<SocketAddrV4> {
        let mut all = addresses.iter().map(|ip| SocketAddrV4::new(*ip, port));
        all.find(|it| self.0.contains(&(protocol, *it)))
    }

    /// Returns the node and the port of each socket that other endpoints can reach.
    pub(super) fn ports(&self, block: Block, protocol: Protocol) -> BTreeSet<(u8, u16)> {
        let sockets = self.0.iter().filter(|it| it.0 == protocol);
        let ports = sockets.filter_map(|(_, address)| {
            let (node, _) = block.split(*address.ip())?;
            let is_reachable = node > 0 && block.reachable(node).contains(address.ip());
            is_reachable.then_some((node, address.port()))
        });
        ports.collect()
    }
}

/// Returns the IPv4 addresses of the sockets in `/proc/net/NAME`, in any state or only in `state`.
fn read_table(name: &str, state: Option<&str>) -> io::Result<Vec<SocketAddrV4>> {
    let local = |line: &str| {
        let mut fields = line.split_whitespace();
        let address = socket_address(fields.nth(1)?);
        address.filter(|_| state.is_none() || fields.nth(1) == state)
    };
    Ok(table(name)?.lines().filter_map(local).collect())
}

/// Returns the inodes of the UDP sockets on `port`.
pub(super) fn udp_inodes(port: u16) -> io::Result<Vec<u64>> {
    let suffix = format!(":{port:04X}");
    let inode = |line: &str| {
        let mut fields = line.split_whitespace();
        fields.nth(1).filter(|local| local.ends_with(&suffix))?;
        fields.nth(7)?.parse().ok()
    };
    Ok(table("udp")?.lines().filter_map(inode).collect())
}

fn table(name: &str) -> io::Result<String> {
    // A kernel without IPv6 lacks the second file.
    let six = fs::read_to_string(format!("/proc/net/{name}6")).unwrap_or_default();
    Ok(fs::read_to_string(format!("/proc/net/{name}"))? + &six)
}

/// Returns the IPv4 addresses of the listening TCP sockets, from sock_diag(7).
fn query_listeners() -> io::Result<Vec<SocketAddrV4>> {
    // The lengths of `nlmsghdr`, and of it with `inet_diag_req_v2`.
    const HEADER: usize = 16;
    const REQUEST: u8 = 72;
    let (family, protocol) = (AddressFamily::Netlink, SockProtocol::NetlinkSockDiag);
    let socket = socket(family, SockType::Raw, SockFlag::SOCK_CLOEXEC, protocol)?;
    let (mut found, mut buffer) = (Vec::new(), vec![0; 1 << 15]);
    // `AF_INET` and `AF_INET6`.
    'families: for family in [2, 10] {
        let mut request = [0; REQUEST as usize];
        request[0] = REQUEST;
        // `SOCK_DIAG_BY_FAMILY` with `NLM_F_REQUEST | NLM_F_DUMP`, on a little-endian machine.
        request[4..8].copy_from_slice(&[20, 0, 1, 3]);
        // `IPPROTO_TCP` in the state `TCP_LISTEN`.
        request[HEADER..][..6].copy_from_slice(&[family, 6, 0, 0, 0, 4]);
        send(socket.as_raw_fd(), &request, MsgFlags::empty())?;
        loop {
            let length = recv(socket.as_raw_fd(), &mut buffer, MsgFlags::empty())?;
            let mut rest = &buffer[..length];
            while let [low, high, _, _, kind, ..] = *rest {
                let length = usize::from(u16::from_le_bytes([low, high])).next_multiple_of(4);
                match (kind.into(), rest.get(HEADER..length)) {
                    (libc::NLMSG_DONE, Some([0, 0, 0, 0])) => continue 'families,
                    (20, Some(message)) => found.extend(local_address(message)),
                    _ => return Err(io::ErrorKind::Unsupported.into()),
                }
                rest = &rest[length..];
            }
        }
    }
    Ok(found)
}

/// Returns the local address in an `inet_diag_msg`, if it is an IPv4 or IPv4-mapped one.
fn local_address(message: &[u8]) -> Option<SocketAddrV4> {
    let [family, _, _, _, high, low, _, _, address @ ..] = *message.first_chunk::<24>()?;
    let ip = match family.into() {
        libc::AF_INET => Ipv4Addr::from(*address.first_chunk::<4>()?),
        _ => Ipv6Addr::from(address).to_ipv4_mapped()?,
    };
    Some(SocketAddrV4::new(ip, u16::from_be_bytes([high, low])))
}

/// Returns the nodes whose real address has a connection from outside the relay, each with the
/// inode of the socket that made it.
pub(super) fn direct_connections(block: Block) -> io::Result<Vec<(u8, u64)>> {
    let direct = |line: &str| {
        let fields = Vec::from_iter(line.split_whitespace());
        let [_, local, remote, ESTABLISHED, _, _, _, _, _, inode, ..] = fields[..] else {
            return None;
        };
        let remote = ipv4(remote).filter(|_| ipv4(local) == Some(Ipv4Addr::LOCALHOST))?;
        let (node, _) = block.split(remote)?;
        let is_direct = node > 0 && block.reachable(node).contains(&remote);
        Some((node, inode.parse().ok().filter(|_| is_direct)?))
    };
    Ok(sockets()?.lines().filter_map(direct).collect())
}

fn socket_address(text: &str) -> Option<SocketAddrV4> {
    let port = u16::from_str_radix(text.split_once(':')?.1, 16).ok()?;
    Some(SocketAddrV4::new(ipv4(text)?, port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_sources_find_a_listener() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = SocketAddrV4::new(Ipv4Addr::LOCALHOST, listener.local_addr().unwrap().port());
        assert!(
            read_table("tcp", Some(LISTENING))
                .unwrap()
                .contains(&address)
        );
        // A kernel may lack sock_diag.
        assert!(query_listeners().is_err() || query_listeners().unwrap().contains(&address));
    }
}
