//! Derives what all log checks share, the fate of each message and the order of each log, and
//! collects their anomalies.

use super::facts::{Cited, Entry, LOST, LogAnomaly, LogSummary, LogViolation, UNSEEN};
use super::history::{Clock, Id, LogHistory, Start};
use crate::anomaly::Scope;
use crate::anomaly::facts::Client;
use crate::check::file_state::FileState;
use crate::finding::Anomaly;
use crate::history::Position;
use crate::indirect::SortIndirectly;

/// The maximum number of anomalies of each kind that are listed.
const LISTED_MAX: u64 = 1_000;

/// The evidence on one message.
#[derive(Clone, Copy, Default)]
pub(super) struct Fate {
    /// The first successful poll that returned it.
    pub(super) reader: Option<Id>,
    /// The successful send or poll of it that completed first.
    pub(super) proof: Option<Id>,
    /// True if its send succeeded, or is indeterminate and one of its messages was polled.
    pub(super) is_committed: bool,
    /// True if a complete read in the final phase returned it.
    pub(super) is_in_final_read: bool,
    /// Its record with the lowest offset.
    pub(super) record: Option<Id>,
}

/// A history, and the logs that it implies.
pub(super) struct Analysis<'h> {
    pub(super) history: &'h LogHistory,
    pub(super) clock: Clock,
    fates: Vec<Fate>,
    /// For each record, the committed send or else the first poll that reported it.
    witnesses: Vec<Option<Id>>,
    /// For each key, its records that have a witness, by offset.
    pub(super) logs: Vec<Vec<Id>>,
    /// For each key, the successful complete read in the final phase that began last.
    pub(super) final_reads: Vec<Option<Id>>,
}

impl<'h> Analysis<'h> {
    pub(super) fn new(history: &'h LogHistory, clock: Clock) -> Self {
        let mut analysis = Analysis {
            history,
            clock,
            fates: vec![Fate::default(); history.messages.len()],
            witnesses: vec![None; history.records.len()],
            logs: vec![Vec::new(); history.keys.len()],
            final_reads: vec![None; history.keys.len()],
        };
        analysis.add_polls();
        analysis.add_sends();
        for (id, record) in (0..).zip(&history.records) {
            if analysis.witnesses[id as usize].is_some() {
                analysis.logs[history.message(record.message).key as usize].push(id);
            }
        }
        for log in &mut analysis.logs {
            log.sort_indirectly(|id| history.record(*id).offset);
            for id in log {
                let fate = &mut analysis.fates[history.record(*id).message as usize];
                fate.record.get_or_insert(*id);
            }
        }
        analysis
    }

    /// Adds the records of all polls. Even a poll in a failed transaction must return real ones.
    fn add_polls(&mut self) {
        let history = self.history;
        for (id, operation) in history.all() {
            for batch in history.batches_of(operation) {
                let is_final = operation.is_final && batch.start == Start::Complete;
                let last = self.final_reads[batch.key as usize];
                if is_final && last.is_none_or(|last| self.start(last) < self.start(id)) {
                    self.final_reads[batch.key as usize] = Some(id);
                }
                for record in history.records_of(batch) {
                    self.witnesses[*record as usize].get_or_insert(id);
                    if operation.is_ok() {
                        let message = history.record(*record).message;
                        let fate = self.prove(message, id);
                        fate.reader.get_or_insert(id);
                        fate.is_in_final_read |= is_final;
                    }
                }
            }
        }
    }

    fn add_sends(&mut self) {
        let history = self.history;
        for (id, operation) in history.all() {
            let sent = history.sent_by(operation);
            let is_polled = sent.iter().any(|one| self.fate(*one).reader.is_some());
            if operation.has_failed() || !operation.is_ok() && !is_polled {
                continue;
            }
            for message in sent {
                self.fates[*message as usize].is_committed = true;
                if operation.is_ok() {
                    self.prove(*message, id);
                }
                if let Some(record) = history.message(*message).receipt {
                    self.witnesses[record as usize] = Some(id);
                }
            }
        }
    }

    /// Records that the successful `operation` shows that `message` is in its log.
    fn prove(&mut self, message: Id, operation: Id) -> &mut Fate {
        let first = self.fate(message).proof;
        if first.is_none_or(|first| self.end(operation) < self.end(first)) {
            self.fates[message as usize].proof = Some(operation);
        }
        &mut self.fates[message as usize]
    }

    pub(super) fn start(&self, operation: Id) -> u64 {
        self.clock.start(self.history.operation(operation))
    }

    pub(super) fn end(&self, operation: Id) -> u64 {
        self.clock.end(self.history.operation(operation))
    }

    pub(super) fn fate(&self, message: Id) -> &Fate {
        &self.fates[message as usize]
    }

    /// Returns the operation that reported `record`, which must be in one of the logs.
    pub(super) fn witness(&self, record: Id) -> Id {
        self.witnesses[record as usize].expect("every record in a log has a witness")
    }

    pub(super) fn offset(&self, record: Id) -> i64 {
        self.history.record(record).offset
    }

    /// Returns the record of a sent `message`: the one that its send reported, or else the first.
    pub(super) fn placement(&self, message: Id) -> Option<Id> {
        let receipt = self.history.message(message).receipt;
        let receipt = receipt.filter(|record| self.witnesses[*record as usize].is_some());
        receipt.or(self.fate(message).record)
    }

    /// Returns a final read that began after `message` was known to be in its log, if no final read
    /// has the message.
    pub(super) fn proof_of_loss(&self, message: Id) -> Option<Id> {
        let fate = self.fate(message);
        let proof = fate
            .proof
            .filter(|_| fate.is_committed && !fate.is_in_final_read)?;
        let read = self.final_reads[self.history.message(message).key as usize]?;
        (self.end(proof) < self.start(read)).then_some(read)
    }

    pub(super) fn entry(&self, record: Id) -> Entry {
        let record = self.history.record(record);
        Entry {
            message: self.history.message(record.message).value.clone(),
            offset: Some(record.offset),
        }
    }

    pub(super) fn message_entry(&self, message: Id) -> Entry {
        Entry {
            message: self.history.message(message).value.clone(),
            offset: self.placement(message).map(|record| self.offset(record)),
        }
    }
}

/// The counts and the anomalies that the checks have found so far.
pub(super) struct Report<'a> {
    history: &'a LogHistory,
    file: &'a FileState,
    pub(super) summary: LogSummary,
    pub(super) anomalies: Vec<Anomaly>,
}

impl<'a> Report<'a> {
    pub(super) fn new(analysis: &Analysis<'a>, file: &'a FileState, scope: Scope) -> Self {
        let count = |is: fn(&&Fate) -> bool| analysis.fates.iter().filter(is).count() as u64;
        Report {
            history: analysis.history,
            file,
            summary: LogSummary {
                scope,
                keys: analysis.history.keys.len(),
                messages: count(|fate| fate.is_committed),
                polled: count(|fate| fate.reader.is_some()),
                ..LogSummary::default()
            },
            anomalies: Vec::new(),
        }
    }

    /// Returns the display form of `key`, or `None` if the history has no keys.
    pub(super) fn key(&self, key: Id) -> Option<String> {
        let name = Some(&self.history.keys[key as usize]).filter(|name| !name.is_empty())?;
        (self.file.format_key)(name)
    }

    /// Counts and lists `violation`, unless it is outside the scope of the check.
    pub(super) fn push(&mut self, key: Id, operations: &[Id], violation: LogViolation) {
        let kind = violation.kind();
        let is_loss = [LOST, UNSEEN].contains(&kind);
        match self.summary.scope {
            Scope::Durability if !is_loss => return,
            Scope::Contents if is_loss => return,
            _ => {}
        }
        let count = self.summary.violations.entry(kind).or_default();
        *count += 1;
        if *count > LISTED_MAX {
            return;
        }
        let facts = LogAnomaly {
            key: self.key(key),
            violation,
            operations: operations.iter().map(|id| self.cite(*id)).collect(),
        };
        let mut anomaly = Anomaly::new(kind, &facts).with_key(facts.key.clone());
        for (at, id) in operations.iter().enumerate() {
            if !operations[..at].contains(id) {
                anomaly.events.push(self.history.operation(*id).index);
                anomaly.lines.push(self.history.operation(*id).line);
            }
        }
        self.anomalies.push(anomaly);
    }

    fn cite(&self, id: Id) -> Cited {
        let operation = self.history.operation(id);
        Cited {
            process: Client::new(self.file.names(), operation.process),
            f: operation.f,
            position: if self.file.source.has_lines() {
                Position::Line(operation.line)
            } else {
                Position::Index(operation.index)
            },
        }
    }
}
