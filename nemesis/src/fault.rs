//! Faults as data: closed, printable, and read back from the very text they print.
//!
//! A fault is one line, the same on the terminal, in a plan and in an event. Each has a row in the
//! table of this file; all that is known of it stands with its family: [`process`], `partition`,
//! `packets`, [`disk`], [`clock`] or [`admin`].
//!
//! | file | what it tells |
//! |---|---|
//! | `fault/process/FAULT.rs` | of one fault of processes, all of the next four |
//! | `fault/FAMILY.rs` | how the faults are written, and whom they hit |
//! | `fault/FAMILY/generators.rs` | how they are drawn from a seed |
//! | `fault/FAMILY/injection.rs` | how they are injected and healed |
//! | `fault/FAMILY/probe.rs` | how they are tried on a machine |
//! | `proof/FAMILY.rs` | what proves them, as levers tell it too |
//!
//! In the place of nodes may stand `leader` or `followers`: who that is, is asked when the fault
//! is injected; `one`, `minority` or `majority`: drawn then, from the plan's seed and the fault's
//! id; or `all`. Where it is nobody then, the fault is skipped.

pub mod admin;
pub mod clock;
pub mod disk;
pub(crate) mod generator;
pub(crate) mod injection;
mod notation;
pub(crate) mod packets;
mod parameters;
pub(crate) mod partition;
mod planned;
pub mod process;
mod target;

use std::{collections::BTreeSet, fmt, str::FromStr};

use serde::{Deserialize, Serialize};

pub use self::admin::{Addressee, AdminFault, Follower, MemberChange, MemberFault};
/// As the first release calls them.
#[doc(no_inline)]
pub use self::admin::{Addressee as Asked, Follower as Whom};
pub use self::clock::{ClockFault, Skew};
pub use self::disk::{Ailment, Damage, DamageFault, DiskFault, Keep, PowerLoss};
pub use self::packets::{Packets, Scope};
pub(crate) use self::parameters::InvalidFault;
pub use self::partition::Shape;
pub use self::planned::PlannedFault;
pub use self::process::{CrashLoop, MemoryLimit, SlowCpu, StartKill};
pub use self::target::Targets;
use self::{
    injection::{FaultResult, Injection},
    notation::NotationError,
    parameters::FaultParameters,
};
pub use crate::shaping::{self, PacketEffect, Shaping};
use crate::{
    node::Node,
    probe::Probe,
    text::{named_enum, stored_as_text},
};

/// Declares the faults, by class: the class with its name and its probe, and for each of its faults
/// the variant, the type that has its parameters, the first words of its text, and the method of
/// [`Injection`] that injects it.
macro_rules! faults {
    ($(
        $class:ident $name:literal $about:literal {
            probe: $probe:expr;
            $($variant:ident($parameters:ty) $effect:literal $($word:literal)+ => $inject:ident;)+
        }
    )*) => {
        /// Something to do to the cluster, and by implication to undo.
        #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(into = "String", try_from = "String")]
        pub enum Fault {
            $($(#[doc = $effect] $variant($parameters),)+)*
        }

        named_enum! {
            /// The classes that coverage asks for: what a plan promises is that each of them really
            /// happened.
            #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
            #[derive(Serialize, Deserialize)]
            pub enum FaultClass {
                $(#[doc = $about] #[serde(rename = $name)] $class = $name,)*
            }
        }

        impl FaultClass {
            /// How it is tried; `None` for what the target must offer, and not the machine.
            pub(crate) fn probe(self) -> Option<Probe> {
                match self { $(Self::$class => $probe,)* }
            }
        }

        impl Injection<'_> {
            /// Injects its fault, keeps it as long as planned and heals it.
            pub(crate) fn inject(&mut self, nodes: &BTreeSet<Node>) -> FaultResult {
                match &self.planned.fault {
                    $($(Fault::$variant(fault) => self.$inject(nodes, fault),)+)*
                }
            }
        }

        impl Fault {
            /// Every word that the text of a fault may begin with.
            pub const WORDS: &[&str] = &[$($($($word,)+)+)*];

            /// The class that this fault counts towards.
            pub fn class(&self) -> FaultClass {
                match self { $($(Self::$variant(_) => FaultClass::$class,)+)* }
            }

            fn parameters(&self) -> &dyn FaultParameters {
                match self { $($(Self::$variant(parameters) => parameters,)+)* }
            }

            /// The first word of its text, where all of its kind have the same.
            fn word(&self) -> &'static str {
                match self { $($(Self::$variant(_) => [$($word),+][0],)+)* }
            }

            fn read(word: &str, rest: &str) -> Result<Self, NotationError> {
                match word {
                    $($($($word)|+ => FaultParameters::read(word, rest).map(Self::$variant),)+)*
                    _ => Err(NotationError::Kind(word.to_owned(), Self::WORDS)),
                }
            }
        }
    };
}

// `cargo fmt` does not look into the table.
faults! {
    Kill "kill" "Processes killed and started again." {
        probe: Some(process::kill::PROBE);
        Kill(Targets) "SIGKILL; heals by starting the same nodes again." "kill" => kill;
    }
    Pause "pause" "Processes stopped and continued." {
        probe: Some(process::pause::PROBE);
        Pause(Targets) "SIGSTOP; heals by SIGCONT." "pause" => pause;
    }
    Stop "stop" "Processes told to end, and started again." {
        probe: Some(process::stop::PROBE);
        Stop(Targets) "SIGTERM; heals by starting the same nodes again." "stop" => stop;
        Restart(Targets) "SIGTERM, and started again as soon as they have ended." "restart" => stop;
    }
    CrashLoop "crash-loop" "Processes killed as often as they come up." {
        probe: Some(process::crash_loop::PROBE);
        CrashLoop(CrashLoop) "SIGKILL as often as it comes up; heals by leaving it alone."
            "crash-loop" => crash_loop;
    }
    StartKill "kill-starting" "Processes killed while they start." {
        probe: Some(process::kill_starting::PROBE);
        StartKill(StartKill) "SIGKILL while it starts; heals by starting it again."
            "kill-starting" => kill_starting;
    }
    SlowCpu "slow-cpu" "Processes that get a share of the processor." {
        probe: Some(process::slow_cpu::PROBE);
        SlowCpu(SlowCpu) "A share of the processor; heals by giving it back."
            "slow-cpu" => slow_cpu;
    }
    Memory "memory" "Processes that get no more memory." {
        probe: Some(process::memory::PROBE);
        Memory(MemoryLimit) "No more memory; heals by allowing it again." "memory" => limit_memory;
    }
    Partition "partition" "Packets dropped." {
        probe: Some(partition::probe::PARTITION);
        Partition(Shape) "A cut in the network; heals by removing it."
            "halves" "isolate" "bridge" "ring" "one-way" "clients" "cut" => cut;
    }
    Packet "packet" "Packets slowed, lost, doubled, broken." {
        probe: Some(packets::probe::PACKETS);
        Packets(Packets) "Packets treated in some way; heals by letting them pass as they are."
            "packets" => shape;
    }
    PowerLoss "power-loss" "Machines that lost power, and what was not fsynced with it." {
        probe: Some(disk::probe::POWER_LOSS);
        PowerLoss(PowerLoss) "Cut off, killed, what was not fsynced lost; heals by starting again."
            "power-loss" => power_loss;
    }
    Disk "disk" "Disks that fail, wait or lie." {
        probe: Some(disk::probe::DISK);
        Disk(DiskFault) "Requests that fail, wait or are lied about; heals by doing them again."
            "disk" => disk_failure;
    }
    Damage "damage" "Disks whose bytes are not what they were." {
        probe: Some(disk::probe::DAMAGE);
        Damage(DamageFault) "Bytes changed; heals by undoing that for who ended because of it."
            "damage" => damage;
    }
    Clock "clock" "Wall clocks that are wrong." {
        probe: Some(clock::probe::CLOCK);
        Clock(ClockFault) "Wall clocks that are wrong; heals by making them right." "clock" => skew;
    }
    Membership "membership" "Members that join and leave." {
        probe: None;
        Member(MemberFault) "The members changed; heals by bringing back the first ones."
            "grow" "shrink" "replace" => reconfigure;
    }
    Admin "admin" "What an administrator orders besides: who leads, what of the log is kept." {
        probe: None;
        Admin(AdminFault) "Something an administrator orders; there is nothing to undo."
            "transfer" "campaign" "step-down" "snapshot" "compact" => order;
    }
}

impl FaultClass {
    /// Whether it takes a disk of ours under the nodes' data.
    pub fn needs_disk(self) -> bool {
        matches!(self, Self::PowerLoss | Self::Disk | Self::Damage)
    }

    /// Whether it is the target that must offer it, and not the machine: an order to its nodes.
    /// Just those classes have no probe in the table, since `ordeal doctor` cannot try them.
    pub fn is_offered_by_target(self) -> bool {
        self.probe().is_none()
    }
}

impl Fault {
    /// The nodes it is aimed at, unless it is the network's.
    pub fn targets(&self) -> Option<&Targets> {
        self.parameters().targets()
    }

    /// Whether it may end a process: nothing else that may do so can be in force on the same node.
    pub fn hits_processes(&self) -> bool {
        self.parameters().hits_processes()
    }

    /// Whether somebody has to be asked who leads before this fault can be injected.
    pub fn needs_leader(&self) -> bool {
        self.parameters().needs_leader()
    }

    /// Whether it only sets the nodes apart, as those of a real cluster are.
    pub fn is_distance(&self) -> bool {
        matches!(self, Self::Packets(packets) if packets.is_distance())
    }

    /// Every node that it may be aimed at in a cluster of `count`: the leader may be anybody.
    pub(crate) fn possible_targets(&self, count: u16) -> BTreeSet<Node> {
        let targets = self.targets();
        targets.map_or_else(BTreeSet::new, |targets| targets.possible(count))
    }

    /// How disks fail, if it is a fault of that kind.
    pub(crate) fn ailment(&self) -> Option<Ailment> {
        match self {
            Self::Disk(fault) => Some(fault.ailment),
            _ => None,
        }
    }

    /// The nodes that its text names.
    pub(crate) fn named(&self) -> BTreeSet<Node> {
        self.parameters().named()
    }

    /// Whether it can be done to a cluster of `count` nodes that has all that it names.
    pub(crate) fn validate(&self, count: u16) -> Result<(), InvalidFault> {
        self.parameters().validate(count)
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.parameters().write(self.word(), f)
    }
}

/// A fault's text that cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("fault `{text}`: {problem}")]
pub struct FaultTextError {
    text: String,
    problem: NotationError,
}

impl FromStr for Fault {
    type Err = FaultTextError;

    fn from_str(text: &str) -> Result<Self, FaultTextError> {
        let trimmed = text.trim();
        let (word, rest) = trimmed
            .split_once(char::is_whitespace)
            .unwrap_or((trimmed, ""));
        Self::read(word, rest.trim()).map_err(|problem| FaultTextError {
            text: text.to_owned(),
            problem,
        })
    }
}

stored_as_text!(Fault);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_is_read_back_from_the_text_it_prints() {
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
            let fault: Fault = text.parse().unwrap();
            assert_eq!(fault.to_string(), text);
            assert_eq!(serde_json::to_string(&fault).unwrap(), format!("{text:?}"));
        }
    }

    #[test]
    fn a_number_out_of_bounds_is_refused_with_the_form_to_use() {
        for (text, message) in [
            (
                "crash-loop n1: 1",
                "fault `crash-loop n1: 1`: write it as `crash-loop n1: 5` (2 to 1000 kills) or \
                 `crash-loop leader: 3`",
            ),
            (
                "kill-starting n1: +5ms",
                "fault `kill-starting n1: +5ms`: write it as `kill-starting n1: 20ms` \
                 (1ms to 10000ms) or `kill-starting all: 5ms`",
            ),
            (
                "slow-cpu n1: 100%",
                "fault `slow-cpu n1: 100%`: write it as `slow-cpu n1: 20%` (1% to 99%) or \
                 `slow-cpu leader: 5%`",
            ),
            (
                "memory n1: 4",
                "fault `memory n1: 4`: write it as `memory n1: 4mb` (0mb to 1048576mb) or \
                 `memory leader: 0mb`",
            ),
            (
                "clock n1: +0s",
                "fault `clock n1: +0s`: write it as `clock n1: +288s` (with its sign, 1ms to \
                 315360000s) or `clock leader: -11ms`",
            ),
            (
                "clock n1: rate 101",
                "fault `clock n1: rate 101`: write it as `clock all: rate 1.05` (0.01 to 100 and \
                 not 1, at most six decimals) or `clock n1: rate 0.5`",
            ),
            (
                "clock n1: strobe +1s every 0ms",
                "fault `clock n1: strobe +1s every 0ms`: write it as `clock n1: strobe +200ms \
                 every 10ms` (by 1ms to 315360000s, every 1ms to 60000ms) or `clock all: strobe \
                 -5s every 40ms`",
            ),
            (
                "disk n1: slow-fsync 5s",
                "fault `disk n1: slow-fsync 5s`: write it as `disk n1: slow-fsync 20ms` (1ms to \
                 2000ms) or `disk leader: slow-fsync 5ms`",
            ),
            (
                "disk n1: full after 0kb",
                "fault `disk n1: full after 0kb`: write it as `disk n1: full` or `disk n1: full \
                 after 64kb` (1kb to 4294967295kb) or `disk all: full after 1kb`",
            ),
            (
                "damage n1: bit-flip 0",
                "fault `damage n1: bit-flip 0`: write it as `damage n1: bit-flip 3` (1 to 65535 \
                 bits) or `damage leader: bit-flip 1`",
            ),
            (
                "packets clients: loss",
                "fault `packets clients: loss`: write it as `packets clients -> n1: loss 20%` \
                 (clients are an end of a direction) or `packets n1 n2 -> clients: delay 50ms`",
            ),
        ] {
            assert_eq!(text.parse::<Fault>().unwrap_err().to_string(), message);
        }
    }

    #[test]
    fn a_wrong_text_is_refused_with_the_form_to_use() {
        let unknown = "".parse::<Fault>().unwrap_err().to_string();
        let (last, others) = Fault::WORDS.split_last().unwrap();
        let list = format!("{} or {last}", others.join(", "));
        assert_eq!(unknown, format!("fault ``: `` is no fault: use {list}"));
        assert!(list.starts_with("kill, pause, stop, restart, "), "{list}");
        for (text, message) in [
            (
                "power-loss n1: half",
                "fault `power-loss n1: half`: write it as `power-loss n1 n2` or \
                 `power-loss leader: some` or `power-loss all: torn`",
            ),
            (
                "damage n1: rust",
                "fault `damage n1: rust`: write it as `damage n1: bit-flip 3` or \
                 `damage n1: truncate` or `damage n1: restore` or `damage n1: wipe`",
            ),
            (
                "kill",
                "fault `kill`: write it as `kill n1 n2` or `kill leader` or `kill minority`",
            ),
            (
                "kill n1 x",
                "fault `kill n1 x`: `x` is not a node (n1, n2, …)",
            ),
            ("pause n1 n1", "fault `pause n1 n1`: n1 is named twice"),
            (
                "isolate n1 n2",
                "fault `isolate n1 n2`: write it as `isolate n1` or `isolate leader`",
            ),
            (
                "halves n1 n2",
                "fault `halves n1 n2`: write it as `halves n1 n2 | n3`",
            ),
            (
                "halves n1 | n1",
                "fault `halves n1 | n1`: n1 is named twice",
            ),
            (
                "one-way n1 ->",
                "fault `one-way n1 ->`: write it as `one-way n1 -> n2 n3`",
            ),
            (
                "bridge n1 | n2 | n1",
                "fault `bridge n1 | n2 | n1`: n1 is named twice",
            ),
            (
                "bridge n1 | n2",
                "fault `bridge n1 | n2`: write it as `bridge n1 n2 | n3 | n4 n5`",
            ),
            (
                "cut n1 n2",
                "fault `cut n1 n2`: write it as `cut n1 -> n2 n3, n4 | clients`",
            ),
            ("cut n1 -> n1", "fault `cut n1 -> n1`: n1 is named twice"),
            (
                "packets n1: loss 200%",
                "fault `packets n1: loss 200%`: write it as `loss 20%` (0.0001% to 100%) or \
                 `loss 0.5%`",
            ),
            (
                "packets n1 -> n2 n2: loss 2%",
                "fault `packets n1 -> n2 n2: loss 2%`: n2 is named twice",
            ),
        ] {
            assert_eq!(text.parse::<Fault>().unwrap_err().to_string(), message);
        }
    }

    #[test]
    fn a_wrong_change_of_members_is_refused_with_the_form_to_use() {
        for (text, message) in [
            (
                "clock n1: 288s",
                "fault `clock n1: 288s`: write it as `clock n1: +288s` (with its sign, 1ms to \
                 315360000s) or `clock leader: -11ms`",
            ),
            (
                "clock n1: wrong",
                "fault `clock n1: wrong`: write it as `clock n1: +288s` or `clock leader: -11ms` \
                 or `clock all: rate 1.05` or `clock n1: strobe +200ms every 10ms`",
            ),
            (
                "shrink all",
                "fault `shrink all`: write it as `shrink n2` or `shrink leader` or \
                 `shrink n2: isolated`",
            ),
            (
                "replace n2 -> n2",
                "fault `replace n2 -> n2`: n2 is named twice",
            ),
        ] {
            assert_eq!(text.parse::<Fault>().unwrap_err().to_string(), message);
        }
    }
}
