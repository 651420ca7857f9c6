//! Finds the situations that a run did not reach, although it could have.
//!
//! Example: a node lagged by 500 writes, but the system keeps 10,000 entries, so it never needed a
//! snapshot. The run is valid, and says that it has not tested snapshots.

use crate::finding::facts::Unreached;
use crate::plan::Pacing;
use crate::timeline::{Fault, Interval, PlayedRound, Run, Timeline};
use ordeal_nemesis::DiskFaultKind;
use ordeal_nemesis::fault::PacketEffect;
use ordeal_nemesis::internal::{ActionSpec, FaultKind, Lag};
use ordeal_nemesis::planner::Nemesis;

/// Returns the situations that a default run has missed. Any other run tests what its user chose.
pub(in crate::checks) fn unreached(Run { plan, timeline }: Run<'_>) -> Vec<Unreached> {
    if plan.injection.nemesis != Nemesis::Mixed || plan.faults.pacing() != Pacing::Rounds {
        return Vec::new();
    }

    let faults = timeline.faults.iter();
    let faults = Vec::from_iter(faults.filter(|fault| fault.tested_class().is_some()));
    let rounds = Vec::from_iter(timeline.rounds().map(|round| Round::of(round, &faults)));

    let mut unreached = Vec::new();
    if !faults.iter().copied().any(is_disk_error) {
        unreached.push(Unreached::DiskError);
    }
    if !faults.iter().copied().any(is_reset) {
        unreached.push(Unreached::BrokenConnection);
    }
    if plan.cluster.has_visible_failover() && !has_returned_as_leader(&rounds, timeline) {
        unreached.push(Unreached::ReturnAsLeader);
    }

    // A standby of a fixed primary may have no snapshots, unless the target shows a sign of them.
    let lags = rounds.iter().filter_map(|round| round.played.lag);
    let is_sign = |lag: Lag| lag.needed_snapshot.is_some() || lag.received_snapshot.is_some();
    let is_replicated_log =
        plan.cluster.topology().has_leader && !plan.cluster.data_groups_with_failover().is_empty();
    if is_replicated_log || lags.clone().any(is_sign) {
        if !timeline.has_snapshot_transfer && !rounds.iter().any(Round::has_snapshot) {
            let longest_lag = lags.max_by_key(|lag| lag.writes);
            unreached.push(Unreached::Snapshot { longest_lag });
        }
        if !rounds.iter().any(Round::has_crash_at_snapshot) {
            unreached.push(Unreached::CrashAtSnapshot);
        }
    }
    unreached
}

/// A round with its confirmed faults.
struct Round<'a> {
    played: &'a PlayedRound,
    faults: Vec<&'a Fault>,
}

impl<'a> Round<'a> {
    fn of(played: &'a PlayedRound, confirmed: &[&'a Fault]) -> Self {
        let mut faults = confirmed.to_vec();
        faults.retain(|fault| played.faults.contains(&fault.id));
        Round { played, faults }
    }

    fn has_snapshot(&self) -> bool {
        self.played.lag.is_some_and(Lag::has_caused_snapshot)
    }

    /// Returns true if a trigger has crashed a node in a round with a snapshot. A crash without one
    /// only restarts the node while it lags.
    fn has_crash_at_snapshot(&self) -> bool {
        let mut faults = self.faults.iter().map(|fault| &fault.spec);
        // The crash may keep the node from reporting the snapshot that it needed.
        let needed_snapshot = self.played.lag.and_then(|lag| lag.needed_snapshot);
        (self.has_snapshot() || needed_snapshot == Some(true))
            && faults.any(|fault| fault.is_crash() && fault.trigger.is_some())
    }
}

fn is_disk_error(fault: &Fault) -> bool {
    use DiskFaultKind::{FsyncError, Full, FullAfter, ReadError, WriteError};
    let ActionSpec::Disk(fault) = &fault.spec.action else {
        return false;
    };
    matches!(
        fault.ailment,
        ReadError | WriteError | FsyncError | Full | FullAfter(_)
    )
}

fn is_reset(fault: &Fault) -> bool {
    let ActionSpec::Packets(fault) = &fault.spec.action else {
        return false;
    };
    let mut effects = fault.shaping.effects();
    effects.any(|effect| effect == PacketEffect::Reset)
}

/// Returns true if a node began to lead between its return from a pause, a stop or a crash and the
/// end of that round.
fn has_returned_as_leader(rounds: &[Round<'_>], timeline: &Timeline) -> bool {
    use FaultKind::{Kill, Pause, PowerLoss, Stop};
    for round in rounds {
        for fault in &round.faults {
            let Some(held) = fault.held else { continue };
            if !matches!(fault.class(), Kill | Pause | PowerLoss | Stop) {
                continue;
            }

            let afterward = Interval::new(held.last(), round.played.during.last());
            let mut leaderships = timeline.leaderships.iter();
            if leaderships
                .any(|it| fault.nodes.contains(&it.node) && afterward.contains(it.during.start))
            {
                return true;
            }
        }
    }
    false
}
