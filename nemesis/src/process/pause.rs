//! Pausing and resuming a node, each proven by the states of all threads of all its processes.

use std::{
    thread,
    time::{Duration, Instant},
};

use rustix::process::Signal;

use super::{
    ProcessError,
    supervisor::{SIGNAL_DEADLINE, Supervisor},
};
use crate::{
    process_tree::{ProcessScan, ProcessTree},
    proof::Paused,
    sync::micros,
};

/// Between two looks at a condition that the kernel offers no way to wait for with a deadline.
const POLL_INTERVAL: Duration = Duration::from_micros(200);

impl Supervisor {
    pub(super) fn pause(&self) -> Result<Paused, ProcessError> {
        // The lock is free while we wait, so that a death or a kill is not held up.
        let (tree, sent) = {
            let mut state = self.lock();
            let process = self.live_process("pause", &mut state)?;
            if process.paused {
                return Err(self.wrong_state("pause", "is paused already"));
            }
            if process.slowed {
                return Err(self.wrong_state("pause", "is slowed down"));
            }
            process.paused = true;
            (process.tree.clone(), Instant::now())
        };
        let scan = self.freeze(&tree, SIGNAL_DEADLINE)?;
        let count = |number: usize| u32::try_from(number).expect("threads are fewer than pids");
        Ok(Paused {
            node: self.node,
            pid: tree.number(),
            processes: count(scan.process_count()),
            threads: count(scan.thread_count()),
            stopped_after_us: micros(sent.elapsed()),
        })
    }

    pub(super) fn resume(&self) -> Result<u32, ProcessError> {
        let tree = {
            let mut state = self.lock();
            let process = self.live_process("resume", &mut state)?;
            if !process.paused {
                return Err(self.wrong_state("resume", "is not paused"));
            }
            process.paused = false;
            process.tree.clone()
        };
        self.thaw(&tree)?;
        Ok(tree.number())
    }

    /// Stops all of them, until no thread of anybody runs. Two looks in a row have to see the same:
    /// between the list of processes and their states one that still ran may have started another.
    pub(super) fn freeze(
        &self,
        tree: &ProcessTree,
        within: Duration,
    ) -> Result<ProcessScan, ProcessError> {
        let mut last = None;
        self.until("stop", tree, within, || {
            let scan = self.scan(tree)?;
            let is_as_before = last.as_ref() == Some(&scan);
            if is_as_before && scan.is_empty() {
                return Err(self.wrong_state("pause", "has ended meanwhile"));
            }
            if !scan.is_frozen() {
                let sent = tree.signal(&scan, Signal::STOP);
                sent.map_err(|source| self.call("pidfd_send_signal", source))?;
            }
            let is_still = is_as_before && scan.is_frozen();
            last = Some(scan);
            Ok(is_still)
        })?;
        Ok(last.unwrap_or_default())
    }

    /// Continues all of them, until no thread of anybody is stopped.
    pub(super) fn thaw(&self, tree: &ProcessTree) -> Result<(), ProcessError> {
        self.until("continue", tree, SIGNAL_DEADLINE, || {
            let scan = self.scan(tree)?;
            let sent = tree.signal(&scan, Signal::CONT);
            sent.map_err(|source| self.call("pidfd_send_signal", source))?;
            Ok(scan.is_thawed())
        })
    }

    pub(super) fn scan(&self, tree: &ProcessTree) -> Result<ProcessScan, ProcessError> {
        let scan = tree.scan();
        scan.map_err(|source| self.call("read /proc", source))
    }

    /// Looks at `condition` until it holds or the deadline passes.
    fn until(
        &self,
        verb: &'static str,
        tree: &ProcessTree,
        deadline: Duration,
        mut condition: impl FnMut() -> Result<bool, ProcessError>,
    ) -> Result<(), ProcessError> {
        let began = Instant::now();
        while !condition()? {
            if began.elapsed() > deadline {
                return Err(self.too_late(verb, tree, deadline));
            }
            thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }
}
