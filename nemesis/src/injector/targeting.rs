//! Resolves and reserves a fault's target nodes at injection time.

use std::{
    cmp::Reverse,
    collections::BTreeSet,
    time::{Duration, Instant},
};

use crate::{
    fault::{
        ActionSpec, AdminFault, Scope, Selector, Shape, Targets,
        injection::{Abort, FaultReport, FaultResult, Injection, ReservationGuard, ReservedNode},
    },
    node::Node,
    process::State,
    proof::FaultEffect,
    topology::minority,
    trigger::Trigger,
};

/// If resolving the targets takes longer than this, the fault's duration starts when they are
/// found.
const DELAY_TOLERANCE: Duration = Duration::from_millis(50);

impl<'a> Injection<'a> {
    /// Waits for the fault's targets, injects the fault, keeps it for its duration, and heals it.
    pub(super) fn run(mut self) -> FaultReport {
        if let Some(Trigger::Event(wanted, nth)) = &self.planned.fault.trigger {
            let missed = FaultEffect::NoEffect(format!("`{wanted}` did not happen"));
            match self.await_event(wanted, *nth) {
                Ok(true) => {}
                Ok(false) => return self.finish(missed, true),
                Err(abort) => return self.abort(abort),
            }
        }
        match self.acquire_targets() {
            Ok((nodes, _reserved)) => match self.inject_when_due(&nodes) {
                Ok((effect, healed)) => self.finish(effect, healed),
                Err(abort) => self.abort(abort),
            },
            Err(reason) => self.abort(Abort::skipped(reason)),
        }
    }

    fn inject_when_due(&mut self, nodes: &BTreeSet<Node>) -> FaultResult {
        match &self.planned.fault.trigger {
            Some(Trigger::Point(point) | Trigger::FirstStart(point)) => self.at_point(nodes, point),
            Some(Trigger::Send(send)) => self.after_send(nodes, send),
            Some(Trigger::Protocol(kind, nth)) => self.at_event(nodes, *kind, *nth),
            Some(Trigger::Event(..)) | None => self.inject(nodes),
        }
    }

    /// Resolves the fault's targets and reserves them if the fault may stop their processes. Waits
    /// for a leader if one is needed, and for nodes that another fault holds or has just released.
    /// After a wait, the fault still lasts for its full duration. On failure, returns the reason to
    /// skip the fault.
    fn acquire_targets(
        &mut self,
    ) -> Result<(BTreeSet<Node>, Option<ReservationGuard<'a>>), String> {
        let started = Instant::now();
        let mut has_waited = false;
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
            let timeout = self.driver.timeouts.serving;
            if self.driver.is_overdue(started, timeout) {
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
            Vec::from_iter(self.source)
        };
        if fault.needs_leader() && leaders.is_empty() {
            return Err("no leader was found".to_owned());
        }
        self.leaders = leaders;
        let nodes = fault.targets().map(|targets| self.resolve(targets));
        if nodes.as_ref().is_some_and(BTreeSet::is_empty) {
            return Err("the fault matches no node in this cluster".to_owned());
        }
        self.role_holders = self.find_role_holders();
        Ok(nodes.unwrap_or_default())
    }

    /// Returns the nodes that `targets` selects within the fault's scope.
    pub(crate) fn resolve(&self, targets: &Targets) -> BTreeSet<Node> {
        let topology = &self.driver.model.topology;
        let scope = self.planned.fault.scope.as_deref();
        let mut members = topology.members(scope);
        match (targets, self.planned.fault.selector, self.source) {
            // Until the trigger fires, any node may become `that`.
            (Targets::Leader, Some(Selector::That), None) => return members.into_iter().collect(),
            (Targets::Leader, Some(Selector::Ahead), _) => return self.most_advanced(),
            _ => {}
        }
        if *targets != Targets::All && topology.sharding_of(scope).is_some() {
            members = self.driver.observer.shard_members().unwrap_or(members);
        }
        // `all` includes the spares, which may have become members. Only running ones have a
        // process to affect.
        if *targets == Targets::All {
            // A network fault has no node list, and affects a spare whether or not it runs.
            let processes = if self.planned.fault.targets().is_some() {
                self.driver.backends.processes.as_deref()
            } else {
                None
            };
            let is_down = |node| {
                let state = processes.map(|processes| processes.state(node));
                matches!(
                    state,
                    Some(State::Absent | State::Ended { .. } | State::Died(_))
                )
            };
            let is_in_scope = |node| scope.is_none_or(|scope| topology.contains(scope, node));
            let spares = Node::first(self.node_count()).skip(topology.count().into());
            members.extend(spares.filter(|node| is_in_scope(*node) && !is_down(*node)));
        }
        targets.among(
            &members,
            self.leaders.first().copied(),
            self.seed_of(Node(0)),
        )
    }

    /// Returns the leader, and the followers with the longest logs, up to a minority of the group.
    fn most_advanced(&self) -> BTreeSet<Node> {
        let topology = &self.driver.model.topology;
        let mut members = topology.members(Some(self.group()));
        if topology.sharding_of(Some(self.group())).is_some() {
            members = self.driver.observer.shard_members().unwrap_or(members);
        }

        members.sort_by_cached_key(|node| {
            let leads = self.leaders.first() == Some(node);
            let index = self.driver.observer.log_index(*node);
            Reverse((leads, index, self.seed_of(*node)))
        });
        let count = minority(members.len()).max(1);
        members.into_iter().take(count).collect()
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
        match &planned.fault.action {
            // Damage must wait until all nodes are up and can catch up. See the atlas module.
            ActionSpec::Damage(_) => match reservations.any_reserved(planned) {
                Some(reserved) => Err(reserved),
                None => reservations.reserve(nodes, planned).map(Some),
            },
            _ if planned.fault.hits_processes() => reservations.reserve(nodes, planned).map(Some),
            _ if reservations.has_triggered(nodes) => Ok(None),
            // A node that is down cannot receive a command.
            ActionSpec::Admin(AdminFault::Snapshot(_) | AdminFault::Compact(_))
            | ActionSpec::Version(_)
            | ActionSpec::Custom(_)
            | ActionSpec::Hold(_)
            | ActionSpec::Chase(_) => reservations.reserve(nodes, planned).map(|_| None),
            _ => Ok(None),
        }
    }

    /// For a network fault that names a role such as `leader`, returns the nodes that hold the
    /// role.
    pub(crate) fn find_role_holders(&self) -> Vec<Node> {
        let leaders = self.leaders.iter().copied();
        match &self.planned.fault.action {
            ActionSpec::Partition(Shape::IsolateLeader) => match self.planned.fault.selector {
                Some(Selector::Ahead) => self.most_advanced().into_iter().collect(),
                _ => leaders.take(1).collect(),
            },
            ActionSpec::Partition(Shape::IsolateLeaders) => leaders.collect(),
            ActionSpec::Packets(packets) => match &packets.scope {
                Scope::Around(Targets::Nodes(_) | Targets::All) | Scope::Between { .. } => {
                    Vec::new()
                }
                Scope::Around(targets) => self.resolve(targets).into_iter().collect(),
            },
            _ => Vec::new(),
        }
    }
}
