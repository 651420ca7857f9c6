//! What one node has become, line by line.

use std::collections::BTreeMap;

use super::super::event::{Event, HardStateView, Record, SnapshotSource};
use crate::protocol::Role;
use crate::raft::{Index, LogId, NodeId, Term};

/// No batch has as many entries: a line that says so is taken for a gap in what was told.
const BATCH_MAX: u64 = 100_000;

/// What was said of earlier logs than so many has left long ago.
const REPLACED_MAX: usize = 8;

/// A log: the names of its entries, as far as they were told.
#[derive(Clone, Debug, Default)]
struct TracedLog {
    /// Everything up to here is there, but its names may be unknown.
    unknown_to: Index,
    entries: BTreeMap<Index, LogId>,
}

impl TracedLog {
    fn cut(&mut self, from: Index) {
        self.entries.split_off(&from);
        self.unknown_to = self.unknown_to.min(from.saturating_sub(1));
    }

    /// A snapshot stands for everything up to here, and nothing is behind it.
    fn reset(&mut self, last: LogId) {
        self.entries.clear();
        self.unknown_to = last.index;
        self.entries.insert(last.index, last);
    }

    /// What is before this is there, under names that are not known any more.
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

/// What one node has become.
#[derive(Clone, Debug, Default)]
pub(super) struct NodeTrace {
    boot: u64,
    seq: u64,
    role: Option<Role>,
    pub(super) term: Term,
    voters: Vec<NodeId>,
    /// The other half of a joint configuration; else empty.
    outgoing: Vec<NodeId>,
    log: TracedLog,
    disk: TracedLog,
    /// By the term of its last entry, how far each log reached that the disk has replaced.
    replaced: BTreeMap<Term, Index>,
    pub(super) disk_state: HardStateView,
    applied: Option<Index>,
    /// In which term it last acknowledged its leader's log, and how far.
    acknowledged: (Term, Index),
    /// It has just begun to lead, and appended nothing yet: its lines until then are of one moment.
    pub(super) is_just_elected: bool,
    /// Since it leads, an entry of its own term was committed.
    pub(super) has_committed: bool,
    /// The first lines are over, which tell what the node was when its trace began.
    pub(super) is_introduced: bool,
    /// The last term in which it wanted to lead.
    campaigned: Term,
    /// In which term it last voted for another, and how its own log ended then.
    ballot: Option<(Term, LogId)>,
}

impl NodeTrace {
    /// Whether a line follows the one before.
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
            Err(format!("line {expected} is missing"))
        }
    }

    /// Takes in what a line says.
    pub(super) fn update(&mut self, record: &Record) {
        // What it learned with the last vote stands in the same turn, which its first entry ends.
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
                self.is_just_elected = *role == Role::Leader && !self.leads();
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
                self.is_introduced = true;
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
            Event::Vote { term, candidate } if self.is_introduced => {
                if *candidate == record.node {
                    self.campaigned = *term;
                } else {
                    self.ballot = self.last_before(*term).map(|last| (*term, last));
                }
            }
            Event::Vote { .. } | Event::Promise { .. } | Event::Snapshot { .. } => {}
        }
    }

    /// The last entry behind `index` that its disk has, and that was not to be cut.
    pub(super) fn last_durable_after(&self, index: Index) -> Option<LogId> {
        let behind = self.disk.entries.range(index.saturating_add(1)..);
        let stands = |id: &&LogId| id.term > 0 && self.log.entries.get(&id.index) == Some(*id);
        behind.map(|(_, id)| id).rfind(stands).copied()
    }

    fn acknowledge(&mut self, term: Term, matched: Index) {
        let (of, upto) = self.acknowledged;
        let upto = if of == term {
            upto.max(matched)
        } else {
            matched
        };
        self.acknowledged = (term, upto);
    }

    /// A new life, or a trace that begins within one.
    fn start(&mut self, state: HardStateView, base: LogId, last: LogId, voters: &[NodeId]) {
        (self.role, self.is_introduced, self.ballot) = (None, false, None);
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

    /// The names of the log that a new life found, which ends with `last`: those on the disk, and
    /// behind them what was written and not yet told to be durable; or what the log had become, if
    /// all of that was written. Of a log that was never told, only that it is there.
    fn recover(&self, last: LogId) -> TracedLog {
        let mut disk = self.disk.clone();
        let written = self.log.entries.range(disk.end().saturating_add(1)..);
        disk.entries
            .extend(written.map(|(&index, &id)| (index, id)));
        // If the log ends so, all before that is what it had become.
        for mut names in [self.log.clone(), disk] {
            names.cut(last.index.saturating_add(1));
            if names.end() == last.index && names.may_hold(last) {
                return names;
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
        // The log may have been cut since, but not before what is on the disk now was written:
        // names that it no longer has were told when they were appended.
        let next = self.disk.end().saturating_add(1);
        if last.index.saturating_sub(next) > BATCH_MAX {
            self.disk.unknown_to = last.index;
        }
        // What stands there now may have come later.
        let is_told = self.log.entries.get(&last.index) == Some(&last);
        for index in next.max(self.disk.unknown_to)..=last.index {
            let told = self.log.entries.get(&index).copied();
            let id = told.filter(|_| is_told).unwrap_or(LogId::new(0, index));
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

    /// Forgets the names of entries before this one.
    pub(super) fn forget_before(&mut self, oldest: Index) {
        self.log.forget_before(oldest);
        self.disk.forget_before(oldest);
    }

    pub(super) fn leads(&self) -> bool {
        self.role == Some(Role::Leader)
    }

    /// Each group of which a majority has to agree.
    pub(super) fn halves(&self) -> impl Iterator<Item = &[NodeId]> {
        let halves = [&self.voters[..], &self.outgoing[..]];
        halves.into_iter().filter(|half| !half.is_empty())
    }

    pub(super) fn entry_at(&self, index: Index) -> Option<LogId> {
        self.log.entries.get(&index).copied()
    }

    /// The last entry of its log that is of an earlier term than that, where its name is known.
    pub(super) fn last_before(&self, term: Term) -> Option<LogId> {
        let mut entries = self.log.entries.values().rev();
        let last = entries.find(|id| id.term < term);
        match last {
            Some(id) => (id.term > 0 && id.index >= self.log.unknown_to).then_some(*id),
            None => (self.log.unknown_to == 0).then_some(LogId::ZERO),
        }
    }

    /// Up to where it has acknowledged its log in the term that it is in.
    pub(super) fn acknowledged(&self) -> Option<Index> {
        let (term, upto) = self.acknowledged;
        (term == self.term).then_some(upto)
    }

    /// True while it wants to lead in that term, or does: its log stays as it was when it asked.
    pub(super) fn campaigns_in(&self, term: Term) -> bool {
        let is_it = matches!(self.role, Some(Role::Candidate | Role::Leader));
        is_it && self.term == term
    }

    /// How its log ended when it voted for another in that term.
    pub(super) fn ballot(&self, term: Term) -> Option<LogId> {
        self.ballot
            .filter(|(of, _)| *of == term)
            .map(|(_, last)| last)
    }

    /// True where its trace tells of its campaign in that term.
    pub(super) fn has_campaigned(&self, term: Term) -> bool {
        self.campaigned == term
    }

    /// False where the log certainly does not have the entry.
    pub(super) fn may_hold(&self, id: LogId) -> bool {
        self.log.may_hold(id)
    }

    /// True where the disk has something at this index.
    pub(super) fn has_durable(&self, index: Index) -> bool {
        index <= self.disk.end()
    }

    /// True where the disk had something at this index before a later leader's log replaced it.
    ///
    /// An acknowledgement waits until the disk has its batch, and goes out in the node's next turn.
    /// The disk does not wait for that, and may have written the next batch by then.
    pub(super) fn had_durable(&self, upto: LogId) -> bool {
        let mut replaced = self.replaced.range(..=upto.term);
        upto.term < self.term && replaced.any(|(_, end)| upto.index <= *end)
    }

    /// True where the disk has this entry, as far as its name was told.
    pub(super) fn has_on_disk(&self, id: LogId) -> bool {
        let found = self.disk.entries.get(&id.index);
        found.map_or(id.index <= self.disk.unknown_to, |found| {
            *found == id || found.term == 0
        })
    }

    /// The index that has to be applied next, where one was applied in this life.
    pub(super) fn next_to_apply(&self) -> Option<Index> {
        self.applied.map(|applied| applied.saturating_add(1))
    }
}
