//! Converts between the volume's values and those of the FUSE protocol.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use fuser::{FileAttr, FileType, Generation, INodeNo, Owner, ReplyEmpty, ReplyEntry, TimeOrNow};
use nix::errno::Errno;

use crate::disk::{
    page_store::PAGE,
    volume::{Attributes, Inode, InodeKind, Special},
};

/// The cache lifetime of attributes and entries. While a disk is mounted, all changes go through
/// the kernel.
pub(super) const CACHE_FOREVER: Duration = Duration::from_secs(1 << 30);

pub(super) fn now() -> Duration {
    since_epoch(SystemTime::now())
}

fn since_epoch(time: SystemTime) -> Duration {
    time.duration_since(UNIX_EPOCH).unwrap_or_default()
}

pub(super) fn new_attributes(owner: Owner, mode: u32) -> Attributes {
    let now = now();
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
    }
}

/// Returns the attributes that `stat` reports for an inode.
pub(super) fn file_attr(number: u64, inode: &Inode) -> FileAttr {
    let (size, stored) = match &inode.kind {
        InodeKind::File(file) => (file.current().len(), file.current().stored()),
        InodeKind::Directory(_) => (PAGE as u64, PAGE as u64),
        InodeKind::Symlink(target) => (target.as_os_str().len() as u64, 0),
        InodeKind::Special(_) => (0, 0),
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

pub(super) fn fuse_errno(errno: Errno) -> fuser::Errno {
    fuser::Errno::from_i32(errno as i32)
}

pub(super) fn reply_empty(result: Result<(), Errno>, reply: ReplyEmpty) {
    match result {
        Ok(()) => reply.ok(),
        Err(errno) => reply.error(fuse_errno(errno)),
    }
}

pub(super) fn reply_entry(result: Result<FileAttr, Errno>, reply: ReplyEntry) {
    match result {
        Ok(attributes) => reply.entry(&CACHE_FOREVER, &attributes, Generation(0)),
        Err(errno) => reply.error(fuse_errno(errno)),
    }
}

pub(super) fn time(given: TimeOrNow) -> Duration {
    match given {
        TimeOrNow::SpecificTime(time) => since_epoch(time),
        TimeOrNow::Now => now(),
    }
}
