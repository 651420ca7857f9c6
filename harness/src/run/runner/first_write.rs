//! The startup phase, which ends when every node has acknowledged a write. It establishes that the
//! cluster works before any fault is injected.

use super::shard_probe::ShardProbe;
use super::{Runner, next_probe};
use crate::evidence::NodeDeath;
use crate::finding::facts::{DeniedCalls, NodeOutput};
use crate::run::error::RunError;
use crate::run::worker::RunPhase;
use ordeal_checker::history::{Outcome, Time};
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::Deadline;
use ordeal_nemesis::process::UnexpectedExit;
use ordeal_nemesis::process::internal::log_excerpt;
use std::path::Path;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The delay between two attempts to find a leader or to write.
const RETRY_DELAY: Duration = Duration::from_millis(5);
/// The delay between two writes to a node that has not joined yet.
const JOIN_RETRY_DELAY: Duration = Duration::from_millis(50);
/// The delay between two attempts to set up the cluster.
const SETUP_RETRY_DELAY: Duration = Duration::from_millis(200);
/// The number of lines that are quoted from the log of a node that exited.
const LOG_LINES: usize = 10;

impl Runner<'_> {
    /// Starts and sets up the cluster, and waits for the first acknowledged write.
    pub(in crate::run) async fn first_write(&mut self) -> Result<(), RunError> {
        let start = self.setting.clock.now();

        self.start_roles(start).await?;
        self.set_up(start).await?;
        self.require_empty_keys(start).await?;
        let mut last_failure = "no node reported itself as leader".to_owned();
        if self.plan.capabilities().has_client_programs {
            last_failure += "; the client's stderr is in clients.log";
        }
        let has_one_leader = self.cluster.reports_leader() && self.plan.topology().roles.len() == 1;
        for attempt in 0.. {
            self.check_startup()?;
            if self.is_start_overdue(start) {
                break;
            }
            let recipient = if has_one_leader {
                self.cluster
                    .leader()
                    .map(|(leader, _)| leader % self.probers.len())
            } else {
                Some(attempt % self.probers.len())
            };
            let Some(node) = recipient else {
                sleep(RETRY_DELAY).await;
                continue;
            };
            let [write, _] = self.setting.workload.probes(next_probe(&self.probes));
            let timeout = self.startup_request_timeout(start);
            self.probers
                .iter_mut()
                .for_each(|it| it.set_timeout(timeout));
            let outcome = self.probers[node].invoke(&write, RunPhase::WarmUp).await?;
            let (Outcome::Fail(error) | Outcome::Info(error)) = outcome else {
                self.check_defects()?;
                self.record.phases.first_write = self.setting.clock.now();
                return Ok(());
            };
            let number = u16::try_from(node + 1).expect("nodes have 16-bit numbers");
            let name = self.plan.node_names().of(Node(number));
            last_failure = format!("{write} failed on {name}: {}", error.0);
            sleep(RETRY_DELAY).await;
        }
        let denials = self.deployed.denials();
        if !denials.is_empty() {
            last_failure = format!("{last_failure}; {}", DeniedCalls { denials });
        }
        let logs = self.logs();
        Err(RunError::NeverServed {
            within: self.waited_since(start),
            last: last_failure,
            logs,
        })
    }

    /// Waits until every node answers status polls and has acknowledged a write, so that faults hit
    /// a complete cluster. A node that does not join in time is left to the recovery check, but an
    /// exit is an error.
    pub(in crate::run) async fn await_members(&mut self) -> Result<(), RunError> {
        if self.plan.phases.crash_first_start {
            return Ok(());
        }
        let workload = self.setting.workload.clone();
        let probes = self.probes.clone();
        let cluster = self.cluster.clone();
        let interrupt = self.setting.interrupt.clone();
        let clock = self.load_monitor.clock.clone();
        let start = Instant::now();
        let timeout = self.setting.parts.target.times().serve;
        let nodes = self.deployed.nodes.clone();
        let count = self.plan.cluster.nodes;
        let joined = self.on_every_node(move |mut session, _| {
            let nodes = nodes.clone();
            let has_any_died = move || Node::first(count).any(|node| nodes.has_died(node));
            let workload = workload.clone();
            let probes = probes.clone();
            let cluster = cluster.clone();
            let interrupt = interrupt.clone();
            let clock = clock.clone();
            async move {
                let mut joined = Ok(false);
                while matches!(joined, Ok(false))
                    && !(has_any_died()
                        || interrupt.is_requested()
                        || clock.is_overdue(start, timeout))
                {
                    if cluster.view(session.node()).is_some() {
                        let [write, _] = workload.probes(next_probe(&probes));
                        let outcome = session.invoke(&write, RunPhase::WarmUp).await;
                        joined = outcome.map(|outcome| outcome.ok().is_some());
                    }
                    sleep(JOIN_RETRY_DELAY).await;
                }
                (session, joined)
            }
        });
        let joined = joined.await?;
        self.check_no_exit()?;
        for (number, has_joined) in (1..).zip(joined) {
            if !has_joined && !self.setting.interrupt.is_requested() {
                let warning = format!("n{number} has not joined the cluster; starting without it");
                self.live.log("warning", warning);
            }
        }
        self.await_shards().await
    }

    /// Waits until every shard has served, and lets the seed choose the one on which faults act.
    async fn await_shards(&mut self) -> Result<(), RunError> {
        let Some(probe) = ShardProbe::new(self, RunPhase::WarmUp) else {
            return Ok(());
        };

        let (start, timeout) = (Instant::now(), self.setting.parts.target.times().serve);
        let (clock, interrupt) = (&self.load_monitor.clock, &self.setting.interrupt);
        let should_give_up = || clock.is_overdue(start, timeout) || interrupt.is_requested();
        probe.run(&mut self.probers[0], should_give_up).await?;

        if !self.cluster.shards.are_named_in_responses() {
            let warning = "no response has a `group`, so `wait ok` counts the writes of all groups";
            self.live.log("warning", warning);
        }
        for shard in probe.unserved() {
            self.live.log(
                "warning",
                format!("group {shard} has not served; starting without it"),
            );
        }
        self.cluster.focus_on_shard(self.plan.seed);
        Ok(())
    }

    /// Sends the setup request to each node in turn until one succeeds.
    pub(super) async fn set_up(&self, start: Time) -> Result<(), RunError> {
        let target = &self.setting.parts.target;

        for node in self.context.nodes[..self.probers.len()].iter().cycle() {
            self.check_startup()?;
            let deadline = self.startup_request_timeout(start);
            let Err(last_failure) = target.set_up(*node, deadline).await else {
                break;
            };
            if self.is_start_overdue(start) {
                let logs = self.logs();
                return Err(RunError::NotSetUp {
                    within: self.waited_since(start),
                    last: last_failure,
                    logs,
                });
            }
            sleep(SETUP_RETRY_DELAY).await;
        }
        Ok(())
    }

    /// Returns the timeout of a request in a startup that began at `start`. Unless it is set, it
    /// grows with the wait, so that a slow system gets far enough to be measured.
    fn startup_request_timeout(&self, start: Time) -> Duration {
        (self.waited_since(start) / 2)
            .clamp(self.plan.clients.op_timeout.0, self.plan.longest_timeout())
    }

    /// Returns the whole seconds since `start`. A busy machine extends the startup timeout.
    pub(super) fn waited_since(&self, start: Time) -> Duration {
        let waited = Duration::from_nanos(self.setting.clock.now().0.saturating_sub(start.0));
        Duration::from_secs(waited.as_secs().max(1))
    }

    /// Returns true if the startup timeout has passed since `start`.
    pub(super) fn is_start_overdue(&self, start: Time) -> bool {
        let timeout = self.setting.parts.target.times().start;
        Deadline::new(start.0, timeout).has_passed(&self.load_monitor.clock)
    }

    /// Returns the directory of the nodes' logs, for error messages.
    pub(super) fn logs(&self) -> String {
        self.setting.directory.file("nodes").display().to_string()
    }

    /// Returns an error if a declaration is wrong, a node has exited or the run was interrupted.
    pub(super) fn check_startup(&self) -> Result<(), RunError> {
        self.setting.declaration_error.check()?;
        self.check_no_exit()?;
        if self.setting.interrupt.is_requested() {
            Err(RunError::InterruptedEarly)
        } else {
            Ok(())
        }
    }

    /// Returns an error if a node has exited.
    pub(in crate::run) fn check_no_exit(&self) -> Result<(), RunError> {
        let Some(NodeDeath { death, .. }) = self.deployed.deaths().into_iter().next() else {
            return Ok(());
        };
        let log = self.setting.directory.node_log(death.node);
        Err(RunError::DiedAtStart {
            name: self.plan.node_names().of(death.node),
            log: quote_output(&death, &log),
            status: death.status,
        })
    }

    /// Returns an error if a node's seeded defects differ from the plan's, so that a run cannot
    /// silently test the wrong configuration.
    fn check_defects(&self) -> Result<(), RunError> {
        match self
            .cluster
            .find_defect_mismatch(&self.plan.cluster.defects)
        {
            None => Ok(()),
            Some((node, reported)) => Err(RunError::Defects {
                node,
                reported: reported.join(", "),
                planned: self.plan.cluster.defects.join(", "),
            }),
        }
    }
}

/// Quotes the line that best explains `death`, and the end of `log`, because that line is a guess.
fn quote_output(death: &UnexpectedExit, log: &Path) -> String {
    let cause = format!("{}; see {}", NodeOutput::from(death), log.display());
    let lines = Vec::from_iter(log_excerpt(log, LOG_LINES).lines().map(str::to_owned));
    // A campaign quotes only the last two lines of the message, so they must have the cause.
    let mut last_lines = lines.iter().rev().take(2);
    let ends_with_cause = last_lines.any(|line| death.exit_message() == Some(line.as_str()));
    match lines.as_slice() {
        [] => cause,
        [_] if ends_with_cause => cause,
        _ if ends_with_cause => format!("{}; see {}", NodeOutput::Tail { lines }, log.display()),
        _ => format!("{}\n{cause}", NodeOutput::Tail { lines }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_during_startup_quotes_the_end_of_the_log() {
        let log = tempfile::NamedTempFile::new().unwrap();
        for output in [
            "address in use",
            "starting\naddress in use",
            "error: address in use\nshutting down",
            "address in use\nshutting down",
        ] {
            std::fs::write(log.path(), output).unwrap();
            let death = UnexpectedExit {
                node: Node(1),
                pid: 7,
                status: String::new(),
                panic: None,
                log_tail: output.lines().map(str::to_owned).collect(),
            };
            let quoted = quote_output(&death, log.path());
            assert_eq!(quoted.matches("address in use").count(), 1, "{quoted}");
        }
    }
}
