//! Measures which nodes change their disks while clients write. A fault on a disk that its node
//! does not use tests nothing.
//!
//! The measurement begins when the nodes serve, so the files of their installation and of their
//! first start do not count.

use super::deployed_cluster::DeployedCluster;
use super::setting::RunSetting;
use crate::finding::facts::DiskUse;
use crate::plan::Plan;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::Inventory;
use ordeal_nemesis::process::{Lifecycle as _, State};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use tokio::task::spawn_blocking;

/// The state of the measurement for each initial node. It is empty until [`Self::begin`].
#[derive(Debug, Default)]
pub(super) struct DiskUseMeter(Mutex<BTreeMap<Node, Usage>>);

#[derive(Debug)]
enum Usage {
    Unchanged(Baseline),
    Changed,
    /// The disk could not be read, so the node may use it.
    Unknown,
}

/// A node's disk at the beginning of the measurement.
#[derive(Debug)]
struct Baseline {
    directory: PathBuf,
    /// The node's process, by which a restart is noticed.
    pid: Option<u32>,
    files: Inventory,
}

impl DiskUseMeter {
    /// Lists the files of each node. Does nothing if the nodes are not processes of this run.
    pub(super) async fn begin(&self, plan: &Plan, setting: &RunSetting, cluster: &DeployedCluster) {
        if !setting.site.has_local_nodes() {
            return;
        }

        let mut nodes = BTreeMap::new();
        for node in Node::first(plan.cluster.nodes) {
            let baseline = Baseline::take(node, setting, cluster).await;
            nodes.insert(node, baseline.map_or(Usage::Unknown, Usage::Unchanged));
        }
        *self.0.lock() = nodes;
    }

    /// Returns the use of the disks since [`Self::begin`], or `None` if it is not measured. A node
    /// that was once seen to use its disk is not examined again.
    pub(super) async fn measure(&self, cluster: &DeployedCluster) -> Option<DiskUse> {
        let mut nodes = std::mem::take(&mut *self.0.lock());
        let mut disk_use = DiskUse::default();
        for (&node, usage) in &mut nodes {
            if let Usage::Unchanged(baseline) = usage {
                match baseline.has_changed(node, cluster).await {
                    Some(false) => {}
                    Some(true) => *usage = Usage::Changed,
                    None => *usage = Usage::Unknown,
                }
            }
            match usage {
                Usage::Unchanged(_) => disk_use.unused.push(node),
                Usage::Changed => disk_use.used.push(node),
                Usage::Unknown => disk_use.unknown.push(node),
            }
        }

        let is_measured = !nodes.is_empty();
        *self.0.lock() = nodes;
        is_measured.then_some(disk_use)
    }
}

impl Baseline {
    async fn take(node: Node, setting: &RunSetting, cluster: &DeployedCluster) -> Option<Self> {
        let directory = setting.directory.node_data(node).ok()?;
        Some(Baseline {
            pid: running_pid(node, cluster),
            files: list_files(node, &directory, cluster).await?,
            directory,
        })
    }

    /// Returns `None` if the disk cannot be read.
    async fn has_changed(&self, node: Node, cluster: &DeployedCluster) -> Option<bool> {
        let files = list_files(node, &self.directory, cluster).await?;
        let is_same_process = self.pid.is_some() && self.pid == running_pid(node, cluster);
        Some(if is_same_process {
            files.has_changed_since(&self.files)
        } else {
            files.has_changed_across_restarts(&self.files)
        })
    }
}

fn running_pid(node: Node, cluster: &DeployedCluster) -> Option<u32> {
    match cluster.nodes.state(node) {
        State::Running { pid } => Some(pid),
        _ => None,
    }
}

/// Lists the files in the data `directory` of `node`, unless they cannot be read.
async fn list_files(node: Node, directory: &Path, cluster: &DeployedCluster) -> Option<Inventory> {
    let disks = cluster.disks.clone();
    // A fault that could not be healed might block the listing for good.
    if disks
        .as_ref()
        .is_some_and(|disks| !disks.ailments().is_empty())
    {
        return None;
    }

    let directory = directory.to_owned();
    let listing = spawn_blocking(move || {
        let simulated = disks.and_then(|disks| disks.inventory(node));
        simulated.unwrap_or_else(|| Inventory::of_directory(&directory))
    });
    listing.await.ok()?.ok()
}
