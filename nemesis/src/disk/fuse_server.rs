//! Translates FUSE requests into operations on the simulated volume.
//!
//! The kernel caches pages, so that files can be memory-mapped. The cache is write-through, so the
//! volume sees each write even if the process is killed immediately afterward. The kernel handles
//! file locks itself.
#![allow(
    clippy::disallowed_types,
    reason = "file timestamps use the wall clock; no logic depends on them"
)]

mod requests;

use std::{
    collections::BTreeMap,
    ffi::{OsStr, OsString},
    sync::{Arc, Mutex, MutexGuard},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use fuser::{FileAttr, FileType, Generation, INodeNo, ReplyEmpty, ReplyEntry, Request, TimeOrNow};
use nix::errno::Errno;

use super::{
    delayed_reply::DelayedReplies,
    disk_state::DiskState,
    file::File,
    page_store::PAGE,
    volume::{Attributes, Inode, InodeKind, NewInode, Volume},
};
use crate::sync::lock;

/// The cache lifetime of attributes and entries. While a disk is mounted, all changes go through
/// the kernel.
const CACHE_FOREVER: Duration = Duration::from_secs(1 << 30);

/// The server for one mount of a disk. It is valid until the next power loss.
pub(super) struct FuseServer {
    state: Arc<Mutex<DiskState>>,
    power: u64,
    delayed_replies: Arc<DelayedReplies>,
    listings: Mutex<Listings>,
}

/// Locks the disk, or fails with EIO if it has been power-cycled since cycle `power`.
fn powered(state: &Mutex<DiskState>, power: u64) -> Result<MutexGuard<'_, DiskState>, Errno> {
    let state = lock(state);
    (state.power == power).then_some(state).ok_or(Errno::EIO)
}

/// Returns true if `thread` has a pending SIGKILL, so that it will never return from its system
/// call.
fn is_killed(thread: u32) -> bool {
    let status = std::fs::read_to_string(format!("/proc/{thread}/status")).unwrap_or_default();
    let pending = status.lines().find_map(|line| line.strip_prefix("SigPnd:"));
    let pending = pending.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    pending.is_some_and(|mask| mask & 1 << (libc::SIGKILL - 1) != 0)
}

/// Snapshots of open directories, which keep a listing consistent under concurrent changes.
#[derive(Default)]
struct Listings {
    open: BTreeMap<u64, Vec<(u64, FileType, OsString)>>,
    next: u64,
}

impl FuseServer {
    pub(super) fn new(
        state: Arc<Mutex<DiskState>>,
        power: u64,
        delayed_replies: Arc<DelayedReplies>,
    ) -> Self {
        let listings = Mutex::default();
        Self {
            state,
            power,
            delayed_replies,
            listings,
        }
    }

    /// Locks the disk, or fails with EIO if this mount predates the last power loss.
    fn state(&self) -> Result<MutexGuard<'_, DiskState>, Errno> {
        powered(&self.state, self.power)
    }

    /// Runs `find`, increments the lookup count of the inode that it returns, and returns its
    /// attributes.
    fn enter(
        &self,
        find: impl FnOnce(&mut DiskState) -> Result<u64, Errno>,
    ) -> Result<FileAttr, Errno> {
        let mut state = self.state()?;
        let number = find(&mut state)?;
        state.volume.look_up(number);
        Ok(file_attr(number, state.volume.inode(number)?))
    }

    /// Creates a file, directory or symbolic link, unless the disk is full.
    fn make(
        &self,
        parent: INodeNo,
        name: &OsStr,
        new: NewInode<'_>,
        with: Attributes,
    ) -> Result<FileAttr, Errno> {
        self.enter(|state| {
            state.make()?;
            state.volume.make(parent.0, name, new, with)
        })
    }

    fn list(&self, number: u64) -> Result<u64, Errno> {
        let state = self.state()?;
        let directory = state.volume.directory(number)?;
        let kind = |number: u64| {
            let inode = state.volume.inode(number);
            inode.map_or(FileType::RegularFile, file_type)
        };
        let mut listing = vec![
            (number, FileType::Directory, ".".into()),
            (directory.parent, FileType::Directory, "..".into()),
        ];
        let entries = directory.current.iter();
        listing.extend(entries.map(|(name, child)| (*child, kind(*child), name.clone())));
        let mut listings = lock(&self.listings);
        listings.next += 1;
        let handle = listings.next;
        listings.open.insert(handle, listing);
        Ok(handle)
    }

    /// Writes `bytes` to file `number` at offset `at`. Returns the number of bytes written.
    fn write_at(&self, number: u64, at: u64, bytes: &[u8]) -> Result<usize, Errno> {
        let mut state = self.state()?;
        let (length, count) = (
            state.volume.file(number)?.current().len(),
            bytes.len() as u64,
        );
        let grows = at.saturating_add(count).saturating_sub(length);
        let fits = state.write(count, grows)?;
        let bytes =
            &bytes[..usize::try_from(fits).expect("the result is at most the write's length")];
        let lies = state.lies_about_writes();
        let file = state.volume.file_mut(number)?;
        if lies {
            file.write_volatile(at, bytes);
        } else {
            file.write(at, bytes);
        }
        let attributes = &mut state.volume.inode_mut(number)?.attributes;
        (attributes.modified, attributes.changed) = (now(), now());
        Ok(bytes.len())
    }

    /// Handles an fsync by the thread `caller`. A slow fsync persists nothing until its delay has
    /// elapsed, and nothing at all if the caller is killed first. A power loss can therefore
    /// interrupt it.
    fn sync(
        &self,
        number: u64,
        caller: u32,
        reply: ReplyEmpty,
        make_durable: impl FnOnce(&mut Volume) -> Result<(), Errno> + Send + 'static,
    ) {
        let mut state = match self.state() {
            Ok(state) => state,
            Err(errno) => return reply_empty(Err(errno), reply),
        };
        let verdict = state.sync();
        if verdict.fails
            && let Ok(file) = state.volume.file_mut(number)
        {
            file.discard_pending();
        }
        let failures = move |state: &DiskState| state.volume.file(number).map(File::failed_syncs);
        let failed = failures(&state);
        drop(state);
        let (state, power) = (Arc::clone(&self.state), self.power);
        self.delayed_replies.send_after(verdict.delay, move || {
            let result = if verdict.fails || !verdict.delay.is_zero() && is_killed(caller) {
                Err(Errno::EIO)
            } else if verdict.fakes_success {
                Ok(())
            } else {
                powered(&state, power).and_then(|mut state| {
                    // If another fsync failed in the meantime, it discarded this one's data.
                    if failures(&state) == failed {
                        make_durable(&mut state.volume)
                    } else {
                        Err(Errno::EIO)
                    }
                })
            };
            reply_empty(result, reply);
        });
    }

    fn fallocate_at(&self, number: u64, at: u64, length: u64, mode: i32) -> Result<(), Errno> {
        const KEEP_SIZE: i32 = libc::FALLOC_FL_KEEP_SIZE;
        const PUNCH: i32 = libc::FALLOC_FL_PUNCH_HOLE | KEEP_SIZE;
        const ZERO: i32 = libc::FALLOC_FL_ZERO_RANGE;
        let mut state = self.state()?;
        let end = at.checked_add(length).ok_or(Errno::EFBIG)?;
        let file_length = state.volume.file(number)?.current().len();
        // Every allocation needs some space for metadata, even if the file does not grow.
        if mode & PUNCH == PUNCH {
            state.write(0, 0)?;
        } else {
            state.allocate(end.saturating_sub(file_length).max(1))?;
        }
        let file = state.volume.file_mut(number)?;
        if ![0, KEEP_SIZE, PUNCH, ZERO, ZERO | KEEP_SIZE].contains(&mode) {
            return Err(Errno::EOPNOTSUPP);
        }
        if mode & KEEP_SIZE == 0 {
            file.resize(end.max(file.current().len()));
        }
        if mode != 0 && mode != KEEP_SIZE {
            file.zero(at..end);
        }
        Ok(())
    }
}

fn now() -> Duration {
    since_epoch(SystemTime::now())
}

fn since_epoch(time: SystemTime) -> Duration {
    time.duration_since(UNIX_EPOCH).unwrap_or_default()
}

fn new_attributes(request: &Request, mode: u32) -> Attributes {
    let now = now();
    Attributes {
        mode: u16::try_from(mode & 0o7777).expect("twelve bits"),
        uid: request.uid(),
        gid: request.gid(),
        accessed: now,
        modified: now,
        changed: now,
    }
}

fn file_type(inode: &Inode) -> FileType {
    match inode.kind {
        InodeKind::File(_) => FileType::RegularFile,
        InodeKind::Directory(_) => FileType::Directory,
        InodeKind::Symlink(_) => FileType::Symlink,
    }
}

/// Returns the attributes that `stat` reports for an inode.
fn file_attr(number: u64, inode: &Inode) -> FileAttr {
    let (size, stored) = match &inode.kind {
        InodeKind::File(file) => (file.current().len(), file.current().stored()),
        InodeKind::Directory(_) => (PAGE as u64, PAGE as u64),
        InodeKind::Symlink(target) => (target.as_os_str().len() as u64, 0),
    };
    let attributes = inode.attributes;
    FileAttr {
        ino: INodeNo(number),
        size,
        blocks: stored / 512,
        atime: UNIX_EPOCH + attributes.accessed,
        mtime: UNIX_EPOCH + attributes.modified,
        ctime: UNIX_EPOCH + attributes.changed,
        crtime: UNIX_EPOCH,
        kind: file_type(inode),
        perm: attributes.mode,
        nlink: inode.links.max(1),
        uid: attributes.uid,
        gid: attributes.gid,
        rdev: 0,
        blksize: 4096,
        flags: 0,
    }
}

fn fuse_errno(errno: Errno) -> fuser::Errno {
    fuser::Errno::from_i32(errno as i32)
}

fn reply_empty(result: Result<(), Errno>, reply: ReplyEmpty) {
    match result {
        Ok(()) => reply.ok(),
        Err(errno) => reply.error(fuse_errno(errno)),
    }
}

fn reply_entry(result: Result<FileAttr, Errno>, reply: ReplyEntry) {
    match result {
        Ok(attributes) => reply.entry(&CACHE_FOREVER, &attributes, Generation(0)),
        Err(errno) => reply.error(fuse_errno(errno)),
    }
}

fn time(given: TimeOrNow) -> Duration {
    match given {
        TimeOrNow::SpecificTime(time) => since_epoch(time),
        TimeOrNow::Now => now(),
    }
}
