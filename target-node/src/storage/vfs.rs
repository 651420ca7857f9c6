//! The file system as the storage sees it: the seam at which a test can lose, tear and fail what
//! was written.
//!
//! What the storage may rely on is what POSIX promises, and no more:
//!
//! - Bytes are safe after `sync_data` or `sync_all` of their file; before that any part of them
//!   may be lost, sector by sector.
//! - A name is safe after `sync_dir` of its directory; before that any of the changes may be
//!   lost, each for itself. A rename happens whole or not at all.
//! - After an error of a sync nobody knows what of the file is on the disk, and asking again says
//!   nothing about it.
//!
//! [`Direct`] is the file system of the machine; [`memory::Memory`] keeps exactly these promises
//! and breaks every other hope.

mod direct;
pub(crate) mod memory;

use std::fmt::Debug;
use std::io;
use std::path::Path;
use std::sync::Arc;

use crate::defect::SeededDefect;

pub(crate) use direct::Direct;

/// A file system, shared by all who use it.
pub(crate) type Files = Arc<dyn Vfs>;

/// What the storage asks of a file system.
pub(crate) trait Vfs: Debug + Send + Sync {
    /// Makes one directory, whose parent exists.
    fn make_dir(&self, dir: &Path) -> io::Result<()>;
    /// True where there is such a directory.
    fn is_dir(&self, dir: &Path) -> bool;
    /// The names in a directory, in no particular order.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;
    /// Everything in a file.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;
    /// A new, empty file; one of that name is emptied.
    fn create(&self, path: &Path) -> io::Result<Box<dyn VfsFile>>;
    /// A file that exists, for writing.
    fn open(&self, path: &Path) -> io::Result<Box<dyn VfsFile>>;
    /// Gives a file another name, in the place of whatever had it.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Removes a file.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Makes the names in a directory durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;
    /// Whether the storage on it has this seeded defect.
    fn carries(&self, _defect: SeededDefect) -> bool {
        false
    }
}

/// A file that is open for writing.
pub(crate) trait VfsFile: Debug + Send {
    /// Writes all of `bytes` at an offset.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;
    /// Gives the file this size at least, with zeros, and the room for it.
    fn allocate(&self, size: u64) -> io::Result<()>;
    /// Makes the bytes durable, and what is needed to read them.
    fn sync_data(&self) -> io::Result<()>;
    /// Makes everything about the file durable but its name.
    fn sync_all(&self) -> io::Result<()>;
}

/// The file system of the machine, to be shared.
pub(crate) fn direct() -> Files {
    Arc::new(Direct::default())
}
