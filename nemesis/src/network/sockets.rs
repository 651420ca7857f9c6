//! Reads the kernel's socket tables, as the calling thread's namespace has them.

use std::{
    collections::BTreeSet,
    fs, io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddrV4},
};

use nix::sys::socket::{AddressFamily, SockFlag, SockProtocol, SockType, socket};

// TCP states, as the tables print them.
pub(super) const ESTABLISHED: &str = "01";
pub(super) const LISTENING: &str = "0A";

/// The transport protocol of a socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Protocol {
    Tcp,
    Udp,
}

/// The listening TCP sockets and the UDP sockets.
#[derive(Debug, Default)]
pub(super) struct Listeners(pub(super) BTreeSet<(Protocol, SocketAddrV4)>);

impl Listeners {
    pub(super) fn read() -> io::Result<Self> {
        // Reading the TCP table takes milliseconds, but needs no kernel module.
        let tcp = query_listeners().or_else(|_| listening())?.into_iter();
        let udp = read_table("udp", None)?.into_iter();
        let udp = udp.map(|row| (Protocol::Udp, row.local));
        Ok(Self(
            udp.chain(tcp.map(|address| (Protocol::Tcp, address)))
                .collect(),
        ))
    }

    /// Returns the first of `candidates` that has a socket on `port`.
    pub(super) fn find(
        &self,
        kind: Protocol,
        candidates: &[Ipv4Addr],
        port: u16,
    ) -> Option<Ipv4Addr> {
        let exists = |ip: &Ipv4Addr| self.0.contains(&(kind, SocketAddrV4::new(*ip, port)));
        candidates.iter().copied().find(exists)
    }
}

/// A socket in a table of `/proc/net`. Addresses that are not IPv4 appear as `0.0.0.0`.
pub(super) struct Row {
    pub(super) local: SocketAddrV4,
    pub(super) remote: Ipv4Addr,
    pub(super) inode: u64,
}

/// Returns the sockets of `protocol`, in any state or only in `state`.
pub(super) fn read_table(protocol: &str, state: Option<&str>) -> io::Result<Vec<Row>> {
    Ok(table(protocol)?
        .lines()
        .filter_map(|line| row(line, state))
        .collect())
}

/// Returns the addresses of the listening TCP sockets.
pub(super) fn listening() -> io::Result<Vec<SocketAddrV4>> {
    let rows = read_table("tcp", Some(LISTENING))?;
    Ok(rows.iter().map(|row| row.local).collect())
}

/// Returns the sockets of `protocol`, one per line.
pub(super) fn table(protocol: &str) -> io::Result<String> {
    let read = |suffix| fs::read_to_string(format!("/proc/thread-self/net/{protocol}{suffix}"));
    // Servers that listen on `::` appear in this file, which a kernel without IPv6 lacks.
    match read("6") {
        Err(error) if error.kind() == io::ErrorKind::NotFound => read(""),
        six => Ok(read("")? + &six?),
    }
}

fn row(line: &str, state: Option<&str>) -> Option<Row> {
    let fields = Vec::from_iter(line.split_whitespace());
    let [_, local, remote, actual_state, _, _, _, _, _, inode] = *fields.first_chunk()?;
    let ip = |text| ipv4(text).unwrap_or(Ipv4Addr::UNSPECIFIED);
    let port = u16::from_str_radix(local.split_once(':')?.1, 16).ok()?;
    let inode = inode.parse().ok()?;
    state
        .is_none_or(|wanted| wanted == actual_state)
        .then(|| Row {
            local: SocketAddrV4::new(ip(local), port),
            remote: ip(remote),
            inode,
        })
}

/// Parses the address in `ADDRESS:PORT`, if it is an IPv4 or IPv4-mapped address.
pub(super) fn ipv4(field: &str) -> Option<Ipv4Addr> {
    let (address, _) = field.split_once(':')?;
    let mapped = format!("{:016X}{:08X}", 0, u32::from_ne_bytes([0, 0, 0xFF, 0xFF]));
    let word = address.strip_prefix(&mapped).unwrap_or(address);
    let word = (word.len() == 8).then(|| u32::from_str_radix(word, 16).ok())??;
    Some(Ipv4Addr::from(word.to_ne_bytes()))
}

/// Returns the IPv4 addresses of the listening TCP sockets, from sock_diag(7).
fn query_listeners() -> io::Result<Vec<SocketAddrV4>> {
    // The lengths of `nlmsghdr`, and of it with `inet_diag_req_v2`.
    const HEADER: usize = 16;
    const REQUEST: u8 = 72;
    const SOCK_DIAG_BY_FAMILY: i32 = 20;

    let family = AddressFamily::Netlink;
    let protocol = SockProtocol::NetlinkSockDiag;
    let socket = socket(family, SockType::Raw, SockFlag::SOCK_CLOEXEC, protocol)?;

    let mut found = Vec::new();
    let mut buffer = vec![0; 1 << 15];
    // `AF_INET` and `AF_INET6`.
    'families: for family in [2, 10] {
        let mut request = [0; REQUEST as usize];
        request[0] = REQUEST;
        // `SOCK_DIAG_BY_FAMILY` with `NLM_F_REQUEST | NLM_F_DUMP`, on a little-endian machine.
        request[4..8].copy_from_slice(&[20, 0, 1, 3]);
        // `IPPROTO_TCP` in the state `TCP_LISTEN`.
        request[HEADER..][..6].copy_from_slice(&[family, 6, 0, 0, 0, 4]);
        rustix::io::write(&socket, &request)?;

        loop {
            let length = rustix::io::read(&socket, &mut buffer[..])?;
            let mut rest = &buffer[..length];
            // Each message starts with its length in four bytes, followed by its type.
            while let [low, high, _, _, kind, ..] = *rest {
                let length = usize::from(u16::from_le_bytes([low, high])).next_multiple_of(4);
                match (kind.into(), rest.get(HEADER..length)) {
                    (libc::NLMSG_DONE, Some([0, 0, 0, 0])) => continue 'families,
                    (SOCK_DIAG_BY_FAMILY, Some(message)) => found.extend(local_address(message)),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognizes_listening_sockets_by_state() {
        let port = |start: &str| {
            let line = format!("{start} 00000000:00000000 00:00000000 00000000 0 0 1570");
            row(&line, Some(LISTENING)).map(|row| row.local.port())
        };
        let any = "0".repeat(32);
        assert_eq!(port("0: 0100007F:1F90 00000000:0000 0A"), Some(8080));
        assert_eq!(port("1: 0100007F:1F90 0100007F:C350 01"), None);
        assert_eq!(port(&format!("2: {any}:0885 {any}:0000 0A")), Some(0x885));
        assert_eq!(port("sl local_address rem_address st"), None);
        assert!(row("", None).is_none());
    }

    #[test]
    fn both_sources_find_a_listener() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = SocketAddrV4::new(Ipv4Addr::LOCALHOST, listener.local_addr().unwrap().port());
        assert!(listening().unwrap().contains(&address));
        // A kernel may lack sock_diag.
        assert!(query_listeners().is_err() || query_listeners().unwrap().contains(&address));
    }
}
