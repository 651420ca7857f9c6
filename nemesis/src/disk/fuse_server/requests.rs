//! The FUSE request handlers, one function per request type.

use std::{ffi::OsStr, path::Path, time::SystemTime};

use fuser::{
    BsdFileFlags, FileHandle, Filesystem, FopenFlags, Generation, INodeNo, LockOwner, OpenFlags,
    RenameFlags, ReplyAttr, ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry,
    ReplyOpen, ReplyStatfs, ReplyWrite, Request, TimeOrNow, WriteFlags,
};
use nix::errno::Errno;

use super::{
    CACHE_FOREVER, FuseServer, file_attr, fuse_errno, lock, new_attributes, now, reply_empty,
    reply_entry, time,
};
use crate::disk::{
    disk_state::{CAPACITY, DiskState},
    page_store::PAGE,
    volume::{InodeKind, NewInode},
};

impl Filesystem for FuseServer {
    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        reply_entry(self.enter(|state| state.volume.find(parent.0, name)), reply);
    }

    fn forget(&self, _: &Request, number: INodeNo, times: u64) {
        // After a power loss, the lookup counts have already been reset.
        if let Ok(mut state) = self.state() {
            state.volume.forget(number.0, times);
        }
    }

    fn getattr(&self, _: &Request, number: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        let lookup = || Ok(file_attr(number.0, self.state()?.volume.inode(number.0)?));
        match lookup() {
            Ok(attributes) => reply.attr(&CACHE_FOREVER, &attributes),
            Err(errno) => reply.error(fuse_errno(errno)),
        }
    }

    fn setattr(
        &self,
        _: &Request,
        number: INodeNo,
        mode: Option<u32>,
        uid: Option<u32>,
        gid: Option<u32>,
        size: Option<u64>,
        accessed: Option<TimeOrNow>,
        modified: Option<TimeOrNow>,
        _: Option<SystemTime>,
        _: Option<FileHandle>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<BsdFileFlags>,
        reply: ReplyAttr,
    ) {
        let set = || {
            let mut state = self.state()?;
            if let Some(size) = size {
                state.write(0, 0)?;
                state.volume.file_mut(number.0)?.resize(size);
            }
            let inode = state.volume.inode_mut(number.0)?;
            let attributes = &mut inode.attributes;
            attributes.changed = now();
            if let Some(mode) = mode {
                attributes.mode = u16::try_from(mode & 0o7777).expect("twelve bits");
            }
            attributes.uid = uid.unwrap_or(attributes.uid);
            attributes.gid = gid.unwrap_or(attributes.gid);
            if size.is_some() {
                attributes.modified = now();
            }
            attributes.accessed = accessed.map_or(attributes.accessed, time);
            attributes.modified = modified.map_or(attributes.modified, time);
            Ok(file_attr(number.0, inode))
        };
        match set() {
            Ok(attributes) => reply.attr(&CACHE_FOREVER, &attributes),
            Err(errno) => reply.error(fuse_errno(errno)),
        }
    }

    fn readlink(&self, _: &Request, number: INodeNo, reply: ReplyData) {
        let read = || match &self.state()?.volume.inode(number.0)?.kind {
            InodeKind::Symlink(target) => Ok(target.clone()),
            _ => Err(Errno::EINVAL),
        };
        match read() {
            Ok(target) => reply.data(target.as_os_str().as_encoded_bytes()),
            Err(errno) => reply.error(fuse_errno(errno)),
        }
    }

    fn mknod(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _umask: u32,
        _rdev: u32,
        reply: ReplyEntry,
    ) {
        // Only regular files are supported. Data directories do not hold pipes, sockets or devices.
        if ![0, libc::S_IFREG].contains(&(mode & libc::S_IFMT)) {
            // A mount from before a power loss must return its own error for every request.
            return reply_entry(self.state().and(Err(Errno::EPERM)), reply);
        }
        let with = new_attributes(request, mode);
        reply_entry(self.make(parent, name, NewInode::File, with), reply);
    }

    fn mkdir(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _umask: u32,
        reply: ReplyEntry,
    ) {
        let with = new_attributes(request, mode);
        reply_entry(self.make(parent, name, NewInode::Directory, with), reply);
    }

    fn symlink(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        reply: ReplyEntry,
    ) {
        let (new, with) = (NewInode::Symlink(target), new_attributes(request, 0o777));
        reply_entry(self.make(parent, name, new, with), reply);
    }

    fn link(&self, _: &Request, number: INodeNo, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let make = |state: &mut DiskState| {
            state.make()?;
            state.volume.link(number.0, parent.0, name, now())?;
            Ok(number.0)
        };
        reply_entry(self.enter(make), reply);
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let remove = || self.state()?.volume.unlink(parent.0, name, now());
        reply_empty(remove(), reply);
    }

    fn rmdir(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let remove = || self.state()?.volume.rmdir(parent.0, name, now());
        reply_empty(remove(), reply);
    }

    fn rename(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        to_parent: INodeNo,
        to_name: &OsStr,
        flags: RenameFlags,
        reply: ReplyEmpty,
    ) {
        let rename = || {
            let mut state = self.state()?;
            let (from, to) = ((parent.0, name), (to_parent.0, to_name));
            if flags.contains(RenameFlags::RENAME_EXCHANGE) {
                return state.volume.exchange(from, to, now());
            }
            let exists = state.volume.find(to.0, to.1).is_ok();
            if flags.contains(RenameFlags::RENAME_NOREPLACE) && exists {
                return Err(Errno::EEXIST);
            }
            state.volume.rename(from, to, now())
        };
        reply_empty(rename(), reply);
    }

    fn create(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _umask: u32,
        _flags: i32,
        reply: ReplyCreate,
    ) {
        match self.make(parent, name, NewInode::File, new_attributes(request, mode)) {
            Ok(attributes) => reply.created(
                &CACHE_FOREVER,
                &attributes,
                Generation(0),
                FileHandle(0),
                FopenFlags::FOPEN_KEEP_CACHE,
            ),
            Err(errno) => reply.error(fuse_errno(errno)),
        }
    }

    fn open(&self, _: &Request, number: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        let lookup = || self.state()?.volume.file(number.0).map(drop);
        match lookup() {
            Ok(()) => reply.opened(FileHandle(0), FopenFlags::FOPEN_KEEP_CACHE),
            Err(errno) => reply.error(fuse_errno(errno)),
        }
    }

    fn read(
        &self,
        _: &Request,
        number: INodeNo,
        _: FileHandle,
        at: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let read = || {
            let mut state = self.state()?;
            let flipped_bit = state.read()?;
            let size = usize::try_from(size).expect("32 bits fit");
            let mut bytes = state.volume.file(number.0)?.current().read(at, size);
            flip(&mut bytes, flipped_bit);
            Ok(bytes)
        };
        match read() {
            Ok(bytes) => reply.data(&bytes),
            Err(errno) => reply.error(fuse_errno(errno)),
        }
    }

    fn write(
        &self,
        _: &Request,
        number: INodeNo,
        _: FileHandle,
        at: u64,
        bytes: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        match self.write_at(number.0, at, bytes) {
            Ok(count) => reply.written(u32::try_from(count).expect("a request is small")),
            Err(errno) => reply.error(fuse_errno(errno)),
        }
    }

    fn fsync(
        &self,
        request: &Request,
        number: INodeNo,
        _: FileHandle,
        data: bool,
        reply: ReplyEmpty,
    ) {
        self.sync(number.0, request.pid(), reply, move |volume| {
            volume.sync(number.0, data)
        });
    }

    fn fsyncdir(
        &self,
        request: &Request,
        number: INodeNo,
        _: FileHandle,
        _: bool,
        reply: ReplyEmpty,
    ) {
        self.sync(number.0, request.pid(), reply, move |volume| {
            volume.sync_directory(number.0)
        });
    }

    fn opendir(&self, _: &Request, number: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        match self.list(number.0) {
            Ok(handle) => reply.opened(FileHandle(handle), FopenFlags::empty()),
            Err(errno) => reply.error(fuse_errno(errno)),
        }
    }

    fn readdir(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        from: u64,
        mut reply: ReplyDirectory,
    ) {
        let listings = lock(&self.listings);
        let listing = listings.open.get(&handle.0).map_or(&[][..], Vec::as_slice);
        let rest = (1_u64..).zip(listing).filter(|(next, _)| *next > from);
        for (next, (number, kind, name)) in rest {
            if reply.add(INodeNo(*number), next, *kind, name) {
                break;
            }
        }
        reply.ok();
    }

    fn releasedir(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        reply: ReplyEmpty,
    ) {
        lock(&self.listings).open.remove(&handle.0);
        reply.ok();
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let blocks = CAPACITY / PAGE as u64;
        let (used, files) = self.state().map_or((0, 0), |state| {
            (
                state.volume.stored() / PAGE as u64,
                state.volume.inodes.len() as u64,
            )
        });
        let free = blocks.saturating_sub(used);
        let size = u32::try_from(PAGE).expect("a page is small");
        reply.statfs(blocks, free, free, files, 1 << 20, size, 255, size);
    }

    fn fallocate(
        &self,
        _: &Request,
        number: INodeNo,
        _: FileHandle,
        at: u64,
        length: u64,
        mode: i32,
        reply: ReplyEmpty,
    ) {
        reply_empty(self.fallocate_at(number.0, at, length, mode), reply);
    }
}

/// Flips the bit of `bytes` at index `flipped_bit`, modulo the number of bits.
fn flip(bytes: &mut [u8], flipped_bit: Option<u64>) {
    let bits = bytes.len() as u64 * 8;
    if let Some(bit) = flipped_bit.and_then(|flipped_bit| flipped_bit.checked_rem(bits)) {
        let byte = usize::try_from(bit / 8).expect("a read is small");
        bytes[byte] ^= 1 << (bit % 8);
    }
}
