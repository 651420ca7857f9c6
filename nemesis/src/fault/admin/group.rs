//! Finds the leader of a fault's replication group through the admin interface.
//!
//! The observer, which polls the nodes in the background, names a leader. That information can be
//! stale, so the node counts as the leader only if a fresh request for its status (`standing`)
//! agrees.

use std::{collections::BTreeSet, time::Duration};

use crate::{
    backend::{Admin, NodeStatus},
    fault::injection::{Abort, FaultContext, HealTimer},
    node::Node,
};

/// The interval between polls for the leader. Each poll sends a request to every node.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The admin interface of one fault's replication group.
#[derive(Clone, Copy)]
pub(super) struct Group<'a> {
    pub(super) context: FaultContext<'a>,
    pub(super) admin: &'a dyn Admin,
}

/// A node whose status confirms that it is the leader.
pub(super) struct Leader {
    pub(super) node: Node,
    pub(super) status: NodeStatus,
}

impl<'a> Group<'a> {
    /// Returns the group of the fault in `context`. Skips the fault if the target has no admin
    /// interface.
    pub(super) fn new(context: FaultContext<'a>) -> Result<Self, Abort> {
        let admin = context.admin()?;
        Ok(Self { context, admin })
    }

    /// Returns the leader, or `None` if the observer knows none. Fails if the observed leader does
    /// not respond, or no longer leads.
    pub(super) fn leader(self) -> Result<Option<Leader>, Abort> {
        let Some(node) = self.context.current_leader() else {
            return Ok(None);
        };
        match self.admin.standing(node) {
            Ok(status) if status.leads => Ok(Some(Leader { node, status })),
            Ok(_) => Err(Abort::skipped(format!("{node} is no longer the leader"))),
            Err(error) => Err(Abort::failed(error.to_string())),
        }
    }

    /// Waits for the observer to know a leader, for at most half the fault's duration.
    pub(super) fn await_observed_leader(self) -> Result<Node, Abort> {
        let half_duration = Duration::from_millis(self.context.planned.for_ms / 2);
        let leaders = self.context.await_leaders(half_duration);
        leaders.first().copied().ok_or_else(Abort::no_leader)
    }

    /// Waits for a leader whose own status confirms it, until `timer` is overdue.
    pub(super) fn await_leader(self, timer: &HealTimer<'_>) -> Result<Leader, Abort> {
        self.await_observed_leader()?;
        loop {
            let abort = match self.leader() {
                Ok(Some(leader)) => return Ok(leader),
                Ok(None) => Abort::no_leader(),
                Err(abort) => abort,
            };
            if timer.is_overdue() {
                return Err(abort);
            }
            self.context.wait_for(POLL_INTERVAL);
        }
    }

    /// Returns the voters that `leader` reports, or the original members if it reports none.
    pub(super) fn voters(self, leader: &Leader) -> BTreeSet<Node> {
        if leader.status.voters.is_empty() {
            self.context.original_members()
        } else {
            leader.status.voters.clone()
        }
    }
}
