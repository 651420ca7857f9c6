//! Audits the responses to clients' reads and writes.

use super::{Auditor, Invariant, describe};
use crate::raft::{Index, LogId, NodeId};
use std::collections::{BTreeMap, BTreeSet};

/// The record kind for the start of a read. `to` is the read's ID on the node.
pub(crate) const QUESTION: &str = "question";
/// The record kind for the response to a read. `matched` is the index at which it was served.
pub(crate) const ANSWER: &str = "answer";
/// The record kind for a successful write. `term` and `matched` identify the client's entry.
pub(crate) const ACKNOWLEDGEMENT: &str = "acknowledgement";
/// The record kind for a write reported as definitely failed. `term` and `matched` identify the
/// client's entry, which must never be committed.
pub(crate) const DENIAL: &str = "denial";

/// The kinds of [`Promise`](crate::trace::Event::Promise) records that concern clients, not peers.
pub(super) const KINDS: [&str; 4] = [QUESTION, ANSWER, ACKNOWLEDGEMENT, DENIAL];

/// The maximum number of pending reads that are tracked. Some reads never get a response.
const PENDING_READS_MAX: usize = 10_000;
/// The maximum number of definitely failed writes that are tracked.
const DENIED_MAX: usize = 10_000;

/// The state needed to audit responses to clients.
#[derive(Debug, Default)]
pub(super) struct ClientAudit {
    /// The highest commit index on any node.
    committed: Index,
    /// The value of `committed` when each pending read started, by node, incarnation and read ID.
    pending_reads: BTreeMap<(NodeId, u64, u64), Index>,
    denied: BTreeSet<LogId>,
}

impl ClientAudit {
    /// Discards the pending reads of `node` after it restarts.
    pub(super) fn discard_reads(&mut self, node: NodeId) {
        self.pending_reads.retain(|(of, _, _), _| *of != node);
    }

    pub(super) fn commit(&mut self, index: Index) {
        self.committed = self.committed.max(index);
    }
}

impl Auditor {
    pub(super) fn check_client_record(&mut self, number: u64, kind: &str, entry: LogId) {
        let (boot, _) = self.at;
        let read = (self.node, boot, number);
        match kind {
            QUESTION => {
                self.clients
                    .pending_reads
                    .insert(read, self.clients.committed);
                if self.clients.pending_reads.len() > PENDING_READS_MAX {
                    self.clients.pending_reads.pop_first();
                }
            }
            ANSWER => {
                let floor = self.clients.pending_reads.remove(&read);
                if let Some(committed) = floor.filter(|committed| entry.index < *committed) {
                    let detail = format!(
                        "serves a stale read at index {}, although index {committed} was \
                         committed before the read started",
                        entry.index
                    );
                    self.report(Invariant::FreshRead, detail);
                }
            }
            ACKNOWLEDGEMENT => self.acknowledge(entry),
            _ => {
                self.clients.denied.insert(entry);
                if self.clients.denied.len() > DENIED_MAX {
                    self.clients.denied.pop_first();
                }
                if self
                    .applied
                    .get(&entry.index)
                    .is_some_and(|(id, ..)| *id == entry)
                {
                    self.check_denied(entry);
                }
            }
        }
    }

    fn acknowledge(&mut self, entry: LogId) {
        let oldest = self
            .applied
            .first_key_value()
            .map_or(0, |(index, _)| *index);
        if entry.index < oldest {
            // The audit has already discarded this entry.
            return;
        }
        let applied = self.applied.get(&entry.index).map(|(id, ..)| *id);
        let write = describe::entry(entry);
        let detail = match applied {
            Some(id) if id == entry => return,
            Some(id) => format!(
                "responds to the write in {write} with the result of {}",
                describe::entry(id)
            ),
            None => format!("acknowledges the write in {write}, which no node has applied"),
        };
        self.report(Invariant::TrueAnswer, detail);
    }

    /// Checks that the applied entry `id` was not reported to its client as definitely failed.
    pub(super) fn check_denied(&mut self, id: LogId) {
        if self.clients.denied.contains(&id) {
            let entry = describe::entry(id);
            let detail =
                format!("shows that {entry} was both applied and reported to its client as failed");
            self.report(Invariant::TrueAnswer, detail);
        }
    }
}
