//! Translates FUSE requests into operations on the simulated volume.
//!
//! The kernel caches pages, so that files can be memory-mapped. The cache is write-through, so the
//! volume sees each write even if the process is killed immediately afterward. The kernel handles
//! file locks itself.
//!
//! An operation such as a write or a rename passes two *crash points*, one before and one after it.
//! A fault can block the calling thread at either, to crash the node at exactly that moment.
#![allow(
    clippy::disallowed_types,
    reason = "file timestamps use the wall clock; no logic depends on them"
)]

mod changes;
mod extended_attributes;
mod points;
mod reply;
mod requests;
mod transfers;

use std::{
    collections::BTreeMap,
    ffi::{OsStr, OsString},
    sync::{Arc, Mutex, MutexGuard},
};

use fuser::{
    FileAttr, FileHandle, FileType, FopenFlags, Generation, INodeNo, Owner, RenameFlags,
    ReplyCreate, ReplyDirectory, ReplyEmpty, Request,
};
use nix::errno::Errno;

pub(super) use self::points::MountPoints;
use self::points::Passage;
use self::reply::{CACHE_FOREVER, file_attr, file_type, fuse_errno, new_attributes, reply_empty};
use super::{
    crash_points::is_killed,
    delayed_reply::DelayedReplies,
    disk_state::DiskState,
    file::File,
    overlay,
    volume::{Attributes, NewInode, Volume},
};
use crate::{crash_point::DiskOperation, sync::lock};

/// The server for one mount of a disk. It is valid until the next power loss.
pub(super) struct FuseServer {
    state: Arc<Mutex<DiskState>>,
    /// The disk's number of power cycles when it was mounted.
    power: u64,
    delayed_replies: Arc<DelayedReplies>,
    handles: Mutex<Handles>,
    /// The crash points, if this run watches them.
    points: Option<MountPoints>,
}

/// Locks the disk, or fails with EIO if it has been power-cycled since cycle `power`.
fn lock_if_powered(
    state: &Mutex<DiskState>,
    power: u64,
) -> Result<MutexGuard<'_, DiskState>, Errno> {
    let mut state = lock(state);
    state.advance();
    (state.power == power).then_some(state).ok_or(Errno::EIO)
}

/// The open files and directories.
#[derive(Default)]
struct Handles {
    /// By handle: the file's number of failed fsyncs when the handle was opened or last synced.
    files: BTreeMap<u64, u64>,
    /// By handle: the inode, if it is open with `O_RDWR` and so may have a writable shared mapping.
    mappable: BTreeMap<u64, u64>,
    /// Snapshots of open directories, which keep a listing consistent under concurrent changes.
    listings: BTreeMap<u64, Vec<(u64, FileType, OsString)>>,
    /// The last handle number that was given out.
    next: u64,
}

impl FuseServer {
    pub(super) fn new(
        state: Arc<Mutex<DiskState>>,
        power: u64,
        delayed_replies: Arc<DelayedReplies>,
        points: Option<MountPoints>,
    ) -> Self {
        Self {
            state,
            power,
            delayed_replies,
            handles: Mutex::default(),
            points,
        }
    }

    /// Locks the disk, or fails with EIO if this mount predates the last power loss.
    fn state(&self) -> Result<MutexGuard<'_, DiskState>, Errno> {
        lock_if_powered(&self.state, self.power)
    }

    /// Passes the crash point before an operation on `subject`, which is an inode and optionally
    /// the name of one of its entries. The result passes the point after it, in `Passage::leave`.
    fn passage(
        &self,
        caller: u32,
        operation: DiskOperation,
        subject: (u64, Option<&OsStr>),
    ) -> Result<Option<Passage>, Errno> {
        let points = self.points.as_ref();
        let passage = points.map(|points| points.enter(caller, operation, subject));
        passage.transpose()
    }

    /// Runs `work` between the two crash points of an operation.
    fn change<T>(
        &self,
        request: &Request,
        operation: DiskOperation,
        (number, name): (INodeNo, Option<&OsStr>),
        work: impl FnOnce() -> Result<T, Errno>,
    ) -> Result<T, Errno> {
        let passage = self.passage(request.pid(), operation, (number.0, name))?;
        Passage::leave(passage, work())
    }

    /// Records the name of the inode that the entry `name` refers to, for its crash points.
    fn note_name(&self, volume: &Volume, (parent, name): (u64, &OsStr)) {
        if let Some(points) = &self.points
            && let Ok(number) = volume.find(parent, name)
        {
            points.name(number, parent, name);
        }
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
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        new: NewInode<'_>,
        owner: Owner,
        mode: u32,
    ) -> Result<FileAttr, Errno> {
        let operation = match new {
            NewInode::Directory => DiskOperation::Mkdir,
            _ => DiskOperation::Create,
        };
        let make = |state: &mut DiskState| {
            state.make()?;
            let attributes = new_attributes(owner, mode, state.now());
            let number = state.volume.make(parent.0, name, new, attributes)?;
            self.note_name(&state.volume, (parent.0, name));
            Ok(number)
        };
        self.change(request, operation, (parent, Some(name)), || {
            self.enter(make)
        })
    }

    /// Takes a new snapshot of the directory `number`, for the open `handle`.
    fn list(&self, number: u64, handle: FileHandle) -> Result<(), Errno> {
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
        lock(&self.handles).listings.insert(handle.0, listing);
        Ok(())
    }

    /// Replies with the entries of the directory `number` that follow the first `from`.
    fn reply_listing(&self, number: u64, handle: FileHandle, from: u64, mut reply: ReplyDirectory) {
        // After rewinddir(3), a listing shows the current entries.
        let is_stale = from == 0 || !lock(&self.handles).listings.contains_key(&handle.0);
        if is_stale && let Err(errno) = self.list(number, handle) {
            return reply.error(fuse_errno(errno));
        }
        let handles = lock(&self.handles);
        let listing = handles
            .listings
            .get(&handle.0)
            .map_or(&[][..], Vec::as_slice);
        let rest = (1_u64..).zip(listing).filter(|(next, _)| *next > from);
        for (next, (number, kind, name)) in rest {
            if reply.add(INodeNo(*number), next, *kind, name) {
                break;
            }
        }
        reply.ok();
    }

    fn open_directory(&self, number: u64) -> Result<FileHandle, Errno> {
        self.state()?.volume.directory(number)?;
        let mut handles = lock(&self.handles);
        handles.next += 1;
        Ok(FileHandle(handles.next))
    }

    fn open_file(&self, number: u64, flags: i32) -> Result<FileHandle, Errno> {
        let failed_syncs = self.state()?.volume.file(number)?.failed_syncs();
        self.state()?.volume.open(number);
        let mut handles = lock(&self.handles);
        handles.next += 1;
        let handle = handles.next;
        handles.files.insert(handle, failed_syncs);
        if flags & libc::O_ACCMODE == libc::O_RDWR {
            handles.mappable.insert(handle, number);
        }
        Ok(FileHandle(handle))
    }

    fn close_file(&self, number: u64, handle: FileHandle) -> Result<(), Errno> {
        let mut handles = lock(&self.handles);
        handles.files.remove(&handle.0);
        handles.mappable.remove(&handle.0);
        drop(handles);
        self.state().map(|mut state| state.volume.close(number))
    }

    /// Opens the file that was just `created`, and replies with it.
    fn reply_created(&self, created: Result<FileAttr, Errno>, flags: i32, reply: ReplyCreate) {
        let opened = created.and_then(|file| Ok((file, self.open_file(file.ino.0, flags)?)));
        match opened {
            Ok((file, handle)) => {
                let flags = FopenFlags::FOPEN_KEEP_CACHE;
                reply.created(&CACHE_FOREVER, &file, Generation(0), handle, flags);
            }
            Err(errno) => reply.error(fuse_errno(errno)),
        }
    }

    fn move_entry(
        &self,
        from: (u64, &OsStr),
        to: (u64, &OsStr),
        flags: RenameFlags,
    ) -> Result<(), Errno> {
        let mut state = self.state()?;
        let now = state.now();
        if flags.contains(RenameFlags::RENAME_EXCHANGE) {
            state.volume.exchange(from, to, now)?;
            self.note_name(&state.volume, from);
            self.note_name(&state.volume, to);
            return Ok(());
        }
        let exists = state.volume.find(to.0, to.1).is_ok();
        if flags.contains(RenameFlags::RENAME_NOREPLACE) && exists {
            return Err(Errno::EEXIST);
        }
        if flags.contains(RenameFlags::RENAME_WHITEOUT) {
            let whiteout = Attributes {
                mode: 0,
                ..state.volume.inode(from.0)?.attributes
            };
            state.volume.rename_leaving(from, to, Some(whiteout), now)?;
        } else {
            state.volume.rename(from, to, now)?;
        }
        if overlay::is_temporary(from.1) {
            overlay::persist_copy_up(&mut state.volume, to)?;
        }
        self.note_name(&state.volume, to);
        Ok(())
    }

    /// Records that `handle` now knows of all `failures` of its file's fsyncs. Returns true if some
    /// of them are new to it.
    fn update_known_failures(&self, handle: FileHandle, failures: u64) -> bool {
        let mut handles = lock(&self.handles);
        let Some(known) = handles.files.get_mut(&handle.0) else {
            return false;
        };
        let has_new_failures = *known != failures;
        *known = failures;
        has_new_failures
    }

    /// Handles an fsync by the thread `caller`. A slow fsync persists nothing until its delay has
    /// elapsed, and nothing at all if the caller is killed first. A power loss can therefore
    /// interrupt it.
    ///
    /// As on Linux since 4.13, a failure is also reported once to every other descriptor that was
    /// open at the time.
    fn sync(
        &self,
        number: u64,
        handle: FileHandle,
        caller: u32,
        reply: ReplyEmpty,
        make_durable: impl FnOnce(&mut Volume) -> Result<(), Errno> + Send + 'static,
    ) {
        let passage = self.passage(caller, DiskOperation::Fsync, (number, None));
        let (passage, mut state) = match passage.and_then(|passage| Ok((passage, self.state()?))) {
            Ok(entered) => entered,
            Err(errno) => return reply_empty(Err(errno), reply),
        };

        let verdict = state.sync();
        let delay = (verdict.delay, self.delayed_replies.epoch());
        if verdict.fails {
            state.volume.fail_sync(number);
        }
        let count_failures =
            move |state: &DiskState| state.volume.file(number).map(File::failed_syncs);
        let failures_at_start = count_failures(&state);
        drop(state);

        // A descriptor also reports the failures that happened since its previous fsync. A
        // directory has no count of failures.
        let has_earlier_failure = match failures_at_start {
            Ok(failures) => self.update_known_failures(handle, failures),
            Err(_) => false,
        };

        // The fsync takes effect only when its reply is due, which may be on another thread.
        let state = Arc::clone(&self.state);
        let power = self.power;
        self.delayed_replies.send_after(delay, move || {
            let was_killed_during_delay = || !verdict.delay.is_zero() && is_killed(caller);
            let result = if verdict.fails || was_killed_during_delay() {
                Err(Errno::EIO)
            } else if verdict.fakes_success {
                Ok(())
            } else {
                lock_if_powered(&state, power).and_then(|mut state| {
                    // If another fsync failed in the meantime, it discarded this one's data.
                    if count_failures(&state) == failures_at_start {
                        make_durable(&mut state.volume)
                    } else {
                        Err(Errno::EIO)
                    }
                })
            };

            let result = if has_earlier_failure {
                Err(Errno::EIO)
            } else {
                result
            };
            reply_empty(Passage::leave(passage, result), reply);
        });
    }
}
