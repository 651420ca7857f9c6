//! A minimal rtnetlink(7) client for queue lengths, routes, veth pairs and bridges. Most have no
//! ioctl, or one that requires privileges in the initial user namespace. Each request is
//! synchronous and applies to the calling thread's network namespace.

use std::{
    io,
    os::fd::{AsRawFd, BorrowedFd},
};

use nix::sys::socket::{AddressFamily, MsgFlags, SockFlag, SockType, recv, send, socket};

/// A hardware address.
pub(super) type Mac = [u8; 6];

const NO_FLAGS: i32 = 0;

/// Sets the transmit queue length of `interface` to `packets`.
pub(super) fn set_queue_length(interface: &str, packets: u32) -> io::Result<()> {
    let mut request = Request::for_link(libc::RTM_NEWLINK, NO_FLAGS, interface, NO_FLAGS);
    request.attribute(libc::IFLA_TXQLEN, &packets.to_ne_bytes());
    request.execute()
}

/// Creates a veth pair: `name` in the current namespace, and `peer` with hardware address `mac` in
/// `namespace`.
pub(super) fn add_veth(
    name: &str,
    peer: &str,
    mac: Mac,
    namespace: BorrowedFd<'_>,
) -> io::Result<()> {
    const VETH_INFO_PEER: u16 = 1;
    let mut peer_info = vec![0; INTERFACE_INFO];
    attribute(&mut peer_info, libc::IFLA_IFNAME, &c_string(peer));
    attribute(&mut peer_info, libc::IFLA_ADDRESS, &mac);
    let descriptor = namespace.as_raw_fd().to_ne_bytes();
    attribute(&mut peer_info, libc::IFLA_NET_NS_FD, &descriptor);
    let mut data = Vec::new();
    attribute(&mut data, VETH_INFO_PEER, &peer_info);
    add_link(name, "veth", &data)
}

/// Creates a bridge called `name`.
pub(super) fn add_bridge(name: &str) -> io::Result<()> {
    add_link(name, "bridge", &[])
}

/// Attaches `interface` to the bridge with index `bridge`, and brings it up.
pub(super) fn enslave(interface: &str, bridge: u32) -> io::Result<()> {
    let mut request = Request::for_link(libc::RTM_NEWLINK, NO_FLAGS, interface, NO_FLAGS);
    request.attribute(libc::IFLA_MASTER, &bridge.to_ne_bytes());
    request.execute()?;
    raise(interface)
}

/// Brings `interface` up.
pub(super) fn raise(interface: &str) -> io::Result<()> {
    Request::for_link(libc::RTM_NEWLINK, NO_FLAGS, interface, libc::IFF_UP).execute()
}

/// Disables ARP on `interface`, so that all its packets go directly to its peer.
pub(super) fn set_no_arp(interface: &str) -> io::Result<()> {
    Request::for_link(libc::RTM_NEWLINK, NO_FLAGS, interface, libc::IFF_NOARP).execute()
}

/// Returns true if the operational state (RFC 2863) of `interface` is up, which means that its
/// queue accepts packets.
///
/// `IFF_RUNNING` is not sufficient. Until the kernel first checks the link, that flag only means
/// "not known to be down", and packets are dropped.
pub(super) fn is_in_operation(interface: &str) -> io::Result<bool> {
    const IF_OPER_UP: u8 = 6;
    let response =
        Request::for_link(libc::RTM_GETLINK, NO_FLAGS, interface, NO_FLAGS).exchange()?;
    let kind = response.get(4..6).unwrap_or_default();
    if kind == libc::RTM_NEWLINK.to_ne_bytes() {
        let attributes = response.get(HEADER + INTERFACE_INFO..).unwrap_or_default();
        let state = find_attribute(attributes, libc::IFLA_OPERSTATE);
        return Ok(state == Some(&[IF_OPER_UP]));
    }
    parse_ack(&response).and(Ok(false))
}

/// Routes multicast and the limited broadcast through `interface`. On a real machine, the default
/// route does that.
pub(super) fn route_group_traffic(interface: &str) -> io::Result<()> {
    let index = nix::net::if_::if_nametoindex(interface)?;
    let family = u8::try_from(libc::AF_INET).expect("AF_INET is a small number");
    for (network, prefix_length) in [([224, 0, 0, 0], 4), ([255; 4], 32)] {
        let mut request = Request::new(libc::RTM_NEWROUTE, libc::NLM_F_CREATE | libc::NLM_F_EXCL);
        // An `rtmsg`, with no source prefix, type of service or flags.
        request.0.extend([family, prefix_length, 0, 0]);
        request.0.extend([libc::RT_TABLE_MAIN, libc::RTPROT_BOOT]);
        request.0.extend([libc::RT_SCOPE_LINK, libc::RTN_UNICAST]);
        request.0.extend([0; 4]);
        request.attribute(libc::RTA_DST, &network);
        request.attribute(libc::RTA_OIF, &index.to_ne_bytes());
        request.execute()?;
    }
    Ok(())
}

/// Deletes `interface`. Deleting a veth also deletes its peer.
pub(super) fn remove(interface: &str) -> io::Result<()> {
    Request::for_link(libc::RTM_DELLINK, NO_FLAGS, interface, NO_FLAGS).execute()
}

/// Creates the interface `name`. `data` has the attributes that are specific to its `kind`.
fn add_link(name: &str, kind: &str, data: &[u8]) -> io::Result<()> {
    const INFO_KIND: u16 = 1;
    const INFO_DATA: u16 = 2;
    let create = libc::NLM_F_CREATE | libc::NLM_F_EXCL;
    let mut request = Request::for_link(libc::RTM_NEWLINK, create, name, NO_FLAGS);
    let mut info = Vec::new();
    attribute(&mut info, INFO_KIND, kind.as_bytes());
    if !data.is_empty() {
        attribute(&mut info, INFO_DATA, data);
    }
    request.attribute(libc::IFLA_LINKINFO, &info);
    request.execute()
}

/// The length of an `nlmsghdr`, with which every message starts.
const HEADER: usize = 16;
/// The length of an `ifinfomsg`.
const INTERFACE_INFO: usize = 16;

/// A netlink message under construction, without its leading length field.
struct Request(Vec<u8>);

impl Request {
    /// Starts a request with these netlink `flags`.
    fn new(kind: u16, flags: i32) -> Self {
        let flags = flags | libc::NLM_F_REQUEST | libc::NLM_F_ACK;
        let flags = u16::try_from(flags).expect("netlink flags are 16 bits");
        let mut body = Vec::new();
        body.extend(kind.to_ne_bytes());
        body.extend(flags.to_ne_bytes());
        // The sequence number and port are 0, because each socket carries one request.
        body.extend([0; 8]);
        Self(body)
    }

    /// Starts a request for `interface`. `set` are the interface flags to enable.
    fn for_link(kind: u16, flags: i32, interface: &str, set: i32) -> Self {
        let Self(mut body) = Self::new(kind, flags);
        // An `ifinfomsg` with index 0, so that the interface is looked up by name.
        body.extend([0; 8]);
        // The interface flags and their change mask.
        body.extend(set.to_ne_bytes());
        body.extend(set.to_ne_bytes());
        let mut request = Self(body);
        request.attribute(libc::IFLA_IFNAME, &c_string(interface));
        request
    }

    fn attribute(&mut self, kind: u16, value: &[u8]) {
        attribute(&mut self.0, kind, value);
    }

    fn execute(&self) -> io::Result<()> {
        parse_ack(&self.exchange()?)
    }

    /// Sends the request and returns the first message of the response.
    fn exchange(&self) -> io::Result<Vec<u8>> {
        // The default protocol is `NETLINK_ROUTE`, and the default destination is the kernel.
        let flags = SockFlag::SOCK_CLOEXEC;
        let socket = socket(AddressFamily::Netlink, SockType::Raw, flags, None)?;
        let length = u32::try_from(self.0.len() + 4).expect("the request is short");
        let bytes = [length.to_ne_bytes().as_slice(), &self.0].concat();
        send(socket.as_raw_fd(), &bytes, MsgFlags::empty())?;
        // The description of one interface takes about 1.5 KiB.
        let mut response = vec![0; 32 << 10];
        let length = recv(socket.as_raw_fd(), &mut response, MsgFlags::empty())?;
        response.truncate(length);
        Ok(response)
    }
}

/// Parses an acknowledgment into success or an OS error.
fn parse_ack(response: &[u8]) -> io::Result<()> {
    // The header is followed by 0 or a negated errno.
    let code = response
        .get(HEADER..HEADER + 4)
        .and_then(|bytes| bytes.try_into().ok());
    match code.map(i32::from_ne_bytes) {
        Some(0) => Ok(()),
        Some(code) => Err(io::Error::from_raw_os_error(code.saturating_neg())),
        None => Err(io::Error::other("truncated netlink response")),
    }
}

/// Returns the value of the first attribute of type `wanted`.
fn find_attribute(mut attributes: &[u8], wanted: u16) -> Option<&[u8]> {
    loop {
        let (length, rest) = attributes.split_first_chunk::<2>()?;
        let (kind, _) = rest.split_first_chunk::<2>()?;
        let length = usize::from(u16::from_ne_bytes(*length));
        if u16::from_ne_bytes(*kind) == wanted {
            return attributes.get(4..length);
        }
        // Advance by at least the header size, even if the length field is smaller.
        attributes = attributes.get(length.max(4).next_multiple_of(4)..)?;
    }
}

/// Encodes `name` as a NUL-terminated string.
fn c_string(name: &str) -> Vec<u8> {
    [name.as_bytes(), &[0]].concat()
}

/// Appends one attribute: length, type, value, padded to 4 bytes.
fn attribute(body: &mut Vec<u8>, kind: u16, value: &[u8]) {
    let length = u16::try_from(value.len() + 4).expect("attributes are short");
    body.extend(length.to_ne_bytes());
    body.extend(kind.to_ne_bytes());
    body.extend(value);
    body.resize(body.len().next_multiple_of(4), 0);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attribute_lookup_rejects_truncated_input() {
        let mut all = Vec::new();
        attribute(&mut all, 3, &c_string("eth0"));
        attribute(&mut all, 16, &[6]);
        assert_eq!(find_attribute(&all, 3), Some(b"eth0\0".as_slice()));
        assert_eq!(find_attribute(&all, 16), Some([6].as_slice()));
        assert_eq!(find_attribute(&all, 17), None);
        assert_eq!(find_attribute(&all[..16], 16), None);
        assert_eq!(find_attribute(&[0; 8], 1), None);
    }

    #[test]
    fn reads_operational_state_of_existing_interfaces_only() {
        // The loopback interface has no link, so its operational state is "unknown".
        assert!(!is_in_operation("lo").unwrap());
        let error = is_in_operation("no-such-if").unwrap_err();
        assert_eq!(error.raw_os_error(), Some(libc::ENODEV));
    }

    #[test]
    fn configuring_a_missing_interface_fails() {
        let error = set_queue_length("no-such-if", 1).unwrap_err();
        // Without privileges, the kernel may return EPERM before it looks up the interface.
        assert!(
            matches!(error.raw_os_error(), Some(libc::ENODEV | libc::EPERM)),
            "{error}"
        );
    }
}
