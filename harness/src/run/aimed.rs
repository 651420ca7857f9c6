//! Lets a scenario's step send operations to particular nodes, such as a read from an old leader.
//!
//! The step places one [`Order`] for each such *aimed* operation. A worker (a client task) of that
//! node takes the order, sends the operation and reports its outcome. It does so immediately,
//! regardless of its request rate, and even while a step has paused the workload.

use super::doorbell::Doorbell;
use crate::plan::Plan;
use crate::target::Times;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::{AimedProgress, Operations};
use ordeal_workloads::workload::Workload;
use ordeal_workloads::{Key, Request};
use parking_lot::Mutex;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use tokio::sync::Notify;

/// The number of recently written keys among which an aimed read selects its key.
const RECENT_KEYS: usize = 16;

/// The orders of the current step. Clones share them.
#[derive(Clone, Default)]
pub(super) struct AimedOrders {
    state: Arc<Mutex<State>>,
    /// Wakes the workers when there are new orders.
    placed: Arc<Notify>,
    /// Wakes the waiting step when the last order has been sent, and when it has been answered.
    doorbell: Doorbell,
}

#[derive(Default)]
struct State {
    /// The number of the current step among those that placed orders.
    batch: u64,
    unsent: Vec<Order>,
    /// The number of orders in flight.
    pending: usize,
    ok: usize,
    unchanged: usize,
    failed: usize,
    /// The keys that were written in the current round, which is one repetition of a theme's steps.
    written: BTreeSet<Key>,
    /// The keys that were written since the last read-back, which follows each episode.
    unread: BTreeSet<Key>,
    /// The keys of the last acknowledged writes that changed something, latest first.
    acknowledged: VecDeque<Key>,
}

/// One operation for a worker of `node`.
pub(super) struct Order {
    node: Node,
    /// The number of the step that placed this order, to recognize it once it is outdated.
    batch: u64,
    /// The read to send, or `None` for the worker's next write.
    pub(super) read: Option<Request>,
    /// Whether the worker uses a very short timeout, so that it can take the next order.
    pub(super) is_brief: bool,
}

/// The way in which an [`Order`] has ended.
#[derive(Clone, Copy)]
pub(super) enum OrderOutcome {
    /// Its read has succeeded, or its write has changed the data.
    Succeeded,
    /// Its writes were answered, but none is known to have changed the data.
    ChangedNothing,
    /// It has ended with an error or a timeout.
    Failed,
}

impl AimedOrders {
    pub(super) fn new(doorbell: Doorbell) -> Self {
        AimedOrders {
            doorbell,
            ..Self::default()
        }
    }

    /// Replaces the unsent orders by `operations` for each of `nodes`.
    pub(super) fn place(&self, operations: Operations, nodes: &[Node], reads: &AllowedReads<'_>) {
        let mut state = self.state.lock();

        // `None` stands for a write, which the worker generates itself.
        let requests = match operations {
            _ if nodes.is_empty() => Vec::new(),
            Operations::Writes(count) | Operations::Flood(count) => vec![None; count],
            Operations::FullRead => reads.of(&state.written).map(Some).collect(),
            Operations::Read => Vec::from_iter(reads.latest(&state.acknowledged).map(Some)),
        };

        let is_brief = matches!(operations, Operations::Flood(_));
        self.replace_orders(&mut state, &requests, nodes, is_brief);
    }

    /// Replaces the unsent orders by reads of all that was written since the last call.
    pub(super) fn place_read_back(&self, nodes: &[Node], reads: &AllowedReads<'_>) {
        let mut state = self.state.lock();
        let keys = std::mem::take(&mut state.unread);
        let requests = Vec::from_iter(reads.of(&keys).map(Some));
        self.replace_orders(&mut state, &requests, nodes, false);
    }

    fn replace_orders(
        &self,
        state: &mut State,
        requests: &[Option<Request>],
        nodes: &[Node],
        is_brief: bool,
    ) {
        state.batch += 1;
        state.unsent.clear();
        state.pending = 0;
        state.ok = 0;
        state.unchanged = 0;
        state.failed = 0;

        let batch = state.batch;
        for &node in nodes {
            let orders = requests.iter().cloned().map(|read| Order {
                node,
                batch,
                read,
                is_brief,
            });
            state.unsent.extend(orders);
        }
        if !state.unsent.is_empty() {
            self.placed.notify_waiters();
        }
    }

    pub(super) fn progress(&self) -> AimedProgress {
        let state = self.state.lock();
        AimedProgress {
            unsent: state.unsent.len(),
            pending: state.pending,
            ok: state.ok,
            unchanged: state.unchanged,
            failed: state.failed,
        }
    }

    /// Waits for an order that a worker of `node` can send, and takes it.
    pub(super) async fn take(&self, node: Node, can_write: bool) -> Order {
        loop {
            let placed = self.placed.notified();
            if let Some(order) = self.try_take(node, can_write) {
                return order;
            }
            placed.await;
        }
    }

    fn try_take(&self, node: Node, can_write: bool) -> Option<Order> {
        let mut state = self.state.lock();
        let suits = |order: &Order| order.node == node && (can_write || order.read.is_some());
        let index = state.unsent.iter().rposition(suits)?;
        state.pending += 1;
        let order = state.unsent.remove(index);
        if state.unsent.is_empty() {
            self.doorbell.ring();
        }
        Some(order)
    }

    /// Returns true if the step that placed `order` still waits for it.
    pub(super) fn is_current(&self, order: &Order) -> bool {
        order.batch == self.state.lock().batch
    }

    /// Counts the outcome of `order`, unless a later step has replaced it.
    pub(super) fn complete(&self, order: &Order, outcome: OrderOutcome) {
        let mut state = self.state.lock();
        if order.batch == state.batch {
            state.pending -= 1;
            match outcome {
                OrderOutcome::Succeeded => state.ok += 1,
                OrderOutcome::ChangedNothing => state.unchanged += 1,
                OrderOutcome::Failed => state.failed += 1,
            }
            if state.pending == 0 {
                self.doorbell.ring();
            }
        }
    }

    /// Records that `write` begins, whether or not it was aimed.
    pub(super) fn note_write(&self, write: &Request) {
        let mut state = self.state.lock();
        state.written.extend(write.keys());
        state.unread.extend(write.keys());
    }

    /// Records that `write` has changed the data, whether or not it was aimed.
    pub(super) fn note_change(&self, write: &Request) {
        let mut state = self.state.lock();
        // The write may have begun in an earlier round.
        state.written.extend(write.keys());

        for key in written_keys(write) {
            state.acknowledged.retain(|other| *other != key);
            state.acknowledged.push_front(key);
        }
        state.acknowledged.truncate(RECENT_KEYS);
    }

    /// Forgets the keys that the previous round has written.
    pub(super) fn begin_round(&self) {
        self.state.lock().written.clear();
    }
}

/// Returns the keys of `write`, without those that a transaction only reads.
fn written_keys(write: &Request) -> impl Iterator<Item = Key> + '_ {
    write.keys().filter(move |key| {
        let mut steps = write.value.as_array().into_iter().flatten();
        write.key.is_some() || steps.any(|step| step[0] != "r" && step[1] == key.0)
    })
}

/// The source of aimed reads. They are taken from the workload's final reads, but only those that a
/// correct system also passes in the middle of a run are allowed.
pub(super) struct AllowedReads<'a> {
    /// `None` if the final reads may change the data, or have a checker of the user's own.
    workload: Option<&'a dyn Workload>,
    /// Whether reads of all data are allowed. Their checker expects every acknowledged write, so
    /// they are allowed only if the target's reads never lag.
    has_full_reads: bool,
}

impl<'a> AllowedReads<'a> {
    pub(super) fn new(plan: &Plan, times: &Times, workload: &'a dyn Workload) -> Self {
        let capabilities = plan.capabilities();
        let are_harmless = capabilities.can_repeat_reads && capabilities.has_built_in_operations;
        AllowedReads {
            workload: are_harmless.then_some(workload),
            has_full_reads: !plan.checks.guarantees.needs_convergence() && times.settle.is_zero(),
        }
    }

    /// Returns the allowed read that covers the most recently written of `keys`, which lists the
    /// latest first. It is never a read of all data, whose long timeout would block the worker if
    /// its node is frozen.
    fn latest(&self, keys: &VecDeque<Key>) -> Option<Request> {
        let age = |read: &Request| {
            let is_read = |key: &Key| read.keys().any(|other| other == *key);
            keys.iter().position(is_read).unwrap_or(keys.len())
        };
        let all = keys.iter().copied().collect();
        let brief = self.of(&all).filter(|read| !read.is_full_read());
        brief.min_by_key(age)
    }

    /// Returns the reads of `keys`, and of the data that has no keys.
    fn of(&self, keys: &BTreeSet<Key>) -> impl Iterator<Item = Request> {
        let requests = self
            .workload
            .iter()
            .flat_map(|workload| workload.final_requests(keys));
        requests
            .filter(|request| request.is_read() && (self.has_full_reads || !request.is_full_read()))
    }
}

#[cfg(test)]
mod tests {
    use super::OrderOutcome::{Failed, Succeeded};
    use super::*;
    use crate::tests::plan;

    #[test]
    fn set_is_read_early_only_if_reads_are_current() {
        for (reads, expected) in [("linearizable", 1), ("serializable", 0)] {
            let text = format!("target = 'etcd'; workload = 'set'; options.reads = '{reads}'");
            let plan = plan(&text).unwrap();
            let workload = plan.load();
            let allowed = AllowedReads::new(&plan, &Times::default(), &*workload);
            let orders = AimedOrders::default();
            orders.place(Operations::FullRead, &[Node(1)], &allowed);
            assert_eq!(orders.progress().unsent, expected);
        }
    }

    #[test]
    fn read_after_a_write_to_a_set_takes_the_latest_key_with_a_brief_read() {
        let plan = plan("workload = 'mixed'; mix.shares = { register = 1, set = 1 }").unwrap();
        let workload = plan.load();
        let allowed = AllowedReads::new(&plan, &Times::default(), &*workload);
        let orders = AimedOrders::default();
        for key in [1, 3, 2] {
            orders.note_change(&Request::of("write", Key(key), 7));
        }
        orders.note_write(&Request::of("write", Key(4), 7));
        orders.note_change(&Request::keyless("add", 8));
        orders.place(Operations::Read, &[Node(1)], &allowed);
        let read = orders.try_take(Node(1), false).unwrap().read.unwrap();
        assert_eq!((read.f, read.key), ("read", Some(Key(2))));
    }

    #[test]
    fn keys_that_a_transaction_only_reads_are_not_written() {
        let steps = serde_json::json!([["r", 1, null], ["append", 2, 7], ["r", 3, null]]);
        let transaction = Request::keyless("txn", steps);
        assert_eq!(Vec::from_iter(written_keys(&transaction)), [Key(2)]);
    }

    #[test]
    fn failures_are_counted_for_their_own_step() {
        let allowed = AllowedReads {
            workload: None,
            has_full_reads: false,
        };
        let orders = AimedOrders::default();
        orders.place(Operations::Writes(3), &[Node(1)], &allowed);
        for outcome in [Failed, Succeeded, Failed] {
            orders.complete(&orders.try_take(Node(1), true).unwrap(), outcome);
        }
        assert_eq!((orders.progress().ok, orders.progress().failed), (1, 2));
        orders.place(Operations::Read, &[Node(1)], &allowed);
        assert_eq!(orders.progress(), AimedProgress::default());
    }
}
