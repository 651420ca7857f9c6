//! Lists the TCP and UDP sockets in the calling thread's network namespace, from the text tables in
//! `/proc/net` or through the faster netlink interface sock_diag(7).

use std::{
    collections::BTreeSet,
    fs, io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4},
};

use nix::sys::socket::{AddressFamily, SockFlag, SockProtocol, SockType, socket};
use rustix::process::Pid;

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
        // sock_diag may need a kernel module. The fallback always works, but takes milliseconds.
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
    /// The local address in the socket's own family.
    pub(super) bound: SocketAddr,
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

/// Returns the sockets of `protocol` in the network namespace of `process`.
pub(super) fn read_table_of(process: Pid, protocol: Protocol) -> io::Result<Vec<Row>> {
    let name = match protocol {
        Protocol::Tcp => "tcp",
        Protocol::Udp => "udp",
    };
    let text = both_families(&format!("/proc/{process}/net/{name}"))?;
    Ok(text.lines().filter_map(|line| row(line, None)).collect())
}

/// Returns the text of the IPv4 and IPv6 tables of `protocol` ("tcp" or "udp"), with one socket per
/// line.
pub(super) fn table(protocol: &str) -> io::Result<String> {
    both_families(&format!("/proc/thread-self/net/{protocol}"))
}

/// Returns the text of the IPv4 table at `path`, followed by that of its IPv6 counterpart.
fn both_families(path: &str) -> io::Result<String> {
    let read = |suffix| fs::read_to_string(format!("{path}{suffix}"));
    // Servers that listen on `::` appear in the IPv6 table, which a kernel without IPv6 lacks.
    match read("6") {
        Err(error) if error.kind() == io::ErrorKind::NotFound => read(""),
        six => Ok(read("")? + &six?),
    }
}

/// Parses one line of a table. Returns `None` for the heading, and for a socket that is not in
/// `state`, if one is given.
fn row(line: &str, state: Option<&str>) -> Option<Row> {
    let fields = Vec::from_iter(line.split_whitespace());
    let [_, local, remote, actual_state, _, _, _, _, _, inode] = *fields.first_chunk()?;
    let ip = |text| ipv4(text).unwrap_or(Ipv4Addr::UNSPECIFIED);
    let port = u16::from_str_radix(local.split_once(':')?.1, 16).ok()?;
    let inode = inode.parse().ok()?;
    let bound = SocketAddr::new(parse_ip(local)?, port);
    state
        .is_none_or(|wanted| wanted == actual_state)
        .then(|| Row {
            local: SocketAddrV4::new(ip(local), port),
            bound,
            remote: ip(remote),
            inode,
        })
}

/// Parses the address in `ADDRESS:PORT`, if it is an IPv4 or IPv4-mapped address.
pub(super) fn ipv4(field: &str) -> Option<Ipv4Addr> {
    match parse_ip(field)?.to_canonical() {
        IpAddr::V4(ip) => Some(ip),
        IpAddr::V6(_) => None,
    }
}

/// Parses the address in `ADDRESS:PORT`.
fn parse_ip(field: &str) -> Option<IpAddr> {
    let (address, _) = field.split_once(':')?;
    // Addresses are printed as hexadecimal 32-bit words in native byte order.
    let mut bytes = Vec::new();
    for start in (0..address.len()).step_by(8) {
        let word = u32::from_str_radix(address.get(start..start + 8)?, 16).ok()?;
        bytes.extend(word.to_ne_bytes());
    }
    match <[u8; 4]>::try_from(bytes) {
        Ok(v4) => Some(v4.into()),
        Err(bytes) => <[u8; 16]>::try_from(bytes).ok().map(IpAddr::from),
    }
}

/// Returns the IPv4 addresses of the listening TCP sockets, from sock_diag(7).
fn query_listeners() -> io::Result<Vec<SocketAddrV4>> {
    const AF_INET: u8 = 2;
    const AF_INET6: u8 = 10;
    const SOCK_DIAG_BY_FAMILY: i32 = 20;

    let family = AddressFamily::Netlink;
    let protocol = SockProtocol::NetlinkSockDiag;
    let socket = socket(family, SockType::Raw, SockFlag::SOCK_CLOEXEC, protocol)?;

    let mut found = Vec::new();
    let mut buffer = vec![0; 1 << 15];
    'families: for family in [AF_INET, AF_INET6] {
        rustix::io::write(&socket, &listeners_request(family))?;

        // The response has one message for each socket, and ends with `NLMSG_DONE` and status 0.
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

/// The length of an `nlmsghdr`, with which every netlink message starts.
const HEADER: usize = 16;
/// The length of a sock_diag request: an `nlmsghdr`, followed by an `inet_diag_req_v2`.
const REQUEST: u8 = 72;

/// Builds the request for all listening TCP sockets of an address `family`, in little-endian order.
fn listeners_request(family: u8) -> [u8; REQUEST as usize] {
    let mut request = [0; REQUEST as usize];
    request[0] = REQUEST;
    // The type `SOCK_DIAG_BY_FAMILY` (20), and the flags `NLM_F_REQUEST | NLM_F_DUMP` (0x301).
    request[4..8].copy_from_slice(&[20, 0, 1, 3]);
    // The family, `IPPROTO_TCP` (6), two unused bytes, and the states `1 << TCP_LISTEN` (0x400).
    request[HEADER..][..6].copy_from_slice(&[family, 6, 0, 0, 0, 4]);
    request
}

/// Returns the local address in an `inet_diag_msg`, if it is an IPv4 or IPv4-mapped one.
fn local_address(message: &[u8]) -> Option<SocketAddrV4> {
    // The skipped bytes are the socket's state, timer, retransmission count and remote port.
    let [family, _, _, _, port_high, port_low, _, _, address @ ..] =
        *message.first_chunk::<24>()?;
    let ip = match family.into() {
        libc::AF_INET => Ipv4Addr::from(*address.first_chunk::<4>()?),
        _ => Ipv6Addr::from(address).to_ipv4_mapped()?,
    };
    Some(SocketAddrV4::new(
        ip,
        u16::from_be_bytes([port_high, port_low]),
    ))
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
