//! The kinds of disk faults: power losses, failing requests and data corruption.

use std::{fmt, time::Duration};

/// The unsynced changes that survive a power loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Keep {
    /// No unsynced change survives.
    Nothing,
    /// A random prefix of the journal and of each file's appends survives, and each overwritten
    /// page survives as it was at a random moment.
    Some,
    /// Like `Some`, but in 512-byte sectors instead of pages.
    Torn,
}

/// A kind of fault that affects a disk's requests while it is active.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DiskFaultKind {
    /// Reads fail with EIO.
    ReadError,
    /// Writes fail with EIO.
    WriteError,
    /// Fsyncs fail with EIO, and the pages that they covered are marked clean but not written.
    FsyncError,
    /// Requests that need disk space fail with ENOSPC.
    Full,
    /// The disk has this many KiB of free space, after which requests fail with ENOSPC. Deleting
    /// data frees space.
    FullAfter(u32),
    /// Each fsync is delayed by this duration.
    SlowFsync(Duration),
    /// Fsyncs report success but persist nothing.
    LyingFsync,
    /// Writes succeed and can be read back until the next power loss, but no fsync ever makes them
    /// durable.
    LyingWrite,
    /// Each read returns data with one flipped bit. The stored data is unchanged.
    ReadFlip,
}

impl DiskFaultKind {
    /// Returns the keyword for this fault in the fault notation, such as `read-error` or
    /// `slow-fsync`.
    pub fn name(self) -> &'static str {
        match self {
            Self::ReadError => "read-error",
            Self::WriteError => "write-error",
            Self::FsyncError => "fsync-error",
            Self::Full | Self::FullAfter(_) => "full",
            Self::SlowFsync(_) => "slow-fsync",
            Self::LyingFsync => "lying-fsync",
            Self::LyingWrite => "lying-write",
            Self::ReadFlip => "read-flip",
        }
    }

    /// Returns true if the fault silently drops acknowledged data, which becomes visible only after
    /// a power loss.
    pub fn is_silent_loss(self) -> bool {
        matches!(self, Self::LyingFsync | Self::LyingWrite)
    }

    /// Returns true if the fault needs the FUSE backend, because seccomp cannot alter the data of a
    /// call.
    pub fn needs_fuse(self) -> bool {
        matches!(self, Self::LyingWrite | Self::ReadFlip)
    }

    /// Returns true if the fault affects fsync calls.
    pub fn affects_fsync(self) -> bool {
        matches!(
            self,
            Self::FsyncError | Self::SlowFsync(_) | Self::LyingFsync
        )
    }

    /// Returns true if the fault limits disk space.
    pub fn limits_space(self) -> bool {
        matches!(self, Self::Full | Self::FullAfter(_))
    }

    /// Returns true if a node can detect the fault, so that exiting is a legitimate response.
    pub fn is_detectable(self) -> bool {
        !self.is_silent_loss() && !matches!(self, Self::SlowFsync(_))
    }
}

/// A corruption of the data stored on a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Damage {
    /// Flips this many bits in the disk's files.
    BitFlip(u16),
    /// Removes between one byte and one page from the end of one file.
    Truncate,
    /// Rolls the whole disk back to its state before faults began.
    Restore,
    /// Deletes everything on the disk.
    Wipe,
}

impl Damage {
    /// Returns the keyword for this damage in the fault notation, such as `bit-flip` or `wipe`.
    pub fn name(self) -> &'static str {
        match self {
            Self::BitFlip(_) => "bit-flip",
            Self::Truncate => "truncate",
            Self::Restore => "restore",
            Self::Wipe => "wipe",
        }
    }
}

impl fmt::Display for DiskFaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())?;
        match self {
            Self::SlowFsync(late) => write!(f, " {}ms", late.as_millis()),
            Self::FullAfter(kb) => write!(f, " after {kb}kb"),
            _ => Ok(()),
        }
    }
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())?;
        match self {
            Self::BitFlip(bits) => write!(f, " {bits}"),
            _ => Ok(()),
        }
    }
}
