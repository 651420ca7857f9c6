//! The FUSE request handlers, one function per request type.

use std::{ffi::OsStr, io, path::Path, time::SystemTime};

use fuser::{
    BsdFileFlags, FileHandle, Filesystem, FopenFlags, INodeNo, InitFlags, KernelConfig, LockOwner,
    OpenFlags, Owner, RenameFlags, ReplyAttr, ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty,
    ReplyEntry, ReplyOpen, ReplyStatfs, ReplyWrite, ReplyXattr, Request, TimeOrNow, WriteFlags,
};
use nix::errno::Errno;

use super::{
    CACHE_FOREVER, FuseServer,
    extended_attributes::reply_sized,
    lock,
    reply::{file_attr, fuse_errno, new_attributes, now, reply_empty, reply_entry, time},
};
use crate::crash_point::DiskOperation::{Create, Fallocate, Rename, Truncate, Unlink, Write};
use crate::disk::{
    change::FileChange,
    disk_state::DiskState,
    page_store::PAGE,
    volume::{InodeKind, NewInode, Special},
};

impl Filesystem for FuseServer {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // Without this, the kernel asks for a file's capabilities before every write. They have no
        // effect on this mount, which is `nosuid`.
        let _ = config.add_capabilities(InitFlags::FUSE_HANDLE_KILLPRIV_V2);
        Ok(())
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let find = |state: &mut DiskState| {
            self.note_name(&state.volume, (parent.0, name));
            state.volume.find(parent.0, name)
        };
        reply_entry(self.enter(find), reply);
    }

    fn forget(&self, _: &Request, number: INodeNo, times: u64) {
        // After a power loss, the lookup counts have already been reset.
        if let Ok(mut state) = self.state() {
            state.volume.forget(number.0, times);
            let is_known = state.volume.inode(number.0).is_ok_and(|it| it.lookups > 0);
            if let Some(points) = self.points.as_ref().filter(|_| !is_known) {
                points.forget(number.0);
            }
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
        let set = || {
            let mut state = self.state()?;
            if let Some(size) = size {
                state.write(0, 0)?;
                state.volume.change(number.0, FileChange::Resize(size))?;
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
        let result = match size {
            Some(_) => self.change(request, Truncate, (number, None), set),
            None => set(),
        };
        match result {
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
        owner: Owner,
        reply: ReplyEntry,
    ) {
        let new = match mode & libc::S_IFMT {
            0 | libc::S_IFREG => NewInode::File,
            libc::S_IFIFO => NewInode::Special(Special::Fifo),
            libc::S_IFSOCK => NewInode::Special(Special::Socket),
            // A mount from before a power loss must return its own error for every request.
            _ => return reply_entry(self.state().and(Err(Errno::EPERM)), reply),
        };
        reply_entry(
            self.make(request, (parent, name), new, new_attributes(owner, mode)),
            reply,
        );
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
        let with = new_attributes(owner, mode);
        reply_entry(
            self.make(request, (parent, name), NewInode::Directory, with),
            reply,
        );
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
        let (new, with) = (NewInode::Symlink(target), new_attributes(owner, 0o777));
        reply_entry(self.make(request, (parent, name), new, with), reply);
    }

    fn link(
        &self,
        request: &Request,
        number: INodeNo,
        parent: INodeNo,
        name: &OsStr,
        reply: ReplyEntry,
    ) {
        let make = |state: &mut DiskState| {
            state.make()?;
            state.volume.link(number.0, parent.0, name, now())?;
            Ok(number.0)
        };
        let link = || self.enter(make);
        reply_entry(
            self.change(request, Create, (parent, Some(name)), link),
            reply,
        );
    }

    fn unlink(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let remove = || self.state()?.volume.unlink(parent.0, name, now());
        reply_empty(
            self.change(request, Unlink, (parent, Some(name)), remove),
            reply,
        );
    }

    fn rmdir(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let remove = || self.state()?.volume.rmdir(parent.0, name, now());
        reply_empty(
            self.change(request, Unlink, (parent, Some(name)), remove),
            reply,
        );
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
        let (from, to) = ((parent.0, name), (to_parent.0, to_name));
        let rename = || self.move_entry(from, to, flags);
        reply_empty(
            self.change(request, Rename, (parent, Some(name)), rename),
            reply,
        );
    }

    fn create(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _umask: u32,
        _flags: i32,
        _: bool,
        owner: Owner,
        reply: ReplyCreate,
    ) {
        let with = new_attributes(owner, mode);
        self.reply_created(
            self.make(request, (parent, name), NewInode::File, with),
            reply,
        );
    }

    fn tmpfile(
        &self,
        _: &Request,
        _: INodeNo,
        mode: u32,
        _umask: u32,
        _flags: i32,
        _: bool,
        owner: Owner,
        reply: ReplyCreate,
    ) {
        let make = |state: &mut DiskState| {
            state.make()?;
            Ok(state.volume.make_unnamed(new_attributes(owner, mode)))
        };
        self.reply_created(self.enter(make), reply);
    }

    fn open(&self, _: &Request, number: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        match self.open_file(number.0) {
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
        lock(&self.handles).files.remove(&handle.0);
        reply_empty(
            self.state().map(|mut state| state.volume.close(number.0)),
            reply,
        );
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
        match self.read_at(number.0, at, size) {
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
        let write = || self.write_at(number.0, at, bytes, flags.0 & libc::O_DIRECT != 0);
        // The kernel writes mapped pages back on behalf of no thread.
        let result = match write_flags.contains(WriteFlags::FUSE_WRITE_CACHE) {
            true => write(),
            false => self.change(request, Write, (number, None), write),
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
        self.sync((number.0, handle), request.pid(), reply, move |volume| {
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
        self.sync((number.0, handle), request.pid(), reply, move |volume| {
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

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let (blocks, used, files) = self.usage().unwrap_or_default();
        let free = blocks.saturating_sub(used);
        let size = u32::try_from(PAGE).expect("a page is small");
        reply.statfs(blocks, free, free, files, 1 << 20, size, 255, size);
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
        reply_empty(
            self.change(request, Fallocate, (number, None), allocate),
            reply,
        );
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
