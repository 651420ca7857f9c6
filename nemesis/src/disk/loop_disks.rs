//! Real file systems, each on its own loop device. They confirm what the simulated disk finds.
//!
//! ```text
//!  node ──▶ ext4 or XFS ──▶ loop device ──▶ FUSE server: faults ──▶ unlinked image file
//! ```
//!
//! A power loss shuts the file system down without flushing its journal or its dirty pages, and
//! mounts it again. The kernel decides which unsynced data survives, so [`Keep`] and the seed have
//! no effect.

mod device;
mod inventory;

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io,
    os::fd::AsRawFd,
    path::{Path, PathBuf},
    process::Command,
    sync::{
        Mutex, MutexGuard,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use nix::{
    errno::Errno,
    mount::{MntFlags, MsFlags, mount, umount, umount2},
};
use serde::{Deserialize, Serialize};

use self::{
    device::{Device, DeviceState},
    inventory::Inventory,
};
use super::{
    Damage, DiskError, DiskFaultId, DiskFaultKind, Disks, Keep, disk_state::ActiveDiskFault,
    mount::open_fuse, page_store::unlinked_file,
};
use crate::{
    node::Node,
    proof::{Damaged, Lost},
    sandbox::Sandbox,
    sync::lock,
    sys,
    text::named_enum,
};

named_enum! {
    /// A real file system for [`LoopDisks`].
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(rename_all = "kebab-case")]
    #[non_exhaustive]
    pub enum FileSystem {
        /// ext4 with its default mount options.
        Ext4 = "ext4",
        /// XFS with its default mount options.
        Xfs = "xfs",
    }
}

impl FileSystem {
    /// Checks that this machine can mount the file system on a loop device.
    ///
    /// # Errors
    ///
    /// Fails if a prerequisite is missing. The error suggests a fix.
    pub fn check(self, sandbox: &Sandbox) -> Result<(), DiskError> {
        let unavailable = |reason, advice| DiskError::Unavailable { reason, advice };
        if sandbox.is_rootless() {
            return Err(unavailable(
                format!("mounting {self} needs root"),
                "use sudo",
            ));
        }
        File::open("/dev/loop-control").map_err(|error| {
            let advice =
                "run `sudo modprobe loop`; in a container, pass `--privileged -v /dev:/dev`";
            unavailable(format!("cannot open /dev/loop-control: {error}"), advice)
        })?;
        open_fuse()?;
        self.mkfs().map(drop)
    }

    /// Returns the command that formats a device. It must write all of the journal and the inode
    /// tables, because that is how the device learns where they are.
    fn mkfs(self) -> Result<Command, DiskError> {
        let (args, advice) = match self {
            Self::Ext4 => (
                "-q -F -b 4096 -N 32768 -J size=8 \
                 -E nodiscard,lazy_itable_init=0,lazy_journal_init=0",
                "install e2fsprogs",
            ),
            Self::Xfs => ("-q -f -K", "install xfsprogs"),
        };
        let reason = format!("mkfs.{self} is not installed");
        let program = sys::find_program(&format!("mkfs.{self}"));
        let mut command = Command::new(program.ok_or(DiskError::Unavailable { reason, advice })?);
        command.args(args.split(' '));
        Ok(command)
    }
}

/// Real file systems on loop devices. They need root, and a sandbox without other such disks.
pub struct LoopDisks {
    disks: BTreeMap<Node, LoopDisk>,
    next_fault_id: AtomicU64,
}

struct LoopDisk {
    path: PathBuf,
    file_system: FileSystem,
    device: Device,
    /// The files that the last power loss changed.
    lost_files: Mutex<Vec<PathBuf>>,
}

impl LoopDisks {
    /// Mounts an empty file system of `capacity` bytes over each directory in `paths`.
    ///
    /// # Errors
    ///
    /// Fails if [`FileSystem::check`] does, or if a device cannot be created or formatted.
    pub fn mount(
        sandbox: &Sandbox,
        paths: BTreeMap<Node, PathBuf>,
        file_system: FileSystem,
        capacity: u64,
    ) -> Result<Self, DiskError> {
        file_system.check(sandbox)?;

        let mut disks = BTreeMap::new();
        for (node, path) in paths {
            let call = |call| DiskError::call(&path, call);
            let image = unlinked_file(&path).map_err(call("create the image file"))?;
            let device = Device::create(open_fuse()?, image, capacity);
            let disk = LoopDisk {
                device: device.map_err(call("create a loop device"))?,
                lost_files: Mutex::default(),
                file_system,
                path,
            };
            disks.insert(node, disk);
        }

        // All devices must exist before the first mount; see `Device::create`.
        for disk in disks.values() {
            let formatted = disk.format(file_system.mkfs()?);
            formatted.map_err(DiskError::call(&disk.path, "create the file system"))?;
        }

        let next_fault_id = AtomicU64::new(1);
        Ok(Self {
            disks,
            next_fault_id,
        })
    }

    /// Returns true if a device can inject `kind`. It fails the writes of file data for both
    /// `write-error` and `fsync-error`, and a buffered write reports that at the next fsync.
    pub fn supports(kind: DiskFaultKind) -> bool {
        use DiskFaultKind::{FsyncError, SlowFsync, WriteError};
        matches!(kind, WriteError | FsyncError | SlowFsync(_))
    }

    fn disk(&self, node: Node) -> Result<&LoopDisk, DiskError> {
        self.disks.get(&node).ok_or(DiskError::NoDisk(node))
    }

    fn states(&self) -> impl Iterator<Item = MutexGuard<'_, DeviceState>> {
        self.disks.values().map(LoopDisk::state)
    }
}

impl Disks for LoopDisks {
    // This backend cannot damage or restore a disk, so it needs no checkpoint.
    fn remember(&self) {}

    fn lose_power(&self, node: Node, _: Keep, _: u64) -> Result<Lost, DiskError> {
        let disk = self.disk(node)?;
        let call = |call| DiskError::call(&disk.path, call);
        let before = Inventory::take(&disk.path).map_err(call("list the files"))?;
        let root = File::open(&disk.path);
        let shutdown = root.and_then(|root| sys::shut_down_file_system(&root));
        shutdown.map_err(call("shut down the file system"))?;
        disk.unmount().map_err(call("unmount"))?;
        disk.mount().map_err(call("mount"))?;
        let (lost, files) = before.losses(&disk.path);
        *lock(&disk.lost_files) = files;
        Ok(lost)
    }

    fn lost_files(&self, node: Node) -> Vec<PathBuf> {
        let disk = self.disks.get(&node);
        disk.map_or_else(Vec::new, |disk| lock(&disk.lost_files).clone())
    }

    fn flush(&self) -> Result<(), DiskError> {
        self.disks.values().try_for_each(|disk| {
            let synced = File::open(&disk.path).and_then(|root| Ok(nix::unistd::syncfs(root)?));
            synced.map_err(DiskError::call(&disk.path, "syncfs"))
        })
    }

    fn install(&self, node: Node, kind: DiskFaultKind) -> Result<DiskFaultId, DiskError> {
        if !Self::supports(kind) {
            return Err(unsupported(kind.name()));
        }
        let id = DiskFaultId(self.next_fault_id.fetch_add(1, Relaxed));
        // No supported fault depends on the space in use.
        let fault = ActiveDiskFault::new(kind, || 0);
        self.disk(node)?.state().faults.insert(id, fault);
        Ok(id)
    }

    fn met(&self, id: DiskFaultId) -> Result<u64, DiskError> {
        let hits = self
            .states()
            .find_map(|state| Some(state.faults.get(&id)?.hits));
        hits.ok_or(DiskError::NoSuchAilment(id))
    }

    fn heal(&self, id: DiskFaultId) -> Result<u64, DiskError> {
        let fault = self.states().find_map(|mut state| state.faults.remove(&id));
        Ok(fault.ok_or(DiskError::NoSuchAilment(id))?.hits)
    }

    fn ailments(&self) -> Vec<DiskFaultId> {
        let ids = |state: MutexGuard<'_, DeviceState>| Vec::from_iter(state.faults.keys().copied());
        self.states().flat_map(ids).collect()
    }

    fn damage(&self, _: Node, damage: Damage, _: u64) -> Result<Damaged, DiskError> {
        Err(unsupported(damage.name()))
    }

    fn repair(&self, _: Node) -> Result<(), DiskError> {
        Err(unsupported("reverting damage"))
    }

    fn unload(&self) -> Result<(), DiskError> {
        self.disks.values().try_for_each(|disk| {
            let failed = DiskError::call(&disk.path, "copy the disk's contents");
            disk.unload().map_err(failed)
        })
    }
}

fn unsupported(what: &str) -> DiskError {
    DiskError::Unsupported {
        what: what.to_owned(),
        why: "only the simulated disk has this fault; use `--disk fuse`",
    }
}

impl LoopDisk {
    fn state(&self) -> MutexGuard<'_, DeviceState> {
        lock(&self.device.state)
    }

    /// Creates an empty file system with `mkfs`, and mounts it.
    fn format(&self, mut mkfs: Command) -> io::Result<()> {
        let permissions = fs::metadata(&self.path)?.permissions();
        run(mkfs.arg(&self.device.path))?;
        self.state().is_formatted = true;
        self.mount()?;
        // Many servers refuse a data directory that is not empty.
        if self.file_system == FileSystem::Ext4 {
            fs::remove_dir(self.path.join("lost+found"))?;
        }
        fs::set_permissions(&self.path, permissions)?;
        Ok(nix::unistd::syncfs(File::open(&self.path)?)?)
    }

    fn mount(&self) -> io::Result<()> {
        let source = &self.device.path;
        let name = self.file_system.name();
        let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
        mount(Some(source), &self.path, Some(name), flags, None::<&Path>)?;
        self.state().is_mounted = true;
        Ok(())
    }

    /// Unmounts the file system, waiting for killed processes to close their files.
    fn unmount(&self) -> io::Result<()> {
        self.state().is_mounted = false;
        let deadline = Instant::now() + Duration::from_secs(10);
        loop {
            match umount(&self.path) {
                Err(Errno::EBUSY) if Instant::now() < deadline => {
                    std::thread::sleep(Duration::from_millis(5));
                }
                result => return Ok(result?),
            }
        }
    }

    /// Detaches the file system, and copies its files into the directory that it covered.
    fn unload(&self) -> io::Result<()> {
        let root = File::open(&self.path)?;
        umount2(&self.path, MntFlags::MNT_DETACH)?;
        self.state().is_mounted = false;
        // The detached file system is now reachable only through the open descriptor `root`.
        let source = format!("/proc/{}/fd/{}/.", std::process::id(), root.as_raw_fd());
        run(Command::new("cp").args(["-R", &source]).arg(&self.path))
    }
}

impl Drop for LoopDisk {
    fn drop(&mut self) {
        let is_mounted = std::mem::take(&mut self.state().is_mounted);
        if is_mounted {
            // If this fails, the mount ends with the sandbox.
            let _ = umount2(&self.path, MntFlags::MNT_DETACH);
        }
    }
}

/// Runs `command`. If it fails, the error has the first line of its standard error.
fn run(command: &mut Command) -> io::Result<()> {
    let output = command.output()?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    let message = stderr.trim().lines().next().unwrap_or_default();
    let failed = || io::Error::other(format!("{}: {message}", command.get_program().display()));
    output.status.success().then_some(()).ok_or_else(failed)
}
