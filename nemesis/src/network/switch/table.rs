//! The installed faults of a network that forwards its traffic itself.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::matrix::{CutCounters, Matrix, ShapedLinks};
use crate::{
    grudge::Grudge,
    network::{NetworkError, PacketFaultId, PacketSeed, PartitionId, tap::Tap},
    node::Edge,
    proof::{Dropped, Shaped},
    shaping::Shaping,
};

/// The faults by id. Its methods correspond to those of [`Network`](crate::network::Network).
#[derive(Debug, Default)]
pub(crate) struct FaultTable {
    cuts: BTreeMap<PartitionId, CutCounters>,
    shapings: BTreeMap<PacketFaultId, ShapedLinks>,
    pub(crate) taps: BTreeMap<u32, Arc<dyn Tap>>,
    next: u64,
    /// The number of packet faults removed so far.
    healed: u64,
}

impl FaultTable {
    /// Returns the faults by edge, in a network of `nodes` nodes.
    pub(crate) fn matrix(&self, nodes: usize) -> Matrix {
        let mut matrix = Matrix::of(nodes + 1, self.cuts.values(), self.shapings.values());
        matrix.healed = self.healed;
        matrix.taps = self.taps.values().cloned().collect();
        matrix
    }

    pub(crate) fn cut(&mut self, grudge: &Grudge) -> PartitionId {
        self.next += 1;
        let id = PartitionId(self.next);
        self.cuts.insert(id, CutCounters::new(grudge));
        id
    }

    /// Returns the counters, which may still grow until the matrix has been replaced.
    pub(crate) fn heal(&mut self, cut: PartitionId) -> Result<CutCounters, NetworkError> {
        self.cuts.remove(&cut).ok_or(NetworkError::NoSuchCut(cut))
    }

    pub(crate) fn dropped(&self, cut: PartitionId) -> Result<Dropped, NetworkError> {
        let installed = self.cuts.get(&cut);
        Ok(installed.ok_or(NetworkError::NoSuchCut(cut))?.dropped())
    }

    pub(crate) fn cuts(&self) -> Vec<PartitionId> {
        self.cuts.keys().copied().collect()
    }

    pub(crate) fn shape(
        &mut self,
        edges: &BTreeSet<Edge>,
        shaping: &Shaping,
        seed: PacketSeed,
    ) -> PacketFaultId {
        self.next += 1;
        let id = PacketFaultId(self.next);
        let links = ShapedLinks::new(edges.iter().copied(), shaping, seed);
        self.shapings.insert(id, links);
        id
    }

    pub(crate) fn unshape(&mut self, id: PacketFaultId) -> Result<ShapedLinks, NetworkError> {
        let healed = self.shapings.remove(&id);
        let healed = healed.ok_or(NetworkError::NoSuchShaping(id))?;
        self.healed += 1;
        Ok(healed)
    }

    pub(crate) fn shaped(&self, id: PacketFaultId) -> Result<Shaped, NetworkError> {
        let installed = self.shapings.get(&id);
        Ok(installed.ok_or(NetworkError::NoSuchShaping(id))?.shaped())
    }

    pub(crate) fn shapings(&self) -> Vec<PacketFaultId> {
        self.shapings.keys().copied().collect()
    }
}
