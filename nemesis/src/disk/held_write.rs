//! Keeps a node's thread inside its `write` to a FUSE file, by not answering the request. This
//! holds the thread at a known point while a fault is injected.
//!
//! A thread that waits for such an answer can neither exit nor stop. The write is therefore also
//! answered once the thread has been killed or paused. The kernel acts on that signal before the
//! call returns.

use std::{
    fs, io,
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use super::crash_points::is_killed;
use crate::sync::Stop;

/// The interval between checks for a signal.
const POLL_INTERVAL: Duration = Duration::from_millis(4);

/// A write that has taken effect. It returns when this value is dropped.
pub(crate) struct PendingWrite {
    thread: u32,
    answer: Option<Box<dyn FnOnce() + Send>>,
}

impl PendingWrite {
    /// Represents a write of `thread`, which returns once `answer` is called.
    pub(crate) fn new(thread: u32, answer: impl FnOnce() + Send + 'static) -> Self {
        Self {
            thread,
            answer: Some(Box::new(answer)),
        }
    }

    /// Holds the write until the result is released or dropped.
    ///
    /// # Errors
    ///
    /// Fails if no thread can be started to watch for signals. The write then returns.
    pub(crate) fn hold(self) -> io::Result<HeldWrite> {
        let thread = self.thread;
        let since = Instant::now();
        let release = Stop::new();
        let released = release.clone();

        let watch = move || {
            while !released.wait_for(POLL_INTERVAL) && !is_killed(thread) && !is_stopping(thread) {}
            drop(self);
            since.elapsed()
        };
        let builder = thread::Builder::new().name("held write".to_owned());
        Ok(HeldWrite {
            thread,
            release,
            watcher: Some(builder.spawn(watch)?),
        })
    }
}

impl Drop for PendingWrite {
    fn drop(&mut self) {
        if let Some(answer) = self.answer.take() {
            answer();
        }
    }
}

/// A write that is being held.
#[derive(Debug)]
pub(crate) struct HeldWrite {
    /// The id of the writing thread.
    pub(crate) thread: u32,
    release: Stop,
    watcher: Option<JoinHandle<Duration>>,
}

impl HeldWrite {
    /// Lets the write return, unless a signal already has. Returns the time for which it was held.
    pub(crate) fn release(mut self) -> Duration {
        self.release.request();
        let held = self.watcher.take().and_then(|watcher| watcher.join().ok());
        held.unwrap_or_default()
    }
}

impl Drop for HeldWrite {
    fn drop(&mut self) {
        self.release.request();
    }
}

/// Returns true if the process of `thread` is being paused, and only the held write delays that.
///
/// A pending SIGSTOP is not enough. The kernel wakes the main thread for the signal, which then
/// marks all threads to stop. If the write returned before that, its thread would run on. The main
/// thread must therefore no longer be runnable (state `R`). A pause repeats the signal until all
/// threads have stopped, so it is pending again by then.
fn is_stopping(thread: u32) -> bool {
    let status = status_of(&thread.to_string());
    let pending = field(&status, "ShdPnd:").and_then(|mask| u64::from_str_radix(mask, 16).ok());
    let sigstop_bit: u64 = 1 << (libc::SIGSTOP - 1);
    if pending.is_none_or(|mask| mask & sigstop_bit == 0) {
        return false;
    }

    let main_thread = status_of(field(&status, "Tgid:").unwrap_or_default());
    !field(&main_thread, "State:").is_some_and(|state| state.starts_with('R'))
}

fn status_of(thread: &str) -> String {
    fs::read_to_string(format!("/proc/{thread}/status")).unwrap_or_default()
}

fn field<'a>(status: &'a str, name: &str) -> Option<&'a str> {
    let value = status.lines().find_map(|line| line.strip_prefix(name));
    value.map(str::trim)
}
