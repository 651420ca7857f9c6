//! Classifies file system calls by operation, by the faults that affect them and by their target
//! file.

use super::syscall_target;
use crate::{disk::DiskFaultKind, sys::Syscall};

/// The kind of disk access that a system call performs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum DiskOperation {
    Read,
    Write,
    /// Allocation of space, for file data or a directory entry.
    Allocate,
    /// A query of the free space.
    Statfs,
    Sync,
    /// A synchronous write, requested by the flags of the descriptor or of the call.
    SyncedWrite,
}

/// The arguments, by index, that identify the file on which a system call operates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SyscallTarget {
    /// A file descriptor.
    Descriptor(usize),
    /// A path (second index), relative to a directory descriptor (first index) or to the working
    /// directory.
    Name(Option<usize>, usize),
    /// A path, as in `Name`, that the call creates.
    NewName(Option<usize>, usize),
    /// A path, as in `Name`, that the call creates if its open flags (third index) include
    /// `O_CREAT`.
    Opened(Option<usize>, usize, usize),
    /// The address and length of a memory range that may map files.
    Mapped(usize, usize),
    /// All files.
    Everything,
}

use SyscallTarget::{Descriptor, Everything, Mapped, Name, NewName, Opened};

const READS: [(i64, SyscallTarget); 8] = [
    (libc::SYS_read, Descriptor(0)),
    (libc::SYS_pread64, Descriptor(0)),
    (libc::SYS_readv, Descriptor(0)),
    (libc::SYS_preadv, Descriptor(0)),
    (libc::SYS_preadv2, Descriptor(0)),
    (libc::SYS_sendfile, Descriptor(1)),
    (libc::SYS_copy_file_range, Descriptor(0)),
    (libc::SYS_splice, Descriptor(0)),
];

const WRITES: [(i64, SyscallTarget); 8] = [
    (libc::SYS_write, Descriptor(0)),
    (libc::SYS_pwrite64, Descriptor(0)),
    (libc::SYS_writev, Descriptor(0)),
    (libc::SYS_pwritev, Descriptor(0)),
    (libc::SYS_pwritev2, Descriptor(0)),
    (libc::SYS_sendfile, Descriptor(0)),
    (libc::SYS_copy_file_range, Descriptor(2)),
    (libc::SYS_splice, Descriptor(2)),
];

const ALLOCATIONS: [(i64, SyscallTarget); 9] = [
    (libc::SYS_fallocate, Descriptor(0)),
    (libc::SYS_ftruncate, Descriptor(0)),
    (libc::SYS_truncate, Name(None, 0)),
    (libc::SYS_openat, Opened(Some(0), 1, 2)),
    (libc::SYS_openat2, Opened(Some(0), 1, 2)),
    (libc::SYS_mkdirat, NewName(Some(0), 1)),
    (libc::SYS_mknodat, NewName(Some(0), 1)),
    (libc::SYS_symlinkat, NewName(Some(1), 2)),
    (libc::SYS_linkat, NewName(Some(2), 3)),
];

/// The legacy allocating calls, which newer architectures do not have.
#[cfg(target_arch = "x86_64")]
const LEGACY_ALLOCATIONS: [(i64, SyscallTarget); 6] = [
    (libc::SYS_open, Opened(None, 0, 1)),
    (libc::SYS_creat, NewName(None, 0)),
    (libc::SYS_mkdir, NewName(None, 0)),
    (libc::SYS_mknod, NewName(None, 0)),
    (libc::SYS_symlink, NewName(None, 1)),
    (libc::SYS_link, NewName(None, 1)),
];
#[cfg(not(target_arch = "x86_64"))]
const LEGACY_ALLOCATIONS: [(i64, SyscallTarget); 0] = [];

const STATFS: [(i64, SyscallTarget); 2] = [
    (libc::SYS_statfs, Name(None, 0)),
    (libc::SYS_fstatfs, Descriptor(0)),
];

const SYNCS: [(i64, SyscallTarget); 5] = [
    (libc::SYS_fsync, Descriptor(0)),
    (libc::SYS_fdatasync, Descriptor(0)),
    (libc::SYS_syncfs, Descriptor(0)),
    (libc::SYS_msync, Mapped(0, 1)),
    (libc::SYS_sync, Everything),
];

impl DiskOperation {
    /// Returns the kinds of operation that `kind` affects.
    pub(super) fn affected_by(kind: DiskFaultKind) -> &'static [DiskOperation] {
        match kind {
            DiskFaultKind::ReadError => &[Self::Read],
            DiskFaultKind::WriteError => &[Self::Write],
            DiskFaultKind::Full | DiskFaultKind::FullAfter(_) => {
                &[Self::Write, Self::Allocate, Self::Statfs]
            }
            DiskFaultKind::FsyncError | DiskFaultKind::SlowFsync(_) => {
                &[Self::Sync, Self::SyncedWrite]
            }
            // Synchronous writes are excluded, because seccomp cannot run the write and skip the
            // sync.
            DiskFaultKind::LyingFsync => &[Self::Sync],
            // Seccomp cannot alter the data of a call; see [`DiskFaultKind::needs_fuse`].
            DiskFaultKind::LyingWrite | DiskFaultKind::ReadFlip => &[],
        }
    }

    fn table(self) -> impl Iterator<Item = (i64, SyscallTarget)> {
        let (calls, legacy): (&[_], &[_]) = match self {
            Self::Read => (&READS, &[]),
            Self::Write | Self::SyncedWrite => (&WRITES, &[]),
            Self::Allocate => (&ALLOCATIONS, &LEGACY_ALLOCATIONS),
            Self::Statfs => (&STATFS, &[]),
            Self::Sync => (&SYNCS, &[]),
        };
        calls.iter().chain(legacy).copied()
    }

    /// Returns the numbers of the system calls to intercept for this kind of operation.
    ///
    /// They always include `io_submit`, whose asynchronous requests may be reads, writes or syncs.
    /// It is in no table, because `aio::requests` first decodes it into the equivalent plain calls.
    pub(super) fn calls(self) -> impl Iterator<Item = i64> {
        self.table()
            .map(|(number, _)| number)
            .chain([libc::SYS_io_submit])
    }

    /// Returns the target of `call` if it is an operation of this kind.
    pub(super) fn target(self, call: &Syscall) -> Option<SyscallTarget> {
        let mut table = self.table();
        let (_, target) = table.find(|(number, _)| *number == call.number)?;
        let matches = match (self, target) {
            (Self::SyncedWrite, Descriptor(arg)) => syscall_target::is_synced(call, arg),
            (_, Mapped(..)) => call.args[2] & word(libc::MS_SYNC) != 0,
            (_, Opened(_, _, flags)) => syscall_target::has_open_flag(call, flags, libc::O_CREAT),
            _ => true,
        };
        matches.then_some(target)
    }
}

/// Converts `flag` to its representation in a system call argument.
pub(super) fn word(flag: i32) -> u64 {
    u64::from(flag.cast_unsigned())
}
