//! The phases of a run whose target has Antithesis test commands instead of a client.
//!
//! ```text
//!   start ─▶ setup_complete ─▶ first_ ─▶ drivers, anytime_ ─▶ recovery ─▶ eventually_ or finally_
//!                                        └ faults, then healed ┘
//! ```

use super::Runner;
use crate::finding::facts::CommandKind;
use crate::run::composer::{Composer, Template};
use crate::run::error::RunError;
use crate::target::image::Running;
use ordeal_nemesis::Node;
use ordeal_workloads::seed;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::sleep;

/// The interval between checks of whether the set-up is complete.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Runner<'_> {
    /// Runs all phases up to the stop of the cluster.
    pub(in crate::run) async fn run_test_commands(&mut self) -> Result<(), RunError> {
        let system = self
            .plan
            .cluster
            .system
            .clone()
            .expect("the target has a description");
        let setting = self.setting;
        let timeout = system.command_timeout();
        self.probers.clear();
        let mut containers = Vec::new();
        for (node, _) in self.plan.containers() {
            containers.push((node, setting.directory.node(node)?));
        }
        self.await_setup(&containers).await?;
        let rng = seed::derive(self.plan.seed, "test commands", 0);
        let found = Template::find(&containers, system.test_template.as_deref(), rng);
        let (template, unknown) = found.map_err(RunError::Declaration)?;
        for name in unknown {
            let warning = format!("{name} is not executable or has no known prefix; ignoring it");
            self.live.log("warning", warning);
        }
        let programs = setting.parts.programs.clone();
        let log = setting.directory.file("commands.log");
        let mut composer = Composer::new(template, programs, self.stream.clone(), log);
        let startup_failure = async {
            while self.check_startup().is_ok() {
                sleep(POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            result = composer.run_one(&[CommandKind::First], timeout) => {
                result.map_err(|error| command_error(&error))?;
            }
            () = startup_failure => {}
        }
        self.check_startup()?;
        self.warm_up().await?;
        let parallel = usize::try_from(self.plan.clients.concurrency).unwrap_or(usize::MAX);
        let drivers = tokio::spawn(composer.drive(parallel, self.control.stop.clone()));
        let main_result = self.main_phase().await;
        self.control.stop.cancel();
        let mut composer = drivers.await?.map_err(|error| command_error(&error))?;
        main_result?;
        self.recover().await?;
        self.live.phase("final commands");
        let record = &self.record;
        let is_healthy = record.interrupted.is_none()
            && record.probe_skip_reason.is_none()
            && record.stalled_groups.is_empty();
        if is_healthy {
            self.unless_interrupted(async {
                composer.finish(timeout).await?;
                composer.run_one(composer.closing_kinds(), timeout).await
            })
            .await?;
        }
        composer
            .finish(Duration::ZERO)
            .await
            .map_err(|error| command_error(&error))
    }

    /// Starts the roles, and waits until all `containers` run and one has sent `setup_complete`.
    async fn await_setup(&mut self, containers: &[(Node, PathBuf)]) -> Result<(), RunError> {
        let start = self.setting.clock.now();
        self.start_roles(start).await?;
        let are_running = || {
            containers
                .iter()
                .all(|(_, home)| Running::of(home).is_some())
        };
        while !(self.is_set_up.load(Relaxed) && are_running()) {
            self.check_startup()?;
            if self.is_start_overdue(start) {
                let last = "no container sent `setup_complete`, through an SDK or in \
                            $ANTITHESIS_OUTPUT_DIR/sdk.jsonl";
                let last = last.to_owned();
                let logs = self.logs();
                let within = self.waited_since(start);
                return Err(RunError::NotSetUp { within, last, logs });
            }
            sleep(POLL_INTERVAL).await;
        }
        self.record.phases.first_write = self.setting.clock.now();
        Ok(())
    }

    async fn unless_interrupted(
        &self,
        commands: impl Future<Output = io::Result<()>>,
    ) -> Result<(), RunError> {
        tokio::select! {
            result = commands => result.map_err(|error| command_error(&error)),
            () = self.setting.interrupt.requested() => Ok(()),
        }
    }
}

fn command_error(error: &io::Error) -> RunError {
    RunError::Client(crate::target::ClientError::new(format!(
        "cannot run a test command: {error}"
    )))
}
