//! A schedule: which fault, when, for how long. Plain data that a plan stores and replays.
//!
//! In a plan's TOML, embedded as `#[serde(rename = "fault", default)] schedule: Schedule`:
//!
//! ```toml
//! [[fault]]
//! id = 1
//! at_ms = 1200
//! for_ms = 3000
//! fault = "halves n1 n2 | n3 n4 n5"
//! ```

use std::{collections::BTreeSet, fmt};

use serde::{Deserialize, Serialize};

pub use crate::fault::PlannedFault;
use crate::{
    fault::{Addressee, Ailment, Fault, FaultClass, InvalidFault, PacketEffect, Shaping},
    lever::OrderKind,
    node::Node,
};

/// Faults in the order of their injection.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Schedule {
    /// Sorted by `at_ms`, which [`Schedule::validate`] checks.
    pub faults: Vec<PlannedFault>,
}

/// A schedule that cannot be run as it is written.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ScheduleError {
    /// Two faults share an id.
    #[error("two faults have the id {0}; give each its own")]
    SameId(u32),
    /// The faults are out of order.
    #[error("fault {id} at {at_ms} ms stands after a later one; sort the faults by at_ms")]
    Order {
        /// The fault.
        id: u32,
        /// Its time.
        at_ms: u64,
    },
    /// A fault names a node that the cluster has not.
    #[error("fault {id} names {node}, but the cluster has only n1 … n{count}")]
    NoSuchNode {
        /// The fault.
        id: u32,
        /// The node it names.
        node: Node,
        /// The size of the cluster.
        count: u16,
    },
    /// A fault would change nothing.
    #[error("fault {id} (`{fault}`) would change nothing in a cluster of {count}")]
    NoOp {
        /// The fault.
        id: u32,
        /// Its text.
        fault: String,
        /// The size of the cluster.
        count: u16,
    },
    /// A fault lasts no time.
    #[error("fault {0} has for_ms = 0; give it at least 1 ms")]
    NoTime(u32),
    /// A fault would still be there when the main phase ends.
    #[error("fault {id} heals at {heal_ms} ms, after the main phase ends at {time_ms} ms")]
    TooLate {
        /// The fault.
        id: u32,
        /// When it heals.
        heal_ms: u64,
        /// The end of the main phase.
        time_ms: u64,
    },
    /// Two process faults would hit one node at the same time.
    #[error("faults {first} and {second} overlap and may both hit {node}'s process")]
    SameProcess {
        /// The earlier fault.
        first: u32,
        /// The later one.
        second: u32,
        /// A node that both may hit.
        node: Node,
    },
    /// Two faults would set one clock at the same time.
    #[error("faults {first} and {second} overlap and may both set the clock of {node}")]
    SameClock {
        /// The earlier fault.
        first: u32,
        /// The later one.
        second: u32,
        /// A node that both may hit.
        node: Node,
    },
    /// Two faults would change the members at the same time.
    #[error("faults {first} and {second} overlap and both change the members")]
    SameMembers {
        /// The earlier fault.
        first: u32,
        /// The later one.
        second: u32,
    },
    /// A change of the members that cannot be.
    #[error("fault {id} (`{fault}`): {why}, in a cluster of n1 … n{count}")]
    Members {
        /// The fault.
        id: u32,
        /// Its text.
        fault: String,
        /// What is wrong.
        why: &'static str,
        /// The size of the cluster.
        count: u16,
    },
}

impl Schedule {
    /// The classes that occur.
    pub fn classes(&self) -> BTreeSet<FaultClass> {
        self.each().map(Fault::class).collect()
    }

    /// What ails disks.
    pub fn ailments(&self) -> BTreeSet<Ailment> {
        self.each().filter_map(Fault::ailment).collect()
    }

    /// The effects on packets that occur.
    pub fn effects(&self) -> BTreeSet<PacketEffect> {
        let shapings = self.each().filter_map(|fault| match fault {
            Fault::Packets(packets) => Some(&packets.shaping),
            _ => None,
        });
        shapings.flat_map(Shaping::effects).collect()
    }

    /// How many nodes must run besides the `count` of the cluster, to join it when a fault says so.
    pub fn spares(&self, count: u16) -> u16 {
        let highest = self.each().filter_map(|fault| match fault {
            Fault::Member(fault) => fault.joining().last().copied(),
            _ => None,
        });
        let highest = highest.map(|node| node.0).max();
        highest.unwrap_or(count).saturating_sub(count)
    }

    /// The kinds of orders that a target must take.
    pub fn orders(&self) -> BTreeSet<OrderKind> {
        let kinds = self.each().flat_map(|fault| match fault {
            Fault::Member(_) => &[OrderKind::Membership][..],
            Fault::Admin(fault) => fault.kinds(),
            _ => &[],
        });
        kinds.copied().collect()
    }

    fn each(&self) -> impl Iterator<Item = &Fault> {
        self.faults.iter().map(|planned| &planned.fault)
    }

    /// Whether this can be run on `count` nodes in a main phase of `time_ms`.
    ///
    /// # Errors
    ///
    /// The first thing that is wrong, by the fault's id.
    pub fn validate(&self, count: u16, time_ms: u64) -> Result<(), ScheduleError> {
        let mut ids = BTreeSet::new();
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
            validate_targets(id, &planned.fault, count)?;
        }
        self.validate_overlaps(count)
    }

    fn validate_overlaps(&self, count: u16) -> Result<(), ScheduleError> {
        // The faults are in order by now, so one that has healed before this begins is done with.
        let mut in_force: Vec<&PlannedFault> = Vec::new();
        for second in &self.faults {
            in_force.retain(|first| first.heal_ms() > second.at_ms);
            if let Some(error) = in_force
                .iter()
                .find_map(|first| clash(first, second, count))
            {
                return Err(error);
            }
            in_force.push(second);
        }
        Ok(())
    }
}

/// Why these two cannot be in force at the same time, if so.
fn clash(one: &PlannedFault, other: &PlannedFault, count: u16) -> Option<ScheduleError> {
    let (first, second) = (one.id, other.id);
    let (one, other) = (&one.fault, &other.fault);
    let shared = || (&one.possible_targets(count) & &other.possible_targets(count)).pop_first();
    Some(match (one, other) {
        (Fault::Member(_), Fault::Member(_)) => ScheduleError::SameMembers { first, second },
        (Fault::Clock(_), Fault::Clock(_)) => ScheduleError::SameClock {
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

/// Every node that the cluster may have to do without: its process hit, or no member any more.
pub(crate) fn missing(fault: &Fault, count: u16) -> BTreeSet<Node> {
    let is_missing = match fault {
        Fault::Member(member) => member.asked == Addressee::Leader,
        fault => fault.hits_processes(),
    };
    if is_missing {
        fault.possible_targets(count)
    } else {
        BTreeSet::new()
    }
}

pub(crate) fn validate_targets(id: u32, fault: &Fault, count: u16) -> Result<(), ScheduleError> {
    let mut named = fault.named().into_iter();
    if let Some(node) = named.find(|node| node.0 > count) {
        return Err(ScheduleError::NoSuchNode { id, node, count });
    }
    fault.validate(count).map_err(|why| match why {
        InvalidFault::NoOp => ScheduleError::NoOp {
            id,
            fault: fault.to_string(),
            count,
        },
        InvalidFault::Members(why) => ScheduleError::Members {
            id,
            fault: fault.to_string(),
            why,
            count,
        },
    })
}

/// One fault a line: when, for how long, what.
impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut faults = self.faults.iter();
        faults.try_for_each(|planned| writeln!(f, "{planned}"))
    }
}
