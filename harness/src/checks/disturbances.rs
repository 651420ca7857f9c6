//! The periods in which a fault, a node's exit or the user disturbed the cluster.
//!
//! The checks for stalls and for failures without faults ignore the requests in these periods,
//! because a correct cluster may fail them too.

use crate::evidence::{Evidence, NodeDeath};
use ordeal_checker::history::Time;
use ordeal_nemesis::internal::FaultReport;
use std::collections::BTreeMap;

/// The end of a period that lasts for the rest of the run.
const NEVER: Time = Time(u64::MAX);

/// The start and the end of each disturbed period. The periods are sorted, and do not overlap.
pub(super) struct Disturbances(Vec<(Time, Time)>);

impl Disturbances {
    /// Collects the disturbed periods of a run, and merges those that overlap.
    pub(super) fn of(evidence: &Evidence) -> Self {
        let record = &evidence.record;
        let mut periods = logged_faults(evidence);
        periods.extend(record.faults.iter().filter_map(active_period));
        periods.extend(record.deaths.iter().map(|exit| downtime(exit, evidence)));
        // `own_commands` is set if the user ran programs from an interactive prompt. Their effects
        // are unknown, so the rest of the run counts as disturbed.
        periods.extend(record.own_commands.iter().map(|own| (own.since, NEVER)));
        periods.sort_unstable();

        let mut merged = Vec::<(Time, Time)>::new();
        for (start, end) in periods {
            match merged.last_mut() {
                Some((_, last_end)) if start <= *last_end => *last_end = end.max(*last_end),
                _ => merged.push((start, end)),
            }
        }
        Disturbances(merged)
    }

    /// Returns true if the cluster was disturbed at some time between `from` and `to`.
    pub(super) fn overlap(&self, from: Time, to: Time) -> bool {
        // The periods are sorted, so only the first one that has not ended by `from` matters.
        let first_not_ended = self.0.partition_point(|(_, end)| *end < from);
        self.0
            .get(first_not_ended)
            .is_some_and(|(start, _)| *start <= to)
    }
}

/// Returns for each fault the period from its first to its last line in `faults.jsonl`.
///
/// Unlike [`active_period`], this includes the time that the injection and the heal took. It also
/// covers the closing steps: the leader changes and restarts just before the final reads.
fn logged_faults(evidence: &Evidence) -> Vec<(Time, Time)> {
    let mut periods = BTreeMap::new();
    for &(fault, time) in &evidence.fault_times {
        let (_, end) = periods.entry(fault).or_insert((time, time));
        *end = time;
    }
    periods.into_values().collect()
}

/// Returns the period in which `fault` was active, if it ever was. A failed heal never ends it.
fn active_period(fault: &FaultReport) -> Option<(Time, Time)> {
    let (start, end) = fault.window_ns?;
    Some((Time(start), if fault.healed { Time(end) } else { NEVER }))
}

/// Returns the period from `exit` until the node answered a status poll again.
///
/// The period is empty for an exit during a membership change. Such a node need not return, and the
/// membership fault already counts as a disturbance.
pub(super) fn downtime(exit: &NodeDeath, evidence: &Evidence) -> (Time, Time) {
    if exit.transition.is_some() {
        return (exit.time, exit.time);
    }

    let node = exit.death.node.to_string();
    let mut changes = evidence.cluster.iter();
    // A node that does not answer status polls is recorded with the role `silent`.
    let comeback = changes
        .find(|change| change.node == node && change.time > exit.time && change.role != "silent");
    (exit.time, comeback.map_or(NEVER, |change| change.time))
}
