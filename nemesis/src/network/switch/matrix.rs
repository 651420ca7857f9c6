//! The table of active faults for each directed edge, which the switch consults for every packet.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use super::{link::ShapedLink, lock};
use crate::{
    grudge::Grudge,
    network::{PacketSeed, tap::Tap, veth::endpoint_index},
    node::Edge,
    proof::{Dropped, Shaped},
    shaping::Shaping,
};

/// An installed partition, with a counter of dropped packets for each edge.
#[derive(Debug)]
pub(crate) struct CutCounters(BTreeMap<Edge, Arc<AtomicU64>>);

impl CutCounters {
    pub(super) fn new(grudge: &Grudge) -> Self {
        Self(grudge.edges().map(|edge| (edge, Arc::default())).collect())
    }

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
    pub(super) fn new(
        edges: impl IntoIterator<Item = Edge>,
        shaping: &Shaping,
        seed: PacketSeed,
    ) -> Self {
        let link = |edge| Arc::new(Mutex::new(ShapedLink::new(edge, shaping, seed)));
        Self(edges.into_iter().map(|edge| (edge, link(edge))).collect())
    }

    pub(crate) fn shaped(&self) -> Shaped {
        let counts = |(edge, link): (&Edge, &Arc<Mutex<ShapedLink>>)| (*edge, lock(link).counts());
        Shaped {
            edges: self.0.iter().map(counts).collect(),
        }
    }
}

/// The active faults, by edge. A matrix is immutable and is replaced as a whole, so no packet sees
/// a partially installed partition.
#[derive(Debug)]
pub(crate) struct Matrix {
    ports: usize,
    /// The faults of each edge, at index `from * ports + to`.
    edges: Vec<EdgeFaults>,
    /// The number of packet faults removed so far. When it changes, the forwarding thread delivers
    /// the delayed packets of edges that no longer have a packet fault.
    pub(super) healed: u64,
    /// The taps, which see the packets of all edges.
    pub(crate) taps: Vec<Arc<dyn Tap>>,
}

#[derive(Debug, Clone, Default)]
struct EdgeFaults {
    /// The counters of the partitions that block the edge.
    cuts: Vec<Arc<AtomicU64>>,
    /// The links that a packet passes in order. Without any, it is delivered immediately.
    links: Vec<Arc<Mutex<ShapedLink>>>,
}

impl Matrix {
    /// Returns a matrix with no faults.
    pub(super) fn open(ports: usize) -> Self {
        Self {
            ports,
            edges: vec![EdgeFaults::default(); ports * ports],
            healed: 0,
            taps: Vec::new(),
        }
    }

    /// Builds the matrix that blocks the union of `cuts` and applies `shapings` in order.
    pub(super) fn of<'a>(
        ports: usize,
        cuts: impl IntoIterator<Item = &'a CutCounters>,
        shapings: impl IntoIterator<Item = &'a ShapedLinks>,
    ) -> Self {
        let mut matrix = Self::open(ports);
        for (edge, counter) in cuts.into_iter().flat_map(|cut| &cut.0) {
            matrix.edge(*edge).cuts.push(Arc::clone(counter));
        }
        for (edge, link) in shapings.into_iter().flat_map(|links| &links.0) {
            matrix.edge(*edge).links.push(Arc::clone(link));
        }
        matrix
    }

    fn edge(&mut self, edge: Edge) -> &mut EdgeFaults {
        let [from, to] = [edge.from, edge.to].map(|end| usize::from(endpoint_index(end)));
        &mut self.edges[from * self.ports + to]
    }

    /// Returns the links on the edge from port `from` to port `to`.
    pub(crate) fn links(&self, from: usize, to: usize) -> &[Arc<Mutex<ShapedLink>>] {
        &self.edges[from * self.ports + to].links
    }

    /// Returns true if no partition blocks the edge from port `from` to port `to`. Otherwise counts
    /// the packet in every partition that does.
    pub(crate) fn passes(&self, from: usize, to: usize) -> bool {
        self.count(from, to, 1);
        !self.is_cut(from, to)
    }

    /// Returns true if a partition blocks the edge from port `from` to port `to`.
    pub(crate) fn is_cut(&self, from: usize, to: usize) -> bool {
        !self.edges[from * self.ports + to].cuts.is_empty()
    }

    /// Counts `packets` in every partition that blocks the edge from port `from` to port `to`.
    pub(crate) fn count(&self, from: usize, to: usize, packets: u64) {
        for counter in &self.edges[from * self.ports + to].cuts {
            counter.fetch_add(packets, Relaxed);
        }
    }

    /// Returns true if the network has the port `port`.
    pub(crate) fn has(&self, port: usize) -> bool {
        port < self.ports
    }
}
