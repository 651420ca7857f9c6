//! The userspace network backend: one device per namespace, and one thread that forwards packets.
//!
//! ```text
//!  n1 eth0 ══ tun ─┐         ┌──────────┐   source: the device; destination: the IP address
//!  n2 eth0 ══ tun ─┼─ epoll ─┤ carrier  │   partitioned edge: count and drop
//!  clients ══ tun ─┘         └──────────┘   packet fault: apply its effects
//!                                           otherwise: write to the destination's device
//! ```
//!
//! The *carrier* is the forwarding thread, and a *port* is its end of a namespace's device. An
//! *edge* is one direction between two endpoints. In names, a *cut* is a partition (whose edges
//! form a *grudge*), and a *shaping* is a packet fault. The switch can also stop single packets: a
//! *tap* sees every packet and may withhold it, and a closed *gate* queues all messages of an edge
//! until they are released.
//!
//! The sender is identified by its device, never by the source address of the packet. Offloads are
//! disabled, so each packet is at most one MTU long, as on a physical link.

mod build;
mod carrier;
mod delay_queue;
mod disposition;
mod gate_table;
mod held_stream;
mod link;
mod matrix;
mod packet;
mod port;

use std::{
    collections::BTreeSet,
    io,
    os::fd::OwnedFd,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread::JoinHandle,
};

use rustix::event::{EventfdFlags, eventfd};

pub(super) use self::matrix::{FaultTable, Matrix, Stop};
use self::{build::Wiring, carrier::Carrier, gate_table::GateTable, port::Port};
use crate::{
    grudge::Grudge,
    network::{
        Namespace, Network, NetworkError, PacketFaultId, PacketSeed, PartitionId, TcpBackoff,
        check_nodes, endpoint::failed, gates::Gates, orphan, tap::Tap,
    },
    node::{Edge, Endpoint, Node},
    proof::{Dropped, Shaped},
    sandbox::Sandbox,
    shaping::Shaping,
    sync::lock,
};

/// Options for creating a [`Switch`].
#[derive(Debug, Clone)]
pub struct SwitchOptions {
    /// The maximum packet size in bytes, from 576 to 65535.
    pub mtu: u16,
    /// The kind of device that connects the switch to each namespace.
    pub ports: Ports,
    /// The limit on TCP's retransmission backoff.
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

/// The kind of device that connects the switch to the namespaces.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Ports {
    /// TUN if `/dev/net/tun` is accessible, and otherwise packet sockets.
    #[default]
    Auto,
    /// TUN devices, which require `/dev/net/tun`.
    Tun,
    /// Packet sockets (`AF_PACKET`) on veth pairs, which require no device file.
    Packet,
}

/// Packet counters of a switch since its creation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Traffic {
    /// The packets delivered to their destination's device.
    pub forwarded: u64,
    /// The packets dropped by partitions.
    pub cut: u64,
    /// The packets lost because the destination's device or the delay queue was full. This is not
    /// an injected fault, and should be zero.
    pub undelivered: u64,
    /// The packets that the kernel dropped because the switch did not read them fast enough. This
    /// should be zero. It is updated every 100 ms while there is traffic.
    pub overrun: u64,
}

/// A network that a thread of this process forwards. It needs no external commands, only
/// `/dev/net/tun` or permission to create veth pairs.
#[derive(Debug)]
pub struct Switch {
    options: SwitchOptions,
    /// The installed faults. The lock is held during each change, so that the per-edge fault table
    /// ([`Matrix`]) matches them.
    faults: Mutex<FaultTable>,
    shared: Arc<SharedState>,
    thread: Option<JoinHandle<()>>,
    /// The namespaces and their devices. This field is declared last, so that it is dropped last.
    wiring: Wiring,
}

/// The state shared with the forwarding thread.
#[derive(Debug)]
struct SharedState {
    /// The per-edge fault table. The forwarding thread locks it for one batch of packets at a time;
    /// other threads only replace it.
    matrix: Mutex<Matrix>,
    /// Tells the forwarding thread to exit.
    quit: AtomicBool,
    /// An eventfd that interrupts the forwarding thread's epoll wait.
    wake: OwnedFd,
    /// Replacement ports for the forwarding thread to install, with their indexes.
    fresh: Mutex<Vec<(usize, Port)>>,
    /// The packets that taps have released, for the forwarding thread to carry.
    released: Mutex<Vec<(Edge, Vec<u8>)>>,
    gates: Mutex<GateTable>,
    counters: carrier::Counters,
}

impl Switch {
    /// Creates the namespaces and devices for `nodes` nodes, and starts forwarding packets.
    ///
    /// # Errors
    ///
    /// Fails if `nodes` is out of range, or the kernel rejects a namespace or a device.
    pub fn create(
        _sandbox: &Sandbox,
        nodes: u16,
        options: &SwitchOptions,
    ) -> Result<Self, NetworkError> {
        let faults = FaultTable::new(nodes)?;
        let mut options = options.clone();
        // Every IPv4 host must accept packets of 576 bytes.
        options.mtu = options.mtu.max(576);
        let (wiring, ports) = build::wire(nodes, &options)?;
        Self::start(wiring, ports, options, faults)
            .map_err(|source| failed(Endpoint::Clients, ("start the switch", source)))
    }

    fn start(
        wiring: Wiring,
        ports: Vec<Port>,
        options: SwitchOptions,
        faults: FaultTable,
    ) -> io::Result<Self> {
        let shared = Arc::new(SharedState {
            matrix: Mutex::new(faults.matrix()),
            quit: AtomicBool::new(false),
            wake: eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?,
            fresh: Mutex::default(),
            released: Mutex::default(),
            gates: Mutex::default(),
            counters: carrier::Counters::default(),
        });
        let carrier = Carrier::new(ports, Arc::clone(&shared))?;
        let thread = std::thread::Builder::new()
            .name("switch".to_owned())
            .spawn(move || carrier.carry())?;
        Ok(Self {
            options,
            faults: Mutex::new(faults),
            shared,
            thread: Some(thread),
            wiring,
        })
    }

    /// Returns the current packet counters.
    pub fn traffic(&self) -> Traffic {
        let counters = &self.shared.counters;
        Traffic {
            forwarded: counters.forwarded.load(Relaxed),
            cut: counters.cut.load(Relaxed),
            undelivered: counters.undelivered.load(Relaxed),
            overrun: counters.overrun.load(Relaxed),
        }
    }

    /// Applies `change` to the faults, and replaces the per-edge fault table.
    ///
    /// The new table is built before taking the lock, so the forwarding thread waits only for a
    /// swap. It applies to every packet that the thread reads after this returns.
    fn change<T>(&self, change: impl FnOnce(&mut FaultTable) -> T) -> T {
        let mut faults = lock(&self.faults);
        let changed = change(&mut faults);
        let mut matrix = faults.matrix();
        std::mem::swap(&mut *lock(&self.shared.matrix), &mut matrix);
        changed
    }

    /// Applies `change` to the gates, and has the forwarding thread send the resulting packets.
    fn change_gates<T>(&self, change: impl FnOnce(&mut GateTable) -> T) -> T {
        let changed = change(&mut lock(&self.shared.gates));
        self.wake();
        changed
    }

    /// Gives `node` a new, empty namespace with a new TUN device. Its old sockets stay behind in
    /// the old namespace, which the switch no longer serves.
    fn replace_namespace(&self, node: Node) -> Result<(), NetworkError> {
        let mut created = build::tun_ports([node], &self.options)?;
        let (new_namespace, (new_port, _bounds_tcp_backoff)) = created.remove(0);
        self.namespace(node).renew(&new_namespace);

        // The forwarding thread owns the ports, so it must install the new one. Port 0 belongs to
        // the clients, and port N to node N.
        lock(&self.shared.fresh).push((usize::from(node.0), new_port));
        self.wake();
        Ok(())
    }

    /// Interrupts the forwarding thread's wait, so that it notices changes to the shared state.
    fn wake(&self) {
        // The write fails only if the eventfd's 64-bit counter overflows.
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
        let device_kind = &self.wiring.device_kind;
        format!("userspace switch over {device_kind}, one network namespace per node")
    }

    fn bounds_tcp_backoff(&self) -> bool {
        self.wiring.bounds_tcp_backoff
    }

    fn lost_unasked(&self) -> Option<u64> {
        let traffic = self.traffic();
        Some(traffic.undelivered + traffic.overrun)
    }

    /// Makes the old sockets of `node` unreachable, as a power loss does.
    fn renew(&self, node: Node) -> Result<(), NetworkError> {
        // The edge serves only to check that `node` is in this network.
        check_nodes([Edge::new(node, Endpoint::Clients)], self.nodes())?;
        if self.wiring.veth.is_some() {
            // With veth pairs, the node keeps its namespace. Wait until the kernel has discarded
            // the orphans, which are the sockets that have outlived their process.
            orphan::await_orphans(self.namespace(node), node)
        } else {
            self.replace_namespace(node)
        }
    }

    fn cut(&self, grudge: &Grudge) -> Result<PartitionId, NetworkError> {
        self.change(|faults| faults.cut(grudge))
    }

    fn heal(&self, cut: PartitionId) -> Result<Dropped, NetworkError> {
        Ok(self.change(|faults| faults.heal(cut))?.dropped())
    }

    fn dropped(&self, cut: PartitionId) -> Result<Dropped, NetworkError> {
        lock(&self.faults).dropped(cut)
    }

    fn cuts(&self) -> Vec<PartitionId> {
        lock(&self.faults).cuts.keys().copied().collect()
    }

    fn shape(
        &self,
        edges: &BTreeSet<Edge>,
        shaping: &Shaping,
        seed: PacketSeed,
    ) -> Result<PacketFaultId, NetworkError> {
        self.change(|faults| faults.shape(edges, shaping, seed))
    }

    fn unshape(&self, shaping: PacketFaultId) -> Result<Shaped, NetworkError> {
        let healed = self.change(|faults| faults.unshape(shaping))?;
        // Have the forwarding thread deliver the packets that this fault was delaying.
        self.wake();
        Ok(healed.shaped())
    }

    fn shaped(&self, shaping: PacketFaultId) -> Result<Shaped, NetworkError> {
        lock(&self.faults).shaped(shaping)
    }

    fn shapings(&self) -> Vec<PacketFaultId> {
        lock(&self.faults).shapings.keys().copied().collect()
    }

    fn tap(&self, id: u32, tap: Arc<dyn Tap>) -> bool {
        self.change(|faults| faults.taps.insert(id, tap));
        true
    }

    fn untap(&self, id: u32) {
        if let Some(tap) = self.change(|faults| faults.taps.remove(&id)) {
            lock(&self.shared.released).extend(tap.release());
            self.wake();
        }
    }

    fn gates(&self) -> Option<&dyn Gates> {
        Some(self)
    }
}

impl Gates for Switch {
    fn close(&self, id: u32, edges: &BTreeSet<Edge>) {
        lock(&self.shared.gates).close(id, edges);
    }

    fn open(&self, id: u32) {
        self.change_gates(|gates| gates.open(id));
    }

    fn is_closed(&self, edge: Edge) -> bool {
        lock(&self.shared.gates).is_closed(edge)
    }

    fn arrived(&self, edges: &BTreeSet<Edge>) -> usize {
        let gates = lock(&self.shared.gates);
        edges.iter().map(|edge| gates.arrived(*edge)).sum()
    }

    fn waiting(&self, edges: &BTreeSet<Edge>) -> usize {
        let gates = lock(&self.shared.gates);
        edges.iter().map(|edge| gates.waiting(*edge)).sum()
    }

    fn release(&self, edges: &BTreeSet<Edge>, limit: usize) -> usize {
        self.change_gates(|gates| edges.iter().map(|edge| gates.release(*edge, limit)).sum())
    }

    fn discard(&self, edges: &BTreeSet<Edge>) -> usize {
        self.change_gates(|gates| edges.iter().map(|edge| gates.discard(*edge)).sum())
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
