//! The `chase` fault, which isolates each new leader as soon as it appears.
//!
//! ```text
//!   n1  leads ├─ isolated ─┤
//!   n2               leads ├─ isolated ─┤
//!   n3                            leads ├─ isolated ─┤
//! ```
//!
//! Each deposed leader returns with entries that few or no other nodes have, and takes part in the
//! next election. Rules for comparing and repairing logs matter only in such states.

use std::{
    collections::BTreeSet,
    fmt,
    time::{Duration, Instant},
};

use rand::{RngExt, SeedableRng, rngs::ChaCha8Rng};

use super::{
    Scope, Shaping, Targets,
    injection::{Abort, FaultResult, Injection, Outcome, Pending, await_trap},
    network::{failed_heal, install_partition, remove_partition},
    notation::{NotationError, number},
    parameters::{FaultParameters, InvalidFault},
};
use crate::{
    grudge::Grudge,
    network::{Network, PartitionId},
    proof::{Confirmation, Dropped, FaultEffect},
    trigger::events::Occurrence,
};

/// The longest grace period, for which a new leader stays connected, as a multiple of the one-way
/// packet delay. Two round trips are enough to replicate and commit its first entry.
const GRACE_DELAYS: u32 = 4;

/// A fault that isolates several leaders in a row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Chase {
    /// The number of leaders.
    pub leaders: u16,
    /// The effects on the packets of their group for as long as the chase takes.
    pub shaping: Option<Shaping>,
}

/// Usage examples for a parse error. The message adds the first and the last backtick.
const FORM: &str = "chase 3` (1 to 1000 leaders) or `chase 4: delay 20ms";

impl fmt::Display for Chase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "chase {}", self.leaders)?;
        if let Some(shaping) = &self.shaping {
            write!(f, ": {shaping}")?;
        }
        Ok(())
    }
}

impl FaultParameters for Chase {
    fn read(_: &str, text: &str) -> Result<Self, NotationError> {
        let (count, shaping) = text.split_once(':').unzip();
        let count = count.unwrap_or(text).trim();
        Ok(Self {
            leaders: number(count, "", 1..=1000).ok_or(NotationError::Form(FORM))?,
            shaping: shaping.map(str::parse).transpose()?,
        })
    }

    fn needs_leader(&self) -> bool {
        true
    }

    fn validate(&self, count: u16) -> Result<(), InvalidFault> {
        InvalidFault::no_op_unless(count > 1)
    }
}

/// Runs the chase, with the fault's packet effects applied to the whole group meanwhile.
pub(super) fn inject(pending: Injection<'_, Pending>, fault: &Chase) -> FaultResult {
    let context = pending.context;
    let network = context.network()?;
    let members = Targets::Nodes(context.original_members());
    let edges = pending.targets.edges(&Scope::Around(members))?;

    let mut packet_fault = None;
    if let Some(shaping) = &fault.shaping {
        let id = network.shape(&edges, shaping, context.packet_seed());
        packet_fault = Some(id.map_err(|error| Abort::failed(error.to_string()))?);
    }

    // The packet fault is removed even if the chase failed.
    let result = isolate_in_turn(pending, network, fault);
    if let Some(id) = packet_fault {
        let _ = network.unshape(id).map_err(|error| failed_heal(&error))?;
    }
    result
}

/// Isolates the leader and then each of its successors, until `fault` has had its number of leaders
/// or an election times out.
fn isolate_in_turn(
    mut pending: Injection<'_, Pending>,
    network: &dyn Network,
    fault: &Chase,
) -> FaultResult {
    let context = pending.context;
    let traps = context.event_traps()?;
    let delay = fault.shaping.as_ref().and_then(Shaping::delay);
    let grace_max = delay.map_or(Duration::ZERO, |(delay, _)| delay * GRACE_DELAYS);
    let mut rng = ChaCha8Rng::seed_from_u64(context.seed());

    let mut partitions = Partitions::new(network);
    let mut leader = pending.targets.leaders[0];
    let mut chased = BTreeSet::new();
    let mut first_round_ns = None;
    let mut round = 1;
    let active = loop {
        // Start watching for the next leader before isolating this one, so that no election is
        // missed.
        let others = &context.original_members() - &BTreeSet::from([leader]);
        let new_leader = traps.arm(context.id(), &Occurrence::NewLeader, 1, &others);

        chased.insert(leader);
        let action = format!("isolate {leader}, leader {round} of {}", fault.leaders);
        let announced = pending.announce(&chased, &action);
        let grudge = Grudge::isolate(leader, context.node_count());
        let installed = install_partition(announced, network, &grudge);

        // The previous leader is reconnected even if the new partition failed.
        let next = installed.as_ref().ok().map(|(_, id)| (*id, grudge));
        partitions.replace_current(next)?;
        let (announced, partition) = installed?;

        // The rounds are reported as one fault, which has been active since the first of them.
        let start_ns = *first_round_ns.get_or_insert_with(|| context.now_ns());
        let mut active = announced.activate_since(start_ns);

        // Wait for the next leader. A scenario moves on to its next step once a fault is confirmed,
        // so only the last round confirms it.
        let deadline = Instant::now() + context.driver.timeouts.leader;
        let elected = await_trap(context, &new_leader, deadline);
        let is_last_round = elected.is_none() || round == fault.leaders;
        if let Ok(dropped) = network.dropped(partition)
            && dropped.total() > 0
            && is_last_round
        {
            active.confirm(&Confirmation::Cut(dropped));
        }

        // A random grace period varies how far the new leader's first entries spread.
        if let Some(elected) = elected {
            leader = elected.node;
            context.wait_for(grace_max.mul_f64(rng.random()));
        }
        if is_last_round {
            break active;
        }
        pending = active.next_round();
        round += 1;
    };

    active.await_healing();
    partitions.remove_current()?;
    Ok(partitions.outcome())
}

/// The partitions of one chase.
struct Partitions<'a> {
    network: &'a dyn Network,
    /// The partition that isolates the latest leader, and its edges.
    current: Option<(PartitionId, Grudge)>,
    /// The packets that the removed partitions dropped.
    dropped: Dropped,
    /// Whether all removed partitions are verified to be gone.
    healed: bool,
}

impl<'a> Partitions<'a> {
    fn new(network: &'a dyn Network) -> Self {
        Self {
            network,
            current: None,
            dropped: Dropped::default(),
            healed: true,
        }
    }

    /// Removes the current partition, and makes `next` the current one. If the removal fails, the
    /// chase ends, so `next` is removed too.
    fn replace_current(&mut self, next: Option<(PartitionId, Grudge)>) -> Result<(), Abort> {
        let removal = self.remove_current();
        self.current = next;

        removal.map_err(|mut abort| {
            if let Err(later) = self.remove_current() {
                abort.healed &= later.healed;
            }
            abort
        })
    }

    /// Removes the current partition, if there is one, and adds its counts to the total.
    fn remove_current(&mut self) -> Result<(), Abort> {
        let Some((partition, grudge)) = self.current.take() else {
            return Ok(());
        };
        let removed = remove_partition(self.network, partition, &grudge)?;

        for (edge, packets) in removed.dropped.packets {
            *self.dropped.packets.entry(edge).or_default() += packets;
        }
        self.dropped.resumed_after_ms = removed.dropped.resumed_after_ms;
        self.healed &= removed.healed;
        Ok(())
    }

    fn outcome(self) -> Outcome {
        let effect = if self.dropped.total() > 0 {
            FaultEffect::Installed(Confirmation::Cut(self.dropped))
        } else {
            FaultEffect::NoEffect("the partitions dropped no packets".to_owned())
        };
        Outcome {
            effect,
            healed: self.healed,
        }
    }
}
