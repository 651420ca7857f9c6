//! Reads the traces of all nodes of a cluster, and finds what must never be (Raft paper, figure
//! 3): the same that the simulation checks after every step, on real processes after the fact.
//!
//! It believes nothing about rules: it follows, line by line, what each node's log and disk have
//! become, who led, and what was applied, and compares. Lines are taken in the order of their
//! times; all processes of a machine share that clock.

mod activity;
pub(crate) mod clients;
mod elections;
mod files;
mod finding;
mod node;

use std::collections::{BTreeMap, BTreeSet};

pub use activity::Activity;
pub use files::{TraceError, Traces};
pub use finding::{Finding, Violation};

pub use crate::invariant::{Invariant, Rule};

use clients::ClientAudit;
use node::NodeTrace;

use super::event::{Event, HardStateView, Record, SnapshotSource, TracedEntry};
use crate::protocol::{Digest, Role, StateHash};
use crate::raft::monitor::{Lapse, LapseKind};
use crate::raft::{Index, LogId, NodeId, Term};

/// So many of the newest entries are compared, and of what came before them only that it is there:
/// a state carries the hash of all that led to it, so who differs there differs here, too.
const ENTRIES_MAX: u64 = 20_000;
/// Who breaks one rule may break it with each line: more findings are not kept.
pub const FINDINGS_MAX: usize = 1_000;

/// What was read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Audit {
    /// Lines.
    pub records: u64,
    /// Elections won.
    pub leaders: u64,
    /// Lives of nodes.
    pub lives: u64,
    /// Entries applied, on all nodes.
    pub applied: u64,
    /// Promises that left.
    pub promises: u64,
    /// Commits of leaders that were checked against the disks.
    pub commits: u64,
    /// What must not be: the first [`FINDINGS_MAX`].
    pub findings: Vec<Finding>,
}

/// Audits the traces of all nodes, in any order.
#[must_use]
pub fn audit(mut records: Vec<Record>) -> Audit {
    records.sort_by_key(|record| (record.time_ns, record.node, record.boot, record.seq));
    let mut auditor = Auditor::default();
    for record in &records {
        auditor.take(record);
    }
    auditor.finish().0
}

/// What the whole cluster has shown so far.
#[derive(Debug, Default)]
struct Auditor {
    audit: Audit,
    /// The first [`FINDINGS_MAX`].
    violations: Vec<Violation>,
    /// When the last line was written.
    now_ns: u64,
    /// The node whose line is being judged.
    node: NodeId,
    /// That line: a life of the node, and a number in it.
    at: (u64, u64),
    nodes: BTreeMap<NodeId, NodeTrace>,
    leaders: BTreeMap<Term, NodeId>,
    votes: BTreeMap<(NodeId, Term), NodeId>,
    /// Each entry's content, and the entry before it.
    entries: BTreeMap<LogId, (Digest, LogId)>,
    /// What was applied at each index, the term of the first to apply it, and the state then.
    applied: BTreeMap<Index, (LogId, Digest, StateHash, Term)>,
    /// Commits without a majority, until the next line of that node.
    unsettled: BTreeMap<NodeId, UnsettledCommit>,
    clients: ClientAudit,
    activity: Activity,
}

/// A commit that the configuration before it does not allow. With a joint configuration the next
/// one comes into effect, and may allow more at once: then the node's next line is that one.
#[derive(Debug)]
struct UnsettledCommit {
    /// Who had the entry on its disk.
    holders: BTreeSet<NodeId>,
    violation: Violation,
}

impl Auditor {
    /// What was read, and all that was found.
    fn finish(self) -> (Audit, Vec<Violation>) {
        let findings = self.violations.iter().map(Finding::from).collect();
        let audit = Audit {
            findings,
            ..self.audit
        };
        (audit, self.violations)
    }

    fn take(&mut self, record: &Record) {
        self.audit.records += 1;
        (self.node, self.at) = (record.node, (record.boot, record.seq));
        if record.time_ns < self.now_ns {
            let detail = "wrote a line long after its time".to_owned();
            self.find(Invariant::Complete, detail);
        }
        self.now_ns = record.time_ns;
        self.settle(&record.event);
        let node = self.nodes.entry(record.node).or_default();
        if let Err(detail) = node.follow(record) {
            self.find(Invariant::Complete, detail);
        }
        match &record.event {
            Event::Start {
                hard_state, last, ..
            } => {
                self.audit.lives += 1;
                self.clients.forget(record.node);
                self.check_memory(*hard_state);
                self.check_durable(*last);
            }
            Event::Role { role, term, .. } if *role == Role::Leader => self.lead(*term),
            Event::Append { prev, entries } => self.check_matching(*prev, entries),
            Event::Truncate { from } => self.check_truncation(*from),
            Event::Persisted {
                hard_state: Some(state),
                ..
            } => self.check_disk(*state),
            Event::Promise {
                to,
                kind,
                term,
                matched,
            } => self.promise(*to, kind, *term, *matched),
            Event::Commit { index } => {
                self.clients.commit(*index);
                self.check_commit(*index);
            }
            Event::Configuration { voters, outgoing } => {
                self.check_change();
                self.check_overlap(voters, outgoing);
            }
            Event::Apply { id, payload, state } => self.apply(*id, *payload, *state),
            Event::Snapshot {
                last,
                source: SnapshotSource::Received,
                ..
            } => self.check_kept(last.index.saturating_add(1)),
            Event::Snapshot {
                last,
                state: Some(state),
                ..
            } => self.check_snapshot(*last, *state),
            _ => {}
        }
        let node = self.nodes.get_mut(&record.node).expect("it was just there");
        self.activity.count(node, &record.event);
        node.update(record);
        if self.applied.len() as u64 > 2 * ENTRIES_MAX {
            self.forget_old();
        }
    }

    /// Memory does not grow with the run.
    fn forget_old(&mut self) {
        let Some((&newest, _)) = self.applied.last_key_value() else {
            return;
        };
        let oldest = newest.saturating_sub(ENTRIES_MAX);
        self.applied = self.applied.split_off(&oldest);
        self.entries.retain(|id, _| id.index >= oldest);
        for node in self.nodes.values_mut() {
            node.forget_before(oldest);
        }
    }

    /// What the node whose line is being judged had become before it.
    fn own(&self) -> &NodeTrace {
        &self.nodes[&self.node]
    }

    /// The line that is being judged breaks an invariant.
    fn find(&mut self, invariant: Invariant, detail: String) {
        self.note(self.violation(invariant, detail));
    }

    fn violation(&self, invariant: Invariant, detail: String) -> Violation {
        Violation {
            invariant,
            node: self.node,
            at: self.at,
            detail,
        }
    }

    fn note(&mut self, violation: Violation) {
        if self.violations.len() < FINDINGS_MAX {
            self.violations.push(violation);
        }
    }

    fn check_disk(&mut self, state: HardStateView) {
        let known = self.own().disk_state;
        let is_other_vote =
            state.term == known.term && known.vote.is_some() && state.vote != known.vote;
        if state.term < known.term || is_other_vote {
            let detail = format!("{state:?} goes over {known:?} on the disk");
            self.find(Invariant::Monotonic, detail);
        }
    }

    /// A new life finds the log as far as the last one told that it was durable.
    fn check_durable(&mut self, found: LogId) {
        if let Some(lost) = self.own().last_durable_after(found.index) {
            let detail = format!("begins with a log up to {found}, and had {lost} on its disk");
            self.find(Invariant::DurableStays, detail);
        }
    }

    fn lead(&mut self, term: Term) {
        let first = *self.leaders.entry(term).or_insert(self.node);
        if first != self.node {
            let detail = format!("leads term {term}, which node {first} has led");
            return self.find(Invariant::ElectionSafety, detail);
        }
        self.audit.leaders += 1;
        self.check_majority(term);
        let node = self.own();
        let applied = self.applied.iter();
        let missing = applied
            .filter(|(_, (_, _, _, by))| *by < term)
            .map(|(_, (id, ..))| *id)
            .find(|&id| !node.may_hold(id));
        if let Some(id) = missing {
            let detail = format!("leads term {term} without {id}, which was committed before");
            self.find(Invariant::LeaderCompleteness, detail);
        }
    }

    fn check_matching(&mut self, prev: LogId, entries: &[TracedEntry]) {
        let mut before = prev;
        for entry in entries {
            let id = LogId::new(entry.term, entry.index);
            let (payload, prior) = *self.entries.entry(id).or_insert((entry.payload, before));
            // A name with term 0 is one that the node no longer knew.
            let is_known = prior.term > 0 && before.term > 0;
            if payload != entry.payload || is_known && prior != before {
                let detail = format!(
                    "has {id} with {} behind {before}, and another with {payload} behind {prior}",
                    entry.payload
                );
                self.find(Invariant::LogMatching, detail);
            }
            if id.term < before.term {
                self.find(Invariant::TermsRise, format!("has {id} behind {before}"));
            }
            before = id;
        }
    }

    fn check_truncation(&mut self, from: Index) {
        if self.own().leads() {
            let detail = format!("cuts its log from {from} on while it leads");
            self.find(Invariant::LeaderAppendOnly, detail);
        }
        self.check_kept(from);
    }

    /// What is dropped from `from` on was not acknowledged to the leader of this term.
    fn check_kept(&mut self, from: Index) {
        let Some(matched) = self.own().acknowledged() else {
            return;
        };
        if from <= matched {
            let detail = format!("drops its log from {from} on, and has acknowledged {matched}");
            self.find(Invariant::KeepAcknowledged, detail);
        }
    }

    fn promise(&mut self, to: NodeId, kind: &str, term: Term, matched: Option<Index>) {
        if let Some(kind) = LapseKind::named(kind) {
            let lapse = Lapse {
                kind,
                peer: to,
                term,
                index: matched.unwrap_or(0),
            };
            return self.find(kind.invariant(), lapse.to_string());
        }
        if clients::KINDS.contains(&kind) {
            return self.answer(to, kind, LogId::new(term, matched.unwrap_or(0)));
        }
        self.audit.promises += 1;
        let Some(matched) = matched else {
            let candidate = if kind == "vote" { self.node } else { to };
            return self.promise_vote(candidate, term);
        };
        let (node, upto) = (self.own(), LogId::new(term, matched));
        if !node.has_durable(matched) && !node.had_durable(upto) {
            let detail = format!("acknowledges up to {matched}, which its disk has not");
            self.find(Invariant::PersistBeforePromise, detail);
        }
        self.check_acknowledged(to, upto);
    }

    /// What a follower acknowledges in a term is what its leader has there.
    fn check_acknowledged(&mut self, leader: NodeId, upto: LogId) {
        let (node, Some(leader)) = (self.own(), self.nodes.get(&leader)) else {
            return;
        };
        let leads = leader.leads() && leader.term == upto.term && node.term == upto.term;
        let (own, its) = (node.entry_at(upto.index), leader.entry_at(upto.index));
        if let (true, Some(own), Some(its)) = (leads, own, its)
            && own.term > 0
            && its.term > 0
            && own != its
        {
            let detail = format!("acknowledges {own}, where its leader has {its}");
            self.find(Invariant::AcknowledgeTheSame, detail);
        }
    }

    /// What a leader commits of its own term, a majority has on its disks.
    fn check_commit(&mut self, index: Index) {
        let node = self.own();
        let (true, Some(id)) = (node.leads(), node.entry_at(index)) else {
            return;
        };
        if id.term != node.term {
            // Until it led it was told, and may have heard more with the last vote.
            if id.term > 0 && !node.is_just_elected {
                let detail = format!("commits {id} by counting, and leads term {}", node.term);
                self.find(Invariant::CommitOwnTerm, detail);
            }
            return;
        }
        let holders = self.nodes.iter().filter(|(_, node)| node.has_on_disk(id));
        let holders: BTreeSet<NodeId> = holders.map(|(&node, _)| node).collect();
        self.audit.commits += 1;
        let Some((count, size)) = self
            .own()
            .halves()
            .find_map(|half| lacks_majority(half, &holders))
        else {
            return;
        };
        let detail = format!("commits {id}, which is on {count} of {size} disks");
        let violation = self.violation(Invariant::CommitOnQuorum, detail);
        self.unsettled
            .insert(self.node, UnsettledCommit { holders, violation });
    }

    /// Whether the last commit of this node was none, now that its next line is here.
    fn settle(&mut self, event: &Event) {
        if matches!(event, Event::Persisted { .. }) {
            // Of another thread, which knows nothing of it.
            return;
        }
        let Some(UnsettledCommit { holders, violation }) = self.unsettled.remove(&self.node) else {
            return;
        };
        let is_allowed = match event {
            Event::Configuration { voters, outgoing } => [voters, outgoing]
                .into_iter()
                .all(|half| half.is_empty() || lacks_majority(half, &holders).is_none()),
            _ => false,
        };
        if !is_allowed {
            self.note(violation);
        }
    }

    fn apply(&mut self, id: LogId, payload: Digest, state: StateHash) {
        self.audit.applied += 1;
        let node = self.own();
        if let Some(expected) = node.next_to_apply().filter(|&next| next != id.index) {
            let detail = format!("applies {id} where {expected} is next");
            self.find(Invariant::StateMachineSafety, detail);
        }
        if !self.own().has_durable(id.index) {
            let detail = format!("applies {id}, which its disk has not");
            self.find(Invariant::PersistBeforeApply, detail);
        }
        self.check_denied(id);
        let by = self.own().term;
        let known = self.applied.entry(id.index);
        let (first, carried, reached, _) = *known.or_insert((id, payload, state, by));
        if (first, carried, reached) != (id, payload, state) {
            let detail = format!(
                "applies {id} with {payload} and comes to {state:?}; another applied {first} with \
                 {carried} and came to {reached:?}"
            );
            self.find(Invariant::StateMachineSafety, detail);
        }
    }

    fn check_snapshot(&mut self, last: LogId, state: StateHash) {
        let Some((id, _, reached, _)) = self.applied.get(&last.index).copied() else {
            return;
        };
        if (id, reached) != (last, state) {
            let detail =
                format!("has a snapshot at {last} with {state:?}; {id} led to {reached:?}");
            self.find(Invariant::StateMachineSafety, detail);
        }
    }
}

/// How many of these are among the holders, and how many there are, where that is no majority.
fn lacks_majority(half: &[NodeId], holders: &BTreeSet<NodeId>) -> Option<(usize, usize)> {
    let count = half.iter().filter(|node| holders.contains(node)).count();
    (count <= half.len() / 2).then_some((count, half.len()))
}

#[cfg(test)]
mod tests;
