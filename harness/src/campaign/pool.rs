//! Does many runs, several at once, until all are done or there is a reason to end.

use super::parallelism::Parallelism;
use crate::run::{Interrupt, on_signals};
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{Id, WaitPidFlag, waitid};
use nix::unistd::Pid;
use parking_lot::{Condvar, Mutex};
use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::process::{Command, ExitStatus};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc;
use std::thread;
use std::time::Instant;

/// What came of one of them.
#[derive(Debug)]
pub(crate) struct JobResult<T> {
    /// How much the machine held it up; 1 is too much.
    pub(crate) strain: Option<f64>,
    /// What is to be done once more, later.
    pub(crate) again: Option<T>,
    /// Whether the others need not be done any more.
    pub(crate) is_last: bool,
}

impl<T> Default for JobResult<T> {
    fn default() -> Self {
        JobResult {
            strain: None,
            again: None,
            is_last: false,
        }
    }
}

/// Does runs, several at once, each in a process of its own.
pub(crate) struct RunPool {
    children: Mutex<BTreeSet<i32>>,
    interrupt: Interrupt,
    /// Whether runs were told to end. Set while `children` is locked: whoever is not on that list
    /// by then does not begin.
    is_ended: AtomicBool,
    until: Option<Instant>,
}

struct Queue<T, E> {
    open: VecDeque<T>,
    running: u16,
    parallelism: Parallelism,
    failure: Option<E>,
}

impl RunPool {
    /// Begins no run after that time, where there is one.
    pub(crate) fn new(until: Option<Instant>) -> Self {
        RunPool {
            children: Mutex::default(),
            interrupt: Interrupt::default(),
            is_ended: AtomicBool::new(false),
            until,
        }
    }

    /// The signal that asked for an end, if one did.
    pub(crate) fn signal(&self) -> Option<u8> {
        self.interrupt.signal()
    }

    /// Whether runs were told to end before their time.
    pub(crate) fn has_ended(&self) -> bool {
        self.is_ended.load(Relaxed)
    }

    /// Whether nothing more is to be begun.
    fn is_over(&self) -> bool {
        let is_late = self.until.is_some_and(|until| Instant::now() >= until);
        self.interrupt.is_asked() || is_late
    }

    /// Does all of it; the first failure ends it.
    ///
    /// # Errors
    /// The first failure.
    pub(crate) fn work<T: Send, E: Send>(
        &self,
        open: Vec<T>,
        parallelism: Parallelism,
        work: impl Fn(T) -> Result<JobResult<T>, E> + Sync,
    ) -> Result<(), E> {
        // That others were ended before says nothing of these. A signal is known by itself.
        self.is_ended.store(false, Relaxed);
        let most = usize::from(parallelism.most).min(open.len());
        let queue = Mutex::new(Queue {
            open: open.into(),
            running: 0,
            parallelism,
            failure: None,
        });
        let turn = Condvar::new();
        let next = || -> Option<T> {
            let waits = |queue: &mut Queue<T, E>| {
                // Who runs may yet want it done again.
                let is_full = queue.running >= queue.parallelism.jobs;
                let is_idle = queue.open.is_empty() && queue.running > 0;
                !self.is_over() && queue.failure.is_none() && (is_full || is_idle)
            };
            let mut queue = queue.lock();
            turn.wait_while(&mut queue, waits);
            if self.is_over() || queue.failure.is_some() {
                return None;
            }
            let next = queue.open.pop_front()?;
            queue.running += 1;
            Some(next)
        };
        let member = || {
            while let Some(one) = next() {
                let done = work(one);
                let mut queue = queue.lock();
                queue.running -= 1;
                match done {
                    Err(failure) => queue.failure = queue.failure.take().or(Some(failure)),
                    Ok(done) => {
                        if let Some(strain) = done.strain {
                            queue.parallelism = queue.parallelism.after(strain);
                        }
                        let again = done.again.filter(|_| !self.has_ended());
                        queue.open.extend(again);
                        if done.is_last {
                            queue.open.clear();
                            self.end(Signal::SIGINT);
                        }
                    }
                }
                turn.notify_all();
            }
            turn.notify_all();
        };
        thread::scope(|scope| (0..most).for_each(|_| drop(scope.spawn(member))));
        queue.into_inner().failure.map_or(Ok(()), Err)
    }

    /// Runs it to its end, or to that of this process, whichever comes first; nothing where runs
    /// were told to end before it began.
    ///
    /// # Errors
    /// If it cannot be started.
    pub(crate) fn run(&self, command: &mut Command) -> io::Result<Option<ExitStatus>> {
        let (mut child, pid) = {
            let mut children = self.children.lock();
            if self.has_ended() {
                return Ok(None);
            }
            let child = command.spawn()?;
            let pid = i32::try_from(child.id()).map_err(io::Error::other)?;
            children.insert(pid);
            (child, pid)
        };
        // Nobody else gets its number before it is taken off the list.
        let flags = WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT;
        while waitid(Id::Pid(Pid::from_raw(pid)), flags) == Err(nix::errno::Errno::EINTR) {}
        self.children.lock().remove(&pid);
        child.wait().map(Some)
    }

    /// Asks every run that goes on to end.
    fn end(&self, signal: Signal) {
        let children = self.children.lock();
        self.is_ended.store(true, Relaxed);
        for child in children.iter() {
            // One that has ended needs none.
            let _ = kill(Pid::from_raw(*child), signal);
        }
    }

    /// Passes on what asks for an end, as long as `work` lasts.
    ///
    /// # Errors
    /// If nobody can listen.
    pub(crate) fn listening<T>(&self, work: impl FnOnce() -> T) -> io::Result<T> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        let (heard, signals) = mpsc::channel();
        runtime.block_on(async { on_signals(move |signal| _ = heard.send(signal)) })?;
        thread::scope(|scope| {
            // The senders go with it, and so the thread ends.
            let _runtime = runtime;
            scope.spawn(move || signals.iter().for_each(|signal| self.pass_on(signal)));
            Ok(work())
        })
    }

    fn pass_on(&self, signal: Signal) {
        if self.interrupt.ask(signal as u8) {
            crate::console::say("ordeal: interrupted: no further run is begun (again: end)");
        }
        self.end(signal);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Barrier;
    use std::sync::atomic::AtomicU32;
    use std::time::Duration;

    #[test]
    fn everything_is_done_once_and_what_is_wanted_again_once_more() {
        let pool = RunPool::new(None);
        let (done, at_once, most) = (Mutex::new(Vec::new()), AtomicU32::new(0), AtomicU32::new(0));
        let work = |one: u32| {
            most.fetch_max(at_once.fetch_add(1, Relaxed) + 1, Relaxed);
            thread::sleep(Duration::from_millis(2));
            at_once.fetch_sub(1, Relaxed);
            done.lock().push(one);
            let again = (one == 3).then_some(30);
            Ok::<_, ()>(JobResult {
                again,
                ..JobResult::default()
            })
        };
        pool.work((0..20).collect(), Parallelism::new(Some(3)), work)
            .unwrap();
        let mut done = done.into_inner();
        done.sort_unstable();
        let all: Vec<u32> = (0..20).chain([30]).collect();
        assert_eq!(done, all);
        assert!(most.into_inner() <= 3);
    }

    #[test]
    fn a_failure_the_last_one_and_the_end_of_the_time_end_it() {
        let count = AtomicU32::new(0);
        let work = |one: u32| {
            count.fetch_add(1, Relaxed);
            match one {
                2 => Err("no"),
                _ => Ok(JobResult::default()),
            }
        };
        let pool = RunPool::new(None);
        assert_eq!(
            pool.work((0..9).collect(), Parallelism::new(Some(1)), work),
            Err("no")
        );
        assert_eq!(count.swap(0, Relaxed), 3);
        let last = |one: u32| {
            count.fetch_add(1, Relaxed);
            Ok::<_, ()>(JobResult {
                is_last: one == 4,
                ..JobResult::default()
            })
        };
        pool.work((0..9).collect(), Parallelism::new(Some(1)), last)
            .unwrap();
        assert_eq!(count.swap(0, Relaxed), 5);
        let late = RunPool::new(Some(Instant::now()));
        late.work((0..9).collect(), Parallelism::new(Some(2)), last)
            .unwrap();
        assert_eq!(count.into_inner(), 0);
    }

    #[test]
    fn once_runs_were_told_to_end_none_begins_and_none_is_done_again() {
        let pool = RunPool::new(None);
        let begins = || pool.run(&mut Command::new("true")).unwrap().is_some();
        assert!(begins());
        let (done, both) = (Mutex::new(Vec::new()), Barrier::new(2));
        let work = |one: u32| {
            let is_last = one == 1;
            if one < 3 {
                both.wait();
            }
            while !is_last && !pool.has_ended() {
                thread::yield_now();
            }
            done.lock().push((one, begins()));
            Ok::<_, ()>(JobResult {
                again: (one == 2).then_some(3),
                is_last,
                ..JobResult::default()
            })
        };
        pool.work(vec![1, 2], Parallelism::new(Some(2)), work)
            .unwrap();
        assert_eq!(done.into_inner(), [(1, true), (2, false)]);
        // Others may follow.
        let next = |_| {
            assert!(!pool.has_ended() && begins());
            Ok::<_, ()>(JobResult::default())
        };
        pool.work(vec![1], Parallelism::new(Some(1)), next).unwrap();
    }
}
