//! Rewrites the addresses in a node's socket calls, so that its traffic goes through the relay.
//!
//! The address is changed in the caller's memory, and the kernel then executes the call. Taking
//! over the socket instead would need `pidfd_getfd`, which containers deny.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io,
    net::{IpAddr, SocketAddr},
    os::{fd::OwnedFd, unix::fs::MetadataExt as _},
};

use super::{
    address::{Block, Destination},
    argument::{Argument, answer},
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
    /// The sockets that have been bound or connected, by inode.
    pub(super) sockets: BTreeMap<u64, KnownSocket>,
}

/// The number of sockets that are remembered. Nothing announces that one has been closed.
const SOCKETS_MAX: usize = 1 << 16;

/// What is known about a socket of the node.
#[derive(Default)]
pub(super) struct KnownSocket {
    is_bound: bool,
    /// The answer to `getsockname`, unless the kernel gives it.
    local: Option<SocketAddr>,
}

impl Interceptor for Redirector {
    fn rules(&self) -> Vec<CallRule> {
        let always = [
            libc::SYS_bind,
            libc::SYS_listen,
            libc::SYS_connect,
            libc::SYS_sendmmsg,
            libc::SYS_getsockname,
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
                     ({error}); without namespaces, a node must keep its user and stay dumpable",
                    self.node
                );
                self.relay.ask(|engine| engine.denial = Some(denial));
            }
            SyscallReply::Errno(libc::EPERM)
        });
        // The reply fails only if the caller has exited.
        let _ = sys::reply_to_syscall(listener, call.id, reply);
        if [libc::SYS_bind, libc::SYS_listen].contains(&call.number) {
            self.relay.tell(Engine::expect_socket);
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
            libc::SYS_listen | libc::SYS_getsockname => {
                return Ok(self.inspect(memory, call));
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
                    Some((it, (Protocol::Udp, inode))) => self.send(&it, inode),
                };
            }
        };
        // TCP Fast Open would connect. This is the error of a kernel on which it is turned off.
        if flags & u64::from(libc::MSG_FASTOPEN.unsigned_abs()) != 0 {
            return Ok(SyscallReply::Errno(libc::EOPNOTSUPP));
        }
        for argument in arguments.iter().flatten() {
            self.send(argument, socket(call).map_or(0, |it| it.1))?;
        }
        Ok(SyscallReply::Continue)
    }

    /// Handles the calls that pass no address in.
    fn inspect(&self, memory: &File, call: &Syscall) -> SyscallReply {
        let socket = socket(call);
        let known = socket.and_then(|(_, inode)| self.sockets.get(&inode));
        let address = match (call.number, socket) {
            // An unbound socket would listen on all interfaces.
            (libc::SYS_listen, Some((Protocol::Tcp, _))) if known.is_none() => {
                return SyscallReply::Errno(libc::EDESTADDRREQ);
            }
            (libc::SYS_getsockname, _) => known.and_then(|it| it.local),
            _ => None,
        };
        match address.map(|it| answer(memory, [call.args[1], call.args[2]], it)) {
            Some(Ok(())) => SyscallReply::FakeSuccess,
            _ => SyscallReply::Continue,
        }
    }

    fn remember(&mut self, inode: u64) -> &mut KnownSocket {
        if self.sockets.len() >= SOCKETS_MAX {
            self.sockets.pop_first();
        }
        self.sockets.entry(inode).or_default()
    }

    fn bind(&mut self, argument: &Argument<'_>, inode: u64) -> io::Result<SyscallReply> {
        let Some(ip) = self.block.bound(self.node, argument.address.ip()) else {
            return Ok(SyscallReply::Errno(libc::EADDRNOTAVAIL));
        };
        let socket = self.remember(inode);
        // The kernel has yet to choose a port for 0.
        (socket.is_bound, socket.local) = (true, Some(argument.address).filter(|it| it.port() > 0));
        argument.replace(ip)
    }

    fn connect(&mut self, argument: &Argument<'_>, inode: u64) -> io::Result<SyscallReply> {
        let (from, port, block) = (self.node, argument.address.port(), self.block);
        let ip = match block.destination(from, argument.address.ip()) {
            Destination::Foreign => return Ok(SyscallReply::Continue),
            Destination::Own(addresses) => self.relay.ask(move |engine| {
                engine.own_connections.insert(inode);
                Some(*engine.find(Protocol::Tcp, &addresses, port)?.ip())
            }),
            Destination::Peer(to) => {
                self.show_own_address(inode, argument.address);
                self.relay.ask(move |engine| {
                    let is_admitted = engine.admit(Route { from, to, port });
                    is_admitted.then(|| block.entrance(from, to))
                })
            }
        };
        // The kernel would pass the connection to any program that listens on all addresses.
        let refusal = Ok(SyscallReply::Errno(libc::ECONNREFUSED));
        ip.flatten().map_or(refusal, |ip| argument.replace(ip))
    }

    /// Makes a connection to `peer` appear to come from the node's address, which a program may
    /// announce. The real one is 127.0.0.1, with a port that the kernel has yet to choose.
    fn show_own_address(&mut self, inode: u64, peer: SocketAddr) {
        let own = self.block.public(self.node);
        let ip = if peer.is_ipv4() {
            IpAddr::V4(own)
        } else {
            own.to_ipv6_mapped().into()
        };
        let [low, high, ..] = inode.to_le_bytes();
        let socket = self.remember(inode);
        let invented = (!socket.is_bound).then(|| u16::from_le_bytes([low, high | 0x80]));
        let port = socket.local.map(|it| it.port()).or(invented);
        socket.local = port.map(|port| SocketAddr::new(ip, port));
    }

    /// Redirects a datagram. Programs compare the addresses of their peers, so those stay the same.
    fn send(&mut self, argument: &Argument<'_>, inode: u64) -> io::Result<SyscallReply> {
        if !self.sockets.contains_key(&inode) {
            // The source address of an unbound socket does not name its node.
            let node = self.node;
            self.remember(inode);
            self.relay
                .ask(move |engine| engine.datagrams.unbound.insert(inode, node));
        }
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
