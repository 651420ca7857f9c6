//! Tracks the writes that are waiting for their log entries to commit.
//!
//! A waiter is matched by both index and term. A different entry may be committed at the same
//! index, and matching by index alone would give the client the result of another client's command.

use std::collections::BTreeMap;
use std::mem;

use super::Reply;
use crate::machine::Applied;
use crate::protocol::NodeId;
use crate::raft::{Index, LogId};

/// The recipient of a write's result.
#[derive(Debug)]
pub(super) enum ReplyTo {
    /// A client of this node.
    Client(Reply<Applied>),
    /// A peer that forwarded the write for one of its clients.
    Peer { node: NodeId, ticket: u64 },
}

/// A write that is waiting for its entry to commit.
#[derive(Debug)]
struct CommitWaiter {
    id: LogId,
    reply_to: ReplyTo,
    /// The tick at which this node lost leadership with the entry still pending.
    lost_at: Option<u64>,
}

/// The pending writes, by log index.
#[derive(Debug, Default)]
pub(super) struct CommitWaiters {
    by_index: BTreeMap<Index, CommitWaiter>,
}

/// The effect of a commit on the write that was waiting at its index.
#[derive(Debug)]
pub(super) enum CommitOutcome {
    /// The write's own entry, with this ID, was committed.
    Committed(ReplyTo, LogId),
    /// A different entry was committed, so the write's entry, with this ID, never will be.
    Superseded(ReplyTo, LogId),
}

impl CommitWaiters {
    pub(super) fn len(&self) -> usize {
        self.by_index.len()
    }

    /// Registers a waiter for the new entry `id`, and returns the previous waiter at that index.
    ///
    /// The previous waiter's entry is from an earlier term and was truncated from this log. Its
    /// outcome is unknown: the entry may survive in another node's log and still be committed.
    pub(super) fn wait(&mut self, id: LogId, reply_to: ReplyTo) -> Option<(ReplyTo, LogId)> {
        let waiter = CommitWaiter {
            id,
            reply_to,
            lost_at: None,
        };
        self.by_index
            .insert(id.index, waiter)
            .map(|displaced| (displaced.reply_to, displaced.id))
    }

    /// Removes and resolves the waiter at the index of the committed entry `id`. If `ignore_term`
    /// is set (a seeded defect), any entry at that index counts as the waiter's own.
    pub(super) fn committed(&mut self, id: LogId, ignore_term: bool) -> Option<CommitOutcome> {
        let waiter = self.by_index.remove(&id.index)?;
        Some(if waiter.id == id || ignore_term {
            CommitOutcome::Committed(waiter.reply_to, waiter.id)
        } else {
            CommitOutcome::Superseded(waiter.reply_to, waiter.id)
        })
    }

    /// Records that this node lost leadership at tick `now`. The waiters are kept for a while,
    /// because their entries may still be committed or superseded.
    pub(super) fn leadership_lost(&mut self, now: u64) {
        for waiter in self.by_index.values_mut() {
            waiter.lost_at.get_or_insert(now);
        }
    }

    /// Removes and returns the waiters that are unresolved `timeout` ticks after leadership was
    /// lost.
    pub(super) fn take_expired(&mut self, now: u64, timeout: u64) -> Vec<(ReplyTo, LogId)> {
        let is_expired = |_: &Index, waiter: &mut CommitWaiter| {
            waiter
                .lost_at
                .is_some_and(|lost_at| lost_at + timeout <= now)
        };
        self.by_index
            .extract_if(.., is_expired)
            .map(|(_, waiter)| (waiter.reply_to, waiter.id))
            .collect()
    }

    /// Removes and returns all waiters.
    pub(super) fn take_all(&mut self) -> Vec<(ReplyTo, LogId)> {
        mem::take(&mut self.by_index)
            .into_values()
            .map(|waiter| (waiter.reply_to, waiter.id))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply_to(ticket: u64) -> ReplyTo {
        ReplyTo::Peer { node: 2, ticket }
    }

    fn ticket(reply_to: &ReplyTo) -> u64 {
        let ReplyTo::Peer { ticket, .. } = reply_to else {
            panic!("these tests only use peer waiters")
        };
        *ticket
    }

    #[test]
    fn waiter_is_matched_by_term_and_index() {
        let mut waiters = CommitWaiters::default();
        waiters.wait(LogId::new(3, 7), reply_to(1));
        waiters.wait(LogId::new(3, 8), reply_to(2));
        let Some(CommitOutcome::Committed(first, _)) = waiters.committed(LogId::new(3, 7), false)
        else {
            panic!()
        };
        assert_eq!(ticket(&first), 1);
        let outcome = waiters.committed(LogId::new(4, 8), false);
        let Some(CommitOutcome::Superseded(second, own)) = outcome else {
            panic!("{outcome:?}")
        };
        assert_eq!((ticket(&second), own), (2, LogId::new(3, 8)));
        assert!(waiters.committed(LogId::new(4, 9), false).is_none());
    }

    #[test]
    fn reused_index_displaces_the_previous_waiter() {
        let mut waiters = CommitWaiters::default();
        waiters.wait(LogId::new(3, 7), reply_to(1));
        let (displaced, _) = waiters.wait(LogId::new(5, 7), reply_to(2)).unwrap();
        assert_eq!(ticket(&displaced), 1);
        assert!(matches!(
            waiters.committed(LogId::new(5, 7), false),
            Some(CommitOutcome::Committed(..))
        ));
    }

    #[test]
    fn waiters_expire_after_leadership_is_lost() {
        let mut waiters = CommitWaiters::default();
        waiters.wait(LogId::new(3, 7), reply_to(1));
        waiters.leadership_lost(100);
        waiters.wait(LogId::new(5, 8), reply_to(2));
        waiters.leadership_lost(130);
        assert!(waiters.take_expired(159, 60).is_empty());
        let expired = waiters.take_expired(160, 60);
        let expired: Vec<u64> = expired
            .iter()
            .map(|(reply_to, _)| ticket(reply_to))
            .collect();
        assert_eq!(expired, [1]);
        assert_eq!(waiters.take_all().len(), 1);
        assert_eq!(waiters.len(), 0);
    }
}
