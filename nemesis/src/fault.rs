//! Fault definitions and their one-line notation.
//!
//! A fault has the same text on the terminal, in a plan and in an event, and parsing that text
//! returns the same fault. Each fault has a row in the table in this file, and an arm in each match
//! of `fault/properties.rs`. The rest of its code is in a file of its own, or belongs to its
//! family: [`process`], `partition`, `packets`, [`disk`], [`clock`] or [`admin`].
//!
//! | file | contents |
//! |---|---|
//! | `fault/FAMILY.rs` | notation and target nodes |
//! | `fault/FAMILY/generators.rs` | random generation from a seed |
//! | `fault/FAMILY/injection.rs` | injection and healing |
//! | `fault/FAMILY/probe.rs` | the test of whether this machine supports the fault |
//! | `fault/process/FAULT.rs` | all four of the above for one process fault |
//! | `proof/FAMILY.rs` | the evidence types, which the backends also return |
//!
//! A fault can name a role instead of a list of nodes. `leader` and `followers` are looked up at
//! injection time. `one`, `minority` and `majority` are chosen at injection time from the plan's
//! seed and the fault's id. `all` means every node. If a role matches no node, the fault is
//! skipped.

pub mod admin;
pub(crate) mod chase;
pub mod clock;
pub(crate) mod declared;
pub mod disk;
pub(crate) mod gate;
pub(crate) mod generator;
pub(crate) mod hold;
pub(crate) mod injection;
pub(crate) mod model;
mod network;
pub(crate) mod notation;
pub(crate) mod packets;
pub(crate) mod parameters;
pub(crate) mod partition;
pub mod process;
pub(crate) mod properties;
pub(crate) mod spec;
mod target;

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

pub use self::admin::{AdminFault, CommandTarget, Follower, MemberChange, MemberFault};
pub use self::clock::{ClockFault, Skew};
pub use self::disk::{Damage, DamageFault, DiskFault, DiskFaultKind, Keep, PowerLoss};
pub use self::packets::{Packets, Scope};
pub use self::partition::Shape;
pub use self::process::{CrashLoop, MemoryLimit, SlowCpu, StartKill};
pub use self::target::Targets;
use self::{
    admin::proposal::Proposal,
    chase::Chase,
    declared::{CustomFault, VersionChange},
    gate::Gate,
    hold::Hold,
    injection::{FaultResult, Injection, Pending},
    notation::NotationError,
    parameters::FaultParameters,
};
pub(crate) use self::{
    model::ClusterModel,
    parameters::InvalidFault,
    spec::{FaultSpec, ScheduledFault, Selector},
};
#[allow(deprecated, reason = "re-exported at its released path")]
pub use crate::compat::{
    Addressee, Ailment, Asked, Fault, FaultAction, FaultClass, PlannedFault, Whom,
};
pub use crate::shaping::{self, PacketEffect, Shaping};
use crate::{probe::Probe, text::named_enum};

/// The backend on which a class of faults mainly acts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Backend {
    Processes,
    Network,
    Disks,
    Clocks,
    Admin,
    /// The commands that the target declares.
    Declared,
}

/// Declares all faults, grouped by class.
///
/// A class is a group of related faults, such as all partitions. It has a variant of `FaultKind`, a
/// name, a description, and these columns:
///
/// - `backend`: its [`Backend`].
/// - `needs_kill`: whether its faults also kill processes, so that the class `kill` must be
///   supported as well.
/// - `probe`: the test of whether this machine supports it, or `None` if that is up to the target.
///
/// A fault has a variant of `ActionSpec`, a type that implements [`FaultParameters`], a
/// description, the keywords that start its notation, and the function that injects and heals it.
macro_rules! faults {
    ($(
        $class:ident $name:literal $about:literal {
            backend: $backend:ident, needs_kill: $needs_kill:literal, probe: $probe:expr;
            $($variant:ident($parameters:ty) $effect:literal $($word:literal)+ => $inject:path;)+
        }
    )*) => {
        /// What a fault does, without its scope and its trigger.
        #[doc(hidden)]
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum ActionSpec {
            $($(#[doc = $effect] $variant($parameters),)+)*
        }

        named_enum! {
            /// A group of related faults. The coverage check requires at least one confirmed fault
            /// of every class in the plan.
            #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
            #[derive(Serialize, Deserialize)]
            pub enum FaultKind {
                $(#[doc = $about] #[serde(rename = $name)] $class = $name,)*
            }
        }

        impl FaultKind {
            pub(crate) fn backend(self) -> Backend {
                match self { $(Self::$class => Backend::$backend,)* }
            }

            /// Returns true if the class requires a disk backend under the nodes' data directories.
            pub fn needs_disk(self) -> bool {
                self.backend() == Backend::Disks
            }

            /// Returns true if the class uses admin commands, so that support depends on the target
            /// and not on the machine.
            pub fn uses_admin_commands(self) -> bool {
                self.backend() == Backend::Admin
            }

            /// Returns true if the class works only if the class `kill` does.
            pub(crate) fn needs_kill(self) -> bool {
                match self { $(Self::$class => $needs_kill,)* }
            }

            /// Returns the probe that tests whether this machine supports the class, or `None` if
            /// support depends on the target instead.
            pub(crate) fn probe(self) -> Option<Probe> {
                match self { $(Self::$class => $probe,)* }
            }
        }

        impl ActionSpec {
            /// All keywords that can start a fault's notation.
            pub(crate) const WORDS: &[&str] = &[$($($($word,)+)+)*];

            /// Injects the fault, keeps it for its duration, and heals it.
            fn inject(&self, pending: Injection<'_, Pending>) -> FaultResult {
                match self { $($(Self::$variant(fault) => $inject(pending, fault),)+)* }
            }

            /// Returns the class that this fault counts toward.
            fn class(&self) -> FaultKind {
                match self { $($(Self::$variant(_) => FaultKind::$class,)+)* }
            }

            fn parameters(&self) -> &dyn FaultParameters {
                match self { $($(Self::$variant(parameters) => parameters,)+)* }
            }

            /// Returns the first keyword listed for this variant in the fault table.
            fn keyword(&self) -> &'static str {
                match self { $($(Self::$variant(_) => [$($word),+][0],)+)* }
            }

            pub(crate) fn parse(keyword: &str, rest: &str) -> Result<Self, NotationError> {
                match keyword {
                    $($($($word)|+ => {
                        FaultParameters::read(keyword, rest).map(Self::$variant)
                    })+)*
                    _ => Err(NotationError::Kind(keyword.to_owned(), Self::WORDS)),
                }
            }
        }
    };
}

// `cargo fmt` does not format this table.
faults! {
    Kill "kill" "Processes are killed and restarted." {
        backend: Processes, needs_kill: false, probe: Some(process::kill::PROBE);
        Kill(Targets) "Sends SIGKILL. Healing restarts the nodes."
            "kill" => process::kill::inject;
    }
    Pause "pause" "Processes are paused and resumed." {
        backend: Processes, needs_kill: false, probe: Some(process::pause::PROBE);
        Pause(Targets) "Sends SIGSTOP. Healing sends SIGCONT."
            "pause" => process::pause::inject;
        Stall(Targets) "Holds one thread at a protocol event until healed."
            "stall" => process::stall::inject;
    }
    Stop "stop" "Processes are shut down gracefully and restarted." {
        backend: Processes, needs_kill: false, probe: Some(process::stop::PROBE);
        Stop(Targets) "Sends SIGTERM. Healing restarts the nodes."
            "stop" => process::stop::inject;
        Restart(Targets) "Sends SIGTERM and restarts the nodes once they exit."
            "restart" => process::stop::inject;
    }
    CrashLoop "crash-loop" "Processes are killed repeatedly, each time they start serving." {
        backend: Processes, needs_kill: true, probe: Some(process::crash_loop::PROBE);
        CrashLoop(CrashLoop) "Kills a node each time it starts serving. Healing lets it run."
            "crash-loop" => process::crash_loop::inject;
    }
    StartKill "kill-starting" "Processes are killed during startup." {
        backend: Processes, needs_kill: true, probe: Some(process::kill_starting::PROBE);
        StartKill(StartKill) "Kills a node during its startup. Healing restarts it."
            "kill-starting" => process::kill_starting::inject;
    }
    SlowCpu "slow-cpu" "Processes are throttled to a fraction of their CPU time." {
        backend: Processes, needs_kill: false, probe: Some(process::slow_cpu::PROBE);
        SlowCpu(SlowCpu) "Throttles a node's CPU time. Healing removes the throttle."
            "slow-cpu" => process::slow_cpu::inject;
    }
    Memory "memory" "Processes run under a tight memory limit." {
        backend: Processes, needs_kill: true, probe: Some(process::memory::PROBE);
        Memory(MemoryLimit) "Limits a node's memory. Healing lifts the limit."
            "memory" => process::memory::inject;
    }
    Partition "partition" "Network partitions drop all packets between some endpoints." {
        backend: Network, needs_kill: false, probe: Some(partition::probe::PARTITION);
        Partition(Shape) "Partitions the network. Healing removes the partition."
            "halves" "isolate" "bridge" "ring" "one-way" "clients" "cut"
            => partition::injection::inject;
        Chase(Chase) "Isolates each new leader as soon as it appears."
            "chase" => chase::inject;
    }
    Packet "packet" "Packets are delayed, dropped, duplicated or corrupted." {
        backend: Network, needs_kill: false, probe: Some(packets::probe::PACKETS);
        Packets(Packets) "Applies effects such as delay or loss to packets. Healing removes them."
            "packets" => packets::injection::inject;
        Hold(Hold) "Delivers TCP connections late."
            "hold" => hold::inject;
        Gate(Gate) "Holds all messages on some links. Healing delivers them."
            "gate" => gate::inject;
    }
    PowerLoss "power-loss" "Nodes lose power, and with it their unsynced writes." {
        backend: Disks, needs_kill: true, probe: Some(disk::probe::POWER_LOSS);
        PowerLoss(PowerLoss) "Isolates and kills a node and drops its unsynced writes until healed."
            "power-loss" => disk::power::inject;
    }
    Disk "disk" "Disk requests fail, stall or falsely report success." {
        backend: Disks, needs_kill: false, probe: Some(disk::probe::DISK);
        Disk(DiskFault) "Makes disk requests fail, stall or falsely report success until healed."
            "disk" => disk::injection::inject;
    }
    Damage "damage" "Stored data is corrupted, truncated, rolled back or wiped." {
        backend: Disks, needs_kill: true, probe: Some(disk::probe::DAMAGE);
        Damage(DamageFault) "Damages a node's files. Healing repairs them if the node cannot run."
            "damage" => disk::damage::inject;
    }
    Clock "clock" "Wall clocks are skewed." {
        backend: Clocks, needs_kill: false, probe: Some(clock::probe::CLOCK);
        Clock(ClockFault) "Skews wall clocks. Healing resets them."
            "clock" => clock::injection::inject;
    }
    Membership "membership" "Nodes join and leave the cluster." {
        backend: Admin, needs_kill: false, probe: None;
        Member(MemberFault) "Changes the membership. Healing restores the original members."
            "grow" "shrink" "replace" => admin::membership::inject;
        Propose(Proposal) "Sends one membership command. Healing restores the original members."
            "propose" => admin::proposal::inject;
    }
    Admin "admin" "Admin commands change the leader, take snapshots or compact logs." {
        backend: Admin, needs_kill: false, probe: None;
        Admin(AdminFault) "Sends an admin command. There is nothing to heal."
            "transfer" "campaign" "step-down" "snapshot" "compact" => admin::injection::inject;
    }
    Upgrade "upgrade" "Nodes change their version." {
        backend: Declared, needs_kill: false, probe: None;
        Version(VersionChange) "Restarts nodes with their role's other command."
            "upgrade" "downgrade" => declared::version::inject;
    }
    Custom "custom" "The target's own faults." {
        backend: Declared, needs_kill: false, probe: None;
        Custom(CustomFault) "Runs the target's own commands."
            "custom" => declared::custom::inject;
    }
}

impl fmt::Display for ActionSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.parameters().write(self.keyword(), f)
    }
}

/// An error from parsing a fault's notation.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid fault `{text}`: {problem}")]
pub struct FaultTextError {
    text: String,
    problem: NotationError,
}

impl FromStr for ActionSpec {
    type Err = FaultTextError;

    fn from_str(text: &str) -> Result<Self, FaultTextError> {
        parse_notation(text, Self::parse)
    }
}

/// Splits `text` into its keyword and the rest, and passes both to `parse`.
pub(crate) fn parse_notation<T>(
    text: &str,
    parse: fn(&str, &str) -> Result<T, NotationError>,
) -> Result<T, FaultTextError> {
    let trimmed = text.trim();
    let (keyword, rest) = trimmed
        .split_once(char::is_whitespace)
        .unwrap_or((trimmed, ""));
    parse(keyword, rest.trim()).map_err(|problem| FaultTextError {
        text: text.to_owned(),
        problem,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_fsync_accepts_seconds() {
        let parse = |delay| {
            format!("disk n1: slow-fsync {delay}")
                .parse::<ActionSpec>()
                .unwrap()
        };
        assert_eq!(parse("2s"), parse("2000ms"));
    }

    #[test]
    fn notation_round_trips() {
        for text in [
            "kill n1 n3",
            "kill leader",
            "kill all",
            "kill one",
            "stop minority",
            "crash-loop majority: 3",
            "disk followers: slow-fsync 20ms",
            "packets followers: delay 50ms",
            "pause n2",
            "pause leader",
            "stop n1",
            "stop leader",
            "restart all",
            "crash-loop n1: 5",
            "kill-starting n1 n2: 20ms",
            "slow-cpu leader: 20%",
            "memory n2: 0mb",
            "halves n1 n2 | n3 n4 n5",
            "isolate n3",
            "isolate leader",
            "isolate leaders",
            "bridge n1 n2 | n3 | n4 n5",
            "cut n1 -> n2 n3",
            "cut clients | n4, n1 -> n2 n3, n5 -> n1",
            "ring n3 n1 n5 n2 n4",
            "one-way n1 n2 -> n3",
            "clients n1 n2",
            "packets leader: delay 50ms ±10ms",
            "packets all: loss 20%, reorder 0.5%",
            "packets clients n1 -> n2: rate 1mbit",
            "power-loss n1 n3",
            "power-loss leader: some",
            "power-loss all: torn",
            "disk n2: fsync-error",
            "disk leader: slow-fsync 20ms",
            "disk all: lying-fsync",
            "disk n2: full",
            "disk one: full after 64kb",
            "disk n1: lying-write",
            "disk n1: read-flip",
            "damage n1: bit-flip 3",
            "damage n1 n2: wipe",
            "clock n1 n2: +288s",
            "clock leader: -11ms",
            "clock all: rate 1.05",
            "clock n1: strobe -200ms every 10ms",
            "grow n6 n7",
            "shrink leader",
            "shrink n2 n3: isolated",
            "replace n2 -> n6",
            "replace leader -> n6",
            "transfer n3",
            "transfer any: isolated",
            "campaign any",
            "step-down",
            "snapshot all",
            "compact n1 n2",
        ] {
            let fault: FaultSpec = text.parse().unwrap();
            assert_eq!(fault.to_string(), text);
            assert_eq!(serde_json::to_string(&fault).unwrap(), format!("{text:?}"));
        }
    }

    /// Returns one line per input with its parse error.
    fn parse_errors(inputs: &[&str]) -> String {
        let line = |text: &&str| format!("{text} => {}\n", text.parse::<Fault>().unwrap_err());
        inputs.iter().map(line).collect()
    }

    #[test]
    fn rejects_out_of_range_numbers() {
        insta::assert_snapshot!(parse_errors(&[
            "crash-loop n1: 1",
            "kill-starting n1: +5ms",
            "slow-cpu n1: 100%",
            "memory n1: 4",
            "clock n1: +0s",
            "clock n1: rate 101",
            "clock n1: strobe +1s every 0ms",
            "disk n1: slow-fsync 5s",
            "disk n1: full after 0kb",
            "damage n1: bit-flip 0",
            "packets n1: loss 200%",
        ]));
    }

    #[test]
    fn rejects_malformed_notation() {
        insta::assert_snapshot!(parse_errors(&[
            "",
            "power-loss n1: half",
            "damage n1: rust",
            "kill",
            "kill n1 x",
            "isolate n1 n2",
            "halves n1 n2",
            "one-way n1 ->",
            "bridge n1 | n2",
            "cut n1 n2",
            "packets clients: loss",
            "clock n1: 288s",
            "clock n1: wrong",
            "shrink all",
        ]));
    }

    #[test]
    fn rejects_repeated_nodes() {
        for (text, node) in [
            ("pause n1 n1", "n1"),
            ("halves n1 | n1", "n1"),
            ("bridge n1 | n2 | n1", "n1"),
            ("cut n1 -> n1", "n1"),
            ("packets n1 -> n2 n2: loss 2%", "n2"),
            ("replace n2 -> n2", "n2"),
        ] {
            let problem = text.parse::<Fault>().unwrap_err().problem;
            assert_eq!(problem, NotationError::Repeated(node.to_owned()), "{text}");
        }
        insta::assert_snapshot!(parse_errors(&["pause n1 n1"]));
    }
}
