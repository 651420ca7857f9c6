//! The network backend that needs no namespaces and no privileges.
//!
//! ```text
//!  n1 ── connect(n2) ──▶ seccomp: rewrite ──▶ entrance n1→n2 ─┐
//!  clients ── connect(n2) ──────────────────▶ n2's address ───┴─ relay ──▶ n2's real address
//! ```
//!
//! Every node has addresses on the loopback interface (`relay/address.rs`). A seccomp filter moves
//! its sockets to an address that nobody else uses, and the relay takes their place. It forwards
//! streams and datagrams instead of packets, so it cannot lose, copy, reorder or corrupt one.

mod address;
mod argument;
mod connection;
mod datagrams;
mod engine;
mod entrances;
mod gate;
mod passage;
mod redirect;
mod sockets;
mod token;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt, io,
    net::Ipv4Addr,
    os::{
        linux::net::SocketAddrExt as _,
        unix::net::{SocketAddr, UnixDatagram},
    },
    process::Command,
    sync::Arc,
    thread::JoinHandle,
};

use nix::sys::resource::{Resource, getrlimit, setrlimit};

use self::{
    address::{BLOCKS, Block, number},
    engine::{Engine, Remote},
    redirect::Redirector,
    sockets::direct_connections,
};
use super::{
    NODES_MAX, Namespace, Network, NetworkError, PacketFaultId, PacketSeed, PartitionId,
    check_nodes, namespace::StandIn, switch::FaultTable, tap::Tap,
};
use crate::{
    grudge::Grudge,
    intercept::{Interceptor, intercept, intercept_thread},
    mark::Mark,
    node::{Edge, Endpoint, Node},
    proof::{Dropped, Shaped},
    shaping::{PacketEffect, Shaping},
    sys,
};

/// The number of open files that the relay asks for. It needs two for each connection.
const FILES_WANTED: u64 = 1 << 16;

/// A function that returns the other handlers for the system calls of a node.
pub(crate) type Interceptors = Arc<dyn Fn(Node) -> Vec<Box<dyn Interceptor>> + Send + Sync>;

/// A network on the loopback interface, which a thread of this process forwards.
#[derive(Debug)]
pub struct Relay {
    block: Block,
    namespaces: Vec<Namespace>,
    engine: Remote,
    thread: Option<JoinHandle<()>>,
    /// The socket whose name reserves `block` among all users of the loopback interface.
    _claim: UnixDatagram,
}

impl Relay {
    /// The packet effects that the relay can apply.
    pub const EFFECTS: [PacketEffect; 4] = {
        use PacketEffect::{Delay, Rate, Refuse, Reset};
        [Delay, Reset, Refuse, Rate]
    };

    /// Creates a network of `nodes` nodes for the run with this `mark`.
    pub(crate) fn create(
        mark: Mark,
        nodes: u16,
        others: &Interceptors,
    ) -> Result<Self, NetworkError> {
        if !(1..=NODES_MAX).contains(&nodes) {
            return Err(NetworkError::Nodes(nodes));
        }
        if !sys::can_filter_calls() {
            let source = io::Error::other("only x86_64 and aarch64 are supported");
            return Err(failed("filter system calls")(source));
        }
        if let Ok((soft, hard)) = getrlimit(Resource::RLIMIT_NOFILE) {
            // A small cluster also works with the usual limit.
            let _ = setrlimit(
                Resource::RLIMIT_NOFILE,
                soft.max(hard.min(FILES_WANTED)),
                hard,
            );
        }
        let (block, claim) = claim().map_err(failed("reserve loopback addresses"))?;
        let started = Engine::start(block, number(Node(nodes).into()));
        let (engine, thread) = started.map_err(failed("start"))?;
        let mut relay = Self {
            block,
            namespaces: Vec::new(),
            engine,
            thread: Some(thread),
            _claim: claim,
        };
        for node in Node::first(nodes) {
            let place = Place {
                node,
                block,
                mark: mark.of_node(node),
                engine: relay.engine.clone(),
                others: Arc::clone(others),
            };
            let namespace = Namespace::standing_in(Arc::new(place));
            relay
                .namespaces
                .push(namespace.map_err(failed("open /proc"))?);
        }
        Ok(relay)
    }

    /// Returns the reason why a node's system call was denied, if one was.
    pub fn denial(&self) -> Option<String> {
        self.ask(|engine| engine.denial.clone())
    }

    fn ask<T: Send + 'static>(&self, work: impl FnOnce(&mut Engine) -> T + Send + 'static) -> T {
        let answer = self.engine.ask(work);
        answer.expect("the thread runs until the relay is dropped")
    }

    fn change<T: Send + 'static>(
        &self,
        change: impl FnOnce(&mut FaultTable) -> T + Send + 'static,
    ) -> Result<T, NetworkError> {
        let result = self.ask(|engine| engine.change(change));
        result.map_err(failed("apply the faults to its sockets"))
    }

    /// Describes traffic that may have crossed one of the blocked `edges`, if there is any.
    fn bypass(&self, edges: BTreeSet<Edge>) -> io::Result<Option<String>> {
        let has_clients = edges
            .iter()
            .any(|it| [it.from, it.to].contains(&Endpoint::Clients));
        let direct = has_clients.then(|| direct_connections(self.block));
        let direct = direct.transpose()?.unwrap_or_default();
        Ok(self.ask(move |engine| {
            let foreign = direct
                .iter()
                .filter(|it| !engine.own_connections.contains(&it.1));
            let mut direct = foreign.map(|it| Edge::new(Endpoint::Clients, Node(it.0.into())));
            let direct = direct.find(|it| edges.contains(it) || edges.contains(&it.reversed()));
            let crossed = engine.crossed.intersection(&edges).next().copied();
            // Other partitions may block the same edge.
            if engine.faults.cuts().is_empty() {
                engine.crossed.clear();
            }
            let datagram = |it: Edge| {
                format!(
                    "{} received a datagram whose sender had already closed its unbound socket",
                    it.to
                )
            };
            let connection =
                |it: Edge| format!("a client is connected to the real address of {}", it.to);
            crossed.map(datagram).or(direct.map(connection))
        }))
    }
}

/// Reserves a block of addresses. Successive runs get different ones, because the connections of
/// the last one linger.
fn claim() -> io::Result<(Block, UnixDatagram)> {
    for block in (0..BLOCKS).map(|index| (std::process::id() + index) % BLOCKS) {
        let name = SocketAddr::from_abstract_name(format!("ordeal-relay-{block}"))?;
        match UnixDatagram::bind_addr(&name) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
            socket => return Ok((Block(block), socket?)),
        }
    }
    Err(io::Error::other(format!(
        "{BLOCKS} other runs use them all"
    )))
}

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
        self.block.public(number(node.into()))
    }

    fn addresses_of(&self, to: Endpoint, seen_from: Endpoint) -> Vec<Ipv4Addr> {
        let (from, to) = (number(seen_from), number(to));
        vec![self.block.public(to), self.block.entrance(from, to)]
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
        Some(self.ask(|engine| engine.losses()))
    }

    fn cut(&self, grudge: &Grudge) -> Result<PartitionId, NetworkError> {
        check_nodes(grudge.edges(), self.nodes())?;
        let (grudge, error) = (grudge.clone(), failed("block its sockets"));
        self.ask(move |engine| {
            let mut id = PartitionId(0);
            let result = engine.change(|faults| id = faults.cut(&grudge));
            if result.is_err() {
                drop(engine.change(|faults| faults.heal(id)));
            }
            result.map(|()| id).map_err(error)
        })
    }

    fn heal(&self, cut: PartitionId) -> Result<Dropped, NetworkError> {
        let dropped = self.change(move |faults| faults.heal(cut))??.dropped();
        let bypass = self.bypass(dropped.packets.keys().copied().collect());
        let bypass = bypass.unwrap_or_else(|error| Some(format!("cannot list sockets: {error}")));
        bypass.map_or(Ok(dropped), |why| Err(NetworkError::Bypassed(why)))
    }

    fn dropped(&self, cut: PartitionId) -> Result<Dropped, NetworkError> {
        self.ask(move |engine| {
            engine.count_dropped();
            engine.faults.dropped(cut)
        })
    }

    fn cuts(&self) -> Vec<PartitionId> {
        self.ask(|engine| engine.faults.cuts())
    }

    fn shape(
        &self,
        edges: &BTreeSet<Edge>,
        shaping: &Shaping,
        seed: PacketSeed,
    ) -> Result<PacketFaultId, NetworkError> {
        check_nodes(edges.iter().copied(), self.nodes())?;
        if let Some(effect) = shaping.effects().find(|it| !Self::EFFECTS.contains(it)) {
            let source = io::Error::other(format!("`{effect}` needs namespaces"));
            return Err(failed("apply a packet fault")(source));
        }
        let (edges, shaping) = (edges.clone(), shaping.clone());
        self.change(move |faults| faults.shape(&edges, &shaping, seed))
    }

    fn unshape(&self, shaping: PacketFaultId) -> Result<Shaped, NetworkError> {
        Ok(self
            .change(move |faults| faults.unshape(shaping))??
            .shaped())
    }

    fn shaped(&self, shaping: PacketFaultId) -> Result<Shaped, NetworkError> {
        self.ask(move |engine| engine.faults.shaped(shaping))
    }

    fn shapings(&self) -> Vec<PacketFaultId> {
        self.ask(|engine| engine.faults.shapings())
    }

    fn tap(&self, id: u32, tap: Arc<dyn Tap>) -> bool {
        self.change(move |faults| faults.taps.insert(id, tap))
            .is_ok()
    }

    fn untap(&self, id: u32) {
        // The tap is gone in any case, and a failure concerns the sockets of a partition.
        drop(self.change(move |faults| faults.taps.remove(&id)));
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.engine.ask(|engine| engine.is_stopping = true);
        drop(self.thread.take().map(JoinHandle::join));
    }
}

/// What a node has in place of a network namespace.
struct Place {
    node: Node,
    block: Block,
    mark: Mark,
    engine: Remote,
    others: Interceptors,
}

impl Place {
    fn redirector(&self) -> Box<dyn Interceptor> {
        Box::new(Redirector {
            node: number(self.node.into()),
            block: self.block,
            relay: self.engine.clone(),
            sockets: BTreeMap::new(),
        })
    }
}

impl StandIn for Place {
    fn enter(&self) -> io::Result<()> {
        intercept_thread(self.redirector())
    }

    fn contain(&self, command: &mut Command) -> io::Result<()> {
        sys::mark_before_exec(command, self.mark.number());
        let mut all = (self.others)(self.node);
        all.push(self.redirector());
        intercept(command, all)
    }

    fn mark(&self) -> Mark {
        self.mark
    }

    fn refresh(&self) -> bool {
        let node = number(self.node.into());
        self.engine.ask(move |engine| engine.is_listening(node)) == Some(true)
    }
}

impl fmt::Debug for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in {:?}", self.node, self.block)
    }
}
