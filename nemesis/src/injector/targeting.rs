//! The targets of a fault: resolved when its time has come, and reserved.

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

/// Whoever is found later than this was waited for.
const SOON: Duration = Duration::from_millis(50);

impl<'a> Injection<'a> {
    /// Waits for the fault's targets, injects it, keeps it as long as planned and heals it.
    pub(super) fn run(mut self) -> FaultRecord {
        match self.acquire_targets() {
            Ok((nodes, _reserved)) => match self.inject(&nodes) {
                Ok((effect, healed)) => self.finish(effect, healed),
                Err(abort) => self.abort(abort),
            },
            Err(why) => self.abort(Abort::skipped(why)),
        }
    }

    /// The fault's targets now, reserved where it may end their processes. Waits for whoever
    /// another fault still has, is bringing back or has just brought back, and for somebody to
    /// lead; from there on it lasts as long as planned. Or why there is nobody.
    fn acquire_targets(
        &mut self,
    ) -> Result<(BTreeSet<Node>, Option<ReservationGuard<'a>>), String> {
        let (begun, mut has_waited) = (Instant::now(), false);
        loop {
            let resolved = self
                .resolve_targets()
                .map(|targets| (self.reserve(&targets), targets));
            let ReservedNode { node, fault } = match resolved {
                Ok((Ok(guard), targets)) => {
                    if has_waited || begun.elapsed() > SOON {
                        self.lasts_from(Instant::now());
                    }
                    return Ok((targets, guard));
                }
                Ok((Err(reserved), _)) => reserved,
                // There may be no leader only because another fault keeps nodes down.
                Err(why) => match self
                    .reservations
                    .and_then(|reservations| reservations.any_reserved(self.planned))
                {
                    Some(reserved) => reserved,
                    None => return Err(why),
                },
            };
            has_waited = true;
            if self.wait_to_poll() {
                return Err(format!(
                    "the run was stopped while it waited for {node}, which fault {fault} had in \
                     hand"
                ));
            }
            let waited = begun.elapsed();
            if waited > self.injector.patience.serving {
                return Err(format!(
                    "{node} was not back from fault {fault} after {} ms more",
                    waited.as_millis()
                ));
            }
        }
    }

    /// Finds who leads, and the nodes that the fault is done to: none where it is the network's.
    fn resolve_targets(&mut self) -> Result<BTreeSet<Node>, String> {
        let fault = &self.planned.fault;
        let leaders = if fault.needs_leader() {
            self.find_leaders_within(Duration::MAX)
        } else {
            Vec::new()
        };
        let leader = leaders.first().copied();
        if fault.needs_leader() && leader.is_none() {
            return Err("nobody was known to lead".to_owned());
        }
        let nodes = fault.targets().map(|targets| match targets {
            // A spare may have become a member: what is done to all is done to spares too.
            Targets::All => targets.resolve(self.node_count(), leader, self.seed_of(Node(0))),
            _ => targets.resolve(self.injector.nodes, leader, self.seed_of(Node(0))),
        });
        if nodes.as_ref().is_some_and(BTreeSet::is_empty) {
            return Err("there are no such nodes in this cluster".to_owned());
        }
        self.role_holders = self.find_role_holders(&leaders);
        self.leaders = leaders;
        Ok(nodes.unwrap_or_default())
    }

    /// Reserves the nodes, where the fault may end their processes or needs them to run.
    fn reserve(
        &self,
        nodes: &BTreeSet<Node>,
    ) -> Result<Option<ReservationGuard<'a>>, ReservedNode> {
        let Some(reservations) = self.reservations else {
            return Ok(None);
        };
        let planned = self.planned;
        match &self.planned.fault {
            // Who forgets does so while all others can have everything: see the atlas.
            Fault::Damage(_) => match reservations.any_reserved(planned) {
                Some(reserved) => Err(reserved),
                None => reservations.reserve(nodes, planned).map(Some),
            },
            // A node that is down takes no order.
            Fault::Admin(AdminFault::Snapshot(_) | AdminFault::Compact(_)) => {
                reservations.reserve(nodes, planned).map(|_| None)
            }
            fault if fault.hits_processes() => reservations.reserve(nodes, planned).map(Some),
            _ => Ok(None),
        }
    }

    /// Of a fault of the network that is about whoever has some part then: who that was.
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
