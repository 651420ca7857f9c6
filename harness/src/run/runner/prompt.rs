//! Connects a run to its interactive prompt, if it has one.
//!
//! A run has a prompt in two cases: in a *session*, in which the user types the steps, and if the
//! user has asked to *pause* at the first violation and examine the frozen nodes.

use super::context::RunContext;
use crate::plan::Plan;
use crate::run::access::Access;
use crate::run::error::RunError;
use crate::run::pause::pause;
use crate::run::setting::RunSetting;
use ordeal_nemesis::injector::Stop;
use tokio::task::spawn_blocking;

/// Returns the parts of `run` that the prompt's commands use, or `None` if it has no prompt.
pub(super) fn access(run: &RunContext<'_>) -> Option<Access> {
    let setting = run.setting;
    Some(Access {
        interaction: setting.interaction.clone()?,
        plan: run.plan.clone(),
        parts: setting.parts.clone(),
        workload: setting.workload.clone(),
        directory: setting.directory.clone(),
        clock: setting.clock,
        nodes: run.deployed.nodes.clone(),
        cluster: run.cluster.clone(),
        counters: run.history.counters.clone(),
        live: run.live.clone(),
        interrupt: setting.interrupt.clone(),
        stop: Stop::new(),
        frozen_reports: None,
    })
}

/// Pauses the run if it has found a violation and the user asked for a pause. The pause stops the
/// workers, and ends the injection through `stop_faults`. Returns true if the run has paused.
pub(super) async fn pause_if_violated(
    run: &RunContext<'_>,
    stop_faults: Stop,
) -> Result<bool, RunError> {
    let (Some(violation), Some(access)) = (run.setting.violation.get(), access(run)) else {
        return Ok(false);
    };

    // A run pauses at most once.
    let interaction = access.interaction.clone();
    let is_wanted = std::mem::take(&mut *interaction.is_pause_pending.lock());
    if !is_wanted || access.is_stopped() {
        return Ok(false);
    }

    run.live.announce_violation(&violation.description);
    let clock = run.deadline_clock.clone();
    let stop_workers = run.control.stop.clone();
    let stop_run = move || {
        stop_faults.request();
        stop_workers.cancel();
    };
    spawn_blocking(move || pause(access, &clock, stop_run)).await?;
    interaction.prompt.restore_terminal();
    Ok(true)
}

/// Ends a session, and returns the plan that repeats its steps. Returns `None` for any other run.
pub(super) fn end_session(setting: &RunSetting) -> Option<Plan> {
    let interaction = setting.interaction.as_ref()?;
    let recorded = interaction.recorded_plan.lock().take()?;
    interaction.prompt.restore_terminal();
    Some(recorded)
}
