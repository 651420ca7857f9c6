//! Reconstructs the state of one node from its trace records.

use std::collections::BTreeMap;

use super::super::event::{Event, HardStateView, Record, SnapshotSource};
use crate::protocol::Role;
use crate::raft::{Index, LogId, NodeId, Term};

/// An upper bound on the number of entries in a batch. A record that exceeds it is treated as a gap
/// in the trace.
const BATCH_MAX: u64 = 100_000;

/// The number of overwritten logs that are remembered, to validate acknowledgements that were sent
/// just after their entries were overwritten. Those for older logs were sent long ago.
const REPLACED_MAX: usize = 8;

/// The entry IDs of a log, as far as the trace reveals them.
#[derive(Clone, Debug, Default)]
struct TracedLog {
    /// The index up to which entries exist but may have unknown IDs.
    unknown_to: Index,
    entries: BTreeMap<Index, LogId>,
}

impl TracedLog {
    fn cut(&mut self, from: Index) {
        self.entries.split_off(&from);
        self.unknown_to = self.unknown_to.min(from.saturating_sub(1));
    }

    /// Replaces the entire log with a snapshot that ends at `last`.
    fn reset(&mut self, last: LogId) {
        self.entries.clear();
        self.unknown_to = last.index;
        self.entries.insert(last.index, last);
    }

    /// Discards the IDs of the entries before index `oldest`, but remembers that the entries exist.
    fn forget_before(&mut self, oldest: Index) {
        let kept = self.entries.split_off(&oldest);
        if let Some((&last, _)) = self.entries.last_key_value() {
            self.unknown_to = self.unknown_to.max(last);
        }
        self.entries = kept;
    }

    fn end(&self) -> Index {
        let last = self.entries.last_key_value().map_or(0, |(&index, _)| index);
        last.max(self.unknown_to)
    }

    fn may_hold(&self, id: LogId) -> bool {
        match self.entries.get(&id.index) {
            Some(&found) => found == id,
            None => id.index <= self.unknown_to,
        }
    }
}

/// The state of one node, reconstructed from its trace.
#[derive(Clone, Debug, Default)]
pub(super) struct NodeTrace {
    boot: u64,
    seq: u64,
    role: Option<Role>,
    pub(super) term: Term,
    voters: Vec<NodeId>,
    /// The outgoing voters of a joint configuration. Empty otherwise.
    outgoing: Vec<NodeId>,
    log: TracedLog,
    disk: TracedLog,
    /// The last index of each log that was overwritten on disk, keyed by the term of its last
    /// entry.
    replaced: BTreeMap<Term, Index>,
    pub(super) disk_state: HardStateView,
    applied: Option<Index>,
    /// The term and the highest index of the node's latest acknowledgements to a leader.
    acknowledged: (Term, Index),
    /// Whether the node has become leader and has not appended an entry yet. Records up to that
    /// append belong to the same step as the election.
    pub(super) is_just_elected: bool,
    /// Whether the node has committed an entry of its own term since it became leader.
    pub(super) has_committed: bool,
    /// Whether the initial records, which describe the node's state when tracing began, have ended.
    pub(super) is_initialized: bool,
    /// The last term in which the node was a candidate.
    campaigned: Term,
    /// The term of the node's last vote for another node, and its own last entry at that time.
    ballot: Option<(Term, LogId)>,
}

impl NodeTrace {
    /// Checks that `record` directly follows the node's previous record.
    pub(super) fn follow(&mut self, record: &Record) -> Result<(), String> {
        let expected = if record.boot == self.boot {
            self.seq.saturating_add(1)
        } else {
            1
        };
        let is_next = record.seq == expected && record.boot >= self.boot;
        (self.boot, self.seq) = (record.boot, record.seq);
        if is_next {
            Ok(())
        } else {
            Err(format!("is missing record {expected} from its trace"))
        }
    }

    /// Updates the reconstructed state with `record`.
    pub(super) fn update(&mut self, record: &Record) {
        // The election step includes the effects of the last vote and ends with the first append.
        self.is_just_elected &= !matches!(record.event, Event::Append { .. });
        match &record.event {
            Event::Start {
                hard_state,
                base,
                last,
                voters,
                ..
            } => self.start(*hard_state, *base, *last, voters),
            Event::Role { role, term, .. } => {
                self.is_just_elected = *role == Role::Leader && !self.is_leader();
                self.has_committed &= !self.is_just_elected;
                (self.role, self.term) = (Some(*role), *term);
            }
            Event::Term { term } => self.term = *term,
            Event::Append { entries, .. } => {
                for entry in entries {
                    let id = LogId::new(entry.term, entry.index);
                    self.log.entries.insert(entry.index, id);
                }
            }
            Event::Truncate { from } => self.log.cut(*from),
            Event::Snapshot {
                last,
                source: SnapshotSource::Received,
                ..
            } => self.log.reset(*last),
            Event::Snapshot {
                last,
                source: SnapshotSource::Restored,
                ..
            } => self.applied = Some(last.index),
            Event::Persisted {
                hard_state,
                truncated,
                installed,
                last,
                ..
            } => self.persist(*hard_state, *truncated, *installed, *last),
            Event::Apply { id, .. } => self.applied = Some(id.index),
            Event::Configuration { voters, outgoing } => {
                self.voters.clone_from(voters);
                self.outgoing.clone_from(outgoing);
                self.is_initialized = true;
            }
            Event::Commit { index } => {
                let entry = self.entry_at(*index);
                self.has_committed |= entry.is_none_or(|id| id.term == self.term);
            }
            Event::Promise {
                kind,
                term,
                matched: Some(matched),
                ..
            } if kind == "append_response" => self.acknowledge(*term, *matched),
            Event::Vote { term, candidate } if self.is_initialized => {
                if *candidate == record.node {
                    self.campaigned = *term;
                } else {
                    self.ballot = self.last_before(*term).map(|last| (*term, last));
                }
            }
            Event::Vote { .. } | Event::Promise { .. } | Event::Snapshot { .. } => {}
        }
    }

    /// Returns the last persisted entry after `index` that is not about to be truncated.
    pub(super) fn last_durable_after(&self, index: Index) -> Option<LogId> {
        let later = self.disk.entries.range(index.saturating_add(1)..);
        let is_retained = |id: &&LogId| id.term > 0 && self.log.entries.get(&id.index) == Some(*id);
        later.map(|(_, id)| id).rfind(is_retained).copied()
    }

    fn acknowledge(&mut self, term: Term, matched: Index) {
        let (acknowledged_term, upto) = self.acknowledged;
        let upto = if acknowledged_term == term {
            upto.max(matched)
        } else {
            matched
        };
        self.acknowledged = (term, upto);
    }

    /// Resets the state when the process restarts, or when tracing is enabled in a running process.
    fn start(&mut self, state: HardStateView, base: LogId, last: LogId, voters: &[NodeId]) {
        (self.role, self.is_initialized, self.ballot) = (None, false, None);
        self.term = state.term;
        self.disk_state = state;
        self.voters = voters.to_vec();
        self.outgoing = Vec::new();
        self.applied = None;
        let mut found = self.recover(last);
        found.unknown_to = found.unknown_to.max(base.index);
        self.log = found.clone();
        self.disk = found;
    }

    /// Infers the entry IDs of a recovered log that ends at `last`. The log is either the previous
    /// in-memory log, if all of it was written, or the durable log followed by entries that were
    /// written but not yet traced as durable. If neither matches, only its length is known.
    fn recover(&self, last: LogId) -> TracedLog {
        let mut disk = self.disk.clone();
        let written = self.log.entries.range(disk.end().saturating_add(1)..);
        disk.entries
            .extend(written.map(|(&index, &id)| (index, id)));
        // By Log Matching, a candidate that contains `last` also has the right earlier entries.
        for mut candidate_log in [self.log.clone(), disk] {
            candidate_log.cut(last.index.saturating_add(1));
            if candidate_log.end() == last.index && candidate_log.may_hold(last) {
                return candidate_log;
            }
        }
        TracedLog {
            unknown_to: last.index,
            entries: BTreeMap::new(),
        }
    }

    fn persist(
        &mut self,
        state: Option<HardStateView>,
        truncated: Option<Index>,
        installed: Option<LogId>,
        last: Option<LogId>,
    ) {
        self.disk_state = state.unwrap_or(self.disk_state);
        if truncated.is_some() || installed.is_some() {
            self.remember_replaced();
        }
        if let Some(from) = truncated {
            self.disk.cut(from);
        }
        if let Some(last) = installed {
            self.disk.reset(last);
        }
        let Some(last) = last else { return };
        // Take the IDs of the persisted entries from the in-memory log, which has the traced
        // appends. That log may have been truncated since the batch was written.
        let next = self.disk.end().saturating_add(1);
        if last.index.saturating_sub(next) > BATCH_MAX {
            self.disk.unknown_to = last.index;
        }
        // If the in-memory log lacks `last`, its entries may be newer than the batch.
        let is_traced = self.log.entries.get(&last.index) == Some(&last);
        for index in next.max(self.disk.unknown_to)..=last.index {
            let traced = self.log.entries.get(&index).copied();
            let id = traced.filter(|_| is_traced).unwrap_or(LogId::new(0, index));
            self.disk.entries.insert(index, id);
        }
        self.disk.entries.insert(last.index, last);
    }

    fn remember_replaced(&mut self) {
        if let Some(last) = self.disk.entries.values().next_back() {
            let end = self.replaced.entry(last.term).or_default();
            *end = last.index.max(*end);
        }
        while self.replaced.len() > REPLACED_MAX {
            self.replaced.pop_first();
        }
    }

    /// Discards the IDs of the entries before index `oldest`.
    pub(super) fn forget_before(&mut self, oldest: Index) {
        self.log.forget_before(oldest);
        self.disk.forget_before(oldest);
    }

    pub(super) fn is_leader(&self) -> bool {
        self.role == Some(Role::Leader)
    }

    /// Returns the voter sets that each require a majority: two in a joint configuration, else one.
    pub(super) fn voter_sets(&self) -> impl Iterator<Item = &[NodeId]> {
        let voter_sets = [&self.voters[..], &self.outgoing[..]];
        voter_sets.into_iter().filter(|voters| !voters.is_empty())
    }

    pub(super) fn entry_at(&self, index: Index) -> Option<LogId> {
        self.log.entries.get(&index).copied()
    }

    /// Returns the last log entry with a term lower than `term`, or `None` if its ID is unknown.
    pub(super) fn last_before(&self, term: Term) -> Option<LogId> {
        let mut entries = self.log.entries.values().rev();
        let last = entries.find(|id| id.term < term);
        match last {
            Some(id) => (id.term > 0 && id.index >= self.log.unknown_to).then_some(*id),
            None => (self.log.unknown_to == 0).then_some(LogId::ZERO),
        }
    }

    /// Returns the highest index that the node has acknowledged in its current term.
    pub(super) fn acknowledged(&self) -> Option<Index> {
        let (term, upto) = self.acknowledged;
        (term == self.term).then_some(upto)
    }

    /// Returns true if the node is a candidate or the leader in `term`. Its entries from earlier
    /// terms are then the same as when it requested votes.
    pub(super) fn campaigns_in(&self, term: Term) -> bool {
        let is_campaigning = matches!(self.role, Some(Role::Candidate | Role::Leader));
        is_campaigning && self.term == term
    }

    /// Returns the node's last log entry at the time when it voted for another node in `term`.
    pub(super) fn ballot(&self, term: Term) -> Option<LogId> {
        self.ballot
            .filter(|(acknowledged_term, _)| *acknowledged_term == term)
            .map(|(_, last)| last)
    }

    /// Returns true if the trace includes the node's campaign in `term`.
    pub(super) fn has_campaigned(&self, term: Term) -> bool {
        self.campaigned == term
    }

    /// Returns true unless the log is known not to contain `id`.
    pub(super) fn may_hold(&self, id: LogId) -> bool {
        self.log.may_hold(id)
    }

    /// Returns true if the node has persisted an entry at `index`.
    pub(super) fn has_durable(&self, index: Index) -> bool {
        index <= self.disk.end()
    }

    /// Returns true if the node had persisted `upto` before a later leader overwrote it.
    ///
    /// An acknowledgement is sent in the step after its batch becomes durable. The log writer does
    /// not wait for that step, so it may already have written a batch that truncates the entry.
    pub(super) fn had_durable(&self, upto: LogId) -> bool {
        let mut replaced = self.replaced.range(..=upto.term);
        upto.term < self.term && replaced.any(|(_, end)| upto.index <= *end)
    }

    /// Returns true if the node has persisted `id`, or an entry with an unknown ID at that index.
    pub(super) fn has_on_disk(&self, id: LogId) -> bool {
        let found = self.disk.entries.get(&id.index);
        found.map_or(id.index <= self.disk.unknown_to, |found| {
            *found == id || found.term == 0
        })
    }

    /// Returns the next index to apply, or `None` if this incarnation has not applied anything yet.
    pub(super) fn next_to_apply(&self) -> Option<Index> {
        self.applied.map(|applied| applied.saturating_add(1))
    }
}
