//! Detects data that a container keeps outside its volumes.
//!
//! A simulated power loss discards unsynced writes only on the node's disk, which holds its
//! volumes. Files elsewhere in the container always survive. If a node keeps its data there, the
//! fault tests nothing, so this module makes it fail instead of counting as confirmed.

use super::container::{PROVIDED, upper_layer};
use crate::store::files;
use flate2::CrcWriter;
use ordeal_nemesis::Node;
use ordeal_nemesis::disk::{Damage, DiskError, DiskFaultId, DiskFaultKind, Disks, Keep};
use ordeal_nemesis::internal::{Aim, CrashPoints, Inventory};
use ordeal_nemesis::proof::{Damaged, Lost};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The paths that hold no data in any image: logs, caches and pid files.
const SCRATCH: [&str; 4] = ["/run", "/var/run", "/var/log", "/var/cache"];

/// The state of a file in a container. The modification time is left out, so that a file that an
/// entrypoint rewrites identically at every start counts as unchanged.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Version {
    path: PathBuf,
    length: u64,
    checksum: u32,
}

/// A node that runs in a container.
pub(crate) struct Watched {
    /// The node's directory.
    pub(crate) home: PathBuf,
    /// The paths in the container that hold no data.
    pub(crate) scratch: Vec<String>,
    /// The directories that the node shares with others.
    pub(crate) shared: Vec<PathBuf>,
}

/// A disk backend whose power loss fails for a node that has data outside its disk.
pub(crate) struct WatchedDisks {
    disks: Arc<dyn Disks>,
    nodes: BTreeMap<Node, Watched>,
    /// The files that each node had outside its volumes when the disks were last flushed. A flush
    /// makes all data durable, so only later changes matter.
    flushed: Mutex<BTreeMap<Node, BTreeSet<Version>>>,
}

impl WatchedDisks {
    pub(crate) fn new(disks: Arc<dyn Disks>, nodes: BTreeMap<Node, Watched>) -> Self {
        WatchedDisks {
            disks,
            nodes,
            flushed: Mutex::default(),
        }
    }
}

/// Returns true if `path` is in [`SCRATCH`] or in `scratch`, or is a pid file, Python bytecode or
/// the performance counters of a JVM.
fn holds_no_data(path: &Path, scratch: &[String]) -> bool {
    let mut ignored = SCRATCH
        .into_iter()
        .chain(scratch.iter().map(String::as_str));
    let is_runtime_file = path
        .extension()
        .is_some_and(|extension| extension == "pid" || extension == "pyc")
        || path.to_string_lossy().starts_with("/tmp/hsperfdata_");
    is_runtime_file || ignored.any(|ignored| path.starts_with(ignored))
}

/// Returns the files outside the volumes that may hold data. They are in the overlay's upper layer.
fn versions(Watched { home, scratch, .. }: &Watched) -> BTreeSet<Version> {
    let upper = upper_layer(home);
    let version = |file: &Path| {
        let path = Path::new("/").join(file.strip_prefix(&upper).ok()?);
        if holds_no_data(&path, scratch) {
            return None;
        }
        // `ordeal launch` marks its own files, such as `/etc/hosts`, with this modification time.
        let is_from_launcher = file.metadata().ok()?.modified().ok()? == PROVIDED;
        if is_from_launcher {
            return None;
        }
        let mut checksum = CrcWriter::new(io::sink());
        let length = io::copy(&mut File::open(file).ok()?, &mut checksum).ok()?;
        (length > 0).then(|| Version {
            path,
            length,
            checksum: checksum.crc().sum(),
        })
    };
    let regular = files(&upper).into_iter().filter(|file| file.is_file);
    regular.filter_map(|file| version(&file.path)).collect()
}

/// Implements methods of [`Disks`] by calling those of `self.disks`.
macro_rules! delegate_to_disks {
    ($($name:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {$(
        fn $name(&self, $($argument: $type),*) -> $result {
            self.disks.$name($($argument),*)
        }
    )*};
}
pub(crate) use delegate_to_disks;

impl Disks for WatchedDisks {
    fn flush(&self) -> Result<(), DiskError> {
        let nodes = self.nodes.iter();
        *self.flushed.lock() = nodes
            .map(|(node, watched)| (*node, versions(watched)))
            .collect();
        self.disks.flush()
    }

    fn lose_power(&self, node: Node, keep: Keep, seed: u64) -> Result<Lost, DiskError> {
        let Some(container) = self.nodes.get(&node) else {
            return self.disks.lose_power(node, keep, seed);
        };
        let lost = self.disks.lose_power(node, keep, seed)?;
        let mut outside = versions(container);
        if files(&container.home.join("data")).is_empty() {
            // The node's disk is empty, so any data must be elsewhere. Suspect also the files that
            // are unchanged since the flush, and those in shared directories.
            let shared = container
                .shared
                .iter()
                .flat_map(|directory| files(directory));
            outside.extend(shared.map(|file| Version {
                path: file.path,
                length: file.bytes,
                // These files are not compared with earlier versions.
                checksum: 0,
            }));
        } else if let Some(flushed) = self.flushed.lock().get(&node) {
            outside.retain(|version| !flushed.contains(version));
        }
        // The error names the largest file.
        match outside.into_iter().max_by_key(|version| version.length) {
            None => Ok(lost),
            Some(Version { path: file, .. }) => Err(DiskError::OutsideVolumes { node, file }),
        }
    }

    delegate_to_disks! {
        remember() -> ();
        lost_files(node: Node) -> Vec<PathBuf>;
        inventory(node: Node) -> Option<io::Result<Inventory>>;
        honors_sync() -> bool;
        crash_points() -> Option<&Arc<CrashPoints>>;
        install(node: Node, kind: DiskFaultKind) -> Result<DiskFaultId, DiskError>;
        met(id: DiskFaultId) -> Result<u64, DiskError>;
        heal(id: DiskFaultId) -> Result<u64, DiskError>;
        ailments() -> Vec<DiskFaultId>;
        damage(node: Node, damage: Damage, seed: u64) -> Result<Damaged, DiskError>;
        damage_at(node: Node, at: (Damage, &Aim), seed: u64) -> Result<(Damaged, Aim), DiskError>;
        repair(node: Node) -> Result<(), DiskError>;
        unload() -> Result<(), DiskError>;
    }
}
