//! Shares one seccomp listener among the backends that intercept a node's system calls. The kernel
//! allows a process only one.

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

/// Returns a [`Filter`] that passes each call to the `interceptors` whose rules match it. See
/// [`Filter::new`] for `is_required`.
pub(crate) fn filter(
    interceptors: Vec<Box<dyn Interceptor>>,
    is_required: bool,
) -> io::Result<Filter> {
    let with_rules = |interceptor: Box<dyn Interceptor>| (interceptor.rules(), interceptor);
    let mut interceptors = Vec::from_iter(interceptors.into_iter().map(with_rules));
    let rules = Vec::from_iter(interceptors.iter().flat_map(|(rules, _)| rules).cloned());

    // If this thread ends before the last process with the filter, their calls fail with ENOSYS,
    // so a node never sees a false success.
    Filter::new(&rules, is_required, move |calls| {
        let listener = calls.descriptor();
        for (_, interceptor) in &mut interceptors {
            interceptor.begin();
        }

        let mut timeout = None;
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
