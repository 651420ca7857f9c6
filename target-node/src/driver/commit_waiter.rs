//! Who waits for which entry.
//!
//! A waiter is completed by the *name* of its entry, index and term. Another entry may be
//! committed at its index; the index alone would then give its client the outcome of somebody
//! else's command.

use std::collections::BTreeMap;
use std::mem;

use super::Reply;
use crate::machine::Applied;
use crate::protocol::NodeId;
use crate::raft::{Index, LogId};

/// Who wants to know what becomes of a write.
#[derive(Debug)]
pub(super) enum ReplyTo {
    /// A client of this node.
    Client(Reply<Applied>),
    /// A peer, for a client of its own.
    Peer { node: NodeId, ticket: u64 },
}

/// Someone who waits for the commit of an entry.
#[derive(Debug)]
struct CommitWaiter {
    id: LogId,
    reply_to: ReplyTo,
    /// The tick at which this node stopped to lead with the entry in its log.
    lost_at: Option<u64>,
}

/// Those who wait for entries in this node's log.
#[derive(Debug, Default)]
pub(super) struct CommitWaiters {
    by_index: BTreeMap<Index, CommitWaiter>,
}

/// What the commit of an entry means to the one who waited at its index.
#[derive(Debug)]
pub(super) enum CommitOutcome {
    /// It is the entry waited for, of this name.
    Committed(ReplyTo, LogId),
    /// It is another: the entry waited for, of this name, can never be committed.
    Superseded(ReplyTo, LogId),
}

impl CommitWaiters {
    pub(super) fn len(&self) -> usize {
        self.by_index.len()
    }

    /// Someone waits for a new entry. Who stood at its index until now waited for an entry of a
    /// term that is over, which was cut off here. That proves nothing: it may be in another log,
    /// and win there.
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

    /// An entry is committed. With a seeded defect `any` other is as good as the one waited for.
    pub(super) fn committed(&mut self, id: LogId, any: bool) -> Option<CommitOutcome> {
        let waiter = self.by_index.remove(&id.index)?;
        Some(if waiter.id == id || any {
            CommitOutcome::Committed(waiter.reply_to, waiter.id)
        } else {
            CommitOutcome::Superseded(waiter.reply_to, waiter.id)
        })
    }

    /// This node stopped to lead. Its entries may yet be committed, or others in their place: the
    /// waiters stay a while to learn which.
    pub(super) fn leadership_lost(&mut self, now: u64) {
        for waiter in self.by_index.values_mut() {
            waiter.lost_at.get_or_insert(now);
        }
    }

    /// Those whose fate did not show within `patience` ticks of the loss.
    pub(super) fn take_expired(&mut self, now: u64, patience: u64) -> Vec<(ReplyTo, LogId)> {
        let is_over = |_: &Index, waiter: &mut CommitWaiter| {
            waiter
                .lost_at
                .is_some_and(|lost_at| lost_at + patience <= now)
        };
        self.by_index
            .extract_if(.., is_over)
            .map(|(_, waiter)| (waiter.reply_to, waiter.id))
            .collect()
    }

    /// All of them.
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
            panic!("only peers ask here")
        };
        *ticket
    }

    #[test]
    fn a_waiter_gets_the_outcome_of_its_own_entry_only() {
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
    fn leading_again_at_the_same_index_displaces_without_a_verdict() {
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
    fn a_lost_leadership_is_waited_out_for_a_while() {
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
