//! The background tasks that watch a cluster, and the order in which they stop with it.

use crate::evidence::RunRecord;
use crate::run::audit::Audit;
use crate::run::cluster_view::ClusterView;
use crate::run::deployed_cluster::DeployedCluster;
use crate::run::error::RunError;
use crate::run::events::{EventStream, OutputMonitor};
use crate::run::load_monitor::LoadMonitor;
use crate::run::log_times::LogTimes;
use crate::run::observer::ClusterObservers;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use tokio::task::spawn_blocking;

/// The tasks that run from before the first node starts until the nodes stop.
pub(super) struct Monitors {
    /// The threads that poll each node's status.
    pub(super) observers: ClusterObservers,
    /// The checks of the protocol steps that the nodes report.
    pub(super) audit: Audit,
    /// The stream to which the monitors publish the nodes' events.
    pub(super) stream: EventStream,
    /// Whether a node has sent Antithesis's `setup_complete`.
    pub(super) is_set_up: Arc<AtomicBool>,
    /// The reader of the nodes' output, if the target has a description or a fault waits for it.
    pub(super) output: Option<OutputMonitor>,
    /// The recorder of when the nodes' output arrives, if they run on this machine.
    pub(super) log_times: Option<LogTimes>,
    /// The task that measures whether the machine is overloaded.
    pub(super) load_monitor: LoadMonitor,
}

impl Monitors {
    /// Stops the monitors and the `deployed` cluster, and adds their observations to `record`.
    /// Returns the audit, which is still running.
    ///
    /// # Errors
    /// If a process cannot be stopped.
    pub(super) async fn stop_with(
        self,
        deployed: DeployedCluster,
        cluster: &ClusterView,
        record: &mut RunRecord,
    ) -> Result<Audit, RunError> {
        // Collect what the reports need to know about the machine and the fault backends.
        record.machine_load = self.load_monitor.stop().await?;
        record.facts.extend(deployed.irregularity());
        record.denials = deployed.denials();
        record.requested_exits = deployed.requested_exits(self.stream.clock());
        record.facts.extend(cluster.stepped_back.fact());
        record.has_snapshot_transfer = cluster.snapshots.has_any_node_received();
        let disks = deployed.disks.as_ref();
        let crash_points = disks.and_then(|disks| disks.crash_points());
        record.crash_points = crash_points.map(|points| points.seen()).unwrap_or_default();

        let shutdown = spawn_blocking(move || {
            // Stop the polls before the nodes, so that the shutdown is not recorded as silence.
            // Stop the readers of the output after the nodes, so that they get the last lines.
            let digests_compared = self.observers.stop();
            let earlier_deaths = deployed.deaths().len();
            let stopped = deployed.stop();
            drop(self.output);
            drop(self.log_times);

            let mut deaths = deployed.deaths();
            for during_shutdown in &mut deaths[earlier_deaths..] {
                during_shutdown
                    .process
                    .status
                    .push_str(", during the final shutdown");
            }
            stopped.map(|()| (deaths, digests_compared))
        });
        (record.deaths, record.digests_compared) = shutdown.await??;
        Ok(self.audit)
    }
}
