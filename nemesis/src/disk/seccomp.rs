//! Ill disks without disks of ours: calls that concern the node's data wait for an answer, by a
//! seccomp filter.
//!
//! ```text
//!  node ── fsync(fd) ──▶ kernel: filter ──▶ listener ──▶ a thread of ours: whose file is fd?
//!                            ▲                                │  goes on, fails, waits, or lies
//!                            └────────────── answer ──────────┘
//! ```
//!
//! It takes no root, no device and no mount, and works for any program. What it cannot do: take
//! back what is on the disk, so no power loss and no damage, and what an fsync that fails was to
//! write stays; a write of a file that is opened with `O_DSYNC` goes through a lying fsync, since
//! no filter does the half of a call; and sync(2), which tells of no error, through one that fails.
//! What is read and written through mapped memory, or through another's descriptor of a socket,
//! meets no filter. Only calls that some planned fault is about wait at all, but those also
//! while nothing is ill; for what ails an fsync that is every write too.

mod growth;
mod listener;
mod operation;
mod syscall_target;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    os::fd::OwnedFd,
    path::PathBuf,
    process::Command,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use self::operation::DiskOperation;
use super::{Ailment, AilmentId, Damage, DiskError, Disks, Keep, disk_state::ActiveAilment, lock};
use crate::{
    clock::VdsoClocks,
    node::Node,
    proof::{Damaged, Lost},
    sys,
};

const NO_POWER: &str = "a filter of calls cannot take back what is on a disk; it takes FUSE";

/// Disks of the machine, and a filter between them and the nodes.
pub struct SeccompDisks {
    disks: BTreeMap<Node, Arc<FilteredDisk>>,
    operations: BTreeSet<DiskOperation>,
    next: AtomicU64,
    clocks: Option<Arc<VdsoClocks>>,
}

/// What ails one node's disk.
struct FilteredDisk {
    path: PathBuf,
    ailments: Mutex<BTreeMap<AilmentId, ActiveAilment>>,
}

impl SeccompDisks {
    /// Watches over these directories, for these ailments and no others.
    ///
    /// # Errors
    ///
    /// When a directory is not there, or no filter can be made for this processor.
    pub fn new(
        paths: BTreeMap<Node, PathBuf>,
        ailments: &BTreeSet<Ailment>,
    ) -> Result<Self, DiskError> {
        if !sys::can_filter_calls() {
            return Err(DiskError::Unsupported {
                what: "a filter of calls".to_owned(),
                why: "it is made for x86_64 and aarch64 only; use FUSE",
            });
        }
        let mut disks = BTreeMap::new();
        for (node, path) in paths {
            // A descriptor leads to the real path, whatever links the path goes through.
            let real = fs::canonicalize(&path);
            let filtered = FilteredDisk {
                path: real.map_err(DiskError::call(&path, "find its real path"))?,
                ailments: Mutex::default(),
            };
            disks.insert(node, Arc::new(filtered));
        }
        Ok(Self {
            disks,
            operations: ailments
                .iter()
                .flat_map(|ailment| DiskOperation::met_by(*ailment).iter().copied())
                .collect(),
            next: AtomicU64::new(1),
            clocks: None,
        })
    }

    /// The same, of nodes that also have these clocks. A process has one filter whose calls wait:
    /// it is ours then, and has the clocks follow the node from program to program.
    #[must_use]
    pub fn with_clocks(self, clocks: Arc<VdsoClocks>) -> Self {
        let clocks = Some(clocks);
        Self { clocks, ..self }
    }

    /// Puts the filter on a command that starts a node, and starts the thread that answers.
    ///
    /// # Errors
    ///
    /// When there are no sockets or threads to be had.
    pub fn filter(&self, node: Node, command: &mut Command) -> io::Result<()> {
        let Some(filtered) = self.disks.get(&node) else {
            return Ok(());
        };
        let filtered = Arc::clone(filtered);
        let clock = self.clocks.as_ref().and_then(|clocks| clocks.of(node));
        let operations = self.operations.iter();
        let mut calls: BTreeSet<i64> = operations.flat_map(|it| it.calls()).collect();
        if clock.is_some() {
            calls.extend(sys::EXEC_CALLS);
        }
        let serve = move |calls: &OwnedFd| listener::serve(calls, &filtered, clock.as_deref());
        let socket = sys::spawn_listener(format!("calls of {node}"), serve)?;
        let calls: Vec<i64> = calls.into_iter().collect();
        sys::filter_before_exec(command, &calls, socket);
        Ok(())
    }
}

impl Disks for SeccompDisks {
    fn remember(&self) {}

    fn lose_power(&self, _: Node, _: Keep, _: u64) -> Result<Lost, DiskError> {
        Err(unsupported("a power loss"))
    }

    fn install(&self, node: Node, ailment: Ailment) -> Result<AilmentId, DiskError> {
        let disk = self.disks.get(&node).ok_or(DiskError::NoDisk(node))?;
        if ailment.takes_fuse() {
            return Err(unsupported(ailment.name()));
        }
        if !DiskOperation::met_by(ailment)
            .iter()
            .all(|operation| self.operations.contains(operation))
        {
            return Err(DiskError::Unsupported {
                what: ailment.to_string(),
                why: "the nodes were started with a filter that is not about it",
            });
        }
        let id = AilmentId(self.next.fetch_add(1, Relaxed));
        let installed = ActiveAilment::new(ailment, || operation::length(&disk.path));
        lock(&disk.ailments).insert(id, installed);
        Ok(id)
    }

    fn met(&self, id: AilmentId) -> Result<u64, DiskError> {
        let mut disks = self.disks.values();
        let met = disks.find_map(|disk| Some(lock(&disk.ailments).get(&id)?.met));
        met.ok_or(DiskError::NoSuchAilment(id))
    }

    fn heal(&self, id: AilmentId) -> Result<u64, DiskError> {
        let mut disks = self.disks.values();
        let met = disks.find_map(|disk| Some(lock(&disk.ailments).remove(&id)?.met));
        met.ok_or(DiskError::NoSuchAilment(id))
    }

    fn ailments(&self) -> Vec<AilmentId> {
        let all = self.disks.values().flat_map(|disk| {
            let ids: Vec<AilmentId> = lock(&disk.ailments).keys().copied().collect();
            ids
        });
        all.collect()
    }

    fn damage(&self, _: Node, damage: Damage, _: u64) -> Result<Damaged, DiskError> {
        Err(unsupported(damage.name()))
    }

    fn repair(&self, _: Node) -> Result<(), DiskError> {
        Err(unsupported("undoing damage"))
    }
}

fn unsupported(what: &str) -> DiskError {
    DiskError::Unsupported {
        what: what.to_owned(),
        why: NO_POWER,
    }
}
