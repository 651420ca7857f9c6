//! Rewrites the addresses in a node's socket calls, so that its traffic goes through the relay.
//!
//! The address is changed in the caller's memory, and the kernel then executes the call. Taking
//! over the socket instead would need `pidfd_getfd`, which containers deny.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    os::{
        fd::OwnedFd,
        unix::fs::{FileExt as _, MetadataExt as _},
    },
};

use super::{
    address::{Block, Destination},
    engine::{Engine, Remote},
    entrances::Route,
    sockets::Protocol,
};
use crate::{
    intercept::Interceptor,
    sys::{self, CallRule, Syscall, SyscallReply},
};

/// The handler for the socket calls of one node, or of a thread that stands inside it.
pub(super) struct Redirector {
    pub(super) node: u8,
    pub(super) block: Block,
    pub(super) relay: Remote,
    /// The inodes of the sockets that have been bound.
    pub(super) bound: BTreeSet<u64>,
}

/// An IP socket address in the memory of a process.
struct Argument<'a> {
    memory: &'a File,
    pointer: u64,
    address: SocketAddr,
}

impl<'a> Argument<'a> {
    /// Returns `None` for another family, and for an address that the kernel will reject.
    fn read(memory: &'a File, pointer: u64, length: u64) -> Option<Self> {
        let mut bytes = [0; 24];
        let length = usize::try_from(length & u64::from(u32::MAX))
            .ok()?
            .min(bytes.len());
        memory.read_exact_at(&mut bytes[..length], pointer).ok()?;
        let [low, high, port_high, port_low, a, b, c, d, six @ ..] = bytes;
        let ip = match (u16::from_ne_bytes([low, high]).into(), length) {
            (libc::AF_INET, 16..) => IpAddr::from([a, b, c, d]),
            (libc::AF_INET6, 24) => IpAddr::from(six),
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
        let mut words = [[0; 8]; 2];
        memory
            .read_exact_at(words.as_flattened_mut(), pointer)
            .ok()?;
        let [name, length] = words.map(u64::from_ne_bytes);
        Self::read(memory, Some(name).filter(|it| *it != 0)?, length)
    }

    /// Replaces the IP address, and lets the call continue.
    fn replace(&self, ip: Ipv4Addr) -> io::Result<SyscallReply> {
        let write = |bytes: &[u8], offset| self.memory.write_all_at(bytes, self.pointer + offset);
        match self.address.ip() {
            old if old.to_canonical() == ip => {}
            IpAddr::V4(_) => write(&ip.octets(), 4)?,
            IpAddr::V6(_) => write(&ip.to_ipv6_mapped().octets(), 8)?,
        }
        Ok(SyscallReply::Continue)
    }
}

impl Interceptor for Redirector {
    fn rules(&self) -> Vec<CallRule> {
        let always = [
            libc::SYS_bind,
            libc::SYS_listen,
            libc::SYS_connect,
            libc::SYS_sendmmsg,
        ];
        let only_v6 = libc::IPV6_V6ONLY.unsigned_abs();
        let some = [
            CallRule::unless(libc::SYS_sendto, 5, 0),
            CallRule::unless(libc::SYS_sendmsg, 2, sys::HANDOVER.bits()),
            CallRule::only_if(libc::SYS_setsockopt, 2, only_v6),
        ];
        always.map(CallRule::from).into_iter().chain(some).collect()
    }

    fn handle(&mut self, listener: &OwnedFd, call: &Syscall) {
        let reply = self.decide(call).unwrap_or_else(|error| {
            // A call that cannot be redirected must not bypass the relay.
            if error.kind() == io::ErrorKind::PermissionDenied {
                let denial = format!(
                    "ordeal denied a socket call of n{}, because it cannot access the process \
                     ({error}); without namespaces, a node must not change its user",
                    self.node
                );
                self.relay.ask(|engine| engine.denial = Some(denial));
            }
            SyscallReply::Errno(libc::EPERM)
        });
        // The reply fails only if the caller has exited.
        let _ = sys::reply_to_syscall(listener, call.id, reply);
        if [libc::SYS_bind, libc::SYS_listen].contains(&call.number) {
            self.relay.ask(Engine::expect_socket);
        }
    }
}

impl Redirector {
    fn decide(&mut self, call: &Syscall) -> io::Result<SyscallReply> {
        let [_, second, third, fourth, fifth, sixth] = call.args;
        let int = |argument: u64| argument & u64::from(u32::MAX);
        if call.number == libc::SYS_setsockopt {
            // Every address becomes an IPv4 address, which an IPv6-only socket could not use.
            let is_ipv6 = int(second) == u64::from(libc::IPPROTO_IPV6.unsigned_abs());
            return Ok(if is_ipv6 {
                SyscallReply::FakeSuccess
            } else {
                SyscallReply::Continue
            });
        }
        let path = format!("/proc/{}/mem", call.thread);
        let memory = &File::options().read(true).write(true).open(path)?;
        let (arguments, flags) = match call.number {
            // An unbound socket would listen on all interfaces.
            libc::SYS_listen => {
                return Ok(match socket(call) {
                    Some((Protocol::Tcp, inode)) if !self.bound.contains(&inode) => {
                        SyscallReply::Errno(libc::EDESTADDRREQ)
                    }
                    _ => SyscallReply::Continue,
                });
            }
            libc::SYS_sendto => (vec![Argument::read(memory, fifth, sixth)], fourth),
            libc::SYS_sendmsg => (vec![Argument::of_message(memory, second)], third),
            libc::SYS_sendmmsg => {
                let count = int(third).min(libc::UIO_MAXIOV.unsigned_abs().into());
                let size = size_of::<libc::mmsghdr>() as u64;
                let headers = (0..count).map(|index| second.wrapping_add(index * size));
                (
                    headers.map(|it| Argument::of_message(memory, it)).collect(),
                    fourth,
                )
            }
            number => {
                let argument = Argument::read(memory, second, third);
                return match argument.and_then(|it| Some((it, socket(call)?))) {
                    None => Ok(SyscallReply::Continue),
                    Some((it, (_, inode))) if number == libc::SYS_bind => self.bind(&it, inode),
                    Some((it, (Protocol::Tcp, inode))) => self.connect(&it, inode),
                    Some((it, (Protocol::Udp, _))) => self.send(&it),
                };
            }
        };
        // TCP Fast Open would connect. This is the error of a kernel on which it is turned off.
        if flags & u64::from(libc::MSG_FASTOPEN.unsigned_abs()) != 0 {
            return Ok(SyscallReply::Errno(libc::EOPNOTSUPP));
        }
        for argument in arguments.iter().flatten() {
            self.send(argument)?;
        }
        Ok(SyscallReply::Continue)
    }

    fn bind(&mut self, argument: &Argument<'_>, inode: u64) -> io::Result<SyscallReply> {
        let Some(ip) = self.block.bound(self.node, argument.address.ip()) else {
            return Ok(SyscallReply::Errno(libc::EADDRNOTAVAIL));
        };
        self.bound.insert(inode);
        argument.replace(ip)
    }

    fn connect(&self, argument: &Argument<'_>, inode: u64) -> io::Result<SyscallReply> {
        let (from, port, block) = (self.node, argument.address.port(), self.block);
        let ip = match block.destination(from, argument.address.ip()) {
            Destination::Foreign => return Ok(SyscallReply::Continue),
            Destination::Own(addresses) => self.relay.ask(move |engine| {
                engine.own_connections.insert(inode);
                Some(*engine.find(Protocol::Tcp, &addresses, port)?.ip())
            }),
            Destination::Peer(to) => self.relay.ask(move |engine| {
                let is_admitted = engine.admit(Route { from, to, port });
                is_admitted.then(|| block.entrance(from, to))
            }),
        };
        // The kernel would pass the connection to any program that listens on all addresses.
        let refusal = Ok(SyscallReply::Errno(libc::ECONNREFUSED));
        ip.flatten().map_or(refusal, |ip| argument.replace(ip))
    }

    /// Redirects a datagram. Programs compare the addresses of their peers, so those stay the same.
    fn send(&self, argument: &Argument<'_>) -> io::Result<SyscallReply> {
        let (ip, port) = (argument.address.ip(), argument.address.port());
        match self.block.destination(self.node, ip) {
            Destination::Peer(to) => argument.replace(self.block.public(to)),
            Destination::Own(addresses) if ip.to_canonical() != self.block.public(self.node) => {
                let first = addresses[0];
                let find = move |engine: &mut Engine| engine.find(Protocol::Udp, &addresses, port);
                let found = self.relay.ask(find).flatten();
                argument.replace(found.map_or(first, |it| *it.ip()))
            }
            Destination::Own(_) | Destination::Foreign => Ok(SyscallReply::Continue),
        }
    }
}

/// Returns the protocol and the inode of the socket in the first argument of `call`. Any protocol
/// other than TCP is treated like UDP.
fn socket(call: &Syscall) -> Option<(Protocol, u64)> {
    let descriptor = call.args[0] & u64::from(u32::MAX);
    let (path, mut name) = (format!("/proc/{}/fd/{descriptor}", call.thread), [0; 32]);
    let length = rustix::fs::getxattr(&path, "system.sockprotoname", &mut name).ok()?;
    let is_tcp = name[..length].windows(3).any(|it| it == b"TCP");
    let protocol = if is_tcp { Protocol::Tcp } else { Protocol::Udp };
    Some((protocol, fs::metadata(path).ok()?.ino()))
}
