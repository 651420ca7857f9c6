//! The installed faults of the switch and the relay, the two backends that forward in user space.
//!
//! The [`FaultTable`] stores the faults by id, and builds a [`Matrix`], which lists them by *edge*:
//! one direction between two endpoints. A *cut* is a partition, and a *grudge* is its set of edges.
//! A *shaping* is a packet fault, and a *link* is its state on one edge. A *tap* observes all
//! packets, and may withhold them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Instant,
};

use super::{link::ShapedLink, lock};
use crate::{
    grudge::Grudge,
    network::{
        NODES_MAX, NetworkError, PacketFaultId, PacketSeed, PartitionId, check_nodes,
        tap::{PSH, Segment, Tap, TapVerdict},
        veth::endpoint_index,
    },
    node::Edge,
    proof::{Dropped, Shaped},
    shaping::Shaping,
};

/// An installed partition, with a counter of dropped packets for each edge.
#[derive(Debug)]
pub(crate) struct CutCounters(BTreeMap<Edge, Arc<AtomicU64>>);

impl CutCounters {
    pub(crate) fn dropped(&self) -> Dropped {
        let read = |(edge, counter): (&Edge, &Arc<AtomicU64>)| (*edge, counter.load(Relaxed));
        Dropped {
            packets: self.0.iter().map(read).collect(),
            resumed_after_ms: None,
        }
    }
}

/// An installed packet fault, with a link for each edge.
#[derive(Debug)]
pub(crate) struct ShapedLinks(BTreeMap<Edge, Arc<Mutex<ShapedLink>>>);

impl ShapedLinks {
    pub(crate) fn shaped(&self) -> Shaped {
        let counts = |(edge, link): (&Edge, &Arc<Mutex<ShapedLink>>)| (*edge, lock(link).counts());
        Shaped {
            edges: self.0.iter().map(counts).collect(),
        }
    }
}

/// The faults by id. Its methods correspond to those of [`Network`](crate::network::Network).
#[derive(Debug, Default)]
pub(crate) struct FaultTable {
    nodes: u16,
    pub(crate) cuts: BTreeMap<PartitionId, CutCounters>,
    pub(crate) shapings: BTreeMap<PacketFaultId, ShapedLinks>,
    pub(crate) taps: BTreeMap<u32, Arc<dyn Tap>>,
    last_id: u64,
    /// The number of packet faults removed so far; see [`Matrix::healed`].
    healed: u64,
}

impl FaultTable {
    pub(crate) fn new(nodes: u16) -> Result<Self, NetworkError> {
        if !(1..=NODES_MAX).contains(&nodes) {
            return Err(NetworkError::Nodes(nodes));
        }
        Ok(Self {
            nodes,
            ..Self::default()
        })
    }

    /// Builds the matrix that blocks the union of the cuts and applies the packet faults in order.
    pub(crate) fn matrix(&self) -> Matrix {
        let ports = usize::from(self.nodes) + 1;
        let mut edges = vec![vec![EdgeFaults::default(); ports]; ports];
        for (edge, counter) in self.cuts.values().flat_map(|cut| &cut.0) {
            let [from, to] = ports_of(*edge);
            edges[from][to].cuts.push(Arc::clone(counter));
        }
        for (edge, link) in self.shapings.values().flat_map(|links| &links.0) {
            let [from, to] = ports_of(*edge);
            edges[from][to].links.push(Arc::clone(link));
        }
        Matrix {
            edges,
            healed: self.healed,
            taps: self.taps.values().cloned().collect(),
        }
    }

    pub(crate) fn cut(&mut self, grudge: &Grudge) -> Result<PartitionId, NetworkError> {
        check_nodes(grudge.edges(), self.nodes)?;
        self.last_id += 1;
        let counters = CutCounters(grudge.edges().map(|edge| (edge, Arc::default())).collect());
        self.cuts.insert(PartitionId(self.last_id), counters);
        Ok(PartitionId(self.last_id))
    }

    /// Removes the partition `cut`. Its counters may still grow until the matrix has been replaced.
    pub(crate) fn heal(&mut self, cut: PartitionId) -> Result<CutCounters, NetworkError> {
        self.cuts.remove(&cut).ok_or(NetworkError::NoSuchCut(cut))
    }

    pub(crate) fn dropped(&self, cut: PartitionId) -> Result<Dropped, NetworkError> {
        let installed = self.cuts.get(&cut);
        Ok(installed.ok_or(NetworkError::NoSuchCut(cut))?.dropped())
    }

    pub(crate) fn shape(
        &mut self,
        edges: &BTreeSet<Edge>,
        shaping: &Shaping,
        seed: PacketSeed,
    ) -> Result<PacketFaultId, NetworkError> {
        check_nodes(edges.iter().copied(), self.nodes)?;
        self.last_id += 1;
        let link = |edge| Arc::new(Mutex::new(ShapedLink::new(edge, shaping, seed)));
        let links = ShapedLinks(edges.iter().map(|edge| (*edge, link(*edge))).collect());
        self.shapings.insert(PacketFaultId(self.last_id), links);
        Ok(PacketFaultId(self.last_id))
    }

    pub(crate) fn unshape(&mut self, id: PacketFaultId) -> Result<ShapedLinks, NetworkError> {
        self.healed += 1;
        let healed = self.shapings.remove(&id);
        healed.ok_or(NetworkError::NoSuchShaping(id))
    }

    pub(crate) fn shaped(&self, id: PacketFaultId) -> Result<Shaped, NetworkError> {
        let installed = self.shapings.get(&id);
        Ok(installed.ok_or(NetworkError::NoSuchShaping(id))?.shaped())
    }
}

/// The active faults, by edge. A matrix is immutable and is replaced as a whole, so no packet sees
/// a partially installed partition.
#[derive(Debug)]
pub(crate) struct Matrix {
    /// The faults of each edge, by the ports of its sender and its receiver.
    pub(super) edges: Vec<Vec<EdgeFaults>>,
    /// The number of packet faults removed so far. When it changes, the forwarding thread delivers
    /// the delayed packets of edges that no longer have a packet fault.
    pub(super) healed: u64,
    /// The taps, which see the packets of all edges.
    pub(crate) taps: Vec<Arc<dyn Tap>>,
}

impl Matrix {
    /// Returns the faults of `edge`. It has none if it leaves the network.
    pub(crate) fn on(&self, edge: Edge) -> &EdgeFaults {
        static NONE: EdgeFaults = EdgeFaults {
            cuts: Vec::new(),
            links: Vec::new(),
        };
        let [from, to] = ports_of(edge);
        let faults = self.edges.get(from).and_then(|row| row.get(to));
        faults.unwrap_or(&NONE)
    }

    /// Applies the taps and the packet faults of `edge` to `payload` bytes that the relay has read.
    /// `number` counts the reads of a TCP stream, and is `None` for a datagram. Returns two times:
    /// when the rate limits have let the data through, and when it arrives.
    pub(crate) fn cross(
        &self,
        edge: Edge,
        ports: [u16; 2],
        number: Option<u32>,
        payload: usize,
    ) -> Result<[Instant; 2], Stop> {
        let segment = Segment {
            edge,
            ports,
            // Taps expect a TCP header, so each read poses as a segment that ends a message.
            tcp: number.map(|sequence| (sequence, 0, PSH)),
            payload,
            // The caller keeps the data of a withheld segment, so the taps need no copy.
            bytes: &[],
        };
        let verdicts = Vec::from_iter(self.taps.iter().map(|tap| tap.inspect(&segment)));

        let now = Instant::now();
        let mut links = self.on(edge).links.iter();
        let passage = if verdicts.contains(&TapVerdict::Withhold) {
            Err(Stop::Withheld)
        } else {
            // The data enters each link when it leaves the previous one. The first time adds up
            // only the waits for rate limits, and the second also includes the delays.
            links.try_fold([now; 2], |[transmitted, due], link| {
                let carried = lock(link).carry_data(due, payload, number.is_some());
                let [departed, arrived] = carried.ok_or(Stop::Lost)?;
                Ok([transmitted + (departed - due), arrived])
            })
        };

        for (tap, verdict) in self.taps.iter().zip(verdicts) {
            if verdict == TapVerdict::Track {
                tap.delivers_at(passage.as_ref().map_or(now, |[_, due]| *due));
            }
        }
        passage
    }
}

/// The reason why data goes no further.
pub(crate) enum Stop {
    /// A tap has withheld it.
    Withheld,
    /// A datagram has overflowed a slow link, or a stream has been reset.
    Lost,
}

/// Returns the indexes of an edge's sender and receiver: 0 for the clients, and N for node N.
fn ports_of(Edge { from, to }: Edge) -> [usize; 2] {
    [endpoint_index(from).into(), endpoint_index(to).into()]
}

#[derive(Debug, Clone, Default)]
pub(crate) struct EdgeFaults {
    /// The counters of the partitions that block the edge.
    pub(crate) cuts: Vec<Arc<AtomicU64>>,
    /// The links that a packet passes in order. Without any, it is delivered immediately.
    pub(crate) links: Vec<Arc<Mutex<ShapedLink>>>,
}

impl EdgeFaults {
    /// Returns true if no partition blocks the edge. Otherwise counts the packet in every partition
    /// that does.
    pub(crate) fn passes(&self) -> bool {
        for counter in &self.cuts {
            counter.fetch_add(1, Relaxed);
        }
        self.cuts.is_empty()
    }
}
