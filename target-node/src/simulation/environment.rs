//! How a world is, and how bad: drawn from its seed, each thing by itself, so that some worlds
//! have only one kind of trouble and others all of them at once (swarm testing: Groce and others,
//! 2012).

use std::collections::BTreeSet;

use rand::RngExt;
use rand::rngs::ChaCha8Rng;

use super::Plan;
use super::event_queue::Time;
use crate::raft::{ConfChange, Config, Effect, Jitter, NodeId};
use crate::storage::ExitKind;

/// What decides how a world is.
#[derive(Debug)]
pub(super) struct Environment {
    /// How many vote at first.
    pub(super) size: u64,
    /// How many more wait to be taken in.
    pub(super) spares: u64,
    /// How long faults happen, in ticks.
    pub(super) fault_ticks: u64,
    /// Watches the healed cluster for as long as it may take at most, also where it is done.
    pub(super) is_thorough: bool,
    pub(super) sync_max: Time,
    pub(super) client_pause: Time,
    pub(super) fault_pause: Time,
    /// What goes wrong, each as often as it is here.
    pub(super) faults: Vec<Fault>,
    pub(super) pre_vote: SwitchPolicy,
    pub(super) check_quorum: SwitchPolicy,
    /// Raft promises to come back in this world once all is mended. Without jitter votes may split
    /// for ever; and who was removed and does not know it may disrupt the others without end,
    /// unless they stay with the leader that they hear.
    pub(super) is_live: bool,
    /// What all nodes share. With leases everyone checks the quorum, and clocks are good.
    pub(super) raft: Config,
    /// How many entries are applied from one snapshot to the next; none: there are no snapshots.
    pub(super) snapshot_entries: Option<u64>,
}

/// What can go wrong in a world, or be asked of it by those who run it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// One process ends.
    End(ExitKind),
    /// All processes at once.
    PowerLoss,
    Cut,
    Pause,
    Transfer,
    /// Somebody wants a node to campaign, or a leader to step down.
    Nudge,
    Change,
}

/// How the nodes of a world set a switch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SwitchPolicy {
    Off,
    On,
    /// Each start draws anew, as while a setting is rolled out.
    Mixed,
}

impl SwitchPolicy {
    pub(super) fn draw(self, rng: &mut ChaCha8Rng) -> bool {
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
    pub(super) fn draw(plan: &Plan, rng: &mut ChaCha8Rng) -> Self {
        let customs = [SwitchPolicy::Off, SwitchPolicy::On, SwitchPolicy::Mixed];
        let check_quorum = if plan.clocks_drift {
            SwitchPolicy::On
        } else {
            one_of(rng, &customs)
        };
        let is_sticky = check_quorum == SwitchPolicy::On;
        let often = if is_sticky { 0.7 } else { 0.2 };
        let is_changing = !plan.clocks_drift && rng.random_bool(often);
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
            pre_vote: one_of(rng, &customs),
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
                // A defect that overwrites what was committed can cut a log below its snapshot.
                _ if !plan.defects.is_empty() => None,
                0 => None,
                1 => Some(2),
                2 => Some(10),
                _ => Some(40),
            },
        }
    }

    /// What a node is told at a start.
    pub(super) fn config(&self, id: NodeId, rng: &mut ChaCha8Rng) -> Config {
        let voters = if id <= self.size {
            (1..=self.size).collect()
        } else {
            BTreeSet::new()
        };
        Config {
            pre_vote: self.pre_vote.draw(rng),
            check_quorum: self.check_quorum.draw(rng),

            trailing_entries: rng.random_range(0..4),
            id,
            voters,
            ..self.raft.clone()
        }
    }
}

/// Which faults there are, and how often one is another's number.
fn faults(rng: &mut ChaCha8Rng, is_changing: bool) -> Vec<Fault> {
    let kinds = [
        (Fault::End(ExitKind::PowerLoss), 4),
        (Fault::End(ExitKind::Kill), 1),
        (Fault::End(ExitKind::DiskError), 2),
        (Fault::PowerLoss, 1),
        (Fault::Cut, 5),
        (Fault::Pause, 2),
        (Fault::Transfer, 2),
        (Fault::Nudge, 1),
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
