//! Simulated disks, served through FUSE.
//!
//! ```text
//!  node ── write, fsync ──▶ kernel ── /dev/fuse ──▶ server ──▶ state: faults ──▶ volume
//!  injector ── lose_power, install, damage ─────────────────────┘     (a value, no I/O)
//! ```
//!
//! A simulated disk is mounted over the node's data directory inside the sandbox, so the host never
//! sees it. A power loss discards unsynced changes and remounts the disk. Files that are still open
//! on the old mount return EIO.

use std::{
    collections::BTreeMap,
    fs, io,
    os::unix::fs::{PermissionsExt, symlink},
    path::{Path, PathBuf},
    process::Command,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use rand::{SeedableRng, rngs::ChaCha8Rng};

use super::{
    Damage, Directories, DiskError, DiskFaultId, DiskFaultKind, Disks, Keep,
    crash_points::CrashPoints,
    damage,
    delayed_reply::DelayedReplies,
    disk_state::DiskState,
    fuse_server,
    inventory::Inventory,
    mount::Mount,
    page_store::PageStore,
    sync_calls::SyncCalls,
    volume::{Attributes, InodeKind, Volume},
};
use crate::{
    aim::Aim,
    clock::VdsoClocks,
    node::Node,
    proof::{Damaged, Lost},
    sandbox::Sandbox,
    sync::lock,
};

/// Simulated disks that threads of this process serve through FUSE.
///
/// To avoid deadlock, a thread that can block a FUSE reply must not access these directories.
pub struct FuseDisks {
    disks: BTreeMap<Node, Disk>,
    next_fault_id: AtomicU64,
    points: Option<Arc<CrashPoints>>,
}

struct Disk {
    path: PathBuf,
    state: Arc<Mutex<DiskState>>,
    delayed_replies: Arc<DelayedReplies>,
    /// The current mount. It is `None` while the disk is being remounted, and after it is unloaded.
    mount: Mutex<Option<Mount>>,
    /// The action that reverts the last damage.
    undo: Mutex<Option<damage::Undo>>,
    sync_calls: Arc<SyncCalls>,
    /// The files that the last power loss changed.
    lost_files: Mutex<Vec<PathBuf>>,
    /// The disk's node and the cluster's crash points, if they are watched.
    points: Option<(Node, Arc<CrashPoints>)>,
}

impl FuseDisks {
    /// Mounts an empty disk over each directory in `paths`.
    ///
    /// # Errors
    ///
    /// Fails if FUSE is unavailable. The error suggests a fix.
    pub fn mount(
        sandbox: &Sandbox,
        paths: BTreeMap<Node, PathBuf>,
        directories: Directories,
    ) -> Result<Self, DiskError> {
        Self::mount_with(sandbox, paths, directories, None)
    }

    /// Mounts disks like [`FuseDisks::mount`]. With `points`, each operation is reported there, so
    /// that a fault can stop a node just before or after it.
    #[doc(hidden)]
    pub fn mount_with(
        _sandbox: &Sandbox,
        paths: BTreeMap<Node, PathBuf>,
        directories: Directories,
        points: Option<Arc<CrashPoints>>,
    ) -> Result<Self, DiskError> {
        let mut disks = BTreeMap::new();
        for (node, path) in paths {
            let points = points.clone().map(|points| (node, points));
            disks.insert(node, Disk::mount(path, directories, points)?);
        }
        let next_fault_id = AtomicU64::new(1);
        Ok(Self {
            disks,
            next_fault_id,
            points,
        })
    }

    /// Sets the capacity of each disk in bytes. The default is
    /// [`DEFAULT_CAPACITY`](super::DEFAULT_CAPACITY).
    #[must_use]
    pub fn with_capacity(self, bytes: u64) -> Self {
        for disk in self.disks.values() {
            disk.state().capacity = bytes;
        }
        self
    }

    /// Makes the times of each node's files follow its clock in `clocks`.
    #[must_use]
    pub fn with_clocks(self, clocks: &VdsoClocks) -> Self {
        for (node, disk) in &self.disks {
            disk.state().clock = clocks.wall_clock(*node).unwrap_or_default();
        }
        self
    }

    /// Makes sync(2) and syncfs(2) work for `command`, which starts `node`. The kernel does not
    /// forward them to FUSE, so they are intercepted with seccomp. A process can have only one
    /// seccomp listener, so pass `clocks` if the nodes have clock faults too.
    ///
    /// # Errors
    ///
    /// Fails if a socket or thread cannot be created.
    pub fn intercept_syncs(
        &self,
        node: Node,
        command: &mut Command,
        clocks: Option<&VdsoClocks>,
    ) -> io::Result<()> {
        let Some(sync_calls) = self.interceptor(node) else {
            return Ok(());
        };
        let mut interceptors = Vec::from_iter(clocks.and_then(|clocks| clocks.interceptor(node)));
        interceptors.push(sync_calls);
        // The node still starts if the filter cannot be installed. `honors_sync` reports that.
        let is_required = false;
        crate::intercept::filter(interceptors, is_required)
            .map(|filter| filter.install_before_exec(command))
    }

    /// Returns the handler for the sync(2) and syncfs(2) calls of one process tree of `node`.
    pub(crate) fn interceptor(&self, node: Node) -> Option<Box<dyn crate::intercept::Interceptor>> {
        Some(self.disks.get(&node)?.sync_calls.interceptor())
    }

    fn disk(&self, node: Node) -> Result<&Disk, DiskError> {
        self.disks.get(&node).ok_or(DiskError::NoDisk(node))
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
        let disk = self.disk(node)?;
        let (lost, files) = disk.power_cycle(|state| state.volume.lose_power(keep, &mut rng))?;
        *lock(&disk.lost_files) = files;
        Ok(lost)
    }

    fn lost_files(&self, node: Node) -> Vec<PathBuf> {
        let disk = self.disks.get(&node);
        disk.map_or_else(Vec::new, |disk| lock(&disk.lost_files).clone())
    }

    fn flush(&self) -> Result<(), DiskError> {
        for disk in self.disks.values() {
            let written = disk.sync_calls.write_mapped_pages();
            written.map_err(DiskError::call(&disk.path, "syncfs"))?;
            disk.state().volume.sync_all();
            disk.forget_unsynced();
        }
        Ok(())
    }

    /// Reads the volume, because this process serves the mount: if it were killed during a request
    /// of its own, it would wait for the reply forever.
    fn inventory(&self, node: Node) -> Option<io::Result<Inventory>> {
        let disk = self.disks.get(&node)?;
        let written = disk.sync_calls.write_mapped_pages();
        Some(written.map(|()| Inventory::of_volume(&disk.state().volume)))
    }

    fn honors_sync(&self) -> bool {
        !self
            .disks
            .values()
            .any(|disk| disk.sync_calls.are_ignored())
    }

    fn crash_points(&self) -> Option<&Arc<CrashPoints>> {
        self.points.as_ref()
    }

    fn install(&self, node: Node, kind: DiskFaultKind) -> Result<DiskFaultId, DiskError> {
        let disk = self.disk(node)?;
        let id = DiskFaultId(self.next_fault_id.fetch_add(1, Relaxed));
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
        let hits = self.disks.values().find_map(|disk| disk.state().hits(id));
        hits.ok_or(DiskError::NoSuchAilment(id))
    }

    fn heal(&self, id: DiskFaultId) -> Result<u64, DiskError> {
        let mut disks = self.disks.values();
        let found = disks.find_map(|disk| Some((disk, disk.state().remove(id)?)));
        let (disk, hits) = found.ok_or(DiskError::NoSuchAilment(id))?;
        // Corrupted reads must not remain in the page cache.
        let invalidated = disk.invalidate_cache();
        disk.delayed_replies.flush();
        invalidated.map(|()| hits)
    }

    fn ailments(&self) -> Vec<DiskFaultId> {
        let ids = |disk: &Disk| Vec::from_iter(disk.state().faults());
        self.disks.values().flat_map(ids).collect()
    }

    fn damage(&self, node: Node, damage: Damage, seed: u64) -> Result<Damaged, DiskError> {
        let disk = self.disk(node)?;
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let done = disk.power_cycle(|state| damage::damage(state, damage, &mut rng))?;
        let (damaged, undo) = done.ok_or(DiskError::Nothing { node, damage })?;
        *lock(&disk.undo) = Some(undo);
        Ok(damaged)
    }

    fn damage_at(
        &self,
        node: Node,
        (damage, aim): (Damage, &Aim),
        seed: u64,
    ) -> Result<(Damaged, Aim), DiskError> {
        let disk = self.disk(node)?;
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let done = disk.power_cycle(|state| damage::damage_at(state, damage, aim, &mut rng))?;
        let ((damaged, undo), aim) = done.ok_or(DiskError::Nothing { node, damage })?;
        *lock(&disk.undo) = Some(undo);
        Ok((damaged, aim))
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
    fn mount(
        path: PathBuf,
        directories: Directories,
        points: Option<(Node, Arc<CrashPoints>)>,
    ) -> Result<Self, DiskError> {
        let call = |call| DiskError::call(&path, call);
        let permissions = fs::metadata(&path).map_err(call("stat"))?.permissions();
        let root = Attributes {
            mode: u16::try_from(permissions.mode() & 0o7777).expect("twelve bits"),
            uid: nix::unistd::geteuid().as_raw(),
            gid: nix::unistd::getegid().as_raw(),
            ..Attributes::default()
        };

        let store = PageStore::within(&path).map_err(call("create the page file"))?;
        let volume = Volume::new(directories, root, store);
        let state = Arc::new(Mutex::new(DiskState::new(volume)));

        let real_path = path.canonicalize().map_err(call("resolve the path"))?;
        let disk = Self {
            sync_calls: Arc::new(SyncCalls::new(real_path, Arc::clone(&state))),
            lost_files: Mutex::default(),
            state,
            delayed_replies: Arc::new(DelayedReplies::start().map_err(call("start a thread"))?),
            mount: Mutex::new(None),
            undo: Mutex::new(None),
            points,
            path,
        };
        disk.remount()?;
        Ok(disk)
    }

    /// Locks the disk's state, and advances its clock to the present.
    fn state(&self) -> MutexGuard<'_, DiskState> {
        let mut state = lock(&self.state);
        state.advance();
        state
    }

    fn forget_unsynced(&self) {
        if let Some((node, points)) = &self.points {
            points.forget_unsynced(*node);
        }
    }

    /// Invalidates the kernel's page cache for every file.
    fn invalidate_cache(&self) -> Result<(), DiskError> {
        let files: Vec<u64> = self.state().volume.inodes.keys().copied().collect();
        let mount = lock(&self.mount);
        match &*mount {
            Some(mount) => mount.invalidate_cache(&files),
            None => Ok(()),
        }
    }

    fn remount(&self) -> Result<(), DiskError> {
        let power = self.state().power;
        let points = self.points.clone();
        let server = fuse_server::FuseServer::new(
            Arc::clone(&self.state),
            power,
            Arc::clone(&self.delayed_replies),
            points.map(|(node, points)| fuse_server::MountPoints::new(node, points)),
        );
        *lock(&self.mount) = Some(Mount::new(&self.path, server)?);
        Ok(())
    }

    /// Invalidates the current mount, applies `work` to the disk, and mounts it again. Raising
    /// `power` makes the old mount's server fail all further requests.
    fn power_cycle<T>(&self, work: impl FnOnce(&mut DiskState) -> T) -> Result<T, DiskError> {
        let done = {
            let mut state = self.state();
            state.power += 1;
            work(&mut state)
        };
        self.delayed_replies.flush();
        drop(lock(&self.mount).take());
        self.forget_unsynced();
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

/// Recreates the inode `number` of `volume` at `path` on the real file system.
fn copy_out(volume: &Volume, number: u64, path: &Path) -> io::Result<()> {
    let inode = volume.inode(number).map_err(io::Error::from)?;
    match &inode.kind {
        InodeKind::Directory(_) => fs::create_dir_all(path),
        InodeKind::Symlink(target) => symlink(target, path),
        InodeKind::Special(_) => Ok(()),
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
