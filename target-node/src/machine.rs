//! The replicated state machine: a key-value store with client sessions.
//!
//! It is deterministic. It uses no clock or randomness and iterates only in key order, so the same
//! entries produce the same state and results on every node. Call [`Machine::apply`] for each log
//! entry, in order and without gaps.
//!
//! The machine maintains three hashes, which must match on all nodes at the same applied index:
//!
//! | hash | covers | a mismatch means |
//! |---|---|---|
//! | `chain` | all applied entries, in order | different entries were applied |
//! | `state` | all keys, values, versions and indexes | applying changed the keys differently |
//! | `sessions` | all sessions, cached results and the log time | the sessions diverged |
//!
//! The cost of updating them depends on the size of the entry, not of the state: see [`digest`].

mod command;
mod digest;
mod kv;
mod session;
mod transaction;

use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};
use thiserror::Error;

pub(crate) use command::{
    Applied, Command, Expect, LogTime, Outcome, Proposal, RequestId, SessionId,
};
pub(crate) use kv::{Versioned, apply_to_register};

use crate::protocol::{Digest, StateHash};
use crate::raft::{Index, LogId, Opaque, Payload};
use kv::Kv;
use session::{DuplicateCheck, Sessions};

/// Returns the hash of an entry's payload.
pub(crate) fn payload_hash(payload: &Payload) -> Digest {
    Digest(match payload {
        Payload::Noop => 0,
        Payload::Command(bytes) => digest::chain(0, bytes.as_bytes()),
        Payload::Members(members) => digest::chain(1, &members.encode()),
    })
}

/// The number of recent indexes whose hashes are kept.
const RECENT_MAX: usize = 4096;

/// The state machine, with the hashes of its recent states.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Machine {
    kv: Kv,
    sessions: Sessions,
    /// The index of the last applied entry.
    index: Index,
    chain: u64,
    /// The hashes after each recent entry, oldest first.
    recent: VecDeque<StateHash>,
}

/// The serialized form of a [`Machine`].
#[derive(Serialize, Deserialize)]
struct MachineSnapshot<'a> {
    index: Index,
    chain: Digest,
    state: Digest,
    sessions: Digest,
    keys: Cow<'a, BTreeMap<String, Versioned>>,
    session_table: Cow<'a, Sessions>,
}

/// An error in decoding a snapshot of the state machine.
#[derive(Debug, Error)]
pub(crate) enum StateError {
    /// The snapshot is malformed or was written by an incompatible version.
    #[error("unsupported snapshot format: {0}")]
    Format(#[from] serde_json::Error),
    /// The snapshot's contents do not match the hash stored in it.
    #[error("the hash of its {part} is {computed}, but the stored hash is {stored}")]
    Hash {
        part: &'static str,
        stored: Digest,
        computed: Digest,
    },
}

impl Machine {
    /// Applies the next log entry. Returns its result, or `None` if the entry is not a command.
    pub(crate) fn apply(&mut self, id: LogId, payload: &Payload) -> Option<Applied> {
        let LogId { term, index } = id;
        self.index = index;
        let kind = match payload {
            Payload::Command(_) => 0,
            Payload::Noop => 1,
            Payload::Members(_) => 2,
        };
        self.chain = digest::chain_numbers(self.chain, [term, index, kind]);
        if let Payload::Members(members) = payload {
            self.chain = digest::chain(self.chain, &members.encode());
        }
        let applied = if let Payload::Command(bytes) = payload {
            self.chain = digest::chain(self.chain, bytes.as_bytes());
            Some(match Proposal::decode(bytes) {
                Some(proposal) => self.apply_proposal(id, proposal),
                None => Applied::new(
                    id,
                    Outcome::refused("the log entry is not a valid proposal"),
                ),
            })
        } else {
            None
        };
        if self.recent.len() == RECENT_MAX {
            self.recent.pop_front();
        }
        self.recent.push_back(self.hash());
        applied
    }

    fn apply_proposal(&mut self, id: LogId, proposal: Proposal) -> Applied {
        let Proposal {
            command,
            request_id,
            at,
        } = proposal;
        self.sessions.advance(at.unwrap_or(0));
        let Some(request_id) = request_id else {
            return Applied::new(id, self.perform(id.index, command));
        };
        match self.sessions.check(request_id) {
            DuplicateCheck::New => {
                let applied = Applied::new(id, self.perform(id.index, command));
                self.sessions.cache_result(request_id, applied.clone());
                applied
            }
            DuplicateCheck::Repeat(first) => Applied {
                is_repeat: true,
                ..first
            },
            DuplicateCheck::Refused(outcome) => Applied::new(id, outcome),
        }
    }

    fn perform(&mut self, index: Index, command: Command) -> Outcome {
        match command {
            Command::OpenSession { ttl_ms } => self.sessions.open(index, ttl_ms),
            Command::KeepSession { session } => self.sessions.keep_alive(session),
            Command::CloseSession { session } => self.sessions.close(session),
            Command::ExpireSessions => self.sessions.expire(),
            Command::Put { .. }
            | Command::Delete { .. }
            | Command::Cas { .. }
            | Command::Append { .. }
            | Command::Add { .. }
            | Command::Transaction { .. } => self.kv.apply(index, command),
        }
    }

    /// Adds back the keys of `older` that this machine lacks. Used only by a seeded defect.
    pub(crate) fn keep(&mut self, older: &Self) {
        let mut keys = older.kv.keys().clone();
        keys.extend(self.kv.keys().clone());
        self.kv = Kv::from_keys(keys);
    }

    /// Advances the log time to `now` without a log entry. Used only by a seeded defect.
    pub(crate) fn advance(&mut self, now: LogTime) {
        self.sessions.advance(now);
    }

    /// Discards all cached results, so that retries are applied again. Used only by a seeded
    /// defect.
    pub(crate) fn clear_cached_results(&mut self) {
        self.sessions.clear_cached_results();
    }

    /// Returns the log time, which is the highest timestamp applied so far.
    pub(crate) fn now(&self) -> LogTime {
        self.sessions.now()
    }

    /// Returns true if any session has outlived its TTL at time `now`.
    pub(crate) fn has_expired_session(&self, now: LogTime) -> bool {
        self.sessions.has_expired(now)
    }

    pub(crate) fn get(&self, key: &str) -> Option<&Versioned> {
        self.kv.get(key)
    }

    /// Returns the keys that start with `prefix` and their values, in key order.
    pub(crate) fn scan<'a>(
        &'a self,
        prefix: &'a str,
    ) -> impl Iterator<Item = (&'a String, &'a Versioned)> {
        let from = self.kv.keys().range(prefix.to_owned()..);
        from.take_while(move |(key, _)| key.starts_with(prefix))
    }

    /// Returns the index of the last applied entry.
    pub(crate) fn index(&self) -> Index {
        self.index
    }

    /// Returns the hashes as of the last applied entry.
    pub(crate) fn hash(&self) -> StateHash {
        StateHash {
            index: self.index,
            chain: Digest(self.chain),
            state: Digest(self.kv.hash()),
            sessions: Digest(self.sessions.hash()),
        }
    }

    /// Returns the hashes as of `index`, or `None` if that entry is not applied yet or is too old.
    pub(crate) fn hash_at(&self, index: Index) -> Option<StateHash> {
        if index == self.index {
            return Some(self.hash());
        }
        let oldest = self.recent.front()?.index;
        let offset = usize::try_from(index.checked_sub(oldest)?).ok()?;
        self.recent.get(offset).copied()
    }

    /// Serializes the complete state for a snapshot, as JSON in key order.
    pub(crate) fn encode(&self) -> Opaque {
        let StateHash {
            index,
            chain,
            state,
            sessions,
        } = self.hash();
        let snapshot = MachineSnapshot {
            index,
            chain,
            state,
            sessions,
            keys: Cow::Borrowed(self.kv.keys()),
            session_table: Cow::Borrowed(&self.sessions),
        };
        let bytes = serde_json::to_vec(&snapshot).expect("the state serializes to JSON");
        Opaque::from(bytes)
    }

    /// Deserializes a snapshot and verifies its hashes.
    pub(crate) fn decode(state: &Opaque) -> Result<Self, StateError> {
        let snapshot: MachineSnapshot<'_> = serde_json::from_slice(state.as_bytes())?;
        let kv = Kv::from_keys(snapshot.keys.into_owned());
        let mut sessions = snapshot.session_table.into_owned();
        sessions.rehash();
        for (part, stored, computed) in [
            ("keys", snapshot.state, kv.hash()),
            ("sessions", snapshot.sessions, sessions.hash()),
        ] {
            let computed = Digest(computed);
            if stored != computed {
                return Err(StateError::Hash {
                    part,
                    stored,
                    computed,
                });
            }
        }
        Ok(Self {
            kv,
            sessions,
            index: snapshot.index,
            chain: snapshot.chain.0,
            recent: VecDeque::new(),
        })
    }
}

impl Applied {
    fn new(id: LogId, outcome: Outcome) -> Self {
        Self {
            id,
            outcome,
            is_repeat: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn put(key: &str, value: serde_json::Value) -> Payload {
        let key = key.to_owned();
        let command = Command::Put {
            key,
            value,
            prev: false,
        };
        Payload::Command(Proposal::from(command).encode())
    }

    /// Returns the payload of a session-related proposal with the timestamp `at`.
    fn in_session(command: Command, request_id: Option<RequestId>, at: LogTime) -> Payload {
        let at = Some(at);
        Payload::Command(
            Proposal {
                command,
                request_id,
                at,
            }
            .encode(),
        )
    }

    #[test]
    fn retries_are_deduplicated_across_a_snapshot() {
        let add = Command::Add {
            key: "n".to_owned(),
            delta: 5,
        };
        let mut machine = Machine::default();
        let open = Command::OpenSession { ttl_ms: 100 };
        let opened = machine.apply(LogId::new(1, 1), &in_session(open, None, 10));
        assert_eq!(opened.unwrap().outcome, Outcome::Session { id: 1 });
        let request_id = Some(RequestId {
            session: 1,
            seq: 1,
            acked_below: 0,
        });
        let request = in_session(add, request_id, 20);
        let first = machine.apply(LogId::new(1, 2), &request).unwrap();
        let mut machine = Machine::decode(&machine.encode()).unwrap();
        let state = machine.hash().state;
        let second = machine.apply(LogId::new(2, 3), &request).unwrap();
        assert!(second.is_repeat && !first.is_repeat);
        assert_eq!((second.id, second.outcome), (first.id, first.outcome));
        assert_eq!(machine.hash().state, state);
        let expire = in_session(Command::ExpireSessions, None, 120);
        machine.apply(LogId::new(2, 4), &expire);
        let late = machine.apply(LogId::new(2, 5), &request).unwrap();
        assert_eq!(
            (late.outcome, machine.hash().state),
            (Outcome::NoSession, state)
        );
    }

    #[test]
    fn snapshot_round_trip_preserves_state_and_hashes() {
        let mut machine = Machine::default();
        machine.apply(LogId::new(1, 1), &Payload::Noop);
        machine.apply(LogId::new(1, 2), &put("x", json!({"deep": [1, null]})));
        machine.apply(LogId::new(1, 3), &put("", json!(["empty", 1.5])));
        let restored = Machine::decode(&machine.encode()).unwrap();
        assert_eq!(
            (&restored.kv, restored.hash()),
            (&machine.kv, machine.hash())
        );
        assert_eq!(restored.hash_at(3), Some(machine.hash()));
        assert_eq!(restored.encode(), machine.encode());
    }

    #[test]
    fn rejects_malformed_and_modified_snapshots() {
        let malformed = Machine::decode(&Opaque::from(&b"[]"[..]));
        assert!(matches!(malformed, Err(StateError::Format(_))));
        let mut machine = Machine::default();
        machine.apply(LogId::new(1, 1), &put("x", json!("old")));
        let text = String::from_utf8(machine.encode().as_bytes().to_vec()).unwrap();
        let forged = Opaque::from(text.replace("old", "new").into_bytes());
        let result = Machine::decode(&forged);
        assert!(matches!(result, Err(StateError::Hash { .. })), "{result:?}");
    }

    #[test]
    fn keeps_hashes_of_recent_indexes_only() {
        let mut machine = Machine::default();
        let mut seen = Vec::new();
        for index in 1..=5000 {
            machine.apply(LogId::new(1, index), &put("x", json!(index % 7)));
            seen.push(machine.hash());
        }
        assert_eq!(machine.hash_at(5000), seen.last().copied());
        assert_eq!(machine.hash_at(1000), Some(seen[999]));
        assert_eq!((machine.hash_at(10), machine.hash_at(5001)), (None, None));
    }

    #[test]
    fn entry_term_affects_only_the_chain_hash() {
        let (mut one, mut other) = (Machine::default(), Machine::default());
        one.apply(LogId::new(1, 1), &Payload::Noop);
        other.apply(LogId::new(2, 1), &Payload::Noop);
        assert_eq!(one.hash().state, other.hash().state);
        assert_ne!(one.hash().chain, other.hash().chain);
    }

    #[test]
    fn scan_returns_keys_with_the_prefix() {
        let mut machine = Machine::default();
        for (index, key) in (1..).zip(["a", "ab", "abc", "b"]) {
            machine.apply(LogId::new(1, index), &put(key, json!(1)));
        }
        let keys: Vec<_> = machine.scan("ab").map(|(key, _)| key.as_str()).collect();
        assert_eq!(keys, ["ab", "abc"]);
        assert_eq!(machine.scan("").count(), 4);
    }
}
