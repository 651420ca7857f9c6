//! How much of Raft the traces show at work: what never happened was not tested.

use super::node::NodeTrace;
use crate::trace::event::{Event, SnapshotSource};

/// Counts over all nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Activity {
    /// Snapshots that nodes took of their own states.
    pub snapshots: u64,
    /// Snapshots that they got from leaders.
    pub snapshots_installed: u64,
    /// Lives that began with a snapshot.
    pub starts_from_snapshot: u64,
    /// Configurations that came into effect on a leader; joint ones do not count.
    pub member_changes: u64,
}

impl Activity {
    /// Counts the next event of this node.
    pub(super) fn count(&mut self, node: &NodeTrace, event: &Event) {
        match event {
            Event::Snapshot { source, .. } => match source {
                SnapshotSource::Taken => self.snapshots += 1,
                SnapshotSource::Received => self.snapshots_installed += 1,
                SnapshotSource::Restored => {
                    self.starts_from_snapshot += u64::from(!node.is_introduced);
                }
            },
            Event::Configuration { outgoing, .. } if node.leads() && node.is_introduced => {
                self.member_changes += u64::from(outgoing.is_empty());
            }
            _ => {}
        }
    }
}
