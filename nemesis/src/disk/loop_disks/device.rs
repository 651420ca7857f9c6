//! A block device that can fail writes and delay flushes: a loop device whose backing file is
//! served through FUSE.
//!
//! Only writes of file data fail. A failed write to the journal would make the file system
//! read-only until it is mounted again, so that the fault could not be healed.

use std::{
    collections::BTreeMap,
    fs::{File, OpenOptions},
    hash::{DefaultHasher, Hasher},
    io,
    os::{
        fd::{AsRawFd, OwnedFd},
        unix::fs::FileExt,
    },
    path::PathBuf,
    sync::{Arc, Mutex},
    time::Duration,
};

use fuser::{
    Config, Errno, FileHandle, Filesystem, FopenFlags, INodeNo, LockOwner, OpenFlags, ReplyAttr,
    ReplyData, ReplyEmpty, ReplyOpen, ReplyWrite, Request, Session, SessionACL, WriteFlags,
};
use rustix::mount::{
    FsMountFlags, FsOpenFlags, MountAttrFlags, fsconfig_create, fsconfig_set_string, fsmount,
    fsopen,
};

use crate::{
    disk::{
        DiskFaultId, DiskFaultKind, content::parts, disk_state::ActiveDiskFault,
        mount::regular_file, page_store::PAGE,
    },
    sync::lock,
    sys,
};

/// The number of leading blocks in which mkfs may write zeros only to erase old signatures.
const WIPED_BLOCKS: u64 = 256;

/// The faults of a device, and its knowledge of which blocks hold metadata.
#[derive(Debug, Default)]
pub(super) struct DeviceState {
    pub(super) faults: BTreeMap<DiskFaultId, ActiveDiskFault>,
    pub(super) is_formatted: bool,
    /// Whether the file system is mounted. Faults do not affect its recovery.
    pub(super) is_mounted: bool,
    /// The blocks that mkfs wrote, which include the journal, with the hash of their contents.
    metadata: BTreeMap<u64, u64>,
}

impl DeviceState {
    /// Returns false if the write of `bytes` at offset `at` must fail, which it does if a fault is
    /// active and none of its blocks holds metadata. Also records the metadata blocks: their
    /// numbers while mkfs runs, and their hashes afterward.
    fn accepts(&mut self, at: u64, bytes: &[u8]) -> bool {
        let fails_writes =
            |fault: &ActiveDiskFault| !matches!(fault.kind, DiskFaultKind::SlowFsync(_));
        let mut may_fail = self.is_mounted && self.faults.values().any(fails_writes);

        for (block, _, part) in parts(at, bytes.len(), PAGE) {
            let contents = &bytes[part];
            if !self.is_formatted {
                // All that mkfs writes is metadata, except for the zeros that erase old signatures.
                if block >= WIPED_BLOCKS || contents.iter().any(|byte| *byte != 0) {
                    self.metadata.insert(block, 0);
                }
            } else if let Some(known_hash) = self.metadata.get_mut(&block) {
                *known_hash = hash(contents);
                may_fail = false;
            } else if may_fail {
                // Directory blocks lie among the file data. The file system writes a copy of each
                // to the journal first, so a block with the hash of a journal block is metadata.
                let new_hash = hash(contents);
                may_fail = !self
                    .metadata
                    .values()
                    .any(|known_hash| *known_hash == new_hash);
            }
        }

        if may_fail {
            // The count of affected requests is the evidence that a fault had an effect.
            for fault in self.faults.values_mut().filter(|fault| fails_writes(fault)) {
                fault.hits += 1;
            }
        }
        !may_fail
    }

    /// Returns the delay of a flush.
    fn flush(&mut self) -> Duration {
        if !self.is_mounted {
            return Duration::ZERO;
        }
        let mut total = Duration::ZERO;
        for fault in self.faults.values_mut() {
            if let DiskFaultKind::SlowFsync(delay) = fault.kind {
                fault.hits += 1;
                total += delay;
            }
        }
        total
    }
}

pub(super) fn hash(bytes: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(bytes);
    hasher.finish()
}

/// A loop device. The kernel releases it when this is dropped and its file system is unmounted.
pub(super) struct Device {
    pub(super) path: PathBuf,
    pub(super) state: Arc<Mutex<DeviceState>>,
    _open: File,
}

impl Device {
    /// Creates a device of `size` bytes that stores its blocks in `image`, and serves it through
    /// the FUSE connection `fuse`.
    ///
    /// No file system on another such device may be mounted yet. If this process is killed, the
    /// last thread to leave a mount namespace unmounts its file systems, and waits for their
    /// writes. The server therefore gets a thread that shares neither that namespace nor its
    /// descriptors: its exit closes the connection, which makes those writes fail.
    pub(super) fn create(fuse: OwnedFd, image: File, size: u64) -> io::Result<Self> {
        image.set_len(size)?;

        let context = fsopen("fuse", FsOpenFlags::FSOPEN_CLOEXEC)?;
        fsconfig_set_string(&context, "fd", fuse.as_raw_fd().to_string())?;
        // The root of this file system is a regular file.
        for (key, value) in [("rootmode", "100000"), ("user_id", "0"), ("group_id", "0")] {
            fsconfig_set_string(&context, key, value)?;
        }
        fsconfig_set_string(&context, "source", "ordeal")?;
        rustix::mount::fsconfig_set_flag(&context, "allow_other")?;
        fsconfig_create(&context)?;
        let root = fsmount(
            &context,
            FsMountFlags::FSMOUNT_CLOEXEC,
            MountAttrFlags::empty(),
        )?;

        let state = Arc::<Mutex<DeviceState>>::default();
        let shared = Arc::clone(&state);
        let serve = move |[fuse, image]: [OwnedFd; 2]| {
            let image = File::from(image);
            let state = shared;
            let server = Server { image, size, state };
            // If the session fails, so does every request to the device.
            let _ = Session::from_fd(server, fuse, SessionACL::All, Config::default())
                .and_then(Session::run);
        };
        sys::spawn_isolated("block device".to_owned(), [fuse, image.into()], serve)?;

        let backing = format!("/proc/self/fd/{}", root.as_raw_fd());
        let backing = OpenOptions::new().read(true).write(true).open(backing)?;
        let (_open, path) = sys::attach_loop_device(&backing)?;
        Ok(Self { path, state, _open })
    }
}

/// Serves the backing file of one device.
struct Server {
    image: File,
    size: u64,
    state: Arc<Mutex<DeviceState>>,
}

impl Filesystem for Server {
    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        let attributes = regular_file(ino, self.size, 0o600);
        reply.attr(&Duration::from_secs(1 << 30), &attributes);
    }

    fn open(&self, _: &Request, _: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        reply.opened(FileHandle(0), FopenFlags::FOPEN_DIRECT_IO);
    }

    fn read(
        &self,
        _: &Request,
        _: INodeNo,
        _: FileHandle,
        at: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let mut bytes = vec![0; usize::try_from(size).expect("32 bits fit")];
        match self.image.read_exact_at(&mut bytes, at) {
            Ok(()) => reply.data(&bytes),
            Err(_) => reply.error(Errno::EIO),
        }
    }

    fn write(
        &self,
        _: &Request,
        _: INodeNo,
        _: FileHandle,
        at: u64,
        bytes: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let is_accepted = lock(&self.state).accepts(at, bytes);
        if is_accepted && self.image.write_all_at(bytes, at).is_ok() {
            reply.written(u32::try_from(bytes.len()).expect("a request is small"));
        } else {
            reply.error(Errno::EIO);
        }
    }

    fn fsync(&self, _: &Request, _: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        let delay = lock(&self.state).flush();
        std::thread::sleep(delay);
        reply.ok();
    }
}
