//! The userspace switch: one device per namespace, one thread that carries packets.
//!
//! ```text
//!  n1 eth0 ══ tun ─┐         ┌──────────┐   whose device is it from, whose address is it for?
//!  n2 eth0 ══ tun ─┼─ epoll ─┤ carrier  │   does a cut block that edge?  yes: count, drop
//!  clients ══ tun ─┘         └──────────┘   do links shape it?           yes: maybe later
//!                                           no: write to its device
//! ```
//!
//! The sender is the device a packet came from, never the address it claims. No offloads: a packet
//! here is a packet on the wire, at most one MTU long.

mod build;
mod carrier;
mod delay_queue;
mod disposition;
mod link;
mod matrix;
mod packet;
mod port;

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    os::fd::OwnedFd,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread::JoinHandle,
};

use rustix::event::{EventfdFlags, eventfd};

use self::{
    build::Wiring,
    carrier::Carrier,
    matrix::{CutCounters, Matrix, ShapedLinks},
    port::Port,
};
use crate::{
    grudge::Grudge,
    network::{
        CutId, NODES_MAX, Namespace, Network, NetworkError, PacketSeed, ShapingId, TcpBackoff,
        check_nodes, endpoint::failed, orphan,
    },
    node::{Edge, Endpoint, Node},
    proof::{Dropped, Shaped},
    sandbox::Sandbox,
    shaping::Shaping,
    sync::lock,
};

/// How to build a switch.
#[derive(Debug, Clone)]
pub struct SwitchOptions {
    /// Bytes in a packet, 576 to 65535.
    pub mtu: u16,
    /// By which devices it reaches the namespaces.
    pub ports: Ports,
    /// How long TCP waits before it sends again.
    pub backoff: TcpBackoff,
}

impl Default for SwitchOptions {
    fn default() -> Self {
        Self {
            mtu: 1500,
            ports: Ports::Auto,
            backoff: TcpBackoff::Bounded,
        }
    }
}

/// The devices between the switch and the namespaces.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Ports {
    /// TUN where `/dev/net/tun` is accessible, else packet sockets.
    #[default]
    Auto,
    /// TUN devices: need `/dev/net/tun`.
    Tun,
    /// veth pairs with packet sockets (`AF_PACKET`): need no device node.
    Packet,
}

/// What the switch has done with packets since it was made.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Delivered to their receiver's device.
    pub forwarded: u64,
    /// Dropped by cuts.
    pub cut: u64,
    /// Refused by the receiver's device: not a fault of ours, and never expected.
    pub undelivered: u64,
    /// Dropped by the kernel before the switch read them, since too many waited for it: the
    /// switch's own loss, and never expected. Counted ten times a second while packets come.
    pub overrun: u64,
}

/// The network as a thread of ours: needs no package, and `/dev/net/tun` or the right to make veth
/// pairs.
#[derive(Debug)]
pub struct Switch {
    options: SwitchOptions,
    /// Held while a fault comes or goes, so that the matrix always matches the faults.
    faults: Mutex<SwitchFaults>,
    shared: Arc<SharedState>,
    thread: Option<JoinHandle<()>>,
    /// Last, so that the cables are there as long as the switch.
    wiring: Wiring,
}

#[derive(Debug, Default)]
struct SwitchFaults {
    cuts: BTreeMap<CutId, CutCounters>,
    shapings: BTreeMap<ShapingId, ShapedLinks>,
    next: u64,
    /// How many shapings were removed so far.
    healed: u64,
}

/// What the carrying thread reads.
#[derive(Debug)]
struct SharedState {
    /// Locked by the carrier for one batch of packets, and by others only to swap it.
    matrix: Mutex<Matrix>,
    quit: AtomicBool,
    /// An eventfd that wakes the carrier from its wait.
    wake: OwnedFd,
    /// Ports that are to take the place of the old ones, by their index.
    fresh: Mutex<Vec<(usize, Port)>>,
    counters: carrier::Counters,
}

impl Switch {
    /// Builds namespaces and devices and starts carrying packets.
    ///
    /// # Errors
    ///
    /// When the kernel refuses a namespace or a TUN device.
    pub fn create(
        _inside: &Sandbox,
        nodes: u16,
        options: &SwitchOptions,
    ) -> Result<Self, NetworkError> {
        if !(1..=NODES_MAX).contains(&nodes) {
            return Err(NetworkError::Nodes(nodes));
        }
        let mut options = options.clone();
        options.mtu = options.mtu.max(576);
        let (wiring, ports) = build::wire(nodes, &options)?;
        Self::start(wiring, ports, options)
            .map_err(|source| failed(Endpoint::Clients, ("start the switch", source)))
    }

    fn start(wiring: Wiring, ports: Vec<Port>, options: SwitchOptions) -> io::Result<Self> {
        let shared = Arc::new(SharedState {
            matrix: Mutex::new(Matrix::open(ports.len())),
            quit: AtomicBool::new(false),
            wake: eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?,
            fresh: Mutex::default(),
            counters: carrier::Counters::default(),
        });
        let carrier = Carrier::new(ports, Arc::clone(&shared))?;
        let thread = std::thread::Builder::new()
            .name("switch".to_owned())
            .spawn(move || carrier.carry())?;
        Ok(Self {
            options,
            faults: Mutex::default(),
            shared,
            thread: Some(thread),
            wiring,
        })
    }

    /// What became of packets so far.
    pub fn traffic(&self) -> Traffic {
        let counters = &self.shared.counters;
        Traffic {
            forwarded: counters.forwarded.load(Relaxed),
            cut: counters.cut.load(Relaxed),
            undelivered: counters.undelivered.load(Relaxed),
            overrun: counters.overrun.load(Relaxed),
        }
    }

    /// Puts the matrix that `faults` ask for in the place of the old one.
    ///
    /// It is built beforehand, so that the carrier never waits for more than a swap. Once this has
    /// returned, every packet that the carrier takes from a device meets the new matrix.
    fn apply(&self, faults: &SwitchFaults) {
        let ports = self.wiring.namespaces.len() + 1;
        let mut matrix = Matrix::of(ports, faults.cuts.values(), faults.shapings.values());
        matrix.healed = faults.healed;
        std::mem::swap(&mut *lock(&self.shared.matrix), &mut matrix);
    }

    fn wake(&self) {
        // An eventfd takes this write unless its counter is full, which takes 2^64 of them.
        let _ = rustix::io::write(&self.shared.wake, &1_u64.to_ne_bytes());
    }
}

impl Network for Switch {
    fn nodes(&self) -> u16 {
        u16::try_from(self.wiring.namespaces.len()).expect("at most NODES_MAX nodes")
    }

    fn namespace(&self, node: Node) -> &Namespace {
        &self.wiring.namespaces[usize::from(node.0) - 1]
    }

    fn mechanism(&self) -> String {
        let over = &self.wiring.over;
        format!("userspace switch over {over}, a network namespace for each node")
    }

    fn bounds_tcp_backoff(&self) -> bool {
        self.wiring.bounds_tcp_backoff
    }

    fn lost_unasked(&self) -> Option<u64> {
        let traffic = self.traffic();
        Some(traffic.undelivered + traffic.overrun)
    }

    fn renew(&self, node: Node) -> Result<(), NetworkError> {
        check_nodes([Edge::new(node, Endpoint::Clients)], self.nodes())?;
        if self.wiring.veth.is_some() {
            return orphan::outlive(self.namespace(node), node);
        }
        let (namespace, (port, _)) = build::tun_ports([node], &self.options)?.remove(0);
        self.namespace(node).renew(&namespace);
        lock(&self.shared.fresh).push((usize::from(node.0), port));
        self.wake();
        Ok(())
    }

    fn cut(&self, grudge: &Grudge) -> Result<CutId, NetworkError> {
        check_nodes(grudge.edges(), self.nodes())?;
        let mut faults = lock(&self.faults);
        faults.next += 1;
        let id = CutId(faults.next);
        faults.cuts.insert(id, CutCounters::new(grudge));
        self.apply(&faults);
        Ok(id)
    }

    fn heal(&self, cut: CutId) -> Result<Dropped, NetworkError> {
        let mut faults = lock(&self.faults);
        let healed = faults.cuts.remove(&cut);
        let healed = healed.ok_or(NetworkError::NoSuchCut(cut))?;
        self.apply(&faults);
        Ok(healed.dropped())
    }

    fn dropped(&self, cut: CutId) -> Result<Dropped, NetworkError> {
        let faults = lock(&self.faults);
        let installed = faults.cuts.get(&cut);
        Ok(installed.ok_or(NetworkError::NoSuchCut(cut))?.dropped())
    }

    fn cuts(&self) -> Vec<CutId> {
        lock(&self.faults).cuts.keys().copied().collect()
    }

    fn shape(
        &self,
        edges: &BTreeSet<Edge>,
        shaping: &Shaping,
        seed: PacketSeed,
    ) -> Result<ShapingId, NetworkError> {
        check_nodes(edges.iter().copied(), self.nodes())?;
        let mut faults = lock(&self.faults);
        faults.next += 1;
        let id = ShapingId(faults.next);
        let links = ShapedLinks::new(edges.iter().copied(), shaping, seed);
        faults.shapings.insert(id, links);
        self.apply(&faults);
        Ok(id)
    }

    fn unshape(&self, shaping: ShapingId) -> Result<Shaped, NetworkError> {
        let mut faults = lock(&self.faults);
        let healed = faults.shapings.remove(&shaping);
        let healed = healed.ok_or(NetworkError::NoSuchShaping(shaping))?;
        faults.healed += 1;
        self.apply(&faults);
        self.wake();
        Ok(healed.shaped())
    }

    fn shaped(&self, shaping: ShapingId) -> Result<Shaped, NetworkError> {
        let faults = lock(&self.faults);
        let installed = faults.shapings.get(&shaping);
        installed
            .map(ShapedLinks::shaped)
            .ok_or(NetworkError::NoSuchShaping(shaping))
    }

    fn shapings(&self) -> Vec<ShapingId> {
        lock(&self.faults).shapings.keys().copied().collect()
    }
}

impl Drop for Switch {
    fn drop(&mut self) {
        self.shared.quit.store(true, Relaxed);
        self.wake();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}
