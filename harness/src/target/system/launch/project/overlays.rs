//! Mounts overlays whose upper directories are on a node's disk, even while that disk has faults.

use super::super::super::host::open_path;
use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sys::statvfs::{FsFlags, statvfs};
use ordeal_nemesis::disk::OVERLAY_WORK;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::Duration;

/// The interval between attempts on a disk that is full or fails.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// The overlays of one mount namespace.
pub(super) struct Overlays {
    disk: PathBuf,
    /// The parent of their work directories.
    work: PathBuf,
    is_simulated: bool,
    count: usize,
    /// Whether the disk has new upper directories, which are not durable yet.
    has_new_directories: bool,
}

impl Overlays {
    /// Namespaces that can exist at the same time must have different `owner` names.
    pub(super) fn new(disk: PathBuf, is_simulated: bool, owner: &str) -> Self {
        Overlays {
            work: disk.join(OVERLAY_WORK).join(owner),
            disk,
            is_simulated,
            count: 0,
            has_new_directories: false,
        }
    }

    /// Mounts an overlay of `lower` on `target`. `upper` is relative to the disk.
    ///
    /// A real machine would not need its disk for this, so a disk fault must not make the node
    /// fail. The call waits until the fault is over.
    pub(super) fn mount(&mut self, lower: &Path, upper: &Path, target: &Path) -> io::Result<()> {
        self.count += 1;
        let mut is_repeated = false;
        loop {
            let Err(error) = self.try_mount(lower, upper, target) else {
                return Ok(());
            };
            if self.is_disk_faulty() {
                println!("ordeal launch: waiting until the disk accepts new files");
                while self.is_disk_faulty() {
                    sleep(RETRY_INTERVAL);
                }
                is_repeated = false;
            } else if is_repeated {
                return Err(error);
            } else {
                // A fault may have ended just after the attempt.
                is_repeated = true;
            }
        }
    }

    fn try_mount(&mut self, lower: &Path, upper: &Path, target: &Path) -> io::Result<()> {
        let upper = self.disk.join(upper);
        if !upper.exists() {
            fs::create_dir_all(&upper)?;
            let mode = lower.metadata()?.mode() | 0o700;
            fs::set_permissions(&upper, Permissions::from_mode(mode))?;
            self.has_new_directories = true;
        }
        let work = self.work.join(self.count.to_string());
        fs::create_dir_all(&work)?;
        let volatile_marker = work.join("work/incompat");
        remove_if_present(&volatile_marker)?;

        // The options name the directories by descriptor, because a path may contain `,` or `:`.
        let directories = [open_path(lower)?, open_path(&upper)?, open_path(&work)?];
        let [lower_fd, upper_fd, work_fd] = directories.each_ref().map(AsRawFd::as_raw_fd);
        // A directory of the machine never loses power. Without `volatile`, each exit of the node
        // would wait for a sync of that whole file system.
        let options = format!(
            "lowerdir=/proc/self/fd/{lower_fd},upperdir=/proc/self/fd/{upper_fd},\
             workdir=/proc/self/fd/{work_fd},userxattr,index=off{}",
            if self.is_simulated { "" } else { ",volatile" }
        );
        let overlay = Some("overlay");
        let mounted = mount(
            overlay,
            target,
            overlay,
            MsFlags::empty(),
            Some(options.as_str()),
        );

        // overlayfs creates these without any permissions, even if the mount then fails. The user
        // could not remove the run directory.
        let _ = fs::set_permissions(work.join("work"), Permissions::from_mode(0o700));
        let _ = remove_if_present(&volatile_marker);
        mounted?;

        // overlayfs falls back to read-only if it cannot write to its work directory.
        if statvfs(target)?.flags().contains(FsFlags::ST_RDONLY) {
            umount2(target, MntFlags::MNT_DETACH)?;
            return Err(Errno::EROFS.into());
        }

        Ok(())
    }

    fn is_disk_faulty(&self) -> bool {
        let probe = self.work.join("probe");
        let probed = fs::create_dir_all(&probe).and_then(|()| fs::remove_dir(&probe));
        let errno = probed.err().and_then(|error| error.raw_os_error());
        matches!(errno.map(Errno::from_raw), Some(Errno::ENOSPC | Errno::EIO))
    }

    /// Makes the upper directories durable, as the directories that they stand for are. They are
    /// at the root of the disk and in its directory `parent`.
    pub(super) fn persist(&self, parent: &str) {
        if self.has_new_directories && self.is_simulated {
            for directory in [&self.disk.join(parent), &self.disk] {
                // Only a disk fault makes this fail, and the node's own syncs then fail too.
                let _ = File::open(directory).and_then(|directory| directory.sync_all());
            }
        }
    }
}

fn remove_if_present(directory: &Path) -> io::Result<()> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
