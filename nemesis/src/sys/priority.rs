//! Scheduling for threads that must not wait for busy nodes to yield the CPU.

use std::io;

use rustix::process::setpriority_process;

/// Gives the calling thread real-time priority, if it may have that. The fallback, a lower nice
/// value, gives more CPU time but no lower latency.
pub(crate) fn raise_priority() {
    if set_realtime_priority().is_err() {
        let _ = setpriority_process(None, -10);
    }
}

/// Gives the calling thread `SCHED_FIFO` priority, so that it preempts all ordinary threads as soon
/// as it is runnable. Requires `CAP_SYS_NICE` in the initial user namespace.
fn set_realtime_priority() -> io::Result<()> {
    // SAFETY: sched_param is a C struct of integers, so all zeros is a valid value.
    let mut parameters: libc::sched_param = unsafe { std::mem::zeroed() };
    parameters.sched_priority = 1;
    // SAFETY: pid 0 means the calling thread, and the pointer refers to a live local that is only
    // read.
    let result = unsafe { libc::sched_setscheduler(0, libc::SCHED_FIFO, &raw const parameters) };
    Ok(nix::errno::Errno::result(result).map(drop)?)
}
