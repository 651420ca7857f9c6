//! Throttles a node's CPU by alternating SIGSTOP and SIGCONT.
//!
//! A cgroup quota would also work if the user may create cgroups. However, a cgroup is a directory
//! outside the sandbox's namespaces, and it leaks if the outer process and the sandbox's init are
//! killed together. A quota also has no effect on an idle node, whereas signals delay it too.
//! Signals are therefore used both with and without root.

use std::{
    sync::{Arc, Mutex},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use rustix::process::Signal;

use super::{
    ProcessError,
    supervisor::{ProcessState, Supervisor},
};
use crate::{
    process_tree::ProcessTree,
    proof::Slowed,
    sync::{Stop, lock, micros},
};

/// The period of the duty cycle. It is short enough that heartbeats are delayed rather than missed,
/// and long enough for the scheduler to run the node between stops.
const PERIOD: Duration = Duration::from_millis(50);

/// The background thread that throttles one node.
pub(super) struct Throttle {
    tree: ProcessTree,
    stop: Stop,
    stats: Arc<Mutex<ThrottleStats>>,
    thread: JoinHandle<()>,
    began: Instant,
    cpu_before: Duration,
}

#[derive(Clone, Copy, Default)]
struct ThrottleStats {
    /// The number of times that all threads of the node were seen to be stopped.
    stops: u64,
    /// The total duration of those stops.
    stopped: Duration,
    /// The node's CPU time at the last scan.
    cpu: Duration,
}

impl Supervisor {
    /// Starts a thread that lets the node run for only `percent` percent of the time. Returns the
    /// node's pid.
    pub(super) fn slow(self: &Arc<Self>, percent: u8) -> Result<u32, ProcessError> {
        let mut throttle = lock(&self.throttle);
        let mut state = self.lock();
        let process = self.live_process("throttle", &mut state)?;
        if throttle.is_some() || process.slowed {
            return Err(self.wrong_state("throttle", "is already throttled"));
        }
        if process.paused {
            return Err(self.wrong_state("throttle", "is paused"));
        }

        let tree = process.tree.clone();
        let cpu_before = self.scan(&tree)?.cpu_time();
        let stop = Stop::new();
        let stats = Arc::new(Mutex::new(ThrottleStats::default()));

        let supervisor = Arc::clone(self);
        let thread_stop = stop.clone();
        let thread_stats = Arc::clone(&stats);
        let thread_tree = tree.clone();
        let thread = thread::Builder::new()
            .name(format!("slow {}", self.node))
            .spawn(move || {
                supervisor.run_duty_cycle(&thread_tree, percent, &thread_stop, &thread_stats);
            })
            .map_err(|source| self.call("thread creation", source))?;

        process.slowed = true;
        let pid = tree.number();
        *throttle = Some(Throttle {
            tree,
            stop,
            stats,
            thread,
            began: Instant::now(),
            cpu_before,
        });
        Ok(pid)
    }

    /// Returns the measured effect of the throttle so far.
    pub(super) fn slowed(&self) -> Option<Slowed> {
        Some(self.measure(lock(&self.throttle).as_ref()?))
    }

    /// Stops the throttling thread, resumes the node, and returns the throttle's measured effect.
    pub(super) fn unthrottle(&self) -> Result<Slowed, ProcessError> {
        let Some(throttle) = lock(&self.throttle).take() else {
            return Err(self.wrong_state("unthrottle", "is not throttled"));
        };
        throttle.stop.request();
        let last = self.measure(&throttle);
        // If the thread panicked, the node may still be stopped. The code below resumes it.
        let _ = throttle.thread.join();
        let stats = *lock(&throttle.stats);
        let slowed = Slowed {
            stops: stats.stops,
            stopped_us: micros(stats.stopped),
            ..last
        };
        match &mut *self.lock() {
            ProcessState::Live(process) if process.tree.root() == throttle.tree.root() => {
                process.slowed = false;
            }
            // The node has exited, so there is nothing to resume.
            _ => return Ok(slowed),
        }
        match self.thaw(&throttle.tree) {
            // The node exited while it was being resumed.
            Err(ProcessError::Call { .. }) => Ok(slowed),
            resumed => resumed.map(|()| slowed),
        }
    }

    fn measure(&self, throttle: &Throttle) -> Slowed {
        let stats = *lock(&throttle.stats);
        let cpu = match throttle.tree.scan() {
            Ok(scan) => scan.cpu_time().max(stats.cpu),
            Err(_) => stats.cpu,
        };
        Slowed {
            node: self.node,
            pid: throttle.tree.number(),
            stops: stats.stops,
            stopped_us: micros(stats.stopped),
            lasted_us: micros(throttle.began.elapsed()),
            cpu_us: micros(cpu.saturating_sub(throttle.cpu_before)),
        }
    }

    /// Lets the node run for `percent` percent of each [`PERIOD`] and stops it for the rest, until
    /// `stop` is requested or the node exits.
    fn run_duty_cycle(
        &self,
        tree: &ProcessTree,
        percent: u8,
        stop: &Stop,
        stats: &Mutex<ThrottleStats>,
    ) {
        let running_time = PERIOD * percent.into() / 100;
        while !stop.wait_for(running_time) && self.lock().is_live(tree) {
            // A paused node is already stopped, and must not get SIGCONT.
            if self.lock().is_paused() {
                continue;
            }

            let Ok(scan) = tree.scan() else { break };
            // Errors are ignored: a stop is counted only if the scan below confirms it.
            let _ = tree.signal(&scan, Signal::STOP);
            let stopped_at = Instant::now();
            let is_cancelled = stop.wait_for(PERIOD - running_time);

            let scan = tree.scan().unwrap_or_default();
            if scan.is_frozen() {
                let mut stats = lock(stats);
                stats.stops += 1;
                stats.stopped += stopped_at.elapsed();
                stats.cpu = scan.cpu_time();
            }

            // The lock keeps a pause from beginning before the signal is sent.
            let state = self.lock();
            if !state.is_paused() {
                let _ = tree.signal(&scan, Signal::CONT);
            }
            if is_cancelled {
                break;
            }
        }
    }
}
