//! The interface between the driver and a core that replicates one log under one leader.
//!
//! The driver contains no replication logic. The core decides when an entry is committed, which
//! node is the leader, and how long a read must wait. A new mode is therefore a new implementation
//! of this trait, not a branch in the driver. For mode-specific features such as membership and
//! leases, the driver uses [`ReplicatedLog::raft`] and [`ReplicatedLog::primary_backup`].

use super::admin::{AdminRejection, unsupported};
use crate::peer::{Envelope, PeerMessage};
use crate::primary_backup::PrimaryBackup;
use crate::raft::log::Log;
use crate::raft::{
    BatchId, LogId, NoLeader, NodeId, Opaque, Output, ProposeError, Raft, ReadMode, Role, Term,
};

/// A core that replicates commands in one log, with one leader at a time.
pub(crate) trait ReplicatedLog {
    /// The type of the messages that these cores exchange.
    type Message: Envelope;

    /// Unwraps a peer message. Returns `None` if it belongs to another replication mode.
    fn message(message: PeerMessage) -> Option<Self::Message>;

    /// Returns the core if it is a Raft core.
    fn raft(&self) -> Option<&Raft> {
        None
    }
    /// Returns the core mutably if it is a Raft core.
    fn raft_mut(&mut self) -> Option<&mut Raft> {
        None
    }
    /// Returns the core if it is a primary-backup core.
    fn primary_backup(&self) -> Option<&PrimaryBackup> {
        None
    }

    /// Advances the core's logical clock by one tick.
    fn tick(&mut self);
    /// Handles a message from a peer.
    fn step(&mut self, message: Self::Message);
    /// Reports that all batches up to and including `batch` are durable.
    fn persisted(&mut self, batch: BatchId);
    /// Returns the output accumulated since the previous call.
    fn take_output(&mut self) -> Output<Self::Message>;

    /// Appends a command to the log. Fails if this node is not the leader.
    fn propose(&mut self, command: Opaque) -> Result<LogId, ProposeError>;
    /// Starts a read and returns its ID. The ID appears in the output once the read can be served
    /// from the applied state. A core that lacks `mode` uses an equivalent one.
    fn read(&mut self, mode: ReadMode) -> Result<u64, NoLeader>;
    /// Cancels a pending read.
    fn cancel_read(&mut self, read: u64);
    /// Stores `state`, the state machine as of the last applied entry, as a snapshot.
    fn compact(&mut self, state: Opaque);
    /// Discards the entries that the latest snapshot covers, except for the last `kept`.
    fn drop_entries(&mut self, kept: u64);
    /// Returns the log, including the latest snapshot and the commit and applied indexes.
    fn log(&self) -> &Log;
    /// Returns this node's role.
    fn role(&self) -> Role;
    /// Returns the current leader, if known.
    fn leader(&self) -> Option<NodeId>;
    /// Returns the current term.
    fn term(&self) -> Term;

    /// Promotes this node to primary at an operator's request, and returns the new epoch.
    fn promote(&mut self, _epoch: Option<Term>) -> Result<Term, AdminRejection> {
        Err(unsupported())
    }
}

/// Implements the methods of [`ReplicatedLog`] that every core has under the same name.
macro_rules! inherent_methods {
    () => {
        fn tick(&mut self) {
            self.tick();
        }

        fn step(&mut self, message: Self::Message) {
            self.step(message);
        }

        fn persisted(&mut self, batch: BatchId) {
            self.persisted(batch);
        }

        fn take_output(&mut self) -> Output<Self::Message> {
            self.take_output()
        }

        fn propose(&mut self, command: Opaque) -> Result<LogId, ProposeError> {
            self.propose(command)
        }

        fn cancel_read(&mut self, read: u64) {
            self.cancel_read(read);
        }

        fn compact(&mut self, state: Opaque) {
            self.compact(state);
        }

        fn drop_entries(&mut self, kept: u64) {
            self.drop_entries(kept);
        }

        fn log(&self) -> &Log {
            self.log()
        }

        fn role(&self) -> Role {
            self.role()
        }

        fn leader(&self) -> Option<NodeId> {
            self.leader()
        }

        fn term(&self) -> Term {
            self.term()
        }
    };
}

pub(super) use inherent_methods;

impl ReplicatedLog for Raft {
    type Message = crate::raft::Message;

    inherent_methods!();

    fn message(message: PeerMessage) -> Option<Self::Message> {
        match message {
            PeerMessage::Raft(message) => Some(message),
            _ => None,
        }
    }

    fn read(&mut self, mode: ReadMode) -> Result<u64, NoLeader> {
        self.read(mode)
    }

    fn raft(&self) -> Option<&Raft> {
        Some(self)
    }

    fn raft_mut(&mut self) -> Option<&mut Raft> {
        Some(self)
    }
}
