//! The phases of a run with `--workload none`, in which only status polls show that nodes work.

use super::Runner;
use crate::run::error::RunError;
use ordeal_nemesis::Node;
use std::time::Duration;
use tokio::time::sleep;

/// The interval between checks of whether the cluster is up.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Runner<'_> {
    /// Runs all phases up to the stop of the cluster.
    pub(in crate::run) async fn run_without_workload(&mut self) -> Result<(), RunError> {
        let start = self.setting.clock.now();
        self.start_roles(start).await?;
        self.set_up(start).await?;
        while let Some(last) = self.reason_to_wait() {
            self.check_startup()?;
            if self.is_start_overdue(start) {
                let logs = self.logs();
                let within = self.waited_since(start);
                return Err(RunError::NotSetUp { within, last, logs });
            }
            sleep(POLL_INTERVAL).await;
        }
        self.record.phases.first_write = self.setting.clock.now();
        self.probers.clear();
        self.warm_up().await?;
        self.main_phase().await?;
        self.recover().await
    }

    fn reason_to_wait(&self) -> Option<String> {
        let mut nodes = Node::first(self.plan.cluster.nodes);
        if let Some(silent) = nodes.find(|node| self.cluster.view(*node).is_none()) {
            return Some(format!(
                "{silent} did not respond on its port or to status requests; if the client does \
                 not work yet, remove [client] and `workloads`"
            ));
        }
        let lacks_leader = self.cluster.reports_leader() && self.cluster.leader().is_none();
        lacks_leader.then(|| "no node reported itself as leader".to_owned())
    }
}
