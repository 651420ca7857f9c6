//! A disk fault backend that intercepts system calls on the real disk with seccomp user
//! notification.
//!
//! ```text
//!  node ── fsync(fd) ──▶ seccomp filter ──▶ listener thread: is fd in the data directory?
//!                            ▲                    │  continue, fail, delay or fake success
//!                            └────── reply ───────┘
//! ```
//!
//! It needs no root, device or mount, and works with any executable. Its limits are:
//!
//! - It cannot discard stored data. Power loss and damage are unsupported, and the data of a failed
//!   fsync stays on the disk.
//! - It cannot execute half of a call, so an `O_DSYNC` write is not affected by a lying fsync.
//! - It cannot complete an asynchronous request, so a fault fails or delays `io_submit` itself.
//! - sync(2) reports no errors, so it is not affected by a failing fsync.
//! - I/O through mapped memory or through another process's socket descriptor is not intercepted.
//!
//! Only the calls that a planned fault can affect are intercepted, but they are intercepted even
//! while no fault is active. For failing and slow fsyncs, this includes all writes.

mod aio;
mod growth;
mod listener;
mod operation;
mod space;
mod syscall_target;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
    process::Command,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use self::{listener::DiskCalls, operation::DiskOperation, space::Reservations};
use super::{
    Damage, DiskError, DiskFaultId, DiskFaultKind, Disks, Keep, disk_state::ActiveDiskFault, lock,
};
use crate::{
    clock::VdsoClocks,
    intercept::{Interceptor, filter},
    node::Node,
    proof::{Damaged, Lost},
    sys,
};

const NEEDS_FUSE: &str = "seccomp cannot discard or alter stored data; use `--disk fuse`";

/// A disk backend that injects faults into the nodes' system calls on their real data directories.
pub struct SeccompDisks {
    disks: BTreeMap<Node, Arc<FilteredDisk>>,
    operations: BTreeSet<DiskOperation>,
    next_fault_id: AtomicU64,
    clocks: Option<Arc<VdsoClocks>>,
}

/// One node's data directory and its active faults.
struct FilteredDisk {
    path: PathBuf,
    faults: Mutex<BTreeMap<DiskFaultId, ActiveDiskFault>>,
    reservations: Mutex<Reservations>,
}

impl FilteredDisk {
    /// Returns the space that the node's files take, in bytes.
    fn used(&self) -> u64 {
        lock(&self.reservations).used(&self.path)
    }
}

impl SeccompDisks {
    /// Creates a backend for the data directories in `paths`. Only the faults in `faults` can be
    /// installed later.
    ///
    /// # Errors
    ///
    /// Fails if a directory does not exist or the CPU architecture is unsupported.
    pub fn new(
        paths: BTreeMap<Node, PathBuf>,
        faults: &BTreeSet<DiskFaultKind>,
    ) -> Result<Self, DiskError> {
        if !sys::can_filter_calls() {
            return Err(DiskError::Unsupported {
                what: "this CPU architecture".to_owned(),
                why: "the seccomp filter exists for x86_64 and aarch64 only; use `--disk fuse`",
            });
        }

        let mut disks = BTreeMap::new();
        for (node, path) in paths {
            // Descriptors resolve to canonical paths, so compare against the canonical path.
            let real = fs::canonicalize(&path);
            let filtered = FilteredDisk {
                path: real.map_err(DiskError::call(&path, "resolve the path"))?,
                faults: Mutex::default(),
                reservations: Mutex::default(),
            };
            disks.insert(node, Arc::new(filtered));
        }

        Ok(Self {
            disks,
            operations: faults
                .iter()
                .flat_map(|kind| DiskOperation::affected_by(*kind).iter().copied())
                .collect(),
            next_fault_id: AtomicU64::new(1),
            clocks: None,
        })
    }

    /// Makes the filter also report the calls that concern `clocks`. This is required if the nodes
    /// have clock faults too, because a process can have only one seccomp listener.
    #[must_use]
    pub fn with_clocks(self, clocks: Arc<VdsoClocks>) -> Self {
        let clocks = Some(clocks);
        Self { clocks, ..self }
    }

    /// Adds the seccomp filter to `command`, which starts `node`, and starts the listener thread.
    ///
    /// # Errors
    ///
    /// Fails if a socket or thread cannot be created.
    pub fn filter(&self, node: Node, command: &mut Command) -> io::Result<()> {
        let Some(disk) = self.interceptor(node) else {
            return Ok(());
        };
        let clock = self
            .clocks
            .as_ref()
            .and_then(|clocks| clocks.interceptor(node));
        let interceptors = [disk].into_iter().chain(clock).collect();
        let is_required = true;
        filter(interceptors, is_required).map(|filter| filter.install_before_exec(command))
    }

    /// Returns the handler for the disk calls of `node`.
    pub(crate) fn interceptor(&self, node: Node) -> Option<Box<dyn Interceptor>> {
        Some(Box::new(DiskCalls {
            disk: Arc::clone(self.disks.get(&node)?),
            calls: self
                .operations
                .iter()
                .flat_map(|operation| operation.calls())
                .collect(),
            delayed: Vec::new(),
        }))
    }
}

impl Disks for SeccompDisks {
    fn remember(&self) {}

    fn lose_power(&self, _: Node, _: Keep, _: u64) -> Result<Lost, DiskError> {
        Err(unsupported("power loss"))
    }

    fn install(&self, node: Node, kind: DiskFaultKind) -> Result<DiskFaultId, DiskError> {
        let disk = self.disks.get(&node).ok_or(DiskError::NoDisk(node))?;
        if kind.needs_fuse() {
            return Err(unsupported(kind.name()));
        }
        let mut affected = DiskOperation::affected_by(kind).iter();
        let is_intercepted = affected.all(|operation| self.operations.contains(operation));
        if !is_intercepted {
            return Err(DiskError::Unsupported {
                what: kind.to_string(),
                why: "the nodes' seccomp filter was not configured for this fault",
            });
        }
        let id = DiskFaultId(self.next_fault_id.fetch_add(1, Relaxed));
        let installed = ActiveDiskFault::new(kind, || disk.used());
        lock(&disk.faults).insert(id, installed);
        Ok(id)
    }

    fn met(&self, id: DiskFaultId) -> Result<u64, DiskError> {
        let mut disks = self.disks.values();
        let hits = disks.find_map(|disk| Some(lock(&disk.faults).get(&id)?.hits));
        hits.ok_or(DiskError::NoSuchAilment(id))
    }

    fn heal(&self, id: DiskFaultId) -> Result<u64, DiskError> {
        let mut disks = self.disks.values();
        let hits = disks.find_map(|disk| Some(lock(&disk.faults).remove(&id)?.hits));
        hits.ok_or(DiskError::NoSuchAilment(id))
    }

    fn ailments(&self) -> Vec<DiskFaultId> {
        let ids = |disk: &Arc<FilteredDisk>| Vec::from_iter(lock(&disk.faults).keys().copied());
        self.disks.values().flat_map(ids).collect()
    }

    fn damage(&self, _: Node, damage: Damage, _: u64) -> Result<Damaged, DiskError> {
        Err(unsupported(damage.name()))
    }

    fn repair(&self, _: Node) -> Result<(), DiskError> {
        Err(unsupported("reverting damage"))
    }
}

/// Returns true if the descriptor in the first argument of `call` is under `directory`.
pub(super) fn is_descriptor_below(directory: &Path, call: &sys::Syscall) -> bool {
    syscall_target::is_below(directory, call, operation::SyscallTarget::Descriptor(0))
}

fn unsupported(what: &str) -> DiskError {
    DiskError::Unsupported {
        what: what.to_owned(),
        why: NEEDS_FUSE,
    }
}
