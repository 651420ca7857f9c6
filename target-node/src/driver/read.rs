//! Reads: at once from what is applied, or when the core says that it is new enough.

use std::collections::BTreeMap;
use std::mem;

use super::write::OUTSIDE;
use super::{Driver, EventLoop, ReplicatedLog, Reply};
use crate::defect::SeededDefect;
use crate::machine::Versioned;
use crate::protocol::{
    ChangesResponse, Consistency, DumpResponse, DumpedKey, ErrorCode, ErrorInfo, GetResponse, Meta,
};
use crate::raft::{Index, ReadMode, ReadyRead};
use crate::trace::audit::clients;

/// How often reads that nobody waits for any more are looked for, in ticks.
const SWEEP_TICKS: u64 = 100;

/// What to look at, and who wants to know.
#[derive(Debug)]
pub(crate) enum ReadRequest {
    /// One key.
    Key {
        key: String,
        reply: Reply<GetResponse>,
    },
    /// All that one key has held.
    Changes {
        key: String,
        reply: Reply<ChangesResponse>,
    },
    /// All keys that begin with this.
    Prefix {
        prefix: String,
        reply: Reply<DumpResponse>,
    },
}

impl ReadRequest {
    pub(super) fn refuse(self, error: ErrorInfo) {
        match self {
            Self::Key { reply, .. } => drop(reply.send(Err(error))),
            Self::Changes { reply, .. } => drop(reply.send(Err(error))),
            Self::Prefix { reply, .. } => drop(reply.send(Err(error))),
        }
    }

    fn is_abandoned(&self) -> bool {
        match self {
            Self::Key { reply, .. } => reply.is_closed(),
            Self::Changes { reply, .. } => reply.is_closed(),
            Self::Prefix { reply, .. } => reply.is_closed(),
        }
    }
}

/// Reads that wait for the core.
#[derive(Debug, Default)]
pub(super) struct PendingReads {
    /// They came in this round of the loop; the core will be asked once for all of a kind.
    gathered: Vec<(ReadMode, ReadRequest)>,
    /// By the core's name for them, each with the number of its question in the trace.
    waiting: BTreeMap<u64, (u64, Vec<ReadRequest>)>,
    /// How many questions there were.
    questions: u64,
    /// How many reads clients asked for.
    count: usize,
}

impl<C: ReplicatedLog> Driver<C> {
    /// A client's read; one that does not say how it is to be made is made as the flag says.
    pub(super) fn read(&mut self, consistency: Option<Consistency>, request: ReadRequest) {
        if self.reads_unasked() {
            return self.serve_read(request, None);
        }
        if self.is_outside() && !self.carries(SeededDefect::RemovedNodeServes) {
            // Also a read that may be old: it would grow older for ever.
            let refusal = self.refusal(ErrorCode::NotMember, OUTSIDE);
            return request.refuse(refusal);
        }
        self.reads.count += 1;
        let (default, count) = (self.parts.settings.default_read, self.reads.count);
        let mode = match consistency.unwrap_or_else(|| default.of(count)) {
            Consistency::Local => return self.serve_read(request, None),
            Consistency::Linearizable => ReadMode::Index,
            Consistency::Lease => ReadMode::Lease,
            Consistency::Log => ReadMode::Log,
        };
        self.reads.gathered.push((mode, request));
    }

    /// Asks the core about the reads of this round.
    pub(super) fn begin_reads(&mut self) {
        if self.reads.gathered.is_empty() {
            return;
        }
        let mut gathered = mem::take(&mut self.reads.gathered);
        for mode in [ReadMode::Index, ReadMode::Lease, ReadMode::Log] {
            let reads = gathered.extract_if(.., |(wanted, _)| *wanted == mode);
            let reads: Vec<ReadRequest> = reads.map(|(_, read)| read).collect();
            if !reads.is_empty() {
                self.begin(mode, reads);
            }
        }
    }

    fn begin(&mut self, mode: ReadMode, reads: Vec<ReadRequest>) {
        self.reads.questions += 1;
        let (question, term) = (self.reads.questions, self.core.term());
        // Before the core is asked: what is committed later need not be in the answer. Nor may its
        // lease have run out by then, so it learns the time only now.
        self.trace_client(clients::QUESTION, question, term, None);
        self.observe();
        match self.core.read(mode) {
            Ok(name) => {
                self.reads.waiting.insert(name, (question, reads));
            }
            Err(no_leader) => {
                for request in reads {
                    let message = no_leader.to_string();
                    request.refuse(self.refusal(ErrorCode::NoLeader, message));
                }
            }
        }
    }

    /// The state machine is new enough for these reads.
    pub(super) fn answer_read(&mut self, read: ReadyRead) {
        let Some((question, requests)) = self.reads.waiting.remove(&read.name) else {
            return;
        };
        self.check_read(read);
        let (term, index) = (self.core.term(), self.machine.index());
        self.trace_client(clients::ANSWER, question, term, Some(index));
        for request in requests {
            self.serve_read(request, Some(read.index));
        }
    }

    fn serve_read(&self, request: ReadRequest, read_index: Option<Index>) {
        let meta = Meta {
            node: self.parts.id(),
            term: self.core.term(),
            index: self.machine.index(),
            applied: self.machine.index(),
            leader: self.core.leader(),
            read_index,
            session_dup: false,
        };
        match request {
            ReadRequest::Key { key, reply } => {
                let found = self.machine.get(&key);
                let _ = reply.send(Ok(GetResponse {
                    found: found.is_some(),
                    value: found.map(|found| found.value.clone()),
                    create_index: found.map_or(0, |found| found.create_index),
                    mod_index: found.map_or(0, |found| found.mod_index),
                    version: found.map_or(0, |found| found.version),
                    meta,
                }));
            }
            ReadRequest::Changes { key, reply } => {
                let found = self.machine.get(&key);
                let values = found.map_or(Some(Vec::new()), Versioned::changes);
                let _ = reply.send(Ok(ChangesResponse { values, meta }));
            }
            ReadRequest::Prefix { prefix, reply } => {
                let keys = self.machine.scan(&prefix).map(|(key, found)| DumpedKey {
                    key: key.clone(),
                    value: found.value.clone(),
                    create_index: found.create_index,
                    mod_index: found.mod_index,
                    version: found.version,
                });
                let keys = keys.collect();
                let _ = reply.send(Ok(DumpResponse { keys, meta }));
            }
        }
    }

    /// Forgets reads whose clients have gone.
    pub(super) fn drop_abandoned_reads(&mut self) {
        if !self.now.is_multiple_of(SWEEP_TICKS) {
            return;
        }
        let is_abandoned = |_: &u64, (_, reads): &mut (u64, Vec<ReadRequest>)| {
            reads.retain(|request| !request.is_abandoned());
            reads.is_empty()
        };
        let abandoned: Vec<_> = self.reads.waiting.extract_if(.., is_abandoned).collect();
        for (name, _) in abandoned {
            self.core.cancel_read(name);
        }
    }

    pub(super) fn abort_reads(&mut self) {
        let waiting = mem::take(&mut self.reads.waiting).into_values();
        let waiting = waiting.flat_map(|(_, requests)| requests);
        let gathered = mem::take(&mut self.reads.gathered).into_iter();
        for request in waiting.chain(gathered.map(|(_, request)| request)) {
            let message = "the node is stopping";
            request.refuse(self.refusal(ErrorCode::ShuttingDown, message));
        }
    }
}
