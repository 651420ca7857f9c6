//! A FUSE file that passes every write to a function, and stores nothing.
//!
//! Unlike a pipe, it is a regular file, so a program can truncate it and change its mode. Neither
//! has an effect, and so no writer can destroy the output of another.

#![allow(
    clippy::disallowed_types,
    reason = "FUSE requests have file times, which are ignored"
)]

use std::{
    path::Path,
    sync::atomic::{AtomicU64, Ordering},
    time::{Duration, SystemTime},
};

use fuser::{
    BsdFileFlags, FileAttr, FileHandle, Filesystem, FopenFlags, INodeNo, LockOwner, OpenFlags,
    ReplyAttr, ReplyData, ReplyOpen, ReplyWrite, Request, TimeOrNow, WriteFlags,
};

use super::{
    DiskError,
    mount::{Mount, regular_file},
};

/// The source of a write: the number of the `open` call, and the id of the writing thread.
pub type Writer = (u64, u32);

/// A mounted sink. Dropping it unmounts it.
pub struct Sink {
    _mount: Mount,
}

impl Sink {
    /// Mounts a sink on the regular file `path`. Each write returns once `receive` has. This
    /// process must not use the file, because it could then not be killed during a request.
    ///
    /// # Errors
    /// If FUSE is unavailable.
    pub fn mount(
        path: &Path,
        receive: impl Fn(Writer, &[u8]) + Send + Sync + 'static,
    ) -> Result<Self, DiskError> {
        let server = Server {
            receive: Box::new(receive),
            opened: AtomicU64::new(0),
        };
        // The mode is `S_IFREG` in octal: the root is a regular file.
        Mount::with_options(path, server, "rootmode=100000").map(|_mount| Sink { _mount })
    }
}

type Receiver = Box<dyn Fn(Writer, &[u8]) + Send + Sync>;

struct Server {
    receive: Receiver,
    /// The number of `open` calls so far.
    opened: AtomicU64,
}

impl Filesystem for Server {
    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        let attributes = FileAttr {
            // glibc sizes its output buffer by this value. Buffered output is lost if the program
            // is killed, so the buffer should be as small as possible.
            blksize: 1,
            ..regular_file(ino, 0, 0o666)
        };
        reply.attr(&Duration::ZERO, &attributes);
    }

    fn setattr(
        &self,
        request: &Request,
        ino: INodeNo,
        _: Option<u32>,
        _: Option<u32>,
        _: Option<u32>,
        _: Option<u64>,
        _: Option<TimeOrNow>,
        _: Option<TimeOrNow>,
        _: Option<SystemTime>,
        _: Option<FileHandle>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<BsdFileFlags>,
        _: bool,
        reply: ReplyAttr,
    ) {
        self.getattr(request, ino, None, reply);
    }

    fn open(&self, _: &Request, _: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        let number = self.opened.fetch_add(1, Ordering::Relaxed);
        reply.opened(FileHandle(number), FopenFlags::FOPEN_DIRECT_IO);
    }

    fn read(
        &self,
        _: &Request,
        _: INodeNo,
        _: FileHandle,
        _: u64,
        _: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        reply.data(&[]);
    }

    fn write(
        &self,
        request: &Request,
        _: INodeNo,
        handle: FileHandle,
        _: u64,
        bytes: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        (self.receive)((handle.0, request.pid()), bytes);
        reply.written(u32::try_from(bytes.len()).expect("a request is small"));
    }
}
