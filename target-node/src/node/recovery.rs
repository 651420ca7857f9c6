//! Recovers the core from the data directory. Recovery runs on its own thread, so the server can
//! respond with `STARTING` in the meantime.

use std::thread;

use tokio::sync::oneshot;

use super::mode::{self, Core};
use super::{NodeError, NodeRun};
use crate::failpoint::Site;
use crate::raft::{LogId, Recovered};
use crate::storage::{Identity, Storage};

/// The open storage and the core recovered from it.
pub(super) struct Restored {
    pub(super) storage: Storage,
    pub(super) core: Core,
}

/// Recovers from the data directory. A shutdown does not wait for the recovery thread: recovery is
/// crash-safe, so it may be interrupted at any point.
pub(super) async fn recover(run: NodeRun) -> Result<Restored, NodeError> {
    let (report, restored) = oneshot::channel();
    let thread = thread::Builder::new().name("recovery".to_owned());
    let spawned = thread.spawn(move || {
        let _ = report.send(run.restore());
    });
    spawned.map_err(NodeError::io("start a thread"))?;
    restored.await.map_err(|_| NodeError::RecoveryPanicked)?
}

impl NodeRun {
    fn restore(&self) -> Result<Restored, NodeError> {
        let failpoints = &self.settings.failpoints;
        failpoints.pass(Site::BeforeRecover);
        // Validate the configuration first, so that invalid flags are not stored in a new data
        // directory.
        let configured = &self.settings.membership.founders;
        mode::core(&self.settings, configured, Recovered::default(), self.boot)?;
        let (storage, recovered) = self.open()?;
        let founders = storage.founders();
        if founders != configured {
            self.console.log(format_args!(
                "using the initial voters from the data directory, {founders:?}, and the \
                 membership changes in the log; ignoring the voters from the flags, {configured:?}"
            ));
        }
        let core = mode::core(&self.settings, founders, recovered, self.boot)?;
        failpoints.pass(Site::AfterRecover);
        Ok(Restored { storage, core })
    }

    /// Opens the data directory and logs the recovered state and any repairs.
    fn open(&self) -> Result<(Storage, Recovered), NodeError> {
        let Self {
            settings, console, ..
        } = self;
        let membership = &settings.membership;
        let identity = Identity {
            cluster: membership.realm(),
            node: membership.id,
            founders: settings.membership.founders.clone(),
        };
        let (storage, recovered, repair) = Storage::open(
            &settings.args.data_dir,
            &identity,
            &settings.failpoints,
            settings.raft.defects,
            settings.args.log_file_bytes,
        )?;
        if repair.torn_bytes > 0 {
            let bytes = repair.torn_bytes;
            console.log(format_args!(
                "discarded {bytes} bytes of a torn write at the end of the log"
            ));
        }
        if let Some(last) = repair.unreadable {
            console.log(format_args!(
                "set aside the unreadable snapshot at {last}; recovering from an older state and \
                 the log"
            ));
        }
        let state = recovered.hard_state;
        let (last, base) = (recovered.last(), recovered.base);
        let snapshot = recovered.snapshot.as_ref();
        let snapshot = snapshot.map_or(LogId::ZERO, |snapshot| snapshot.last);
        console.log(format_args!(
            "recovered term {}, vote {:?}, snapshot at {snapshot}, log from {base} to {last}",
            state.term, state.vote
        ));
        Ok((storage, recovered))
    }
}
