//! The [`ReplicatedLog`] implementation for the primary-backup core.

use super::ReplicatedLog;
use super::admin::AdminRejection;
use super::replicated_log::inherent_methods;
use crate::peer::PeerMessage;
use crate::primary_backup::{Message, PrimaryBackup};
use crate::protocol::ErrorCode;
use crate::raft::log::Log;
use crate::raft::{
    BatchId, LogId, NoLeader, NodeId, Opaque, Output, ProposeError, ReadMode, Role, Term,
};

impl ReplicatedLog for PrimaryBackup {
    type Message = Message;

    inherent_methods!();

    fn message(message: PeerMessage) -> Option<Message> {
        match message {
            PeerMessage::PrimaryBackup(message) => Some(message),
            _ => None,
        }
    }

    /// Ignores the read mode: with a primary, neither a lease nor a log entry strengthens a read.
    fn read(&mut self, _mode: ReadMode) -> Result<u64, NoLeader> {
        self.read()
    }

    fn primary_backup(&self) -> Option<&Self> {
        Some(self)
    }

    fn promote(&mut self, epoch: Option<Term>) -> Result<Term, AdminRejection> {
        self.promote(epoch)
            .map_err(|error| (ErrorCode::Invalid, error.to_string()))
    }
}
