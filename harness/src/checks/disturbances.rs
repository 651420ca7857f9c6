//! The periods in which a run's cluster was not left alone, and so owed no answer.

use crate::evidence::{Evidence, NodeDeath};
use ordeal_checker::history::Time;
use ordeal_nemesis::internal::FaultReport;
use std::collections::BTreeMap;

/// The end of a period that lasts for the rest of the run.
const NEVER: Time = Time(u64::MAX);

/// The start and the end of each period. They are in order, and do not overlap.
pub(super) struct Disturbances(Vec<(Time, Time)>);

impl Disturbances {
    /// Collects the faults, the exits of nodes, and the time in which the user ran own commands.
    pub(super) fn of(evidence: &Evidence) -> Self {
        let record = &evidence.record;
        let mut periods = logged_faults(evidence);
        periods.extend(record.faults.iter().filter_map(window));
        periods.extend(record.deaths.iter().map(|exit| downtime(exit, evidence)));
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
        let ended = self.0.partition_point(|(_, end)| *end < from);
        self.0.get(ended).is_some_and(|(start, _)| *start <= to)
    }
}

/// Returns the time from the first to the last line of each fault in its log. Unlike a window, that
/// includes the injection and the heal, and also exists for the closing steps.
fn logged_faults(evidence: &Evidence) -> Vec<(Time, Time)> {
    let mut periods = BTreeMap::new();
    for &(fault, time) in &evidence.fault_times {
        periods.entry(fault).or_insert((time, time)).1 = time;
    }
    periods.into_values().collect()
}

fn window(fault: &FaultReport) -> Option<(Time, Time)> {
    let (start, end) = fault.window_ns?;
    Some((Time(start), if fault.healed { Time(end) } else { NEVER }))
}

/// Returns the time until the node responded again. A node that leaves need not return, and the
/// fault that removes it covers that.
pub(super) fn downtime(exit: &NodeDeath, evidence: &Evidence) -> (Time, Time) {
    if exit.transition.is_some() {
        return (exit.time, exit.time);
    }

    let node = exit.death.node.to_string();
    let mut changes = evidence.cluster.iter();
    let comeback = changes.find(|it| it.node == node && it.time > exit.time && it.role != "silent");
    (exit.time, comeback.map_or(NEVER, |change| change.time))
}
