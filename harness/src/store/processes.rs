//! Identifies the processes of a run, so that `ordeal clean` can find them if the run is killed.

use super::{StoreError, confined, error_context};
use nix::fcntl::OFlag;
use ordeal_nemesis::internal::Mark;
use serde::{Deserialize, Serialize};
use std::fs::{self, File, TryLockError};
use std::io::{self, Read as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

/// The name of the file in a run directory that holds its [`RunProcesses`].
pub(crate) const PROCESSES_FILE: &str = "sandbox.json";

/// The maximum number of bytes that are read from that file.
const PROCESSES_BYTES_MAX: u64 = 64 << 10;

/// The contents of `sandbox.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RunProcesses {
    /// The process that the user started.
    pub(crate) outer: ProcessIdentity,
    /// The sandbox's pid namespace, as the kernel names it: `pid:[4026532001]`.
    pub(crate) pid_namespace: String,
    /// The start time of the namespace's init process, in clock ticks since boot.
    pub(crate) init_at: u64,
    /// For a run without namespaces: the number that all its processes inherit, and by which they
    /// are found. `pid_namespace` and `init_at` are then empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) mark: Option<u64>,
}

/// A process id together with its start time, which distinguishes it from a later process with the
/// same id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProcessIdentity {
    pub(crate) pid: u32,
    /// The start time, in clock ticks since boot.
    pub(crate) at: u64,
}

impl ProcessIdentity {
    /// Returns the identity of process `pid`, or `None` if it does not exist or is a zombie.
    pub(crate) fn of(pid: u32) -> Option<Self> {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        // The name, in parentheses, may contain any character, so split after it. The first field
        // after it is the state (field 3), and the start time (field 22) follows 18 other fields.
        let (_, fields) = stat.rsplit_once(") ")?;
        let mut fields = fields.split(' ');
        let is_dead = fields.next()? == "Z";
        let at = fields.nth(18)?.parse().ok()?;
        (!is_dead).then_some(Self { pid, at })
    }
}

impl RunProcesses {
    /// Identifies the processes of the current run. Call this from inside the sandbox.
    ///
    /// # Errors
    /// If `/proc` cannot be read.
    pub(crate) fn inside(outer: ProcessIdentity, mark: Option<Mark>) -> Result<Self, StoreError> {
        if mark.is_some() {
            return Ok(RunProcesses {
                outer,
                pid_namespace: String::new(),
                init_at: 0,
                mark: mark.map(Mark::number),
            });
        }

        let link = Path::new("/proc/self/ns/pid");
        let pid_namespace = fs::read_link(link).map_err(error_context("read", link))?;
        let init = ProcessIdentity::of(1).ok_or_else(|| io::ErrorKind::NotFound.into());
        let init = init.map_err(error_context("read", Path::new("/proc/1/stat")))?;
        Ok(RunProcesses {
            outer,
            pid_namespace: pid_namespace.to_string_lossy().into_owned(),
            init_at: init.at,
            mark: None,
        })
    }

    /// Reads the file in `directory`. Returns `None` if it cannot be opened.
    ///
    /// # Errors
    /// If the file is malformed.
    pub(crate) fn of(directory: &Path) -> Result<Option<Self>, serde_json::Error> {
        match confined::open(&directory.join(PROCESSES_FILE)) {
            Ok(file) => serde_json::from_reader(file.take(PROCESSES_BYTES_MAX)).map(Some),
            Err(_) => Ok(None),
        }
    }
}

/// Locks `directory` until the returned file is dropped. Returns `None` if another process holds
/// the lock, as a run in progress does. Unlike a pid, the lock is meaningful across namespaces and
/// containers.
///
/// # Errors
/// If the directory cannot be opened.
pub(crate) fn lock_directory(directory: &Path) -> io::Result<Option<File>> {
    // Without the flag, opening a FIFO would block.
    let flags = OFlag::O_DIRECTORY.bits();
    let file = File::options()
        .read(true)
        .custom_flags(flags)
        .open(directory)?;
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => Ok(None),
        // Some file systems do not support locks. Callers then rely on `sandbox.json` alone.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(Some(file)),
    }
}
