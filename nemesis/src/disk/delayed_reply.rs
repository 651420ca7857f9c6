//! Replies that are delayed: the file system's own thread must not wait.

use std::{
    io,
    sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel},
    thread::JoinHandle,
    time::{Duration, Instant},
};

type SendReply = Box<dyn FnOnce() + Send>;

enum TimerCommand {
    Reply(Instant, SendReply),
    Flush,
    Quit,
}

/// Sends replies when their time has come, on a thread of its own.
pub(super) struct DelayedReplies {
    sender: Sender<TimerCommand>,
    thread: Option<JoinHandle<()>>,
}

impl DelayedReplies {
    pub(super) fn start() -> io::Result<Self> {
        let (sender, receiver) = channel();
        let thread = std::thread::Builder::new()
            .name("late answers".to_owned())
            .spawn(move || run(&receiver))?;
        Ok(Self {
            sender,
            thread: Some(thread),
        })
    }

    /// Sends `reply` after `delay`; at once where that is nothing.
    pub(super) fn send_after(&self, delay: Duration, reply: impl FnOnce() + Send + 'static) {
        if delay.is_zero() {
            return reply();
        }
        let due = Instant::now() + delay;
        let _ = self.sender.send(TimerCommand::Reply(due, Box::new(reply)));
    }

    /// What waits goes out now: nothing is slow any more.
    pub(super) fn flush(&self) {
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
    loop {
        let now = Instant::now();
        for (_, reply) in replies.extract_if(.., |(due, _)| *due <= now) {
            reply();
        }
        let next = replies.iter().map(|(due, _)| *due - Instant::now()).min();
        match receiver.recv_timeout(next.unwrap_or(Duration::MAX)) {
            Ok(TimerCommand::Reply(due, reply)) => replies.push((due, reply)),
            Ok(TimerCommand::Flush) => replies.drain(..).for_each(|(_, reply)| reply()),
            Ok(TimerCommand::Quit) | Err(RecvTimeoutError::Disconnected) => return,
            Err(RecvTimeoutError::Timeout) => {}
        }
    }
}
