//! Implements `--redeliver`, which duplicates, delays and drops some incoming Raft messages.
//!
//! Raft must tolerate duplicated, reordered and lost messages. TCP hides these except around a
//! reconnect, so packet faults rarely exercise that code.
//!
//! Appends, heartbeats, ReadIndex messages and their responses are *frequent*. All others are
//! *rare*.

use std::collections::BTreeMap;

use crate::peer::PeerMessage;
use crate::raft::Body;

/// One in this many appends, heartbeats and other frequent messages is delivered a second time,
/// after a delay. All rare messages, such as votes, are duplicated in this way.
const DUPLICATED_ONE_IN: u64 = 23;
/// One in this many messages is delayed: only its late copy is delivered.
const HELD_ONE_IN: u64 = 7 * DUPLICATED_ONE_IN;
/// One in this many frequent messages is dropped.
const LOST_ONE_IN: u64 = 211;
/// One in this many rare messages is dropped. The rate is higher so that short runs lose some.
const RARE_LOST_ONE_IN: u64 = 11;

/// The messages that are scheduled for late delivery.
#[derive(Debug)]
pub(super) struct Redelivery {
    is_on: bool,
    /// The delays in ticks, used in rotation. They deliver a copy before the next message of its
    /// kind, a few messages later, during the next election, or after it.
    delays: [u64; 5],
    arrived: u64,
    /// The scheduled messages, keyed by due tick and arrival number.
    waiting: BTreeMap<(u64, u64), PeerMessage>,
}

impl Redelivery {
    pub(super) fn new(is_on: bool, timeout: u64) -> Self {
        Self {
            is_on,
            delays: [1, timeout / 6, timeout, 2 * timeout, 4 * timeout],
            arrived: 0,
            waiting: BTreeMap::new(),
        }
    }

    /// Handles a message that arrived at tick `now`. Returns true if it should be delivered now.
    pub(super) fn admit(&mut self, message: &PeerMessage, now: u64) -> bool {
        let (true, PeerMessage::Raft(raft_message)) = (self.is_on, message) else {
            return true;
        };
        self.arrived += 1;
        let is_rare = !matches!(
            raft_message.body,
            Body::Append { .. }
                | Body::AppendResponse(_)
                | Body::Heartbeat { .. }
                | Body::HeartbeatResponse { .. }
                | Body::ReadIndex { .. }
                | Body::ReadIndexResponse { .. }
        );
        let lost_one_in = if is_rare {
            RARE_LOST_ONE_IN
        } else {
            LOST_ONE_IN
        };
        if self.arrived.is_multiple_of(lost_one_in) {
            return false;
        }
        if is_rare || self.arrived.is_multiple_of(DUPLICATED_ONE_IN) {
            self.waiting
                .insert((now + self.delays[0], self.arrived), message.clone());
            self.delays.rotate_left(1);
        }
        !self.arrived.is_multiple_of(HELD_ONE_IN)
    }

    /// Removes and returns a message that is due at or before tick `now`.
    pub(super) fn take_due(&mut self, now: u64) -> Option<PeerMessage> {
        let first = self.waiting.first_entry()?;
        (first.key().0 <= now).then(|| first.remove())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::{Message, Opaque};

    /// Admits `message` repeatedly at tick 0 and returns the ticks at which copies are due.
    fn due(is_on: bool, message: &PeerMessage) -> Vec<u64> {
        let mut redelivery = Redelivery::new(is_on, 30);
        (0..5 * DUPLICATED_ONE_IN).for_each(|_| assert!(redelivery.admit(message, 0)));
        (0..200)
            .filter(|&now| redelivery.take_due(now).is_some())
            .collect()
    }

    fn heartbeat_response(round: u64) -> PeerMessage {
        of_term(1, Body::HeartbeatResponse { round })
    }

    fn of_term(term: u64, body: Body) -> PeerMessage {
        PeerMessage::Raft(Message {
            from: 1,
            to: 2,
            term,
            body,
        })
    }

    /// Admits `count` distinct messages. Returns how many are only delivered late, and how many are
    /// dropped.
    fn late_and_lost(count: u64, message: fn(u64) -> PeerMessage) -> (usize, usize) {
        let mut redelivery = Redelivery::new(true, 30);
        let mut held: Vec<_> = (1..=count).map(message).collect();
        held.retain(|message| !redelivery.admit(message, 0));
        let due: Vec<_> = std::iter::from_fn(|| redelivery.take_due(120)).collect();
        let late = held.iter().filter(|message| due.contains(message)).count();
        (late, held.len() - late)
    }

    #[test]
    fn delays_some_messages_and_drops_more_rare_ones() {
        assert_eq!(late_and_lost(500, heartbeat_response), (3, 2));
        let timeout_now = |term| of_term(term, Body::TimeoutNow);
        assert_eq!(late_and_lost(500, timeout_now), (3, 45));
    }

    #[test]
    fn duplicates_raft_messages_but_not_forwarded_writes() {
        let message = heartbeat_response(1);
        assert_eq!(due(true, &message), [1, 5, 30, 60, 120]);
        assert!(due(false, &message).is_empty());
        let command = Opaque::from(Vec::new());
        assert!(due(true, &PeerMessage::Propose { ticket: 1, command }).is_empty());
    }
}
