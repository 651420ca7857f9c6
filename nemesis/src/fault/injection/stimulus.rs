//! Stimuli: actions that force a node to exercise an injected fault.
//!
//! An idle node may never read its disk, need more space, open a connection or send to the nodes
//! that it is partitioned from. The fault would then have no effect and would not count. If nothing
//! has hit a fault after a fifth of its duration (at most 700 ms), the injector applies a stimulus:
//!
//! | fault | stimulus |
//! |---|---|
//! | `read-error`, `read-flip` | kill and restart the node, because startup reads the disk |
//! | other disk faults | request a snapshot if the node supports it, or restart the node |
//! | partition or packet fault on idle edges | make one of the senders start an election |
//! | `refuse` | reset the open connections |
//! | `memory` | restart the node under the same limit |
//!
//! This module has the timing and the restart. The other stimuli are with their faults, in
//! `fault/*/`.

use std::{
    collections::BTreeSet,
    fmt,
    time::{Duration, Instant},
};

use super::Injection;
use crate::{backend::AdminCommandKind, node::Node, process::State, text::spaced};

/// The divisor that gives the interval between stimuli from a fault's duration, so that even a
/// short fault leaves time for several attempts. [`INTERVAL_MAX`] caps the result.
const INTERVALS_MIN: u32 = 5;

/// The longest interval between stimuli. It is below the one second for which a scenario step waits
/// for confirmation.
const INTERVAL_MAX: Duration = Duration::from_millis(700);

/// An action, such as a restart, that the injector took to make an idle node exercise a fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Stimulus {
    Restart(BTreeSet<Node>),
    Snapshot(BTreeSet<Node>),
    Election(Node),
    ConnectionReset,
}

impl fmt::Display for Stimulus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Restart(nodes) => write!(f, "{} restarted", spaced(nodes)),
            Self::Snapshot(nodes) => write!(f, "snapshot requested on {}", spaced(nodes)),
            Self::Election(node) => write!(f, "election requested on {node}"),
            Self::ConnectionReset => f.write_str("open connections reset"),
        }
    }
}

/// The time of the next stimulus, and the number of stimuli so far.
#[derive(Debug, Clone, Copy)]
pub(super) struct StimulusSchedule {
    interval: Duration,
    next: Option<Instant>,
    count: usize,
}

impl StimulusSchedule {
    pub(super) fn of(duration: Duration) -> Self {
        Self {
            interval: (duration / INTERVALS_MIN).min(INTERVAL_MAX),
            next: None,
            count: 0,
        }
    }
}

impl Injection<'_> {
    /// Returns true if `node` accepts admin commands of this `kind`.
    pub(crate) fn can_order(&self, node: Node, kind: AdminCommandKind) -> bool {
        let topology = &self.driver.model.topology;
        self.admin().is_ok_and(|admin| admin.supports(kind))
            && topology.contains(topology.admin_group(), node)
    }

    /// Returns the zero-based round number if a stimulus is due, and schedules the next one.
    pub(crate) fn next_stimulus(&mut self) -> Option<usize> {
        let now = Instant::now();
        let schedule = &mut self.stimulus_schedule;
        let next = *schedule.next.get_or_insert(now + schedule.interval);
        if now < next || self.driver.stop.is_requested() {
            return None;
        }
        schedule.next = Some(now + schedule.interval);
        schedule.count += 1;
        Some(schedule.count - 1)
    }

    /// Kills and restarts those of `nodes` that are running, and returns them.
    pub(crate) fn force_restart(&mut self, nodes: &BTreeSet<Node>) -> BTreeSet<Node> {
        let Some(processes) = self.driver.backends.processes.as_deref() else {
            return BTreeSet::new();
        };
        let runs = |node: &Node| matches!(processes.state(*node), State::Running { .. });
        let running: BTreeSet<Node> = nodes.iter().copied().filter(runs).collect();
        if !running.is_empty() {
            self.record_stimulus(Stimulus::Restart(running.clone()));
        }
        for node in &running {
            // A node that fails to start here is started when the fault heals.
            let _ = processes.kill(*node).and_then(|_| processes.start(*node));
        }
        running
    }
}
