//! A node that runs a share of the time: stopped and continued, over and over.
//!
//! A quota of a control group would do it too, where we may make one. But a control group is a
//! directory, with a name outside our namespaces: it outlives whoever made it, and when the process
//! that the user started and the first one of the sandbox are killed together, nobody is left to
//! remove it. It also does nothing to a node that is idle, which signals slow down as well. So it
//! is done with signals everywhere, with root and without.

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

/// From one stop to the next: short enough for heartbeats to come late rather than not at all,
/// long enough for the scheduler to do something in between.
const PERIOD: Duration = Duration::from_millis(50);

/// The thread that slows one node down.
pub(super) struct Throttle {
    tree: ProcessTree,
    over: Stop,
    stats: Arc<Mutex<ThrottleStats>>,
    thread: JoinHandle<()>,
    began: Instant,
    cpu_before: Duration,
}

#[derive(Clone, Copy, Default)]
struct ThrottleStats {
    stops: u64,
    stopped: Duration,
    /// The processor time up to the last scan.
    cpu: Duration,
}

impl Supervisor {
    pub(super) fn slow(self: &Arc<Self>, percent: u8) -> Result<u32, ProcessError> {
        let mut throttle = lock(&self.throttle);
        let mut state = self.lock();
        let process = self.live_process("slow down", &mut state)?;
        if throttle.is_some() || process.slowed {
            return Err(self.wrong_state("slow down", "is slowed down already"));
        }
        if process.paused {
            return Err(self.wrong_state("slow down", "is paused"));
        }
        let tree = process.tree.clone();
        let cpu_before = self.scan(&tree)?.cpu_time();
        let over = Stop::new();
        let stats = Arc::new(Mutex::new(ThrottleStats::default()));
        let (supervisor, ends, counts) = (Arc::clone(self), over.clone(), Arc::clone(&stats));
        let slowed = tree.clone();
        let thread = thread::Builder::new()
            .name(format!("slow {}", self.node))
            .spawn(move || supervisor.run_duty_cycle(&slowed, percent, &ends, &counts))
            .map_err(|source| self.call("start a thread", source))?;
        process.slowed = true;
        let pid = tree.number();
        *throttle = Some(Throttle {
            tree,
            over,
            stats,
            thread,
            began: Instant::now(),
            cpu_before,
        });
        Ok(pid)
    }

    /// What has come of it so far.
    pub(super) fn slowed(&self) -> Option<Slowed> {
        Some(self.measure(lock(&self.throttle).as_ref()?))
    }

    pub(super) fn hasten(&self) -> Result<Slowed, ProcessError> {
        let Some(throttle) = lock(&self.throttle).take() else {
            return Err(self.wrong_state("hasten", "is not slowed down"));
        };
        throttle.over.request();
        let last = self.measure(&throttle);
        // A panic of the thread has left it stopped at worst: what follows continues it.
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
            // It ended meanwhile: there is nothing to continue.
            _ => return Ok(slowed),
        }
        match self.thaw(&throttle.tree) {
            // It ended just now.
            Err(ProcessError::Call { .. }) => Ok(slowed),
            gone_on => gone_on.map(|()| slowed),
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

    fn run_duty_cycle(
        &self,
        tree: &ProcessTree,
        percent: u8,
        over: &Stop,
        stats: &Mutex<ThrottleStats>,
    ) {
        let runs = PERIOD * percent.into() / 100;
        while !over.wait_for(runs) && self.lock().is_live(tree) {
            let Ok(scan) = tree.scan() else { break };
            // What cannot be stopped is not seen to be.
            let _ = tree.signal(&scan, Signal::STOP);
            let stopped = Instant::now();
            let is_over = over.wait_for(PERIOD - runs);
            let scan = tree.scan().unwrap_or_default();
            if scan.is_frozen() {
                let mut stats = lock(stats);
                stats.stops += 1;
                stats.stopped += stopped.elapsed();
                stats.cpu = scan.cpu_time();
            }
            let _ = tree.signal(&scan, Signal::CONT);
            if is_over {
                break;
            }
        }
    }
}
