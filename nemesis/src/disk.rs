//! Disk fault backends, and simulated disks served through FUSE.
//!
//! ```text
//!  node ── write, fsync ──▶ kernel ── /dev/fuse ──▶ server ──▶ state: faults ──▶ volume
//!  injector ── lose_power, install, damage ─────────────────────┘     (a value, no I/O)
//! ```
//!
//! A simulated disk is mounted over the node's data directory inside the sandbox, so the host never
//! sees it. A power loss discards unsynced changes and remounts the disk. Files that are still open
//! on the old mount return EIO.

mod backend;
mod content;
mod damage;
mod delayed_reply;
mod disk_state;
mod error;
mod failure;
mod file;
mod fuse_server;
mod journal;
mod mount;
mod page_store;
mod reach;
mod seccomp;
mod volume;

#[cfg(test)]
mod reference;
#[cfg(test)]
mod rename;

use std::{
    collections::BTreeMap,
    fs, io,
    os::unix::fs::{PermissionsExt, symlink},
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use nix::errno::Errno;
use rand::{SeedableRng, rngs::ChaCha8Rng};
use serde::{Deserialize, Serialize};

pub use self::{
    backend::{DiskBackend, DiskBackendPreference, DiskChoice, DiskNameError},
    error::DiskError,
    failure::{Damage, DiskFaultKind, Keep},
    seccomp::SeccompDisks,
};
use self::{
    delayed_reply::DelayedReplies,
    disk_state::DiskState,
    mount::Mount,
    page_store::PageStore,
    volume::{Attributes, InodeKind, Volume},
};
pub use crate::compat::{Ailment, AilmentId, DiskWanted};
use crate::{
    node::Node,
    proof::{Damaged, Lost},
    sandbox::Sandbox,
    sync::lock,
};

/// The identifier of an installed disk fault. It is never reused within a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DiskFaultId(pub u64);

/// The rule for when directory entries become durable.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Directories {
    /// Any fsync persists all earlier directory changes in order, as on ext4 and XFS.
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

    /// Returns the installed disk faults.
    fn ailments(&self) -> Vec<DiskFaultId>;

    /// Corrupts the data on the disk of `node`, whose processes must have exited.
    ///
    /// # Errors
    ///
    /// Fails if the node has no disk, the disk holds nothing to damage, or it cannot be remounted.
    fn damage(&self, node: Node, damage: Damage, seed: u64) -> Result<Damaged, DiskError>;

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

/// Simulated disks that threads of this process serve through FUSE.
///
/// To avoid deadlock, a thread that can block a FUSE reply must not access these directories.
pub struct FuseDisks {
    disks: BTreeMap<Node, Disk>,
    next: AtomicU64,
}

struct Disk {
    path: PathBuf,
    state: Arc<Mutex<DiskState>>,
    delayed_replies: Arc<DelayedReplies>,
    /// The current mount. It is `None` while the disk is being remounted, and after it is unloaded.
    mount: Mutex<Option<Mount>>,
    /// The action that reverts the last damage.
    undo: Mutex<Option<damage::Undo>>,
}

impl FuseDisks {
    /// Mounts an empty disk over each directory in `paths`.
    ///
    /// # Errors
    ///
    /// Fails if FUSE is unavailable. The error suggests a fix.
    pub fn mount(
        _sandbox: &Sandbox,
        paths: BTreeMap<Node, PathBuf>,
        directories: Directories,
    ) -> Result<Self, DiskError> {
        let mut disks = BTreeMap::new();
        for (node, path) in paths {
            disks.insert(node, Disk::mount(path, directories)?);
        }
        let next = AtomicU64::new(1);
        Ok(Self { disks, next })
    }

    fn disk(&self, node: Node) -> Result<&Disk, DiskError> {
        self.disks.get(&node).ok_or(DiskError::NoDisk(node))
    }

    fn disk_with_fault(&self, id: DiskFaultId) -> Result<&Disk, DiskError> {
        let mut disks = self.disks.values();
        disks
            .find(|disk| disk.state().hits(id).is_some())
            .ok_or(DiskError::NoSuchAilment(id))
    }
}

impl Disks for FuseDisks {
    fn remember(&self) {
        for disk in self.disks.values() {
            let mut state = disk.state();
            let mut checkpoint = state.volume.clone();
            // A backup of a running machine contains only durable data.
            let _ = checkpoint.lose_power(Keep::Nothing, &mut ChaCha8Rng::seed_from_u64(0));
            state.checkpoint = Some(checkpoint);
        }
    }

    fn lose_power(&self, node: Node, keep: Keep, seed: u64) -> Result<Lost, DiskError> {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        self.disk(node)?
            .power_cycle(|state| state.volume.lose_power(keep, &mut rng))
    }

    fn install(&self, node: Node, kind: DiskFaultKind) -> Result<DiskFaultId, DiskError> {
        let disk = self.disk(node)?;
        let id = DiskFaultId(self.next.fetch_add(1, Relaxed));
        disk.state().install(id, kind);
        if matches!(kind, DiskFaultKind::ReadError | DiskFaultKind::ReadFlip) {
            // Reads served from the page cache would bypass the fault.
            disk.invalidate_cache().inspect_err(|_| {
                disk.state().remove(id);
            })?;
        }
        Ok(id)
    }

    fn met(&self, id: DiskFaultId) -> Result<u64, DiskError> {
        let hits = self.disk_with_fault(id)?.state().hits(id);
        hits.ok_or(DiskError::NoSuchAilment(id))
    }

    fn heal(&self, id: DiskFaultId) -> Result<u64, DiskError> {
        let disk = self.disk_with_fault(id)?;
        let hits = disk.state().remove(id);
        // Corrupted reads must not remain in the page cache.
        let invalidated = disk.invalidate_cache();
        disk.delayed_replies.flush();
        invalidated?;
        hits.ok_or(DiskError::NoSuchAilment(id))
    }

    fn ailments(&self) -> Vec<DiskFaultId> {
        let mut all = Vec::new();
        for disk in self.disks.values() {
            all.extend(disk.state().faults());
        }
        all
    }

    fn damage(&self, node: Node, damage: Damage, seed: u64) -> Result<Damaged, DiskError> {
        let disk = self.disk(node)?;
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let done = disk.power_cycle(|state| damage::damage(state, damage, &mut rng))?;
        let (damaged, undo) = done.ok_or(DiskError::Nothing { node, damage })?;
        *lock(&disk.undo) = Some(undo);
        Ok(damaged)
    }

    fn repair(&self, node: Node) -> Result<(), DiskError> {
        let disk = self.disk(node)?;
        let Some(undo) = lock(&disk.undo).take() else {
            return Ok(());
        };
        disk.power_cycle(|state| undo.apply(state))
    }

    fn unload(&self) -> Result<(), DiskError> {
        self.disks.values().try_for_each(Disk::unload)
    }
}

impl Disk {
    fn mount(path: PathBuf, directories: Directories) -> Result<Self, DiskError> {
        let call = |call| DiskError::call(&path, call);
        let top = fs::metadata(&path).map_err(call("stat"))?.permissions();
        let root = Attributes {
            mode: u16::try_from(top.mode() & 0o7777).expect("twelve bits"),
            uid: nix::unistd::geteuid().as_raw(),
            gid: nix::unistd::getegid().as_raw(),
            ..Attributes::default()
        };
        let store = PageStore::within(&path).map_err(call("create the page file"))?;
        let volume = Volume::new(directories, root, store);
        let disk = Self {
            state: Arc::new(Mutex::new(DiskState::new(volume))),
            delayed_replies: Arc::new(DelayedReplies::start().map_err(call("start a thread"))?),
            mount: Mutex::new(None),
            undo: Mutex::new(None),
            path,
        };
        disk.remount()?;
        Ok(disk)
    }

    fn state(&self) -> MutexGuard<'_, DiskState> {
        lock(&self.state)
    }

    /// Invalidates the kernel's page cache for every file.
    fn invalidate_cache(&self) -> Result<(), DiskError> {
        let files: Vec<u64> = self.state().volume.inodes.keys().copied().collect();
        let mount = lock(&self.mount);
        mount.iter().try_for_each(|it| it.invalidate_cache(&files))
    }

    fn remount(&self) -> Result<(), DiskError> {
        let power = self.state().power;
        let server = fuse_server::FuseServer::new(
            Arc::clone(&self.state),
            power,
            Arc::clone(&self.delayed_replies),
        );
        *lock(&self.mount) = Some(Mount::new(&self.path, server)?);
        Ok(())
    }

    /// Invalidates the current mount, applies `work` to the disk, and mounts it again.
    fn power_cycle<T>(&self, work: impl FnOnce(&mut DiskState) -> T) -> Result<T, DiskError> {
        let done = {
            let mut state = self.state();
            state.power += 1;
            work(&mut state)
        };
        self.delayed_replies.flush();
        drop(lock(&self.mount).take());
        self.remount()?;
        Ok(done)
    }

    fn unload(&self) -> Result<(), DiskError> {
        drop(lock(&self.mount).take());
        let volume = self.state().volume.clone();
        for (path, number) in volume.walk() {
            let path = self.path.join(path);
            let failed = DiskError::call(&path, "copy the disk's contents");
            copy_out(&volume, number, &path).map_err(failed)?;
        }
        Ok(())
    }
}

fn copy_out(volume: &Volume, number: u64, path: &Path) -> io::Result<()> {
    let inode = volume.inode(number).map_err(io::Error::from)?;
    match &inode.kind {
        InodeKind::Directory(_) => fs::create_dir_all(path),
        InodeKind::Symlink(target) => symlink(target, path),
        InodeKind::File(file) => {
            use std::os::unix::fs::FileExt;
            let target = fs::File::create(path)?;
            target.set_len(file.current().len())?;
            for (at, bytes) in file.current().pieces() {
                target.write_all_at(&bytes, at)?;
            }
            Ok(())
        }
    }
}

/// Returns the suggested fix for a failure to open `/dev/fuse`.
fn advice(source: &io::Error) -> &'static str {
    match source.raw_os_error().map(Errno::from_raw) {
        Some(Errno::EACCES | Errno::EPERM) => {
            "use sudo or run `sudo chmod 666 /dev/fuse`; in a container, pass `--device \
             /dev/fuse`; if access is still denied, check `findmnt -T /dev/fuse` for `nodev`"
        }
        _ => "run `sudo modprobe fuse`, or start the container with `--device /dev/fuse`",
    }
}
