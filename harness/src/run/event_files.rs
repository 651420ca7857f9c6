//! Gives each node that runs on this machine a file for its protocol events.

use crate::plan::Plan;
use crate::store::{RunDirectory, StoreError};
use crate::target::EVENTS_VARIABLE;
use ordeal_nemesis::Node;
use ordeal_nemesis::process::Prepare;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;
use std::sync::Arc;

/// Creates the empty file of each node.
pub(super) fn create(plan: &Plan, directory: &RunDirectory) -> Result<(), StoreError> {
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

/// Extends the hook `prepare`, so that it names each node's file in the node's environment.
pub(super) fn with_variable(
    plan: &Plan,
    directory: &RunDirectory,
    prepare: Option<Prepare>,
) -> Prepare {
    let is_withheld = plan.withholds_event_file();
    let directory = directory.clone();
    Arc::new(move |node, command: &mut Command| {
        if is_withheld {
            command.env_remove(EVENTS_VARIABLE);
        } else {
            command.env(EVENTS_VARIABLE, directory.protocol_events(node));
        }
        prepare.as_ref().map_or(Ok(()), |hook| hook(node, command))
    })
}
