//! Resolves and reserves a fault's target nodes at injection time.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use crate::{
    fault::{
        AdminFault, Fault, Scope, Shape, Targets,
        injection::{Abort, FaultRecord, Injection, ReservationGuard, ReservedNode},
    },
    node::Node,
};

/// If resolving the targets takes longer than this, the fault's duration starts when they are
/// found.
const DELAY_TOLERANCE: Duration = Duration::from_millis(50);

impl<'a> Injection<'a> {
    /// Waits for the fault's targets, injects the fault, keeps it for its duration, and heals it.
    pub(super) fn run(mut self) -> FaultRecord {
        match self.acquire_targets() {
            Ok((nodes, _reserved)) => match self.inject(&nodes) {
                Ok((effect, healed)) => self.finish(effect, healed),
                Err(abort) => self.abort(abort),
            },
            Err(reason) => self.abort(Abort::skipped(reason)),
        }
    }

    /// Resolves the fault's targets and reserves them if the fault may stop their processes. Waits
    /// for a leader if one is needed, and for nodes that another fault holds or has just released.
    /// After a wait, the fault still lasts for its full duration. On failure, returns the reason to
    /// skip the fault.
    fn acquire_targets(
        &mut self,
    ) -> Result<(BTreeSet<Node>, Option<ReservationGuard<'a>>), String> {
        let (started, mut has_waited) = (Instant::now(), false);
        loop {
            let resolved = self
                .resolve_targets()
                .map(|targets| (self.reserve(&targets), targets));
            let ReservedNode { node, fault } = match resolved {
                Ok((Ok(guard), targets)) => {
                    if has_waited || started.elapsed() > DELAY_TOLERANCE {
                        self.restart_duration(Instant::now());
                    }
                    return Ok((targets, guard));
                }
                Ok((Err(reserved), _)) => reserved,
                // The leader may be missing only because another fault is keeping nodes down.
                Err(reason) => match self
                    .reservations
                    .and_then(|reservations| reservations.any_reserved(self.planned))
                {
                    Some(reserved) => reserved,
                    None => return Err(reason),
                },
            };
            has_waited = true;
            if self.wait_to_poll() {
                return Err(format!(
                    "the run was stopped while waiting for {node} to recover from fault {fault}"
                ));
            }
            let timeout = self.injector.patience.serving;
            if started.elapsed() > timeout {
                return Err(format!(
                    "{node} did not recover from fault {fault} within {} ms",
                    timeout.as_millis()
                ));
            }
        }
    }

    /// Looks up the leader if needed and returns the targeted nodes. The set is empty for faults
    /// without a node list, such as network faults.
    fn resolve_targets(&mut self) -> Result<BTreeSet<Node>, String> {
        let fault = &self.planned.fault;
        let leaders = if fault.needs_leader() {
            self.find_leaders_within(Duration::MAX)
        } else {
            Vec::new()
        };
        let leader = leaders.first().copied();
        if fault.needs_leader() && leader.is_none() {
            return Err("no leader was found".to_owned());
        }
        let nodes = fault.targets().map(|targets| match targets {
            // `all` includes the spares, because they may have become members.
            Targets::All => targets.resolve(self.node_count(), leader, self.seed_of(Node(0))),
            _ => targets.resolve(self.injector.nodes, leader, self.seed_of(Node(0))),
        });
        if nodes.as_ref().is_some_and(BTreeSet::is_empty) {
            return Err("the fault matches no node in this cluster".to_owned());
        }
        self.role_holders = self.find_role_holders(&leaders);
        self.leaders = leaders;
        Ok(nodes.unwrap_or_default())
    }

    /// Reserves `nodes` if the fault may stop their processes, or waits for them if it needs them
    /// running.
    fn reserve(
        &self,
        nodes: &BTreeSet<Node>,
    ) -> Result<Option<ReservationGuard<'a>>, ReservedNode> {
        let Some(reservations) = self.reservations else {
            return Ok(None);
        };
        let planned = self.planned;
        match &self.planned.fault {
            // Damage must wait until all nodes are up and can catch up. See the atlas module.
            Fault::Damage(_) => match reservations.any_reserved(planned) {
                Some(reserved) => Err(reserved),
                None => reservations.reserve(nodes, planned).map(Some),
            },
            // A node that is down cannot receive a command.
            Fault::Admin(AdminFault::Snapshot(_) | AdminFault::Compact(_)) => {
                reservations.reserve(nodes, planned).map(|_| None)
            }
            fault if fault.hits_processes() => reservations.reserve(nodes, planned).map(Some),
            _ => Ok(None),
        }
    }

    /// For a network fault that names a role such as `leader`, returns the nodes that hold the
    /// role.
    fn find_role_holders(&self, leaders: &[Node]) -> Vec<Node> {
        match &self.planned.fault {
            Fault::Partition(Shape::IsolateLeader) => leaders.iter().copied().take(1).collect(),
            Fault::Partition(Shape::IsolateLeaders) => leaders.to_vec(),
            Fault::Packets(packets) => match &packets.scope {
                Scope::Around(Targets::Nodes(_) | Targets::All) | Scope::Between { .. } => {
                    Vec::new()
                }
                Scope::Around(targets) => {
                    let leader = leaders.first().copied();
                    let nodes = targets.resolve(self.node_count(), leader, self.seed_of(Node(0)));
                    nodes.into_iter().collect()
                }
            },
            _ => Vec::new(),
        }
    }
}
