//! Reports to the checker of protocol events when a fault destroys a node's durable data, so that
//! it does not expect the node to still have the votes and entries that it acknowledged.

use crate::store::RunDirectory;
use ordeal_checker::protocol::Kind;
use ordeal_nemesis::Node;
use ordeal_nemesis::disk::{Damage, DiskError, DiskFaultId, DiskFaultKind, Disks, Keep};
use ordeal_nemesis::internal::{Aim, CrashPoints, Inventory};
use ordeal_nemesis::proof::{Damaged, Lost};
use std::path::PathBuf;
use std::sync::Arc;

/// A disk backend that adds `damaged` to the events of a node whose data it destroys.
///
/// A power loss or a failed fsync destroys nothing that the disk had reported as durable.
pub(super) struct ReportedDisks {
    disks: Arc<dyn Disks>,
    directory: RunDirectory,
}

impl ReportedDisks {
    pub(super) fn wrap(disks: Arc<dyn Disks>, directory: RunDirectory) -> Arc<dyn Disks> {
        Arc::new(ReportedDisks { disks, directory })
    }

    /// Appends an event of this `kind` to the node's events. A write error aborts the run.
    fn report(&self, node: Node, kind: Kind) {
        if let Err(error) = self.directory.report_destruction(node, kind) {
            self.directory.alarm().raise(error);
        }
    }
}

impl Disks for ReportedDisks {
    fn install(&self, node: Node, kind: DiskFaultKind) -> Result<DiskFaultId, DiskError> {
        // Flipped reads leave the disk intact, but count too: a node that reads corrupt data at its
        // start may truncate its log.
        if kind.is_silent_loss() || kind == DiskFaultKind::ReadFlip {
            self.report(node, Kind::Damaged);
        }
        self.disks.install(node, kind)
    }

    fn damage(&self, node: Node, damage: Damage, seed: u64) -> Result<Damaged, DiskError> {
        let damaged = self.disks.damage(node, damage, seed)?;
        self.report(node, Kind::Damaged);
        if damage == Damage::Wipe {
            self.report(node, Kind::Wiped);
        }
        Ok(damaged)
    }

    fn damage_at(
        &self,
        node: Node,
        at: (Damage, &Aim),
        seed: u64,
    ) -> Result<(Damaged, Aim), DiskError> {
        let damaged = self.disks.damage_at(node, at, seed)?;
        self.report(node, Kind::Damaged);
        Ok(damaged)
    }

    /// Reverting the damage can also revert what the node has written since.
    fn repair(&self, node: Node) -> Result<(), DiskError> {
        self.report(node, Kind::Damaged);
        self.disks.repair(node)
    }

    // The other methods destroy no durable data, and only call those of `self.disks`.
    crate::target::image::delegate_to_disks! {
        remember() -> ();
        lose_power(node: Node, keep: Keep, seed: u64) -> Result<Lost, DiskError>;
        lost_files(node: Node) -> Vec<PathBuf>;
        flush() -> Result<(), DiskError>;
        inventory(node: Node) -> Option<std::io::Result<Inventory>>;
        honors_sync() -> bool;
        crash_points() -> Option<&Arc<CrashPoints>>;
        met(id: DiskFaultId) -> Result<u64, DiskError>;
        heal(id: DiskFaultId) -> Result<u64, DiskError>;
        ailments() -> Vec<DiskFaultId>;
        unload() -> Result<(), DiskError>;
    }
}
