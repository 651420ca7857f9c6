//! Simulated clients and the checks on their responses.
//!
//! Most requests are sent once. One client uses a session and retries its requests until it gets a
//! response. Each of its requests must still be applied at most once.

use std::collections::BTreeMap;

use rand::RngExt;
use rand::rngs::ChaCha8Rng;
use serde_json::Value;

use super::event_queue::TICK;
use super::invariant::{broken, holds, node_index};
use super::summary::Count;
use super::world::{ScheduledEvent, World};
use super::{Broken, Invariant};
use crate::defect::SeededDefect;
use crate::machine::{Applied, Command, Expect, Outcome, Proposal, RequestId, SessionId};
use crate::protocol::MicroOp;
use crate::raft::{Entry, Index, LogId, NodeId, Opaque, Payload, Raft, ReadMode};

/// The number of keys. It is small so that commands often conflict.
const KEYS: u64 = 4;

/// The key of the list that the session client appends to.
const SESSION_LIST: &str = "once";

/// A proposed write that has not been acknowledged yet.
#[derive(Debug)]
pub(super) struct PendingRequest {
    id: LogId,
    command: Opaque,
    request_id: Option<RequestId>,
}

/// The combined state of all simulated clients.
#[derive(Debug, Default)]
pub(super) struct SimulatedClients {
    /// Whether the clients have stopped sending requests.
    pub(super) are_stopped: bool,
    /// A counter that makes every written value unique.
    next_value: u64,
    acknowledged: Vec<LogId>,
    acknowledged_index: Index,
    session_client: SessionClient,
}

/// The client that uses a session and retries its requests.
#[derive(Debug, Default)]
struct SessionClient {
    session: Option<SessionId>,
    seq: u64,
    /// The list element of each request that has no response yet, by sequence number.
    unanswered: BTreeMap<u64, u64>,
    /// The first response to each request, by sequence number. A retry must get the same response.
    responses: BTreeMap<u64, Applied>,
    /// The list element in each log entry that was proposed for this client.
    sent: BTreeMap<LogId, u64>,
}

impl SimulatedClients {
    fn acknowledge(&mut self, id: LogId) {
        self.acknowledged.push(id);
        self.acknowledged_index = self.acknowledged_index.max(id.index);
    }

    /// Returns the highest index that was acknowledged to any client.
    pub(super) fn acknowledged_index(&self) -> Index {
        self.acknowledged_index
    }

    pub(super) fn read(&self, node: NodeId, at: Index, floor: Index) -> Result<(), Broken> {
        if at >= floor {
            return Ok(());
        }
        let detail = format!(
            "node {node} served a read at index {at}, but index {floor} was acknowledged before \
             the read started"
        );
        broken(Invariant::FreshReads, detail)
    }

    /// Checks that every acknowledged entry is in the log of every node in `rafts`.
    pub(super) fn check_durability(&self, rafts: &[&Raft]) -> Result<(), Broken> {
        for &id in &self.acknowledged {
            if let Some(raft) = rafts.iter().find(|raft| !holds(raft, id)) {
                let detail = format!("node {} lost the acknowledged entry {id}", raft.id());
                return broken(Invariant::Durability, detail);
            }
        }
        Ok(())
    }

    /// Generates a random proposal. If it is an append by the session client, also returns the
    /// appended element.
    fn proposal(
        &mut self,
        (tick, has_sessions): (u64, bool),
        rng: &mut ChaCha8Rng,
    ) -> (Proposal, Option<u64>) {
        self.next_value += 1;
        let number = self.next_value;
        if rng.random_bool(0.7) {
            return (command(number, rng).into(), None);
        }
        let at = Some(1 + tick);
        let session_client = &mut self.session_client;
        let Some(session) = session_client.session else {
            let open = Command::OpenSession { ttl_ms: 1 << 40 };
            let open = Proposal {
                at,
                ..Proposal::from(open)
            };
            return (open, None);
        };
        let (seq, number) = session_client.next_request(number, rng);
        let acked_below = session_client
            .unanswered
            .keys()
            .next()
            .copied()
            .unwrap_or(seq);
        let request_id = RequestId {
            session,
            seq,
            acked_below,
        };
        let append = Command::Append {
            key: SESSION_LIST.to_owned(),
            element: Value::from(number),
            list: false,
        };
        let proposal = Proposal {
            command: append,
            request_id: has_sessions.then_some(request_id),
            at,
        };
        (proposal, Some(number))
    }
}

impl SessionClient {
    /// Returns the sequence number and element of the next request: either a retry of a pending
    /// request, or a new request for the element `new`.
    fn next_request(&mut self, new: u64, rng: &mut ChaCha8Rng) -> (u64, u64) {
        let count = self.unanswered.len();
        if count > 0 && rng.random_bool(0.7) {
            let nth = self.unanswered.iter().nth(rng.random_range(0..count));
            let (&seq, &element) = nth.expect("the index is less than the count");
            return (seq, element);
        }
        self.seq += 1;
        self.unanswered.insert(self.seq, new);
        (self.seq, new)
    }
}

impl World {
    /// Sends a random read or write to a node and schedules the next client request.
    pub(super) fn client(&mut self) -> Result<(), Broken> {
        if self.clients.are_stopped {
            return Ok(());
        }
        let pause = self.rng.random_range(1..=self.environment.client_pause);
        self.event_queue.schedule(pause, ScheduledEvent::Client);
        let knows_leader = self.rng.random_bool(0.4);
        let leader = self.leader().filter(|_| knows_leader).map(Raft::id);
        let id = leader.unwrap_or_else(|| self.any_node());
        if self.nodes[node_index(id)].is_stopped(self.now()) {
            return Ok(());
        }
        self.observe(id);
        if self.rng.random_bool(0.5) {
            self.read(id);
        } else {
            self.propose(id);
        }
        self.handle_output(id)
    }

    fn read(&mut self, id: NodeId) {
        let floor = self.clients.acknowledged_index;
        let mode = match self.rng.random_range(0..4) {
            _ if self.plan.clocks_drift => ReadMode::Lease,
            0 => ReadMode::Log,
            1 => ReadMode::Lease,
            _ => ReadMode::Index,
        };
        let node = self.node(id);
        if let Some(read) = node.raft.as_mut().and_then(|raft| raft.read(mode).ok()) {
            node.reads.insert(read, floor);
        }
    }

    /// Proposes a new or retried write on node `id`. Returns the entry's ID if the node accepts it.
    pub(super) fn propose(&mut self, id: NodeId) -> Option<LogId> {
        let raft = self.nodes[node_index(id)].raft.as_mut()?;
        let when = (self.event_queue.now() / TICK, self.plan.sessions);
        let previous_seq = self.clients.session_client.seq;
        let (proposal, element) = self.clients.proposal(when, &mut self.rng);
        let command = proposal.encode();
        let proposed = raft.propose(command.clone()).ok()?;
        if let Some(element) = element {
            let session_client = &mut self.clients.session_client;
            let is_new = session_client.seq > previous_seq;
            session_client.sent.insert(proposed, element);
            self.summary.add(Count::Repeats, u64::from(!is_new));
        }
        if self.plan.defects.carries(SeededDefect::AckOnAppend) {
            self.clients.acknowledge(proposed);
            self.summary.add(Count::Writes, 1);
        } else {
            let request = PendingRequest {
                id: proposed,
                command,
                request_id: proposal.request_id,
            };
            self.node(id)
                .pending_requests
                .insert(proposed.index, request);
        }
        Some(proposed)
    }

    /// Checks that applying `entry` on node `id` did not duplicate an element of the session
    /// client's list.
    pub(super) fn check_once(&self, id: NodeId, entry: LogId) -> Result<(), Broken> {
        let Some(&element) = self.clients.session_client.sent.get(&entry) else {
            return Ok(());
        };
        let list = self.nodes[node_index(id)].machine.get(SESSION_LIST);
        let Some(Value::Array(list)) = list.map(|found| &found.value) else {
            return Ok(());
        };
        let is_element = |one: &&Value| one.as_u64() == Some(element);
        let count = list.iter().filter(is_element).count();
        if count <= 1 {
            return Ok(());
        }
        let detail =
            format!("node {id} has element {element} {count} times after applying {entry}");
        broken(Invariant::ExactlyOnce, detail)
    }

    /// Acknowledges `entry` to the client that proposed it on node `id`, if there is one.
    pub(super) fn answer(
        &mut self,
        id: NodeId,
        entry: &Entry,
        applied: Option<Applied>,
    ) -> Result<(), Broken> {
        let request = self.node(id).pending_requests.remove(&entry.id.index);
        let Some(request) = request.filter(|request| request.id == entry.id) else {
            return Ok(());
        };
        if entry.payload != Payload::Command(request.command) {
            let detail =
                format!("node {id} acknowledged {entry}, which is not the client's command");
            return broken(Invariant::OwnEntry, detail);
        }
        self.clients.acknowledge(entry.id);
        self.summary.add(Count::Writes, 1);
        applied.map_or(Ok(()), |applied| {
            self.clients
                .session_client
                .record_response(request.request_id, applied)
        })
    }
}

impl SessionClient {
    fn record_response(
        &mut self,
        request_id: Option<RequestId>,
        applied: Applied,
    ) -> Result<(), Broken> {
        if let Outcome::Session { id } = applied.outcome {
            self.session.get_or_insert(id);
        }
        let Some(request_id) = request_id else {
            return Ok(());
        };
        let is_expired = matches!(applied.outcome, Outcome::SeqTooOld { .. });
        if is_expired || Some(request_id.session) != self.session {
            return Ok(());
        }
        self.unanswered.remove(&request_id.seq);
        let again = applied.clone();
        let first = self.responses.entry(request_id.seq).or_insert(applied);
        if (first.id, &first.outcome) == (again.id, &again.outcome) {
            return Ok(());
        }
        let detail = format!(
            "request {} got two different responses: {first:?} and {again:?}",
            request_id.seq
        );
        broken(Invariant::ExactlyOnce, detail)
    }
}

/// Generates a random command. `number` must be unique and is used as the written value.
fn command(number: u64, rng: &mut ChaCha8Rng) -> Command {
    let key = format!("k{}", rng.random_range(0..KEYS));
    let (value, prev) = (Value::from(number), rng.random_bool(0.1));
    match rng.random_range(0..6) {
        0 => Command::Put { key, value, prev },
        1 => Command::Delete { key, prev },
        2 => Command::Cas {
            key,
            expect: Expect::Version(rng.random_range(0..3)),
            value,
        },
        3 => Command::Append {
            key,
            element: value,
            list: prev,
        },
        4 => Command::Add {
            key,
            delta: rng.random_range(-9..=9),
        },
        _ => transaction(key, value),
    }
}

fn transaction(key: String, value: Value) -> Command {
    let read = |key: &str| MicroOp::Read {
        key: key.to_owned(),
        value: None,
    };
    let (written, list) = ("k0".to_owned(), "list".to_owned());
    // Delete the list occasionally, to keep snapshots small and to exercise key re-creation.
    let list = match value.as_u64() {
        Some(number) if number % 8 == 0 => MicroOp::Delete { key: list },
        _ => MicroOp::Append {
            key: list,
            element: value.clone(),
        },
    };
    let write = MicroOp::Write {
        key: written,
        value,
    };
    // If the key does not hold a number, this fails and the transaction is rolled back.
    let add = MicroOp::Add { key, delta: 1 };
    Command::Transaction {
        guards: Vec::new(),
        then: vec![list, write, read("k0"), add, read("list")],
        otherwise: Vec::new(),
    }
}
