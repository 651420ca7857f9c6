//! Creates the backend that holds the nodes' data directories and injects disk faults into them.

use super::error::RunError;
use crate::plan::Plan;
use crate::store::RunDirectory;
use crate::target::image::{Watched, WatchedDisks};
use ordeal_nemesis::Node;
use ordeal_nemesis::clock::VdsoClocks;
use ordeal_nemesis::disk::{DiskBackend, Disks, FileSystem, FuseDisks, LoopDisks, SeccompDisks};
use ordeal_nemesis::internal::InterceptingDisks;
use ordeal_nemesis::sandbox::Sandbox;
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

/// The disk backend that a run uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DiskKind {
    /// A simulated disk, mounted with FUSE.
    Fuse,
    /// Ordinary directories, with a seccomp filter that intercepts the nodes' system calls.
    Seccomp,
    /// A real file system on a loop device.
    Real(FileSystem),
}

impl From<DiskBackend> for DiskKind {
    fn from(backend: DiskBackend) -> Self {
        match backend {
            DiskBackend::Fuse => DiskKind::Fuse,
            DiskBackend::Seccomp => DiskKind::Seccomp,
        }
    }
}

impl fmt::Display for DiskKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DiskKind::Fuse => f.write_str("simulated with FUSE"),
            DiskKind::Seccomp => f.write_str("real, with a seccomp filter"),
            DiskKind::Real(file_system) => write!(f, "{file_system} on a loop device"),
        }
    }
}

impl DiskKind {
    /// Creates the backend. Returns it a second time if it must intercept the nodes' system calls.
    pub(super) fn create(
        self,
        plan: &Plan,
        sandbox: &Sandbox,
        directory: &RunDirectory,
        clocks: Option<Arc<VdsoClocks>>,
    ) -> Result<(Arc<dyn Disks>, Option<InterceptingDisks>), RunError> {
        let (disks, intercepting) = self.mount(plan, sandbox, directory, clocks)?;

        // A container can also write outside its data directory. `WatchedDisks` needs to know those
        // places, including its mounts of `{shared}`, the directory that all nodes share.
        let mut containers = BTreeMap::new();
        for (node, role) in plan.containers() {
            let sources = role.mounts.values();
            let suffixes = sources.filter_map(|source| source.strip_prefix("{shared}"));
            let shared = suffixes.map(|suffix| directory.file(&format!("shared{suffix}")));
            let watched = Watched {
                home: directory.node(node)?,
                shared: shared.collect(),
                scratch: role.scratch,
            };
            containers.insert(node, watched);
        }
        Ok((Arc::new(WatchedDisks::new(disks, containers)), intercepting))
    }

    /// Creates the backend of this kind.
    fn mount(
        self,
        plan: &Plan,
        sandbox: &Sandbox,
        directory: &RunDirectory,
        clocks: Option<Arc<VdsoClocks>>,
    ) -> Result<(Arc<dyn Disks>, Option<InterceptingDisks>), RunError> {
        let paths = data_directories(plan, directory)?;
        Ok(match self {
            DiskKind::Fuse => {
                // Some faults wait for a particular disk operation, and hold the node there.
                let hold_points = plan.possible_faults().holds_disks().then(Arc::default);
                let disks =
                    FuseDisks::mount_with(sandbox, paths, plan.backends.directories, hold_points)?;
                let disks = disks.with_capacity(plan.disk_bytes());
                let disks = Arc::new(match &clocks {
                    Some(clocks) => disks.with_clocks(clocks),
                    None => disks,
                });
                (disks.clone(), Some(InterceptingDisks::Fuse(disks)))
            }
            DiskKind::Seccomp => {
                let disks = seccomp_disks(plan, directory)?;
                let disks = Arc::new(match clocks {
                    Some(clocks) => disks.with_clocks(clocks),
                    None => disks,
                });
                (disks.clone(), Some(InterceptingDisks::Seccomp(disks)))
            }
            DiskKind::Real(file_system) => {
                let disks = LoopDisks::mount(sandbox, paths, file_system, plan.disk_bytes())?;
                (Arc::new(disks), None)
            }
        })
    }
}

/// Creates the seccomp backend for the plan's disk faults.
pub(super) fn seccomp_disks(
    plan: &Plan,
    directory: &RunDirectory,
) -> Result<SeccompDisks, RunError> {
    let paths = data_directories(plan, directory)?;
    Ok(SeccompDisks::new(
        paths,
        &plan.possible_faults().disk_fault_kinds(),
    )?)
}

fn data_directories(
    plan: &Plan,
    directory: &RunDirectory,
) -> Result<BTreeMap<Node, PathBuf>, RunError> {
    let nodes = Node::first(plan.processes());
    nodes
        .map(|node| Ok((node, directory.node_data(node)?)))
        .collect()
}
