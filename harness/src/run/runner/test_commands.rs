//! Runs the Antithesis test commands that a target has instead of a client.
//!
//! A test command is an executable in a node's container, and a *template* is a directory of them.
//! The prefix of a command's name says when it runs. *Drivers* are the commands that generate load.
//!
//! ```text
//!   start ─▶ setup_complete ─▶ first_ ─▶ drivers, anytime_ ─▶ recovery ─▶ eventually_ or finally_
//!                                        └ faults, then healed ┘
//! ```

use super::context::RunContext;
use super::startup::check_startup;
use crate::evidence::RunRecord;
use crate::finding::facts::CommandKind;
use crate::run::composer::{Composer, Template};
use crate::run::error::RunError;
use crate::run::events::EventStream;
use crate::target::ClientError;
use ordeal_nemesis::Node;
use ordeal_workloads::seed;
use std::io;
use std::path::PathBuf;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::sleep;

/// The interval between checks of whether the startup has failed.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Returns each node that runs in a container, with its directory.
pub(super) fn containers(run: &RunContext<'_>) -> Result<Vec<(Node, PathBuf)>, RunError> {
    let mut containers = Vec::new();
    for (node, _) in run.plan.containers() {
        containers.push((node, run.setting.directory.node(node)?));
    }
    Ok(containers)
}

/// The commands of one test template.
pub(super) struct TestCommands {
    composer: Composer,
    /// The timeout of a command that runs before or after the faults.
    timeout: Duration,
}

impl TestCommands {
    /// Selects a test template in the running `containers`. Its commands publish to `stream`.
    pub(super) fn find(
        run: &RunContext<'_>,
        containers: &[(Node, PathBuf)],
        stream: &EventStream,
    ) -> Result<Self, RunError> {
        let system = run.plan.cluster.system.as_ref();
        let system = system.expect("the target has a description");

        let rng = seed::derive(run.plan.seed, "test commands", 0);
        let found = Template::find(containers, system.test_template.as_deref(), rng);
        let (template, ignored_files) = found.map_err(RunError::Declaration)?;
        for name in ignored_files {
            let warning = format!("{name} is not executable or has no known prefix; ignoring it");
            run.live.log("warning", warning);
        }

        let programs = run.setting.parts.programs.clone();
        let log = run.setting.directory.file("commands.log");
        Ok(TestCommands {
            composer: Composer::new(template, programs, stream.clone(), log),
            timeout: system.command_timeout(),
        })
    }

    /// Runs a `first_` command. It is part of the startup, so an exit of a node is an error.
    pub(super) async fn run_first(&mut self, run: &RunContext<'_>) -> Result<(), RunError> {
        let startup_failure = async {
            while check_startup(run).is_ok() {
                sleep(POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            result = self.composer.run_one(&[CommandKind::First], self.timeout) => {
                result.map_err(|error| command_error(&error))?;
            }
            () = startup_failure => {}
        }
        check_startup(run)
    }

    /// Starts a task that runs the drivers until the workers' stop signal, and then returns `self`.
    pub(super) fn spawn_drivers(self, run: &RunContext<'_>) -> JoinHandle<Result<Self, RunError>> {
        let TestCommands { composer, timeout } = self;
        let parallel = usize::try_from(run.plan.clients.concurrency).unwrap_or(usize::MAX);
        let driving = composer.drive(parallel, run.control.stop.clone());

        tokio::spawn(async move {
            let composer = driving.await.map_err(|error| command_error(&error))?;
            Ok(TestCommands { composer, timeout })
        })
    }

    /// Runs a final command if `record` shows a healthy cluster, and then stops all commands.
    pub(super) async fn finish(
        mut self,
        run: &RunContext<'_>,
        record: &RunRecord,
    ) -> Result<(), RunError> {
        run.live.phase("final commands");
        let composer = &mut self.composer;

        let is_healthy = record.interrupted.is_none()
            && record.probe_skip_reason.is_none()
            && record.stalled_groups.is_empty();
        if is_healthy {
            let final_command = async {
                composer.finish(self.timeout).await?;
                composer
                    .run_one(composer.closing_kinds(), self.timeout)
                    .await
            };
            tokio::select! {
                result = final_command => result.map_err(|error| command_error(&error))?,
                () = run.setting.interrupt.requested() => {}
            }
        }

        let stopped = composer.finish(Duration::ZERO).await;
        stopped.map_err(|error| command_error(&error))
    }
}

fn command_error(error: &io::Error) -> RunError {
    ClientError::new(format!("cannot run a test command: {error}")).into()
}
