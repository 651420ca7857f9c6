//! Converts between the volume's values and those of the FUSE protocol.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use fuser::{
    FileAttr, FileType, Generation, INodeNo, Owner, ReplyEmpty, ReplyEntry, ReplyStatfs, TimeOrNow,
};
use nix::errno::Errno;

use super::transfers::Usage;
use crate::disk::{
    page_store::PAGE,
    volume::{Attributes, Inode, InodeKind, ROOT, Special},
};

/// The cache lifetime of attributes and entries. While a disk is mounted, all changes go through
/// the kernel.
pub(super) const CACHE_FOREVER: Duration = Duration::from_secs(1 << 30);

fn since_epoch(time: SystemTime) -> Duration {
    time.duration_since(UNIX_EPOCH).unwrap_or_default()
}

pub(super) fn new_attributes(owner: Owner, mode: u32, now: Duration) -> Attributes {
    Attributes {
        mode: u16::try_from(mode & 0o7777).expect("twelve bits"),
        uid: owner.uid,
        gid: owner.gid,
        accessed: now,
        modified: now,
        changed: now,
    }
}

pub(super) fn file_type(inode: &Inode) -> FileType {
    match inode.kind {
        InodeKind::File(_) => FileType::RegularFile,
        InodeKind::Directory(_) => FileType::Directory,
        InodeKind::Symlink(_) => FileType::Symlink,
        InodeKind::Special(Special::Fifo) => FileType::NamedPipe,
        InodeKind::Special(Special::Socket) => FileType::Socket,
        InodeKind::Special(Special::Whiteout) => FileType::CharDevice,
    }
}

/// Returns the attributes that `stat` reports for an inode.
pub(super) fn file_attr(number: u64, inode: &Inode) -> FileAttr {
    let (size, stored) = match &inode.kind {
        InodeKind::File(file) => (file.current().len(), file.allocation.bytes()),
        InodeKind::Directory(_) => (PAGE as u64, PAGE as u64),
        InodeKind::Symlink(target) => (target.as_os_str().len() as u64, 0),
        InodeKind::Special(_) => (0, 0),
    };
    let attributes = inode.attributes;
    FileAttr {
        ino: INodeNo(number),
        size,
        // `stat` counts blocks of 512 bytes.
        blocks: stored.next_multiple_of(PAGE as u64) / 512,
        atime: UNIX_EPOCH + attributes.accessed,
        mtime: UNIX_EPOCH + attributes.modified,
        ctime: UNIX_EPOCH + attributes.changed,
        crtime: UNIX_EPOCH,
        kind: file_type(inode),
        perm: attributes.mode,
        // No entry refers to the root directory.
        nlink: if number == ROOT { 1 } else { inode.links },
        uid: attributes.uid,
        gid: attributes.gid,
        rdev: 0,
        blksize: 4096,
        flags: 0,
    }
}

pub(super) fn fuse_errno(errno: Errno) -> fuser::Errno {
    fuser::Errno::from_i32(errno as i32)
}

pub(super) fn reply_empty(result: Result<(), Errno>, reply: ReplyEmpty) {
    match result {
        Ok(()) => reply.ok(),
        Err(errno) => reply.error(fuse_errno(errno)),
    }
}

/// Replies to `statfs`. The disk never runs out of inodes, so their free count is a constant.
pub(super) fn reply_usage(usage: &Usage, reply: ReplyStatfs) {
    const NAME_MAX: u32 = 255;
    const FREE_INODES: u64 = 1 << 20;
    let [blocks, free] = [usage.capacity_bytes, usage.free_bytes].map(|bytes| bytes / PAGE as u64);
    let inodes = usage.inodes + FREE_INODES;
    let size = u32::try_from(PAGE).expect("a page is small");
    reply.statfs(
        blocks,
        free,
        free,
        inodes,
        FREE_INODES,
        size,
        NAME_MAX,
        size,
    );
}

pub(super) fn reply_entry(result: Result<FileAttr, Errno>, reply: ReplyEntry) {
    match result {
        Ok(attributes) => reply.entry(&CACHE_FOREVER, &attributes, Generation(0)),
        Err(errno) => reply.error(fuse_errno(errno)),
    }
}

pub(super) fn time(given: TimeOrNow, now: Duration) -> Duration {
    match given {
        TimeOrNow::SpecificTime(time) => since_epoch(time),
        TimeOrNow::Now => now,
    }
}
