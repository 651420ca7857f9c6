//! The waits of a scenario, which has only one chance to reach its situation.
//!
//! Each step waits for evidence of its effect. If a generous timeout passes first, the step is
//! *missed*, which ends the scenario. A fault with such evidence is *confirmed*.

use std::time::Duration;

use super::{Leaders, SteeringBudget, WaitStrategy};
use crate::{
    engine::{
        cluster::{Cluster, FaultStatus},
        open_faults::NewFault,
        outcome::{Break, Outcome, StepResult},
        recovery::Recovery,
        settings::{ACTION_TIMEOUT, Limits},
        testbed::Testbed,
    },
    fault::{FaultKind, FaultSpec},
    node::Node,
    step::{Condition, Heal},
};

/// How long `inject` waits for confirmation before it continues anyway. A partition can be active
/// before any packet hits it.
const CONFIRMATION_WAIT: Duration = Duration::from_secs(1);
/// The time that an admin command has to take effect.
const COMMAND_DURATION: Duration = Duration::from_secs(5);
/// How long a step that refers to the leader waits for one to exist.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// How long `hold` waits for the operations in flight. Their own timeout is much shorter.
const HOLD_TIMEOUT: Duration = Duration::from_secs(70);

/// The strategy that verifies the effect of each step.
pub(in crate::engine) struct Verified;

impl WaitStrategy for Verified {
    fn inject(&self, testbed: &mut Testbed<'_>, _: &mut Recovery, new: NewFault) -> Outcome {
        let has_trigger = new.fault.waits_for_event();
        let is_upgrade = new.fault.class() == FaultKind::Upgrade;
        let id = start_fault(testbed, new);

        // A fault with a trigger begins only at some event. Do not wait for that, because the
        // following steps may be what causes the event.
        if has_trigger {
            return Ok(format!("fault {id} is armed"));
        }
        // An upgrade has nothing to heal, so its step waits for the result.
        if is_upgrade {
            return verify_confirmed(testbed, id, "command");
        }

        let outcome = verify_injected(testbed, id);
        // A fault that never began must not hide an active one with the same name.
        if outcome.is_err() && testbed.cluster().fault(id).is_healed() {
            testbed.faults.remove(id);
        }
        outcome
    }

    fn send_command(&self, testbed: &mut Testbed<'_>, command: FaultSpec) -> Outcome {
        let has_trigger = command.waits_for_event();
        let id = start_fault(testbed, command.into());
        if has_trigger {
            return Ok(format!("command {id} has begun"));
        }
        verify_confirmed(testbed, id, "command")
    }

    fn await_fault(&self, testbed: &mut Testbed<'_>, id: u32, _: &str) -> Outcome {
        // The fault takes effect during this step, so the next one must not see the old state.
        testbed.poller.note_action();
        verify_confirmed(testbed, id, "fault")
    }

    fn heal(&self, testbed: &mut Testbed<'_>, heal: &Heal) -> StepResult<Vec<u32>> {
        let mut ids = testbed.faults.selected_by(heal);
        if *heal == Heal::All {
            ids.retain(|id| !testbed.cluster().fault(*id).has_finished());
        }

        let start_ns = testbed.cluster().now_ns();
        testbed.poller.note_action();
        testbed.cluster_mut().heal(&ids);
        testbed.poller.tick()?;

        for &id in &ids {
            verify_healed(testbed, id, start_ns)?;
        }
        Ok(ids)
    }

    fn await_idle_clients(&self, testbed: &mut Testbed<'_>) -> Outcome {
        let poller = &mut testbed.poller;
        poller.tick()?;
        if poller.until_deadline(HOLD_TIMEOUT, |cluster| cluster.operations_in_flight() == 0)? {
            return Ok("no operations in flight".to_owned());
        }

        let count = poller.cluster().operations_in_flight();
        Err(Break::Missed(format!(
            "{count} operations are still in flight"
        )))
    }

    fn await_leaders(
        &self,
        testbed: &mut Testbed<'_>,
        try_resolve: &mut dyn FnMut(&dyn Cluster, Leaders) -> bool,
    ) -> StepResult {
        testbed.poller.until_deadline(LEADER_TIMEOUT, |cluster| {
            try_resolve(cluster, Leaders::Reported)
        })?;
        Ok(())
    }

    fn prepare_expectation(&self, _: &mut Testbed<'_>) -> StepResult {
        // The earlier steps have verified their own faults.
        Ok(())
    }

    fn nodes_to_watch(&self, _: &Limits, _: &Condition, named: Vec<Node>) -> Vec<Node> {
        named
    }

    fn check_watchable(&self, _: &Limits, _: &Condition, _: &[Node]) -> StepResult {
        // A scenario is written for its plan, including the plan's clients.
        Ok(())
    }

    fn time_to_send(&self, testbed: &Testbed<'_>) -> Duration {
        testbed.limits().recovery_bound
    }

    fn steering_budget(&self, election_time: Duration, _: bool) -> SteeringBudget {
        SteeringBudget {
            attempt: election_time,
            minimum: ACTION_TIMEOUT,
        }
    }
}

/// Begins to inject a fault, and returns its id.
fn start_fault(testbed: &mut Testbed<'_>, mut new: NewFault) -> u32 {
    // An admin command leaves nothing active, so it need not last until a heal.
    if new.fault.class() == FaultKind::Admin && new.lasts.is_none() {
        new.lasts = Some(COMMAND_DURATION);
    }
    testbed.start_fault(new)
}

/// Verifies that the fault `id` has begun, and gives it some time to be confirmed.
fn verify_injected(testbed: &mut Testbed<'_>, id: u32) -> Outcome {
    let poller = &mut testbed.poller;
    poller.for_at_most(CONFIRMATION_WAIT, |cluster| cluster.is_settled(id))?;
    if !poller.until_deadline(ACTION_TIMEOUT, |cluster| !cluster.fault(id).is_queued)? {
        return Err(Break::Missed(format!("fault {id} was not injected")));
    }

    let status = poller.cluster().fault(id);
    if status.has_finished() {
        outcome_of_finished(status)
    } else if status.is_confirmed {
        Ok(format!("fault {id} is active"))
    } else {
        Ok(format!("fault {id} is not confirmed yet"))
    }
}

/// Verifies that the fault `id` is confirmed. Messages refer to it by `noun`.
fn verify_confirmed(testbed: &mut Testbed<'_>, id: u32, noun: &str) -> Outcome {
    if !testbed.await_settled(id, ACTION_TIMEOUT)? {
        return Err(Break::Missed(format!(
            "{noun} {id} was not confirmed in time"
        )));
    }

    let status = testbed.cluster().fault(id);
    if status.has_finished() {
        return outcome_of_finished(status);
    }
    Ok(format!("{noun} {id} is confirmed"))
}

/// Returns the outcome of a step whose fault has already finished.
fn outcome_of_finished(status: FaultStatus) -> Outcome {
    if status.is_confirmed {
        Ok(status.outcome)
    } else {
        Err(Break::Missed(status.outcome))
    }
}

/// Verifies that the heal of the fault `id`, which began at `start_ns`, succeeds.
fn verify_healed(testbed: &mut Testbed<'_>, id: u32, start_ns: u64) -> StepResult {
    while !testbed.cluster().fault(id).has_finished() {
        if testbed.cluster().is_overdue(start_ns, ACTION_TIMEOUT) {
            return Err(Break::Missed(format!("fault {id} was not healed in time")));
        }
        testbed.poller.tick()?;
    }

    let status = testbed.cluster().fault(id);
    if status.is_unhealed() {
        return Err(Break::Missed(status.outcome));
    }
    Ok(())
}
