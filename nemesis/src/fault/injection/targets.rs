//! Resolves words such as `leader` and `minority` to nodes, at injection time.
//!
//! Two further words, called selectors, are stored as `leader` with a marker: `that` is the node on
//! which the fault's trigger fires, and `ahead` is the leader with its most advanced followers.

use std::{cmp::Reverse, collections::BTreeSet, time::Duration};

use super::{
    context::FaultContext,
    outcome::Abort,
    reservation::{ReservationGuard, ReservedNode},
};
use crate::{
    fault::{ActionSpec, FaultKind, Scope, Selector, Shape, Targets},
    node::{Edge, Node},
    process::State,
    topology::minority,
};

/// The nodes that one fault acts on.
#[derive(Clone)]
pub(crate) struct ResolvedTargets<'a> {
    context: FaultContext<'a>,
    /// The targeted nodes. It is empty for a fault without a node list, such as a network fault.
    pub(crate) nodes: BTreeSet<Node>,
    /// The nodes that the word `leader` refers to. If the fault needs a leader, they are the nodes
    /// that claimed leadership. Otherwise this holds `source`, so that `that` resolves to it.
    pub(crate) leaders: Vec<Node>,
    /// For a network fault on a role such as `leader`, the nodes that held the role.
    pub(crate) role_holders: Vec<Node>,
    /// The node on which the fault's trigger fired, once it has.
    source: Option<Node>,
}

impl<'a> ResolvedTargets<'a> {
    /// Resolves the fault's targets, after waiting for a leader if it needs one. Skips the fault if
    /// there is no leader, or if no node matches.
    pub(super) fn resolve(context: FaultContext<'a>, source: Option<Node>) -> Result<Self, Abort> {
        let fault = context.fault();
        let leaders = if fault.needs_leader() {
            context.await_leaders(Duration::MAX)
        } else {
            Vec::from_iter(source)
        };
        if fault.needs_leader() && leaders.is_empty() {
            return Err(Abort::no_leader());
        }

        let mut resolved = Self {
            context,
            nodes: BTreeSet::new(),
            leaders,
            role_holders: Vec::new(),
            source,
        };
        if let Some(targets) = fault.targets() {
            resolved.nodes = resolved.select(targets);
            if resolved.nodes.is_empty() {
                return Err(Abort::skipped("the fault matches no node in this cluster"));
            }
        }

        resolved.role_holders = resolved.find_role_holders();
        Ok(resolved)
    }

    /// Makes `source`, on which an exact trigger has fired, the node that `that` stands for.
    pub(super) fn narrow_to(&mut self, source: Node) {
        self.source = Some(source);
        self.leaders = vec![source];
        self.role_holders = self.find_role_holders();
        self.nodes.retain(|node| *node == source);
    }

    /// Reserves the nodes if the fault may stop their processes. Fails if it has to wait for a node
    /// that another fault of the schedule holds.
    pub(super) fn reserve(&self) -> Result<Option<ReservationGuard<'a>>, ReservedNode> {
        let Some(reservations) = self.context.reservations else {
            return Ok(None);
        };
        let planned = self.context.planned;

        // Damage waits until no node at all is reserved. A damaged node may lose acknowledged
        // writes, so every other node must be up and have them.
        if planned.fault.class() == FaultKind::Damage
            && let Some(reserved) = reservations.any_reserved(planned)
        {
            return Err(reserved);
        }

        if planned.fault.hits_processes() {
            return reservations.reserve(&self.nodes, planned).map(Some);
        }

        // A fault that only needs its nodes to run waits until they are free, and releases them
        // immediately. It does not wait for a fault with a trigger, which it may have to fire.
        if planned.fault.action.needs_running_nodes() && !reservations.has_triggered(&self.nodes) {
            drop(reservations.reserve(&self.nodes, planned)?);
        }
        Ok(None)
    }

    /// Returns the edges of `scope`, or skips the fault if there are none.
    pub(crate) fn edges(&self, scope: &Scope) -> Result<BTreeSet<Edge>, Abort> {
        let scope = match scope {
            Scope::Around(targets) => &Scope::Around(Targets::Nodes(self.select(targets))),
            between @ Scope::Between { .. } => between,
        };

        // The scope now lists its nodes, so it needs neither a leader nor a seed.
        let edges = scope.edges(self.context.node_count(), None, 0);
        if edges.is_empty() {
            return Err(Abort::skipped("the fault matches no edge in this cluster"));
        }
        Ok(edges)
    }

    /// Returns the nodes that `targets` selects within the fault's scope.
    fn select(&self, targets: &Targets) -> BTreeSet<Node> {
        let fault = self.context.fault();
        let members = self.context.scope_members();

        let candidates = match (targets, fault.selector) {
            // Until the trigger fires, any node may become `that`.
            (Targets::Leader, Some(Selector::That)) if self.source.is_none() => {
                return BTreeSet::from_iter(members);
            }
            (Targets::Leader, Some(Selector::Ahead)) => return self.most_advanced(),
            (Targets::All, _) => [members, self.affected_spares()].concat(),
            _ => self.within_shard(fault.scope.as_deref(), members),
        };

        let leader = self.leaders.first().copied();
        targets.among(&candidates, leader, self.context.seed())
    }

    /// Returns `members`, unless the nodes of `scope` host several shards. The run then acts on one
    /// shard at a time, and the result is the members of that shard.
    fn within_shard(&self, scope: Option<&str>, members: Vec<Node>) -> Vec<Node> {
        if self.context.topology().sharding_of(scope).is_none() {
            return members;
        }
        let observer = self.context.driver.observer;
        observer.shard_members().unwrap_or(members)
    }

    /// Returns the spares that `all` includes. A spare is not an initial member, but a membership
    /// fault may have added it.
    fn affected_spares(&self) -> Vec<Node> {
        let fault = self.context.fault();
        let topology = self.context.topology();
        let scope = fault.scope.as_deref();
        let mut spares: Vec<Node> = Node::first(self.context.node_count())
            .skip(topology.count().into())
            .filter(|node| scope.is_none_or(|scope| topology.contains(scope, *node)))
            .collect();

        // A network fault has no node list, and affects a spare whether or not it runs. Any other
        // fault needs a process.
        if fault.targets().is_some()
            && let Ok(processes) = self.context.processes()
        {
            spares.retain(|node| {
                let state = processes.state(*node);
                matches!(state, State::Running { .. } | State::Paused { .. })
            });
        }
        spares
    }

    /// Returns the leader, and the followers with the longest logs, up to a minority of the group.
    fn most_advanced(&self) -> BTreeSet<Node> {
        let group = Some(self.context.group());
        let mut members = self.within_shard(group, self.context.topology().members(group));

        members.sort_by_cached_key(|node| {
            let is_leader = self.leaders.first() == Some(node);
            let log_index = self.context.driver.observer.log_index(*node);
            let tiebreaker = self.context.seed_of(*node);
            Reverse((is_leader, log_index, tiebreaker))
        });

        let count = minority(members.len()).max(1);
        members.into_iter().take(count).collect()
    }

    /// Returns the nodes that a network fault selects by a word such as `leader`, so that its
    /// events can name them. The result is empty for all other faults.
    fn find_role_holders(&self) -> Vec<Node> {
        let fault = self.context.fault();
        match &fault.action {
            ActionSpec::Partition(Shape::IsolateLeader) => match fault.selector {
                Some(Selector::Ahead) => Vec::from_iter(self.most_advanced()),
                _ => Vec::from_iter(self.leaders.first().copied()),
            },
            ActionSpec::Partition(Shape::IsolateLeaders) => self.leaders.clone(),
            ActionSpec::Packets(packets) => match &packets.scope {
                Scope::Around(Targets::Nodes(_) | Targets::All) | Scope::Between { .. } => {
                    Vec::new()
                }
                Scope::Around(role) => Vec::from_iter(self.select(role)),
            },
            _ => Vec::new(),
        }
    }
}
