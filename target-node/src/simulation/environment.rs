//! The cluster configuration and fault mix of one simulation, derived from its seed.
//!
//! Each parameter is chosen independently, so some seeds have a single kind of fault and others
//! have all of them (swarm testing: Groce et al., 2012).

use std::collections::BTreeSet;

use rand::RngExt;
use rand::rngs::ChaCha8Rng;

use super::Plan;
use super::event_queue::Time;
use crate::raft::{ConfChange, Config, Effect, Jitter, NodeId};
use crate::storage::ExitKind;

/// The randomly chosen parameters of one simulation.
#[derive(Debug)]
pub(super) struct Environment {
    /// The initial number of voters.
    pub(super) size: u64,
    /// The number of additional nodes that membership changes can add.
    pub(super) spares: u64,
    /// The length of the fault phase, in ticks.
    pub(super) fault_ticks: u64,
    /// Whether to run the healed phase to its time limit, even if the cluster converges earlier.
    pub(super) is_thorough: bool,
    pub(super) sync_max: Time,
    pub(super) client_pause: Time,
    pub(super) fault_pause: Time,
    /// The enabled faults. Each is repeated in proportion to its probability.
    pub(super) faults: Vec<Fault>,
    pub(super) pre_vote: SwitchPolicy,
    pub(super) check_quorum: SwitchPolicy,
    /// Whether Raft guarantees progress in this configuration after healing. Without jitter, split
    /// votes can repeat forever. A node that is unaware of its removal can also disrupt the cluster
    /// indefinitely, unless nodes ignore vote requests while they have a leader.
    pub(super) is_live: bool,
    /// The Raft configuration shared by all nodes. If leases are enabled, all nodes use
    /// check-quorum, and clock drift is bounded unless the plan disables the bound.
    pub(super) raft: Config,
    /// The number of applied entries between snapshots, or `None` to disable snapshots.
    pub(super) snapshot_entries: Option<u64>,
}

/// A fault or admin command that the simulation can inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// One process exits.
    Exit(ExitKind),
    /// All nodes lose power simultaneously.
    PowerLoss,
    Partition,
    Pause,
    Transfer,
    /// An admin command makes a node campaign or a leader step down.
    ForceElection,
    Change,
}

/// The way in which nodes set a boolean option, such as pre-vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SwitchPolicy {
    Off,
    On,
    /// Each process chooses randomly at startup, as during a rolling configuration change.
    Mixed,
}

impl SwitchPolicy {
    pub(super) fn sample(self, rng: &mut ChaCha8Rng) -> bool {
        match self {
            Self::Off => false,
            Self::On => true,
            Self::Mixed => rng.random(),
        }
    }
}

fn one_of<T: Copy>(rng: &mut ChaCha8Rng, choice: &[T]) -> T {
    choice[rng.random_range(0..choice.len())]
}

impl Environment {
    pub(super) fn sample(plan: &Plan, rng: &mut ChaCha8Rng) -> Self {
        let policies = [SwitchPolicy::Off, SwitchPolicy::On, SwitchPolicy::Mixed];
        let check_quorum = if plan.clocks_drift {
            SwitchPolicy::On
        } else {
            one_of(rng, &policies)
        };
        let is_sticky = check_quorum == SwitchPolicy::On;
        let change_probability = if is_sticky { 0.7 } else { 0.2 };
        let is_changing = !plan.clocks_drift && rng.random_bool(change_probability);
        let jitters = [Jitter::Etcd, Jitter::Sofa];
        let jitter = if rng.random_bool(0.05) {
            Jitter::None
        } else {
            one_of(rng, &jitters)
        };
        Self {
            size: one_of(rng, &[1, 2, 3, 3, 3, 3, 3, 4, 5, 5]),
            spares: if is_changing { 2 } else { 0 },
            fault_ticks: one_of(rng, &[plan.ticks / 2, plan.ticks, plan.ticks * 2]),
            is_thorough: rng.random_bool(0.1),
            sync_max: one_of(rng, &[0, 5, 20, 60]),
            client_pause: one_of(rng, &[5, 20, 60]),
            fault_pause: one_of(rng, &[40, 120, 300]),
            faults: faults(rng, is_changing),
            pre_vote: one_of(rng, &policies),
            check_quorum,
            is_live: jitter != Jitter::None && (is_sticky || !is_changing),
            raft: Config {
                jitter,
                leases: plan.clocks_drift
                    || check_quorum == SwitchPolicy::On && rng.random_bool(0.7),
                conf_change: one_of(rng, &[ConfChange::Joint, ConfChange::Single]),
                conf_effective: one_of(rng, &[Effect::Append, Effect::Apply]),
                election_ticks: 10,
                heartbeat_ticks: one_of(rng, &[1, 1, 2]),
                append_bytes_max: one_of(rng, &[300, 1000, 4096]),
                chunk_bytes_max: one_of(rng, &[300, 700, 4096]),
                in_flight_max: one_of(rng, &[2, 4, 32]),
                defects: plan.defects,
                ..Config::new(0, BTreeSet::new())
            },
            snapshot_entries: match rng.random_range(0..4) {
                // Disable snapshots if there are seeded defects: one that overwrites committed
                // entries could truncate a log below its snapshot.
                _ if !plan.defects.is_empty() => None,
                0 => None,
                1 => Some(2),
                2 => Some(10),
                _ => Some(40),
            },
        }
    }

    /// Returns the configuration for a new process of node `id`.
    pub(super) fn config(&self, id: NodeId, rng: &mut ChaCha8Rng) -> Config {
        let voters = if id <= self.size {
            (1..=self.size).collect()
        } else {
            BTreeSet::new()
        };
        Config {
            pre_vote: self.pre_vote.sample(rng),
            check_quorum: self.check_quorum.sample(rng),

            trailing_entries: rng.random_range(0..4),
            id,
            voters,
            ..self.raft.clone()
        }
    }
}

/// Chooses a random subset of the faults. Each chosen fault is repeated according to its weight.
fn faults(rng: &mut ChaCha8Rng, is_changing: bool) -> Vec<Fault> {
    let kinds = [
        (Fault::Exit(ExitKind::PowerLoss), 4),
        (Fault::Exit(ExitKind::Kill), 1),
        (Fault::Exit(ExitKind::DiskError), 2),
        (Fault::PowerLoss, 1),
        (Fault::Partition, 5),
        (Fault::Pause, 2),
        (Fault::Transfer, 2),
        (Fault::ForceElection, 1),
    ];
    let mut faults = Vec::new();
    for (fault, weight) in kinds {
        if rng.random_bool(0.7) {
            faults.extend(std::iter::repeat_n(fault, weight));
        }
    }
    if is_changing {
        faults.extend([Fault::Change; 6]);
    }
    faults
}
