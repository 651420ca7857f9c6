//! The flags that select a replication mode, and the core configurations derived from them.

use std::collections::BTreeSet;

use clap::ValueEnum;

use super::{ArgsError, Settings, value_name};
use crate::primary_backup::{self, Acknowledge};
use crate::quorum::{self, Repair};
use crate::raft::NodeId;

/// The replication flags.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Replication {
    /// Replication protocol
    #[arg(id = "replication", long = "replication", value_enum, default_value_t = Mode::Raft)]
    #[arg(value_name = "REPLICATION")]
    pub(crate) mode: Mode,
    /// For semisync: acknowledge writes without a backup if none responds within this time
    /// [default: 500]
    #[arg(long, value_name = "MS")]
    semisync_timeout_ms: Option<u64>,
    /// For quorum: number of replicas per key [default: all nodes]
    #[arg(long, value_name = "N")]
    n: Option<usize>,
    /// For quorum: number of replicas that must store a write [default: a majority of the replicas]
    #[arg(long, value_name = "W")]
    w: Option<usize>,
    /// For quorum: number of replicas that must respond to a read [default: a majority of the
    /// replicas]
    #[arg(long, value_name = "R")]
    r: Option<usize>,
    /// For quorum: how a read repairs stale replicas [default: none]
    #[arg(long, value_enum)]
    read_repair: Option<Repair>,
    /// For quorum: how to handle operations that depend on the current value, such as
    /// compare-and-set [default: refuse]
    #[arg(long, value_enum)]
    conditional: Option<Conditional>,
}

/// A replication protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Mode {
    /// Raft: a majority elects a leader, which orders all writes
    Raft,
    /// Primary-backup: a write waits for all backups
    Sync,
    /// Primary-backup: a write waits for one backup, until a timeout
    Semisync,
    /// Primary-backup: a write does not wait for backups
    Async,
    /// Leaderless: a write waits for W of N replicas, a read for R
    Quorum,
}

/// How a leaderless node handles operations that depend on a key's current value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Conditional {
    /// Reject them with UNSUPPORTED
    Refuse,
    /// Run them as a read followed by a write, which can lose concurrent updates
    Unsafe,
}

impl Replication {
    /// Rejects flags that belong to a replication mode other than the selected one.
    pub(super) fn check(&self) -> Result<(), ArgsError> {
        if self.semisync_timeout_ms.is_some() && self.mode != Mode::Semisync {
            return Err(ArgsError::OtherMode("--semisync-timeout-ms", "semisync"));
        }
        let quorum_flags = [
            ("--n", self.n.is_some()),
            ("--w", self.w.is_some()),
            ("--r", self.r.is_some()),
            ("--read-repair", self.read_repair.is_some()),
            ("--conditional", self.conditional.is_some()),
        ];
        let given = quorum_flags.into_iter().find(|&(_, is_given)| is_given);
        match given.filter(|_| self.mode != Mode::Quorum) {
            Some((flag, _)) => Err(ArgsError::OtherMode(flag, "quorum")),
            None => Ok(()),
        }
    }

    /// Returns the command-line name of the mode.
    pub(crate) fn name(&self) -> String {
        value_name(&self.mode)
    }

    /// Returns the mode's family, or `None` for Raft. Modes can read each other's data only within
    /// a family. The three primary-backup modes form one family.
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

    /// Returns true if a leaderless node accepts operations that depend on a key's current value.
    pub(crate) fn allows_conditionals(&self) -> bool {
        self.conditional == Some(Conditional::Unsafe)
    }
}

impl Settings {
    /// Returns a summary of the mode's parameters, for the status response and the startup log.
    pub(crate) fn replication_flags(&self) -> String {
        let flags = &self.args.replication;
        match flags.mode {
            Mode::Raft | Mode::Sync | Mode::Async => String::new(),
            Mode::Semisync => format!("timeout {} ms", flags.semisync_timeout_ms()),
            Mode::Quorum => {
                let config = self.quorum(0);
                let (n, w, r) = (config.replicas, config.writes, config.reads);
                let repair = value_name(&config.repair);
                let conditional = value_name(&flags.conditional.unwrap_or(Conditional::Refuse));
                format!("n {n}, w {w}, r {r}, read-repair {repair}, conditional {conditional}")
            }
        }
    }

    /// Returns the primary-backup configuration for the process incarnation `boot`.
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

    /// Returns the acknowledgement policy of a semi-synchronous primary.
    pub(crate) fn semisync(&self) -> Acknowledge {
        let timeout_ms = u128::from(self.args.replication.semisync_timeout_ms());
        let ticks = timeout_ms.div_ceil(self.tick.as_millis().max(1));
        let patience_ticks = u32::try_from(ticks).unwrap_or(u32::MAX);
        Acknowledge::One { patience_ticks }
    }

    /// Returns the leaderless configuration for the process incarnation `boot`.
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

    /// Returns the IDs of all nodes that have a `--peer`.
    pub(crate) fn nodes(&self) -> BTreeSet<NodeId> {
        self.membership.addresses.keys().copied().collect()
    }
}
