//! Reports each FUSE operation that changes a disk to the cluster's [`CrashPoints`].
//!
//! An operation passes two *crash points*, one before and one after it. A fault can block the
//! calling thread at either, to crash the node at that moment. Points are identified by path, but
//! FUSE requests name inodes, so this file keeps track of the inodes' names.

use std::{
    collections::BTreeMap,
    ffi::{OsStr, OsString},
    sync::{Arc, Mutex},
};

use nix::errno::Errno;

use crate::{
    crash_point::DiskOperation,
    disk::{OVERLAY_WORK, crash_points::CrashPoints, volume::ROOT},
    node::Node,
    sync::lock,
};

/// The number of components after which a path is cut off.
const DEPTH_MAX: usize = 64;

/// The crash points of one mount.
pub(in crate::disk) struct MountPoints {
    node: Node,
    points: Arc<CrashPoints>,
    /// The parent and the most recent name of each inode that the kernel knows. A write names only
    /// an inode, and its directory may have been renamed since it was opened.
    names: Mutex<BTreeMap<u64, (u64, OsString)>>,
}

/// An operation that is between its two crash points.
pub(super) struct Passage {
    points: Arc<CrashPoints>,
    /// The node, and the id of its calling thread.
    caller: (Node, u32),
    operation: DiskOperation,
    path: String,
}

impl MountPoints {
    pub(in crate::disk) fn new(node: Node, points: Arc<CrashPoints>) -> Self {
        Self {
            node,
            points,
            names: Mutex::default(),
        }
    }

    /// Records the name of the inode `number`.
    pub(super) fn name(&self, number: u64, parent: u64, name: &OsStr) {
        lock(&self.names).insert(number, (parent, name.to_owned()));
    }

    pub(super) fn forget(&self, number: u64) {
        lock(&self.names).remove(&number);
    }

    /// Passes the point before an operation on the inode `number`, or on its entry `name`.
    ///
    /// # Errors
    ///
    /// Fails if the operation must not take effect.
    pub(super) fn enter(
        &self,
        caller: u32,
        operation: DiskOperation,
        (number, name): (u64, Option<&OsStr>),
    ) -> Result<Passage, Errno> {
        let passage = Passage {
            points: Arc::clone(&self.points),
            caller: (self.node, caller),
            operation,
            path: self.path(number, name),
        };
        passage.pass(false).map(|()| passage)
    }

    /// Returns the path of the inode `number`, or of its entry `name`, relative to the mount.
    fn path(&self, mut number: u64, name: Option<&OsStr>) -> String {
        let names = lock(&self.names);
        let mut components = Vec::from_iter(name.map(OsStr::to_string_lossy));
        while number != ROOT && components.len() < DEPTH_MAX {
            let Some((parent, name)) = names.get(&number) else {
                components.push("unnamed".into());
                break;
            };
            components.push(name.to_string_lossy());
            number = *parent;
        }
        components.reverse();
        if components.is_empty() {
            return ".".to_owned();
        }
        components.join("/")
    }
}

impl Passage {
    fn pass(&self, is_after: bool) -> Result<(), Errno> {
        // The housekeeping of overlayfs is not an operation of the node.
        if self.path.split('/').next() == Some(OVERLAY_WORK) {
            return Ok(());
        }
        self.points
            .pass(self.caller, self.operation, &self.path, is_after)
    }

    /// Passes the point after the operation, if it succeeded. Returns its `result`.
    pub(super) fn leave<T>(passage: Option<Self>, result: Result<T, Errno>) -> Result<T, Errno> {
        match passage {
            Some(passage) if result.is_ok() => passage.pass(true).and(result),
            _ => result,
        }
    }
}
