//! Disks of ours under the nodes' data: served through FUSE, and at our mercy.
//!
//! ```text
//!  node ── write, fsync ──▶ kernel ── /dev/fuse ──▶ server ──▶ state: ailments ──▶ volume
//!  injector ── lose_power, install, damage ─────────────────────┘      (a value, no I/O)
//! ```
//!
//! A disk is mounted over the node's data directory inside the sandbox, where the host does not see
//! it, and ends with it. Losing power unmounts it, drops from the volume what was not fsynced,
//! and mounts it again: whoever still has a file of the old mount open gets EIO from it.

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
    backend::{DiskBackend, DiskChoice, DiskNameError, DiskWanted},
    error::DiskError,
    failure::{Ailment, Damage, Keep},
    seccomp::SeccompDisks,
};
use self::{
    delayed_reply::DelayedReplies,
    disk_state::DiskState,
    mount::Mount,
    page_store::PageStore,
    volume::{Attributes, InodeKind, Volume},
};
use crate::{
    node::Node,
    proof::{Damaged, Lost},
    sandbox::Sandbox,
    sync::lock,
};

/// One installed ailment. Never reused within a deployment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AilmentId(pub u64);

/// When a name in a directory becomes durable.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Directories {
    /// With any fsync, in the order in which names were changed: as ext4 and XFS do.
    #[default]
    Journalled,
    /// With an fsync of that directory, and not before: all that POSIX promises.
    Strict,
}

/// The disks of one deployment.
pub trait Disks: Send + Sync {
    /// Remembers every disk as it is now: what [`Damage::Restore`] brings back.
    fn remember(&self);

    /// The node's machine loses power; its process must be gone already. When it returns, the
    /// disk is mounted again and holds what survived.
    ///
    /// # Errors
    ///
    /// When the node has no disk, or it cannot be mounted again.
    fn lose_power(&self, node: Node, keep: Keep, seed: u64) -> Result<Lost, DiskError>;

    /// Makes the node's disk fail in one more way.
    ///
    /// # Errors
    ///
    /// When the node has no disk, or this cannot be done to it here.
    fn install(&self, node: Node, ailment: Ailment) -> Result<AilmentId, DiskError>;

    /// How many requests met it so far.
    ///
    /// # Errors
    ///
    /// When it is not installed (any more).
    fn met(&self, id: AilmentId) -> Result<u64, DiskError>;

    /// Removes one ailment and no other; returns how many requests met it.
    ///
    /// # Errors
    ///
    /// When it is not installed (any more).
    fn heal(&self, id: AilmentId) -> Result<u64, DiskError>;

    /// The ailments that are installed now; empty when all is healed.
    fn ailments(&self) -> Vec<AilmentId>;

    /// Changes bytes of the node's disk; its process must be gone already.
    ///
    /// # Errors
    ///
    /// When the node has no disk, it holds nothing to damage, or it cannot be mounted again.
    fn damage(&self, node: Node, damage: Damage, seed: u64) -> Result<Damaged, DiskError>;

    /// Undoes what the last damage changed, as far as nothing was written over it since; the
    /// node's process must be gone already.
    ///
    /// # Errors
    ///
    /// When the node has no disk, or it cannot be mounted again.
    fn repair(&self, node: Node) -> Result<(), DiskError>;

    /// Takes the disks away and leaves in the directories beneath what was on them, durable or not,
    /// for whoever wants to look at it. Every process must have ended.
    ///
    /// # Errors
    ///
    /// When a directory cannot be written.
    fn unload(&self) -> Result<(), DiskError> {
        Ok(())
    }
}

/// Disks of this process, served through FUSE by threads of this process.
///
/// Whoever serves must not use: no thread that holds up an answer may touch these directories.
pub struct FuseDisks {
    disks: BTreeMap<Node, Disk>,
    next: AtomicU64,
}

struct Disk {
    path: PathBuf,
    state: Arc<Mutex<DiskState>>,
    delayed_replies: Arc<DelayedReplies>,
    /// Empty only while the power is off.
    mount: Mutex<Option<Mount>>,
    /// The last damage.
    undo: Mutex<Option<damage::Undo>>,
}

impl FuseDisks {
    /// Mounts an empty disk over each of these directories.
    ///
    /// # Errors
    ///
    /// When FUSE is not to be had here, with what helps.
    pub fn mount(
        _inside: &Sandbox,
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

    fn of(&self, id: AilmentId) -> Result<&Disk, DiskError> {
        let mut disks = self.disks.values();
        disks
            .find(|disk| disk.state().met(id).is_some())
            .ok_or(DiskError::NoSuchAilment(id))
    }
}

impl Disks for FuseDisks {
    fn remember(&self) {
        for disk in self.disks.values() {
            let mut state = disk.state();
            let mut older = state.volume.clone();
            // What a backup of a machine that has power holds is what is durable.
            let _ = older.lose_power(Keep::Nothing, &mut ChaCha8Rng::seed_from_u64(0));
            state.older = Some(older);
        }
    }

    fn lose_power(&self, node: Node, keep: Keep, seed: u64) -> Result<Lost, DiskError> {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        self.disk(node)?
            .without_power(|state| state.volume.lose_power(keep, &mut rng))
    }

    fn install(&self, node: Node, ailment: Ailment) -> Result<AilmentId, DiskError> {
        let disk = self.disk(node)?;
        let id = AilmentId(self.next.fetch_add(1, Relaxed));
        disk.state().install(id, ailment);
        if matches!(ailment, Ailment::ReadError | Ailment::ReadFlip) {
            // What the kernel has cached would be read without asking us.
            disk.forget_pages().inspect_err(|_| {
                disk.state().remove(id);
            })?;
        }
        Ok(id)
    }

    fn met(&self, id: AilmentId) -> Result<u64, DiskError> {
        let met = self.of(id)?.state().met(id);
        met.ok_or(DiskError::NoSuchAilment(id))
    }

    fn heal(&self, id: AilmentId) -> Result<u64, DiskError> {
        let disk = self.of(id)?;
        let met = disk.state().remove(id);
        // What was told wrongly is not to be read again.
        let forgotten = disk.forget_pages();
        disk.delayed_replies.flush();
        forgotten?;
        met.ok_or(DiskError::NoSuchAilment(id))
    }

    fn ailments(&self) -> Vec<AilmentId> {
        let mut all = Vec::new();
        for disk in self.disks.values() {
            all.extend(disk.state().ailments());
        }
        all
    }

    fn damage(&self, node: Node, damage: Damage, seed: u64) -> Result<Damaged, DiskError> {
        let disk = self.disk(node)?;
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let done = disk.without_power(|state| damage::damage(state, damage, &mut rng))?;
        let (damaged, undo) = done.ok_or(DiskError::Nothing { node, damage })?;
        *lock(&disk.undo) = Some(undo);
        Ok(damaged)
    }

    fn repair(&self, node: Node) -> Result<(), DiskError> {
        let disk = self.disk(node)?;
        let Some(undo) = lock(&disk.undo).take() else {
            return Ok(());
        };
        disk.without_power(|state| undo.apply(state))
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
        let store = PageStore::within(&path).map_err(call("make a file for pages in it"))?;
        let volume = Volume::new(directories, root, store);
        let disk = Self {
            state: Arc::new(Mutex::new(DiskState::new(volume))),
            delayed_replies: Arc::new(DelayedReplies::start().map_err(call("start a thread"))?),
            mount: Mutex::new(None),
            undo: Mutex::new(None),
            path,
        };
        disk.switch_on()?;
        Ok(disk)
    }

    fn state(&self) -> MutexGuard<'_, DiskState> {
        lock(&self.state)
    }

    /// Has the kernel drop what it has cached of every file.
    fn forget_pages(&self) -> Result<(), DiskError> {
        let files: Vec<u64> = self.state().volume.inodes.keys().copied().collect();
        let mount = lock(&self.mount);
        mount.iter().try_for_each(|it| it.forget_pages(&files))
    }

    fn switch_on(&self) -> Result<(), DiskError> {
        let power = self.state().power;
        let server = fuse_server::FuseServer::new(
            Arc::clone(&self.state),
            power,
            Arc::clone(&self.delayed_replies),
        );
        *lock(&self.mount) = Some(Mount::new(&self.path, server)?);
        Ok(())
    }

    /// Takes the disk away from the kernel, does something to it, and gives it back.
    fn without_power<T>(&self, work: impl FnOnce(&mut DiskState) -> T) -> Result<T, DiskError> {
        let done = {
            let mut state = self.state();
            state.power += 1;
            work(&mut state)
        };
        self.delayed_replies.flush();
        drop(lock(&self.mount).take());
        self.switch_on()?;
        Ok(done)
    }

    fn unload(&self) -> Result<(), DiskError> {
        drop(lock(&self.mount).take());
        let volume = self.state().volume.clone();
        for (path, number) in volume.walk() {
            let path = self.path.join(path);
            let failed = DiskError::call(&path, "copy what was on it");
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

/// What to do where `/dev/fuse` cannot be opened.
fn advice(source: &io::Error) -> &'static str {
    match source.raw_os_error().map(Errno::from_raw) {
        Some(Errno::EACCES | Errno::EPERM) => {
            "run as root, or `sudo chmod 666 /dev/fuse`; in a container, start it with \
             `--device /dev/fuse`; where both are so, it is on a mount with `nodev`, which \
             `findmnt -T /dev/fuse` tells"
        }
        _ => {
            "load the module (`sudo modprobe fuse`), or start the container with \
             `--device /dev/fuse`"
        }
    }
}
