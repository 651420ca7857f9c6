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

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use super::{
    context::FaultContext,
    phases::{Active, Injection},
    recorder::Stimulus,
};
use crate::{
    backend::{AdminCommand, AdminCommandKind},
    network::Network,
    node::{Edge, Endpoint, Node},
    process::State,
};

/// The divisor that gives the interval between stimuli from a fault's duration, so that even a
/// short fault leaves time for several attempts. [`INTERVAL_MAX`] caps the result.
const INTERVALS_MIN: u32 = 5;

/// The longest interval between stimuli. It is below the one second for which a scenario step waits
/// for confirmation.
const INTERVAL_MAX: Duration = Duration::from_millis(700);

/// The time for which connections are reset: long enough for each to carry data or an ACK.
const RESET_DURATION: Duration = Duration::from_millis(100);

/// The number of times that one follower is asked to start an election.
const ELECTIONS_PER_FOLLOWER: usize = 2;

/// The time of a fault's next stimulus, and the number of stimuli so far.
pub(crate) struct StimulusSchedule<'a> {
    context: FaultContext<'a>,
    /// The time of the next stimulus, or `None` before the first poll.
    next: Option<Instant>,
    rounds: usize,
}

impl<'a> StimulusSchedule<'a> {
    pub(crate) fn new(context: FaultContext<'a>) -> Self {
        Self {
            context,
            next: None,
            rounds: 0,
        }
    }

    /// Returns the zero-based round number if a stimulus is due, and schedules the next one.
    pub(crate) fn poll(&mut self) -> Option<usize> {
        let interval = (self.context.duration() / INTERVALS_MIN).min(INTERVAL_MAX);
        let now = Instant::now();
        let next = *self.next.get_or_insert(now + interval);
        if now < next || self.context.is_stopping() {
            return None;
        }

        let round = self.rounds;
        self.rounds += 1;
        self.next = Some(now + interval);
        Some(round)
    }
}

/// Kills and restarts those of `nodes` that are running, and returns them.
pub(crate) fn restart(
    active: &mut Injection<'_, Active>,
    nodes: &BTreeSet<Node>,
) -> BTreeSet<Node> {
    let Ok(processes) = active.context.processes() else {
        return BTreeSet::new();
    };
    let mut running = nodes.clone();
    running.retain(|node| matches!(processes.state(*node), State::Running { .. }));
    if running.is_empty() {
        return running;
    }

    active.record_stimulus(Stimulus::Restart(running.clone()));
    for node in &running {
        // A node that fails to start here is started when the fault heals.
        let _ = processes.kill(*node).and_then(|_| processes.start(*node));
    }
    running
}

/// Requests a snapshot on those of `nodes` that support it. Returns false if none does.
pub(crate) fn request_snapshots(
    active: &mut Injection<'_, Active>,
    nodes: &BTreeSet<Node>,
) -> bool {
    let context = active.context;
    let Ok(admin) = context.admin() else {
        return false;
    };
    let mut recipients = nodes.clone();
    recipients.retain(|node| accepts(context, *node, AdminCommandKind::Snapshot));
    if recipients.is_empty() {
        return false;
    }

    active.record_stimulus(Stimulus::Snapshot(recipients.clone()));
    for node in recipients {
        // A node that cannot write the snapshot may exit instead of responding.
        let _ = admin.order(node, &AdminCommand::Snapshot);
    }
    true
}

/// Generates traffic on idle `edges` by making a follower start an election, which sends vote
/// requests to all nodes. Each `round` selects the next follower.
pub(crate) fn request_election(
    active: &mut Injection<'_, Active>,
    edges: &BTreeSet<Edge>,
    round: usize,
) {
    let context = active.context;
    let Ok(admin) = context.admin() else {
        return;
    };

    let leader = context.current_leader();
    let to_nodes = edges.iter().filter(|edge| edge.to != Endpoint::Clients);
    let senders: BTreeSet<Node> = to_nodes.filter_map(|edge| edge.from.node()).collect();
    let followers: Vec<Node> = senders
        .into_iter()
        .filter(|node| Some(*node) != leader)
        .filter(|node| accepts(context, *node, AdminCommandKind::Campaign))
        .collect();
    // This also returns if there are no followers, so the division below is safe.
    if round >= ELECTIONS_PER_FOLLOWER * followers.len() {
        return;
    }

    let candidate = followers[round % followers.len()];
    active.record_stimulus(Stimulus::Election(candidate));
    // If this node rejects the command, the next round tries the next follower.
    let _ = admin.order(candidate, &AdminCommand::Campaign);
}

/// Resets the open connections on `edges`, which forces the nodes to reconnect.
pub(crate) fn reset_connections(
    active: &mut Injection<'_, Active>,
    network: &dyn Network,
    edges: &BTreeSet<Edge>,
) {
    let reset = "reset 100%".parse().expect("the notation is valid");
    let Ok(id) = network.shape(edges, &reset, active.context.packet_seed()) else {
        return;
    };

    active.record_stimulus(Stimulus::ConnectionReset);
    active.context.wait_for(RESET_DURATION);
    // If this fails, the injector retries and reports it at the end of the run.
    let _ = network.unshape(id);
}

/// Returns true if `node` accepts admin commands of this `kind`.
fn accepts(context: FaultContext<'_>, node: Node, kind: AdminCommandKind) -> bool {
    let topology = context.topology();
    context.admin().is_ok_and(|admin| admin.supports(kind))
        && topology.contains(topology.admin_group(), node)
}
