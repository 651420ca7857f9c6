//! Shares one seccomp listener among the backends that intercept a node's system calls.
//!
//! A seccomp filter suspends selected calls, and the *listener* is the file descriptor on which
//! ordeal receives and answers them. The kernel allows a process only one, but the disk, clock and
//! network backends may all need it.

use std::{io, os::fd::OwnedFd, time::Duration};

use crate::sys::{CallRule, Filter, Syscall};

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

/// Passes the calls of the calling thread, and of whatever it starts, to `interceptor`.
pub(crate) fn filter_this_thread(interceptor: Box<dyn Interceptor>) -> io::Result<()> {
    let is_required = true;
    match filter(vec![interceptor], is_required)?.install() {
        // The thread has entered before, or has inherited the listener from one that has.
        Err(error) if error.kind() == io::ErrorKind::ResourceBusy => Ok(()),
        result => result,
    }
}

/// Returns a [`Filter`] that passes each call to the `interceptors` whose rules match it. Unless
/// `is_required` is true, a process in which the filter cannot be installed runs without it.
pub(crate) fn filter(
    interceptors: Vec<Box<dyn Interceptor>>,
    is_required: bool,
) -> io::Result<Filter> {
    let with_rules = |interceptor: Box<dyn Interceptor>| (interceptor.rules(), interceptor);
    let mut interceptors = Vec::from_iter(interceptors.into_iter().map(with_rules));
    let rules = Vec::from_iter(interceptors.iter().flat_map(|(rules, _)| rules).cloned());

    // The closure runs on a thread of its own. If that thread ends while processes still have the
    // filter, their calls fail with ENOSYS, so a node never sees a false success.
    Filter::new(&rules, is_required, move |calls| {
        let listener = calls.descriptor();
        for (_, interceptor) in &mut interceptors {
            interceptor.begin();
        }

        let mut timeout = None;
        // `call` is `None` after a timeout, and then only the postponed calls need attention.
        while let Ok(call) = calls.next_call(timeout) {
            for (rules, interceptor) in &mut interceptors {
                let is_own = |call: &&Syscall| {
                    let mut rules = rules.iter();
                    rules.any(|rule| rule.matches(call.number, &call.args))
                };
                if let Some(call) = call.as_ref().filter(is_own) {
                    interceptor.handle(listener, call);
                }
            }

            let waits = interceptors
                .iter_mut()
                .filter_map(|(_, interceptor)| interceptor.resume(listener));
            timeout = waits.min();
        }
    })
}
