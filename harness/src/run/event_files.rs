//! Gives each node that runs on this machine a file for its protocol events.
//!
//! A protocol event is a line in which a node reports one of its Raft steps. A node normally
//! appends those to its *record*, a file in the run directory. If a fault must strike at an event,
//! the node writes to a FUSE file instead. That file appends to the record, and can block the write
//! until the fault is active. [`ProtocolTraps`] has the faults that wait in this way.

use super::error::RunError;
use crate::plan::Plan;
use crate::store::{RunDirectory, StoreError};
use crate::target::EVENTS_VARIABLE;
use ordeal_nemesis::Node;
use ordeal_nemesis::internal::{LineFile, ProtocolTraps};
use ordeal_nemesis::process::Prepare;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;

/// The name of the mount point. It is next to the node's file, so a container has both.
const MOUNT_POINT: &str = "mount";

/// The event files of one run.
#[derive(Default)]
pub(super) struct EventFiles {
    /// The path to which each node writes, if it gets one.
    paths: BTreeMap<Node, PathBuf>,
    /// The mount point and the FUSE file of each node, if faults wait for events.
    mounts: Mutex<Vec<(PathBuf, LineFile)>>,
}

impl EventFiles {
    /// Creates the empty file of each node, and connects it to `traps` if the plan needs that.
    pub(super) fn create(
        plan: &Plan,
        directory: &RunDirectory,
        traps: &Arc<ProtocolTraps>,
    ) -> Result<Self, RunError> {
        create_records(plan, directory)?;
        let mut files = EventFiles::default();
        if plan.cluster.withholds_event_file() {
            return Ok(files);
        }

        let holds_events = plan.possible_faults().holds_events();
        for node in Node::first(plan.processes()) {
            let path = if holds_events {
                files.mount(node, directory, traps)?
            } else {
                directory.protocol_events(node)
            };
            files.paths.insert(node, path);
        }
        Ok(files)
    }

    /// Mounts the file through which `node` writes to `traps`, and returns its path.
    fn mount(
        &self,
        node: Node,
        directory: &RunDirectory,
        traps: &Arc<ProtocolTraps>,
    ) -> Result<PathBuf, RunError> {
        let record = directory.protocol_events(node);
        let mount_point = record.with_file_name(MOUNT_POINT);
        fs::create_dir(&mount_point)
            .map_err(directory.error_context("create the directory", &mount_point))?;

        let mounted = traps.mount(node, &mount_point, &record);
        let file = mounted.map_err(|source| RunError::EventFile { node, source })?;
        let path = file.path().to_owned();
        self.mounts.lock().push((mount_point, file));
        Ok(path)
    }

    /// Extends the hook `prepare`, so that it names each node's file in the node's environment.
    pub(super) fn with_variable(&self, prepare: Option<Prepare>) -> Prepare {
        let paths = self.paths.clone();
        Arc::new(move |node, command: &mut Command| {
            match paths.get(&node) {
                Some(path) => command.env(EVENTS_VARIABLE, path),
                None => command.env_remove(EVENTS_VARIABLE),
            };
            prepare.as_ref().map_or(Ok(()), |hook| hook(node, command))
        })
    }

    /// Removes the mounts. The nodes must have exited.
    pub(super) fn unmount(&self) {
        for (mount_point, file) in self.mounts.lock().drain(..) {
            drop(file);
            // An empty directory that remains does no harm.
            drop(fs::remove_dir(mount_point));
        }
    }
}

impl Drop for EventFiles {
    fn drop(&mut self) {
        self.unmount();
    }
}

/// Creates each node's empty event file in the run directory.
fn create_records(plan: &Plan, directory: &RunDirectory) -> Result<(), StoreError> {
    for node in Node::first(plan.processes()) {
        directory.create_protocol_events(node)?;
    }

    // The programs of a container may run as any user.
    for (node, _) in plan.containers() {
        let path = directory.protocol_events(node);
        fs::set_permissions(&path, Permissions::from_mode(0o666))
            .map_err(directory.error_context("set the permissions of", &path))?;
    }
    Ok(())
}
