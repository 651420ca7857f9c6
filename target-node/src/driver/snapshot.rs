//! Takes snapshots of the state machine and restores it from them.

use super::{Driver, DriverError, ReplicatedLog};
use crate::machine::Machine;
use crate::primary_backup::PrimaryBackup;
use crate::raft::Snapshot;

impl<C: ReplicatedLog> Driver<C> {
    /// Takes a snapshot if enough entries were applied since the last one. The state is small
    /// enough to serialize inline, and the log writer thread does the disk I/O.
    pub(super) fn compact(&mut self) {
        let core = &self.core;
        // The snapshot index can exceed the applied index while a snapshot from the leader is not
        // yet durable.
        let newest = core.log().snapshot_index();
        let is_due =
            core.log().applied >= newest.saturating_add(self.parts.settings.args.snapshot_entries);
        let primary = core.primary_backup();
        if is_due || primary.is_some_and(PrimaryBackup::wants_snapshot) {
            self.take_snapshot();
        }
    }

    /// Replaces the state machine with the contents of the latest snapshot.
    pub(super) fn restore(&mut self) -> Result<(), DriverError> {
        let newest = machine_of(self.core.log().snapshot.as_ref())?;
        let older = std::mem::replace(&mut self.machine, newest);
        self.on_restored(&older);
        Ok(())
    }
}

/// Decodes the state machine in `snapshot`, or returns an empty one if there is no snapshot.
pub(crate) fn machine_of(snapshot: Option<&Snapshot>) -> Result<Machine, DriverError> {
    let Some(Snapshot { last, state, .. }) = snapshot else {
        return Ok(Machine::default());
    };
    Machine::decode(state).map_err(|source| DriverError::State {
        last: *last,
        source,
    })
}
