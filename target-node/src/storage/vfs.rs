//! The file system interface of the storage layer. Tests use it to lose, tear and fail writes.
//!
//! The storage layer may rely only on these POSIX guarantees:
//!
//! - File contents are durable after `sync_data` or `sync_all`. Until then, a crash may lose any
//!   subset of the written sectors.
//! - Directory entries are durable after `sync_dir`. Until then, a crash may lose each change
//!   independently. A rename is atomic.
//! - After a failed sync, the file's contents on disk are unknown, even if a later sync succeeds.
//!
//! [`Direct`] is the real file system. [`memory::Memory`] provides these guarantees and no others.

mod direct;
pub(crate) mod memory;

use std::fmt::Debug;
use std::io;
use std::path::Path;
use std::sync::Arc;

use crate::defect::SeededDefect;

pub(crate) use direct::Direct;

/// A shared handle to a file system.
pub(crate) type Files = Arc<dyn Vfs>;

/// The file system operations that the storage layer needs.
pub(crate) trait Vfs: Debug + Send + Sync {
    /// Creates a directory. Its parent must exist.
    fn make_dir(&self, dir: &Path) -> io::Result<()>;
    /// Returns true if `dir` exists and is a directory.
    fn is_dir(&self, dir: &Path) -> bool;
    /// Returns the names of the entries in `dir`, in unspecified order.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;
    /// Reads an entire file.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;
    /// Creates an empty file, truncating it if it exists.
    fn create(&self, path: &Path) -> io::Result<Box<dyn VfsFile>>;
    /// Opens an existing file for writing.
    fn open(&self, path: &Path) -> io::Result<Box<dyn VfsFile>>;
    /// Renames a file, replacing `to` if it exists.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Removes a file.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Makes the entries of `dir` durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;
    /// Returns true if the given seeded defect is enabled for storage on this file system.
    fn has_defect(&self, _defect: SeededDefect) -> bool {
        false
    }
}

/// A file that is open for writing.
pub(crate) trait VfsFile: Debug + Send {
    /// Writes all of `bytes` at `offset`.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;
    /// Reserves disk space and extends the file with zeros to at least `size` bytes.
    fn allocate(&self, size: u64) -> io::Result<()>;
    /// Makes the file's contents durable, along with the metadata needed to read them.
    fn sync_data(&self) -> io::Result<()>;
    /// Makes the file's contents and all its metadata durable, but not its directory entry.
    fn sync_all(&self) -> io::Result<()>;
}

/// Returns a handle to the real file system, with no failpoints or seeded defects.
pub(crate) fn direct() -> Files {
    Arc::new(Direct::default())
}
