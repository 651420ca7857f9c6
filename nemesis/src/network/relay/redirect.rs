//! Rewrites the addresses in a node's socket calls, so that its traffic goes through the relay.
//!
//! The address is changed in the caller's memory, and the kernel then executes the call. Taking
//! over the socket instead would need `pidfd_getfd`, which containers deny.
//!
//! A seccomp filter suspends each call. The *seccomp listener* is the file descriptor on which
//! ordeal receives the call and replies to it.

use std::{
    collections::BTreeMap,
    fmt,
    fs::File,
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4},
    os::fd::OwnedFd,
    process::Command,
    sync::Arc,
};

use super::{
    address::{Block, Destination},
    denial::SocketInterface::{self, InaccessibleProcess, Multicast, UnboundListen},
    engine::Shared,
    multicast::{is_group, join_rules},
    ports::{Binding, PortOption, SOCKETS_MAX, with_port},
};
use crate::{
    intercept::{Interceptor, filter, filter_this_thread},
    mark::Mark,
    network::{
        argument::{Argument, answer, destinations, sending_rules},
        held_socket::{HeldSocket, socket_of},
        localhost::translator::{Route, Translator},
        namespace::SubstituteNamespace,
        sockets::{Protocol, Row},
    },
    node::{Edge, Endpoint},
    sync::lock,
    sys::{self, CallRule, Syscall, SyscallReply},
};

/// What a node has in place of a network namespace. A copy handles the socket calls of each of its
/// process trees, and of each thread that has called [`SubstituteNamespace::enter`].
#[derive(Clone)]
pub(super) struct Redirector {
    pub(super) node: Endpoint,
    /// The tag that the node's processes inherit, by which they can be found.
    pub(super) mark: Mark,
    /// The run's range of loopback addresses.
    pub(super) block: Block,
    /// The addresses of the machine's interfaces.
    pub(super) machine: Arc<[IpAddr]>,
    /// The broadcast addresses of the subnets that a node can see.
    pub(super) broadcasts: Arc<[Ipv4Addr]>,
    /// The relay's sockets and the installed faults.
    pub(super) engine: Shared,
    /// Returns the other handlers for the system calls of the node.
    pub(super) others: Arc<dyn Fn() -> Vec<Box<dyn Interceptor>> + Send + Sync>,
    /// The sockets that have been bound or connected, by inode, with the answer to `getsockname`:
    ///
    /// - `None`: the kernel answers.
    /// - An address with port 0: that IP address, with the port that the kernel chose (UDP only).
    /// - Any other address: exactly that address.
    pub(super) sockets: BTreeMap<u64, Option<SocketAddr>>,
    /// The view of localhost, if the nodes share it.
    pub(super) translator: Option<Translator>,
}

impl SubstituteNamespace for Redirector {
    fn enter(&self) -> io::Result<()> {
        let mut visitor = self.clone();
        visitor.translator = self.translator.as_ref().map(Translator::for_visitor);
        filter_this_thread(Box::new(visitor))
    }

    fn contain(&self, command: &mut Command) -> io::Result<()> {
        sys::mark_before_exec(command, self.mark.number());
        let mut interceptors = (self.others)();
        interceptors.push(Box::new(self.clone()));
        let is_required = true;
        filter(interceptors, is_required).map(|filter| filter.install_before_exec(command))
    }

    fn mark(&self) -> Mark {
        self.mark
    }

    fn refresh(&self) -> Vec<SocketAddrV4> {
        let mut engine = lock(&self.engine);
        engine.scan();
        let all = engine.reachable(Protocol::Tcp).into_iter();
        all.filter(|(owner, _)| *owner == self.node)
            .map(|(_, address)| address)
            .collect()
    }

    fn requested_address(&self, socket: &Row) -> Option<SocketAddr> {
        let binding = lock(&self.engine).ports.binding(socket.inode)?;
        let address = SocketAddr::new(binding.requested.ip(), socket.local.port());
        (binding.node == self.node).then_some(address)
    }

    fn missing_ports(&self) -> Vec<u16> {
        let translator = self.translator.as_ref();
        translator
            .map(Translator::missing_ports)
            .unwrap_or_default()
    }
}

impl fmt::Debug for Redirector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in {:?}", self.node, self.block)
    }
}

impl Interceptor for Redirector {
    fn rules(&self) -> Vec<CallRule> {
        let always = [
            libc::SYS_bind,
            libc::SYS_listen,
            libc::SYS_connect,
            libc::SYS_getsockname,
        ];
        always
            .map(CallRule::from)
            .into_iter()
            .chain(sending_rules())
            .chain(PortOption::ALL.map(PortOption::rule))
            .chain(join_rules())
            .collect()
    }

    fn handle(&mut self, seccomp_listener: &OwnedFd, call: &Syscall) {
        let decision = self.decide(call);
        let is_inaccessible =
            matches!(&decision, Err(error) if error.kind() == io::ErrorKind::PermissionDenied);
        // A call that cannot be redirected must not bypass the relay.
        let reply = decision.unwrap_or(SyscallReply::Errno(libc::EPERM));
        if [libc::SYS_bind, libc::SYS_listen].contains(&call.number) {
            lock(&self.engine).expect_socket();
        }
        // The caller may exit as soon as it has the reply. Locking first ensures that code which
        // sees that exit and then reads the denials finds this one.
        let engine = is_inaccessible.then(|| lock(&self.engine));
        // The reply fails only if the caller has exited. Its memory is then inaccessible for that
        // reason alone, which is not a denial.
        let is_alive = sys::reply_to_syscall(seccomp_listener, call.id, reply);
        if is_alive && let Some(mut engine) = engine {
            engine.record_denial(self.node, InaccessibleProcess);
        }
    }
}

impl Redirector {
    /// Rewrites the addresses that `call` passes in, and returns the reply to it.
    fn decide(&mut self, call: &Syscall) -> io::Result<SyscallReply> {
        if call.number == libc::SYS_setsockopt {
            return Ok(self.set_option(call));
        }

        let memory = &call.memory()?;
        // The calls that send yield their `MSG_*` flags.
        let flags = match call.number {
            libc::SYS_listen | libc::SYS_getsockname => return Ok(self.inspect(memory, call)),
            libc::SYS_sendto | libc::SYS_sendmmsg => call.int(3),
            libc::SYS_sendmsg => call.int(2),
            _ => return self.bind_or_connect(memory, call),
        };

        // With TCP Fast Open, a send would open a connection that bypasses `connect_tcp`. Fail as a
        // kernel does on which the feature is turned off.
        if flags & libc::MSG_FASTOPEN != 0 {
            return Ok(SyscallReply::Errno(libc::EOPNOTSUPP));
        }

        for argument in &destinations(memory, call) {
            if is_group(argument.address.ip(), &self.broadcasts) {
                return Ok(self.deny(Multicast, libc::ENETUNREACH));
            }
            self.send(argument, socket_of(call).map_or(0, |(_, inode)| inode))?;
        }
        Ok(SyscallReply::Continue)
    }

    /// Handles `bind` and `connect`. The kernel executes a call unchanged if it has no IP address
    /// or no socket.
    fn bind_or_connect(&mut self, memory: &File, call: &Syscall) -> io::Result<SyscallReply> {
        let [_, pointer, length, ..] = call.args;
        let Some(argument) = Argument::read(memory, pointer, length) else {
            return Ok(SyscallReply::Continue);
        };
        match socket_of(call) {
            None => Ok(SyscallReply::Continue),
            Some(socket) if call.number == libc::SYS_bind => self.bind(call, &argument, socket),
            Some((Protocol::Tcp, inode)) => self.connect_tcp(&argument, inode),
            Some((Protocol::Udp, inode)) => self.connect_udp(call, &argument, inode),
        }
    }

    /// Handles `setsockopt`.
    fn set_option(&mut self, call: &Syscall) -> SyscallReply {
        let Some(option) = PortOption::of(call) else {
            // The other intercepted options join a multicast group.
            return self.deny(Multicast, libc::ENODEV);
        };
        lock(&self.engine).ports.set_option(option, call);
        match option {
            // Every address becomes an IPv4 address, which an IPv6-only socket could not use.
            PortOption::V6Only => {
                if let Some(translator) = &mut self.translator {
                    translator.set_v6_only(call);
                }
                SyscallReply::FakeSuccess
            }
            PortOption::ReuseAddress | PortOption::ReusePort => SyscallReply::Continue,
        }
    }

    /// Fails a call that needs `interface` with `errno`, and records that.
    fn deny(&self, interface: SocketInterface, errno: i32) -> SyscallReply {
        lock(&self.engine).record_denial(self.node, interface);
        SyscallReply::Errno(errno)
    }

    /// Handles `listen` and `getsockname`, which have no address to rewrite. `getsockname` reports
    /// the address that the node expects, instead of the rewritten one.
    fn inspect(&self, memory: &File, call: &Syscall) -> SyscallReply {
        let socket = socket_of(call);
        let known = socket.and_then(|(_, inode)| self.sockets.get(&inode));
        let address = match (call.number, socket) {
            // An unbound socket would listen on all interfaces.
            (libc::SYS_listen, Some((Protocol::Tcp, _))) if known.is_none() => {
                return self.deny(UnboundListen, libc::EDESTADDRREQ);
            }
            (libc::SYS_listen, Some((_, inode))) if lock(&self.engine).ports.is_taken(inode) => {
                return SyscallReply::Errno(libc::EADDRINUSE);
            }
            (libc::SYS_getsockname, Some((_, inode))) => known
                .copied()
                .flatten()
                .and_then(|address| with_port(address, inode)),
            _ => None,
        };
        match address.map(|address| answer(memory, [call.args[1], call.args[2]], address)) {
            Some(Ok(())) => SyscallReply::FakeSuccess,
            _ => SyscallReply::Continue,
        }
    }

    /// Records the answer to `getsockname` for the socket `inode`, and evicts an entry if there are
    /// too many.
    fn remember(&mut self, inode: u64, local: Option<SocketAddr>) {
        if self.sockets.len() >= SOCKETS_MAX {
            self.sockets.pop_first();
        }
        self.sockets.insert(inode, local);
    }

    fn bind(
        &mut self,
        call: &Syscall,
        argument: &Argument<'_>,
        (protocol, inode): (Protocol, u64),
    ) -> io::Result<SyscallReply> {
        if is_group(argument.address.ip(), &self.broadcasts) {
            return Ok(self.deny(Multicast, libc::EADDRNOTAVAIL));
        }
        let mut wanted = argument.address.ip();
        if let Some(translator) = &mut self.translator
            && let Some(socket) = HeldSocket::of(call)
        {
            let port = argument.address.port();
            wanted = translator.bind(socket, SocketAddr::new(self.block.published(wanted), port));
        }
        let Some(ip) = self.block.bound(self.node, wanted, &self.machine) else {
            return Ok(SyscallReply::Errno(libc::EADDRNOTAVAIL));
        };
        let binding = Binding {
            node: self.node,
            protocol,
            requested: argument.address,
            real: ip,
        };
        if !lock(&self.engine).ports.bind(inode, binding) {
            return Ok(SyscallReply::Errno(libc::EADDRINUSE));
        }
        // For port 0, the kernel has yet to choose the port, so it must answer `getsockname`.
        let has_port = argument.address.port() > 0;
        self.remember(inode, has_port.then_some(argument.address));
        argument.replace(ip)
    }

    fn connect_tcp(&mut self, argument: &Argument<'_>, inode: u64) -> io::Result<SyscallReply> {
        let port = argument.address.port();
        let block = self.block;
        let ip = match self.destination(Protocol::Tcp, argument) {
            Destination::Foreign => return Ok(SyscallReply::Continue),
            Destination::OwnOrMachine(addresses) => {
                let mut engine = lock(&self.engine);
                let Some(ip) = engine.find(Protocol::Tcp, &addresses, port) else {
                    return Ok(SyscallReply::Continue);
                };
                engine.own_connections.insert(inode);
                Some(ip)
            }
            Destination::Own(addresses) => {
                lock(&self.engine).own_connections.insert(inode);
                lock(&self.engine).find(Protocol::Tcp, &addresses, port)
            }
            Destination::Peer(to) => {
                self.show_own_address(inode, argument.address);
                let is_admitted = lock(&self.engine).admit((Edge::new(self.node, to), port));
                is_admitted.then(|| block.entrance(self.node, to))
            }
        };
        // Without an address, the connection must be refused here. The kernel would pass it to any
        // unrelated program that listens on 0.0.0.0.
        let refusal = Ok(SyscallReply::Errno(libc::ECONNREFUSED));
        ip.map_or(refusal, |ip| argument.replace(ip))
    }

    /// Returns the place that the node means by `argument`.
    fn destination(&mut self, protocol: Protocol, argument: &Argument<'_>) -> Destination {
        let block = self.block;
        let ip = argument.address.ip();
        let as_written = block.destination(self.node, ip, &self.machine);
        let Some(translator) = &mut self.translator else {
            return as_written;
        };

        let address = SocketAddr::new(block.published(ip), argument.address.port());
        match translator.route(protocol, address) {
            _ if as_written == Destination::Peer(Endpoint::Clients) => as_written,
            Route::AsWritten => as_written,
            Route::To(owner) if self.node == owner.into() => {
                Destination::Own(block.reachable(self.node).into())
            }
            Route::To(owner) => Destination::Peer(owner.into()),
            // The node's own sockets do not count here: it may have the same port on another
            // loopback address, and must not mistake itself for a peer that has yet to start.
            Route::Unowned(Ipv4Addr::LOCALHOST) => {
                translator.note_own_address_written();
                Destination::Own(vec![block.localhost(self.node)])
            }
            // This may be a program of the machine, such as a DNS resolver.
            Route::Unowned(_) => Destination::Foreign,
        }
    }

    /// Returns the node's public address, in the address family of `peer`.
    fn own_address(&self, peer: SocketAddr) -> IpAddr {
        let own = self.block.public(self.node);
        match peer {
            SocketAddr::V4(_) => IpAddr::V4(own),
            SocketAddr::V6(_) => own.to_ipv6_mapped().into(),
        }
    }

    /// Makes a connection to `peer` appear to come from the node's address, which a program may
    /// announce. The real one is 127.0.0.1, with a port that the kernel has yet to choose.
    fn show_own_address(&mut self, inode: u64, peer: SocketAddr) {
        let ip = self.own_address(peer);
        // Derive a port of at least 32768 from the inode.
        let [low, high, ..] = inode.to_le_bytes();
        let invented = SocketAddr::new(ip, u16::from_le_bytes([low, high | 0x80]));
        let bound = self.sockets.get(&inode).copied().unwrap_or(Some(invented));
        self.remember(
            inode,
            bound.map(|address| SocketAddr::new(ip, address.port())),
        );
    }

    /// Connects a UDP socket. Programs do that, and then call `getsockname`, to learn the address
    /// at which others can reach them. The answer is therefore the node's public address, unless
    /// the program meant to connect to localhost.
    fn connect_udp(
        &mut self,
        call: &Syscall,
        argument: &Argument<'_>,
        inode: u64,
    ) -> io::Result<SyscallReply> {
        if is_group(argument.address.ip(), &self.broadcasts) {
            return Ok(self.deny(Multicast, libc::ENETUNREACH));
        }
        if let Some(translator) = &mut self.translator {
            let ip = self.block.published(argument.address.ip());
            translator.connect_udp(call, SocketAddr::new(ip, argument.address.port()));
        }
        let reply = self.send(argument, inode)?;
        let peer = argument.address;
        let leaves_loopback = match peer.ip().to_canonical() {
            IpAddr::V4(ip) if self.block.owner(ip).is_some() => true,
            IpAddr::V4(ip) => !ip.is_loopback() && !ip.is_unspecified(),
            IpAddr::V6(_) => false,
        };
        if leaves_loopback {
            let bound = self.sockets.get(&inode).copied().flatten();
            let port = bound.map_or(0, |address| address.port());
            self.remember(inode, Some(SocketAddr::new(self.own_address(peer), port)));
        }
        Ok(reply)
    }

    /// Redirects a datagram. Programs compare the source of a reply with the address to which they
    /// sent, so a datagram for a peer goes to its public address, from which the reply will come.
    fn send(&mut self, argument: &Argument<'_>, inode: u64) -> io::Result<SyscallReply> {
        if !self.sockets.contains_key(&inode) {
            // The source address of an unbound socket does not name its node.
            self.remember(inode, None);
            lock(&self.engine)
                .datagrams
                .unbound
                .insert(inode, self.node);
        }

        let address = argument.address;
        let port = argument.address.port();
        let destination = self.destination(Protocol::Udp, argument);
        let mut engine = lock(&self.engine);
        // An unbound socket of another node would receive this, at any address of the machine.
        engine.datagrams.sent.insert((self.node, port));

        let ip = match destination {
            Destination::Peer(to) => {
                let route = (Edge::new(self.node, to), port);
                engine.datagrams.addressed.insert(route);
                Some(self.block.public(to))
            }
            Destination::Own(own)
                if address.ip().to_canonical() != self.block.public(self.node) =>
            {
                engine.find(Protocol::Udp, &own, port).or(Some(own[0]))
            }
            Destination::OwnOrMachine(own) => engine.find(Protocol::Udp, &own, port),
            Destination::Own(_) | Destination::Foreign => None,
        };
        drop(engine);
        ip.map_or(Ok(SyscallReply::Continue), |ip| argument.replace(ip))
    }
}
