//! Runs threads one at a time, in simulated time.
//!
//! A thread runs until it waits, and then passes the turn to the thread that has been runnable for
//! the longest. If none is, the clock jumps to the earliest deadline. The order of all events
//! therefore depends only on the program.

use nix::sched::{CpuSet, sched_getcpu, sched_setaffinity};
use nix::unistd::Pid;
use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::os::fd::RawFd;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

/// The first reading of the monotonic clock. Programs may subtract from it.
const ORIGIN: Duration = Duration::from_secs(100_000);
/// The simulated time after which a program counts as hung.
const TIME_MAX: Duration = Duration::from_secs(1200);
/// The time that passes at each turn, so that an effect is later than its cause.
const TURN: Duration = Duration::from_micros(1);

/// An event that a thread can wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    /// A wake-up of the futex at this address.
    Futex(usize),
    /// The exit of the thread with this `pthread_t`.
    Exit(usize),
    /// Input on this file.
    Readable(RawFd),
    /// Nothing, so that only the deadline ends the wait.
    Never,
}

/// A thread's permission to run. It holds whether the thread's deadline has passed.
#[derive(Default)]
struct Turn(Mutex<Option<bool>>, Condvar);

impl Turn {
    fn give(&self, is_incomplete: bool) {
        *self.0.lock().unwrap() = Some(is_incomplete);
        self.1.notify_one();
    }

    fn take(&self) -> bool {
        let given = self.1.wait_while(self.0.lock().unwrap(), |it| it.is_none());
        given.unwrap().take().unwrap()
    }
}

struct Waiter {
    turn: Arc<Turn>,
    event: Event,
    deadline: Option<Duration>,
}

struct Schedule {
    now: Duration,
    runnable: VecDeque<Arc<Turn>>,
    waiters: Vec<Waiter>,
    /// The threads that have not exited, by `pthread_t`.
    threads: BTreeMap<usize, Arc<Turn>>,
    /// Whether the first thread has returned, which stops the clock.
    is_over: bool,
    /// Receives the end of the simulation, or the reason why it cannot continue.
    end: Sender<Result<(), String>>,
}

impl Schedule {
    /// Makes at most `count` of the threads that wait for `event` runnable. Returns their number.
    fn wake(&mut self, event: Event, count: usize) -> usize {
        let before = self.runnable.len();
        let woken = self.waiters.extract_if(.., |waiter| waiter.event == event);
        self.runnable.extend(woken.take(count).map(|it| it.turn));
        self.runnable.len() - before
    }

    /// Returns the thread that runs next and whether it has timed out, or ends the simulation.
    fn next(&mut self) -> Option<(Arc<Turn>, bool)> {
        self.now += TURN;
        if self.runnable.is_empty() {
            let files = self.waiters.iter().filter_map(|waiter| match waiter.event {
                Event::Readable(file) => Some(file),
                _ => None,
            });
            for file in super::system_calls::readable(files) {
                self.wake(Event::Readable(file), 1);
            }
        }
        if let Some(turn) = self.runnable.pop_front() {
            return Some((turn, false));
        }
        let deadlines = self.waiters.iter().enumerate();
        let earliest = deadlines.filter_map(|(index, it)| Some((it.deadline?, index)));
        let end = match earliest.min() {
            _ if self.is_over => Ok(()),
            None => Err("all threads wait for each other".to_owned()),
            Some((deadline, _)) if deadline > ORIGIN + TIME_MAX => {
                Err(format!("it has not ended after {TIME_MAX:?}"))
            }
            Some((deadline, index)) => {
                self.now = self.now.max(deadline);
                return Some((self.waiters.remove(index).turn, true));
            }
        };
        self.end.send(end).unwrap();
        None
    }
}

/// A thread of a simulation.
pub(super) struct Member {
    schedule: Arc<Mutex<Schedule>>,
    turn: Arc<Turn>,
}

thread_local! {
    /// The current thread, if it is simulated. This has no destructor, so it is always accessible.
    static CURRENT: Cell<Option<&'static Member>> = const { Cell::new(None) };
}

/// Calls `call` if the current thread is simulated. Its own system calls are real.
pub(super) fn if_simulated<T>(call: impl FnOnce(&Member) -> Option<T>) -> Option<T> {
    let member = CURRENT.take()?;
    let result = call(member);
    CURRENT.set(Some(member));
    result
}

impl Member {
    /// Returns the reading of the monotonic clock.
    pub(super) fn now(&self) -> Duration {
        self.schedule.lock().unwrap().now
    }

    /// Lets other threads run until `event` or the time `deadline`. Returns false at the deadline.
    pub(super) fn wait(&self, event: Event, deadline: Option<Duration>) -> bool {
        let waiter = Waiter {
            turn: self.turn.clone(),
            event,
            deadline,
        };
        self.pass_turn(|schedule| schedule.waiters.push(waiter));
        !self.turn.take()
    }

    /// See [`Schedule::wake`].
    pub(super) fn wake(&self, event: Event, count: usize) -> usize {
        self.schedule.lock().unwrap().wake(event, count)
    }

    /// Returns a member for a new thread, which cannot run until it is admitted.
    pub(super) fn sibling(&self) -> &'static Member {
        Member::leak(self.schedule.clone())
    }

    fn leak(schedule: Arc<Mutex<Schedule>>) -> &'static Member {
        let turn = Arc::default();
        Box::leak(Box::new(Member { schedule, turn }))
    }

    /// Makes this member, whose `pthread_t` is `thread`, runnable.
    pub(super) fn admit(&self, thread: usize) {
        let mut schedule = self.schedule.lock().unwrap();
        schedule.threads.insert(thread, self.turn.clone());
        schedule.runnable.push_back(self.turn.clone());
    }

    /// Waits for the exit of `thread`, if it belongs to this simulation.
    pub(super) fn join(&self, thread: usize) {
        let is_running = self.schedule.lock().unwrap().threads.contains_key(&thread);
        if is_running {
            self.wait(Event::Exit(thread), None);
        }
    }

    /// Runs `work` on the current thread as this member, starting at its first turn.
    pub(super) fn run<T>(&'static self, work: impl FnOnce() -> T) -> T {
        self.turn.take();
        // Parallel iterators must not hand their work to threads outside the simulation.
        let pool = rayon::ThreadPoolBuilder::new().num_threads(1);
        let _pool = pool.use_current_thread().build().unwrap();
        CURRENT.set(Some(self));
        let result = work();
        CURRENT.set(None);
        self.pass_turn(|schedule| {
            let is_own = |_: &usize, turn: &mut Arc<Turn>| Arc::ptr_eq(turn, &self.turn);
            let own = schedule.threads.extract_if(.., is_own).next();
            match own {
                Some((thread, _)) => _ = schedule.wake(Event::Exit(thread), 1),
                None => schedule.is_over = true,
            }
        });
        result
    }

    fn pass_turn(&self, update: impl FnOnce(&mut Schedule)) {
        let mut schedule = self.schedule.lock().unwrap();
        update(&mut schedule);
        let next = schedule.next();
        drop(schedule);
        if let Some((turn, is_incomplete)) = next {
            turn.give(is_incomplete);
        }
    }
}

/// Runs `work` and all threads that it starts in simulated time. As at the exit of a process,
/// threads that still wait when it returns never run again.
///
/// # Panics
/// If `work` panics, deadlocks or does not end.
pub(crate) fn simulate<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let (end, ended) = channel();
    let first = Member::leak(Arc::new(Mutex::new(Schedule {
        now: ORIGIN,
        runnable: VecDeque::new(),
        waiters: Vec::new(),
        threads: BTreeMap::new(),
        is_over: false,
        end,
    })));
    first.turn.give(false);
    // The stack has the size of a main thread's.
    let name = std::thread::current().name().unwrap_or_default().to_owned();
    let thread = std::thread::Builder::new().name(name).stack_size(8 << 20);
    let thread = thread.spawn(move || {
        // Passing the turn is several times cheaper on one CPU. New threads inherit this.
        let mut cpus = CpuSet::new();
        cpus.set(sched_getcpu().unwrap()).unwrap();
        sched_setaffinity(Pid::from_raw(0), &cpus).unwrap();
        first.run(|| catch_unwind(AssertUnwindSafe(work)))
    });
    let thread = thread.unwrap();
    if let Err(reason) = ended.recv().unwrap() {
        panic!("the simulation cannot continue: {reason}");
    }
    let result = thread.join().unwrap();
    result.unwrap_or_else(|panic| resume_unwind(panic))
}
