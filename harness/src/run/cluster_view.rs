//! The harness's shared picture of the cluster, above all the latest status of every node.
//!
//! One *observer* thread per node polls its status and stores it here. Faults and steps read the
//! statuses, for example to find the leader. Polls cost the nodes time, so they slow down while the
//! cluster is *at rest*: no status has changed or been read recently.

use super::backward_step::SteppedBack;
use super::doorbell::Doorbell;
use super::member_watch::MemberWatch;
use super::mortality::Mortality;
use super::revival::Revival;
use super::shards::Shards;
use super::snapshot_signs::SnapshotSigns;
use crate::evidence::NodeExit;
use crate::plan::Plan;
use crate::target::parts::Status;
use crate::target::{NodeReport, Target};
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::{ClockReport, Observer};
use ordeal_nemesis::internal::{
    EventTraps, FaultKind, FaultUpdate, ProtocolTraps, Topology, majority,
};
use ordeal_workloads::seed;
use parking_lot::Mutex;
use rand::RngExt;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// The time for which one node acts as the substitute leader, if the target does not report its
/// leader.
const SUBSTITUTE_PERIOD: Duration = Duration::from_secs(5);

/// The longest wait for the next poll of a node.
const POLL_TIMEOUT: Duration = Duration::from_secs(5);

/// The time for which the nodes are polled quickly after a change, or after a read of their status.
const ATTENTION: Duration = Duration::from_millis(200);

/// The latest status of every node.
#[derive(Debug, Default)]
pub(crate) struct ClusterView {
    /// Each node's latest status, or `None` if it did not respond.
    views: Mutex<Vec<Option<Status>>>,
    /// The latest reason that a client gave for a failed poll, since the node's last status.
    pub(super) status_failures: Mutex<BTreeMap<Node, String>>,
    /// The start time of each node's latest poll that got a response.
    responded_at: Mutex<Vec<Option<Instant>>>,
    /// The start time of the poll that produced each entry of `views`.
    polled_at: Mutex<Vec<Option<Instant>>>,
    /// The time since which each node has claimed to lead. A silence does not end a claim.
    claimed_at: Mutex<BTreeMap<usize, Instant>>,
    /// Each node's latest report of its wall clock.
    clock_reports: Mutex<Vec<Option<ClockReport>>>,
    /// One for each group that does not report its leader.
    substitutes: Vec<SubstituteLeader>,
    reports_leader: bool,
    /// The nodes outside the default group. [`ClusterView::leader`] ignores them.
    other_groups: Vec<Node>,
    /// The shards, if the target has any. `views` then describes only the shard *in focus*, which
    /// is the one on which faults act.
    pub(super) shards: Arc<Shards>,
    /// What the nodes have shown of their snapshots.
    pub(super) snapshots: Arc<SnapshotSigns>,
    /// The faults that wait for a status change or a log line.
    pub(super) traps: EventTraps,
    /// The faults that wait for a protocol event.
    pub(super) protocol_traps: Arc<ProtocolTraps>,
    /// The time of the last call of [`ClusterView::attend`].
    attended_at: Mutex<Option<Instant>>,
    /// Asks the observers to poll now.
    pub(super) wake: Notify,
    /// The check that the voters change only on request.
    pub(super) members: Mutex<MemberWatch>,
    /// Rings when a fault has progressed, or a node has answered a requested poll.
    pub(super) doorbell: Doorbell,
    /// The time of the last request for new statuses.
    requested_at: Mutex<Option<Instant>>,
    /// The nodes' exits, and which nodes have crashed for good.
    pub(super) mortality: Mutex<Mortality>,
    /// The nodes that were restarted because healing a clock fault may have stalled them.
    pub(super) stepped_back: SteppedBack,
    /// The nodes that have exited and wait for the harness to restart them.
    pub(super) revival: Revival,
    /// Cancelled when too many nodes have crashed for the rest to serve.
    dead: CancellationToken,
    /// Cancelled when the cluster has been silent for so long that heals stop waiting for it.
    pub(super) abandoned: CancellationToken,
    /// Cancelled when the run stops at a violation, unless the cluster must recover nevertheless.
    pub(super) decided: CancellationToken,
}

/// Selects the node that faults treat as the leader of a group that does not report one: the fixed
/// primary, or else a random node that changes periodically.
#[derive(Clone, Debug)]
struct SubstituteLeader {
    candidates: Vec<Node>,
    seed: u64,
    since: Instant,
}

impl SubstituteLeader {
    /// Returns the current substitute.
    fn now(&self) -> Node {
        let turn = self.since.elapsed().as_secs() / SUBSTITUTE_PERIOD.as_secs();
        let mut rng = seed::derive(self.seed, "stand-in", turn);
        self.candidates[rng.random_range(0..self.candidates.len())]
    }
}

impl ClusterView {
    /// Creates a view of `nodes` nodes, none of which has been polled.
    pub(crate) fn new(nodes: u16) -> Self {
        ClusterView {
            views: Mutex::new(vec![None; usize::from(nodes)]),
            polled_at: Mutex::new(vec![None; usize::from(nodes)]),
            clock_reports: Mutex::new(vec![None; usize::from(nodes)]),
            responded_at: Mutex::new(vec![None; usize::from(nodes)]),
            reports_leader: true,
            ..ClusterView::default()
        }
    }

    /// Creates a view of the nodes of `plan`, with a substitute leader if `target` does not report
    /// one.
    pub(super) fn of(plan: &Plan, target: &dyn Target) -> Self {
        let topology = plan.cluster.topology();
        let reports_leader = target.tells_leader() && topology.has_leader;

        let groups = topology.groups().into_iter();
        let groups_without_reports =
            groups.filter(|group| !reports_leader || !topology.reports_leader(group));
        let substitutes = groups_without_reports.map(|group| {
            let primary = topology
                .primary
                .filter(|node| topology.contains(group, *node));
            let candidates = match primary {
                Some(primary) => vec![primary],
                None => topology.members(Some(group)),
            };
            SubstituteLeader {
                candidates,
                seed: plan.seed,
                since: Instant::now(),
            }
        });

        let nodes = Node::first(plan.processes());
        let others = nodes.filter(|node| !topology.contains(topology.group(None), *node));
        ClusterView {
            members: Mutex::new(member_watch(plan)),
            other_groups: others.collect(),
            // A shard counts as unused after this time without a write. It is less than the
            // recovery bound, so that a step stops waiting for such a shard before its deadline.
            shards: Arc::new(Shards::new(plan.phases.recovery_bound.0 / 2)),
            substitutes: substitutes.collect(),
            reports_leader,
            ..ClusterView::new(plan.processes())
        }
    }

    /// Returns the number of nodes, including spares.
    pub(super) fn node_count(&self) -> u16 {
        u16::try_from(self.views.lock().len()).expect("at most 50 nodes")
    }

    /// Returns true if no status has changed or been read for the time [`ATTENTION`].
    pub(super) fn is_at_rest(&self) -> bool {
        let attended_at = *self.attended_at.lock();
        attended_at.is_none_or(|time| time.elapsed() >= ATTENTION)
    }

    /// Makes the observers poll quickly for a while.
    pub(super) fn attend(&self) {
        let before = self.attended_at.lock().replace(Instant::now());
        if before.is_none_or(|time| time.elapsed() >= ATTENTION) {
            self.wake.notify_waiters();
        }
    }

    /// Speeds up the polls after a fault's progress, which may have changed a node's state.
    pub(super) fn observe(&self, update: &FaultUpdate) {
        self.attend();

        // A poll of a node that was just paused would hang until its timeout. This cancels it.
        if update.class == FaultKind::Pause {
            self.wake.notify_waiters();
        }
    }

    /// Records that a node has exited on its own. Returns true if no fault can excuse that.
    pub(super) fn record_exit(&self, death: &NodeExit, topology: &Topology) -> bool {
        let mut mortality = self.mortality.lock();
        let is_unexplained = mortality.record_exit(death);

        if is_unexplained {
            let node = death.process.node;
            let has_responded = |since| self.has_responded_since(node, since);
            let will_restart = self.revival.restart_if_known(&death.process, has_responded);
            if will_restart {
                mortality.expect_back(node);
            }
        }

        // A spare could replace a dead member.
        let spares = self.node_count().saturating_sub(topology.count());
        if mortality.is_fatal(topology, spares.into()) {
            self.dead.cancel();
        }
        is_unexplained
    }

    /// Waits until too many nodes have crashed for the rest to serve.
    pub(super) async fn died_out(&self) {
        self.dead.cancelled().await;
    }

    /// Returns true if the nodes report whether they are the leader.
    pub(super) fn reports_leader(&self) -> bool {
        self.reports_leader
    }

    /// Returns the first node whose seeded defects differ from `planned`, with the defects that it
    /// reports.
    pub(crate) fn find_defect_mismatch(&self, planned: &[String]) -> Option<(Node, Vec<String>)> {
        let views = self.views.lock();
        let set = |defects: &[String]| defects.iter().cloned().collect::<BTreeSet<String>>();
        views.iter().enumerate().find_map(|(index, view)| {
            let defects = &view.as_ref()?.report.defects;
            (set(defects) != set(planned)).then(|| (node_at(index), defects.clone()))
        })
    }

    /// Returns true if the node at `index` should be promoted: a majority of nodes have not
    /// received a message from the primary for `after`, and this node has the longest log among
    /// them. As in Redis Sentinel, the old primary's own view is ignored.
    pub(super) fn is_successor(&self, index: usize, after: Duration) -> bool {
        let views = self.views.lock();
        let nodes = views.iter().enumerate();
        let orphans = nodes.filter_map(|(node, view)| {
            let silent_ms = view.as_ref()?.report.silent_ms?;
            let last_index = view.as_ref()?.report.last;
            (u128::from(silent_ms) >= after.as_millis()).then_some((last_index, Reverse(node)))
        });
        let orphans: Vec<_> = orphans.collect();

        // Among logs of equal length, the node with the lowest index wins.
        let successor = orphans.iter().max().map(|(_, Reverse(node))| *node);
        orphans.len() >= majority(views.len()) && successor == Some(index)
    }

    /// Returns the latest status of `node`, or `None` if it did not respond.
    pub(super) fn view(&self, node: Node) -> Option<NodeReport> {
        self.status(node).map(|status| status.report)
    }

    /// Returns `problem`, followed by the reason why the polls of `node` fail, if that is known.
    pub(super) fn with_status_failure(&self, problem: &str, node: Node) -> String {
        match self.status_failures.lock().get(&node) {
            Some(reason) => format!("{problem}; a status request to {node} failed: {reason}"),
            None => problem.to_owned(),
        }
    }

    /// Returns the latest status of `node` with all its fields.
    pub(super) fn status(&self, node: Node) -> Option<Status> {
        self.attend();
        self.views.lock().get(index_of(node)).cloned().flatten()
    }

    /// Returns true if every node's status comes from a poll that started after `moment`.
    pub(super) fn is_from_after(&self, moment: Instant) -> bool {
        self.attend();
        let is_fresh =
            |polled_at: &Option<Instant>| polled_at.is_some_and(|polled_at| polled_at > moment);
        self.polled_at.lock().iter().all(is_fresh)
    }

    /// Returns true if `node` has responded to a poll that started after `moment`.
    pub(super) fn has_responded_since(&self, node: Node, moment: Instant) -> bool {
        self.responded_at.lock()[index_of(node)].is_some_and(|time| time > moment)
    }

    /// Blocks until a poll of `node` that started after `moment` has ended. Returns false if that
    /// takes too long.
    pub(super) fn await_poll(&self, node: Node, moment: Instant) -> bool {
        self.attend();
        let is_done = || self.polled_at.lock()[index_of(node)].is_some_and(|time| time > moment);
        while !is_done() && moment.elapsed() < POLL_TIMEOUT {
            std::thread::sleep(Duration::from_millis(5));
        }
        is_done()
    }

    /// Stores the latest wall-clock report of the node at `index`.
    pub(super) fn update_clock(&self, index: usize, report: Option<ClockReport>) {
        self.clock_reports.lock()[index] = report;
    }

    /// Stores the result of a poll of the node at `index`.
    pub(super) fn update(&self, index: usize, polled_at: Instant, mut view: Option<Status>) {
        let replicas = view.as_ref().and_then(|status| status.shards.as_ref());
        self.shards.note_status(node_at(index), replicas);
        if let Some(installed) = view.as_ref().and_then(|status| status.report.installed) {
            self.snapshots.note_status(node_at(index), installed);
        }

        // The lock keeps the focus from moving until the status is stored.
        let mut views = self.views.lock();
        if let Some((status, shard)) = view.as_mut().zip(self.shards.focus()) {
            status.narrow_to(&shard);
        }
        if let Some(status) = &view {
            self.responded_at.lock()[index] = Some(polled_at);
            if status.report.leads {
                self.claimed_at.lock().entry(index).or_insert(polled_at);
            } else {
                self.claimed_at.lock().remove(&index);
            }
        }
        views[index] = view;
        drop(views);

        // If a step has requested new statuses since the previous poll began, wake that step.
        let previous = self.polled_at.lock()[index].replace(polled_at);
        if previous < *self.requested_at.lock() {
            self.doorbell.ring();
        }
    }

    /// Makes the statuses describe the shard whose `turn` it is, and returns its name.
    pub(super) fn focus_on_shard(&self, turn: u64) -> Option<String> {
        let mut views = self.views.lock();
        let shard = self.shards.take_turn(turn)?;
        for status in views.iter_mut().flatten() {
            status.narrow_to(&shard);
        }
        Some(shard)
    }

    /// Asks for a new status of every node.
    pub(super) fn request_polls(&self) {
        *self.requested_at.lock() = Some(Instant::now());
        self.wake.notify_waiters();
    }

    /// Returns true if a status has been requested since a poll began at `polled_at`.
    pub(super) fn wants_poll_after(&self, polled_at: Instant) -> bool {
        *self.requested_at.lock() > Some(polled_at)
    }

    /// Returns the zero-based index and the term of the default group's leader with the highest
    /// term.
    pub(crate) fn leader(&self) -> Option<(usize, u64)> {
        let mut leaders = self.leaders().into_iter();
        leaders.find(|(index, _)| !self.other_groups.contains(&node_at(*index)))
    }

    /// Returns the index and term of every node that claims leadership, highest term first.
    /// Without terms, the newest claim comes first.
    fn leaders(&self) -> Vec<(usize, u64)> {
        let views = self.views.lock();
        let leaders = views.iter().enumerate().filter_map(|(node, view)| {
            view.as_ref()
                .filter(|view| view.report.leads)
                .map(|view| (node, view.report.term))
        });
        let mut leaders: Vec<_> = leaders.collect();

        let claimed_at = self.claimed_at.lock();
        leaders.sort_by_key(|(node, term)| Reverse((*term, claimed_at.get(node), *node)));
        leaders
    }
}

impl Observer for ClusterView {
    fn leader(&self) -> Option<Node> {
        Observer::leaders(self).first().copied()
    }

    fn leaders(&self) -> Vec<Node> {
        self.attend();
        let leaders = ClusterView::leaders(self).into_iter();
        let substitutes = self.substitutes.iter().map(SubstituteLeader::now);
        leaders
            .map(|(index, _)| node_at(index))
            .chain(substitutes)
            .collect()
    }

    fn clock_told(&self, node: Node) -> Option<ClockReport> {
        self.attend();
        self.clock_reports
            .lock()
            .get(index_of(node))
            .copied()
            .flatten()
    }

    fn serving(&self, node: Node, pid: u32) -> bool {
        let views = self.views.lock();
        // If the target does not report its pid, trust the response: the previous process was seen
        // to exit.
        let view = views[index_of(node)].as_ref();
        view.is_some_and(|view| view.report.pid.is_none_or(|reported| reported == pid))
    }

    fn serves_since(&self, node: Node, _pid: u32, since: Instant) -> bool {
        let index = index_of(node);
        // Read the time first. It is stored after the view, so the view is at least as recent.
        let is_fresh = self.polled_at.lock()[index].is_some_and(|polled_at| polled_at > since);
        is_fresh && self.views.lock()[index].is_some()
    }

    fn events(&self) -> Option<&EventTraps> {
        Some(&self.traps)
    }

    fn protocol_traps(&self) -> Option<&ProtocolTraps> {
        Some(&self.protocol_traps)
    }

    fn log_index(&self, node: Node) -> Option<u64> {
        let report = self.view(node)?;
        Some(report.last.max(report.applied.unwrap_or(0)))
    }

    fn shard_members(&self) -> Option<Vec<Node>> {
        Some(self.shards.focused()?.members)
    }

    fn is_abandoned(&self) -> bool {
        self.abandoned.is_cancelled()
    }

    fn is_decided(&self) -> bool {
        self.decided.is_cancelled()
    }

    fn is_dead(&self) -> bool {
        self.dead.is_cancelled()
    }
}

/// Returns the check of the voters in the group that accepts admin commands, or one that does
/// nothing if the plan does not ask for it.
fn member_watch(plan: &Plan) -> MemberWatch {
    if !plan.watches_members() {
        return MemberWatch::default();
    }
    let topology = plan.cluster.topology();
    let group = topology.admin_group();
    let nodes = Node::first(plan.processes()).filter(|node| topology.contains(group, *node));
    let voters = BTreeSet::from_iter(topology.members(Some(group)));
    MemberWatch::new(nodes.collect(), voters)
}

fn index_of(node: Node) -> usize {
    usize::from(node.0) - 1
}

pub(super) fn node_at(index: usize) -> Node {
    Node(u16::try_from(index + 1).expect("at most 50 nodes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(leads: bool, term: u64) -> Status {
        let mut status = Status::default();
        status.report.leads = leads;
        status.report.term = term;
        status
    }

    /// Returns a view in which each node has just reported its status.
    fn cluster_of(statuses: [Option<Status>; 3]) -> ClusterView {
        let cluster = ClusterView::new(3);
        for (index, status) in statuses.into_iter().enumerate() {
            cluster.update(index, Instant::now(), status);
        }
        cluster
    }

    #[test]
    fn newest_claim_wins_without_terms() {
        let cluster = cluster_of([status(false, 0), status(false, 0), status(true, 0)].map(Some));
        let later = Instant::now() + Duration::from_secs(1);
        cluster.update(0, later, Some(status(true, 0)));
        cluster.update(2, later, None);
        cluster.update(2, later, Some(status(true, 0)));
        assert_eq!(cluster.leader(), Some((0, 0)));
    }

    #[test]
    fn leader_with_the_highest_term_wins() {
        assert_eq!(ClusterView::new(3).leader(), None);
        let cluster = cluster_of([status(true, 3), status(false, 9), status(true, 4)].map(Some));
        assert_eq!(cluster.leader(), Some((2, 4)));
        assert_eq!(Observer::leaders(&cluster), [Node(3), Node(1)]);
    }

    #[test]
    fn freshness_requires_a_new_poll_of_every_node() {
        let cluster = ClusterView::new(2);
        let moment = Instant::now();
        let later = moment + Duration::from_millis(1);
        assert!(!cluster.is_from_after(moment), "no node has been polled");
        cluster.update(0, later, None);
        cluster.update(1, moment, None);
        assert!(!cluster.is_from_after(moment), "the poll of n2 is too old");
        cluster.update(1, later, None);
        assert!(cluster.is_from_after(moment));
    }

    #[test]
    fn any_response_after_the_kill_counts_as_serving() {
        let cluster = ClusterView::new(1);
        let killed = Instant::now();
        let moment = Duration::from_millis(50);
        let [before, since] = [killed - moment, killed + moment];
        let view = |pid| {
            let mut status = status(false, 1);
            status.report.pid = pid;
            Some(status)
        };
        let serves = || cluster.serves_since(Node(1), 7, killed);
        assert!(!serves(), "the node has not been polled");
        for pid in [None, Some(7), Some(8)] {
            cluster.update(0, before, view(pid));
            assert!(!serves(), "the response may come from the killed process");
            cluster.update(0, since, None);
            assert!(!serves());
            cluster.update(0, since, view(pid));
            assert!(serves());
        }
    }

    #[test]
    fn orphaned_majority_promotes_the_longest_log() {
        let view = |silent_ms: Option<u64>, last| {
            let mut status = status(silent_ms.is_none(), 1);
            status.report.silent_ms = silent_ms;
            status.report.last = last;
            Some(status)
        };
        for (first, second, expected) in [
            (view(None, 9), view(Some(600), 7), [false, false, true]),
            (None, view(Some(600), 8), [false, true, false]),
            (view(None, 9), view(Some(20), 7), [false; 3]),
        ] {
            let cluster = cluster_of([first, second, view(Some(700), 8)]);
            let is_successor = |index| cluster.is_successor(index, Duration::from_millis(500));
            assert_eq!([0, 1, 2].map(is_successor), expected);
        }
    }
}
