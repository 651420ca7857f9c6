//! The flags of the modes of replication, and what the cores of those modes are told.

use std::collections::BTreeSet;

use clap::ValueEnum;

use super::{ArgsError, Settings, name_of};
use crate::primary_backup::{self, Acknowledge};
use crate::quorum::{self, Repair};
use crate::raft::NodeId;

/// How the nodes keep copies of each other's data.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Replication {
    /// Who decides what is written, and how many nodes must have it
    #[arg(id = "replication", long = "replication", value_enum, default_value_t = Mode::Raft)]
    #[arg(value_name = "REPLICATION")]
    pub(crate) mode: Mode,
    /// semisync: go on without the backups when none answers in this time [default: 500]
    #[arg(long, value_name = "MS")]
    semisync_timeout_ms: Option<u64>,
    /// quorum: how many replicas a key has [default: all nodes]
    #[arg(long, value_name = "N")]
    n: Option<usize>,
    /// quorum: how many replicas must have stored a write [default: a majority of the replicas]
    #[arg(long, value_name = "W")]
    w: Option<usize>,
    /// quorum: how many replicas must have answered a read [default: a majority of the replicas]
    #[arg(long, value_name = "R")]
    r: Option<usize>,
    /// quorum: what a read does about replicas that are behind [default: none]
    #[arg(long, value_enum)]
    read_repair: Option<Repair>,
    /// quorum: what to do with operations that depend on the present value [default: refuse]
    #[arg(long, value_enum)]
    conditional: Option<Conditional>,
}

/// A mode of replication.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Mode {
    /// A majority elects a leader, which orders everything
    Raft,
    /// A primary; a write must be on all backups
    Sync,
    /// A primary; a write must be on one backup, or none where none answers in time
    Semisync,
    /// A primary; backups get writes later
    Async,
    /// No leader; a write asks W of N replicas, a read R
    Quorum,
}

/// What a node without a common order does with an operation that needs one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Conditional {
    /// Refuses it, in words
    Refuse,
    /// Reads, decides and writes; what others write in between is lost
    Unsafe,
}

impl Replication {
    /// Refuses flags of a mode that is not chosen: they would be without effect.
    pub(super) fn check(&self) -> Result<(), ArgsError> {
        if self.semisync_timeout_ms.is_some() && self.mode != Mode::Semisync {
            return Err(ArgsError::OtherMode("--semisync-timeout-ms", "semisync"));
        }
        let of_quorum = [
            ("--n", self.n.is_some()),
            ("--w", self.w.is_some()),
            ("--r", self.r.is_some()),
            ("--read-repair", self.read_repair.is_some()),
            ("--conditional", self.conditional.is_some()),
        ];
        let given = of_quorum.into_iter().find(|&(_, is_given)| is_given);
        match given.filter(|_| self.mode != Mode::Quorum) {
            Some((flag, _)) => Err(ArgsError::OtherMode(flag, "quorum")),
            None => Ok(()),
        }
    }

    /// The name of the mode, as the flag spells it.
    pub(crate) fn name(&self) -> String {
        name_of(&self.mode)
    }

    /// Whose data it can read: what one family writes means nothing to another. The three modes
    /// with a primary are one.
    pub(super) const fn family(&self) -> Option<&'static str> {
        match self.mode {
            Mode::Raft => None,
            Mode::Sync | Mode::Semisync | Mode::Async => Some("primary-backup"),
            Mode::Quorum => Some("quorum"),
        }
    }

    fn semisync_timeout_ms(&self) -> u64 {
        self.semisync_timeout_ms.unwrap_or(500)
    }

    /// Whether a leaderless node does what depends on the present value of a key.
    pub(crate) fn takes_conditionals(&self) -> bool {
        self.conditional == Some(Conditional::Unsafe)
    }
}

impl Settings {
    /// What the mode was told, as the flags spell it.
    pub(crate) fn replication_flags(&self) -> String {
        let flags = &self.args.replication;
        match flags.mode {
            Mode::Raft | Mode::Sync | Mode::Async => String::new(),
            Mode::Semisync => format!("timeout {} ms", flags.semisync_timeout_ms()),
            Mode::Quorum => {
                let config = self.quorum(0);
                let (n, w, r) = (config.replicas, config.writes, config.reads);
                let repair = name_of(&config.repair);
                let conditional = name_of(&flags.conditional.unwrap_or(Conditional::Refuse));
                format!("n {n}, w {w}, r {r}, read-repair {repair}, conditional {conditional}")
            }
        }
    }

    /// What a primary or a backup is told in the life `boot`.
    pub(crate) fn primary_backup(
        &self,
        acknowledge: Acknowledge,
        boot: u64,
    ) -> primary_backup::Config {
        primary_backup::Config {
            heartbeat_ticks: self.raft.heartbeat_ticks,
            resend_ticks: self.raft.election_ticks,
            trailing_entries: self.raft.trailing_entries,
            first_read: boot,
            ..primary_backup::Config::new(self.membership.id, self.nodes(), acknowledge)
        }
    }

    /// When a semi-synchronous primary acknowledges.
    pub(crate) fn semisync(&self) -> Acknowledge {
        let timeout_ms = u128::from(self.args.replication.semisync_timeout_ms());
        let ticks = timeout_ms.div_ceil(self.tick.as_millis().max(1));
        let patience_ticks = u32::try_from(ticks).unwrap_or(u32::MAX);
        Acknowledge::One { patience_ticks }
    }

    /// What a leaderless node is told in the life `boot`.
    pub(crate) fn quorum(&self, boot: u64) -> quorum::Config {
        let (flags, members) = (&self.args.replication, self.nodes());
        let replicas = flags.n.unwrap_or(members.len());
        let majority = replicas / 2 + 1;
        quorum::Config {
            id: self.membership.id,
            members,
            replicas,
            writes: flags.w.unwrap_or(majority),
            reads: flags.r.unwrap_or(majority),
            repair: flags.read_repair.unwrap_or(Repair::None),
            resend_ticks: self.raft.election_ticks,
            patience_ticks: self.raft.election_ticks.saturating_mul(5),
            snapshot_entries: self.args.snapshot_entries,
            life: boot,
        }
    }

    /// All nodes that have a `--peer`.
    pub(crate) fn nodes(&self) -> BTreeSet<NodeId> {
        self.membership.addresses.keys().copied().collect()
    }
}
