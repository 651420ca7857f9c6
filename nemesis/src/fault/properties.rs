//! The properties of each fault that the planner, the injector and the checks depend on.
//!
//! No match here has a catch-all arm, so a new fault does not compile until it has every property.
//! Code that treats a set of faults alike should call one of these methods instead of listing them.

#![deny(clippy::wildcard_enum_match_arm)]

use super::{
    ActionSpec::{
        self, Admin, Chase, Clock, CrashLoop, Custom, Damage, Disk, Gate, Hold, Kill, Member,
        Memory, Packets, Partition, Pause, PowerLoss, Propose, Restart, SlowCpu, Stall, StartKill,
        Stop, Version,
    },
    AdminFault, Shape, Shaping, Targets,
};

/// The feature of the network backend that a fault needs. The iptables backend has only `Effects`,
/// whereas the switch, ordeal's user-space network, has all three.
#[derive(Clone, Copy)]
pub(crate) enum NetworkFeature<'a> {
    /// Rules that apply these effects to packets.
    Effects(&'a Shaping),
    /// A tap, which inspects single packets.
    Tap,
    /// Gates, which hold whole messages until they are released.
    Gates,
}

impl ActionSpec {
    /// Returns true if the fault takes its nodes out of the cluster in one instant. Only such a
    /// fault can wait for a packet or a protocol event, or target `ahead`, which is the leader with
    /// its most advanced followers.
    pub(crate) fn is_instant_outage(&self) -> bool {
        match self {
            Kill(_) | Pause(_) | Partition(_) | PowerLoss(_) => true,
            Admin(_) | Chase(_) | Clock(_) | CrashLoop(_) | Custom(_) | Damage(_) | Disk(_)
            | Gate(_) | Hold(_) | Member(_) | Memory(_) | Packets(_) | Propose(_) | Restart(_)
            | SlowCpu(_) | Stall(_) | StartKill(_) | Stop(_) | Version(_) => false,
        }
    }

    /// Returns true if the fault is aimed at the leader, and keeps it from leading until it is
    /// healed. A schedule can then wait for the election.
    pub(crate) fn keeps_leader_out(&self) -> bool {
        match self {
            Kill(targets) | Pause(targets) | Stop(targets) => *targets == Targets::Leader,
            Partition(shape) => matches!(shape, Shape::IsolateLeader | Shape::IsolateLeaders),
            PowerLoss(fault) => fault.targets == Targets::Leader,
            Admin(_) | Chase(_) | Clock(_) | CrashLoop(_) | Custom(_) | Damage(_) | Disk(_)
            | Gate(_) | Hold(_) | Member(_) | Memory(_) | Packets(_) | Propose(_) | Restart(_)
            | SlowCpu(_) | Stall(_) | StartKill(_) | Version(_) => false,
        }
    }

    /// Returns true if the fault keeps nodes from reaching their peers without ending their
    /// processes.
    pub fn cuts_off_nodes(&self) -> bool {
        match self {
            Chase(_) | Gate(_) | Hold(_) | Pause(_) => true,
            Partition(shape) => !matches!(shape, Shape::ClientCut(_)),
            Admin(_) | Clock(_) | CrashLoop(_) | Custom(_) | Damage(_) | Disk(_) | Kill(_)
            | Member(_) | Memory(_) | Packets(_) | PowerLoss(_) | Propose(_) | Restart(_)
            | SlowCpu(_) | Stall(_) | StartKill(_) | Stop(_) | Version(_) => false,
        }
    }

    /// Returns true if the fault may keep the cluster from serving although a majority is up and
    /// connected.
    pub fn may_block_any_majority(&self) -> bool {
        match self {
            // A chase deposes each leader before it can serve. A leader with a stalled thread may
            // stay the leader without serving.
            Chase(_) | Stall(_) => true,
            Admin(_) | Clock(_) | CrashLoop(_) | Custom(_) | Damage(_) | Disk(_) | Gate(_)
            | Hold(_) | Kill(_) | Member(_) | Memory(_) | Packets(_) | Partition(_) | Pause(_)
            | PowerLoss(_) | Propose(_) | Restart(_) | SlowCpu(_) | StartKill(_) | Stop(_)
            | Version(_) => false,
        }
    }

    /// Returns true if a correct process that hits the fault may report an error and exit.
    pub(crate) fn may_stop_nodes(&self) -> bool {
        match self {
            Damage(_) | Memory(_) => true,
            Custom(fault) => fault.may_stop,
            Disk(fault) => fault.ailment.is_detectable(),
            Admin(_) | Chase(_) | Clock(_) | CrashLoop(_) | Gate(_) | Hold(_) | Kill(_)
            | Member(_) | Packets(_) | Partition(_) | Pause(_) | PowerLoss(_) | Propose(_)
            | Restart(_) | SlowCpu(_) | Stall(_) | StartKill(_) | Stop(_) | Version(_) => false,
        }
    }

    /// Returns true if the fault waits until other faults have released its nodes, for example
    /// because it sends them a command. A fault that may stop processes always does.
    pub(crate) fn needs_running_nodes(&self) -> bool {
        match self {
            Chase(_) | Custom(_) | Hold(_) | Version(_) => true,
            Admin(fault) => matches!(fault, AdminFault::Snapshot(_) | AdminFault::Compact(_)),
            Clock(_) | CrashLoop(_) | Damage(_) | Disk(_) | Gate(_) | Kill(_) | Member(_)
            | Memory(_) | Packets(_) | Partition(_) | Pause(_) | PowerLoss(_) | Propose(_)
            | Restart(_) | SlowCpu(_) | Stall(_) | StartKill(_) | Stop(_) => false,
        }
    }

    /// Returns true if the fault may end much later than planned, even without a trigger.
    pub(crate) fn may_overrun(&self) -> bool {
        match self {
            Chase(_) => true,
            Admin(_) | Clock(_) | CrashLoop(_) | Custom(_) | Damage(_) | Disk(_) | Gate(_)
            | Hold(_) | Kill(_) | Member(_) | Memory(_) | Packets(_) | Partition(_) | Pause(_)
            | PowerLoss(_) | Propose(_) | Restart(_) | SlowCpu(_) | Stall(_) | StartKill(_)
            | Stop(_) | Version(_) => false,
        }
    }

    /// Returns what the fault needs from the network backend, other than partitions.
    pub(crate) fn network_feature(&self) -> Option<NetworkFeature<'_>> {
        match self {
            Chase(fault) => fault.shaping.as_ref().map(NetworkFeature::Effects),
            Gate(_) => Some(NetworkFeature::Gates),
            Hold(_) => Some(NetworkFeature::Tap),
            Packets(fault) => Some(NetworkFeature::Effects(&fault.shaping)),
            Admin(_) | Clock(_) | CrashLoop(_) | Custom(_) | Damage(_) | Disk(_) | Kill(_)
            | Member(_) | Memory(_) | Partition(_) | Pause(_) | PowerLoss(_) | Propose(_)
            | Restart(_) | SlowCpu(_) | Stall(_) | StartKill(_) | Stop(_) | Version(_) => None,
        }
    }

    /// Returns true if the doctor, which tests whether this machine can run a plan, can test the
    /// fault directly. Otherwise the fault is left out of that test, or replaced by others that
    /// need the same backends.
    pub(crate) fn is_passed_to_doctor(&self) -> bool {
        match self {
            Chase(_) | Gate(_) | Hold(_) | Propose(_) | Stall(_) => false,
            Admin(_) | Clock(_) | CrashLoop(_) | Custom(_) | Damage(_) | Disk(_) | Kill(_)
            | Member(_) | Memory(_) | Packets(_) | Partition(_) | Pause(_) | PowerLoss(_)
            | Restart(_) | SlowCpu(_) | StartKill(_) | Stop(_) | Version(_) => true,
        }
    }

    /// Returns true if the rules for which faults may overlap do not know this fault. They then use
    /// a substitute, its footprint: a restart of its nodes, or a partition if it stops no process.
    pub(crate) fn has_approximate_footprint(&self) -> bool {
        match self {
            Chase(_) | Custom(_) | Gate(_) | Hold(_) | Propose(_) | Version(_) => true,
            Admin(_) | Clock(_) | CrashLoop(_) | Damage(_) | Disk(_) | Kill(_) | Member(_)
            | Memory(_) | Packets(_) | Partition(_) | Pause(_) | PowerLoss(_) | Restart(_)
            | SlowCpu(_) | Stall(_) | StartKill(_) | Stop(_) => false,
        }
    }
}
