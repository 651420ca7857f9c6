//! Driver state that the HTTP server can read without sending a request.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::failure::TermAndLeader;
use crate::raft::{Index, NodeId, Term};

/// The current term, leader and applied index, for responses that the server builds itself.
#[derive(Debug, Default)]
pub(crate) struct Beacon {
    /// Whether recovery has finished and the driver is running.
    has_started: AtomicBool,
    term: AtomicU64,
    /// The leader's ID, or 0 if it is unknown.
    leader: AtomicU64,
    applied: AtomicU64,
}

impl Beacon {
    /// Returns false while the node is still recovering from its data directory.
    pub(crate) fn has_started(&self) -> bool {
        self.has_started.load(Ordering::Relaxed)
    }

    pub(super) fn start(&self) {
        self.has_started.store(true, Ordering::Relaxed);
    }

    pub(crate) fn term_and_leader(&self) -> TermAndLeader {
        let leader = self.leader.load(Ordering::Relaxed);
        let term = self.term.load(Ordering::Relaxed);
        TermAndLeader {
            term,
            leader: (leader != 0).then_some(leader),
        }
    }

    /// Returns the highest applied index.
    pub(crate) fn applied(&self) -> Index {
        self.applied.load(Ordering::Relaxed)
    }

    pub(super) fn set_term_and_leader(&self, term: Term, leader: Option<NodeId>) {
        self.term.store(term, Ordering::Relaxed);
        self.leader.store(leader.unwrap_or(0), Ordering::Relaxed);
    }

    pub(super) fn set_applied(&self, index: Index) {
        self.applied.store(index, Ordering::Relaxed);
    }
}
