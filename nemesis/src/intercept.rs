//! Shares one seccomp listener among the backends that intercept a node's system calls. The kernel
//! allows a process only one.

use std::{io, os::fd::OwnedFd, process::Command, time::Duration};

use crate::sys::{self, CallRule, Syscall};

/// A backend's handler for the system calls of one process tree.
pub(crate) trait Interceptor: Send {
    /// Returns the calls to suspend.
    fn rules(&self) -> Vec<CallRule>;

    /// Notes that the filter has been installed.
    fn begin(&mut self) {}

    /// Replies to `call`, now or in [`Interceptor::resume`].
    fn handle(&mut self, listener: &OwnedFd, call: &Syscall);

    /// Replies to the postponed calls that are due. Returns the time until it must run again.
    fn resume(&mut self, _listener: &OwnedFd) -> Option<Duration> {
        None
    }
}

/// Makes `interceptors` handle the calls of `command` and its descendants.
pub(crate) fn intercept(
    command: &mut Command,
    interceptors: Vec<Box<dyn Interceptor>>,
) -> io::Result<()> {
    let (rules, socket) = listen(interceptors)?;
    sys::filter_before_exec(command, &rules, socket);
    Ok(())
}

/// Like [`intercept`], unless the process already has a listener or cannot have one.
pub(crate) fn try_intercept(
    command: &mut Command,
    interceptors: Vec<Box<dyn Interceptor>>,
) -> io::Result<()> {
    if sys::can_filter_calls() {
        let (rules, socket) = listen(interceptors)?;
        sys::try_filter_before_exec(command, &rules, socket);
    }
    Ok(())
}

/// Makes `interceptor` handle the calls of this thread, and of the threads and processes that it
/// starts. Does nothing if the thread has inherited a listener.
pub(crate) fn intercept_thread(interceptor: Box<dyn Interceptor>) -> io::Result<()> {
    let (rules, socket) = listen(vec![interceptor])?;
    match sys::filter_this_thread(&rules, &socket) {
        Err(error) if error.kind() == io::ErrorKind::ResourceBusy => Ok(()),
        result => result,
    }
}

/// Starts the listener's thread. Returns the filter's rules, and the socket for its listener.
fn listen(interceptors: Vec<Box<dyn Interceptor>>) -> io::Result<(Vec<CallRule>, OwnedFd)> {
    let mut all = Vec::from_iter(interceptors.into_iter().map(|it| (it.rules(), it)));
    let rules = all.iter().flat_map(|(rules, _)| rules).copied().collect();
    // If this thread ends before the last process with the filter, their calls fail with ENOSYS,
    // so a node never sees a false success.
    let serve = move |listener: &OwnedFd| {
        all.iter_mut().for_each(|(_, it)| it.begin());
        let mut timeout = None;
        while let Ok(call) = sys::receive_syscall(listener, timeout) {
            for (rules, interceptor) in &mut all {
                let is_own = |call: &&Syscall| rules.iter().any(|it| it.number == call.number);
                if let Some(call) = call.as_ref().filter(is_own) {
                    interceptor.handle(listener, call);
                }
            }
            let waits = all.iter_mut().filter_map(|(_, it)| it.resume(listener));
            timeout = waits.min();
        }
    };
    Ok((
        rules,
        sys::spawn_listener("system calls".to_owned(), serve)?,
    ))
}
