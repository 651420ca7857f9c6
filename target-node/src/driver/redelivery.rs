//! `--redeliver`: some messages arrive a second time, late; some only late, and some never.
//!
//! Raft allows the network to double, reorder and lose messages. TCP hides that but for the moment
//! in which one connection follows another, so faults of packets hardly try the code for it.

use std::collections::BTreeMap;

use crate::peer::Parcel;
use crate::raft::Body;

/// Of so many messages of the kinds that come all the time one is kept; of the others each.
const ONE_IN: u64 = 23;
/// Of so many messages of any kind one does not arrive the first time.
const HELD_ONE_IN: u64 = 7 * ONE_IN;
/// Of so many messages of the kinds that come all the time one never arrives, …
const LOST_ONE_IN: u64 = 211;
/// … and of so many of the others, or a short run would lose none.
const RARE_LOST_ONE_IN: u64 = 11;

/// Messages that are to arrive again.
#[derive(Debug)]
pub(super) struct Redelivery {
    is_on: bool,
    /// In turn: before the next message of its kind, a few later, in the next election, after it.
    delays: [u64; 5],
    arrived: u64,
    /// By the tick at which they are due, and their number.
    waiting: BTreeMap<(u64, u64), Parcel>,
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

    /// A parcel has arrived at this tick; whether it is taken in now.
    pub(super) fn admit(&mut self, parcel: &Parcel, now: u64) -> bool {
        let (true, Parcel::Raft(message)) = (self.is_on, parcel) else {
            return true;
        };
        self.arrived += 1;
        let is_rare = !matches!(
            message.body,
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
        if is_rare || self.arrived.is_multiple_of(ONE_IN) {
            self.waiting
                .insert((now + self.delays[0], self.arrived), parcel.clone());
            self.delays.rotate_left(1);
        }
        !self.arrived.is_multiple_of(HELD_ONE_IN)
    }

    /// One that is due by this tick.
    pub(super) fn take_due(&mut self, now: u64) -> Option<Parcel> {
        let first = self.waiting.first_entry()?;
        (first.key().0 <= now).then(|| first.remove())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::{Message, Opaque};

    /// After how many ticks copies are due of a parcel that arrives again and again.
    fn due(is_on: bool, parcel: &Parcel) -> Vec<u64> {
        let mut redelivery = Redelivery::new(is_on, 30);
        (0..5 * ONE_IN).for_each(|_| assert!(redelivery.admit(parcel, 0)));
        (0..200)
            .filter(|&now| redelivery.take_due(now).is_some())
            .collect()
    }

    fn heartbeat_response(round: u64) -> Parcel {
        of_term(1, Body::HeartbeatResponse { round })
    }

    fn of_term(term: u64, body: Body) -> Parcel {
        Parcel::Raft(Message {
            from: 1,
            to: 2,
            term,
            body,
        })
    }

    /// Of so many parcels, each with its number: how many come only late, and how many never.
    fn late_and_lost(count: u64, parcel: fn(u64) -> Parcel) -> (usize, usize) {
        let mut redelivery = Redelivery::new(true, 30);
        let mut held: Vec<_> = (1..=count).map(parcel).collect();
        held.retain(|parcel| !redelivery.admit(parcel, 0));
        let due: Vec<_> = std::iter::from_fn(|| redelivery.take_due(120)).collect();
        let late = held.iter().filter(|parcel| due.contains(parcel)).count();
        (late, held.len() - late)
    }

    #[test]
    fn some_messages_come_only_late_and_some_never_of_rare_kinds_more() {
        assert_eq!(late_and_lost(500, heartbeat_response), (3, 2));
        let timeout_now = |term| of_term(term, Body::TimeoutNow);
        assert_eq!(late_and_lost(500, timeout_now), (3, 45));
    }

    #[test]
    fn some_messages_of_raft_come_again_and_no_forwarded_write() {
        let message = heartbeat_response(1);
        assert_eq!(due(true, &message), [1, 5, 30, 60, 120]);
        assert!(due(false, &message).is_empty());
        let command = Opaque::from(Vec::new());
        assert!(due(true, &Parcel::Propose { ticket: 1, command }).is_empty());
    }
}
