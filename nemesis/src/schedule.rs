//! Fault schedules: plain data that lists each fault with its time and duration.
//!
//! To store a schedule in a TOML plan, embed it as `#[serde(rename = "fault", default)] schedule:
//! Schedule`:
//!
//! ```toml
//! [[fault]]
//! id = 1
//! at_ms = 1200
//! for_ms = 3000
//! fault = "halves n1 n2 | n3 n4 n5"
//! ```

pub(crate) mod fault_plan;

use std::collections::BTreeSet;

pub(crate) use self::fault_plan::FaultPlan;
pub use crate::compat::{PlannedFault, Schedule};
use crate::{
    fault::{
        ActionSpec, CommandTarget, DiskFaultKind, FaultSpec, PacketEffect, ScheduledFault, Shaping,
    },
    node::Node,
    topology::Topology,
};

/// The reason that a schedule is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ScheduleError {
    /// Two faults have the same id.
    #[error("duplicate fault id {0}; ids must be unique")]
    SameId(u32),
    /// The faults are not sorted by injection time.
    #[error("fault {id} at {at_ms} ms is listed after a later fault; sort the faults by at_ms")]
    Order {
        /// The id of the misplaced fault.
        id: u32,
        /// Its injection time, in milliseconds.
        at_ms: u64,
    },
    /// A fault names a node that is not in the cluster.
    #[error("fault {id} names {node}, but the cluster has only n1 to n{count}")]
    NoSuchNode {
        /// The id of the fault.
        id: u32,
        /// The node that does not exist.
        node: Node,
        /// The number of nodes in the cluster.
        count: u16,
    },
    /// A fault would have no effect in a cluster of this size.
    #[error("fault {id} (`{fault}`) would have no effect in a {count}-node cluster")]
    NoOp {
        /// The id of the fault.
        id: u32,
        /// The fault's notation.
        fault: String,
        /// The number of nodes in the cluster.
        count: u16,
    },
    /// The fault with this id has a duration of zero.
    #[error("fault {0} has for_ms = 0; the duration must be at least 1 ms")]
    NoTime(u32),
    /// A fault would still be active when the main phase ends.
    #[error("fault {id} heals at {heal_ms} ms, after the main phase ends at {time_ms} ms")]
    TooLate {
        /// The id of the fault.
        id: u32,
        /// Its healing time, in milliseconds.
        heal_ms: u64,
        /// The end of the main phase, in milliseconds.
        time_ms: u64,
    },
    /// Two overlapping process faults may target the same node.
    #[error("faults {first} and {second} overlap and may both hit {node}'s process")]
    SameProcess {
        /// The id of the earlier fault.
        first: u32,
        /// The id of the later fault.
        second: u32,
        /// A node that both may target.
        node: Node,
    },
    /// Two overlapping clock faults may target the same node.
    #[error("faults {first} and {second} overlap and may both skew the clock of {node}")]
    SameClock {
        /// The id of the earlier fault.
        first: u32,
        /// The id of the later fault.
        second: u32,
        /// A node that both may target.
        node: Node,
    },
    /// Two membership changes overlap.
    #[error("faults {first} and {second} overlap and both change the membership")]
    SameMembers {
        /// The id of the earlier fault.
        first: u32,
        /// The id of the later fault.
        second: u32,
    },
    /// A membership change is impossible in this cluster.
    #[error("fault {id} (`{fault}`) is invalid in a {count}-node cluster: {why}")]
    Members {
        /// The id of the fault.
        id: u32,
        /// The fault's notation.
        fault: String,
        /// The rule that the change breaks.
        why: &'static str,
        /// The number of nodes in the cluster.
        count: u16,
    },
}

impl FaultPlan {
    /// Returns the kinds of disk faults in the schedule.
    pub fn disk_fault_kinds(&self) -> BTreeSet<DiskFaultKind> {
        let faults = self.faults.iter();
        faults
            .filter_map(|planned| planned.fault.disk_fault_kind())
            .collect()
    }

    /// Returns the packet effects in the schedule.
    pub fn effects(&self) -> BTreeSet<PacketEffect> {
        let shapings = self.actions().filter_map(|fault| match fault {
            ActionSpec::Packets(packets) => Some(&packets.shaping),
            _ => None,
        });
        shapings.flat_map(Shaping::effects).collect()
    }

    /// Returns the number of spare nodes that the schedule needs in addition to the `count` initial
    /// members.
    pub fn spares(&self, count: u16) -> u16 {
        let highest = self.actions().filter_map(|fault| match fault {
            ActionSpec::Member(fault) => fault.joining().last().copied(),
            _ => None,
        });
        let highest = highest.map(|node| node.0).max();
        highest.unwrap_or(count).saturating_sub(count)
    }

    fn actions(&self) -> impl Iterator<Item = &ActionSpec> {
        self.faults.iter().map(|planned| &planned.fault.action)
    }

    /// Checks that the schedule can run on `count` identical nodes for `time_ms` milliseconds.
    ///
    /// # Errors
    ///
    /// Returns the first problem found, with the id of the fault.
    pub(crate) fn validate_uniform(&self, count: u16, time_ms: u64) -> Result<(), ScheduleError> {
        let mut ids = BTreeSet::new();
        let topology = Topology::uniform(count);
        let mut previous_ms = 0;
        for planned in &self.faults {
            let id = planned.id;
            if !ids.insert(id) {
                return Err(ScheduleError::SameId(id));
            }

            if planned.at_ms < previous_ms {
                return Err(ScheduleError::Order {
                    id,
                    at_ms: planned.at_ms,
                });
            }
            previous_ms = planned.at_ms;

            if planned.for_ms == 0 {
                return Err(ScheduleError::NoTime(id));
            }
            let heal_ms = planned.heal_ms();
            if heal_ms > time_ms {
                return Err(ScheduleError::TooLate {
                    id,
                    heal_ms,
                    time_ms,
                });
            }

            planned.fault.check_nodes(id, &topology)?;
        }

        self.validate_overlaps(count)
    }

    /// Checks that no two faults that conflict are active at the same time.
    fn validate_overlaps(&self, count: u16) -> Result<(), ScheduleError> {
        // The faults are sorted, so one that heals before this one starts cannot overlap later
        // ones.
        let mut active: Vec<&ScheduledFault> = Vec::new();
        for second in &self.faults {
            active.retain(|first| first.heal_ms() > second.at_ms);
            if let Some(error) = active
                .iter()
                .find_map(|first| conflict(first, second, count))
            {
                return Err(error);
            }
            active.push(second);
        }
        Ok(())
    }
}

/// Returns an error if the two faults must not be active at the same time.
fn conflict(one: &ScheduledFault, other: &ScheduledFault, count: u16) -> Option<ScheduleError> {
    let first = one.id;
    let second = other.id;
    let one = &one.fault;
    let other = &other.fault;
    // Clock faults and process faults conflict only if they may target a common node.
    let shared = || (&one.possible_targets(count) & &other.possible_targets(count)).pop_first();
    Some(match (&one.action, &other.action) {
        (ActionSpec::Member(_), ActionSpec::Member(_) | ActionSpec::Propose(_))
        | (ActionSpec::Propose(_), ActionSpec::Member(_)) => {
            ScheduleError::SameMembers { first, second }
        }
        (ActionSpec::Clock(_), ActionSpec::Clock(_)) => ScheduleError::SameClock {
            first,
            second,
            node: shared()?,
        },
        _ if one.hits_processes() && other.hits_processes() => ScheduleError::SameProcess {
            first,
            second,
            node: shared()?,
        },
        _ => return None,
    })
}

/// Returns the nodes that `fault` may make unavailable, by stopping their processes or removing
/// them from the cluster.
pub(crate) fn missing(fault: &FaultSpec, count: u16) -> BTreeSet<Node> {
    let is_missing = match &fault.action {
        // A command to an isolated leader cannot commit, so it removes no member.
        ActionSpec::Member(member) => member.asked == CommandTarget::Leader,
        _ => fault.hits_processes(),
    };
    if is_missing {
        fault.possible_targets(count)
    } else {
        BTreeSet::new()
    }
}
