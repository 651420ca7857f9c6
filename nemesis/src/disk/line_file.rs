//! A FUSE file to which a node writes its protocol events, one per line.
//!
//! Complete lines are appended to an ordinary file, and passed to a callback. The callback can
//! *hold* the write, which keeps the node's thread in its system call while a fault is injected.
//!
//! The kernel locks an inode for the length of an appending write. Every lookup of the file
//! therefore yields a new inode, so that a held write blocks only the users of its own descriptor.

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs::File,
    io::{self, Write as _},
    path::{Path, PathBuf},
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use fuser::{
    Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo, InitFlags,
    KernelConfig, LockOwner, OpenFlags, ReplyAttr, ReplyEmpty, ReplyEntry, ReplyOpen, ReplyWrite,
    Request, WriteFlags,
};

use super::{
    DiskError,
    held_write::PendingWrite,
    mount::{Mount, regular_file},
};
use crate::sync::lock;

/// The name of the file in its mount.
const NAME: &str = "events.jsonl";
/// The length beyond which an unfinished line is appended anyway, for its reader to reject.
const LINE_BYTES_MAX: usize = 16 << 20;
/// The time for which the kernel may cache attributes, which never change.
const ATTRIBUTES_TTL: Duration = Duration::from_secs(24 * 3600);

/// A mounted line file. Dropping it unmounts it.
pub struct LineFile {
    path: PathBuf,
    _mount: Mount,
}

impl LineFile {
    /// Mounts a line file in the empty `directory`. Once it has appended complete lines to
    /// `record`, it passes them to `receive`, together with the write that completed them.
    pub(crate) fn mount(
        directory: &Path,
        record: &Path,
        receive: impl Fn(&[u8], PendingWrite) + Send + Sync + 'static,
    ) -> Result<Self, DiskError> {
        let opened = File::options().append(true).open(record);
        let server = Server {
            record: opened.map_err(DiskError::call(record, "open"))?,
            receive: Box::new(receive),
            last_number: AtomicU64::new(INodeNo::ROOT.0),
            unfinished: Mutex::default(),
        };

        // The mode is `S_IFDIR` in octal: the root is a directory.
        let mount = Mount::with_options(directory, server, "rootmode=40000")?;
        Ok(Self {
            path: directory.join(NAME),
            _mount: mount,
        })
    }

    /// Returns the path to which programs write. This process must not use it, because it could
    /// then not be killed during a request.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

type Receiver = Box<dyn Fn(&[u8], PendingWrite) + Send + Sync>;

struct Server {
    record: File,
    receive: Receiver,
    /// The last number that was given to an inode or a handle.
    last_number: AtomicU64,
    /// The start of a line, by handle. The kernel splits a large write into several requests.
    unfinished: Mutex<BTreeMap<u64, Vec<u8>>>,
}

impl Server {
    fn next_number(&self) -> u64 {
        self.last_number.fetch_add(1, Ordering::Relaxed) + 1
    }
}

/// Adds `bytes` to the `unfinished` line, and removes and returns what is ready to be appended.
fn take_lines(unfinished: &mut Vec<u8>, bytes: &[u8]) -> Vec<u8> {
    let Some(last_newline) = bytes.iter().rposition(|byte| *byte == b'\n') else {
        unfinished.extend_from_slice(bytes);
        let is_oversized = unfinished.len() > LINE_BYTES_MAX;
        return if is_oversized {
            std::mem::take(unfinished)
        } else {
            Vec::new()
        };
    };

    let (complete, rest) = bytes.split_at(last_newline + 1);
    let mut lines = std::mem::replace(unfinished, rest.to_vec());
    lines.extend_from_slice(complete);
    lines
}

fn attributes(inode: INodeNo) -> FileAttr {
    if inode != INodeNo::ROOT {
        return regular_file(inode, 0, 0o666);
    }
    FileAttr {
        kind: FileType::Directory,
        ..regular_file(inode, 0, 0o755)
    }
}

impl Filesystem for Server {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // Without this, the kernel asks for a file's capabilities before every write.
        let _ = config.add_capabilities(InitFlags::FUSE_HANDLE_KILLPRIV_V2);
        // This makes `O_TRUNC` a flag of `open`, which ignores it.
        let _ = config.add_capabilities(InitFlags::FUSE_ATOMIC_O_TRUNC);
        Ok(())
    }

    fn lookup(&self, _: &Request, _: INodeNo, name: &OsStr, reply: ReplyEntry) {
        if name != NAME {
            return reply.error(Errno::ENOENT);
        }
        let file = attributes(INodeNo(self.next_number()));
        // The entry expires immediately, so that the next `open` looks it up and gets a new inode.
        reply.entry_with_ttls(&ATTRIBUTES_TTL, &Duration::ZERO, &file, Generation(0));
    }

    fn getattr(&self, _: &Request, inode: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        reply.attr(&ATTRIBUTES_TTL, &attributes(inode));
    }

    fn open(&self, _: &Request, _: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        let flags = FopenFlags::FOPEN_DIRECT_IO | FopenFlags::FOPEN_NOFLUSH;
        reply.opened(FileHandle(self.next_number()), flags);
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
        let lines = take_lines(lock(&self.unfinished).entry(handle.0).or_default(), bytes);
        if let Err(error) = (&self.record).write_all(&lines) {
            return reply.error(error.into());
        }

        let length = u32::try_from(bytes.len()).expect("a request is small");
        let write = PendingWrite::new(request.pid(), move || reply.written(length));
        (self.receive)(&lines, write);
    }

    fn release(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        // A kill has cut off any unfinished line, and the next process must not continue it.
        lock(&self.unfinished).remove(&handle.0);
        reply.ok();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_taken_only_once_complete() {
        let unfinished = &mut Vec::new();
        assert_eq!(take_lines(unfinished, b"on"), b"");
        assert_eq!(take_lines(unfinished, b"e\ntwo\nth"), b"one\ntwo\n");
        assert_eq!(take_lines(unfinished, b"ree\n"), b"three\n");
        assert_eq!(unfinished, b"");
    }

    #[test]
    fn oversized_line_is_not_kept_in_memory() {
        let unfinished = &mut Vec::new();
        assert_eq!(take_lines(unfinished, &vec![b'x'; LINE_BYTES_MAX]), b"");
        assert_eq!(take_lines(unfinished, b"x").len(), LINE_BYTES_MAX + 1);
        assert_eq!(unfinished, b"");
    }
}
