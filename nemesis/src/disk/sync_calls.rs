//! Applies a node's calls to sync(2) and syncfs(2) to its simulated disk. The kernel forwards them
//! only to FUSE mounts that have a block device, so a seccomp filter reports them instead.

use std::{
    fs, io,
    os::fd::OwnedFd,
    path::PathBuf,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use super::{disk_state::DiskState, seccomp::is_descriptor_below};
use crate::{
    intercept::Interceptor,
    sync::lock,
    sys::{self, CallRule, Syscall, SyscallReply},
};

/// The handler for the sync calls of one node.
pub(super) struct SyncCalls {
    /// The canonical path of the mount point.
    path: PathBuf,
    state: Arc<Mutex<DiskState>>,
    /// Whether a process of the node has been set up to install the filter.
    is_needed: AtomicBool,
    /// Whether a process has installed the filter, so that its calls arrive here.
    is_served: AtomicBool,
}

impl SyncCalls {
    pub(super) fn new(path: PathBuf, state: Arc<Mutex<DiskState>>) -> Self {
        Self {
            path,
            state,
            is_needed: AtomicBool::new(false),
            is_served: AtomicBool::new(false),
        }
    }

    /// Returns the interceptor for a process that is about to start.
    pub(super) fn interceptor(self: &Arc<Self>) -> Box<dyn Interceptor> {
        self.is_needed.store(true, Relaxed);
        Box::new(Arc::clone(self))
    }

    /// Returns true if the node has been started, but could not install the filter. That happens if
    /// a container runtime has already installed a listener.
    pub(super) fn are_ignored(&self) -> bool {
        self.is_needed.load(Relaxed) && !self.is_served.load(Relaxed)
    }

    /// Makes the kernel send the dirty pages of memory-mapped files to the volume.
    pub(super) fn write_mapped_pages(&self) -> io::Result<()> {
        Ok(nix::unistd::syncfs(fs::File::open(&self.path)?)?)
    }

    /// Performs the sync(2) or syncfs(2) `call` on the simulated disk, under its active faults.
    fn sync(&self, call: &Syscall) -> SyscallReply {
        let is_syncfs = call.number == libc::SYS_syncfs;
        if is_syncfs && !is_descriptor_below(&self.path, call) {
            return SyscallReply::Continue;
        }
        // The disk is not locked during a slow sync. If it loses power meanwhile, its count of
        // power cycles changes, and the sync must have no effect.
        let power_cycles = lock(&self.state).power;
        let wrote_mapped_pages = self.write_mapped_pages().is_ok();
        let verdict = lock(&self.state).sync();
        std::thread::sleep(verdict.delay);
        let mut state = lock(&self.state);
        let kept_power = state.power == power_cycles;
        let takes_effect = !verdict.fails && !verdict.fakes_success;
        if takes_effect && kept_power {
            state.volume.sync_all();
        }
        // sync(2) cannot report an error.
        if is_syncfs && (verdict.fails || !wrote_mapped_pages) {
            SyscallReply::Errno(libc::EIO)
        } else {
            SyscallReply::FakeSuccess
        }
    }
}

impl Interceptor for Arc<SyncCalls> {
    fn rules(&self) -> Vec<CallRule> {
        vec![libc::SYS_sync.into(), libc::SYS_syncfs.into()]
    }

    fn begin(&mut self) {
        self.is_served.store(true, Relaxed);
    }

    fn handle(&mut self, listener: &OwnedFd, call: &Syscall) {
        // The reply fails only if the caller has exited.
        let _ = sys::reply_to_syscall(listener, call.id, self.sync(call));
    }
}
