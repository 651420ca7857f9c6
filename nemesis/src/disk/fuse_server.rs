//! Translates FUSE requests into operations on the simulated volume.
//!
//! The kernel caches pages, so that files can be memory-mapped. The cache is write-through, so the
//! volume sees each write even if the process is killed immediately afterward. The kernel handles
//! file locks itself.
#![allow(
    clippy::disallowed_types,
    reason = "file timestamps use the wall clock; no logic depends on them"
)]

mod changes;
mod extended_attributes;
mod points;
mod reply;
mod requests;

use std::{
    collections::BTreeMap,
    ffi::{OsStr, OsString},
    sync::{Arc, Mutex, MutexGuard},
};

use fuser::{
    FileAttr, FileHandle, FileType, FopenFlags, Generation, INodeNo, RenameFlags, ReplyCreate,
    ReplyEmpty, Request,
};
use nix::errno::Errno;

pub(super) use self::points::MountPoints;
use self::points::Passage;
use self::reply::{CACHE_FOREVER, file_attr, file_type, fuse_errno, now, reply_empty};
use super::{
    DiskFaultKind,
    change::FileChange,
    crash_points::is_killed,
    delayed_reply::DelayedReplies,
    disk_state::DiskState,
    file::File,
    page_store::PAGE,
    volume::{Attributes, NewInode, Volume},
};
use crate::{crash_point::DiskOperation, sync::lock};

/// The server for one mount of a disk. It is valid until the next power loss.
pub(super) struct FuseServer {
    state: Arc<Mutex<DiskState>>,
    power: u64,
    delayed_replies: Arc<DelayedReplies>,
    handles: Mutex<Handles>,
    points: Option<MountPoints>,
}

/// Locks the disk, or fails with EIO if it has been power-cycled since cycle `power`.
fn powered(state: &Mutex<DiskState>, power: u64) -> Result<MutexGuard<'_, DiskState>, Errno> {
    let mut state = lock(state);
    state.advance();
    (state.power == power).then_some(state).ok_or(Errno::EIO)
}

/// The open files and directories.
#[derive(Default)]
struct Handles {
    /// For each open file, the number of its failed fsyncs that the descriptor knows about.
    files: BTreeMap<u64, u64>,
    /// Snapshots of open directories, which keep a listing consistent under concurrent changes.
    listings: BTreeMap<u64, Vec<(u64, FileType, OsString)>>,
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
        powered(&self.state, self.power)
    }

    /// Passes the crash point before an operation on `subject`: an inode, or one of its entries.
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
        (parent, name): (INodeNo, &OsStr),
        new: NewInode<'_>,
        with: Attributes,
    ) -> Result<FileAttr, Errno> {
        let operation = match new {
            NewInode::Directory => DiskOperation::Mkdir,
            _ => DiskOperation::Create,
        };
        let make = |state: &mut DiskState| {
            state.make()?;
            let number = state.volume.make(parent.0, name, new, with)?;
            self.note_name(&state.volume, (parent.0, name));
            Ok(number)
        };
        self.change(request, operation, (parent, Some(name)), || {
            self.enter(make)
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
        let mut handles = lock(&self.handles);
        handles.next += 1;
        let handle = handles.next;
        handles.listings.insert(handle, listing);
        Ok(handle)
    }

    fn open_file(&self, number: u64) -> Result<FileHandle, Errno> {
        let failed_syncs = self.state()?.volume.file(number)?.failed_syncs();
        let mut handles = lock(&self.handles);
        handles.next += 1;
        let handle = handles.next;
        handles.files.insert(handle, failed_syncs);
        Ok(FileHandle(handle))
    }

    /// Opens the file that was just `created`, and replies with it.
    fn reply_created(&self, created: Result<FileAttr, Errno>, reply: ReplyCreate) {
        let opened = created.and_then(|file| Ok((file, self.open_file(file.ino.0)?)));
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
        if flags.contains(RenameFlags::RENAME_EXCHANGE) {
            state.volume.exchange(from, to, now())?;
            self.note_name(&state.volume, from);
            self.note_name(&state.volume, to);
            return Ok(());
        }
        let exists = state.volume.find(to.0, to.1).is_ok();
        if flags.contains(RenameFlags::RENAME_NOREPLACE) && exists {
            return Err(Errno::EEXIST);
        }
        state.volume.rename(from, to, now())?;
        self.note_name(&state.volume, to);
        Ok(())
    }

    /// Returns the capacity and the used space in pages, and the number of inodes.
    fn usage(&self) -> Result<(u64, u64, u64), Errno> {
        let (state, pages) = (self.state()?, |bytes| bytes / PAGE as u64);
        let inodes = state.volume.inodes.len() as u64;
        Ok((pages(state.capacity), pages(state.volume.stored()), inodes))
    }

    fn read_at(&self, number: u64, at: u64, size: u32) -> Result<Vec<u8>, Errno> {
        let mut state = self.state()?;
        let flipped_bit = state.read()?;
        let size = usize::try_from(size).expect("32 bits fit");
        let mut bytes = state.volume.file(number)?.current().read(at, size);
        let bits = bytes.len() as u64 * 8;
        if let Some(bit) = flipped_bit.and_then(|flipped_bit| flipped_bit.checked_rem(bits)) {
            bytes[usize::try_from(bit / 8).expect("a read is small")] ^= 1 << (bit % 8);
        }
        Ok(bytes)
    }

    /// Writes `bytes` to file `number` at offset `at`. Returns the number of bytes written.
    fn write_at(
        &self,
        number: u64,
        at: u64,
        bytes: &[u8],
        is_direct: bool,
    ) -> Result<usize, Errno> {
        let mut state = self.state()?;
        let (length, count) = (
            state.volume.file(number)?.current().len(),
            bytes.len() as u64,
        );
        let grows = at.saturating_add(count).saturating_sub(length);
        let fits = state.write(count, grows)?;
        let bytes =
            &bytes[..usize::try_from(fits).expect("the result is at most the write's length")];
        if state.record_hit(DiskFaultKind::LyingWrite) {
            state.volume.file_mut(number)?.write_volatile(at, bytes);
        } else {
            let bytes = bytes.to_vec();
            state
                .volume
                .change(number, FileChange::Write { at, bytes })?;
            if is_direct {
                state.volume.change(number, FileChange::Submit)?;
            }
        }
        let attributes = &mut state.volume.inode_mut(number)?.attributes;
        (attributes.modified, attributes.changed) = (now(), now());
        Ok(bytes.len())
    }

    /// Handles an fsync by the thread `caller`. A slow fsync persists nothing until its delay has
    /// elapsed, and nothing at all if the caller is killed first. A power loss can therefore
    /// interrupt it.
    ///
    /// As on Linux since 4.13, a failure is also reported once to every other descriptor that was
    /// open at the time.
    fn sync(
        &self,
        (number, handle): (u64, FileHandle),
        caller: u32,
        reply: ReplyEmpty,
        make_durable: impl FnOnce(&mut Volume) -> Result<(), Errno> + Send + 'static,
    ) {
        let passage = self.passage(caller, DiskOperation::Fsync, (number, None));
        let (passage, mut state) = match passage.and_then(|it| Ok((it, self.state()?))) {
            Ok(entered) => entered,
            Err(errno) => return reply_empty(Err(errno), reply),
        };
        let verdict = state.sync();
        let delay = (verdict.delay, self.delayed_replies.epoch());
        if verdict.fails {
            state.volume.fail_sync(number);
        }
        let failures = move |state: &DiskState| state.volume.file(number).map(File::failed_syncs);
        let failed = failures(&state);
        drop(state);
        let known = failed.ok().and_then(|failed| {
            let mut handles = lock(&self.handles);
            Some(std::mem::replace(handles.files.get_mut(&handle.0)?, failed))
        });
        let has_earlier_failure = known.is_some() && known != failed.ok();
        let (state, power) = (Arc::clone(&self.state), self.power);
        self.delayed_replies.send_after(delay, move || {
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
            let earlier = has_earlier_failure.then_some(Errno::EIO);
            reply_empty(Passage::leave(passage, earlier.map_or(result, Err)), reply);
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
        if ![0, KEEP_SIZE, PUNCH, ZERO, ZERO | KEEP_SIZE].contains(&mode) {
            return Err(Errno::EOPNOTSUPP);
        }
        if mode & KEEP_SIZE == 0 && end > file_length {
            state.volume.change(number, FileChange::Resize(end))?;
        }
        if mode != 0 && mode != KEEP_SIZE {
            state.volume.change(number, FileChange::Zero(at..end))?;
        }
        Ok(())
    }
}
