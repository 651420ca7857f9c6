//! The waits of an episode, whose steps are written for any target and repeated in many rounds.
//!
//! Each step waits about as long as the system usually needs, and the next one then follows, with
//! or without evidence of the effect. Only an expectation requires that evidence.

use std::time::Duration;

use super::{Leaders, SteeringBudget, WaitStrategy};
use crate::{
    engine::{
        cluster::Cluster,
        open_faults::NewFault,
        outcome::{Break, Outcome, StepResult},
        recovery::Recovery,
        rejoining::takes_nodes_out,
        service::ServiceWait,
        settings::Limits,
        testbed::Testbed,
    },
    fault::{FaultKind, FaultSpec},
    node::Node,
    step::{Condition, Heal},
};

/// How long a step waits for a fault that needs traffic or a trigger to be confirmed.
const INSTALLATION_WAIT: Duration = Duration::from_millis(40);
/// The factor by which the target's `campaign` command shortens an attempt to steer an election,
/// because no timer has to expire.
const COMMAND_SPEEDUP: u32 = 2;

/// The strategy that keeps the pace of the system.
pub(in crate::engine) struct Adaptive;

impl WaitStrategy for Adaptive {
    fn inject(&self, testbed: &mut Testbed<'_>, recovery: &mut Recovery, new: NewFault) -> Outcome {
        // An earlier fault may have left an acknowledged write on a single disk. Let the nodes
        // catch up first, so that the damage cannot destroy its only copy.
        if new.fault.class() == FaultKind::Damage {
            recovery.await_catch_up(testbed)?;
        }
        if takes_nodes_out(&new.fault) {
            recovery.await_rejoining(testbed, &new.fault.named())?;
        }

        let id = install(testbed, new)?;
        Ok(format!("fault {id} is armed"))
    }

    fn send_command(&self, testbed: &mut Testbed<'_>, command: FaultSpec) -> Outcome {
        let kind = command.class();
        let id = install(testbed, command.into())?;

        if kind == FaultKind::Admin {
            testbed.await_confirmation(id, testbed.timing.give_up_time())?;
            // The command leaves nothing to undo, so this only makes it finish.
            testbed.cluster_mut().heal(&[id]);
        } else {
            // A membership change stays open, because a heal would restore the original members.
            // An upgrade is treated in the same way.
            testbed.await_confirmation(id, testbed.limits().recovery_bound)?;
        }
        Ok(format!("command {id} has begun"))
    }

    fn await_fault(&self, testbed: &mut Testbed<'_>, id: u32, name: &str) -> Outcome {
        testbed.await_confirmation(id, testbed.limits().election_timeout)?;

        // A data operation is a custom fault that moves or discards data. If it has not begun, the
        // following faults have nothing to interrupt, so the step is missed.
        let open = testbed.faults.named(name);
        let operation = open.and_then(|open| testbed.model().data_operation(&open.fault));
        if operation.is_some() && !testbed.cluster().fault(id).is_confirmed {
            return Err(Break::Missed(format!("{name} did not begin")));
        }
        Ok(String::new())
    }

    fn heal(&self, testbed: &mut Testbed<'_>, heal: &Heal) -> StepResult<Vec<u32>> {
        let ids = testbed.faults.selected_by(heal);
        if *heal == Heal::All {
            // A cluster that should tolerate the faults must answer a write before they end.
            // Healing them first would hide an outage.
            testbed.await_required_service()?;
            restore_members(testbed, &ids)?;
        }
        testbed.heal_faults(&ids)?;
        Ok(ids)
    }

    fn await_idle_clients(&self, testbed: &mut Testbed<'_>) -> Outcome {
        let limit = testbed.timing.election_time();
        testbed
            .poller
            .for_at_most(limit, |cluster| cluster.operations_in_flight() == 0)?;
        Ok(String::new())
    }

    fn await_leaders(
        &self,
        testbed: &mut Testbed<'_>,
        try_resolve: &mut dyn FnMut(&dyn Cluster, Leaders) -> bool,
    ) -> StepResult {
        // A step that needs no leader does not wait for fresh statuses.
        if try_resolve(testbed.cluster(), Leaders::Unknown) {
            return Ok(());
        }

        let mut is_resolved = |cluster: &dyn Cluster| {
            cluster.is_status_fresh() && try_resolve(cluster, Leaders::ReportedOrSubstitutes)
        };
        let end = testbed.wait_for_system(&mut is_resolved)?;

        // A cluster that serves has a leader, although a busy machine may delay its status.
        if matches!(end, ServiceWait::GaveUp) && testbed.must_serve() {
            let limit = testbed.limits().recovery_bound;
            testbed.poller.until_deadline(limit, is_resolved)?;
        }
        Ok(())
    }

    /// Verifies that the faults so far have taken effect, because the expectation relies on them.
    fn prepare_expectation(&self, testbed: &mut Testbed<'_>) -> StepResult {
        for id in testbed.faults.affecting_round() {
            if !testbed.cluster().is_settled(id) {
                testbed.await_settled(id, testbed.limits().election_timeout)?;
                testbed.note_fault_change();
            }
            if !testbed.cluster().fault(id).is_confirmed {
                return Err(Break::Missed(format!("fault {id} was not confirmed")));
            }
        }
        Ok(())
    }

    /// Limits `serves` to the nodes that have clients, which a theme cannot know.
    fn nodes_to_watch(
        &self,
        limits: &Limits,
        condition: &Condition,
        mut named: Vec<Node>,
    ) -> Vec<Node> {
        if matches!(condition, Condition::Serves(_)) {
            named.retain(|node| limits.has_clients(*node));
        }
        named
    }

    fn check_watchable(
        &self,
        limits: &Limits,
        condition: &Condition,
        nodes: &[Node],
    ) -> StepResult {
        let has_clients = nodes.iter().any(|node| limits.has_clients(*node));
        if condition.counts_operations() && !has_clients {
            return Err(Break::Missed("no client writes to these nodes".to_owned()));
        }
        Ok(())
    }

    fn time_to_send(&self, testbed: &Testbed<'_>) -> Duration {
        testbed.timing.election_time()
    }

    fn steering_budget(
        &self,
        election_time: Duration,
        has_working_command: bool,
    ) -> SteeringBudget {
        let attempt = if has_working_command {
            election_time / COMMAND_SPEEDUP
        } else {
            election_time
        };
        SteeringBudget {
            attempt,
            minimum: Duration::ZERO,
        }
    }
}

/// Injects a fault, waits until it is in place or watches for its trigger, and returns its id.
fn install(testbed: &mut Testbed<'_>, new: NewFault) -> StepResult<u32> {
    use FaultKind::{Kill, Partition, Pause, PowerLoss, Stop};
    let kind = new.fault.class();
    let has_trigger = new.fault.trigger.is_some();
    let id = testbed.start_fault(new);

    match kind {
        Kill | Pause | PowerLoss | Stop if !has_trigger => {
            testbed.await_confirmation(id, testbed.limits().recovery_bound)?;
        }
        Partition if !has_trigger => {
            // Unlike `await_confirmation`, this waits longer on a busy machine. A response from
            // before the partition must not count as service during it.
            testbed.await_settled(id, INSTALLATION_WAIT)?;
            testbed.note_fault_change();
        }
        _ => testbed.await_confirmation(id, INSTALLATION_WAIT)?,
    }
    Ok(id)
}

/// Heals the faults `ids` if one of them changed the members. Only the cluster can undo such a
/// fault, so it must serve meanwhile, whichever members it has.
fn restore_members(testbed: &mut Testbed<'_>, ids: &[u32]) -> StepResult {
    let has_change = testbed.faults.begin_restoring_members(ids);
    if !has_change {
        return Ok(());
    }

    testbed.cluster_mut().heal(ids);
    while !testbed.cluster().have_finished(ids) {
        testbed.poller.tick()?;
        // The changed cluster may need a member that has exited because of an earlier fault.
        testbed.cluster_mut().revive();
        testbed.wait_for_system(|cluster| cluster.have_finished(ids))?;
    }

    // A heal can time out before the silence is long enough to be an outage. In that case, keep
    // waiting for a write, so that an outage is still detected.
    let is_unhealed = |id: &u32| testbed.cluster().fault(*id).is_unhealed();
    if ids.iter().any(is_unhealed) {
        testbed.note_fault_change();
        testbed.await_required_service()?;
    }
    Ok(())
}
