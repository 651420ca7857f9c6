//! Mounts and unmounts the simulated file system directly, without `fusermount`.

use std::{
    fs::OpenOptions,
    io::ErrorKind,
    os::fd::{AsRawFd, OwnedFd},
    path::{Path, PathBuf},
    time::UNIX_EPOCH,
};

use fuser::{
    BackgroundSession, Config, FileAttr, FileType, Filesystem, INodeNo, Session, SessionACL,
};
use nix::{
    mount::{MntFlags, MsFlags, mount, umount2},
    unistd::{getegid, geteuid},
};

use super::{DiskError, error::advice, fuse_server::FuseServer};
use crate::allocator::limit_retention;

/// Opens a new FUSE connection.
pub(super) fn open_fuse() -> Result<OwnedFd, DiskError> {
    let device = OpenOptions::new().read(true).write(true).open("/dev/fuse");
    device.map(OwnedFd::from).map_err(|source| {
        let advice = advice(&source);
        DiskError::Fuse { source, advice }
    })
}

/// Returns the attributes of a file that belongs to this process's user and has no times.
pub(super) fn regular_file(ino: INodeNo, size: u64, perm: u16) -> FileAttr {
    FileAttr {
        ino,
        size,
        blocks: 0,
        atime: UNIX_EPOCH,
        mtime: UNIX_EPOCH,
        ctime: UNIX_EPOCH,
        crtime: UNIX_EPOCH,
        kind: FileType::RegularFile,
        perm,
        nlink: 1,
        uid: geteuid().as_raw(),
        gid: getegid().as_raw(),
        rdev: 0,
        blksize: 4096,
        flags: 0,
    }
}

/// A mounted file system. Dropping it unmounts it.
pub(super) struct Mount {
    path: PathBuf,
    session: BackgroundSession,
}

impl Mount {
    pub(super) fn new(path: &Path, server: FuseServer) -> Result<Self, DiskError> {
        // Each power loss mounts the disk again. Keep the allocator from holding on to the memory
        // of the earlier mounts.
        limit_retention();
        // The mode is `S_IFDIR` in octal: the root is a directory.
        Self::with_options(path, server, "rootmode=40000,default_permissions")
    }

    /// Mounts any FUSE `server`. `options` must include the type of its root.
    pub(super) fn with_options(
        path: &Path,
        server: impl Filesystem + 'static,
        options: &str,
    ) -> Result<Self, DiskError> {
        let device = open_fuse()?;
        let failed = |call| DiskError::call(path, call);

        let data = format!(
            "fd={},user_id={},group_id={},allow_other,{options}",
            device.as_raw_fd(),
            geteuid(),
            getegid()
        );
        let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
        mount(
            Some("ordeal"),
            path,
            Some("fuse.ordeal"),
            flags,
            Some(data.as_str()),
        )
        .map_err(|errno| failed("mount")(errno.into()))?;

        let config = Config::default();
        let session = Session::from_fd(server, device, SessionACL::All, config)
            .and_then(Session::spawn)
            .map_err(|source| {
                // Without a session, every request to the mount would hang.
                let _ = umount2(path, MntFlags::MNT_DETACH);
                failed("start the FUSE session")(source)
            })?;

        let path = path.to_owned();
        Ok(Self { path, session })
    }

    /// Invalidates the kernel's page cache for the inodes in `files`.
    pub(super) fn invalidate_cache(&self, files: &[u64]) -> Result<(), DiskError> {
        let notifier = self.session.notifier();
        for number in files {
            match notifier.inval_inode(INodeNo(*number), 0, 0) {
                // An inode that the kernel does not know has no cached pages.
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    return Err(DiskError::call(&self.path, "invalidate the page cache")(
                        error,
                    ));
                }
                _ => {}
            }
        }
        Ok(())
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        // This cannot fail, because the mount exists.
        let _ = umount2(&self.path, MntFlags::MNT_DETACH);
    }
}
