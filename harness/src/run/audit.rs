//! Runs the target's auditor on the nodes' traces while the nodes write them.

use super::events::EventStream;
use super::setting::RunSetting;
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::facts::NodeEventKind;
use crate::finding::known::KnownEntry;
use crate::plan::Plan;
use ordeal_checker::finding::Finding;
use ordeal_nemesis::internal::ActionSpec;
use ordeal_nemesis::{Damage, DiskFaultKind, Node};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::Duration;
use tokio::task::{JoinError, JoinHandle, spawn_blocking};

/// The interval between reads of the traces.
const READ_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum number of flipped bits for which traces are still audited, because a node is
/// expected to detect them. Two flips can hit both the last write and the 24 bytes that mark it as
/// durable, which looks like a crash. With this few flips in a log of hundreds of kilobytes, the
/// probability is about one in a million.
const FLIPS_MAX: u16 = 3;

/// A background task that reads the traces until all nodes have exited.
pub(super) struct Audit {
    /// Dropping this sender stops the task.
    stop: Sender<()>,
    task: JoinHandle<Option<Finding>>,
}

impl Audit {
    /// Starts the task. It does nothing if the target has no auditor.
    pub(super) fn start(setting: &RunSetting, plan: &Plan, stream: EventStream) -> Self {
        let auditor = setting.parts.target.auditor(setting.directory.path());
        // A known finding must not stop the run. The auditor describes a violation only in words,
        // which cannot be matched, so it never stops a run in which any invariant is a known
        // finding.
        let is_invariant = |entry: &KnownEntry| matches!(entry.kind, AnomalyKind::Other(_));
        let may_be_known = setting.known.iter().any(is_invariant);
        // An invariant often breaks before any fault, when a debugger would find nothing to see.
        let wants_stop = plan.phases.stop_on_violation && !setting.is_pause_pending();
        let mut should_stop_run = wants_stop && is_auditable(plan) && !may_be_known;
        let (stop, stopped) = mpsc::channel();
        let task = spawn_blocking(move || {
            let mut auditor = auditor?;
            while stopped.recv_timeout(READ_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                auditor.read_on();
                if should_stop_run && let Some(description) = auditor.first_violation() {
                    // An auditor does not say which node it was.
                    stream.publish(Node(1), NodeEventKind::TraceViolation { description });
                    should_stop_run = false;
                }
            }
            auditor.into_finding()
        });
        Audit { stop, task }
    }

    /// Returns the auditor's finding. Call this after every node has exited. Returns `None` if the
    /// plan can destroy durable data, because a node that lost data cannot honor its earlier trace.
    ///
    /// # Errors
    /// If the task panicked.
    pub(super) async fn end(self, plan: &Plan) -> Result<Option<Finding>, JoinError> {
        drop(self.stop);
        let finding = self.task.await?;
        Ok(if is_auditable(plan) { finding } else { None })
    }
}

/// Returns true if the plan destroys no durable data, so that the invariants must hold. Failed
/// fsyncs and a few flipped bits do not count as destruction: a node that writes a trace must
/// rewrite and verify the data that it reads back.
fn is_auditable(plan: &Plan) -> bool {
    let mut schedule = plan.possible_faults().into_owned();
    schedule
        .faults
        .retain(|planned| match &planned.fault.action {
            ActionSpec::Disk(fault) => fault.ailment != DiskFaultKind::FsyncError,
            ActionSpec::Damage(fault) => !matches!(fault.damage, Damage::BitFlip(..=FLIPS_MAX)),
            _ => true,
        });
    schedule.max_destroyed(plan.cluster.nodes) == 0
}
