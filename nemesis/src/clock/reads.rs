//! Answers the system calls that read the wall clock without the vDSO.
//!
//! A clock fault *skews* a node's clock by patching its vDSO. These calls would return the real
//! time, so ordeal intercepts them, executes them itself, and adds the node's offset.

use std::{collections::BTreeMap, fs, os::unix::fs::FileExt};

use super::{
    WallClock, now_ns,
    patch::vdso_in,
    timespec::{SECOND_NS, WALL_CLOCKS, real_ns, write_words},
};
use crate::sys::{CallRule, KernelClock, Syscall, SyscallReply};

/// The numbers of the calls that [`rules`] selects.
pub(super) const CALLS: [i64; 5] = [
    libc::SYS_clock_gettime,
    libc::SYS_gettimeofday,
    libc::SYS_time,
    libc::SYS_adjtimex,
    libc::SYS_clock_adjtime,
];

pub(super) fn rules() -> Vec<CallRule> {
    let of_clock = |clock| CallRule::from(libc::SYS_clock_gettime).only_if(0, clock);
    let mut rules = Vec::from(WALL_CLOCKS.map(of_clock));
    rules.extend([
        CallRule::from(libc::SYS_gettimeofday).unless_null(0),
        CallRule::from(libc::SYS_time),
        CallRule::from(libc::SYS_adjtimex),
        CallRule::from(libc::SYS_clock_adjtime).only_if(0, libc::CLOCK_REALTIME),
    ]);
    rules
}

/// The handler for the reads of one process tree.
#[derive(Default)]
pub(super) struct Reads {
    /// For the address of each calling instruction, whether it is in a vDSO.
    call_sites: BTreeMap<u64, bool>,
}

impl Reads {
    /// Returns the reply to `call`, after writing its results.
    pub(super) fn answer(&mut self, clock: &WallClock, call: &Syscall) -> SyscallReply {
        if !clock.is_skewed() || self.is_from_vdso(call) {
            return SyscallReply::Continue;
        }
        // If the call cannot be executed here, as with an invalid argument, leave it to the kernel.
        execute_skewed(call, clock.parameters().ahead_ns(now_ns()))
            .unwrap_or(SyscallReply::Continue)
    }

    /// Returns true if the vDSO made `call`, as it does if it cannot read the machine's clock
    /// source. The patched vDSO adds the offset to the result, so it must not be added here too.
    fn is_from_vdso(&mut self, call: &Syscall) -> bool {
        let address = call.instruction_pointer;
        *self.call_sites.entry(address).or_insert_with(|| {
            let maps = fs::read_to_string(format!("/proc/{}/maps", call.thread));
            let vdso = vdso_in(&maps.unwrap_or_default());
            vdso.is_ok_and(|(start, end)| (start..end).contains(&address))
        })
    }
}

/// Executes `call` with a clock that is `ahead_ns` ahead.
fn execute_skewed(call: &Syscall, ahead_ns: i64) -> Option<SyscallReply> {
    let memory = call.memory().ok()?;
    let write = |address, words: &[i64]| write_words(&memory, address, words).ok();
    let time_of = |clock| {
        let time_ns = real_ns(clock)? + ahead_ns;
        Some([time_ns.div_euclid(SECOND_NS), time_ns.rem_euclid(SECOND_NS)])
    };

    let [first_arg, second_arg, ..] = call.args;
    let result = match call.number {
        libc::SYS_clock_gettime => write(second_arg, &time_of(call.int(0))?).map(|()| 0)?,
        libc::SYS_gettimeofday => {
            let [seconds, nanoseconds] = time_of(libc::CLOCK_REALTIME)?;
            write(first_arg, &[seconds, nanoseconds / 1000])?;
            // The obsolete time zone is UTC.
            if second_arg != 0 {
                write(second_arg, &[0])?;
            }
            0
        }
        libc::SYS_time => {
            let [seconds, _] = time_of(libc::CLOCK_REALTIME)?;
            if first_arg != 0 {
                write(first_arg, &[seconds])?;
            }
            seconds
        }
        libc::SYS_adjtimex => fill_timex(&memory, first_arg, ahead_ns)?,
        // The remaining call is `clock_adjtime`, whose first argument is the clock.
        _ => fill_timex(&memory, second_arg, ahead_ns)?,
    };
    Some(SyscallReply::Value(result))
}

/// Executes an `adjtimex` whose `struct timex` is at `address`, and returns the call's result.
fn fill_timex(memory: &fs::File, address: u64, ahead_ns: i64) -> Option<i64> {
    // The structure's first field, the modes, selects what the call does.
    let mut modes = [0; 4];
    memory.read_exact_at(&mut modes, address).ok()?;
    let modes = u32::from_ne_bytes(modes);
    // Only the two modes that just read the clock are handled here. The kernel decides
    // whether any other call may adjust it.
    if ![0, libc::ADJ_OFFSET_SS_READ].contains(&modes) {
        return None;
    }

    let mut kernel_clock = KernelClock::read().ok()?;
    kernel_clock.shift(ahead_ns);
    write_words(memory, address, kernel_clock.words()).ok()?;
    if modes == libc::ADJ_OFFSET_SS_READ {
        // The offset after the modes is the remainder of an adjtime(3). A node has none.
        write_words(memory, address, &[i64::from(modes), 0]).ok()?;
    }
    Some(kernel_clock.state)
}
