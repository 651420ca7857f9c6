//! The state of a cluster after its faults were healed: which faults remain, which nodes need a
//! restart, and from when its recovery is timed.

use super::context::RunContext;
use super::remains::has_remaining_fault;
use crate::checks::{Circumstances, Symptom};
use crate::evidence::NodeExit;
use crate::finding::facts::Unhealed;
use crate::run::error::RunError;
use crate::time::clock::nanos;
use crate::timeline::Fault;
use ordeal_checker::history::Time;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::{FaultKind, FaultReport};
use ordeal_nemesis::process::{Lifecycle as _, State};

/// The faults from which a cluster must recover.
#[derive(Clone, Default)]
pub(super) struct HealedFaults {
    /// The outcome of every fault of the run so far.
    pub(super) reports: Vec<FaultReport>,
    /// The time at which the last of them stopped having an effect.
    pub(super) last_heal: Time,
    /// The faults that could not be healed, if there are any.
    pub(super) unhealed: Option<Unhealed>,
}

/// Returns the faults that remain although those in `reports` were asked to heal.
pub(super) fn find_unhealed(run: &RunContext<'_>, reports: &[FaultReport]) -> Option<Unhealed> {
    let active = run.deployed.active_faults();
    has_remaining_fault(reports, &active).then(|| Unhealed::new(reports, active))
}

/// Restarts the nodes that are down for a reason that does not count against the target. Returns
/// true if there were any.
pub(super) fn restart_exited_nodes(
    run: &RunContext<'_>,
    reports: &[FaultReport],
) -> Result<bool, RunError> {
    // First restart the nodes that are queued for it: those that requested a restart, and those
    // whose crash the user has accepted as a known finding.
    let nodes = &run.deployed.nodes;
    let announce = |node, reason| run.live.announce_revival(node, reason);
    let mut has_restarted = run.cluster.revival.restart_waiting(&**nodes, &announce);

    let admin = run.deployed.fault_backends().admin;
    for node in Node::first(run.plan.cluster.nodes) {
        // A node may have exited because it was told to leave the cluster, although its removal was
        // never committed. It is then still a member, and must run.
        if let Some(admin) = &admin {
            has_restarted |= admin.restart_if_left(node);
        }

        // A fault can make a node exit after the heal, for example if it first wrote a stack trace.
        let State::Died(exit) = nodes.state(node) else {
            continue;
        };
        let recorded_time = run.cluster.mortality.lock().time_of(&exit);
        let time = recorded_time.unwrap_or_else(|| run.setting.clock.now());
        let exit = NodeExit::new(time, exit);
        if Circumstances::during_run(&Fault::all(reports)).excuses(Symptom::Exit(&exit)) {
            let message = format!("{node} exited after its fault was healed; restarting it");
            run.live.log("restart", message);
            nodes.start(node)?;
            has_restarted = true;
        }
    }
    Ok(has_restarted)
}

/// Returns the time at which the last fault in `reports` stopped having an effect, or `None` if
/// none had any. `deadlock_since` is the start of a deadlock during the heals, if there was one.
pub(super) fn last_heal(
    reports: &[FaultReport],
    now: Time,
    deadlock_since: Option<Time>,
) -> Option<Time> {
    let ends = reports.iter().filter_map(|report| {
        let (_, mut end_ns) = report.window_ns?;

        // A deadlocked cluster cannot undo a membership change, so that heal fails only after a
        // long wait. Count from the start of the deadlock, or the wait would extend the time that
        // the cluster gets to recover.
        if let Some(since) = deadlock_since
            && !report.healed
            && report.planned.fault.class() == FaultKind::Membership
        {
            end_ns = end_ns.min(since.0);
        }

        // After a partition, TCP's backoff still delays the existing connections.
        let backoff_ns = Fault::of(report).tcp_backoff.map_or(0, nanos);
        // Healing a clock that was ahead steps it back, which can stall a node for as long.
        let step_end_ns = report.backward_step_end_ns().unwrap_or(0).min(now.0);
        Some(Time(end_ns.saturating_add(backoff_ns).max(step_end_ns)))
    });
    ends.max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deadlock_discounts_only_a_failed_heal_of_the_members() {
        for (fault, healed, deadlock, expected) in [
            ("shrink n3", false, Some(Time(5)), 5),
            ("shrink n3", false, None, 20),
            ("shrink n3", true, Some(Time(5)), 20),
            ("kill n3", false, Some(Time(5)), 20),
        ] {
            let mut record = crate::tests::record(fault, (0, 0));
            record.window_ns = Some((1, 20));
            record.healed = healed;
            let actual = last_heal(&[record], Time(30), deadlock);
            assert_eq!(actual, Some(Time(expected)), "{fault}, {healed}");
        }
    }
}
