//! The state that the steps of an episode share with the workers, which send the requests. Steps
//! say how much traffic they need, and workers count the writes that were answered.
//!
//! Most of an episode is spent in elections and restarts, where more requests would only cost CPU
//! time. Workers therefore send at their full rate only while a step needs their responses.

use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_workloads::WorkloadName;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::Notify;

/// The shared state of all workers. Clones refer to the same state.
#[derive(Clone, Debug, Default)]
pub(super) struct Traffic {
    state: Arc<Mutex<State>>,
    changed: Arc<Notify>,
}

#[derive(Debug, Default)]
struct State {
    /// The workloads that get most requests of a mix, or none if all get their usual share.
    workloads: Vec<WorkloadName>,
    /// Whether the current episode looks for stale reads.
    favors_reads: bool,
    /// The time at which the faults last changed. Writes that were sent earlier are not counted.
    since: Time,
    /// Whether a write that was sent after `since` has been answered.
    is_serving: bool,
    /// Whether a step waits for responses.
    is_awaited: bool,
    /// Whether the current faults have lasted so long that more requests would show nothing new.
    is_relaxed: bool,
    /// The number of counted writes to which each node has responded.
    answered: BTreeMap<Node, u64>,
    /// The time at which the latest write to which each node has responded was sent.
    last_served: BTreeMap<Node, Time>,
}

impl Traffic {
    /// Concentrates a mixed workload on `workloads`, unless that is empty. With `favors_reads`, the
    /// workers that only read send at their full rate.
    pub(super) fn focus(&self, workloads: Vec<WorkloadName>, favors_reads: bool) {
        let mut state = self.state.lock();
        state.workloads = workloads;
        state.favors_reads = favors_reads;
        state.is_relaxed = false;
        self.changed.notify_waiters();
    }

    pub(super) fn workloads(&self) -> Vec<WorkloadName> {
        self.state.lock().workloads.clone()
    }

    pub(super) fn set_awaited(&self, is_awaited: bool) {
        self.state.lock().is_awaited = is_awaited;
        self.changed.notify_waiters();
    }

    /// Lowers the rate until the faults or the focus change.
    pub(super) fn relax(&self) {
        self.state.lock().is_relaxed = true;
    }

    /// Undoes [`Traffic::relax`].
    pub(super) fn stop_relaxing(&self) {
        self.state.lock().is_relaxed = false;
    }

    /// Returns true if a worker should send at its full rate: a reader while the episode looks for
    /// stale reads, and any other while a step waits for responses and the cluster serves.
    pub(super) fn is_urgent(&self, is_reader: bool) -> bool {
        let state = self.state.lock();
        if state.is_relaxed {
            false
        } else if is_reader {
            state.favors_reads
        } else {
            state.is_serving && state.is_awaited
        }
    }

    /// Waits until [`Traffic::is_urgent`].
    pub(super) async fn urgency(&self, is_reader: bool) {
        loop {
            let changed = self.changed.notified();
            if self.is_urgent(is_reader) {
                return;
            }
            changed.await;
        }
    }

    /// Raises the rate, and waits until `count` writes in total have had a response.
    pub(super) async fn await_answers(&self, count: u64) {
        self.set_awaited(true);
        while self.state.lock().answered.values().sum::<u64>() < count {
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    }

    /// Records that the faults changed at `time`. From now on, only later writes are counted.
    pub(super) fn mark(&self, time: Time) {
        let mut state = self.state.lock();
        state.since = time;
        state.is_serving = false;
        if state.is_relaxed {
            state.is_relaxed = false;
            self.changed.notify_waiters();
        }
    }

    /// Counts an answered write that was sent to `node` at the time `sent`.
    pub(super) fn count(&self, node: Node, sent: Time) {
        let mut state = self.state.lock();
        let last_served = state.last_served.entry(node).or_default();
        *last_served = sent.max(*last_served);

        if sent >= state.since {
            *state.answered.entry(node).or_default() += 1;
            if !state.is_serving {
                state.is_serving = true;
                self.changed.notify_waiters();
            }
        }
    }

    /// Returns the time at which the latest answered write was sent.
    pub(super) fn last_served(&self) -> Time {
        let state = self.state.lock();
        state
            .last_served
            .values()
            .copied()
            .max()
            .unwrap_or_default()
    }

    /// Returns true if `node` has answered a write that was sent at `time` or later.
    pub(super) fn has_served_since(&self, node: Node, time: Time) -> bool {
        let state = self.state.lock();
        state
            .last_served
            .get(&node)
            .is_some_and(|sent| *sent >= time)
    }

    pub(super) fn answered(&self, node: Node) -> u64 {
        self.state.lock().answered.get(&node).copied().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relaxed_workers_hurry_again_after_the_next_fault() {
        let traffic = Traffic::default();
        traffic.focus(Vec::new(), true);
        traffic.set_awaited(true);
        traffic.count(Node(1), Time(1));
        let urgent = || [true, false].map(|is_reader| traffic.is_urgent(is_reader));
        assert_eq!(urgent(), [true, true]);
        traffic.relax();
        assert_eq!(urgent(), [false, false]);
        traffic.mark(Time(2));
        assert_eq!(urgent(), [true, false]);
    }
}
