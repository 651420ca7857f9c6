//! Deterministic simulation of a Raft cluster. The production core runs on one thread in virtual
//! time, with a faulty network and faulty disks, and invariants are checked after every step.
//!
//! The seed determines the cluster size, the fault rates, the fault schedule and the client
//! requests, so a seed and a plan are enough to reproduce a failure.
//!
//! ```text
//!   fault phase (`Plan::ticks`)       healed phase                 final check
//!   │ message loss, delay and         │ all nodes run, and no      │ one leader, equal logs,
//!   │ duplication, partitions,        │ messages are lost          │ no acknowledged write lost
//!   │ crashes that lose unsynced data │                            │
//! ```

mod client;
mod disk;
mod environment;
mod event_queue;
mod events;
mod fault;
mod healing;
mod host;
mod invariant;
mod network;
mod summary;
mod world;

use std::fmt;

use thiserror::Error;

pub use summary::{Count, Summary};

use crate::defect::Defects;
use world::World;

/// The parameters of a simulation that do not depend on the seed.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// The median length of the fault phase, in ticks. Each seed chooses half, once or twice this
    /// length with equal probability.
    pub ticks: u64,
    /// The seeded defects that are enabled on every node.
    pub defects: Defects,
    /// Whether the retrying client uses a session, which lets nodes deduplicate its requests.
    pub sessions: bool,
    /// Whether clock rates differ by more than leases tolerate.
    pub clocks_drift: bool,
    /// The implementation of the nodes' disks.
    pub disks: Disks,
}

/// The implementation of a simulated node's disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Disks {
    /// An abstract disk model. It is much faster, and its crashes are harsher than real ones.
    #[default]
    Model,
    /// The production storage layer on an in-memory file system that loses and tears unsynced
    /// writes.
    Files,
}

impl Default for Plan {
    fn default() -> Self {
        Self {
            ticks: 100,
            defects: Defects::NONE,
            sessions: true,
            clocks_drift: false,
            disks: Disks::default(),
        }
    }
}

/// An invariant violation found by a simulation. The same seed and plan reproduce it.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("seed {seed}, time {time}: {broken}")]
pub struct Violation {
    /// The seed of the simulation.
    pub seed: u64,
    /// The virtual time of the violation, in tenths of a tick.
    pub time: u64,
    /// The violated invariant and the details.
    pub broken: Broken,
}

/// A violated invariant with a description of the violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broken {
    /// The violated invariant.
    pub invariant: Invariant,
    /// A human-readable description of the violation.
    pub detail: String,
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {}", self.invariant, self.detail)
    }
}

/// The invariants that the simulation checks: Raft's safety properties (Raft paper, figure 3) and
/// the guarantees to clients.
///
/// A step that would lead to the violation of a property is reported as that property. For example,
/// a vote for an outdated log counts as [`LeaderCompleteness`](Self::LeaderCompleteness).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Invariant {
    /// Each term has at most one leader.
    ElectionSafety,
    /// A node votes for at most one candidate per term, even across crashes.
    OneVote,
    /// A leader never removes or overwrites entries in its own log.
    LeaderAppendOnly,
    /// If two logs contain the same entry, they are identical up to that entry.
    LogMatching,
    /// A node that runs a pre-vote neither increments its term nor casts a vote.
    PreVoteIsFree,
    /// With check-quorum enabled, a leader has recently received messages from a majority.
    LeaderInContact,
    /// An entry committed in a term is in the logs of the leaders of all later terms.
    LeaderCompleteness,
    /// All nodes apply the same entries in the same order and have the same state after each one.
    StateMachineSafety,
    /// A snapshot equals the state produced by applying all entries that it covers.
    SnapshotEquality,
    /// A leader commits only up to an entry of its own term that a majority has persisted.
    CommitOnQuorum,
    /// `base <= snapshot <= applied <= commit <= last` and `applied <= durable <= last`. The commit
    /// and applied indexes never decrease while a process runs.
    Order,
    /// A node's saved term never decreases, and its saved vote never changes within a term.
    MonotonicTerm,
    /// A node sends a vote or an acknowledgement only after it has persisted the state involved.
    PersistBeforeSend,
    /// The entry at a follower's match index is in the leader's log and on the follower's disk.
    MatchOnDisk,
    /// The entry acknowledged to a client contains that client's command.
    OwnEntry,
    /// After a crash, a node's log consists of all synced records and a prefix of the unsynced
    /// ones.
    Recovery,
    /// A read observes every write that was acknowledged before the read started.
    FreshReads,
    /// A request that is retried in a session is applied once, and every attempt gets the same
    /// result.
    ExactlyOnce,
    /// At the end of the simulation, every acknowledged write is in every member's log.
    Durability,
    /// After all faults are healed, the cluster has one leader and equal logs, and serves requests.
    Convergence,
}

/// Runs the simulation for `seed` and returns its event counts.
///
/// # Errors
/// Returns the first invariant violation.
pub fn run(seed: u64, plan: &Plan) -> Result<Summary, Violation> {
    let mut world = World::new(seed, *plan, false);
    let result = world.simulate();
    let (summary, time) = (world.summary, world.now());
    result
        .map(|()| summary)
        .map_err(|broken| Violation { seed, time, broken })
}

/// Runs the simulation for `seed` with the per-node monitor that traced nodes use. Returns the
/// trace name and the description of the first violation of one node's rules.
#[must_use]
pub fn first_lapse(seed: u64, plan: &Plan) -> Option<(&'static str, String)> {
    let mut world = World::new(seed, *plan, true);
    // `run` reports the violations that have no name in traces.
    let _ = world.simulate();

    let monitored = world.lapses.iter().flatten().next();
    let monitored = monitored.map(|lapse| (lapse.kind, lapse.to_string()));
    let (kind, description) = monitored.or_else(|| world.events.first_lapse())?;
    Some((kind.name(), description))
}
