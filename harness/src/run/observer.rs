//! Looks at every node from inside its own namespace, where no fault is in the way.
//!
//! Tells the nemesis who leads and who serves, and takes down who led when. What it sees is for
//! aiming and for the eye; no verdict rests on it. Where the plan asks for it, it also plays the
//! operator of a target whose leaders are promoted from outside ([`ClusterView::is_successor`]).

use super::RunSetting;
use super::error::RunError;
use super::namespace::spawn_inside;
use super::recorder::{Recorder, Recording};
use super::recording::Recordings;
use super::rig::Rig;
use crate::clock::RunClock;
use crate::evidence::{ClockReading, Observation};
use crate::plan::Plan;
use crate::target::{ClockOffset, Probe, Target, View};
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::clock::{Clocks, VdsoClocks};
use ordeal_nemesis::lever::{ClockReport, Observer};
use ordeal_nemesis::network::Namespace;
use ordeal_workloads::seed;
use parking_lot::Mutex;
use rand::RngExt;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

/// Where nobody says who leads, another node stands for the leader after so long.
const STAND_IN_FOR: Duration = Duration::from_secs(5);

/// What every node said of itself last; `None` where it does not answer.
#[derive(Debug, Default)]
pub(crate) struct ClusterView {
    views: Mutex<Vec<Option<View>>>,
    /// When the look at each node began from which its view is.
    begun: Mutex<Vec<Option<Instant>>>,
    /// What each said of its wall clock last.
    clock_reports: Mutex<Vec<Option<ClockReport>>>,
    /// Who stands for the leader, where nobody says who leads.
    stand_ins: Option<StandIns>,
}

/// Nodes that stand for a leader that nobody names: the only primary, or one after another.
#[derive(Clone, Copy, Debug)]
struct StandIns {
    primary: Option<Node>,
    seed: u64,
    since: Instant,
}

impl StandIns {
    fn now(self, nodes: usize) -> Option<usize> {
        if let Some(primary) = self.primary {
            return Some(usize::from(primary.0) - 1);
        }
        let turn = self.since.elapsed().as_secs() / STAND_IN_FOR.as_secs();
        let mut rng = seed::derive(self.seed, "stand-in", turn);
        (nodes > 0).then(|| rng.random_range(0..nodes))
    }
}

impl ClusterView {
    /// So many nodes, none of which has been looked at.
    pub(crate) fn new(nodes: u16) -> Self {
        ClusterView {
            views: Mutex::new(vec![None; usize::from(nodes)]),
            begun: Mutex::new(vec![None; usize::from(nodes)]),
            clock_reports: Mutex::new(vec![None; usize::from(nodes)]),
            stand_ins: None,
        }
    }

    /// The nodes of that plan, with stand-ins where the target does not say who leads.
    pub(super) fn of(plan: &Plan, target: &dyn Target) -> Self {
        let stand_ins = (!target.tells_leader()).then(|| StandIns {
            primary: plan.only_primary(),
            seed: plan.seed,
            since: Instant::now(),
        });
        ClusterView {
            stand_ins,
            ..ClusterView::new(plan.processes())
        }
    }

    /// Whether nodes say who leads.
    pub(super) fn names_leaders(&self) -> bool {
        self.stand_ins.is_none()
    }

    /// The nodes whose defects differ from those asked for, with what they say.
    pub(crate) fn other_defects(&self, asked: &[String]) -> Option<(Node, Vec<String>)> {
        let views = self.views.lock();
        let set = |defects: &[String]| defects.iter().cloned().collect::<BTreeSet<String>>();
        views.iter().enumerate().find_map(|(place, view)| {
            let defects = &view.as_ref()?.defects;
            (set(defects) != set(asked)).then(|| (node_at(place), defects.clone()))
        })
    }

    /// Whether an operator would promote this node now: a majority of all nodes have not heard
    /// who leads them for so long, and of these it has the most. The rule of a sentinel: what the
    /// old primary thinks of itself does not count.
    fn is_successor(&self, place: usize, after: Duration) -> bool {
        let views = self.views.lock();
        let nodes = views.iter().enumerate();
        let orphans = nodes.filter_map(|(node, view)| {
            let silent_ms = view.as_ref()?.silent_ms?;
            let last = view.as_ref()?.last;
            (u128::from(silent_ms) >= after.as_millis()).then_some((last, Reverse(node)))
        });
        let orphans: Vec<_> = orphans.collect();
        let successor = orphans.iter().max().map(|(_, Reverse(node))| *node);
        orphans.len() > views.len() / 2 && successor == Some(place)
    }

    /// What that node said of itself last.
    pub(super) fn view(&self, node: Node) -> Option<View> {
        self.views
            .lock()
            .get(usize::from(node.0) - 1)
            .cloned()
            .flatten()
    }

    /// Whether every view is from a look that began after that moment.
    pub(super) fn is_from_after(&self, moment: Instant) -> bool {
        let is_fresh = |begun: &Option<Instant>| begun.is_some_and(|begun| begun > moment);
        self.begun.lock().iter().all(is_fresh)
    }

    fn take(&self, place: usize, begun: Instant, view: Option<View>) {
        self.views.lock()[place] = view;
        self.begun.lock()[place] = Some(begun);
    }

    /// The leader of the highest term, counted from 0, with that term.
    pub(crate) fn leader(&self) -> Option<(usize, u64)> {
        self.leaders().first().copied()
    }

    /// All who say that they lead, with their terms; the highest first.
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
        let leaders = leaders.map(|(place, _)| place);
        let stand_in = self
            .stand_ins
            .and_then(|all| all.now(self.views.lock().len()));
        leaders.chain(stand_in).map(node_at).collect()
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
        // A target that does not tell its pid is believed: its predecessor was seen to be gone.
        let view = views[usize::from(node.0) - 1].as_ref();
        view.is_some_and(|view| view.pid.is_none_or(|serves| serves == pid))
    }

    fn serves_since(&self, node: Node, _pid: u32, since: Instant) -> bool {
        let place = usize::from(node.0) - 1;
        // The time first: it is taken down after the view, so that this one is no older.
        let is_fresh = self.begun.lock()[place].is_some_and(|begun| begun > since);
        is_fresh && self.views.lock()[place].is_some()
    }
}

fn node_at(place: usize) -> Node {
    Node(u16::try_from(place + 1).expect("at most 50 nodes"))
}

/// The threads that look at the nodes.
pub(super) struct ClusterObservers {
    stop: CancellationToken,
    threads: Vec<JoinHandle<()>>,
}

impl ClusterObservers {
    /// Starts looking at every node, from inside its own namespace.
    ///
    /// # Errors
    /// If a thread or a client cannot be made.
    pub(super) fn start(
        rig: &Rig,
        setting: &RunSetting,
        plan: &Plan,
        cluster: &Arc<ClusterView>,
        recordings: &Recordings,
    ) -> Result<Self, RunError> {
        let (stop, times) = (CancellationToken::new(), setting.target.times());
        let mut threads = Vec::new();
        for node in Node::first(rig.network.nodes()) {
            let place = usize::from(node.0) - 1;
            let probe = setting
                .target
                .probe(rig.client_addresses[place], times.look)?;
            let inside = rig.network.namespace(node);
            let readings = recordings.clocks.as_ref().map(Recording::recorder);
            let observer = NodeObserver {
                node,
                probe,
                namespace: inside.clone(),
                every: times.every,
                promote_after: plan.promote_after.map(|after| after.0),
                cluster: cluster.clone(),
                clock: setting.clock,
                lines: recordings.cluster.recorder(),
                clocks: rig.clocks.clone().zip(readings),
            };
            let (name, stop) = (format!("observer {node}"), stop.clone());
            let thread = spawn_inside(inside, &name, async move || observer.run(&stop).await);
            threads.push(thread.map_err(|source| RunError::Thread { name, source })?);
        }
        Ok(ClusterObservers { stop, threads })
    }

    /// Stops looking.
    pub(super) fn stop(self) {
        self.stop.cancel();
        for thread in self.threads {
            // A panic of an observer only ends its own line of observations.
            drop(thread.join());
        }
    }
}

/// Looks at one node, from a thread inside its namespace.
struct NodeObserver {
    node: Node,
    probe: Box<dyn Probe>,
    namespace: Namespace,
    /// Between two looks.
    every: Duration,
    /// When to promote it; never, where the target elects its leaders.
    promote_after: Option<Duration>,
    cluster: Arc<ClusterView>,
    clock: RunClock,
    lines: Recorder<Observation>,
    /// The wall clocks and their record, where faults make them wrong.
    clocks: Option<(Arc<VdsoClocks>, Recorder<ClockReading>)>,
}

impl NodeObserver {
    async fn run(mut self, stop: &CancellationToken) {
        let place = usize::from(self.node.0) - 1;
        let (mut last, mut entered) = (None, self.namespace.renewals());
        while !stop.is_cancelled() {
            // A power loss replaces the namespace. If entering fails, the next look tries again.
            let renewals = self.namespace.renewals();
            if renewals != entered && self.namespace.enter().is_ok() {
                entered = renewals;
            }
            let (begun, asked) = (Instant::now(), self.clock.now());
            let view = self.probe.look().await;
            self.record_clock(place, asked, view.as_ref().and_then(|view| view.ahead));
            let seen = view.as_ref().map(|view| (view.role.clone(), view.term));
            if last.as_ref() != Some(&seen) {
                let (role, term) = seen.clone().unzip();
                self.record(role.unwrap_or_else(|| "silent".to_owned()), term);
                last = Some(seen);
            }
            self.cluster.take(place, begun, view);
            if let Some(after) = self.promote_after
                && self.cluster.is_successor(place, after)
            {
                // A node that cannot be promoted is asked again at the next look.
                let role = match self.probe.promote().await {
                    Ok(epoch) => format!("promoted to epoch {epoch}"),
                    Err(why) => format!("not promoted: {why}"),
                };
                self.record(role, None);
            }
            let _ = tokio::time::timeout(self.every, stop.cancelled()).await;
        }
    }

    fn record(&self, role: String, term: Option<u64>) {
        self.lines.record(Observation {
            time: self.clock.now(),
            node: self.node.to_string(),
            role,
            term,
        });
    }

    /// Records what the node said of its wall clock, and what stands in its memory now.
    fn record_clock(&self, place: usize, asked: Time, ahead: Option<ClockOffset>) {
        self.cluster.clock_reports.lock()[place] = ahead.map(|ahead| ClockReport {
            asked_ns: asked.0,
            answered_ns: self.clock.now().0,
            ahead_ns: ahead.ns,
            within_ns: ahead.within_ns,
        });
        let Some((clocks, lines)) = &self.clocks else {
            return;
        };
        // What cannot be read is the injector's to tell of; here it is a gap.
        let set = clocks.read(self.node).ok().flatten();
        if set.is_some() || ahead.is_some() {
            lines.record(ClockReading {
                time: asked,
                node: self.node.to_string(),
                pid: set.map(|reading| reading.pid),
                set_ns: set.map(|reading| reading.ahead_ns),
                told_ns: ahead.map(|ahead| ahead.ns),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_two_leaders_the_one_of_the_higher_term_counts() {
        let cluster = ClusterView::new(3);
        assert_eq!(cluster.leader(), None);
        let view = |leads, term| {
            Some(View {
                role: "x".into(),
                leads,
                term,
                ..View::default()
            })
        };
        *cluster.views.lock() = vec![view(true, 3), view(false, 9), view(true, 4)];
        assert_eq!(cluster.leader(), Some((2, 4)));
        assert_eq!(Observer::leaders(&cluster), [Node(3), Node(1)]);
    }

    #[test]
    fn views_are_fresh_when_the_last_of_them_is() {
        let cluster = ClusterView::new(2);
        let moment = Instant::now();
        let later = moment + Duration::from_millis(1);
        assert!(!cluster.is_from_after(moment), "nobody has looked");
        cluster.take(0, later, None);
        cluster.take(1, moment, None);
        assert!(!cluster.is_from_after(moment), "n2 was looked at before");
        cluster.take(1, later, None);
        assert!(cluster.is_from_after(moment));
    }

    #[test]
    fn a_node_is_back_when_it_has_answered_since_whichever_process_does() {
        let cluster = ClusterView::new(1);
        let killed = Instant::now();
        let moment = Duration::from_millis(50);
        let [before, since] = [killed - moment, killed + moment];
        let view = |pid| {
            Some(View {
                role: "x".into(),
                leads: false,
                term: 1,
                pid,
                ..View::default()
            })
        };
        let serves = || cluster.serves_since(Node(1), 7, killed);
        assert!(!serves(), "nobody has looked");
        for pid in [None, Some(7), Some(8)] {
            cluster.take(0, before, view(pid));
            assert!(!serves(), "it may be the one that was killed");
            cluster.take(0, since, None);
            assert!(!serves());
            cluster.take(0, since, view(pid));
            assert!(serves());
        }
    }

    #[test]
    fn a_majority_without_its_primary_gets_the_one_that_has_the_most() {
        let cluster = ClusterView::new(3);
        let view = |silent_ms: Option<u64>, last| {
            Some(View {
                role: "x".into(),
                leads: silent_ms.is_none(),
                term: 1,
                silent_ms,
                last,
                ..View::default()
            })
        };
        let is_successor = |place| cluster.is_successor(place, Duration::from_millis(500));
        *cluster.views.lock() = vec![view(None, 9), view(Some(600), 7), view(Some(700), 8)];
        assert_eq!([0, 1, 2].map(is_successor), [false, false, true]);
        *cluster.views.lock() = vec![None, view(Some(600), 8), view(Some(700), 8)];
        assert_eq!([0, 1, 2].map(is_successor), [false, true, false]);
        *cluster.views.lock() = vec![view(None, 9), view(Some(20), 7), view(Some(700), 8)];
        assert_eq!([0, 1, 2].map(is_successor), [false; 3]);
    }
}
