//! Executes runs concurrently, until all have finished or the pool is stopped.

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
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

/// The result of one job.
#[derive(Debug)]
pub(crate) struct JobResult<T> {
    /// The CPU contention that the run experienced. At 1, its verdict is unreliable.
    pub(crate) load_ratio: Option<f64>,
    /// A job to append to the queue.
    pub(crate) again: Option<T>,
    /// Whether to cancel all other jobs.
    pub(crate) is_last: bool,
}

impl<T> Default for JobResult<T> {
    fn default() -> Self {
        JobResult {
            load_ratio: None,
            again: None,
            is_last: false,
        }
    }
}

/// Executes jobs concurrently, each with its own child process.
pub(crate) struct RunPool {
    /// The pids of the running children.
    children: Mutex<BTreeSet<i32>>,
    /// The first signal that this process received.
    interrupt: Interrupt,
    /// Whether the children were signaled to stop. It is set while `children` is locked, so every
    /// child is either signaled or never started.
    is_ended: AtomicBool,
    /// The time after which no job starts.
    until: Option<Instant>,
    /// Whether the runs that are in progress at `until` are stopped.
    is_strict: bool,
}

/// The state of one call of [`RunPool::work`].
struct Queue<T, E> {
    pending: VecDeque<T>,
    running: u16,
    parallelism: Parallelism,
    /// The first error of a job.
    failure: Option<E>,
}

impl RunPool {
    /// Creates a pool that starts no job after `until`.
    pub(crate) fn new(until: Option<Instant>) -> Self {
        RunPool {
            children: Mutex::default(),
            interrupt: Interrupt::default(),
            is_ended: AtomicBool::new(false),
            until,
            is_strict: false,
        }
    }

    /// Creates a pool that also stops its running children at `until`. That happens only inside
    /// [`RunPool::listening`].
    pub(crate) fn strict(until: Option<Instant>) -> Self {
        RunPool {
            is_strict: true,
            ..RunPool::new(until)
        }
    }

    /// Returns the time until no more jobs start, or `None` if there is no such limit.
    pub(crate) fn time_left(&self) -> Option<Duration> {
        Some(self.until?.saturating_duration_since(Instant::now()))
    }

    /// Returns the signal that interrupted the pool, if any.
    pub(crate) fn signal(&self) -> Option<u8> {
        self.interrupt.signal()
    }

    /// Returns true if the running children were signaled to stop.
    pub(crate) fn has_ended(&self) -> bool {
        self.is_ended.load(Relaxed)
    }

    /// Returns true if no more jobs may start.
    pub(crate) fn is_over(&self) -> bool {
        let is_late = self.until.is_some_and(|until| Instant::now() >= until);
        self.interrupt.is_requested() || is_late
    }

    /// Calls `work` for each job in the queue `pending`, with as many concurrent calls as
    /// `parallelism` allows.
    ///
    /// # Errors
    /// The first error of `work`, after which no more jobs start.
    pub(crate) fn work<T: Send, E: Send>(
        &self,
        pending: Vec<T>,
        parallelism: Parallelism,
        work: impl Fn(T) -> Result<JobResult<T>, E> + Sync,
    ) -> Result<(), E> {
        // Reset the flag, which a canceled earlier batch may have left set. This does not forget an
        // interrupt, which is recorded separately.
        self.is_ended.store(false, Relaxed);

        let thread_count = usize::from(parallelism.most).min(pending.len());
        let queue = Mutex::new(Queue {
            pending: pending.into(),
            running: 0,
            parallelism,
            failure: None,
        });
        let queue_changed = Condvar::new();

        let worker = || {
            while let Some(job) = self.take_job(&queue, &queue_changed) {
                let result = work(job);
                self.finish_job(&mut queue.lock(), result);
                queue_changed.notify_all();
            }
            queue_changed.notify_all();
        };
        thread::scope(|scope| {
            for _ in 0..thread_count {
                scope.spawn(worker);
            }
        });
        queue.into_inner().failure.map_or(Ok(()), Err)
    }

    /// Waits until another job may start, and takes it. Returns `None` if no job ever will.
    fn take_job<T, E>(&self, queue: &Mutex<Queue<T, E>>, queue_changed: &Condvar) -> Option<T> {
        let must_wait = |queue: &mut Queue<T, E>| {
            let is_full = queue.running >= queue.parallelism.jobs;
            // A running job may still add another one to the queue.
            let may_refill = queue.pending.is_empty() && queue.running > 0;
            !self.is_over() && queue.failure.is_none() && (is_full || may_refill)
        };
        let mut queue = queue.lock();
        queue_changed.wait_while(&mut queue, must_wait);
        if self.is_over() || queue.failure.is_some() {
            return None;
        }

        let job = queue.pending.pop_front()?;
        queue.running += 1;
        Some(job)
    }

    /// Applies the `result` of a job to the queue.
    fn finish_job<T, E>(&self, queue: &mut Queue<T, E>, result: Result<JobResult<T>, E>) {
        queue.running -= 1;
        let result = match result {
            Ok(result) => result,
            Err(failure) => {
                queue.failure.get_or_insert(failure);
                return;
            }
        };

        if let Some(load_ratio) = result.load_ratio {
            queue.parallelism = queue.parallelism.after(load_ratio);
        }
        if let Some(job) = result.again
            && !self.has_ended()
        {
            queue.pending.push_back(job);
        }
        if result.is_last {
            queue.pending.clear();
            self.ask_to_stop();
        }
    }

    /// Runs `command` and waits for it. Returns `None` if the pool was stopped before it started.
    ///
    /// # Errors
    /// If the command cannot be started.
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

        // Leave the child unreaped, so that its pid cannot be reused while it is in `children`.
        let flags = WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT;
        while waitid(Id::Pid(Pid::from_raw(pid)), flags) == Err(nix::errno::Errno::EINTR) {}
        self.children.lock().remove(&pid);
        child.wait().map(Some)
    }

    /// Interrupts the running children, unless that has happened. A second signal would make them
    /// exit without a verdict.
    fn ask_to_stop(&self) {
        if !self.is_ended.swap(true, Relaxed) {
            self.end(Signal::SIGINT);
        }
    }

    /// Sends `signal` to every running child.
    fn end(&self, signal: Signal) {
        let children = self.children.lock();
        self.is_ended.store(true, Relaxed);
        for child in children.iter() {
            // The child may already have exited.
            let _ = kill(Pid::from_raw(*child), signal);
        }
    }

    /// Calls `work`, and meanwhile forwards termination signals to the children.
    ///
    /// # Errors
    /// If the signal handlers cannot be installed.
    pub(crate) fn listening<T>(&self, work: impl FnOnce() -> T) -> io::Result<T> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        let (sender, signals) = mpsc::channel();
        runtime.block_on(async { on_signals(move |signal| _ = sender.send(signal)) })?;
        thread::scope(|scope| {
            // Dropping the runtime drops the sender, which ends the thread.
            let _runtime = runtime;
            scope.spawn(move || self.watch(&signals));
            Ok(work())
        })
    }

    /// Forwards `signals` until their sender is dropped, and stops the children of a strict pool
    /// when its time is up.
    fn watch(&self, signals: &Receiver<Signal>) {
        // Only a strict pool has to wake up at its deadline. After that, just forward signals.
        while self.is_strict
            && let Some(left) = self.time_left()
        {
            match signals.recv_timeout(left) {
                Ok(signal) => self.forward(signal),
                Err(RecvTimeoutError::Disconnected) => return,
                Err(RecvTimeoutError::Timeout) => {
                    self.ask_to_stop();
                    break;
                }
            }
        }

        for signal in signals {
            self.forward(signal);
        }
    }

    /// Records `signal`, so that no more jobs start, and passes it on to the children.
    fn forward(&self, signal: Signal) {
        let is_first_signal = self.interrupt.request(signal as u8);
        if is_first_signal {
            crate::output::console::print_error_line(
                "ordeal: interrupted; waiting for the active runs to stop (interrupt again to \
                 abort them)",
            );
        }
        self.end(signal);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Barrier;
    use std::sync::atomic::AtomicU32;

    fn done<T>(again: Option<T>, is_last: bool) -> Result<JobResult<T>, &'static str> {
        Ok(JobResult {
            load_ratio: None,
            again,
            is_last,
        })
    }

    fn jobs(count: u16) -> Parallelism {
        Parallelism::new(Some(count))
    }

    #[test]
    fn every_job_and_requeued_job_runs_once() {
        let all = Mutex::new(Vec::new());
        let active = AtomicU32::new(0);
        let most = AtomicU32::new(0);
        let work = |item: u32| {
            most.fetch_max(active.fetch_add(1, Relaxed) + 1, Relaxed);
            thread::sleep(Duration::from_millis(2));
            active.fetch_sub(1, Relaxed);
            all.lock().push(item);
            done((item == 3).then_some(30), false)
        };
        let pool = RunPool::new(None);
        pool.work((0..20).collect(), jobs(3), work).unwrap();
        all.lock().sort_unstable();
        assert_eq!(all.into_inner(), Vec::from_iter((0..20).chain([30])));
        assert!(most.into_inner() <= 3);
    }

    #[test]
    fn stops_on_error_last_job_or_deadline() {
        let pools = [None, Some(Instant::now())].map(RunPool::new);
        for (pool, fails_at, expected) in [
            (&pools[0], 2, (Err("no"), 3)),
            (&pools[0], 9, (Ok(()), 5)),
            (&pools[1], 9, (Ok(()), 0)),
        ] {
            let count = AtomicU32::new(0);
            let result = pool.work((0..9).collect(), jobs(1), |item: u32| {
                count.fetch_add(1, Relaxed);
                (item != fails_at).then_some(()).ok_or("no")?;
                done(None, item == 4)
            });
            assert_eq!((result, count.into_inner()), expected);
        }
    }

    #[test]
    fn child_gets_one_interrupt_however_many_jobs_are_last() {
        let directory = tempfile::tempdir().unwrap();
        let (ready, signals) = (directory.path().join("ready"), directory.path().join("log"));
        let script =
            "trap 'echo INT >>log' INT; touch ready; until [ -e done ]; do sleep 0.01; done";
        // After the deadline, the child is still released, and the last assertion fails.
        let deadline = Instant::now() + Duration::from_secs(60);
        let await_file = |path: &std::path::Path| {
            while !path.exists() && Instant::now() < deadline {
                thread::sleep(Duration::from_millis(5));
            }
        };

        let pool = RunPool::new(None);
        thread::scope(|scope| {
            // A background job inherits an ignored SIGINT, which a shell cannot trap.
            let mut child = Command::new("env");
            child.args(["--default-signal=INT", "sh", "-c", script]);
            child.current_dir(directory.path());
            let pool = &pool;
            scope.spawn(move || pool.run(&mut child).unwrap());

            await_file(&ready);
            pool.ask_to_stop();
            await_file(&signals);
            pool.ask_to_stop();
            std::fs::write(directory.path().join("done"), "").unwrap();
        });
        assert_eq!(std::fs::read_to_string(signals).unwrap(), "INT\n");
    }

    #[test]
    fn stopped_pool_starts_and_requeues_nothing() {
        let pool = RunPool::new(None);
        let begins = || pool.run(&mut Command::new("true")).unwrap().is_some();
        assert!(begins());
        let all = Mutex::new(Vec::new());
        let both = Barrier::new(2);
        let work = |item: u32| {
            let is_last = item == 1;
            if item < 3 {
                both.wait();
            }
            while !is_last && !pool.has_ended() {
                thread::yield_now();
            }
            all.lock().push((item, begins()));
            done((item == 2).then_some(3), is_last)
        };
        pool.work(vec![1, 2], jobs(2), work).unwrap();
        assert_eq!(all.into_inner(), [(1, true), (2, false)]);
        // A later batch can still run.
        let next = |_| {
            assert!(!pool.has_ended() && begins());
            done(None, false)
        };
        pool.work(vec![1], jobs(1), next).unwrap();
    }
}
