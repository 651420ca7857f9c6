//! Dispatches a node's system calls that pass a wall-clock time to or from the kernel.
//!
//! A clock fault gives the node a *skewed* (wrong) clock by patching its vDSO, but the kernel's
//! clock stays correct. A seccomp filter therefore sends these calls to a *listener* in ordeal.
//!
//! | calls | with a correct clock | with a skewed one |
//! |---|---|---|
//! | reads that bypass the vDSO (`reads.rs`) | continue | get the node's time |
//! | waits for a deadline (`waits.rs`) | continue | are timed by the listener |
//! | timers, message queues, io_uring (`untranslated.rs`) | are noted, and continue | likewise |
//! | exec (`follow.rs`) | is followed by the patch | likewise |

use std::{os::fd::OwnedFd, sync::Arc, time::Duration};

use super::{
    NodeClock,
    reads::{self, Reads},
    untranslated,
    waits::{self, HeldWaits},
};
use crate::{
    intercept::Interceptor,
    sys::{self, CallRule, Syscall, SyscallReply},
};

/// The handler for the calls of one process tree.
struct ClockCalls {
    clock: Arc<NodeClock>,
    reads: Reads,
    waits: HeldWaits,
    /// The rules that select the waits among all calls.
    wait_rules: Vec<CallRule>,
}

pub(super) fn interceptor(clock: Arc<NodeClock>) -> Box<dyn Interceptor> {
    Box::new(ClockCalls {
        reads: Reads::default(),
        waits: HeldWaits::new(Arc::clone(&clock.wall)),
        wait_rules: waits::rules(),
        clock,
    })
}

impl Interceptor for ClockCalls {
    fn rules(&self) -> Vec<CallRule> {
        let execs = sys::EXEC_CALLS.map(CallRule::from).into();
        [waits::rules(), reads::rules(), untranslated::rules(), execs].concat()
    }

    fn begin(&mut self) {
        self.clock.wall.note_listener();
    }

    fn handle(&mut self, listener: &OwnedFd, call: &Syscall) {
        let mut wait_rules = self.wait_rules.iter();
        if wait_rules.any(|rule| rule.matches(call.number, &call.args)) {
            return self.waits.begin(listener, call);
        }
        if sys::EXEC_CALLS.contains(&call.number) {
            return self.clock.follow(listener, call);
        }
        let reply = if reads::CALLS.contains(&call.number) {
            self.reads.answer(&self.clock.wall, call)
        } else {
            untranslated::note(&self.clock.wall, call);
            SyscallReply::Continue
        };
        // The reply fails only if the caller has exited.
        let _ = sys::reply_to_syscall(listener, call.id, reply);
    }

    fn resume(&mut self, listener: &OwnedFd) -> Option<Duration> {
        self.waits.resume(listener)
    }
}
