//! One simulated node: its process, its log and its state machine.

use ordeal_nemesis::Node;
use ordeal_nemesis::process::State;
use ordeal_workloads::Request;
use ordeal_workloads::workload::Workload;
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;

/// An entry of the replicated log. A new leader appends one without a request.
pub(super) struct Entry {
    pub(super) term: u64,
    pub(super) request: Option<Request>,
}

/// The state of one node. Times count from the deployment.
pub(super) struct Replica {
    pub(super) process: State,
    /// The time at which its current process begins to serve.
    pub(super) ready_at: Duration,
    /// The time until which its peers ignore it, because it has been expelled.
    pub(super) expelled_until: Duration,
    pub(super) term: u64,
    /// The node that it follows, or itself.
    pub(super) leader: Option<Node>,
    /// The time of its last contact with a leader or, if it leads, with a majority.
    pub(super) heard_at: Duration,
    /// The time without such contact after which it campaigns or steps down.
    pub(super) timeout: Duration,
    pub(super) log: Vec<Arc<Entry>>,
    /// The number of entries that it knows to be committed.
    pub(super) committed: usize,
    /// The number of entries that survive a power loss.
    pub(super) synced: usize,
    /// The number of entries that the last power loss took.
    pub(super) lost: usize,
    /// The state of the workload's reference model after `applied` entries.
    store: Value,
    applied: usize,
}

impl Replica {
    pub(super) fn new(timeout: Duration) -> Self {
        Replica {
            process: State::Absent,
            ready_at: Duration::ZERO,
            expelled_until: Duration::ZERO,
            term: 0,
            leader: None,
            heard_at: Duration::ZERO,
            timeout,
            log: Vec::new(),
            committed: 0,
            synced: 0,
            lost: 0,
            store: Value::Null,
            applied: 0,
        }
    }

    /// Returns the term and the index of its last entry, which order the candidates of an election.
    pub(super) fn position(&self) -> (u64, usize) {
        (
            self.log.last().map_or(0, |entry| entry.term),
            self.log.len(),
        )
    }

    /// Removes all but the first `length` entries.
    pub(super) fn truncate(&mut self, length: usize) {
        self.log.truncate(length);
        self.committed = self.committed.min(length);
        self.synced = self.synced.min(length);
        if self.applied > length {
            (self.store, self.applied) = (Value::Null, 0);
        }
    }

    /// Makes its log equal to `log`. Returns true if that changed anything.
    pub(super) fn copy(&mut self, log: &[Arc<Entry>]) -> bool {
        let mut indexes = 0..log.len().min(self.log.len());
        let last_common = indexes.rfind(|&index| Arc::ptr_eq(&log[index], &self.log[index]));
        let common = last_common.map_or(0, |index| index + 1);
        self.truncate(common);
        self.log.extend_from_slice(&log[common..]);
        common < log.len()
    }

    /// Applies the first `length` entries, and returns the result of the last one that was new.
    pub(super) fn apply(&mut self, model: &dyn Workload, length: usize) -> Option<Value> {
        let mut result = None;
        for entry in self.log.iter().take(length).skip(self.applied) {
            let request = entry.request.as_ref();
            result = request.and_then(|request| model.apply(&mut self.store, request));
            self.applied += 1;
        }
        result
    }

    /// Answers `read` from its committed entries.
    pub(super) fn read(&mut self, model: &dyn Workload, read: &Request) -> Option<Value> {
        self.apply(model, self.committed);
        model.apply(&mut self.store, read)
    }
}
