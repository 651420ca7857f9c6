//! The disk fault backends.
//!
//! | backend | a node's data directory is | power loss |
//! |---|---|---|
//! | [`FuseDisks`] | a model of ext4, served through FUSE | simulated, and seeded |
//! | [`LoopDisks`] | real ext4 or XFS on a loop device | a shutdown of the file system |
//! | [`SeccompDisks`] | a real directory, behind a system call filter | unsupported |

mod allocation;
mod backend;
mod change;
mod content;
pub(crate) mod crash_points;
mod damage;
mod delayed_reply;
mod disk_state;
mod durability;
mod error;
mod failure;
mod file;
mod fuse_disks;
mod fuse_server;
pub(crate) mod held_write;
pub(crate) mod inventory;
mod journal;
pub(crate) mod line_file;
mod loop_disks;
mod mount;
mod overlay;
mod page_store;
mod ranges;
mod reach;
mod rename;
mod seccomp;
pub(crate) mod sink;
mod survival;
mod sync_calls;
mod volume;

#[cfg(test)]
mod reference;

use std::{path::PathBuf, sync::Arc};

use serde::{Deserialize, Serialize};

#[doc(hidden)]
pub use self::overlay::OVERLAY_WORK;
pub use self::{
    backend::{DiskBackend, DiskBackendPreference, DiskChoice, DiskNameError},
    disk_state::DEFAULT_CAPACITY,
    error::DiskError,
    failure::{Damage, DiskFaultKind, Keep},
    fuse_disks::FuseDisks,
    loop_disks::{FileSystem, LoopDisks},
    seccomp::SeccompDisks,
};
pub use crate::compat::{Ailment, AilmentId, DiskWanted};
use crate::{
    aim::Aim,
    node::Node,
    proof::{Damaged, Lost},
    sync::lock,
};

/// The identifier of an installed disk fault. It is never reused within a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DiskFaultId(pub u64);

/// The rule for when the creation, removal or renaming of a file becomes durable.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Directories {
    /// Any fsync persists all earlier directory changes in order, as on ext4.
    #[default]
    Journalled,
    /// Only an fsync of the directory persists its entries, which is all that POSIX guarantees.
    Strict,
}

/// The fault backend for the disks of one cluster.
pub trait Disks: Send + Sync {
    /// Takes a checkpoint of every disk, to which [`Damage::Restore`] rolls back.
    fn remember(&self);

    /// Simulates a power loss on `node`, whose processes must have exited. On return, the disk is
    /// remounted with the data that survived.
    ///
    /// # Errors
    ///
    /// Fails if the node has no disk or the disk cannot be remounted.
    fn lose_power(&self, node: Node, keep: Keep, seed: u64) -> Result<Lost, DiskError>;

    /// Returns the files that lost data or their name in the last power loss of `node`, relative to
    /// its data directory.
    fn lost_files(&self, _node: Node) -> Vec<PathBuf> {
        Vec::new()
    }

    /// Makes everything that the nodes have written so far durable.
    ///
    /// # Errors
    ///
    /// Fails if a disk cannot be synced.
    fn flush(&self) -> Result<(), DiskError> {
        Ok(())
    }

    /// Lists the files of `node`. Returns `None` if the caller should read its directory instead.
    #[doc(hidden)]
    fn inventory(&self, _node: Node) -> Option<std::io::Result<inventory::Inventory>> {
        None
    }

    /// Returns false if the nodes' calls to sync(2) and syncfs(2) have made nothing durable.
    fn honors_sync(&self) -> bool {
        true
    }

    /// Returns the tracker of crash points, if the disks have one. A crash point is the moment just
    /// before or after a disk operation, at which a fault can stop the node.
    #[doc(hidden)]
    fn crash_points(&self) -> Option<&Arc<crash_points::CrashPoints>> {
        None
    }

    /// Installs the disk fault `kind` on `node`, in addition to any other faults.
    ///
    /// # Errors
    ///
    /// Fails if the node has no disk or the backend does not support the fault.
    fn install(&self, node: Node, kind: DiskFaultKind) -> Result<DiskFaultId, DiskError>;

    /// Returns the number of disk requests that fault `id` has failed, delayed or altered so far.
    ///
    /// # Errors
    ///
    /// Fails if the fault is not installed.
    fn met(&self, id: DiskFaultId) -> Result<u64, DiskError>;

    /// Removes fault `id`, leaving others in place, and returns the number of requests that it
    /// affected.
    ///
    /// # Errors
    ///
    /// Fails if the fault is not installed.
    fn heal(&self, id: DiskFaultId) -> Result<u64, DiskError>;

    /// Returns the ids of the installed disk faults.
    fn ailments(&self) -> Vec<DiskFaultId>;

    /// Corrupts the data on the disk of `node`, whose processes must have exited.
    ///
    /// # Errors
    ///
    /// Fails if the node has no disk, the disk holds nothing to damage, or it cannot be remounted.
    fn damage(&self, node: Node, damage: Damage, seed: u64) -> Result<Damaged, DiskError>;

    /// Flips bits or truncates like [`Disks::damage`], but only in the files and the part of a file
    /// that the `Aim` selects. Also returns that selection, with any open choices filled in.
    #[doc(hidden)]
    fn damage_at(
        &self,
        node: Node,
        (damage, _aim): (Damage, &Aim),
        _seed: u64,
    ) -> Result<(Damaged, Aim), DiskError> {
        Err(DiskError::Nothing { node, damage })
    }

    /// Reverts the last damage to the disk of `node`, except for data that has since been
    /// overwritten. The node's processes must have exited.
    ///
    /// # Errors
    ///
    /// Fails if the node has no disk or the disk cannot be remounted.
    fn repair(&self, node: Node) -> Result<(), DiskError>;

    /// Unmounts the disks and copies their contents, durable or not, into the underlying
    /// directories for later inspection. All node processes must have exited.
    ///
    /// # Errors
    ///
    /// Fails if a directory cannot be written.
    fn unload(&self) -> Result<(), DiskError> {
        Ok(())
    }
}
