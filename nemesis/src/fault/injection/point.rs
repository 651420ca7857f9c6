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
    time::{Duration, Instant},
};

use super::{Abort, FaultResult, Injection, POLL_INTERVAL, at_least_one_ended, each, widen};
use crate::{
    crash_point::{CrashPoint, PointTrigger},
    disk::crash_points::{CrashPoints, Trap},
    fault::FaultKind,
    node::Node,
    process::State,
    proof::{Confirmation, Effect, FaultEffect},
    text::spaced,
};

/// The time for which the first node is held, so that the fault's other nodes can reach the point.
const STRAGGLERS: Duration = Duration::from_millis(300);
/// The time for which the nodes stay down after a crash at a point.
const DOWNTIME: Duration = Duration::from_millis(100);

/// A crash point, and the nodes that were held at it, each with the path of its operation.
pub(super) type Reached = (CrashPoint, Vec<(Node, String)>);

/// The outcome of waiting for a point.
enum Waited {
    Reached(Reached),
    /// The fault's effect, and whether it is healed.
    Missed((Effect, bool)),
}

impl<'a> Injection<'a> {
    fn crash_points(&self) -> Option<&'a CrashPoints> {
        self.disks().ok()?.crash_points()
    }

    /// Waits for `trigger`, and then calls `inject`, which must call [`Injection::mark_active`]
    /// once the fault has taken effect.
    pub(crate) fn at_point(
        &mut self,
        nodes: &BTreeSet<Node>,
        trigger: &PointTrigger,
        inject: fn(&mut Self, &BTreeSet<Node>) -> FaultResult<FaultEffect>,
    ) -> FaultResult<FaultEffect> {
        let points = self.crash_points();
        let points =
            points.ok_or_else(|| Abort::skipped("crash points need the simulated disk"))?;
        let (class, start) = (self.planned.fault.class(), Instant::now());
        let wait = self.heal_at.saturating_duration_since(start);
        let trap = Trap {
            trigger: trigger.clone(),
            nodes: nodes.iter().map(|node| (*node, 0)).collect(),
            variety: format!("{} {}", class.name(), nodes.len() > 1),
            seed: self.seed_of(Node(0)),
            rare_until: start + wait / 2,
            held: BTreeMap::new(),
        };
        points.arm(self.planned.id, trap);
        let result = match self.await_point(points, nodes, trigger) {
            Ok(Waited::Reached(reached)) => {
                let now = Instant::now();
                self.reached = Some(reached);
                match class {
                    FaultKind::Disk => self.restart_duration(now),
                    _ => self.heal_at = now + DOWNTIME,
                }
                inject(self, nodes)
            }
            Ok(Waited::Missed(outcome)) => Ok(widen(outcome)),
            Err(abort) => Err(abort),
        };
        points.disarm(self.planned.id);
        let (mut effect, healed) = result?;
        if let FaultEffect::Installed(confirmation) = effect {
            effect = FaultEffect::Installed(self.with_point(confirmation));
        }
        Ok((effect, healed))
    }

    fn await_point(
        &mut self,
        points: &CrashPoints,
        nodes: &BTreeSet<Node>,
        trigger: &PointTrigger,
    ) -> Result<Waited, Abort> {
        let id = self.planned.id;
        let poll = || {
            points.await_held(id, 1, POLL_INTERVAL)?;
            points.await_held(id, nodes.len(), STRAGGLERS)
        };
        while !self.is_over() {
            if let Some(reached) = poll() {
                return Ok(Waited::Reached(reached));
            }
        }
        let missed = match trigger {
            PointTrigger::New => "no new crash point was reached".to_owned(),
            PointTrigger::Nth(..) => format!("the point {trigger} was not reached"),
        };
        // The target need not survive a kill in order to be tested with disk errors.
        if self.driver.stop.is_requested() || self.planned.fault.class() == FaultKind::Disk {
            return Ok(Waited::Missed((Effect::NoEffect(missed), true)));
        }
        if let Some(reached) = poll() {
            return Ok(Waited::Reached(reached));
        }
        let processes = self.processes()?;
        self.injecting_at(
            nodes,
            &format!("restart {} to reach the point", spaced(nodes)),
        );
        self.window_ns = Some(((self.driver.clock)(), (self.driver.clock)()));
        let killed = at_least_one_ended(each(nodes, |node| processes.kill(node)));
        let (mut killed, mut failures) = killed?;
        points.forget_held(id);
        let since = Instant::now();
        // `restart_all` below reports a node that cannot be started.
        drop(each(nodes, |node| processes.start(node)));
        let is_starting = |node: &Node| match processes.state(*node) {
            State::Running { pid } => !self.driver.observer.serves_since(*node, pid, since),
            _ => false,
        };
        while nodes.iter().any(is_starting) && since.elapsed() < self.driver.timeouts.serving {
            if let Some(reached) = poll() {
                return Ok(Waited::Reached(reached));
            }
        }
        points.disarm(id);
        // A node that crashed in its startup stays down, and is reported as an unexpected exit.
        killed.retain(|process| !matches!(processes.state(process.node), State::Died(_)));
        self.restart_all(processes, &mut killed, &mut failures);
        self.healing();
        Ok(Waited::Missed(failures.conclude(if failures.is_empty() {
            Effect::NoEffect(format!("{missed}, even in a restart"))
        } else {
            Effect::Indeterminate(format!("{missed}; {failures}"))
        })))
    }

    /// Lets the nodes continue that are held at the fault's point.
    pub(super) fn release_point(&self) {
        if let Some(points) = self.reached.as_ref().and(self.crash_points()) {
            points.disarm(self.planned.id);
        }
    }

    /// Adds the point that was reached, if any, to `confirmation`.
    pub(super) fn with_point(&self, confirmation: Confirmation) -> Confirmation {
        match (confirmation, self.reached.clone()) {
            (Confirmation::Measured(proof), Some((point, paths))) => Confirmation::CrashPoint {
                point,
                paths,
                proof: Box::new(proof),
            },
            (confirmation, _) => confirmation,
        }
    }
}
