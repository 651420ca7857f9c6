//! Decides whether each intercepted disk call of a node continues, fails, waits or only appears to
//! succeed.
//!
//! A *hit* is a call that a fault has affected. Hits are counted as evidence of the fault's effect.

use std::{
    collections::BTreeSet,
    os::fd::OwnedFd,
    sync::Arc,
    time::{Duration, Instant},
};

use super::{
    FilteredDisk, aio,
    growth::growth,
    operation::{DiskOperation, SyscallTarget},
    space::report_free_space,
    syscall_target::is_below,
};
use crate::{
    disk::{
        DiskFaultId, DiskFaultKind,
        disk_state::{ActiveDiskFault, ROOM_MIN},
        lock,
    },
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
    /// The free space in bytes, if the call asks for it.
    free_space: Option<u64>,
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
        self.delayed.retain(|delayed| {
            let faults = lock(&self.disk.faults);
            let is_active = delayed.causes.iter().any(|id| faults.contains_key(id));
            let waits = is_active && delayed.due > Instant::now();
            drop(faults);
            if !waits {
                // The reply fails only if the caller has exited.
                let _ = sys::reply_to_syscall(listener, delayed.call, SyscallReply::Continue);
            }
            waits
        });
        let due = self.delayed.iter().map(|delayed| delayed.due).min()?;
        Some(POLL_INTERVAL.min(due.saturating_duration_since(Instant::now())))
    }
}

/// Replies to `call`, or returns it if the reply must be delayed.
fn handle(listener: &OwnedFd, filtered: &FilteredDisk, call: &Syscall) -> Option<DelayedSyscall> {
    let verdict = decide(filtered, call);
    // If the call asks for the free space, write the reduced answer into the caller's memory. The
    // real call must then be skipped, because it would overwrite that answer.
    let is_answered = match verdict.free_space {
        Some(free) => report_free_space(call, &filtered.path, free).is_some(),
        None => false,
    };
    let reply = match (verdict.errno, verdict.fakes_success || is_answered) {
        (Some(number), _) => SyscallReply::Errno(number),
        (None, true) => SyscallReply::FakeSuccess,
        (None, false) => SyscallReply::Continue,
    };
    if reply == SyscallReply::Continue {
        lock(&filtered.reservations).note(call);
    }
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

/// Returns the combined effect of the active faults on `call`.
fn decide(filtered: &FilteredDisk, call: &Syscall) -> SyscallVerdict {
    let mut verdict = SyscallVerdict::default();
    let faults = lock(&filtered.faults).clone();
    if faults.is_empty() {
        return verdict;
    }
    let requests = aio::requests(call);
    for (id, active) in faults {
        // A lying fsync skips the call. A skipped `io_submit` would leave the caller waiting
        // forever for its completion, so it is left alone.
        if active.kind == DiskFaultKind::LyingFsync && call.number == libc::SYS_io_submit {
            continue;
        }
        let mut requests = requests.iter();
        if requests.any(|request| apply(filtered, &active, request, &mut verdict)) {
            verdict.causes.push(id);
        }
    }
    verdict
}

/// Adds the effect of the fault `active` on `call` to `verdict`. Returns true if it is a hit.
fn apply(
    filtered: &FilteredDisk,
    active: &ActiveDiskFault,
    call: &Syscall,
    verdict: &mut SyscallVerdict,
) -> bool {
    let mut operations = DiskOperation::affected_by(active.kind).iter();
    let found = operations.find_map(|operation| Some((*operation, operation.target(call)?)));
    let is_on_disk = |(_, target): &_| is_below(&filtered.path, call, *target);
    let Some((operation, target)) = found.filter(is_on_disk) else {
        return false;
    };

    let free_space = || match active.capacity {
        // With a capacity of 0, there is no need to measure the files.
        Some(capacity @ 1..) => capacity.saturating_sub(filtered.used()),
        _ => 0,
    };
    match active.kind {
        // sync(2) cannot report an error.
        DiskFaultKind::FsyncError if target == SyscallTarget::Everything => return false,
        DiskFaultKind::ReadError | DiskFaultKind::WriteError | DiskFaultKind::FsyncError => {
            verdict.errno = Some(libc::EIO);
        }
        DiskFaultKind::Full | DiskFaultKind::FullAfter(_) if operation == DiskOperation::Statfs => {
            let free = free_space();
            verdict.free_space = Some(free.min(verdict.free_space.unwrap_or(u64::MAX)));
            // The query is a hit only if it shows a full disk.
            return free < ROOM_MIN;
        }
        DiskFaultKind::Full | DiskFaultKind::FullAfter(_) => {
            let needed = growth(call, target, &lock(&filtered.reservations));
            if needed == 0 || needed <= free_space() {
                return false;
            }
            verdict.errno = verdict.errno.or(Some(libc::ENOSPC));
        }
        DiskFaultKind::LyingWrite | DiskFaultKind::ReadFlip => return false,
        DiskFaultKind::SlowFsync(delay) => verdict.delay += delay,
        DiskFaultKind::LyingFsync => verdict.fakes_success = true,
    }
    true
}

fn add_hits(filtered: &FilteredDisk, ids: &[DiskFaultId], by: i64) {
    let mut faults = lock(&filtered.faults);
    for id in ids {
        if let Some(fault) = faults.get_mut(id) {
            fault.hits = fault.hits.saturating_add_signed(by);
        }
    }
}
