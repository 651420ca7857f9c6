//! Delays a fault until one of its nodes reaches a crash point: the moment just before or after a
//! disk operation. A *trap* in the simulated disk holds the node there until the fault is active.
//!
//! ```text
//!   arm ─▶ only rare points ─▶ any point ─▶ restart the nodes ─▶ startup ─▶ no effect
//!                 └──────────────┴── a node is held ──────────────┴─▶ inject ─▶ release
//! ```
//!
//! The trigger `at new-point` accepts only rarely reached points for the first half of its wait.
//! Most points occur only while a node starts, so if none is reached, the nodes are restarted.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use super::Waited;
use crate::{
    crash_point::PointTrigger,
    disk::crash_points::{CrashPoints, Trap},
    fault::{
        FaultKind, Selector, Targets,
        injection::{
            context::{FaultContext, POLL_INTERVAL},
            origin::ReachedPoint,
            outcome::{Abort, Outcome, at_least_one_ended, each},
            recorder::Recorder,
            restarter::Restarter,
            timer::HealTimer,
        },
    },
    node::Node,
    process::{Lifecycle, State},
    proof::FaultEffect,
    text::spaced,
};

/// The time for which the first node is held, so that the fault's other nodes can reach the point.
const STRAGGLER_TIMEOUT: Duration = Duration::from_millis(300);

/// The longest wait for a rare point. Half of the duration can be far too long, because a
/// scenario's fault without a `for` clause has the duration of the whole run.
const RARE_WAIT_MAX: Duration = Duration::from_secs(10);

/// A trap for one crash point.
pub(crate) struct PointWait<'a> {
    context: FaultContext<'a>,
    points: &'a CrashPoints,
    trigger: &'a PointTrigger,
    /// The nodes that can reach the point.
    nodes: BTreeSet<Node>,
    /// The number of them that should be held there.
    wanted_count: usize,
}

impl<'a> PointWait<'a> {
    /// Arms a trap for `trigger` on the disks of `nodes`.
    pub(super) fn arm(
        context: FaultContext<'a>,
        nodes: &BTreeSet<Node>,
        trigger: &'a PointTrigger,
        timer: &HealTimer<'_>,
    ) -> Result<Self, Abort> {
        let Some(points) = context.crash_points() else {
            return Err(Abort::skipped("crash points need the simulated disk"));
        };
        let fault = context.fault();
        // A fault on `that` affects only the first node to reach the point.
        let wanted_count = match fault.selector {
            Some(Selector::That) => 1,
            _ => nodes.len(),
        };

        let now = Instant::now();
        let half_duration = timer.heal_at().saturating_duration_since(now) / 2;
        let holds_several = wanted_count > 1;
        let trap = Trap {
            trigger: trigger.clone(),
            nodes: nodes.iter().map(|node| (*node, 0)).collect(),
            // `at new-point` skips the points that a fault of the same variety has already tested.
            // Crashes of one node and of several count as different varieties.
            variety: format!("{} {holds_several}", fault.class().name()),
            seed: if fault.is_in_first_start() {
                context.driver.seed
            } else {
                context.seed()
            },
            is_startup: fault.is_in_first_start(),
            rare_until: now + half_duration.min(RARE_WAIT_MAX),
            held: BTreeMap::new(),
        };
        points.arm(context.id(), trap);

        Ok(Self {
            context,
            points,
            trigger,
            nodes: nodes.clone(),
            wanted_count,
        })
    }

    /// Waits for the point for the fault's duration. If it is not reached, restarts the nodes and
    /// waits for it during their startup.
    pub(super) fn wait(
        &self,
        timer: &HealTimer<'_>,
        recorder: &mut Recorder,
    ) -> Result<Waited, Abort> {
        if self.context.fault().is_in_first_start() {
            return self.wait_in_first_start(recorder);
        }

        while !timer.is_over() {
            if let Some(reached) = self.poll() {
                return Ok(held_at(reached, recorder));
            }
        }

        // A disk fault skips the restart, so that it can test targets that do not survive a kill.
        if self.context.is_stopping() || self.context.fault().class() == FaultKind::Disk {
            return Ok(Waited::Missed(Outcome::no_effect(self.missed_reason())));
        }
        self.wait_in_restart(recorder)
    }

    /// Starts the nodes that are not running yet, and waits for the point while the cluster starts
    /// for the first time. The nodes stay down after the crash, until the harness starts them.
    fn wait_in_first_start(&self, recorder: &mut Recorder) -> Result<Waited, Abort> {
        let processes = self.context.processes()?;
        let started = Instant::now();
        for node in self.context.scope_members() {
            if matches!(processes.state(node), State::Absent | State::Ended { .. }) {
                let result = processes.start(node);
                result.map_err(|error| Abort::failed(error.to_string()))?;
            }
        }

        let reached = self.poll_during_startup(processes, &self.nodes, started);
        Ok(match reached {
            Some(reached) => held_at(reached, recorder),
            None => Waited::Missed(Outcome::no_effect("the first start ended before the point")),
        })
    }

    /// Kills and restarts as many nodes as should reach the point, and waits for it while they
    /// start. The restart disturbs the cluster, so the fault is reported as active from then on.
    fn wait_in_restart(&self, recorder: &mut Recorder) -> Result<Waited, Abort> {
        let context = self.context;
        let processes = context.processes()?;
        let nodes = self.nodes_to_restart();

        let action = format!("restart {} to reach the point", spaced(&nodes));
        let listed = nodes.iter().copied().collect();
        recorder.announce(context, listed, Vec::new(), &action);
        recorder.open_window(context.now_ns());
        recorder.extend_window(context);

        let kills = each(&nodes, |node| processes.kill(node));
        let (mut killed, mut failures) = at_least_one_ended(kills)?;
        self.points.restart_count(context.id(), &nodes);

        let started = Instant::now();
        for node in &nodes {
            // `restart_all` below reports a node that cannot be started.
            let _ = processes.start(*node);
        }
        if let Some(reached) = self.poll_during_startup(processes, &nodes, started) {
            return Ok(held_at(reached, recorder));
        }

        // A node that crashed in its startup stays down, and is reported as an unexpected exit.
        self.points.disarm(context.id());
        killed.retain(|process| !matches!(processes.state(process.node), State::Died(_)));
        Restarter::new(context, processes).restart_all(&mut killed, &mut failures);
        recorder.start_healing(context);

        let missed = self.missed_reason();
        let effect = if failures.is_empty() {
            FaultEffect::NoEffect(format!("{missed}, even in a restart"))
        } else {
            FaultEffect::Indeterminate(format!("{missed}; {failures}"))
        };
        Ok(Waited::Missed(failures.conclude(effect)))
    }

    /// Returns all of the fault's nodes, or a random one if only one should reach the point.
    fn nodes_to_restart(&self) -> BTreeSet<Node> {
        if self.wanted_count != 1 {
            return self.nodes.clone();
        }
        let candidates = Vec::from_iter(self.nodes.iter().copied());
        Targets::One.among(&candidates, None, self.context.seed())
    }

    /// Waits briefly for one node to reach the point. If one does, gives the others time to follow.
    fn poll(&self) -> Option<ReachedPoint> {
        let id = self.context.id();
        self.points.await_held(id, 1, POLL_INTERVAL)?;

        let held = self
            .points
            .await_held(id, self.wanted_count, STRAGGLER_TIMEOUT);
        let (point, mut paths) = held?;
        paths.truncate(self.wanted_count);
        Some(ReachedPoint { point, paths })
    }

    /// Polls for the point until each of `nodes` serves or has exited.
    fn poll_during_startup(
        &self,
        processes: &dyn Lifecycle,
        nodes: &BTreeSet<Node>,
        started: Instant,
    ) -> Option<ReachedPoint> {
        let driver = self.context.driver;
        let is_starting = |node: &Node| match processes.state(*node) {
            State::Running { pid } => !driver.observer.serves_since(*node, pid, started),
            _ => false,
        };

        while nodes.iter().any(is_starting) && started.elapsed() < driver.timeouts.serving {
            if let Some(reached) = self.poll() {
                return Some(reached);
            }
        }
        None
    }

    fn missed_reason(&self) -> String {
        match self.trigger {
            PointTrigger::New => "no new crash point was reached".to_owned(),
            PointTrigger::Nth(..) => format!("the point {} was not reached", self.trigger),
        }
    }
}

/// Records the point, and returns the first of the nodes that are held there.
fn held_at(reached: ReachedPoint, recorder: &mut Recorder) -> Waited {
    let (source, _) = reached.paths[0];
    recorder.origin.record_point(reached);
    Waited::Held(source)
}
