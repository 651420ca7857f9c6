//! The [`ReplicatedLog`] implementation for the primary-backup core.

use super::ReplicatedLog;
use super::admin::AdminRejection;
use crate::peer::PeerMessage;
use crate::primary_backup::{Message, PrimaryBackup};
use crate::protocol::ErrorCode;
use crate::raft::log::Log;
use crate::raft::{
    BatchId, LogId, NoLeader, NodeId, Opaque, Output, ProposeError, ReadMode, Role, Term,
};

impl ReplicatedLog for PrimaryBackup {
    type Message = Message;

    fn message(message: PeerMessage) -> Option<Message> {
        match message {
            PeerMessage::PrimaryBackup(message) => Some(message),
            _ => None,
        }
    }

    fn tick(&mut self) {
        self.tick();
    }

    fn step(&mut self, message: Message) {
        self.step(message);
    }

    fn persisted(&mut self, batch: BatchId) {
        self.persisted(batch);
    }

    fn take_output(&mut self) -> Output<Message> {
        self.take_output()
    }

    fn propose(&mut self, command: Opaque) -> Result<LogId, ProposeError> {
        self.propose(command)
    }

    /// Ignores the read mode: with a primary, neither a lease nor a log entry strengthens a read.
    fn read(&mut self, _mode: ReadMode) -> Result<u64, NoLeader> {
        self.read()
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

    fn primary_backup(&self) -> Option<&Self> {
        Some(self)
    }

    fn leader(&self) -> Option<NodeId> {
        self.leader()
    }

    fn term(&self) -> Term {
        self.term()
    }

    fn promote(&mut self, epoch: Option<Term>) -> Result<Term, AdminRejection> {
        self.promote(epoch)
            .map_err(|error| (ErrorCode::Invalid, error.to_string()))
    }
}
