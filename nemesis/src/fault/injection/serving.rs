//! Nodes that come back: started again, and seen to serve.

use std::time::{Duration, Instant};

use super::{Failures, Injection};
use crate::{
    node::Node,
    process::{Lifecycle, State},
    proof::{EndedProcess, Successor},
    sync::millis,
};

/// How long after the heal a process may still end by what it met before.
pub(crate) const LATE_EXIT: Duration = Duration::from_millis(500);

/// How often a node is started that does not do as it should.
pub(crate) const STARTS_MAX: u32 = 5;

impl Injection<'_> {
    /// Starts these again, all at once, then waits until each serves.
    pub(crate) fn bring_up<'a, T: EndedProcess + 'a>(
        &self,
        processes: &dyn Lifecycle,
        ended: impl IntoIterator<Item = &'a mut T>,
        failures: &mut Failures,
    ) {
        let started = Instant::now();
        let mut waiting = Vec::new();
        for one in ended {
            let pid = match processes.state(one.node()) {
                // A kill that failed may have left it running: then it is up already.
                State::Running { pid } => Ok(pid),
                _ => processes.start(one.node()),
            };
            match pid {
                Ok(pid) => waiting.push((one, pid)),
                Err(error) => failures.push_unhealed(error),
            }
        }
        for (one, pid) in waiting {
            match self.await_back(processes, one.node(), pid, started) {
                Ok(successor) => one.replace(successor),
                Err(why) => failures.push(why),
            }
        }
    }

    pub(crate) fn start_one(
        &self,
        processes: &dyn Lifecycle,
        node: Node,
    ) -> Result<Successor, String> {
        let started = Instant::now();
        let pid = processes.start(node).map_err(|error| error.to_string())?;
        self.await_back(processes, node, pid, started)
    }

    /// Waits until the node serves that was started as `pid`, seen by a look since `started`. Where
    /// another fault ends it before that, its next process does as well: whoever ended it starts it
    /// again.
    pub(crate) fn await_back(
        &self,
        processes: &dyn Lifecycle,
        node: Node,
        mut pid: u32,
        started: Instant,
    ) -> Result<Successor, String> {
        let patience = self.injector.patience.serving;
        loop {
            let state = processes.state(node);
            if let State::Running { pid: now } | State::Paused { pid: now } = state {
                pid = now;
            }
            if self.injector.observer.serves_since(node, pid, started) {
                let serving_after_ms = millis(started.elapsed());
                return Ok(Successor {
                    pid,
                    serving_after_ms,
                });
            }
            if let State::Died(death) = state {
                let last = death.last_words().map(|words| format!(": {words}"));
                let last = last.unwrap_or_default();
                return Err(format!("{node} (pid {pid}) died after its restart{last}"));
            }
            if started.elapsed() > patience {
                let waited = patience.as_millis();
                return Err(format!(
                    "{node} (pid {pid}) did not serve within {waited} ms"
                ));
            }
            self.sleep_to_poll();
        }
    }

    /// Whether a node that runs ends itself after all: what its disk lacks it may hear from the
    /// others only.
    pub(crate) fn ends_within(
        &self,
        processes: &dyn Lifecycle,
        node: Node,
        time: Duration,
    ) -> bool {
        let until = Instant::now() + time;
        while Instant::now() < until {
            match processes.state(node) {
                State::Died(_) => return true,
                // Somebody else ended it, and starts it again.
                State::Ended { .. } | State::Absent => return false,
                State::Running { .. } | State::Paused { .. } => self.sleep_to_poll(),
            }
        }
        false
    }

    /// Has a node serve that met the fault, now that this is healed: one that ended by it is
    /// started again, also where it does so only now. Returns its successor, if it got one. Whoever
    /// was `restarted` for the fault is waited for.
    pub(crate) fn settle(
        &self,
        processes: &dyn Lifecycle,
        node: Node,
        restarted: bool,
    ) -> Result<Option<Successor>, String> {
        let mut successor = None;
        for _ in 0..STARTS_MAX {
            match processes.state(node) {
                State::Died(death) if self.explains(&death) => {
                    successor = Some(self.start_one(processes, node)?);
                }
                State::Ended { .. } if restarted => {
                    successor = Some(self.start_one(processes, node)?);
                }
                State::Running { pid } if restarted && successor.is_none() => {
                    // One that ends instead is started by the next turn.
                    let _ = self.await_back(processes, node, pid, Instant::now());
                }
                State::Running { .. } => {}
                // It was not this fault that ended it.
                _ => break,
            }
            let soon = LATE_EXIT.min(self.injector.patience.refusal);
            if !self.ends_within(processes, node, soon) {
                break;
            }
        }
        Ok(successor)
    }
}
