//! Schedules that turn latent damage into a violation that clients can see.
//!
//! A node that acknowledges too early, or that repairs its log incorrectly, does no visible harm
//! as long as other nodes cover for it. Each schedule creates such a state and then removes the
//! cover. They need only the nodes' status, and use admin commands if there are any.

use super::spec::{PlanSpec, Stream};
use crate::{
    fault::{FaultSpec, ScheduledFault},
    node::Node,
    topology::Topology,
};

/// A step's start and duration in milliseconds, and its faults, of which the first supported one is
/// used. An empty text makes the step optional, and `$a` is a random node.
type Step = (u64, u64, &'static [&'static str]);

/// The time until the next schedule may start, and the steps.
type Exposure = (u64, &'static [Step]);

/// The nodes that know most are cut off just after an acknowledgment, while replication is slow.
const ACKNOWLEDGE_AND_CUT: Exposure = (
    2000,
    &[
        (0, 1700, &["packets all: delay 40ms", ""]),
        (300, 1200, &["isolate ahead after reply", "isolate ahead"]),
    ],
);

/// As above, but they lose power while their disks are slow.
const ACKNOWLEDGE_AND_CRASH: Exposure = (
    2000,
    &[
        (0, 1600, &["packets all: delay 40ms", ""]),
        (0, 600, &["disk all: slow-fsync 30ms", ""]),
        (
            400,
            1000,
            &[
                "power-loss ahead after reply",
                "kill ahead after reply",
                "kill ahead",
            ],
        ),
    ],
);

/// The followers lose what they have not synced, and must continue without the leader.
const FOLLOWERS_FORGET: Exposure = (
    2200,
    &[
        (0, 800, &["disk followers: slow-fsync 200ms"]),
        (600, 100, &["power-loss followers"]),
        (600, 1300, &["isolate leader"]),
    ],
);

/// Several leaders in a row are deposed before they have replicated much.
const CHASE: Exposure = (3400, &[(0, 2800, &["chase 4: delay 20ms", "chase 4"])]);

/// A node lags past a compaction, crashes while it catches up, and then leads.
const LAG_AND_LEAD: Exposure = (
    3600,
    &[
        (0, 1800, &["isolate $a"]),
        (1200, 100, &["compact all", "snapshot all", ""]),
        (1700, 600, &["power-loss $a at new-point", ""]),
        (2800, 600, &["transfer $a", "campaign $a", "isolate leader"]),
    ],
);

/// A node that lags returns just as the leader disappears.
const LAG_AND_CAMPAIGN: Exposure = (
    2200,
    &[
        (0, 900, &["isolate $a"]),
        (900, 1000, &["isolate leader"]),
        (910, 500, &["campaign $a", ""]),
    ],
);

/// Messages of a deposed leader, or to it, arrive after the election, and its successor crashes.
const LATE_DELIVERY: Exposure = (
    2600,
    &[
        (0, 1400, &["hold leader: 2"]),
        (200, 1000, &["isolate leader", ""]),
        (1500, 700, &["kill leader", ""]),
    ],
);

/// A node that has sent a message before syncing loses power, and is back at once.
const SEND_AND_CRASH: Exposure = (
    1400,
    &[
        (0, 700, &["disk all: slow-fsync 50ms", ""]),
        (100, 500, &["step-down", ""]),
        (
            110,
            700,
            &[
                "power-loss that after send with unsynced",
                "kill that after send",
            ],
        ),
    ],
);

/// Two crashes at rare disk operations.
const CRASH_POINTS: Exposure = (
    1800,
    &[
        (0, 500, &["kill that at new-point"]),
        (50, 100, &["snapshot all", ""]),
        (900, 500, &["power-loss that: torn at new-point", ""]),
        (950, 100, &["snapshot all", ""]),
    ],
);

/// The schedules of three consecutive seeds.
const THIRDS: [&[Exposure]; 3] = [
    &[ACKNOWLEDGE_AND_CUT, LAG_AND_LEAD, CRASH_POINTS],
    &[FOLLOWERS_FORGET, CRASH_POINTS, CHASE, LAG_AND_CAMPAIGN],
    &[ACKNOWLEDGE_AND_CRASH, CHASE, LATE_DELIVERY, SEND_AND_CRASH],
];

/// Returns the faults of the schedules for the seed of `spec`, with times from 0, and the time that
/// they take. They fill at most a third of the run. A schedule is omitted if `is_supported` accepts
/// no fault of one of its steps.
pub fn exposures(
    spec: &PlanSpec,
    is_supported: impl Fn(&FaultSpec) -> bool,
) -> (Vec<ScheduledFault>, u64) {
    let (mut rng, topology) = (spec.rng(Stream::Exposure), Topology::uniform(spec.nodes));
    let (mut faults, mut start_ms) = (Vec::new(), 0);
    for (takes_ms, steps) in THIRDS[super::compound::group(spec)] {
        let node = Node::shuffled(spec.nodes, &mut rng)[0].to_string();
        let parse = |text: &&str| {
            let fault: FaultSpec = text.replace("$a", &node).parse().ok()?;
            (fault.check_nodes(0, &topology).is_ok() && is_supported(&fault)).then_some(fault)
        };
        let chosen = steps.iter().map(|&(at_ms, for_ms, texts)| {
            let at_ms = start_ms + at_ms;
            let fault = texts.iter().find_map(parse);
            let fault = fault.map(|fault| ScheduledFault {
                id: 0,
                at_ms,
                for_ms,
                fault,
            });
            (fault.is_some() || texts.contains(&"")).then_some(fault)
        });
        if let Some(chosen) = chosen.collect::<Option<Vec<_>>>()
            && start_ms + takes_ms <= spec.time_ms / 3
        {
            faults.extend(chosen.into_iter().flatten());
            start_ms += takes_ms;
        }
    }
    (faults, start_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fault_in_the_table_is_valid() {
        let steps = THIRDS.concat().into_iter().flat_map(|(_, steps)| steps);
        for text in steps
            .flat_map(|step| step.2)
            .filter(|text| !text.is_empty())
        {
            let text = text.replace("$a", "n1");
            assert_eq!(text.parse::<FaultSpec>().unwrap().to_string(), text);
        }
    }
}
