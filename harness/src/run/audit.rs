//! Holds the nodes' own records against them, while they write them.

use super::RunSetting;
use crate::plan::Plan;
use ordeal_checker::finding::Finding;
use ordeal_nemesis::planner::atlas;
use ordeal_nemesis::{Ailment, Damage, Fault};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::Duration;
use tokio::task::{JoinError, JoinHandle, spawn_blocking};

/// Between two looks at what the nodes have written.
const EVERY: Duration = Duration::from_secs(1);

/// Two bits may hit the last write and the 24 bytes that mark it as durable, which looks like a
/// crash. With so few in a log of hundreds of kilobytes that chance is about one in a million.
const FLIPS_MAX: u16 = 3;

/// Reads on until told that every node has ended.
pub(super) struct Audit {
    /// Who drops it, ends the reading.
    over: Sender<()>,
    concluded: JoinHandle<Option<Finding>>,
}

impl Audit {
    /// The nodes of this target write into this folder from now on.
    pub(super) fn start(setting: &RunSetting, plan: &Plan) -> Self {
        let auditor = setting.target.auditor(setting.folder.path());
        let violation = setting.violation.clone();
        let stops = plan.stop_on_violation && proves(plan);
        let (over, is_over) = mpsc::channel();
        let concluded = spawn_blocking(move || {
            let mut auditor = auditor?;
            while is_over.recv_timeout(EVERY) == Err(RecvTimeoutError::Timeout) {
                auditor.read_on();
                if let Some(words) = stops.then(|| auditor.first_violation()).flatten() {
                    drop(violation.set(words));
                }
            }
            auditor.conclude().map(Finding::from)
        });
        Audit { over, concluded }
    }

    /// What the records prove, once every node has ended. Whose disk was to forget something is not
    /// bound by what it wrote down.
    ///
    /// # Errors
    /// If the reading has panicked.
    pub(super) async fn end(self, plan: &Plan) -> Result<Option<Finding>, JoinError> {
        drop(self.over);
        let found = self.concluded.await?;
        Ok(found.filter(|_| proves(plan)))
    }
}

/// Whether the records mean anything under those faults. Fsyncs that fail and bits that flip
/// destroy nothing here: who writes such records has to write anew what it reads back, and to check
/// it.
fn proves(plan: &Plan) -> bool {
    let mut schedule = plan.faults().into_owned();
    schedule.faults.retain(|planned| match &planned.fault {
        Fault::Disk(fault) => fault.ailment != Ailment::FsyncError,
        Fault::Damage(fault) => !matches!(fault.damage, Damage::BitFlip(..=FLIPS_MAX)),
        _ => true,
    });
    atlas::destroyed_most(&schedule, plan.nodes) == 0
}
