//! Connections between nodes live through the faults of a plan, however long these last.
//!
//! TCP's back-off is bounded to a second, so that nobody waits long after a cut. But the kernel
//! counts attempts, and gives up a connection after 254 s then: where a fault lasts longer, nodes
//! get a longer back-off.

use crate::plan::{Plan, Scenario};
use ordeal_nemesis::network::{Network, backoff_through, bound_backoff};
use ordeal_nemesis::process::Prepare;
use ordeal_nemesis::schedule::PlannedFault;
use std::sync::Arc;
use std::time::Duration;

/// How long TCP waits at the nodes of that plan before it sends again, where that is bounded.
pub(super) fn of(plan: &Plan) -> Duration {
    backoff_through(longest(plan))
}

/// How long there is no moment without a fault, in milliseconds.
fn longest_together(faults: &[PlannedFault]) -> u64 {
    let mut times: Vec<_> = faults
        .iter()
        .map(|one| (one.at_ms, one.heal_ms()))
        .collect();
    times.sort_unstable();
    let (mut since, mut until, mut longest) = (0, 0, 0);
    for (at, heal) in times {
        if at > until {
            since = at;
        }
        until = heal.max(until);
        longest = longest.max(until - since);
    }
    longest
}

/// How long its faults last without a gap; those of a scenario as long as all of its waits, at the
/// most.
fn longest(plan: &Plan) -> Duration {
    let planned = longest_together(&plan.schedule.faults);
    let waits = plan.scenario.as_ref().map(Scenario::least);
    Duration::from_millis(planned).max(waits.unwrap_or_default())
}

/// What is done before a node is started, besides `then`: after a power loss its namespace is a
/// fresh one each time.
pub(super) fn prepared(
    plan: &Plan,
    network: &Arc<dyn Network>,
    then: Option<Prepare>,
) -> Option<Prepare> {
    let backoff = of(plan);
    if !network.bounds_tcp_backoff() || backoff == backoff_through(Duration::ZERO) {
        return then;
    }
    let network = network.clone();
    Some(Arc::new(move |node, command| {
        let bound = move || bound_backoff(backoff);
        let bounding = network.namespace(node).spawn("back-off", bound)?;
        bounding.join().expect("writing a file does not panic")?;
        then.as_ref().map_or(Ok(()), |then| then(node, command))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_nemesis::schedule::Schedule;

    #[test]
    fn faults_that_overlap_are_one_long_silence() {
        let longest = |times: &[(u64, u64)]| {
            let fault = |(id, (at_ms, for_ms)): (u32, &(u64, u64))| {
                serde_json::json!({
                    "id": id, "at_ms": at_ms, "for_ms": for_ms,
                    "fault": "pause n1",
                })
            };
            let faults: Vec<_> = (1..).zip(times).map(fault).collect();
            let schedule: Schedule = serde_json::from_value(faults.into()).unwrap();
            longest_together(&schedule.faults)
        };
        assert_eq!(longest(&[]), 0);
        assert_eq!(longest(&[(5, 10), (20, 12)]), 12);
        assert_eq!(longest(&[(10, 20), (5, 10), (25, 5), (40, 3)]), 25);
    }
}
