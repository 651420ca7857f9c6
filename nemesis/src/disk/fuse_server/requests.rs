//! The FUSE request handlers, one function per request type.
//!
//! Each handler unpacks its arguments, calls a method of [`FuseServer`], and sends the reply.
//! `FuseServer::change` lets a fault stop the node just before or after an operation.

use std::{ffi::OsStr, io, path::Path, time::SystemTime};

use fuser::{
    BsdFileFlags, FileAttr, FileHandle, Filesystem, FopenFlags, INodeNo, InitFlags, KernelConfig,
    LockOwner, OpenFlags, Owner, RenameFlags, ReplyAttr, ReplyCreate, ReplyData, ReplyDirectory,
    ReplyEmpty, ReplyEntry, ReplyLseek, ReplyOpen, ReplyStatfs, ReplyWrite, ReplyXattr, Request,
    TimeOrNow, WriteFlags,
};
use nix::errno::Errno;

use super::{
    CACHE_FOREVER, FuseServer,
    changes::NewAttributes,
    extended_attributes::reply_sized,
    lock,
    reply::{file_attr, fuse_errno, new_attributes, reply_empty, reply_entry, reply_usage},
    transfers::Transfer,
};
use crate::crash_point::DiskOperation::{Fallocate, Rename, Write};
use crate::disk::{
    disk_state::DiskState,
    volume::{InodeKind, NewInode, Special, Volume},
};

impl Filesystem for FuseServer {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // Without this, the kernel asks for a file's capabilities before every write. They have no
        // effect on this mount, which is `nosuid`.
        let _ = config.add_capabilities(InitFlags::FUSE_HANDLE_KILLPRIV_V2);
        Ok(())
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        reply_entry(self.find_entry(parent, name), reply);
    }

    fn forget(&self, _: &Request, number: INodeNo, times: u64) {
        self.forget_inode(number.0, times);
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
        request: &Request,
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
        _: bool,
        reply: ReplyAttr,
    ) {
        let new = NewAttributes {
            mode,
            uid,
            gid,
            size,
            accessed,
            modified,
        };
        match self.set_attributes(request, number, new) {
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
        device: u32,
        owner: Owner,
        reply: ReplyEntry,
    ) {
        let new = match mode & libc::S_IFMT {
            0 | libc::S_IFREG => NewInode::File,
            libc::S_IFIFO => NewInode::Special(Special::Fifo),
            libc::S_IFSOCK => NewInode::Special(Special::Socket),
            libc::S_IFCHR if device == 0 => NewInode::Special(Special::Whiteout),
            // Device files are not supported. A mount from before a power loss returns EIO instead,
            // as it does for every request.
            _ => return reply_entry(self.state().and(Err(Errno::EPERM)), reply),
        };
        let result = self.make(request, parent, name, new, owner, mode);
        reply_entry(result, reply);
    }

    fn mkdir(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _umask: u32,
        owner: Owner,
        reply: ReplyEntry,
    ) {
        let result = self.make(request, parent, name, NewInode::Directory, owner, mode);
        reply_entry(result, reply);
    }

    fn symlink(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        owner: Owner,
        reply: ReplyEntry,
    ) {
        let new = NewInode::Symlink(target);
        let result = self.make(request, parent, name, new, owner, 0o777);
        reply_entry(result, reply);
    }

    fn link(
        &self,
        request: &Request,
        number: INodeNo,
        parent: INodeNo,
        name: &OsStr,
        reply: ReplyEntry,
    ) {
        reply_entry(self.link_entry(request, number, parent, name), reply);
    }

    fn unlink(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let removed = self.remove_entry(request, parent, name, Volume::unlink);
        reply_empty(removed, reply);
    }

    fn rmdir(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let removed = self.remove_entry(request, parent, name, Volume::rmdir);
        reply_empty(removed, reply);
    }

    fn rename(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        to_parent: INodeNo,
        to_name: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        let from = (parent.0, name);
        let to = (to_parent.0, to_name);
        let rename = || self.move_entry(from, to, flags);
        let result = self.change(request, Rename, (parent, Some(name)), rename);
        reply_empty(result, reply);
    }

    fn create(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _umask: u32,
        flags: i32,
        _: bool,
        owner: Owner,
        reply: ReplyCreate,
    ) {
        let result = self.make(request, parent, name, NewInode::File, owner, mode);
        self.reply_created(result, flags, reply);
    }

    fn tmpfile(
        &self,
        _: &Request,
        _: INodeNo,
        mode: u32,
        _umask: u32,
        flags: i32,
        _: bool,
        owner: Owner,
        reply: ReplyCreate,
    ) {
        let make = |state: &mut DiskState| {
            state.make()?;
            let with = new_attributes(owner, mode, state.now());
            Ok(state.volume.make_unnamed(with))
        };
        // The kernel expects one link, which it then removes.
        let created = self.enter(make).map(|file| FileAttr { nlink: 1, ..file });
        self.reply_created(created, flags, reply);
    }

    fn open(&self, _: &Request, number: INodeNo, flags: OpenFlags, _: bool, reply: ReplyOpen) {
        match self.open_file(number.0, flags.0) {
            Ok(handle) => reply.opened(handle, FopenFlags::FOPEN_KEEP_CACHE),
            Err(errno) => reply.error(fuse_errno(errno)),
        }
    }

    fn release(
        &self,
        _: &Request,
        number: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        reply_empty(self.close_file(number.0, handle), reply);
    }

    fn read(
        &self,
        _: &Request,
        number: INodeNo,
        _: FileHandle,
        at: u64,
        size: u32,
        flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        match self.read_at(number.0, at, size, Transfer::of(flags)) {
            Ok(bytes) => reply.data(&bytes),
            Err(errno) => reply.error(fuse_errno(errno)),
        }
    }

    fn write(
        &self,
        request: &Request,
        number: INodeNo,
        _: FileHandle,
        at: u64,
        bytes: &[u8],
        write_flags: WriteFlags,
        flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        // The kernel writes mapped pages back by itself. There is no calling thread that a fault
        // could stop, so these writes bypass `change`.
        let result = if write_flags.contains(WriteFlags::FUSE_WRITE_CACHE) {
            self.write_at(number.0, at, bytes, Transfer::WriteBack)
        } else {
            let write = || self.write_at(number.0, at, bytes, Transfer::of(flags));
            self.change(request, Write, (number, None), write)
        };
        match result {
            Ok(count) => reply.written(u32::try_from(count).expect("a request is small")),
            Err(errno) => reply.error(fuse_errno(errno)),
        }
    }

    fn fsync(
        &self,
        request: &Request,
        number: INodeNo,
        handle: FileHandle,
        data: bool,
        reply: ReplyEmpty,
    ) {
        self.sync(number.0, handle, request.pid(), reply, move |volume| {
            volume.sync(number.0, data)
        });
    }

    fn fsyncdir(
        &self,
        request: &Request,
        number: INodeNo,
        handle: FileHandle,
        _: bool,
        reply: ReplyEmpty,
    ) {
        self.sync(number.0, handle, request.pid(), reply, move |volume| {
            volume.sync_directory(number.0)
        });
    }

    fn opendir(&self, _: &Request, number: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        match self.open_directory(number.0) {
            Ok(handle) => reply.opened(handle, FopenFlags::empty()),
            Err(errno) => reply.error(fuse_errno(errno)),
        }
    }

    fn readdir(
        &self,
        _: &Request,
        number: INodeNo,
        handle: FileHandle,
        from: u64,
        reply: ReplyDirectory,
    ) {
        self.reply_listing(number.0, handle, from, reply);
    }

    fn releasedir(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        reply: ReplyEmpty,
    ) {
        lock(&self.handles).listings.remove(&handle.0);
        reply.ok();
    }

    fn lseek(
        &self,
        _: &Request,
        number: INodeNo,
        _: FileHandle,
        at: i64,
        whence: i32,
        reply: ReplyLseek,
    ) {
        match self.seek(number.0, at, whence) {
            Ok(offset) => reply.offset(offset),
            Err(errno) => reply.error(fuse_errno(errno)),
        }
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        reply_usage(&self.usage().unwrap_or_default(), reply);
    }

    fn fallocate(
        &self,
        request: &Request,
        number: INodeNo,
        _: FileHandle,
        at: u64,
        length: u64,
        mode: i32,
        reply: ReplyEmpty,
    ) {
        let allocate = || self.fallocate_at(number.0, at, length, mode);
        let result = self.change(request, Fallocate, (number, None), allocate);
        reply_empty(result, reply);
    }

    fn getxattr(&self, _: &Request, inode: INodeNo, name: &OsStr, size: u32, reply: ReplyXattr) {
        reply_sized(self.get_attribute(inode.0, name), size, reply);
    }

    fn listxattr(&self, _: &Request, inode: INodeNo, size: u32, reply: ReplyXattr) {
        reply_sized(self.list_attributes(inode.0), size, reply);
    }

    fn setxattr(
        &self,
        _: &Request,
        inode: INodeNo,
        name: &OsStr,
        value: &[u8],
        flags: i32,
        _: u32,
        reply: ReplyEmpty,
    ) {
        reply_empty(self.set_attribute(inode.0, name, value, flags), reply);
    }

    fn removexattr(&self, _: &Request, inode: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        reply_empty(self.remove_attribute(inode.0, name), reply);
    }
}
