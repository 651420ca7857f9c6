//! What a signal does to a suspended call. Each test brings the call into one state, and only then
//! sends the signal.

use std::{
    sync::{
        atomic::{AtomicBool, Ordering::SeqCst},
        mpsc,
    },
    thread,
    time::{Duration, Instant},
};

use nix::{
    errno::Errno,
    sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction},
    unistd::{Pid, gettid},
};
use rustix::event::{PollFd, PollFlags, poll};

use super::*;
use crate::sys::{
    SyscallReply,
    call_listener::{awaits_reply, receive_syscall},
    reply_to_syscall,
};

/// The call that the filters suspend. It cannot fail by itself.
const CALL: i64 = libc::SYS_getppid;
const ANSWER: i64 = 42;

fn call() -> Result<i64, Errno> {
    // SAFETY: the call has no arguments and no effect.
    Errno::result(unsafe { libc::syscall(CALL) })
}

/// Sends `signal` to `thread`, after installing `handler` without `SA_RESTART`.
fn interrupt(thread: Pid, signal: Signal, handler: extern "C" fn(i32)) {
    let handler = SigHandler::Handler(handler);
    let action = SigAction::new(handler, SaFlags::empty(), SigSet::empty());
    let (process, thread) = (Pid::this().as_raw(), thread.as_raw());
    // SAFETY: the handlers in this file at most store to an atomic, and tgkill takes no pointers.
    unsafe {
        sigaction(signal, &action).unwrap();
        libc::syscall(libc::SYS_tgkill, process, thread, signal as i32);
    }
}

#[track_caller]
fn eventually(what: &str, condition: impl Fn() -> bool) {
    let began = Instant::now();
    while !condition() {
        assert!(began.elapsed() < Duration::from_secs(120), "never: {what}");
        thread::sleep(Duration::from_millis(1));
    }
}

fn defers_signals(thread: Pid) -> bool {
    let status = fs::read_to_string(format!("/proc/self/task/{thread}/status"));
    status.is_ok_and(|status| status.contains("State:\tD"))
}

#[test]
fn call_behind_a_busy_handler_survives_a_signal() {
    extern "C" fn ignore(_: i32) {}

    let (handover, listeners) = mpsc::channel();
    let serve = move |listener: CallListener| handover.send(listener).unwrap();
    let filter = Filter::new(&[CALL.into()], true, serve).unwrap();
    let (thread_ids, threads) = mpsc::channel();
    let callers = thread::spawn(move || {
        filter.install().unwrap();
        let start = |_| {
            let thread_ids = thread_ids.clone();
            thread::spawn(move || {
                thread_ids.send(gettid()).unwrap();
                call()
            })
        };
        [0, 1].map(start)
    });
    let callers = callers.join().unwrap();

    // This thread is the handler, and stays busy with the first call. Ids are consecutive.
    let listener = listeners.recv().unwrap();
    let descriptor = listener.descriptor();
    let first = listener.next_call(None).unwrap().unwrap();
    let second_id = first.id.wrapping_add(1);
    eventually("the second call is received", || {
        awaits_reply(descriptor, second_id)
    });

    // An older kernel does not protect received calls.
    if running_kernel() >= Some((5, 19)) {
        let is_second = |thread: &Pid| thread.as_raw().unsigned_abs() != first.thread;
        let second = threads.iter().find(is_second).unwrap();
        interrupt(second, Signal::SIGURG, ignore);
        eventually("the signal has arrived", || {
            defers_signals(second) || !awaits_reply(descriptor, second_id)
        });
    }

    for id in [first.id, second_id] {
        reply_to_syscall(descriptor, id, SyscallReply::Value(ANSWER));
    }
    assert_eq!(
        callers.map(|caller| caller.join().unwrap()),
        [Ok(ANSWER); 2]
    );
}

#[test]
fn unreceived_call_survives_a_signal_since_linux_7_4() {
    static IS_HANDLED: AtomicBool = AtomicBool::new(false);
    extern "C" fn note(_: i32) {
        IS_HANDLED.store(true, SeqCst);
    }

    let (handover, listeners) = mpsc::channel();
    let caller = thread::spawn(move || {
        nix::sys::prctl::set_no_new_privs().unwrap();
        let listener = install(&program(&[CALL.into()], &[]), flag_sets(running_kernel()));
        handover.send((listener.unwrap(), gettid())).unwrap();
        call()
    });
    let (listener, thread) = listeners.recv().unwrap();
    eventually("the call is suspended", || {
        poll(&mut [PollFd::new(&listener, PollFlags::IN)], None).is_ok()
    });

    interrupt(thread, Signal::SIGWINCH, note);
    eventually("the handler has run", || IS_HANDLED.load(SeqCst));
    if let Some(repeated) = receive_syscall(&listener) {
        reply_to_syscall(&listener, repeated.id, SyscallReply::Value(ANSWER));
    }

    let expected = if running_kernel() >= Some((7, 4)) {
        Ok(ANSWER)
    } else {
        Err(Errno::EINTR)
    };
    assert_eq!(caller.join().unwrap(), expected);
}

#[test]
fn restart_flag_is_tried_only_since_linux_7_4() {
    for (release, is_tried) in [
        ("6.18.0-45-generic\n", false),
        ("7.3.12", false),
        ("7.4-rc1", true),
        ("7.10.0\n", true),
        ("8.0.1+", true),
        ("unknown", false),
    ] {
        let sets = flag_sets(parse_release(release));
        assert_eq!(sets[0] & RESTART_BEFORE_RECV != 0, is_tried, "{release}");
    }
}

#[test]
fn flag_that_the_kernel_rejects_is_left_out() {
    const UNKNOWN: libc::c_ulong = 1 << 30;

    let installer = thread::spawn(|| {
        nix::sys::prctl::set_no_new_privs().unwrap();
        let steps = program(&[CALL.into()], &[]);
        let sets = [NEW_LISTENER | UNKNOWN, NEW_LISTENER];
        [1, 2].map(|count| install(&steps, &sets[..count]).is_ok())
    });
    assert_eq!(installer.join().unwrap(), [false, true]);
}
