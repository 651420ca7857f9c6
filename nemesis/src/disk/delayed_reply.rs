//! Delays FUSE replies without blocking the file system's thread.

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

/// A background thread that sends each reply when it is due.
pub(super) struct DelayedReplies {
    sender: Sender<TimerCommand>,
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
            thread: Some(thread),
        })
    }

    /// Runs `reply` after `delay`, or immediately if `delay` is zero.
    pub(super) fn send_after(&self, delay: Duration, reply: impl FnOnce() + Send + 'static) {
        if delay.is_zero() {
            return reply();
        }
        let due = Instant::now() + delay;
        let _ = self.sender.send(TimerCommand::Reply(due, Box::new(reply)));
    }

    /// Sends all pending replies immediately. Called when a fault is healed.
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
