//! The periods in which a fault, a node's exit or the user disturbed the cluster.
//!
//! Example: n2 crashes at 10 s, and answers again at 14 s. A request to n1 that fails at 12 s shows
//! nothing, because a correct cluster may fail it too. The checks for stalls and for failures
//! without faults therefore ignore it.

use crate::timeline::{Fault, Interval, IntervalSet, Timeline};

pub(super) fn disturbances(timeline: &Timeline) -> IntervalSet {
    // Injecting and healing a fault take time too, and a fault whose heal failed never ends.
    let mut periods = Vec::from_iter(timeline.fault_activity.iter());
    periods.extend(timeline.faults.iter().filter_map(Fault::active));

    periods.extend(timeline.exits.iter().map(|exit| timeline.downtime(exit)));

    // The effects of a program that the user ran from a prompt are unknown, and may last.
    if let Some(commands) = timeline.own_commands {
        periods.push(Interval::since(commands.since));
    }
    IntervalSet::from_iter(periods)
}
