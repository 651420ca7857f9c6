//! The nemeses: one row each, with what it does and the faults that it draws from.
//!
//! `cargo fmt` does not look into the table.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::{
    fault::{
        FaultClass,
        admin::generators as admin,
        clock::generators as clock,
        disk::generators as disk,
        generator::Generator,
        packets::generators::{self as packets, effect},
        partition::generators as partition,
        process::{crash_loop, kill, kill_starting, memory, pause, slow_cpu, stop},
    },
    text::{joined, named_enum, stored_as_text},
};

/// The first of the choices that draws a generator; those after it do so too.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Pool {
    /// `mixed`. Of disks only what every node that writes meets at once: few read once they have
    /// started, and need room that was not taken beforehand.
    Mixed,
    /// `swarm` and `flip-flop`: all of which a cluster must survive any choice.
    Swarm,
    /// None: it comes where it is asked for by its name.
    Named,
}

/// Declares the list: a variant, its name, its generators, what it does in a line. The generators
/// are its own, each list behind its [`Pool`]; or, behind `=`, a selection of those of other rows.
macro_rules! nemeses {
    ($(
        $variant:ident $name:literal $($pool:ident [$($generator:expr),+])* $(= $selection:expr)?,
        $description:literal;
    )*) => {
        /// Every generator, in the order of the rows.
        const GENERATORS: &[(Nemesis, Pool, Generator)] =
            &[$($($((Nemesis::$variant, Pool::$pool, $generator),)+)*)*];

        named_enum! {
            /// A named way to break the cluster, as `--nemesis` and `ordeal list` have it.
            #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
            #[derive(Serialize, Deserialize)]
            #[serde(into = "String", try_from = "String")]
            pub enum Nemesis {
                $(#[doc = $description] $variant = $name,)*
            }
        }

        impl Nemesis {
            /// What it does, in one line.
            pub fn description(self) -> &'static str {
                match self { $(Self::$variant => $description,)* }
            }

            /// What makes its faults, each in turn.
            pub(super) fn generators(self) -> Vec<Generator> {
                match self {
                    $($(Self::$variant => $selection,)?)*
                    _ => select(|nemesis, _, _| nemesis == self),
                }
            }
        }
    };
}

nemeses! {
    None "none", "no fault at all";

    // Of processes.
    Kill "kill" Mixed[kill::SOME],
        "SIGKILL for up to a minority of the nodes, then start them again";
    KillLeader "kill-leader" Mixed[kill::LEADER],
        "SIGKILL for whoever leads at that moment, then start it again";
    KillAll "kill-all" Named[kill::ALL],
        "SIGKILL for every node at once, then start them all again";
    Pause "pause" Mixed[pause::SOME], "SIGSTOP for up to a minority of the nodes, then SIGCONT";
    PauseLeader "pause-leader" Mixed[pause::LEADER],
        "SIGSTOP for whoever leads at that moment, then SIGCONT";
    PauseAll "pause-all" Named[pause::ALL], "SIGSTOP for every node at once, then SIGCONT";
    Stop "stop" Swarm[stop::SOME],
        "SIGTERM for a minority or the leader, seen to end in order, then start them again";
    Restart "restart" Swarm[stop::RESTART], "SIGTERM, and started again as soon as they have ended";
    RestartAll "restart-all" Named[stop::RESTART_ALL], "every node restarted in order, all at once";
    CrashLoop "crash-loop" Swarm[crash_loop::SOME],
        "SIGKILL as often as they come up, 3 to 10 times";
    KillStarting "kill-starting" Swarm[kill_starting::SOME],
        "SIGKILL within 2 to 50 ms after their start, before they listen";
    SlowCpu "slow-cpu" Swarm[slow_cpu::SOME],
        "they run 5 to 50 % of the time, by SIGSTOP and SIGCONT";
    Memory "memory" Swarm[memory::SOME], "they get no more memory than they have, or 1 MiB";

    // Of the network.
    Partition "partition" = of_class(FaultClass::Partition, Pool::Mixed),
        "cuts of every shape below, in turn";
    Halves "halves" Mixed[partition::HALVES], "the cluster in two random sides";
    Isolate "isolate" Mixed[partition::ISOLATE], "one random node cut off from all others";
    IsolateLeader "isolate-leader" Mixed[partition::ISOLATE_LEADER],
        "whoever leads cut off from all other nodes; clients still reach it";
    Ring "ring" Mixed[partition::RING],
        "majorities ring: each node sees a majority, no two see the same one";
    OneWay "one-way" Mixed[partition::ONE_WAY],
        "some nodes are not heard by some others; the way back is open";
    ClientCut "client-cut" Mixed[partition::CLIENTS],
        "clients cut off from some of the nodes, which hear each other";
    MinorityThird "minority-third" Swarm[partition::MINORITY_THIRD],
        "a third of the nodes, or fewer, cut off from the rest";
    Bridge "bridge" Swarm[partition::BRIDGE],
        "two sides that do not hear each other; one node hears both";
    IsolateLeaders "isolate-leaders" Swarm[partition::ISOLATE_LEADERS],
        "everybody who says that they lead, each cut off alone";
    Packet "packet" = of_class(FaultClass::Packet, Pool::Swarm),
        "what follows, but corrupt-deliver, in turn: slow, lossy, broken, reset, refused";
    Delay "delay" Swarm[effect!(Delay)], "packets arrive later, more or less";
    Loss "loss" Swarm[effect!(Loss)], "packets are lost";
    Duplicate "duplicate" Swarm[effect!(Duplicate)], "packets arrive twice";
    Reorder "reorder" Swarm[effect!(Reorder)], "packets overtake each other";
    Corrupt "corrupt" Swarm[effect!(Corrupt)], "packets arrive broken, and their checksum finds it";
    // TCP promises that payloads are not altered, so few clusters look for it.
    CorruptDeliver "corrupt-deliver" Named[effect!(CorruptDeliver)],
        "payloads change on the way, unnoticed: beyond what TCP promises";
    Reset "reset" Swarm[effect!(Reset)], "TCP connections are reset at both ends";
    Refuse "refuse" Swarm[effect!(Refuse)], "new TCP connections are refused, open ones go on";
    Rate "rate" Swarm[effect!(Rate)], "packets wait for a slow line";
    Flaky "flaky" Swarm[packets::FLAKY],
        "several effects on packets at once: delay, loss, duplicates, a slow line";

    // Of disks.
    PowerLoss "power-loss" Mixed[disk::POWER_LOSS, disk::POWER_LOSS_LEADER]
        Swarm[disk::POWER_LOSS_ALL],
        "machines lose power, and what was not fsynced: some, the leader, or all at once";
    Disk "disk" = select(|row, _, class| class == FaultClass::Disk && row != Nemesis::LyingFsync),
        "what follows, but lying-fsync, in turn: disks fail, are full or slow";
    ReadError "read-error" Swarm[disk::READ_ERROR], "reads from disk fail with EIO";
    WriteError "write-error" Mixed[disk::WRITE_ERROR], "writes to disk fail with EIO";
    FsyncError "fsync-error" Mixed[disk::FSYNC_ERROR],
        "fsyncs fail with EIO, and what they were to write is lost";
    // Who takes no orders may need no room for long.
    DiskFull "disk-full" Named[disk::FULL], "there is no room on the disk: ENOSPC";
    SlowFsync "slow-fsync" Mixed[disk::SLOW_FSYNC], "fsyncs take 5 to 100 ms longer";
    LyingFsync "lying-fsync" Named[disk::LYING_FSYNC, disk::BLACKOUT],
        "fsyncs do nothing, and every node loses power: beyond what any survives";
    Damage "damage" = of_class(FaultClass::Damage, Pool::Swarm),
        "what follows, in turn, to a minority of the disks over the whole run";
    BitFlip "bit-flip" Swarm[disk::BIT_FLIP], "bits of files flip";
    Truncate "truncate" Swarm[disk::TRUNCATE], "the end of a file is gone";
    Restore "restore" Swarm[disk::RESTORE], "a disk is as it was when faults began";
    Wipe "wipe" Swarm[disk::WIPE], "a disk is empty";

    // Of clocks.
    Clock "clock" = of_class(FaultClass::Clock, Pool::Swarm),
        "what follows, in turn: wall clocks of some, the leader or all are wrong";
    ClockOffset "clock-offset" Swarm[clock::OFFSET],
        "wall clocks are 11 ms to an hour ahead or behind";
    ClockRate "clock-rate" Swarm[clock::RATE], "wall clocks run at half to twice their pace";
    ClockStrobe "clock-strobe" Swarm[clock::STROBE],
        "wall clocks are wrong and right in turn, every 1 to 100 ms";

    // Of an administrator.
    Membership "membership" = of_class(FaultClass::Membership, Pool::Swarm),
        "what follows, in turn; the heal brings back the first members";
    Grow "grow" Swarm[admin::GROW], "spare nodes join the cluster, and leave it again";
    Shrink "shrink" Swarm[admin::SHRINK, admin::SHRINK_LEADER, admin::SHRINK_ISOLATED],
        "members are removed; also asked of a leader that is cut off";
    Replace "replace" Swarm[admin::REPLACE, admin::REPLACE_LEADER],
        "spare nodes take the place of members";
    Transfer "transfer" Swarm[admin::TRANSFER, admin::TRANSFER_ISOLATED],
        "leaders are told to hand over; also when they are cut off";
    Campaign "campaign" Swarm[admin::CAMPAIGN], "followers are told to begin an election";
    StepDown "step-down" Swarm[admin::STEP_DOWN], "leaders are told to stop";
    Snapshot "snapshot" Swarm[admin::SNAPSHOT], "nodes are told to take a snapshot";
    Compact "compact" Swarm[admin::COMPACT],
        "nodes are told to take a snapshot, and to drop the log before it";

    // Choices of many.
    Mixed "mixed" = select(|_, pool, _| pool == Pool::Mixed),
        "kills, pauses, cuts, power losses and failing disks, overlapping; orders in between; \
         from 20 s on also resets and wrong clocks";
    Swarm "swarm" = survivable(),
        "a random choice of all that can be survived, as hard and as fast as drawn";
    FlipFlop "flip-flop" = survivable(),
        "all that can be survived, one at a time, and as long again nothing";
}

/// The generators that are wanted by their row, their pool and their class.
fn select(is_wanted: impl Fn(Nemesis, Pool, FaultClass) -> bool) -> Vec<Generator> {
    let all = GENERATORS.iter().copied();
    let wanted = all.filter(|(row, pool, generator)| is_wanted(*row, *pool, generator.class));
    wanted.map(|(_, _, generator)| generator).collect()
}

/// Those of a class that this choice draws.
fn of_class(wanted: FaultClass, choice: Pool) -> Vec<Generator> {
    select(|_, pool, class| class == wanted && pool <= choice)
}

/// The same kind of fault, done to whoever leads.
pub(super) fn at_leader(class: FaultClass) -> Option<Generator> {
    let all = [kill::LEADER, pause::LEADER, disk::POWER_LOSS_LEADER];
    all.into_iter().find(|one| one.class == class)
}

/// What swarms are drawn from. The plan of a seed depends on the order: those of `mixed` first,
/// then the others by their rows, but clocks before disks.
fn survivable() -> Vec<Generator> {
    let mut others = select(|_, pool, _| pool == Pool::Swarm);
    others.sort_by_key(|one| one.class.needs_disk() || one.class.is_offered_by_target());
    [Nemesis::Mixed.generators(), others].concat()
}

/// A name that is no nemesis.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is no nemesis: use one of {list}", list = joined(Nemesis::ALL, ", "))]
pub struct NemesisNameError(String);

impl Nemesis {
    /// Whether it is a choice of many kinds of faults, and the same without some of them.
    pub fn is_a_choice(self) -> bool {
        matches!(self, Self::Mixed | Self::Swarm | Self::FlipFlop)
    }
}

impl FromStr for Nemesis {
    type Err = NemesisNameError;

    fn from_str(text: &str) -> Result<Self, NemesisNameError> {
        let found = Self::ALL.into_iter().find(|nemesis| nemesis.name() == text);
        found.ok_or_else(|| NemesisNameError(text.to_owned()))
    }
}

stored_as_text!(Nemesis);
