//! Replies that are delayed: the file system's own thread must not wait.

use std::{
    io,
    sync::{Arc, Condvar, Mutex, PoisonError},
    thread::JoinHandle,
    time::{Duration, Instant},
};

use crate::sync::lock;

type Reply = Box<dyn FnOnce() + Send>;

#[derive(Default)]
struct ReplyQueue {
    replies: Vec<(Instant, Reply)>,
    quit: bool,
}

/// Sends replies when their time has come, on a thread of its own.
pub(super) struct DelayedReplies {
    shared: Arc<(Mutex<ReplyQueue>, Condvar)>,
    thread: Option<JoinHandle<()>>,
}

impl DelayedReplies {
    pub(super) fn start(name: &str) -> io::Result<Self> {
        let shared: Arc<(Mutex<ReplyQueue>, Condvar)> = Arc::default();
        let own = Arc::clone(&shared);
        let thread = std::thread::Builder::new()
            .name(name.to_owned())
            .spawn(move || run(&own))?;
        Ok(Self {
            shared,
            thread: Some(thread),
        })
    }

    /// Sends `reply` after `delay`; at once where that is nothing.
    pub(super) fn send_after(&self, delay: Duration, reply: impl FnOnce() + Send + 'static) {
        if delay.is_zero() {
            return reply();
        }
        let due = Instant::now() + delay;
        lock(&self.shared.0).replies.push((due, Box::new(reply)));
        self.shared.1.notify_all();
    }

    /// What waits goes out now: nothing is slow any more.
    pub(super) fn flush(&self) {
        let now = Instant::now();
        for (due, _) in &mut lock(&self.shared.0).replies {
            *due = now;
        }
        self.shared.1.notify_all();
    }
}

impl Drop for DelayedReplies {
    fn drop(&mut self) {
        self.flush();
        lock(&self.shared.0).quit = true;
        self.shared.1.notify_all();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn run((queue, changed): &(Mutex<ReplyQueue>, Condvar)) {
    let mut guard = lock(queue);
    loop {
        let now = Instant::now();
        let due: Vec<(Instant, Reply)> = guard.replies.extract_if(.., |one| one.0 <= now).collect();
        if !due.is_empty() {
            drop(guard);
            due.into_iter().for_each(|(_, reply)| reply());
            guard = lock(queue);
            continue;
        }
        let next = guard.replies.iter().map(|(due, _)| *due).min();
        guard = match next {
            None if guard.quit => return,
            None => changed.wait(guard).unwrap_or_else(PoisonError::into_inner),
            Some(next) => {
                let wait = changed.wait_timeout(guard, next - now);
                wait.unwrap_or_else(PoisonError::into_inner).0
            }
        };
    }
}
