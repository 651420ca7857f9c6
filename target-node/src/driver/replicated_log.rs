//! What a driver needs of a core that puts commands into one log, which one node at a time leads.
//!
//! The driver knows no rule of any mode of replication: when an entry is committed, who leads and
//! what a read must wait for is the core's business. So a mode is a core with this face, and not a
//! branch in the driver. What only one mode has, such as members and leases, the driver asks of
//! that core itself: [`ReplicatedLog::raft`], [`ReplicatedLog::primary_backup`].

use super::order::{OrderRefusal, unsupported};
use crate::peer::{Envelope, Parcel};
use crate::primary_backup::PrimaryBackup;
use crate::raft::log::Log;
use crate::raft::{
    BatchId, LogId, NoLeader, NodeId, Opaque, Output, ProposeError, Raft, ReadMode, Role, Term,
};

/// A core that puts commands into one log, which one node at a time leads.
pub(crate) trait ReplicatedLog {
    /// What two of them say to each other.
    type Message: Envelope;

    /// The message in a parcel; none where it is for another kind of core.
    fn message(parcel: Parcel) -> Option<Self::Message>;

    /// The core, where it is Raft's.
    fn raft(&self) -> Option<&Raft> {
        None
    }
    /// The same, to be changed.
    fn raft_mut(&mut self) -> Option<&mut Raft> {
        None
    }
    /// The core, where it is that of a primary or a backup.
    fn primary_backup(&self) -> Option<&PrimaryBackup> {
        None
    }

    /// One unit of time has passed.
    fn tick(&mut self);
    /// A message has come.
    fn step(&mut self, message: Self::Message);
    /// All batches up to this one are durable.
    fn persisted(&mut self, batch: BatchId);
    /// Everything that the inputs since the last call have led to.
    fn take_output(&mut self) -> Output<Self::Message>;

    /// Puts a command into the leader's log; refuses where this node does not lead.
    fn propose(&mut self, command: Opaque) -> Result<LogId, ProposeError>;
    /// The name that the output gives back once a read may be answered from what is applied. A
    /// core that cannot make it certain in the way asked for takes one that is as good.
    fn read(&mut self, mode: ReadMode) -> Result<u64, NoLeader>;
    /// Nobody waits for this read any more.
    fn cancel_read(&mut self, read: u64);
    /// Takes the state right after the last applied entry as a snapshot.
    fn compact(&mut self, state: Opaque);
    /// Drops the entries that the newest snapshot stands for, but for the last `kept` of them.
    fn drop_entries(&mut self, kept: u64);
    /// This node's log, with the newest snapshot and how far it is committed and applied.
    fn log(&self) -> &Log;
    /// What this node is.
    fn role(&self) -> Role;
    /// The leader as this node knows it.
    fn leader(&self) -> Option<NodeId>;
    /// The current term.
    fn term(&self) -> Term;

    /// Makes this node the primary of a new epoch, because somebody outside has decided so; its
    /// number.
    fn promote(&mut self, _epoch: Option<Term>) -> Result<Term, OrderRefusal> {
        Err(unsupported())
    }
}

impl ReplicatedLog for Raft {
    type Message = crate::raft::Message;

    fn message(parcel: Parcel) -> Option<Self::Message> {
        match parcel {
            Parcel::Raft(message) => Some(message),
            _ => None,
        }
    }

    fn tick(&mut self) {
        self.tick();
    }

    fn step(&mut self, message: Self::Message) {
        self.step(message);
    }

    fn persisted(&mut self, batch: BatchId) {
        self.persisted(batch);
    }

    fn take_output(&mut self) -> Output {
        self.take_output()
    }

    fn propose(&mut self, command: Opaque) -> Result<LogId, ProposeError> {
        self.propose(command)
    }

    fn read(&mut self, mode: ReadMode) -> Result<u64, NoLeader> {
        self.read(mode)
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

    fn raft(&self) -> Option<&Raft> {
        Some(self)
    }

    fn raft_mut(&mut self) -> Option<&mut Raft> {
        Some(self)
    }

    fn leader(&self) -> Option<NodeId> {
        self.leader()
    }

    fn term(&self) -> Term {
        self.term()
    }
}
