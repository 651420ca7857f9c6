//! One run, from the first process to the last line of evidence.
//!
//! ```text
//!   start ─▶ first write ─▶ warm-up ─▶ main ──────────────▶ recovery ─▶ final reads ─▶ stop
//!                           clients … … … … … … … … … … ┤   every node    every node
//!                                      └ faults come and go, all healed ┘
//! ```
//!
//! Where a heal fails for good there is no recovery to ask for: the rest happens all the same, and
//! the verdict says which fault was still in force.
//!
//! Ctrl-C cuts the main phase short: what is installed is healed, and everything after it happens
//! as if the time were up. A second one ends the process, and the sandbox with it.

// The phases, and what ends them early.
mod error;
mod guard;
mod interrupt;
mod trial;

// The cluster, and who looks at it.
mod audit;
mod backoff;
mod load_monitor;
mod namespace;
mod observer;
mod rig;

// Clients.
mod gate;
mod inspection;
mod worker;

// Faults.
mod administration;
mod injection;
mod scenario;
mod unhealed;

// What is taken down, and shown meanwhile.
mod live;
mod recorder;
mod recording;
mod watch;

// From the evidence to the verdict.
mod coverage;
mod finished;
mod judge;
mod page_cache;
mod recovery;
mod steps;

pub(crate) use error::RunError;
pub(crate) use finished::open_judged;
pub(crate) use inspection::{InspectionResult, inspect};
pub(crate) use interrupt::{Interrupt, on_signals};
pub(crate) use judge::{attach_operations, judge, unplanned_deaths};
pub(crate) use watch::FirstViolation;

use crate::clock::RunClock;
use crate::evidence::{Evidence, Rerun};
use crate::plan::Plan;
use crate::store::RunFolder;
use crate::target::Target;
use ordeal_nemesis::disk::DiskBackend;
use ordeal_nemesis::network::Backend;
use ordeal_nemesis::sandbox::Sandbox;
use ordeal_workloads::workload::Workload as Load;
use recording::Recordings;
use std::sync::Arc;
use trial::Trial;

/// What a run needs besides its plan.
pub(crate) struct RunSetting {
    /// What is put on trial.
    pub(crate) target: Arc<dyn Target>,
    /// What clients do.
    pub(crate) workload: Arc<dyn Load>,
    /// Where the evidence goes.
    pub(crate) folder: RunFolder,
    /// The run's clock.
    pub(crate) clock: RunClock,
    /// Where everything happens.
    pub(crate) sandbox: Sandbox,
    /// What carries packets.
    pub(crate) backend: Backend,
    /// What makes disks ill, where faults do that.
    pub(crate) disks: Option<DiskBackend>,
    /// Ctrl-C, and other signals that ask for an end.
    pub(crate) interrupt: Interrupt,
    /// What is certainly wrong, once it is.
    pub(crate) violation: FirstViolation,
    /// How to call for another run like it.
    pub(crate) rerun: Rerun,
}

/// Runs the plan; what happened is on disk when it returns, but for its record.
///
/// # Errors
/// Only if the harness failed: whatever the target does is evidence.
pub(crate) async fn run(plan: Plan, setting: &RunSetting) -> Result<Evidence, RunError> {
    guard::while_writable(setting, phases(plan, setting)).await
}

async fn phases(plan: Plan, setting: &RunSetting) -> Result<Evidence, RunError> {
    let recordings = Recordings::start(&setting.folder, &plan)?;
    let mut trial = Trial::start(plan, setting, &recordings)?;
    let phases = async {
        trial.first_write().await?;
        trial.warm_up().await?;
        trial.main_phase().await?;
        trial.recover().await?;
        trial.final_reads().await
    };
    if let Err(error) = phases.await {
        return Err(trial.abandon(error).await);
    }
    let (plan, record) = trial.stop().await?;
    Ok(recordings.finish(plan, record)?)
}
