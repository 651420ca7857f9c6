//! Executes `lag`, which makes clients write until some nodes can catch up only by a snapshot.
//!
//! Systems keep between none and thousands of entries behind a snapshot, so no fixed number of
//! writes suits them all. The step watches for a sign that the other nodes have discarded what the
//! lagging ones lack: the first index of their logs, or the removal of their log files. If the
//! target shows neither, it writes as much as a run can afford.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use super::{
    aiming,
    cluster::Cluster,
    outcome::{Lag, Outcome, StepResult},
    testbed::Testbed,
};
use crate::{disk::inventory::Inventory, node::Node, step::Operations, text::counted};

/// The most writes of one step. That exceeds the 1,024 entries that many systems keep, by a typical
/// interval between two snapshots.
const WRITES_MAX: usize = 1600;
/// The writes after which the steps of a run begin no further lag. Each costs CPU time.
const RUN_WRITES_MAX: usize = 2400;
/// The longest step, on the clock for deadlines.
const TIME_MAX: Duration = Duration::from_secs(20);
/// The number of writes between two looks at the nodes.
const BATCH: usize = 48;

/// The lags of a run.
#[derive(Default)]
pub(super) struct Lagging {
    /// The writes of all lags so far.
    writes: usize,
    /// Whether a lag has used all its writes or its time, and was not seen to cause a snapshot.
    is_futile: bool,
    current: Option<CurrentLag>,
}

/// The lag of the current round.
struct CurrentLag {
    nodes: Vec<Node>,
    writes: usize,
    needs_snapshot: Option<bool>,
    is_exhausted: bool,
    /// The number of snapshots that `nodes` had received when the step began.
    received_before: Option<u64>,
}

impl Lagging {
    /// Makes clients write through the other nodes until the `late` ones need a snapshot.
    pub(super) fn lag(&mut self, testbed: &mut Testbed<'_>, late: &[Node]) -> Outcome {
        let limits = testbed.limits();
        testbed.poller.refresh_statuses(limits.request_timeout)?;
        let mut logs = PeerLogs::watch(testbed, late);
        let mut lag = CurrentLag {
            nodes: late.to_vec(),
            writes: 0,
            needs_snapshot: logs.are_compacted(testbed.cluster()),
            is_exhausted: false,
            received_before: snapshots_received(testbed.cluster(), late),
        };

        let is_affordable = !self.is_futile && self.writes < RUN_WRITES_MAX;
        let start_ns = testbed.cluster().now_ns();
        while is_affordable && lag.needs_snapshot != Some(true) && !lag.is_exhausted {
            let written = write_batch(testbed, late)?;
            if written == 0 {
                break;
            }
            lag.writes += written;
            lag.needs_snapshot = logs.are_compacted(testbed.cluster());
            lag.is_exhausted =
                lag.writes >= WRITES_MAX || testbed.cluster().is_overdue(start_ns, TIME_MAX);
        }

        let need = match lag.needs_snapshot {
            Some(true) => "a snapshot is needed",
            Some(false) => "the other nodes still have the log",
            None => "the target does not show whether a snapshot is needed",
        };
        let message = format!("after {}: {need}", counted(lag.writes, "write"));
        self.writes += lag.writes;
        self.current = Some(lag);
        Ok(message)
    }

    /// Returns what has come of the lag of the round that ends now, if it had one.
    pub(super) fn end_round(&mut self, cluster: &dyn Cluster) -> Option<Lag> {
        let current = self.current.take()?;
        let received = snapshots_received(cluster, &current.nodes);
        let lag = Lag {
            writes: current.writes,
            needed_snapshot: current.needs_snapshot,
            received_snapshot: received.map(|count| count > current.received_before.unwrap_or(0)),
        };
        self.is_futile |= current.is_exhausted && !lag.has_caused_snapshot();
        Some(lag)
    }
}

/// Has the clients of all but the `late` nodes write. Returns the number of acknowledged writes.
fn write_batch(testbed: &mut Testbed<'_>, late: &[Node]) -> StepResult<usize> {
    let limits = testbed.limits();
    let mut nodes = limits.nodes_with_clients.clone();
    nodes.retain(|node| !late.contains(node));
    if nodes.is_empty() {
        return Ok(0);
    }

    let writes = Operations::Writes(BATCH.div_ceil(nodes.len()));
    testbed.cluster_mut().aim(writes, &nodes);
    Ok(aiming::await_responses(testbed)?.ok)
}

fn snapshots_received(cluster: &dyn Cluster, nodes: &[Node]) -> Option<u64> {
    let counts = nodes.iter().map(|node| cluster.snapshots_received(*node));
    counts.sum()
}

/// The logs of the nodes from which the lagging ones will catch up.
struct PeerLogs {
    peers: Vec<Node>,
    /// The highest index that a lagging node may have, if the target reports indexes.
    late_index: Option<u64>,
    files: BTreeMap<Node, LogFiles>,
}

/// The knowledge of the files in which a node kept its log when the lag began.
enum LogFiles {
    /// All its files at that time.
    Among(Inventory),
    /// Those that have grown with the first writes.
    Known(Vec<PathBuf>),
}

impl PeerLogs {
    fn watch(testbed: &Testbed<'_>, late: &[Node]) -> Self {
        let cluster = testbed.cluster();
        let topology = testbed.settings.topology_of(cluster.shard());
        let group = late.first().map(|node| &*topology.role_of(*node).group);
        let mut peers = topology.replicas(group);
        peers.retain(|node| !late.contains(node));

        // A node that does not respond has at most what its peers have now.
        let index_of = |node: &Node| cluster.log_index(*node).filter(|index| *index > 0);
        let peers_index = peers.iter().filter_map(index_of).max();
        let late_indexes = late.iter().map(|node| index_of(node).or(peers_index));
        Self {
            late_index: late_indexes.max().flatten(),
            peers,
            files: BTreeMap::new(),
        }
    }

    /// Returns true if the peers have discarded entries that a lagging node lacks, and `None` if
    /// the target does not show that.
    fn are_compacted(&mut self, cluster: &dyn Cluster) -> Option<bool> {
        let starts = self.peers.iter().filter_map(|it| cluster.log_start(*it));
        if let (Some(start), Some(late_index)) = (starts.min(), self.late_index) {
            return Some(start > late_index + 1);
        }

        // A log that stays in one file is compacted unseen, so files can only prove a yes.
        let mut are_all_removed = !self.peers.is_empty();
        for node in self.peers.clone() {
            are_all_removed &= self.has_removed_log_files(node, cluster.files(node)?);
        }
        are_all_removed.then_some(true)
    }

    /// Returns true if `node`, which has the files `now`, has removed those that its log was in.
    fn has_removed_log_files(&mut self, node: Node, now: Inventory) -> bool {
        let known = match self.files.get(&node) {
            None => LogFiles::Among(now),
            Some(LogFiles::Among(earlier)) => LogFiles::Known(now.grown_since(earlier)),
            Some(LogFiles::Known(paths)) => {
                return !paths.is_empty() && !paths.iter().any(|path| now.contains(path));
            }
        };
        self.files.insert(node, known);
        false
    }
}
