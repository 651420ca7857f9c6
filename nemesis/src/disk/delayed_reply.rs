//! Delays FUSE replies, as for a slow fsync, without blocking the file system's thread.
//!
//! Healing the fault *flushes* the replies, which sends them all immediately. A request may compute
//! its delay just before a flush, and queue its reply just after it. Each reply therefore carries
//! an [`Epoch`], which shows that it has missed a flush and must not wait.

use std::{
    io,
    sync::atomic::{AtomicU64, Ordering::SeqCst},
    sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel},
    thread::JoinHandle,
    time::{Duration, Instant},
};

type SendReply = Box<dyn FnOnce() + Send>;

/// The number of flushes that had begun when a request arrived.
#[derive(Clone, Copy)]
pub(super) struct Epoch(u64);

enum TimerCommand {
    Reply(Epoch, Instant, SendReply),
    Flush,
    Quit,
}

/// A background thread that sends each reply when it is due.
pub(super) struct DelayedReplies {
    sender: Sender<TimerCommand>,
    flushes: AtomicU64,
    thread: Option<JoinHandle<()>>,
}

impl DelayedReplies {
    pub(super) fn start() -> io::Result<Self> {
        let (sender, receiver) = channel();
        let thread = std::thread::Builder::new()
            .name("delayed replies".to_owned())
            .spawn(move || run(&receiver))?;
        Ok(Self {
            sender,
            flushes: AtomicU64::new(0),
            thread: Some(thread),
        })
    }

    /// Returns the current epoch. Call this while holding the lock under which the delay was
    /// computed, so that no heal can come between the two.
    pub(super) fn epoch(&self) -> Epoch {
        Epoch(self.flushes.load(SeqCst))
    }

    /// Runs `reply` after `delay`, or immediately if that is zero or a flush has ended `epoch`.
    pub(super) fn send_after(
        &self,
        (delay, epoch): (Duration, Epoch),
        reply: impl FnOnce() + Send + 'static,
    ) {
        if delay.is_zero() {
            return reply();
        }
        let due = Instant::now() + delay;
        let _ = self
            .sender
            .send(TimerCommand::Reply(epoch, due, Box::new(reply)));
    }

    /// Sends all pending replies immediately. Called when a fault is healed.
    pub(super) fn flush(&self) {
        self.flushes.fetch_add(1, SeqCst);
        let _ = self.sender.send(TimerCommand::Flush);
    }
}

impl Drop for DelayedReplies {
    fn drop(&mut self) {
        self.flush();
        let _ = self.sender.send(TimerCommand::Quit);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn run(receiver: &Receiver<TimerCommand>) {
    let mut replies: Vec<(Instant, SendReply)> = Vec::new();
    let mut flushes = 0;
    loop {
        let now = Instant::now();
        for (_, reply) in replies.extract_if(.., |(due, _)| *due <= now) {
            reply();
        }
        let next = replies.iter().map(|(due, _)| *due - Instant::now()).min();
        match receiver.recv_timeout(next.unwrap_or(Duration::MAX)) {
            Ok(TimerCommand::Reply(Epoch(epoch), _, reply)) if epoch < flushes => reply(),
            Ok(TimerCommand::Reply(_, due, reply)) => replies.push((due, reply)),
            Ok(TimerCommand::Flush) => {
                flushes += 1;
                replies.drain(..).for_each(|(_, reply)| reply());
            }
            Ok(TimerCommand::Quit) | Err(RecvTimeoutError::Disconnected) => return,
            Err(RecvTimeoutError::Timeout) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flush_releases_a_reply_that_is_queued_late() {
        let replies = DelayedReplies::start().expect("a thread can start");
        let (sender, sent) = channel();
        let before = replies.epoch();
        replies.flush();
        for (name, epoch) in [("after", replies.epoch()), ("before", before)] {
            let sender = sender.clone();
            let delay = Duration::from_secs(3600);
            replies.send_after((delay, epoch), move || {
                sender.send(name).expect("the receiver exists");
            });
        }
        assert_eq!(sent.recv_timeout(Duration::from_secs(120)), Ok("before"));
        drop(replies);
        assert_eq!(sent.try_recv(), Ok("after"));
    }
}
