//! Handles the intercepted disk calls of one node.

use std::{
    collections::BTreeSet,
    os::fd::OwnedFd,
    sync::Arc,
    time::{Duration, Instant},
};

use super::{
    FilteredDisk,
    growth::growth,
    operation::{self, DiskOperation, SyscallTarget},
    syscall_target::is_below,
};
use crate::{
    disk::{DiskFaultId, DiskFaultKind, lock},
    intercept::Interceptor,
    sys::{self, CallRule, Syscall, SyscallReply},
};

/// The interval for checking whether the fault that delays a call has been healed.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// An intercepted call whose reply is delayed.
pub(super) struct DelayedSyscall {
    call: u64,
    due: Instant,
    /// The faults that delay the call. It continues early if they are all healed.
    causes: Vec<DiskFaultId>,
}

/// The combined effect of the active faults on one call, and the faults responsible.
#[derive(Default)]
struct SyscallVerdict {
    errno: Option<i32>,
    fakes_success: bool,
    delay: Duration,
    causes: Vec<DiskFaultId>,
}

/// The handler for the calls of one process tree.
pub(super) struct DiskCalls {
    pub(super) disk: Arc<FilteredDisk>,
    pub(super) calls: BTreeSet<i64>,
    pub(super) delayed: Vec<DelayedSyscall>,
}

impl Interceptor for DiskCalls {
    fn rules(&self) -> Vec<CallRule> {
        self.calls.iter().copied().map(CallRule::from).collect()
    }

    fn handle(&mut self, listener: &OwnedFd, call: &Syscall) {
        self.delayed.extend(handle(listener, &self.disk, call));
    }

    fn resume(&mut self, listener: &OwnedFd) -> Option<Duration> {
        self.delayed.retain(|one| {
            let faults = lock(&self.disk.faults);
            let is_active = one.causes.iter().any(|id| faults.contains_key(id));
            let waits = is_active && one.due > Instant::now();
            drop(faults);
            if !waits {
                // The reply fails only if the caller has exited.
                let _ = sys::reply_to_syscall(listener, one.call, SyscallReply::Continue);
            }
            waits
        });
        let due = self.delayed.iter().map(|one| one.due).min()?;
        Some(POLL_INTERVAL.min(due.saturating_duration_since(Instant::now())))
    }
}

/// Replies to `call`, or returns it if the reply must be delayed.
fn handle(listener: &OwnedFd, filtered: &FilteredDisk, call: &Syscall) -> Option<DelayedSyscall> {
    let verdict = decide(filtered, call);
    let reply = match (verdict.errno, verdict.fakes_success) {
        (Some(number), _) => SyscallReply::Errno(number),
        (None, true) => SyscallReply::FakeSuccess,
        (None, false) => SyscallReply::Continue,
    };
    // Count the hit before the caller can act on the reply, and undo it if the caller has exited.
    add_hits(filtered, &verdict.causes, 1);
    if reply == SyscallReply::Continue && verdict.delay > Duration::ZERO {
        return Some(DelayedSyscall {
            call: call.id,
            due: Instant::now() + verdict.delay,
            causes: verdict.causes,
        });
    }
    if !sys::reply_to_syscall(listener, call.id, reply) {
        add_hits(filtered, &verdict.causes, -1);
    }
    None
}

fn decide(filtered: &FilteredDisk, call: &Syscall) -> SyscallVerdict {
    let mut verdict = SyscallVerdict::default();
    let faults = lock(&filtered.faults).clone();
    for (id, active) in faults {
        let (kind, capacity) = (active.kind, active.capacity.unwrap_or(0));
        let mut operations = DiskOperation::affected_by(kind).iter();
        let target = operations.find_map(|operation| operation.target(call));
        let Some(target) = target.filter(|target| is_below(&filtered.path, call, *target)) else {
            continue;
        };
        match kind {
            // sync(2) cannot report an error.
            DiskFaultKind::FsyncError if target == SyscallTarget::Everything => continue,
            DiskFaultKind::ReadError | DiskFaultKind::WriteError | DiskFaultKind::FsyncError => {
                verdict.errno = Some(libc::EIO);
            }
            DiskFaultKind::Full | DiskFaultKind::FullAfter(_)
                if exceeds_capacity(filtered, growth(call, target), capacity) =>
            {
                verdict.errno = verdict.errno.or(Some(libc::ENOSPC));
            }
            DiskFaultKind::Full | DiskFaultKind::FullAfter(_) => continue,
            DiskFaultKind::LyingWrite | DiskFaultKind::ReadFlip => continue,
            DiskFaultKind::SlowFsync(delay) => verdict.delay += delay,
            DiskFaultKind::LyingFsync => verdict.fakes_success = true,
        }
        verdict.causes.push(id);
    }
    verdict
}

/// Returns true if adding `growth` bytes would make the data directory exceed `capacity`.
fn exceeds_capacity(filtered: &FilteredDisk, growth: u64, capacity: u64) -> bool {
    growth > 0 && operation::length(&filtered.path).saturating_add(growth) > capacity
}

fn add_hits(filtered: &FilteredDisk, ids: &[DiskFaultId], by: i64) {
    let mut faults = lock(&filtered.faults);
    for id in ids {
        if let Some(one) = faults.get_mut(id) {
            one.hits = one.hits.saturating_add_signed(by);
        }
    }
}
