//! Delays a fault until one of its nodes reaches a crash point.
//!
//! ```text
//!   arm ─▶ only rare points ─▶ any point ─▶ restart the nodes ─▶ startup ─▶ no effect
//!                 └──────────────┴── a node is held ──────────────┴─▶ inject ─▶ release
//! ```
//!
//! Most points occur only while a node starts, which is why the nodes are restarted.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use super::{Abort, FaultResult, Injection, POLL_INTERVAL, at_least_one_ended, each};
use crate::{
    crash_point::{CrashPoint, PointTrigger},
    disk::crash_points::{CrashPoints, Trap},
    fault::{FaultKind, Selector, Targets},
    node::Node,
    process::State,
    proof::FaultEffect,
    text::spaced,
};

/// The time for which the first node is held, so that the fault's other nodes can reach the point.
const STRAGGLER_TIMEOUT: Duration = Duration::from_millis(300);

/// The longest wait for a rare point. A step without `for` has the duration of its whole run.
const RARE_WAIT_MAX: Duration = Duration::from_secs(10);

/// A crash point, and the nodes that were held at it, each with the path of its operation.
pub(super) type Reached = (CrashPoint, Vec<(Node, String)>);

/// The outcome of waiting for a point.
enum Waited {
    Reached(Reached),
    /// The fault's effect, and whether it is healed.
    Missed((FaultEffect, bool)),
}

impl<'a> Injection<'a> {
    pub(super) fn crash_points(&self) -> Option<&'a Arc<CrashPoints>> {
        self.disks().ok()?.crash_points()
    }

    /// Waits for `trigger` on one of `nodes`, and then injects the fault.
    pub(crate) fn at_point(
        &mut self,
        nodes: &BTreeSet<Node>,
        trigger: &PointTrigger,
    ) -> FaultResult {
        let points = self.crash_points();
        let points =
            points.ok_or_else(|| Abort::skipped("crash points need the simulated disk"))?;
        let fault = &self.planned.fault;
        let start = Instant::now();
        let is_first_start = fault.is_in_first_start();
        let holds_several = self.held_count(nodes) > 1;
        let half_duration = self.heal_at.saturating_duration_since(start) / 2;
        let trap = Trap {
            trigger: trigger.clone(),
            nodes: nodes.iter().map(|node| (*node, 0)).collect(),
            variety: format!("{} {holds_several}", fault.class().name()),
            seed: if is_first_start {
                self.driver.seed
            } else {
                self.seed_of(Node(0))
            },
            is_startup: is_first_start,
            rare_until: start + half_duration.min(RARE_WAIT_MAX),
            held: BTreeMap::new(),
        };
        points.arm(self.planned.id, trap);
        let waited = if is_first_start {
            self.await_first_start(points, nodes)
        } else {
            self.await_point(points, nodes, trigger)
        };
        let result = waited.and_then(|waited| match waited {
            Waited::Reached((point, mut paths)) => {
                paths.truncate(self.held_count(nodes));
                let (source, _) = paths[0];
                self.reached = Some((point, paths));
                self.inject_triggered(nodes, source)
            }
            Waited::Missed(outcome) => Ok(outcome),
        });
        self.release_trigger();
        result
    }

    /// Returns how many of `nodes` should reach the point.
    fn held_count(&self, nodes: &BTreeSet<Node>) -> usize {
        match self.planned.fault.selector {
            Some(Selector::That) => 1,
            _ => nodes.len(),
        }
    }

    /// Waits briefly for one node to reach the point. If one does, gives the others time to follow.
    fn poll_point(&self, points: &CrashPoints, nodes: &BTreeSet<Node>) -> Option<Reached> {
        points.await_held(self.planned.id, 1, POLL_INTERVAL)?;
        points.await_held(self.planned.id, self.held_count(nodes), STRAGGLER_TIMEOUT)
    }

    /// Waits for the point until `nodes`, which were started at `since`, serve or have exited.
    fn await_point_in_startup(
        &self,
        points: &CrashPoints,
        nodes: &BTreeSet<Node>,
        since: Instant,
    ) -> Result<Option<Reached>, Abort> {
        let processes = self.processes()?;
        let is_starting = |node: &Node| match processes.state(*node) {
            State::Running { pid } => !self.driver.observer.serves_since(*node, pid, since),
            _ => false,
        };
        let mut reached = None;
        while reached.is_none()
            && nodes.iter().any(is_starting)
            && since.elapsed() < self.driver.timeouts.serving
        {
            reached = self.poll_point(points, nodes);
        }
        Ok(reached)
    }

    /// Starts the nodes that are not running yet, and waits for the point. The caller of the
    /// injector completes the first start, so the nodes stay down after the crash.
    fn await_first_start(
        &self,
        points: &CrashPoints,
        nodes: &BTreeSet<Node>,
    ) -> Result<Waited, Abort> {
        let processes = self.processes()?;
        let since = Instant::now();
        let scope = self.planned.fault.scope.as_deref();
        for node in self.driver.model.topology.members(scope) {
            if matches!(processes.state(node), State::Absent | State::Ended { .. }) {
                let started = processes.start(node);
                started.map_err(|error| Abort::failed(error.to_string()))?;
            }
        }
        let missed = FaultEffect::NoEffect("the first start ended before the point".to_owned());
        let reached = self.await_point_in_startup(points, nodes, since)?;
        Ok(reached.map_or(Waited::Missed((missed, true)), Waited::Reached))
    }

    /// Waits for the point for the fault's duration. If it is not reached, restarts the nodes and
    /// waits for it during their startup.
    fn await_point(
        &mut self,
        points: &CrashPoints,
        nodes: &BTreeSet<Node>,
        trigger: &PointTrigger,
    ) -> Result<Waited, Abort> {
        let id = self.planned.id;
        while !self.is_over() {
            if let Some(reached) = self.poll_point(points, nodes) {
                return Ok(Waited::Reached(reached));
            }
        }
        let missed = match trigger {
            PointTrigger::New => "no new crash point was reached".to_owned(),
            PointTrigger::Nth(..) => format!("the point {trigger} was not reached"),
        };
        // A disk fault skips the restart, so that it can test targets that do not survive a kill.
        if self.driver.stop.is_requested() || self.planned.fault.class() == FaultKind::Disk {
            return Ok(Waited::Missed((FaultEffect::NoEffect(missed), true)));
        }
        let processes = self.processes()?;
        let all = Vec::from_iter(nodes.iter().copied());
        let nodes = &match self.held_count(nodes) {
            1 => Targets::One.among(&all, None, self.seed_of(Node(0))),
            _ => nodes.clone(),
        };
        self.injecting_at(
            nodes,
            &format!("restart {} to reach the point", spaced(nodes)),
        );
        self.window_ns = Some(((self.driver.clock)(), (self.driver.clock)()));
        let killed = at_least_one_ended(each(nodes, |node| processes.kill(node)));
        let (mut killed, mut failures) = killed?;
        points.restart_count(id, nodes);
        let since = Instant::now();
        // `restart_all` below reports a node that cannot be started.
        drop(each(nodes, |node| processes.start(node)));
        if let Some(reached) = self.await_point_in_startup(points, nodes, since)? {
            return Ok(Waited::Reached(reached));
        }
        points.disarm(id);
        // A node that crashed in its startup stays down, and is reported as an unexpected exit.
        killed.retain(|process| !matches!(processes.state(process.node), State::Died(_)));
        self.restart_all(processes, &mut killed, &mut failures);
        self.healing();
        Ok(Waited::Missed(failures.conclude(if failures.is_empty() {
            FaultEffect::NoEffect(format!("{missed}, even in a restart"))
        } else {
            FaultEffect::Indeterminate(format!("{missed}; {failures}"))
        })))
    }
}
