//! Executes one run, from starting the nodes to writing the last evidence.
//!
//! ```text
//!   start ─▶ all serving ─▶ warm-up ─▶ main ──────────────▶ recovery ─▶ final reads ─▶ stop
//!                           clients … … … … … … … … … … ┤   every node    every node
//!                                      └ faults injected, then healed   ┘
//! ```
//!
//! A plan may add crashes to the start, and a change of leaders and a restart to the recovery.
//!
//! If a fault cannot be healed, the recovery phase is skipped. The other phases still run, and the
//! verdict names the remaining fault.
//!
//! Ctrl-C ends the main phase early: active faults are healed, and the later phases run as normal.
//! A second Ctrl-C terminates the process, which destroys the sandbox.

// The phases of a run, and the conditions that end it early.
mod error;
mod guard;
mod interrupt;
mod runner;
mod setting;
mod shared_memory;

// The cluster and its monitors.
mod audit;
mod backoff;
mod backward_step;
mod cluster_view;
mod deployed_cluster;
mod deployment;
mod destruction;
mod disk_use;
mod disks;
mod event_files;
mod events;
mod load_monitor;
mod loaded_files;
mod log_times;
mod member_watch;
mod mortality;
mod namespace;
mod observer;
mod restart_requests;
mod revival;
mod shards;
mod site;
mod snapshot_signs;
mod tasks;

// Clients.
mod aimed;
mod composer;
mod gate;
mod inspection;
mod traffic;
mod worker;

// Faults.
mod deadline_clock;
mod doorbell;
mod fault_states;
mod injection;
mod injection_context;
mod steps;

// The prompt of a session or of a paused run.
mod access;
mod interaction;
mod pause;
mod session;

// Recording and the live log.
mod line_pattern;
mod live;
mod live_known;
mod progress;
mod reboot;
mod recorder;
mod recording;
mod watch;

pub use deployment::{Backends, Deployment, ExitHandler, Fact, StepResult, UndoRecorder};
pub(crate) use disks::DiskKind;
pub(crate) use error::{DeclarationError, RunError};
pub(crate) use inspection::{Grade, InspectionResult, Outlook, inspect, schedule_declared};
pub(crate) use interaction::Interaction;
pub(crate) use interrupt::{Interrupt, on_signals};
pub(crate) use progress::{
    Progress, SILENCE_MAX, Update, episode_line, event_line, status_bar, timestamped,
};
pub(crate) use session::SESSION_FILE;
pub(crate) use setting::{RunSetting, Site};
pub use site::{DeploymentRequest, Provider};
pub(crate) use site::{ExternalSite, Isolation, LocalSite, ProvidedSite};
pub(crate) use watch::FirstViolation;

use crate::evidence::Evidence;
use crate::plan::{Plan, ResolvedPlan, Variants};
use crate::target::system::Unknown;
use crate::target::system::builtin::Learned;
use loaded_files::LoadedFiles;
use recording::Recordings;
use runner::Runner;

/// Runs the `resolved` plan. On return, all evidence is on disk except `course.json`, the file for
/// the returned run record.
///
/// # Errors
/// If the harness fails. Misbehavior of the target after startup is evidence, not an error.
pub(crate) async fn run(
    resolved: ResolvedPlan,
    setting: &RunSetting,
) -> Result<Evidence, RunError> {
    let ResolvedPlan { plan, backends } = resolved;

    // `measure` lists the client settings, such as the rate, that the warm-up will derive.
    let is_measured = !plan.clients.measure.is_empty();
    let mut evidence = guard::while_writable(setting, execute(plan, setting)).await?;

    // If the run has derived settings or generated steps, store the plan again with them, so that
    // replaying and shrinking repeat them.
    let with_steps = Variants::of(&evidence.plan).with_generated_steps(&evidence.record.episodes);
    let changed_plan = with_steps.or_else(|| is_measured.then(|| evidence.plan.clone()));
    if let Some(plan) = changed_plan {
        let resolved = ResolvedPlan { plan, backends };
        setting
            .directory
            .write("plan.toml", resolved.to_toml().as_bytes())?;
        evidence.plan = resolved.plan;
    }
    Ok(evidence)
}

/// Starts the cluster of `plan`, and finds the `unknown` part of its description by experiment. The
/// nodes exit with the sandbox.
///
/// # Errors
/// If the cluster does not serve, or the experiments are inconclusive.
pub(crate) async fn learn(
    plan: Plan,
    setting: &RunSetting,
    unknown: Unknown,
) -> Result<Learned, RunError> {
    let recordings = Recordings::start(&setting.directory, &plan)?;
    let runner = Runner::start(plan, setting, &recordings)?;
    match runner.learn(unknown).await {
        Ok(learned) => Ok(learned),
        Err(error) => Err(runner.abandon(error).await),
    }
}

/// Starts the cluster, runs the phases, stops the cluster, and closes the evidence files.
async fn execute(plan: Plan, setting: &RunSetting) -> Result<Evidence, RunError> {
    let recordings = Recordings::start(&setting.directory, &plan)?;
    let mut loaded = LoadedFiles::new(&plan, setting);
    let mut runner = Runner::start(plan, setting, &recordings)?;

    if let Err(error) = runner.run_phases(&mut loaded).await {
        return Err(runner.abandon(error).await);
    }
    runner.pause_if_violated().await?;

    loaded.observe(setting.site.processes()).await?;
    let (plan, mut record) = runner.stop().await?;
    if let Some(build) = &mut record.build {
        build.loaded = loaded.finish();
    }
    Ok(recordings.finish(plan, record)?)
}
