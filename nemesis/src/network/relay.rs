//! The network backend that needs no namespaces and no privileges.
//!
//! ```text
//!  n1 ── connect(n2) ──▶ seccomp: rewrite ──▶ entrance n1→n2 ─┐
//!  clients ── connect(n2) ──────────────────▶ n2's address ───┴─ relay ──▶ n2's real address
//! ```
//!
//! Every node has addresses on the loopback interface (`relay/address.rs`). A seccomp filter makes
//! the node bind its sockets to a private *real address*, and the relay listens in their place. It
//! has one listening socket, an *entrance*, for each sender, and so knows which *edge* (sender and
//! receiver) a connection uses.
//!
//! The relay forwards streams and datagrams instead of packets, so it cannot lose, duplicate,
//! reorder or corrupt a packet. In names, a *cut* is a partition and a *shaping* a packet fault.

mod address;
mod connection;
mod datagrams;
pub(crate) mod denial;
mod engine;
mod gate;
mod multicast;
mod ports;
mod redirect;

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::Ipv4Addr,
    os::{
        linux::net::SocketAddrExt as _,
        unix::net::{SocketAddr, UnixDatagram},
    },
    sync::Arc,
    thread::{self, JoinHandle},
};

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use tokio::{runtime, sync::oneshot};

use self::{
    address::{BLOCKS, Block, machine_addresses},
    denial::Denial,
    engine::{Engine, Shared},
    redirect::Redirector,
};
use super::{
    Namespace, Network, NetworkError, PacketFaultId, PacketSeed, PartitionId,
    localhost::{Localhost, translator::Translator},
    sockets::{ESTABLISHED, read_table},
    switch::FaultTable,
    tap::Tap,
};
use crate::{
    grudge::Grudge,
    intercept::Interceptor,
    mark::Mark,
    node::{Edge, Endpoint, Node},
    proof::{Dropped, Shaped},
    shaping::{PacketEffect, Shaping},
    sync::lock,
    sys,
};

/// The number of open files that the relay asks for. It needs four for each connection.
const FILES_WANTED: u64 = 1 << 16;

/// A network on the loopback interface, which a thread of this process forwards.
pub struct Relay {
    /// For each node, a substitute for a network namespace, which redirects its socket calls.
    namespaces: Vec<Namespace>,
    /// The range of loopback addresses that this run uses.
    block: Block,
    /// The relay's sockets and the installed faults.
    engine: Shared,
    /// The thread that runs the engine's tasks until the sender is dropped.
    thread: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
    /// The socket whose name reserves `block` among all users of the loopback interface.
    _claim: UnixDatagram,
}

impl Relay {
    /// The packet effects that the relay can apply.
    pub const EFFECTS: [PacketEffect; 4] = {
        use PacketEffect::{Delay, Rate, Refuse, Reset};
        [Delay, Reset, Refuse, Rate]
    };

    /// Creates a network of `nodes` nodes. `mark` is the tag that the run's processes inherit, by
    /// which they can be found. A process can have only one seccomp listener, so the relay also
    /// installs the node's other system call handlers, which `other_handlers` returns. With
    /// `localhost`, the nodes reach each other on loopback addresses.
    pub(crate) fn create(
        mark: Mark,
        nodes: u16,
        localhost: Option<&Arc<Localhost>>,
        other_handlers: impl Fn(Node) -> Vec<Box<dyn Interceptor>> + Clone + Send + Sync + 'static,
    ) -> Result<Self, NetworkError> {
        let faults = FaultTable::new(nodes)?;
        let start = || {
            if !sys::can_filter_calls() {
                return Err(io::Error::other("only x86_64 and aarch64 are supported"));
            }

            let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
            let files = soft.max(hard.min(FILES_WANTED));
            // A small cluster also works with the default limit.
            let _ = setrlimit(Resource::RLIMIT_NOFILE, files, hard);

            let (block, claim) = claim_block()?;
            let tasks = runtime::Builder::new_current_thread()
                .enable_all()
                .build()?;
            let engine = Engine::start(block, faults, tasks.handle());

            let machine: Arc<[_]> = machine_addresses().into();
            let broadcasts: Arc<[_]> = multicast::broadcast_addresses(block).into();
            let addresses: Arc<[_]> = Node::first(nodes)
                .map(|node| block.public(node.into()))
                .collect();
            let namespaces = Node::first(nodes).map(|node| {
                let translator = localhost.map(|localhost| {
                    Translator::new(Arc::clone(localhost), node, Arc::clone(&addresses))
                });
                let other_handlers = other_handlers.clone();
                Namespace::with_substitute(Arc::new(Redirector {
                    node: node.into(),
                    mark: mark.of_node(node),
                    block,
                    machine: Arc::clone(&machine),
                    broadcasts: Arc::clone(&broadcasts),
                    engine: Arc::clone(&engine),
                    others: Arc::new(move || other_handlers(node)),
                    sockets: BTreeMap::new(),
                    translator,
                }))
            });

            let (stop, stopped) = oneshot::channel();
            let thread = thread::Builder::new().name("relay".to_owned());
            let thread = thread.spawn(move || drop(tasks.block_on(stopped)))?;
            Ok(Self {
                namespaces: namespaces.collect::<io::Result<_>>()?,
                block,
                engine,
                thread: Some((stop, thread)),
                _claim: claim,
            })
        };
        start().map_err(failed("start"))
    }

    /// Returns the socket features, such as multicast, that the relay has denied to a node. Each
    /// pair of a node and a feature appears once.
    pub fn denials(&self) -> Vec<Denial> {
        lock(&self.engine).denials.iter().copied().collect()
    }

    /// Applies `change` to the fault table, and then the table to the relay's sockets.
    fn change<T>(&self, change: impl FnOnce(&mut FaultTable) -> T) -> Result<T, NetworkError> {
        let mut engine = lock(&self.engine);
        let changed = change(&mut engine.faults);
        let applied = engine.apply_faults();
        applied.map_err(failed("apply the faults to its sockets"))?;
        Ok(changed)
    }

    /// Describes traffic that may have crossed an edge of a healed partition, if there is any.
    /// The keys of `dropped.packets` are the partition's edges.
    fn find_bypass(&self, dropped: &Dropped) -> io::Result<Option<String>> {
        let is_cut = |edge: &Edge| dropped.packets.contains_key(edge);
        let mut engine = lock(&self.engine);
        let crossed = engine.datagrams.crossed.iter().copied().find(is_cut);
        // Other partitions may block the same edge, so keep the record until the last is healed.
        if engine.faults.cuts.is_empty() {
            engine.datagrams.crossed.clear();
        }
        if let Some(Edge { to, .. }) = crossed {
            let sender = "whose sender had already closed its unbound socket";
            return Ok(Some(format!("{to} received a datagram {sender}")));
        }

        engine.scan();
        if let Some(Edge { from, to }) = engine.datagrams.direct.iter().copied().find(is_cut) {
            return Ok(Some(format!(
                "{from} sends to an unbound UDP socket of {to}"
            )));
        }

        let is_cut_off = |node: &Endpoint| {
            let edge = Edge::new(Endpoint::Clients, *node);
            is_cut(&edge) || is_cut(&edge.reversed())
        };
        if !Node::first(self.nodes()).any(|node| is_cut_off(&node.into())) {
            return Ok(None);
        }

        // A client that connects to a node's real address does not pass through the relay.
        let mut direct = read_table("tcp", Some(ESTABLISHED))?;
        direct.retain(|row| *row.local.ip() == Ipv4Addr::LOCALHOST);
        direct.retain(|row| !engine.own_connections.contains(&row.inode));
        let mut nodes = direct
            .iter()
            .filter_map(|row| self.block.node_on(row.remote));
        let describe = |node| format!("a client is connected to the real address of {node}");
        Ok(nodes.find(is_cut_off).map(describe))
    }
}

/// Reserves a block of addresses by binding an abstract Unix socket that is named after it. The
/// search starts at the process id, so that successive runs get different blocks: the closed
/// connections of the previous run still occupy their ports for a while.
fn claim_block() -> io::Result<(Block, UnixDatagram)> {
    for block in (0..BLOCKS).map(|index| (std::process::id() + index) % BLOCKS) {
        let name = SocketAddr::from_abstract_name(format!("ordeal-relay-{block}"))?;
        match UnixDatagram::bind_addr(&name) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
            socket => return Ok((Block(block), socket?)),
        }
    }
    Err(io::Error::other("other runs use all loopback addresses"))
}

/// Returns a function that reports an I/O error as a failure of the relay's operation `call`.
fn failed(call: &'static str) -> impl Fn(io::Error) -> NetworkError {
    move |source| NetworkError::Call {
        of: "the relay".to_owned(),
        call,
        source,
    }
}

impl Network for Relay {
    fn nodes(&self) -> u16 {
        u16::try_from(self.namespaces.len()).expect("at most NODES_MAX nodes")
    }

    fn address(&self, node: Node) -> Ipv4Addr {
        self.block.public(node.into())
    }

    fn addresses_of(&self, to: Endpoint, seen_from: Endpoint) -> Vec<Ipv4Addr> {
        vec![self.block.public(to), self.block.entrance(seen_from, to)]
    }

    fn namespace(&self, node: Node) -> &Namespace {
        &self.namespaces[usize::from(node.0) - 1]
    }

    fn mechanism(&self) -> String {
        let first = self.address(Node(1));
        format!("relay on the loopback interface, without namespaces (n1 is {first})")
    }

    fn bounds_tcp_backoff(&self) -> bool {
        false
    }

    fn lost_unasked(&self) -> Option<u64> {
        let engine = lock(&self.engine);
        // A proxy is a UDP socket of the relay. The kernel drops datagrams if its buffer is full.
        let proxies = engine.datagrams.proxies.values();
        let overflowed = proxies
            .filter_map(|(proxy, ..)| proxy.upgrade())
            .map(sys::dropped_packets);
        Some(overflowed.map(u64::from).sum::<u64>() + engine.failures)
    }

    fn cut(&self, grudge: &Grudge) -> Result<PartitionId, NetworkError> {
        let cut = lock(&self.engine).faults.cut(grudge)?;
        // The table has already changed, so the empty change only applies it to the sockets. If
        // that fails, the partition is removed again.
        let undo = |_: &_| drop(self.change(|faults| faults.heal(cut)));
        self.change(|_| cut).inspect_err(undo)
    }

    fn heal(&self, cut: PartitionId) -> Result<Dropped, NetworkError> {
        let dropped = self.change(|faults| faults.heal(cut))??.dropped();
        match self.find_bypass(&dropped) {
            Ok(None) => Ok(dropped),
            Ok(Some(why)) => Err(NetworkError::Bypassed(why)),
            // Without the list of sockets, a bypass cannot be ruled out.
            Err(error) => Err(NetworkError::Bypassed(format!(
                "cannot list sockets: {error}"
            ))),
        }
    }

    fn dropped(&self, cut: PartitionId) -> Result<Dropped, NetworkError> {
        let engine = lock(&self.engine);
        // The kernel drops the TCP packets of a partition, so collect its counts first.
        engine.update_gates().map_err(failed("count packets"))?;
        engine.faults.dropped(cut)
    }

    fn cuts(&self) -> Vec<PartitionId> {
        Vec::from_iter(lock(&self.engine).faults.cuts.keys().copied())
    }

    fn shape(
        &self,
        edges: &BTreeSet<Edge>,
        shaping: &Shaping,
        seed: PacketSeed,
    ) -> Result<PacketFaultId, NetworkError> {
        if let Some(effect) = shaping
            .effects()
            .find(|effect| !Self::EFFECTS.contains(effect))
        {
            let source = io::Error::other(format!("`{effect}` needs namespaces"));
            return Err(failed("apply a packet fault")(source));
        }
        self.change(|faults| faults.shape(edges, shaping, seed))?
    }

    fn unshape(&self, shaping: PacketFaultId) -> Result<Shaped, NetworkError> {
        Ok(self.change(|faults| faults.unshape(shaping))??.shaped())
    }

    fn shaped(&self, shaping: PacketFaultId) -> Result<Shaped, NetworkError> {
        lock(&self.engine).faults.shaped(shaping)
    }

    fn shapings(&self) -> Vec<PacketFaultId> {
        Vec::from_iter(lock(&self.engine).faults.shapings.keys().copied())
    }

    fn tap(&self, id: u32, tap: Arc<dyn Tap>) -> bool {
        self.change(|faults| faults.taps.insert(id, tap)).is_ok()
    }

    fn untap(&self, id: u32) {
        // `change` removes the tap even if it then fails to update the relay's sockets. Taps do not
        // depend on that update, so the error is ignored.
        drop(self.change(|faults| faults.taps.remove(&id)));
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        // This drops the sender, which ends the thread.
        let thread = self.thread.take().map(|(_stop, thread)| thread);
        drop(thread.map(JoinHandle::join));
    }
}
