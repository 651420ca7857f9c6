//! The faults and their classes as they were released in the stable API, and their conversions to
//! the current types, [`FaultSpec`] and [`FaultKind`]. Programs may match on all variants, so these
//! lists cannot grow.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use crate::{
    fault::{
        ActionSpec, AdminFault, ClockFault, CrashLoop, DamageFault, DiskFault, FaultKind,
        FaultSpec, FaultTextError, MemberFault, MemoryLimit, Packets, PowerLoss, Shape, SlowCpu,
        StartKill, Targets, notation::NotationError, parameters::FaultParameters, parse_notation,
    },
    text::{named_enum, stored_as_text},
};

/// Declares [`Fault`] and its conversions. A row has a variant, its keywords and a description.
macro_rules! released_faults {
    ($($variant:ident($parameters:ty) [$($word:literal)+] $about:literal;)*) => {
        /// A fault that can be injected into a cluster and later healed.
        #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(into = "String", try_from = "String")]
        pub enum Fault { $(#[doc = $about] $variant($parameters),)* }

        impl Fault {
            /// All keywords that can start a fault's notation.
            pub const WORDS: &[&str] = &[$($($word,)+)*];

            /// Returns the nodes that the fault targets, or `None` if it has no node list, as for
            /// network faults.
            pub fn targets(&self) -> Option<&Targets> {
                match self { $(Self::$variant(it) => FaultParameters::targets(it),)* }
            }

            fn parse(keyword: &str, rest: &str) -> Result<Self, NotationError> {
                match keyword {
                    $($($word)|+ => FaultParameters::read(keyword, rest).map(Self::$variant),)*
                    _ => Err(NotationError::Kind(keyword.to_owned(), Self::WORDS)),
                }
            }
        }

        impl From<Fault> for FaultSpec {
            fn from(fault: Fault) -> Self {
                match fault { $(Fault::$variant(it) => ActionSpec::$variant(it).into(),)* }
            }
        }

        impl FaultSpec {
            /// Returns the action as a released fault, if it is one.
            pub(super) fn released(self) -> Option<Fault> {
                match self.action {
                    $(ActionSpec::$variant(it) => Some(Fault::$variant(it)),)*
                    _ => None,
                }
            }
        }
    };
}

released_faults! {
    Kill(Targets) ["kill"] "Sends SIGKILL. Healing restarts the nodes.";
    Pause(Targets) ["pause"] "Sends SIGSTOP. Healing sends SIGCONT.";
    Stop(Targets) ["stop"] "Sends SIGTERM. Healing restarts the nodes.";
    Restart(Targets) ["restart"] "Sends SIGTERM and restarts the nodes once they exit.";
    CrashLoop(CrashLoop) ["crash-loop"]
        "Kills a node each time it starts serving. Healing lets it run.";
    StartKill(StartKill) ["kill-starting"] "Kills a node during its startup. Healing restarts it.";
    SlowCpu(SlowCpu) ["slow-cpu"] "Throttles a node's CPU time. Healing removes the throttle.";
    Memory(MemoryLimit) ["memory"] "Limits a node's memory. Healing lifts the limit.";
    Partition(Shape) ["halves" "isolate" "bridge" "ring" "one-way" "clients" "cut"]
        "Partitions the network. Healing removes the partition.";
    Packets(Packets) ["packets"]
        "Applies effects such as delay or loss to packets. Healing removes them.";
    PowerLoss(PowerLoss) ["power-loss"]
        "Isolates and kills a node and drops its unsynced writes until healed.";
    Disk(DiskFault) ["disk"]
        "Makes disk requests fail, stall or falsely report success until healed.";
    Damage(DamageFault) ["damage"]
        "Damages a node's files. Healing repairs them if the node cannot run.";
    Clock(ClockFault) ["clock"] "Skews wall clocks. Healing resets them.";
    Member(MemberFault) ["grow" "shrink" "replace"]
        "Changes the membership. Healing restores the original members.";
    Admin(AdminFault) ["transfer" "campaign" "step-down" "snapshot" "compact"]
        "Sends an admin command. There is nothing to heal.";
}

/// Declares [`FaultClass`] and its conversions. A row has a variant, its name and a description.
macro_rules! released_classes {
    ($($class:ident $name:literal $about:literal;)*) => {
        named_enum! {
            /// A group of related faults. The coverage check requires at least one confirmed fault
            /// of every class in the plan.
            #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
            #[derive(Serialize, Deserialize)]
            pub enum FaultClass { $(#[doc = $about] #[serde(rename = $name)] $class = $name,)* }
        }

        impl From<FaultClass> for FaultKind {
            fn from(class: FaultClass) -> Self {
                match class { $(FaultClass::$class => Self::$class,)* }
            }
        }
    };
}

released_classes! {
    Kill "kill" "Processes are killed and restarted.";
    Pause "pause" "Processes are paused and resumed.";
    Stop "stop" "Processes are shut down gracefully and restarted.";
    CrashLoop "crash-loop" "Processes are killed repeatedly, each time they start serving.";
    StartKill "kill-starting" "Processes are killed during startup.";
    SlowCpu "slow-cpu" "Processes are throttled to a fraction of their CPU time.";
    Memory "memory" "Processes run under a tight memory limit.";
    Partition "partition" "Network partitions drop all packets between some endpoints.";
    Packet "packet" "Packets are delayed, dropped, duplicated or corrupted.";
    PowerLoss "power-loss" "Nodes lose power, and with it their unsynced writes.";
    Disk "disk" "Disk requests fail, stall or falsely report success.";
    Damage "damage" "Stored data is corrupted, truncated, rolled back or wiped.";
    Clock "clock" "Wall clocks are skewed.";
    Membership "membership" "Nodes join and leave the cluster.";
    Admin "admin" "Admin commands change the leader, take snapshots or compact logs.";
}

impl FaultKind {
    /// Returns the released class, if this is one.
    pub fn released(self) -> Option<FaultClass> {
        FaultClass::ALL
            .into_iter()
            .find(|class| self == (*class).into())
    }
}

impl FaultClass {
    /// Returns true if the class requires a disk backend under the nodes' data directories.
    pub fn needs_disk(self) -> bool {
        FaultKind::from(self).needs_disk()
    }

    /// Returns true if the class uses admin commands, so that support depends on the target and not
    /// on the machine.
    pub fn uses_admin_commands(self) -> bool {
        FaultKind::from(self).uses_admin_commands()
    }
}

impl Fault {
    /// Returns the class that this fault counts toward.
    pub fn class(&self) -> FaultClass {
        let class = self.current().class().released();
        class.expect("a released fault has a released class")
    }

    /// Returns true if the fault may kill or stop a process. Two such faults must not be active on
    /// the same node at the same time.
    pub fn hits_processes(&self) -> bool {
        self.current().hits_processes()
    }

    /// Returns true if the current leader must be known before the fault can be injected.
    pub fn needs_leader(&self) -> bool {
        self.current().needs_leader()
    }

    /// Returns true if the fault only adds a small delay (at most 10 ms) between all nodes,
    /// simulating the normal latency of a real cluster.
    pub fn is_background_latency(&self) -> bool {
        self.current().is_background_latency()
    }

    pub(super) fn current(&self) -> FaultSpec {
        self.clone().into()
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.current().action.fmt(f)
    }
}

impl FromStr for Fault {
    type Err = FaultTextError;

    fn from_str(text: &str) -> Result<Self, FaultTextError> {
        parse_notation(text, Self::parse)
    }
}

stored_as_text!(Fault);
