//! Client sessions, which make retried writes apply at most once (Raft thesis, section 6.3).
//!
//! A client opens a session and gives each request a sequence number. Each request also carries
//! `acked_below`, below which the client has received all responses. The machine caches the results
//! from that number on, and answers a retry from the cache instead of applying it again.
//!
//! ```text
//!   seq     1   2   3   4   5   6
//!           └───┘   └───────┘   └── next
//!        acknowledged   cached: a retry gets the same result
//!        SEQ_TOO_OLD
//! ```
//!
//! Sessions use the log time, which is the highest timestamp that a leader has put on an applied
//! entry. A session that has been idle for its TTL is removed by an `ExpireSessions` entry, so it
//! expires at the same index on every node. If the table is full, opening a session evicts the
//! least recently active one.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::command::{Applied, LogTime, Outcome, RequestId, SessionId};
use super::digest::{self, Sum};

/// The maximum number of sessions. It must be the same on all nodes.
const SESSIONS_MAX: usize = 4096;

/// The maximum number of cached results per session. It must be the same on all nodes.
const ANSWERS_MAX: usize = 256;

/// The state of one session. `answers` holds the cached results by sequence number.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Session {
    ttl_ms: u64,
    last_active: LogTime,
    acked_below: u64,
    answers: BTreeMap<u64, Applied>,
}

impl Session {
    fn hash(&self, id: SessionId) -> u64 {
        digest::chain_numbers(id, [self.ttl_ms, self.last_active, self.acked_below])
    }

    fn is_expired(&self, now: LogTime) -> bool {
        self.last_active.saturating_add(self.ttl_ms) <= now
    }
}

/// Returns the hash of a cached result.
fn answer_hash(id: SessionId, seq: u64, answer: &Applied) -> u64 {
    let position = [seq, answer.id.term, answer.id.index];
    let outcome = serde_json::to_vec(&answer.outcome).expect("the outcome serializes to JSON");
    digest::chain(digest::chain_numbers(id, position), &outcome)
}

/// Returns the hash of the log time. Time 0 hashes to zero, and so does a log without sessions.
fn time_hash(time: LogTime) -> u64 {
    match time {
        0 => 0,
        time => digest::chain_numbers(0, [time]),
    }
}

/// The session table and the log time, as stored in snapshots.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Sessions {
    now: LogTime,
    table: BTreeMap<SessionId, Session>,
    #[serde(skip)]
    hash: Sum,
}

/// The result of checking whether a request is a retry.
#[derive(Debug, PartialEq)]
pub(super) enum DuplicateCheck {
    /// The request is new. The caller must apply it and cache its result.
    New,
    /// The request was already applied, with this result.
    Repeat(Applied),
    /// The request must not be applied, and fails with this outcome.
    Refused(Outcome),
}

impl Sessions {
    /// Recomputes the hash, which is not serialized with the table.
    pub(super) fn rehash(&mut self) {
        self.hash = Sum::default();
        self.hash += time_hash(self.now);
        for (&id, session) in &self.table {
            self.hash += session.hash(id);
            for (&seq, answer) in &session.answers {
                self.hash += answer_hash(id, seq, answer);
            }
        }
    }

    pub(super) fn clear_cached_results(&mut self) {
        let sessions = self.table.values_mut();
        sessions.for_each(|session| session.answers.clear());
        self.rehash();
    }

    pub(super) fn hash(&self) -> u64 {
        self.hash.0
    }

    pub(super) fn now(&self) -> LogTime {
        self.now
    }

    /// Advances the log time to `at`, unless it is already later.
    pub(super) fn advance(&mut self, at: LogTime) {
        if at > self.now {
            self.hash -= time_hash(self.now);
            self.hash += time_hash(at);
            self.now = at;
        }
    }

    pub(super) fn open(&mut self, id: SessionId, ttl_ms: u64) -> Outcome {
        if self.table.len() >= SESSIONS_MAX {
            let oldest = self
                .table
                .iter()
                .min_by_key(|(_, session)| session.last_active);
            let oldest = oldest.map(|(&id, _)| id);
            self.remove(oldest.expect("the table is not empty"));
        }
        let session = Session {
            ttl_ms,
            last_active: self.now,
            acked_below: 0,
            answers: BTreeMap::new(),
        };
        self.hash += session.hash(id);
        self.table.insert(id, session);
        Outcome::Session { id }
    }

    pub(super) fn keep_alive(&mut self, id: SessionId) -> Outcome {
        match self.touch(id, 0) {
            Some(_) => Outcome::Session { id },
            None => Outcome::NoSession,
        }
    }

    pub(super) fn close(&mut self, id: SessionId) -> Outcome {
        if self.remove(id) {
            Outcome::Session { id }
        } else {
            Outcome::NoSession
        }
    }

    /// Returns true if any session has been idle for its TTL at time `now`.
    pub(super) fn has_expired(&self, now: LogTime) -> bool {
        self.table.values().any(|session| session.is_expired(now))
    }

    /// Removes all sessions that have been idle for their TTL.
    pub(super) fn expire(&mut self) -> Outcome {
        let expired = self
            .table
            .iter()
            .filter(|(_, session)| session.is_expired(self.now));
        let expired: Vec<SessionId> = expired.map(|(&id, _)| id).collect();
        for &id in &expired {
            self.remove(id);
        }
        Outcome::Expired {
            count: expired.len() as u64,
        }
    }

    pub(super) fn check(&mut self, request_id: RequestId) -> DuplicateCheck {
        let Some(session) = self.touch(request_id.session, request_id.acked_below) else {
            return DuplicateCheck::Refused(Outcome::NoSession);
        };
        if request_id.seq < session.acked_below {
            let acked_below = session.acked_below;
            return DuplicateCheck::Refused(Outcome::SeqTooOld { acked_below });
        }
        if let Some(answer) = session.answers.get(&request_id.seq) {
            return DuplicateCheck::Repeat(answer.clone());
        }
        if session.answers.len() >= ANSWERS_MAX {
            let reason = format!(
                "the session already has {ANSWERS_MAX} unacknowledged responses; raise \
                 acked_below to release those that you have received"
            );
            return DuplicateCheck::Refused(Outcome::Refused { reason });
        }
        DuplicateCheck::New
    }

    /// Caches the result of a new request.
    pub(super) fn cache_result(&mut self, request_id: RequestId, answer: Applied) {
        if let Some(session) = self.table.get_mut(&request_id.session) {
            self.hash += answer_hash(request_id.session, request_id.seq, &answer);
            session.answers.insert(request_id.seq, answer);
        }
    }

    /// Marks the session as active and discards its cached results below `acked_below`.
    fn touch(&mut self, id: SessionId, acked_below: u64) -> Option<&Session> {
        let session = self.table.get_mut(&id)?;
        self.hash -= session.hash(id);
        session.last_active = self.now;
        session.acked_below = session.acked_below.max(acked_below);
        self.hash += session.hash(id);
        for (seq, answer) in session
            .answers
            .extract_if(..session.acked_below, |_, _| true)
        {
            self.hash -= answer_hash(id, seq, &answer);
        }
        Some(session)
    }

    fn remove(&mut self, id: SessionId) -> bool {
        let Some(session) = self.table.remove(&id) else {
            return false;
        };
        self.hash -= session.hash(id);
        for (seq, answer) in &session.answers {
            self.hash -= answer_hash(id, *seq, answer);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::LogId;

    fn answer(index: u64) -> Applied {
        Applied {
            id: LogId::new(1, index),
            outcome: Outcome::Add { value: 1 },
            is_repeat: false,
        }
    }

    fn request_id(session: SessionId, seq: u64, acked_below: u64) -> RequestId {
        RequestId {
            session,
            seq,
            acked_below,
        }
    }

    /// Handles a request as `Machine` does, and verifies the incremental hash.
    fn submit(sessions: &mut Sessions, request_id: RequestId, index: u64) -> DuplicateCheck {
        let check = sessions.check(request_id);
        if check == DuplicateCheck::New {
            sessions.cache_result(request_id, answer(index));
        }
        let mut rehashed = sessions.clone();
        rehashed.rehash();
        assert_eq!(
            rehashed, *sessions,
            "the incremental hash matches the table"
        );
        check
    }

    #[test]
    fn retry_gets_cached_result_until_acknowledged() {
        let mut sessions = Sessions::default();
        sessions.advance(5);
        sessions.open(7, 100);
        let too_old = DuplicateCheck::Refused(Outcome::SeqTooOld { acked_below: 2 });
        let steps = [
            ((7, 1, 0), DuplicateCheck::New),
            ((7, 2, 0), DuplicateCheck::New),
            ((7, 1, 0), DuplicateCheck::Repeat(answer(8))),
            ((7, 3, 2), DuplicateCheck::New),
            ((7, 1, 0), too_old),
            ((7, 2, 0), DuplicateCheck::Repeat(answer(9))),
            ((8, 1, 0), DuplicateCheck::Refused(Outcome::NoSession)),
        ];
        for (index, ((session, seq, acked_below), expected)) in (8..).zip(steps) {
            let check = submit(&mut sessions, request_id(session, seq, acked_below), index);
            assert_eq!(check, expected, "index {index}");
        }
    }

    #[test]
    fn idle_sessions_expire_only_through_an_entry() {
        let mut sessions = Sessions::default();
        sessions.advance(1000);
        sessions.open(7, 100);
        sessions.open(8, 500);
        sessions.advance(1100);
        assert!(sessions.has_expired(1100) && !sessions.has_expired(1099));
        assert_eq!(sessions.keep_alive(7), Outcome::Session { id: 7 });
        assert_eq!(sessions.expire(), Outcome::Expired { count: 0 });
        sessions.advance(1200);
        sessions.advance(1150);
        assert_eq!(sessions.now(), 1200, "the log time is monotonic");
        assert_eq!(sessions.expire(), Outcome::Expired { count: 1 });
        assert_eq!(sessions.keep_alive(7), Outcome::NoSession);
        assert_eq!(sessions.close(8), Outcome::Session { id: 8 });
        assert_eq!(sessions.close(8), Outcome::NoSession);
    }

    #[test]
    fn session_count_and_cached_results_are_bounded() {
        let mut sessions = Sessions::default();
        sessions.open(1, 100);
        for seq in 1..=ANSWERS_MAX as u64 {
            assert_eq!(sessions.check(request_id(1, seq, 0)), DuplicateCheck::New);
            sessions.cache_result(request_id(1, seq, 0), answer(seq));
        }
        let full = sessions.check(request_id(1, 999, 0));
        assert!(matches!(
            full,
            DuplicateCheck::Refused(Outcome::Refused { .. })
        ));
        assert_eq!(
            submit(&mut sessions, request_id(1, 999, 3), 999),
            DuplicateCheck::New
        );

        for id in 2..=SESSIONS_MAX as u64 {
            sessions.advance(id);
            sessions.open(id, 100);
        }
        sessions.keep_alive(1);
        sessions.open(99_999, 100);
        assert_eq!(sessions.keep_alive(2), Outcome::NoSession);
        assert_eq!(sessions.keep_alive(1), Outcome::Session { id: 1 });
    }
}
