//! Builds the core for the selected replication mode and starts its driver.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;

use rand::SeedableRng;
use rand::rngs::ChaCha8Rng;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::NodeError;
use crate::args::{Mode, Settings};
use crate::driver::{Driver, DriverError, Parts, QuorumDriver, machine_of};
use crate::machine::Machine;
use crate::primary_backup::{Acknowledge, PrimaryBackup};
use crate::quorum::Quorum;
use crate::raft::{Config, NodeId, Raft, Recovered};

/// A recovered core. The log-based modes also have a state machine, restored from the latest
/// snapshot.
pub(super) enum Core {
    Raft(Box<Raft>, Box<Machine>),
    PrimaryBackup(Box<PrimaryBackup>, Box<Machine>),
    Quorum(Box<Quorum>),
}

/// Builds the core for the selected mode. `founders` are the initial voters, which only Raft uses.
pub(super) fn core(
    settings: &Settings,
    founders: &BTreeSet<NodeId>,
    recovered: Recovered,
    boot: u64,
) -> Result<Core, NodeError> {
    let acknowledge = match settings.args.replication.mode {
        Mode::Raft => {
            let machine = machine_of(recovered.snapshot.as_ref())?;
            let raft = raft(settings, founders, recovered, boot)?;
            return Ok(Core::Raft(Box::new(raft), Box::new(machine)));
        }
        Mode::Quorum => {
            let core = Quorum::new(settings.quorum(boot), &recovered)?;
            return Ok(Core::Quorum(Box::new(core)));
        }
        Mode::Sync => Acknowledge::All,
        Mode::Semisync => settings.semisync(),
        Mode::Async => Acknowledge::Own,
    };
    let machine = machine_of(recovered.snapshot.as_ref())?;
    let core = PrimaryBackup::new(settings.primary_backup(acknowledge, boot), recovered)?;
    Ok(Core::PrimaryBackup(Box::new(core), Box::new(machine)))
}

impl Core {
    /// Spawns the driver task for this core.
    pub(super) fn start(
        self,
        parts: Parts,
        stop: watch::Receiver<bool>,
    ) -> JoinHandle<Result<(), DriverError>> {
        match self {
            Self::Raft(mut raft, machine) => {
                hurry_first_election(&mut raft, parts.settings.raft.election_ticks);
                tokio::spawn(Driver::new(*raft, *machine, parts).run(stop))
            }
            Self::PrimaryBackup(core, machine) => {
                tokio::spawn(Driver::new(*core, *machine, parts).run(stop))
            }
            Self::Quorum(core) => tokio::spawn(QuorumDriver::new(*core, parts).run(stop)),
        }
    }
}

fn raft(
    settings: &Settings,
    founders: &BTreeSet<NodeId>,
    recovered: Recovered,
    boot: u64,
) -> Result<Raft, NodeError> {
    let id = settings.membership.id;
    let config = Config {
        voters: founders.clone(),
        first_read: boot,
        ..settings.raft.clone()
    };
    let raft = Raft::new(config, recovered, jitter(settings.args.seed, id))?;
    let chunks = settings.args.snapshot_chunks.unwrap_or(NonZeroUsize::MIN);
    Ok(raft.with_snapshot_chunks(chunks))
}

/// Advances a node in term 0 by half an election timeout, because its cluster is probably new and
/// has no leader. etcd does the same (`--initial-election-tick-advance`). Safety does not depend on
/// election timing.
fn hurry_first_election(raft: &mut Raft, election_ticks: u32) {
    if raft.term() == 0 {
        for _ in 0..election_ticks / 2 {
            raft.tick();
        }
    }
}

/// Returns the random number generator for election timeouts. Each node uses its own stream of
/// `seed`.
fn jitter(seed: u64, node: u64) -> ChaCha8Rng {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    rng.set_stream(node);
    rng
}
