//! Forwarding of writes from a follower to the leader.
//!
//! A write is forwarded once. It is forwarded again only if the leader reports that it did not
//! append the write because of a leadership transfer. The leader's response is therefore final. If
//! no response arrives, the outcome is unknown and the client gets an indefinite error.

use std::collections::btree_map::{BTreeMap, Entry};
use std::mem;

use super::{Driver, EventLoop, ReplicatedLog, Reply};
use crate::defect::SeededDefect;
use crate::machine::Applied;
use crate::peer::PeerMessage;
use crate::protocol::{ErrorCode, ErrorInfo, NodeId, Stage};
use crate::raft::Opaque;

use super::commit_waiter::ReplyTo;

/// The maximum size of a response that the leader relays to a follower.
const RESPONSE_BYTES_MAX: usize = 32 * 1024 * 1024;

/// A forwarded write that is waiting for the leader's response.
#[derive(Debug)]
struct Forwarded {
    leader: NodeId,
    command: Opaque,
    reply: Reply<Applied>,
}

/// The forwarded writes in flight, by ticket.
#[derive(Debug)]
pub(super) struct Forwards {
    /// The ID for the next forwarded write. It exceeds all tickets of earlier process incarnations,
    /// so that a late response to one of those cannot match a new request.
    next_ticket: u64,
    waiting: BTreeMap<u64, Forwarded>,
}

impl Forwards {
    pub(super) fn new(first_ticket: u64) -> Self {
        Self {
            next_ticket: first_ticket,
            waiting: BTreeMap::new(),
        }
    }
}

impl<C: ReplicatedLog> Driver<C> {
    /// Sends a client's write to the leader.
    pub(super) fn forward(&mut self, leader: NodeId, command: Opaque, reply: Reply<Applied>) {
        let ticket = self.forwards.next_ticket;
        let message = PeerMessage::Propose {
            ticket,
            command: command.clone(),
        };
        if self.parts.outbox.post(leader, message) {
            self.forwards.next_ticket += 1;
            let forwarded = Forwarded {
                leader,
                command,
                reply,
            };
            self.forwards.waiting.insert(ticket, forwarded);
            return;
        }
        let message = format!("the connection to the leader, node {leader}, is down or congested");
        let _ = reply.send(Err(self.definite_error(ErrorCode::NoLeader, message)));
    }

    /// Proposes a write that `node` forwarded to this node.
    pub(super) fn propose_for(&mut self, node: NodeId, ticket: u64, command: Opaque) {
        self.propose_encoded(command, ReplyTo::Peer { node, ticket });
    }

    /// Sends the result of a forwarded write back to `node`.
    pub(super) fn respond_to_peer(
        &mut self,
        node: NodeId,
        ticket: u64,
        result: &Result<Applied, ErrorInfo>,
    ) {
        let mut json = serde_json::to_vec(result).expect("the result serializes to JSON");
        if json.len() > RESPONSE_BYTES_MAX {
            let message = format!(
                "the write was applied, but its {}-byte response exceeds the \
                 {RESPONSE_BYTES_MAX}-byte limit for forwarded writes; send the request to the \
                 leader, or request less data",
                json.len()
            );
            let error = self.forward_failed(&message);
            let result: Result<Applied, ErrorInfo> = Err(error);
            json = serde_json::to_vec(&result).expect("the error serializes to JSON");
        }
        self.parts.outbox.post(
            node,
            PeerMessage::Proposed {
                ticket,
                result: Opaque::from(json),
            },
        );
    }

    /// Handles the leader's response to the forwarded write `ticket`.
    pub(super) fn forwarded(&mut self, from: NodeId, ticket: u64, result: &Opaque) {
        let forwarded = match self.forwards.waiting.entry(ticket) {
            Entry::Occupied(waiting) if waiting.get().leader == from => waiting.remove(),
            _ => return,
        };
        let result = serde_json::from_slice(result.as_bytes()).unwrap_or_else(|error| {
            Err(self.forward_failed(&format!("invalid response from the leader: {error}")))
        });
        let Forwarded { command, reply, .. } = forwarded;
        match result {
            Err(ErrorInfo {
                code: ErrorCode::TransferInProgress,
                term,
                ..
            }) => self.defer(command, ReplyTo::Client(reply), term.saturating_sub(1)),
            result => {
                let _ = reply.send(result);
            }
        }
    }

    /// Fails the writes in flight to node `to` after its connection broke. Their outcome is
    /// unknown.
    pub(super) fn forward_lost(&mut self, to: NodeId) {
        let lost: Vec<_> = self
            .forwards
            .waiting
            .extract_if(.., |_, forwarded| forwarded.leader == to)
            .collect();
        let leader = self.core.leader();
        let next = leader.filter(|&leader| leader != self.parts.id());
        for (_, forwarded) in lost {
            if let Some(next) = next
                && self.has_defect(SeededDefect::ForwardRetried)
            {
                self.forward(next, forwarded.command, forwarded.reply);
                continue;
            }
            let error = self.forward_failed("lost the connection to the leader");
            let _ = forwarded.reply.send(Err(error));
        }
    }

    fn forward_failed(&self, message: &str) -> ErrorInfo {
        self.term_and_leader()
            .error(ErrorCode::ForwardFailed, Stage::Unknown, message)
    }

    pub(super) fn abandon_forwards(&mut self) {
        for forwarded in mem::take(&mut self.forwards.waiting).into_values() {
            let message = "the node is shutting down";
            let error =
                self.term_and_leader()
                    .error(ErrorCode::ShuttingDown, Stage::Unknown, message);
            let _ = forwarded.reply.send(Err(error));
        }
    }
}
