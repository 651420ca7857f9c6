//! Finds the situations that a run did not reach, although it could have.

use super::activity::leaderships;
use super::unused_disks::tested_class;
use crate::evidence::Evidence;
use crate::finding::facts::Unreached;
use crate::plan::Pacing;
use ordeal_checker::history::Time;
use ordeal_nemesis::DiskFaultKind;
use ordeal_nemesis::fault::PacketEffect;
use ordeal_nemesis::internal::{ActionSpec, FaultKind, FaultReport, Lag, RoundRecord};
use ordeal_nemesis::planner::Nemesis;

/// Returns the situations that a default run has missed. Any other run tests what its user chose.
pub(in crate::checks) fn unreached(evidence: &Evidence) -> Vec<Unreached> {
    let Evidence { plan, record, .. } = evidence;
    if plan.injection.nemesis != Nemesis::Mixed || plan.faults.pacing() != Pacing::Rounds {
        return Vec::new();
    }

    let is_tested = |report: &&FaultReport| tested_class(report, record).is_some();
    let faults = Vec::from_iter(record.faults.iter().filter(is_tested));
    let rounds = record.episodes.iter().flat_map(|episode| &episode.rounds);
    let rounds = Vec::from_iter(rounds.map(|round| Round::of(round, &faults)));

    let mut unreached = Vec::new();
    if !faults.iter().copied().any(is_disk_error) {
        unreached.push(Unreached::DiskError);
    }
    if !faults.iter().copied().any(is_reset) {
        unreached.push(Unreached::BrokenConnection);
    }
    if plan.cluster.has_visible_failover() && !has_returned_as_leader(&rounds, evidence) {
        unreached.push(Unreached::ReturnAsLeader);
    }

    // A standby of a fixed primary may have no snapshots, unless the target shows a sign of them.
    let lags = rounds.iter().filter_map(|round| round.record.lag);
    let is_sign = |lag: Lag| lag.needed_snapshot.is_some() || lag.received_snapshot.is_some();
    let is_replicated_log =
        plan.cluster.topology().has_leader && !plan.cluster.data_groups_with_failover().is_empty();
    if is_replicated_log || lags.clone().any(is_sign) {
        if !record.has_snapshot_transfer && !rounds.iter().any(Round::has_snapshot) {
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
    record: &'a RoundRecord,
    faults: Vec<&'a FaultReport>,
}

impl<'a> Round<'a> {
    fn of(record: &'a RoundRecord, confirmed: &[&'a FaultReport]) -> Self {
        let mut faults = confirmed.to_vec();
        faults.retain(|report| record.faults.contains(&report.planned.id));
        Round { record, faults }
    }

    fn has_snapshot(&self) -> bool {
        self.record.lag.is_some_and(Lag::has_caused_snapshot)
    }

    /// Returns true if a trigger has crashed a node in a round with a snapshot. A crash without one
    /// only restarts the node while it lags.
    fn has_crash_at_snapshot(&self) -> bool {
        let mut faults = self.faults.iter().map(|report| &report.planned.fault);
        // The crash may keep the node from reporting the snapshot that it needed.
        let needed_snapshot = self.record.lag.and_then(|lag| lag.needed_snapshot);
        (self.has_snapshot() || needed_snapshot == Some(true))
            && faults.any(|fault| fault.is_crash() && fault.trigger.is_some())
    }
}

fn is_disk_error(report: &FaultReport) -> bool {
    use DiskFaultKind::{FsyncError, Full, FullAfter, ReadError, WriteError};
    let ActionSpec::Disk(fault) = &report.planned.fault.action else {
        return false;
    };
    matches!(
        fault.ailment,
        ReadError | WriteError | FsyncError | Full | FullAfter(_)
    )
}

fn is_reset(report: &FaultReport) -> bool {
    let ActionSpec::Packets(fault) = &report.planned.fault.action else {
        return false;
    };
    let mut effects = fault.shaping.effects();
    effects.any(|effect| effect == PacketEffect::Reset)
}

/// Returns true if a node began to lead between its return from a pause, a stop or a crash and the
/// end of that round.
fn has_returned_as_leader(rounds: &[Round<'_>], evidence: &Evidence) -> bool {
    use FaultKind::{Kill, Pause, PowerLoss, Stop};
    let leaderships = leaderships(evidence, Time(u64::MAX));

    rounds.iter().any(|round| {
        round.faults.iter().any(|report| {
            let Some((_, returned_ns)) = report.window_ns else {
                return false;
            };
            let afterward = returned_ns..=round.record.end_ns;
            let mut later = leaderships
                .iter()
                .filter(|it| afterward.contains(&it.during.start.0));
            matches!(
                report.planned.fault.class(),
                Kill | Pause | PowerLoss | Stop
            ) && later.any(|leadership| leadership.is_among(&report.nodes))
        })
    })
}
