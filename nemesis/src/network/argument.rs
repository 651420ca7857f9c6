//! Reads and writes the socket addresses in the memory of a process that waits in a system call.

use std::{
    fs::File,
    io,
    net::{IpAddr, SocketAddr},
    os::unix::fs::FileExt as _,
};

use crate::sys::{self, CallRule, Syscall, SyscallReply};

/// An IP socket address in the memory of a process.
pub(super) struct Argument<'a> {
    memory: &'a File,
    pointer: u64,
    pub(super) address: SocketAddr,
}

impl<'a> Argument<'a> {
    /// Reads the `sockaddr` of `length` bytes at `pointer`. Returns `None` if it is not an IP
    /// address, or if it is unreadable or too short, which the kernel will reject.
    pub(super) fn read(memory: &'a File, pointer: u64, length: u64) -> Option<Self> {
        // This fits a `sockaddr_in`, or a `sockaddr_in6` up to the end of its address.
        let mut bytes = [0; 24];
        // The length is a 32-bit argument, so the upper half of its register is meaningless.
        let length = usize::try_from(length & u64::from(u32::MAX))
            .ok()?
            .min(bytes.len());
        memory.read_exact_at(&mut bytes[..length], pointer).ok()?;
        let [family_0, family_1, port_high, port_low, a, b, c, d, v6 @ ..] = bytes;
        let ip = match (u16::from_ne_bytes([family_0, family_1]).into(), length) {
            (libc::AF_INET, 16..) => IpAddr::from([a, b, c, d]),
            (libc::AF_INET6, 24) => IpAddr::from(v6),
            _ => return None,
        };
        let address = SocketAddr::new(ip, u16::from_be_bytes([port_high, port_low]));
        Some(Self {
            memory,
            pointer,
            address,
        })
    }

    /// Reads the address of the `msghdr` at `pointer`.
    fn of_message(memory: &'a File, pointer: u64) -> Option<Self> {
        // A `msghdr` begins with the address's pointer and length. A null pointer means no address.
        let mut words = [[0; 8]; 2];
        memory
            .read_exact_at(words.as_flattened_mut(), pointer)
            .ok()?;
        let [name, length] = words.map(u64::from_ne_bytes);
        if name == 0 {
            return None;
        }
        Self::read(memory, name, length)
    }

    /// Replaces the IP address, and lets the call continue. Only an IPv6 address can be replaced by
    /// another one.
    pub(super) fn replace(&self, ip: impl Into<IpAddr>) -> io::Result<SyscallReply> {
        let write = |bytes: &[u8], offset| self.memory.write_all_at(bytes, self.pointer + offset);
        // The offsets are those of `sin_addr` and `sin6_addr`.
        match (self.address.ip(), ip.into()) {
            (old, new) if old.to_canonical() == new => {}
            (IpAddr::V4(_), IpAddr::V4(new)) => write(&new.octets(), 4)?,
            (IpAddr::V6(_), IpAddr::V4(new)) => write(&new.to_ipv6_mapped().octets(), 8)?,
            (IpAddr::V6(_), IpAddr::V6(new)) => write(&new.octets(), 8)?,
            (IpAddr::V4(_), IpAddr::V6(_)) => return Err(io::ErrorKind::InvalidInput.into()),
        }
        Ok(SyscallReply::Continue)
    }
}

/// Returns the rules for the calls that may send to an address.
pub(super) fn sending_rules() -> [CallRule; 3] {
    [
        CallRule::from(libc::SYS_sendmmsg),
        // Argument 5 is the length of the address.
        CallRule::from(libc::SYS_sendto).unless(5, 0),
        // Argument 2 holds the flags. `HANDOVER` marks the call that sends the seccomp listener to
        // ordeal, which cannot reply before it has received that.
        CallRule::from(libc::SYS_sendmsg).unless(2, sys::HANDOVER.bits()),
    ]
}

/// Returns the rule for the calls that set `IPV6_V6ONLY`.
pub(super) fn v6_only_rule() -> CallRule {
    CallRule::from(libc::SYS_setsockopt)
        .only_if(1, libc::IPPROTO_IPV6)
        .only_if(2, libc::IPV6_V6ONLY)
}

/// Returns the IP addresses to which `call` connects or sends.
pub(super) fn destinations<'a>(memory: &'a File, call: &Syscall) -> Vec<Argument<'a>> {
    let [_, second, third, _, fifth, sixth] = call.args;
    match call.number {
        libc::SYS_connect => Vec::from_iter(Argument::read(memory, second, third)),
        libc::SYS_sendto => Vec::from_iter(Argument::read(memory, fifth, sixth)),
        libc::SYS_sendmsg => Vec::from_iter(Argument::of_message(memory, second)),
        libc::SYS_sendmmsg => {
            let count = (third & u64::from(u32::MAX)).min(libc::UIO_MAXIOV.unsigned_abs().into());
            let size = size_of::<libc::mmsghdr>() as u64;
            let headers = (0..count).map(|index| second.wrapping_add(index * size));
            Vec::from_iter(headers.filter_map(|header| Argument::of_message(memory, header)))
        }
        _ => Vec::new(),
    }
}

/// Returns the value that `call`, a `setsockopt`, gives to an integer option.
pub(super) fn int_option(call: &Syscall) -> Option<i32> {
    let mut value = [0; 4];
    let memory = call.memory().ok()?;
    memory.read_exact_at(&mut value, call.args[3]).ok()?;
    Some(i32::from_ne_bytes(value))
}

/// Answers `getsockname` with `address`. `pointers` are its last two arguments: the caller's
/// buffer, and a length that holds the buffer's capacity and receives the address's full size.
pub(super) fn answer(memory: &File, pointers: [u64; 2], address: SocketAddr) -> io::Result<()> {
    const AF_INET: u16 = 2;
    const AF_INET6: u16 = 10;
    let [address_pointer, length_pointer] = pointers;
    // After the family and the port, a `sockaddr_in` has the address and 8 bytes of padding. A
    // `sockaddr_in6` has the flow label, the address and the scope id.
    let (family, rest) = match address.ip() {
        IpAddr::V4(ip) => (AF_INET, [&ip.octets()[..], &[0; 8]].concat()),
        IpAddr::V6(ip) => (AF_INET6, [&[0; 4][..], &ip.octets(), &[0; 4]].concat()),
    };
    let mut bytes = [
        &family.to_ne_bytes()[..],
        &address.port().to_be_bytes(),
        &rest,
    ]
    .concat();
    let mut capacity = [0; 4];
    let length = u32::try_from(bytes.len()).expect("at most 28");
    memory.read_exact_at(&mut capacity, length_pointer)?;
    bytes.truncate(u32::from_ne_bytes(capacity) as usize);
    memory.write_all_at(&bytes, address_pointer)?;
    memory.write_all_at(&length.to_ne_bytes(), length_pointer)
}
