//! The startup phase, which establishes that the cluster works before any fault is injected.

mod checks;
mod diagnosis;
mod empty_keys;
mod learning;
mod members;
mod roles;
mod timer;

pub(super) use checks::{check_no_exit, check_startup};
pub(super) use diagnosis::with_early_diagnosis;
pub(super) use members::await_members;

use super::context::RunContext;
use super::probers::Probers;
use crate::finding::facts::DeniedCalls;
use crate::run::cluster_view::node_at;
use crate::run::error::RunError;
use crate::run::worker::RunPhase;
use crate::target::image::Running;
use crate::target::system::builtin::Learned;
use crate::target::system::{Protocol, Unknown};
use checks::check_defects;
use empty_keys::require_empty_keys;
use learning::Experiments;
use ordeal_checker::history::{Outcome, Time};
use ordeal_nemesis::Node;
use roles::RoleStarter;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use timer::StartupTimer;
use tokio::time::sleep;

/// The delay between two attempts to find a leader or to write.
const WRITE_RETRY_DELAY: Duration = Duration::from_millis(5);
/// The delay between two attempts to set up the cluster.
const SETUP_RETRY_DELAY: Duration = Duration::from_millis(200);
/// The interval between checks of whether a cluster without a workload is up.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

const NO_LEADER: &str = "no node reported itself as leader";

/// The startup of a cluster. Each `until_` method starts the nodes, waits for the sign of life that
/// one kind of target gives, and returns the time at which it came.
pub(super) struct Startup<'r> {
    run: &'r RunContext<'r>,
    timer: StartupTimer<'r>,
}

impl<'r> Startup<'r> {
    /// Starts the startup timeout.
    pub(super) fn begin(run: &'r RunContext<'r>) -> Self {
        let timer = StartupTimer::start(run);
        Startup { run, timer }
    }

    /// Starts a target that has a workload, and waits for the first acknowledged write.
    pub(super) async fn until_first_write(self, probers: &mut Probers) -> Result<Time, RunError> {
        let run = self.run;
        RoleStarter::new(run, &self.timer).start_all().await?;
        self.set_up(probers.count()).await?;
        require_empty_keys(run, &self.timer, probers).await?;

        // With several roles, the leader may be a node that serves no clients.
        let has_one_leader =
            run.cluster.reports_leader() && run.plan.cluster.topology().roles.len() == 1;
        let mut last_failure = None;
        for attempt in 0.. {
            check_startup(run)?;
            if self.timer.is_overdue() {
                break;
            }

            // Write to the leader if there is one to find, and otherwise to each node in turn.
            let recipient = if has_one_leader {
                run.cluster.leader().map(|(index, _term)| index)
            } else {
                Some(attempt)
            };
            let Some(recipient) = recipient else {
                sleep(WRITE_RETRY_DELAY).await;
                continue;
            };
            let index = recipient % probers.count();

            let [write, _] = run.setting.workload.probes(probers.numbers().next());
            probers.set_timeout(self.timer.request_timeout());
            match probers
                .session(index)
                .invoke(&write, RunPhase::WarmUp)
                .await?
            {
                Outcome::Ok(_) => {
                    check_defects(run)?;
                    return Ok(run.setting.clock.now());
                }
                Outcome::Fail(error) | Outcome::Info(error) => {
                    let name = run.plan.node_names().of(node_at(index));
                    last_failure = Some(format!("{write} failed on {name}: {}", error.0));
                }
            }
            sleep(WRITE_RETRY_DELAY).await;
        }

        let mut reason = match last_failure {
            Some(failure) => failure,
            None => self.explain_missing_leader(probers).await?,
        };
        let denials = run.deployed.denials();
        if !denials.is_empty() {
            reason = format!("{reason}; {}", DeniedCalls { denials });
        }
        Err(self.timer.never_served(reason))
    }

    /// Explains why the startup found no leader to which it could send a write.
    async fn explain_missing_leader(&self, probers: &mut Probers) -> Result<String, RunError> {
        let RunContext { plan, cluster, .. } = self.run;

        // A built-in client may find the leader by writing, so the response to a write says most.
        let system = plan.cluster.system.as_ref();
        if system.is_some_and(|system| system.client.built_in().is_some()) {
            let [write, _] = self.run.setting.workload.probes(probers.numbers().next());
            let outcome = probers.session(0).invoke(&write, RunPhase::WarmUp).await?;
            let problem = match outcome {
                Outcome::Ok(_) => format!("{NO_LEADER}, although n1 acknowledged a write"),
                Outcome::Fail(error) | Outcome::Info(error) => {
                    format!("no leader was found, and {write} failed on n1: {}", error.0)
                }
            };
            return Ok(cluster.with_status_failure(&problem, Node(1)));
        }
        if !plan.capabilities().has_client_programs {
            return Ok(NO_LEADER.to_owned());
        }

        // If no node has returned a status, one may well lead, and the client may just not know the
        // status request. Its name differs between the two versions of the client protocol, and
        // keys such as `[admin]` in `target.toml` select version 2 implicitly.
        let is_silent = |node| cluster.view(node).is_none();
        let reason = match &plan.cluster.system {
            Some(system) if Node::first(plan.cluster.nodes).all(is_silent) => {
                explain_missing_status(system.client.protocol())
            }
            _ => NO_LEADER,
        };
        let reason = cluster.with_status_failure(reason, Node(1));
        Ok(format!("{reason}; the client's stderr is in clients.log"))
    }

    /// Starts a target that has no workload, and waits until every node responds to status polls,
    /// and one leads if the nodes report that.
    pub(super) async fn until_all_respond(self, probers: &Probers) -> Result<Time, RunError> {
        RoleStarter::new(self.run, &self.timer).start_all().await?;
        self.set_up(probers.count()).await?;

        while let Some(reason) = self.reason_to_wait() {
            check_startup(self.run)?;
            if self.timer.is_overdue() {
                return Err(self.timer.not_set_up(reason));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(self.run.setting.clock.now())
    }

    /// Returns what the status polls still lack to show a working cluster.
    fn reason_to_wait(&self) -> Option<String> {
        let cluster = &self.run.cluster;
        let mut nodes = Node::first(self.run.plan.cluster.nodes);
        if let Some(silent) = nodes.find(|node| cluster.view(*node).is_none()) {
            let problem = format!("{silent} did not respond on its port or to status requests");
            return Some(format!(
                "{}; if the client does not work yet, remove [client] and `workloads`",
                cluster.with_status_failure(&problem, silent)
            ));
        }

        let lacks_leader = cluster.reports_leader() && cluster.leader().is_none();
        lacks_leader.then(|| NO_LEADER.to_owned())
    }

    /// Starts a target that has test commands, and waits until all `containers` run and `is_set_up`
    /// shows that one has sent `setup_complete`.
    pub(super) async fn until_setup_complete(
        self,
        containers: &[(Node, PathBuf)],
        is_set_up: &AtomicBool,
    ) -> Result<Time, RunError> {
        RoleStarter::new(self.run, &self.timer).start_all().await?;

        let is_running = |(_, home): &(Node, PathBuf)| Running::of(home).is_some();
        while !(is_set_up.load(Relaxed) && containers.iter().all(is_running)) {
            check_startup(self.run)?;
            if self.timer.is_overdue() {
                let reason = "no container sent `setup_complete`, through an SDK or in \
                              $ANTITHESIS_OUTPUT_DIR/sdk.jsonl";
                return Err(self.timer.not_set_up(reason.to_owned()));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(self.run.setting.clock.now())
    }

    /// Starts a target whose description is incomplete, and finds the `unknown` part.
    pub(super) async fn until_learned(self, unknown: Unknown) -> Result<Learned, RunError> {
        let Startup { run, timer } = &self;
        Experiments { run, timer }.find(unknown).await
    }

    /// Sends the setup request to each of the first `node_count` nodes in turn, until one succeeds.
    async fn set_up(&self, node_count: usize) -> Result<(), RunError> {
        let target = &self.run.setting.parts.target;
        let addresses = &self.run.deployed.client_addresses[..node_count];

        for address in addresses.iter().cycle() {
            check_startup(self.run)?;
            let Err(failure) = target.set_up(*address, self.timer.request_timeout()).await else {
                break;
            };
            if self.timer.is_overdue() {
                return Err(self.timer.not_set_up(failure));
            }
            sleep(SETUP_RETRY_DELAY).await;
        }
        Ok(())
    }
}

/// Explains why a client that is sent `protocol` may have returned no status for any node.
fn explain_missing_status(protocol: Protocol) -> &'static str {
    match protocol {
        Protocol::V1 => {
            "no `look` request returned a status with `is_leader`; the target uses client \
             protocol 1, so if its client expects `status`, set `client.protocol = 2`"
        }
        Protocol::V2 => {
            "no `status` request returned a status with `is_leader`; the target uses client \
             protocol 2, so if its client expects `look`, update the client or set \
             `client.protocol = 1`"
        }
    }
}
