//! Rewrites the localhost addresses in the socket calls of a node that has its own namespace.

use std::{
    collections::BTreeMap,
    fs::File,
    io,
    net::SocketAddr,
    os::fd::OwnedFd,
    sync::{Arc, Mutex},
};

use super::{
    Localhost, insert_bounded,
    translator::{Route, Translator},
};
use crate::{
    intercept::{Interceptor, filter_this_thread},
    network::{
        Network,
        argument::{Argument, answer, destinations, sending_rules, v6_only_rule},
        held_socket::{HeldSocket, socket_of},
        namespace::Routing,
        sockets::{Protocol, Row},
    },
    node::Node,
    sync::lock,
    sys::{self, CallRule, Syscall, SyscallReply},
};

/// The handler for the socket calls of one node. Each process tree gets a copy.
#[derive(Debug, Clone)]
pub(crate) struct Router {
    translator: Translator,
    /// The address that the node requested, by the inode of each socket that got another one.
    requested: Arc<Mutex<BTreeMap<u64, SocketAddr>>>,
}

impl Router {
    /// Routes the calls of the threads that enter the namespace of `node` from now on. Returns the
    /// handler for the node's own processes.
    pub(crate) fn attach(localhost: Arc<Localhost>, network: &dyn Network, node: Node) -> Self {
        let addresses = Node::first(network.nodes()).map(|node| network.address(node));
        let router = Self {
            translator: Translator::new(localhost, node, addresses.collect()),
            requested: Arc::default(),
        };
        let visitors = Self {
            translator: router.translator.for_visitor(),
            requested: Arc::clone(&router.requested),
        };
        network.namespace(node).set_routing(Arc::new(visitors));
        router
    }

    /// Rewrites the addresses that `call` passes in, and returns the reply to it.
    fn decide(&mut self, call: &Syscall) -> io::Result<SyscallReply> {
        match call.number {
            libc::SYS_setsockopt => {
                self.translator.set_v6_only(call);
                Ok(SyscallReply::FakeSuccess)
            }
            libc::SYS_getsockname => self.report_name(call),
            libc::SYS_bind => self.bind(&call.memory()?, call),
            _ => self.connect_or_send(&call.memory()?, call),
        }
    }

    fn bind(&mut self, memory: &File, call: &Syscall) -> io::Result<SyscallReply> {
        let argument = Argument::read(memory, call.args[1], call.args[2]);
        let (Some(argument), Some(socket)) = (argument, HeldSocket::of(call)) else {
            return Ok(SyscallReply::Continue);
        };

        let requested = argument.address;
        let ip = self.translator.bind(socket, requested);
        // With port 0, the program will announce what the kernel reports, which peers can reach.
        if ip != requested.ip().to_canonical() && requested.port() != 0 {
            insert_bounded(&mut lock(&self.requested), socket.inode, requested);
        }
        argument.replace(ip)
    }

    fn connect_or_send(&mut self, memory: &File, call: &Syscall) -> io::Result<SyscallReply> {
        for argument in destinations(memory, call) {
            let Some((protocol, _)) = socket_of(call) else {
                break;
            };
            if call.number == libc::SYS_connect && protocol == Protocol::Udp {
                // Programs learn their own address by connecting such a socket to a public host,
                // which sends nothing. A node has no route there, so that would fail.
                if let Some(own) = self.translator.stand_in_for(argument.address.ip()) {
                    return argument.replace(own);
                }
                self.translator.connect_udp(call, argument.address);
            }
            // A port without an owner stays on the node's loopback interface, which refuses it.
            if let Route::To(owner) = self.translator.route(protocol, argument.address) {
                argument.replace(self.translator.address(owner))?;
            }
        }
        Ok(SyscallReply::Continue)
    }

    /// Answers `getsockname` with the address that the node requested, which it may announce or
    /// compare with its configuration.
    fn report_name(&self, call: &Syscall) -> io::Result<SyscallReply> {
        let requested = |(_, inode)| lock(&self.requested).get(&inode).copied();
        let Some(address) = socket_of(call).and_then(requested) else {
            return Ok(SyscallReply::Continue);
        };
        answer(&call.memory()?, [call.args[1], call.args[2]], address)?;
        Ok(SyscallReply::FakeSuccess)
    }
}

impl Interceptor for Router {
    fn rules(&self) -> Vec<CallRule> {
        let calls = [libc::SYS_bind, libc::SYS_connect, libc::SYS_getsockname];
        let mut rules = Vec::from(calls.map(CallRule::from));
        rules.extend(sending_rules());
        rules.push(v6_only_rule());
        rules
    }

    fn handle(&mut self, listener: &OwnedFd, call: &Syscall) {
        // A call that cannot be rewritten stays in the node's namespace, so it bypasses no fault.
        let reply = self.decide(call).unwrap_or(SyscallReply::Continue);
        sys::reply_to_syscall(listener, call.id, reply);
    }
}

impl Routing for Router {
    fn enter(&self) -> io::Result<()> {
        filter_this_thread(Box::new(self.clone()))
    }

    fn requested_address(&self, socket: &Row) -> Option<SocketAddr> {
        lock(&self.requested).get(&socket.inode).copied()
    }

    fn missing_ports(&self) -> Vec<u16> {
        self.translator.missing_ports()
    }
}
