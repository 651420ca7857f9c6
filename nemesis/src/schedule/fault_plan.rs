//! The list of faults in a plan, and simplified views of it.
//!
//! A fault may have a *scope*, the role or group in which its nodes are chosen, and a *trigger*, an
//! event that it waits for. The validation of overlaps and the test of the machine know neither, so
//! this file also converts a plan into plain faults that are equivalent for those purposes.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::ScheduleError;
use crate::{
    backend::{AdminCommand, AdminCommandKind},
    fault::{
        ActionSpec, AdminFault, CommandTarget, FaultClass, FaultKind, FaultSpec, InvalidFault,
        ScheduledFault, Shape, Targets, properties::NetworkFeature,
    },
    node::Node,
    text::spaced,
    topology::Topology,
    trigger::Trigger,
};

/// A list of faults in injection order.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct FaultPlan {
    /// The faults, sorted by `at_ms`.
    pub faults: Vec<ScheduledFault>,
}

impl FaultPlan {
    /// Returns the fault classes in the plan.
    pub fn classes(&self) -> BTreeSet<FaultKind> {
        self.faults
            .iter()
            .map(|planned| planned.fault.class())
            .collect()
    }

    /// Returns true if a fault waits for a disk operation or a packet, so that the simulated disk
    /// must be able to hold a node.
    pub fn holds_disks(&self) -> bool {
        let mut triggers = self
            .faults
            .iter()
            .flat_map(|planned| &planned.fault.trigger);
        triggers.any(|trigger| !matches!(trigger, Trigger::Event(..) | Trigger::Protocol(..)))
    }

    /// Returns true if a fault waits for a protocol event.
    pub fn holds_events(&self) -> bool {
        self.faults
            .iter()
            .any(|planned| planned.fault.holds_event())
    }

    /// Returns faults that need the same backends as this plan, and that the doctor can use to test
    /// this machine. A trigger on a disk operation needs the simulated disk, so a power loss
    /// represents it. A `chase` is represented by a partition and its packet effects.
    pub fn needs(&self) -> Self {
        let mut schedule = self.with_actions(|FaultSpec { action, .. }| {
            action.is_passed_to_doctor().then(|| action.clone())
        });

        for planned in &self.faults {
            let mut texts = Vec::new();
            if planned.fault.watches_disk() {
                texts.push("power-loss all".to_owned());
            }
            if let ActionSpec::Chase(chase) = &planned.fault.action {
                texts.push("isolate leader".to_owned());
                if let Some(shaping) = &chase.shaping {
                    texts.push(format!("packets all: {shaping}"));
                }
            }

            for text in texts {
                let fault = text.parse().expect("the notation is valid");
                schedule.faults.push(planned.with(fault));
            }
        }
        schedule
    }

    /// Returns the plan's footprint: plain faults that hinder the cluster as much as this plan may.
    /// Each scoped fault becomes one that lists every node that it can affect.
    pub fn footprint(&self, topology: &Topology) -> Self {
        self.with_actions(|fault| Some(fault.footprint(topology)))
    }

    /// Returns the faults that affect the nodes of `group`, as if that were the whole cluster. Its
    /// members are renumbered from n1.
    pub fn of_group(&self, topology: &Topology, group: &str) -> Self {
        let members = topology.members(Some(group));
        let rename = |node| {
            let (number, _) = (1..).zip(&members).find(|(_, member)| **member == node)?;
            Some(Node(number))
        };
        self.with_actions(|fault| match &fault.scope {
            _ if topology.roles.len() == 1 => Some(fault.action.clone()),
            Some(scope) if topology.group(Some(scope)) != group => None,
            _ => Some(fault.renamed(rename)?.action),
        })
    }

    /// Replaces each fault by the action that `convert` returns, without a scope or a trigger.
    fn with_actions(&self, convert: impl Fn(&FaultSpec) -> Option<ActionSpec>) -> Self {
        let faults = self.faults.iter();
        let faults =
            faults.filter_map(|planned| Some(planned.with(convert(&planned.fault)?.into())));
        Self {
            faults: faults.collect(),
        }
    }

    /// Checks that the plan can run on `topology` in a main phase of `time_ms` milliseconds.
    ///
    /// # Errors
    ///
    /// Returns the first problem found, with the id of the fault.
    pub fn validate(&self, topology: &Topology, time_ms: u64) -> Result<(), ScheduleError> {
        for planned in &self.faults {
            planned.fault.check_nodes(planned.id, topology)?;
        }
        self.footprint(topology)
            .validate_uniform(topology.count(), time_ms)
    }

    /// Sorts the faults by injection time and numbers them from 1.
    #[must_use]
    pub fn numbered(mut self) -> Self {
        self.faults.sort_by_key(|planned| planned.at_ms);
        for (id, planned) in (1..).zip(&mut self.faults) {
            planned.id = id;
        }
        self
    }
}

impl FaultSpec {
    /// Returns the kind of admin command that the target must support for this fault, if any.
    pub fn admin_kind(&self) -> Option<AdminCommandKind> {
        match &self.action {
            ActionSpec::Member(_) | ActionSpec::Propose(_) => Some(AdminCommandKind::Membership),
            ActionSpec::Admin(fault) => fault.kinds().last().copied(),
            _ => None,
        }
    }

    /// Returns true if the fault must replace all voters with a single command.
    #[doc(hidden)]
    pub fn changes_members_at_once(&self) -> bool {
        match &self.action {
            ActionSpec::Member(change) => change.asked == CommandTarget::Isolated,
            ActionSpec::Propose(proposal) => matches!(proposal.command, AdminCommand::Change(_)),
            _ => false,
        }
    }

    /// Returns the classes that the machine and the target must support for this fault.
    pub fn needed_classes(&self) -> Vec<FaultClass> {
        let mut classes = Vec::from_iter(self.class().released());
        if self.class().needs_kill() {
            classes.push(FaultClass::Kill);
        }

        let feature = self.action.network_feature();
        let shapes_packets = matches!(feature, Some(NetworkFeature::Effects(_)));
        if shapes_packets && self.class() != FaultKind::Packet {
            classes.push(FaultClass::Packet);
        }

        // The trigger needs the simulated disk, which is supported if power losses are.
        if self.watches_disk() {
            classes.push(FaultClass::PowerLoss);
        }
        classes
    }

    /// Checks that the named nodes exist, and that the fault has an effect within its scope.
    pub(crate) fn check_nodes(&self, id: u32, topology: &Topology) -> Result<(), ScheduleError> {
        let count = topology.count();
        if let Some(node) = self.named().into_iter().find(|node| node.0 > count) {
            return Err(ScheduleError::NoSuchNode { id, node, count });
        }

        let size = self
            .scope
            .as_ref()
            .map_or(count, |scope| topology.size(scope));
        let is_empty_in_scope = self
            .targets()
            .is_some_and(|targets| targets.max_nodes(size) == 0);

        let fault = self.to_string();
        match self.validate(count) {
            Err(InvalidFault::Members(why)) => Err(ScheduleError::Members {
                id,
                fault,
                why,
                count,
            }),
            Ok(()) if self.scope.is_none() || !is_empty_in_scope => Ok(()),
            _ => Err(ScheduleError::NoOp {
                id,
                fault,
                count: size,
            }),
        }
    }

    /// Returns the fault's footprint: an action without a scope that conflicts with the same
    /// faults. The rules for overlaps check this action instead of the fault.
    pub(crate) fn footprint(&self, topology: &Topology) -> ActionSpec {
        let mut nodes = self.targets().cloned().unwrap_or(Targets::All);
        if self.scope.is_some() && !matches!(nodes, Targets::Nodes(_)) {
            let members = topology.members(self.scope.as_deref());
            nodes = Targets::Nodes(BTreeSet::from_iter(members));
        }

        if self.action.has_approximate_footprint() {
            return match topology.count() {
                _ if self.hits_processes() => ActionSpec::Restart(nodes),
                // Such a fault may keep nodes from replicating, like a partition.
                2.. => ActionSpec::Partition(Shape::IsolateLeader),
                // A single node cannot be partitioned, so use a fault that is valid for it.
                _ => ActionSpec::Admin(AdminFault::StepDown),
            };
        }

        match (&self.action, self.targets(), &nodes) {
            (fault @ ActionSpec::Member(_), ..) => fault.clone(),
            (fault, Some(targets), Targets::Nodes(nodes)) => {
                // Replace the targets in the notation: `kill leader` becomes `kill n4 n5 n6`.
                let text = fault.to_string();
                let text = text.replacen(&format!(" {targets}"), &format!(" {}", spaced(nodes)), 1);
                text.parse().unwrap_or_else(|_| fault.clone())
            }
            (fault, ..) => fault.clone(),
        }
    }
}

#[cfg(test)]
impl ScheduledFault {
    pub(crate) fn of(id: u32, at_ms: u64, for_ms: u64, fault: &str) -> Self {
        Self {
            id,
            at_ms,
            for_ms,
            fault: fault.parse().unwrap(),
        }
    }
}

#[cfg(test)]
impl FaultPlan {
    /// Returns overlapping `faults` that start a millisecond apart.
    pub(crate) fn of(faults: &[&str]) -> Self {
        let fault = |(id, text): (u32, &&str)| ScheduledFault::of(id, id.into(), 900, text);
        let faults = (1..).zip(faults).map(fault).collect();
        Self { faults }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::tests::sharded;

    #[test]
    fn faults_conflict_only_within_a_group() {
        let is_valid = |faults| FaultPlan::of(faults).validate(&sharded(), 1000).is_ok();
        assert!(is_valid(&[
            "kill leader of a",
            "pause leader of b",
            "kill n1"
        ]));
        assert!(!is_valid(&["kill leader of a", "pause n4"]));
        assert!(!is_valid(&["upgrade all of b", "kill n7"]));
        assert!(!is_valid(&["kill minority of router"]));
    }

    #[test]
    fn destroyed_disks_are_counted_per_group() {
        let plan = FaultPlan::of(&["damage n3 n6: wipe", "damage leader of b: wipe"]);
        let destroyed = |group| plan.of_group(&sharded(), group).max_destroyed(3);
        assert_eq!(["router", "a", "b"].map(destroyed), [0, 1, 2]);
    }
}
