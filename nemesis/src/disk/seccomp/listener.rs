//! The thread that answers the calls of one process and its children.

use std::{
    os::fd::OwnedFd,
    time::{Duration, Instant},
};

use super::{
    FilteredDisk,
    growth::growth,
    operation::{self, DiskOperation, SyscallTarget},
    syscall_target::is_below,
};
use crate::{
    clock::NodeClock,
    disk::{Ailment, AilmentId, lock},
    sys::{self, Syscall, SyscallReply},
};

/// How soon a call that waits goes on after what it waits for was healed.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A call whose answer comes later.
struct DelayedSyscall {
    call: u64,
    due: Instant,
    /// What it waits for: once they are healed it goes on.
    causes: Vec<AilmentId>,
}

/// What becomes of a call, and because of what.
#[derive(Default)]
struct SyscallVerdict {
    errno: Option<i32>,
    fakes_success: bool,
    delay: Duration,
    causes: Vec<AilmentId>,
}

/// Answers until the last process with this filter is gone. Should this thread ever end before
/// that, their calls fail with ENOSYS, which no node takes for success.
pub(super) fn serve(listener: &OwnedFd, filtered: &FilteredDisk, clock: Option<&NodeClock>) {
    let mut delayed: Vec<DelayedSyscall> = Vec::new();
    while let Ok(call) = sys::receive_syscall(listener, next_poll(&delayed)) {
        if let Some(call) = call {
            match clock.filter(|_| sys::EXEC_CALLS.contains(&call.number)) {
                Some(clock) => clock.follow(listener, &call),
                None => delayed.extend(answer(listener, filtered, &call)),
            }
        }
        delayed.retain(|one| {
            let ailments = lock(&filtered.ailments);
            let is_ill = one.causes.iter().any(|id| ailments.contains_key(id));
            let waits = is_ill && one.due > Instant::now();
            drop(ailments);
            if !waits {
                // Nobody is there any more: then nobody waits.
                let _ = sys::reply_to_syscall(listener, one.call, SyscallReply::Continue);
            }
            waits
        });
    }
}

fn next_poll(delayed: &[DelayedSyscall]) -> Option<Duration> {
    let due = delayed.iter().map(|one| one.due).min()?;
    Some(POLL_INTERVAL.min(due.saturating_duration_since(Instant::now())))
}

/// Answers a call, unless its answer is to come later.
fn answer(listener: &OwnedFd, filtered: &FilteredDisk, call: &Syscall) -> Option<DelayedSyscall> {
    let verdict = judge(filtered, call);
    let answer = match (verdict.errno, verdict.fakes_success) {
        (Some(number), _) => SyscallReply::Errno(number),
        (None, true) => SyscallReply::FakeSuccess,
        (None, false) => SyscallReply::Continue,
    };
    if answer == SyscallReply::Continue && verdict.delay > Duration::ZERO {
        count(filtered, &verdict.causes, 1);
        return Some(DelayedSyscall {
            call: call.id,
            due: Instant::now() + verdict.delay,
            causes: verdict.causes,
        });
    }
    // Counted when it was there to get its answer, and before it can act on it.
    count(filtered, &verdict.causes, 1);
    if !sys::reply_to_syscall(listener, call.id, answer) {
        count(filtered, &verdict.causes, -1);
    }
    None
}

fn judge(filtered: &FilteredDisk, call: &Syscall) -> SyscallVerdict {
    let mut verdict = SyscallVerdict::default();
    let ailments = lock(&filtered.ailments).clone();
    for (id, active) in ailments {
        let (ailment, capacity) = (active.ailment, active.capacity.unwrap_or(0));
        let mut operations = DiskOperation::met_by(ailment).iter();
        let target = operations.find_map(|operation| operation.target(call));
        let Some(target) = target.filter(|target| is_below(&filtered.path, call, *target)) else {
            continue;
        };
        match ailment {
            // It tells nobody of an error.
            Ailment::FsyncError if target == SyscallTarget::Everything => continue,
            Ailment::ReadError | Ailment::WriteError | Ailment::FsyncError => {
                verdict.errno = Some(libc::EIO);
            }
            Ailment::Full | Ailment::FullAfter(_)
                if lacks_room(filtered, growth(call, target), capacity) =>
            {
                verdict.errno = verdict.errno.or(Some(libc::ENOSPC));
            }
            Ailment::Full | Ailment::FullAfter(_) => continue,
            Ailment::LyingWrite | Ailment::ReadFlip => continue,
            Ailment::SlowFsync(delay) => verdict.delay += delay,
            Ailment::LyingFsync => verdict.fakes_success = true,
        }
        verdict.causes.push(id);
    }
    verdict
}

/// Whether what makes the files longer, all together, makes them longer than there is room for.
fn lacks_room(filtered: &FilteredDisk, growth: u64, capacity: u64) -> bool {
    growth > 0 && operation::length(&filtered.path).saturating_add(growth) > capacity
}

fn count(filtered: &FilteredDisk, ids: &[AilmentId], by: i64) {
    let mut ailments = lock(&filtered.ailments);
    for id in ids {
        if let Some(one) = ailments.get_mut(id) {
            one.met = one.met.saturating_add_signed(by);
        }
    }
}
