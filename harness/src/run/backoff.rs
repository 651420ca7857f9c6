//! Keeps TCP connections between nodes alive through the longest fault of a plan.
//!
//! TCP's retransmission backoff is bounded to 1 s, so that connections resume soon after a
//! partition heals. However, the kernel counts retransmissions, and with that bound it drops a
//! connection after 254 s. If faults last longer, the nodes get a larger bound.

use crate::plan::Plan;
use crate::time::clock::{millis, nanos};
use crate::timeline::{Interval, IntervalSet};
use ordeal_checker::history::Time;
use ordeal_nemesis::internal::ScheduledFault;
use ordeal_nemesis::network::{Network, backoff_through, bound_backoff};
use ordeal_nemesis::process::Prepare;
use std::sync::Arc;
use std::time::Duration;

/// Returns the bound on TCP's retransmission backoff for the nodes of `plan`.
pub(super) fn bound_for(plan: &Plan) -> Duration {
    backoff_through(longest(plan))
}

/// Returns the longest continuous period with an active fault, in milliseconds.
fn longest_overlap_ms(faults: &[ScheduledFault]) -> u64 {
    let time = |ms: u64| Time(nanos(Duration::from_millis(ms)));
    let period = |fault: &ScheduledFault| Interval::new(time(fault.at_ms), time(fault.heal_ms()));
    let merged = IntervalSet::from_iter(faults.iter().map(period));
    millis(
        merged
            .iter()
            .map(Interval::length)
            .max()
            .unwrap_or_default(),
    )
}

/// Returns the longest continuous period with an active fault. For a scenario, this is the sum of
/// all its waits.
fn longest(plan: &Plan) -> Duration {
    let planned = longest_overlap_ms(plan.faults.scheduled());
    Duration::from_millis(planned).max(plan.faults.timed_waits())
}

/// Returns a hook that sets the backoff bound and then calls `then`. It runs before every start of
/// a node, because a power loss gives the node a new network namespace.
pub(super) fn with_backoff_hook(
    plan: &Plan,
    network: &Arc<dyn Network>,
    then: Option<Prepare>,
) -> Option<Prepare> {
    let backoff = bound_for(plan);

    // No hook is needed if the network sets no bound, or if its default bound suffices.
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

    #[test]
    fn overlapping_faults_form_one_period() {
        let longest = |times: &[(u64, u64)]| {
            let mut faults = vec![crate::tests::record("pause n1", (0, 0)).planned; times.len()];
            for (fault, time) in faults.iter_mut().zip(times) {
                (fault.at_ms, fault.for_ms) = *time;
            }
            longest_overlap_ms(&faults)
        };
        assert_eq!(longest(&[]), 0);
        assert_eq!(longest(&[(5, 10), (20, 12)]), 12);
        assert_eq!(longest(&[(10, 20), (5, 10), (25, 5), (40, 3)]), 25);
    }
}
