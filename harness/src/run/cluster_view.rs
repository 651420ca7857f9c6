//! The latest status of every node, which observers write and faults read.

use crate::plan::Plan;
use crate::target::{NodeReport, Target};
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::{ClockReport, Observer};
use ordeal_workloads::seed;
use parking_lot::Mutex;
use rand::RngExt;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// The time for which one node acts as the substitute leader, if the target does not report its
/// leader.
const SUBSTITUTE_PERIOD: Duration = Duration::from_secs(5);

/// The latest status of every node.
#[derive(Debug, Default)]
pub(crate) struct ClusterView {
    /// Each node's latest status, or `None` if it did not respond.
    views: Mutex<Vec<Option<NodeReport>>>,
    /// The start time of the poll that produced each entry of `views`.
    polled_at: Mutex<Vec<Option<Instant>>>,
    /// Each node's latest report of its wall clock.
    clock_reports: Mutex<Vec<Option<ClockReport>>>,
    /// Set if the target does not report its leader.
    substitute: Option<SubstituteLeader>,
}

/// Selects the node that faults treat as the leader if the target does not report one: the fixed
/// primary, or else a random node that changes periodically.
#[derive(Clone, Copy, Debug)]
struct SubstituteLeader {
    primary: Option<Node>,
    seed: u64,
    since: Instant,
}

impl SubstituteLeader {
    fn now(self, nodes: usize) -> Option<usize> {
        if let Some(primary) = self.primary {
            return Some(usize::from(primary.0) - 1);
        }
        let turn = self.since.elapsed().as_secs() / SUBSTITUTE_PERIOD.as_secs();
        let mut rng = seed::derive(self.seed, "stand-in", turn);
        (nodes > 0).then(|| rng.random_range(0..nodes))
    }
}

impl ClusterView {
    /// Creates a view of `nodes` nodes, none of which has been polled.
    pub(crate) fn new(nodes: u16) -> Self {
        ClusterView {
            views: Mutex::new(vec![None; usize::from(nodes)]),
            polled_at: Mutex::new(vec![None; usize::from(nodes)]),
            clock_reports: Mutex::new(vec![None; usize::from(nodes)]),
            substitute: None,
        }
    }

    /// Creates a view of the nodes of `plan`, with a substitute leader if `target` does not report
    /// one.
    pub(super) fn of(plan: &Plan, target: &dyn Target) -> Self {
        let substitute = (!target.tells_leader()).then(|| SubstituteLeader {
            primary: plan.fixed_primary(),
            seed: plan.seed,
            since: Instant::now(),
        });
        ClusterView {
            substitute,
            ..ClusterView::new(plan.processes())
        }
    }

    /// Returns true if the nodes report whether they are the leader.
    pub(super) fn reports_leader(&self) -> bool {
        self.substitute.is_none()
    }

    /// Returns the first node whose seeded defects differ from `planned`, with the defects that it
    /// reports.
    pub(crate) fn find_defect_mismatch(&self, planned: &[String]) -> Option<(Node, Vec<String>)> {
        let views = self.views.lock();
        let set = |defects: &[String]| defects.iter().cloned().collect::<BTreeSet<String>>();
        views.iter().enumerate().find_map(|(index, view)| {
            let defects = &view.as_ref()?.defects;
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
            let silent_ms = view.as_ref()?.silent_ms?;
            let last = view.as_ref()?.last;
            (u128::from(silent_ms) >= after.as_millis()).then_some((last, Reverse(node)))
        });
        let orphans: Vec<_> = orphans.collect();
        let successor = orphans.iter().max().map(|(_, Reverse(node))| *node);
        orphans.len() > views.len() / 2 && successor == Some(index)
    }

    /// Returns the latest status of `node`, or `None` if it did not respond.
    pub(super) fn view(&self, node: Node) -> Option<NodeReport> {
        self.views
            .lock()
            .get(usize::from(node.0) - 1)
            .cloned()
            .flatten()
    }

    /// Returns true if every node's status comes from a poll that started after `moment`.
    pub(super) fn is_from_after(&self, moment: Instant) -> bool {
        let is_fresh =
            |polled_at: &Option<Instant>| polled_at.is_some_and(|polled_at| polled_at > moment);
        self.polled_at.lock().iter().all(is_fresh)
    }

    /// Stores the latest wall-clock report of the node at `index`.
    pub(super) fn update_clock(&self, index: usize, report: Option<ClockReport>) {
        self.clock_reports.lock()[index] = report;
    }

    /// Stores the result of a poll of the node at `index`.
    pub(super) fn update(&self, index: usize, polled_at: Instant, view: Option<NodeReport>) {
        self.views.lock()[index] = view;
        self.polled_at.lock()[index] = Some(polled_at);
    }

    /// Returns the zero-based index and the term of the leader with the highest term.
    pub(crate) fn leader(&self) -> Option<(usize, u64)> {
        self.leaders().first().copied()
    }

    /// Returns the index and term of every node that claims leadership, highest term first.
    fn leaders(&self) -> Vec<(usize, u64)> {
        let views = self.views.lock();
        let leaders = views.iter().enumerate().filter_map(|(node, view)| {
            view.as_ref()
                .filter(|view| view.leads)
                .map(|view| (node, view.term))
        });
        let mut leaders: Vec<_> = leaders.collect();
        leaders.sort_by_key(|(node, term)| (Reverse(*term), Reverse(*node)));
        leaders
    }
}

impl Observer for ClusterView {
    fn leader(&self) -> Option<Node> {
        Observer::leaders(self).first().copied()
    }

    fn leaders(&self) -> Vec<Node> {
        let leaders = ClusterView::leaders(self).into_iter();
        let leaders = leaders.map(|(index, _)| index);
        let substitute = self
            .substitute
            .and_then(|all| all.now(self.views.lock().len()));
        leaders.chain(substitute).map(node_at).collect()
    }

    fn clock_told(&self, node: Node) -> Option<ClockReport> {
        self.clock_reports
            .lock()
            .get(usize::from(node.0) - 1)
            .copied()
            .flatten()
    }

    fn serving(&self, node: Node, pid: u32) -> bool {
        let views = self.views.lock();
        // If the target does not report its pid, trust the response: the previous process was seen
        // to exit.
        let view = views[usize::from(node.0) - 1].as_ref();
        view.is_some_and(|view| view.pid.is_none_or(|serves| serves == pid))
    }

    fn serves_since(&self, node: Node, _pid: u32, since: Instant) -> bool {
        let index = usize::from(node.0) - 1;
        // Read the time first. It is stored after the view, so the view is at least as recent.
        let is_fresh = self.polled_at.lock()[index].is_some_and(|polled_at| polled_at > since);
        is_fresh && self.views.lock()[index].is_some()
    }
}

fn node_at(index: usize) -> Node {
    Node(u16::try_from(index + 1).expect("at most 50 nodes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_with_the_highest_term_wins() {
        let cluster = ClusterView::new(3);
        assert_eq!(cluster.leader(), None);
        let view = |leads, term| {
            Some(NodeReport {
                role: "x".into(),
                leads,
                term,
                ..NodeReport::default()
            })
        };
        *cluster.views.lock() = vec![view(true, 3), view(false, 9), view(true, 4)];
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
            Some(NodeReport {
                role: "x".into(),
                leads: false,
                term: 1,
                pid,
                ..NodeReport::default()
            })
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
        let cluster = ClusterView::new(3);
        let view = |silent_ms: Option<u64>, last| {
            Some(NodeReport {
                role: "x".into(),
                leads: silent_ms.is_none(),
                term: 1,
                silent_ms,
                last,
                ..NodeReport::default()
            })
        };
        let is_successor = |index| cluster.is_successor(index, Duration::from_millis(500));
        *cluster.views.lock() = vec![view(None, 9), view(Some(600), 7), view(Some(700), 8)];
        assert_eq!([0, 1, 2].map(is_successor), [false, false, true]);
        *cluster.views.lock() = vec![None, view(Some(600), 8), view(Some(700), 8)];
        assert_eq!([0, 1, 2].map(is_successor), [false, true, false]);
        *cluster.views.lock() = vec![view(None, 9), view(Some(20), 7), view(Some(700), 8)];
        assert_eq!([0, 1, 2].map(is_successor), [false; 3]);
    }
}
