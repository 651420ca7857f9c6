//! Checks the traces of a real cluster against Raft's invariants (Raft paper, figure 3), which the
//! simulation also checks after every step.
//!
//! The audit does not rely on the nodes' own logic. It replays the records to reconstruct each
//! node's log, disk, role and applied entries, and compares the nodes with each other. Records are
//! merged by timestamp, which is possible because all processes on a machine share the monotonic
//! clock.

mod activity;
pub(crate) mod clients;
mod describe;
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

/// The minimum number of recent entries that are kept for comparison. For older entries, only their
/// presence is tracked. The state hash covers all earlier entries, so an old divergence still shows
/// in recent ones.
const ENTRIES_MAX: u64 = 20_000;
/// The maximum number of findings that an audit keeps. A faulty node can cause one per record.
pub const FINDINGS_MAX: usize = 1_000;

/// The statistics and findings of a trace audit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Audit {
    /// The number of records read.
    pub records: u64,
    /// The number of elections won.
    pub leaders: u64,
    /// The number of process incarnations, summed over all nodes.
    pub lives: u64,
    /// The number of entries applied, summed over all nodes.
    pub applied: u64,
    /// The number of votes and append acknowledgements sent.
    pub promises: u64,
    /// The number of commits by leaders that were checked against the nodes' disks.
    pub commits: u64,
    /// The violations found, limited to the first [`FINDINGS_MAX`].
    pub findings: Vec<Finding>,
}

/// Audits the combined trace records of all nodes. `records` can be in any order.
#[must_use]
pub fn audit(mut records: Vec<Record>) -> Audit {
    records.sort_by_key(|record| (record.time_ns, record.node, record.boot, record.seq));
    let mut auditor = Auditor::default();
    for record in &records {
        auditor.take(record);
    }
    auditor.finish().0
}

/// The state of an audit, reconstructed from the records processed so far.
#[derive(Debug, Default)]
struct Auditor {
    audit: Audit,
    /// The violations found, limited to the first [`FINDINGS_MAX`].
    violations: Vec<Violation>,
    /// The timestamp of the last record, in nanoseconds.
    now_ns: u64,
    /// The node that wrote the current record.
    node: NodeId,
    /// The incarnation and sequence number of the current record.
    at: (u64, u64),
    nodes: BTreeMap<NodeId, NodeTrace>,
    leaders: BTreeMap<Term, NodeId>,
    votes: BTreeMap<(NodeId, Term), NodeId>,
    /// The payload hash and the predecessor of each entry.
    entries: BTreeMap<LogId, (Digest, LogId)>,
    /// For each applied index: the entry, its payload hash, the resulting state, and the term of
    /// the first node that applied it.
    applied: BTreeMap<Index, (LogId, Digest, StateHash, Term)>,
    /// For each leader, a commit that appears to lack a majority. The leader's next record decides
    /// whether it is a violation; see [`UnsettledCommit`].
    unsettled: BTreeMap<NodeId, UnsettledCommit>,
    clients: ClientAudit,
    activity: Activity,
}

/// A commit that lacks a majority in the current configuration. Committing a joint configuration
/// activates the next configuration, which can allow further commits immediately. The commit is
/// therefore valid if the node's next record is a configuration in which it has a majority.
#[derive(Debug)]
struct UnsettledCommit {
    /// The nodes that had persisted the entry at the time of the commit.
    holders: BTreeSet<NodeId>,
    violation: Violation,
}

impl Auditor {
    /// Returns the statistics and the violations found.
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
            let detail =
                "has a trace record that was written too late to be checked in timestamp order"
                    .to_owned();
            self.report(Invariant::Complete, detail);
        }
        self.now_ns = record.time_ns;
        self.settle(&record.event);
        let node = self.nodes.entry(record.node).or_default();
        if let Err(detail) = node.follow(record) {
            self.report(Invariant::Complete, detail);
        }
        match &record.event {
            Event::Start {
                hard_state, last, ..
            } => {
                self.audit.lives += 1;
                self.clients.discard_reads(record.node);
                self.check_recovered_state(*hard_state);
                self.check_durable(*last);
            }
            Event::Role { role, term, .. } if *role == Role::Leader => self.check_new_leader(*term),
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
        let node = self
            .nodes
            .get_mut(&record.node)
            .expect("the node was inserted above");
        self.activity.count(node, &record.event);
        node.update(record);
        if self.applied.len() as u64 > 2 * ENTRIES_MAX {
            self.forget_old();
        }
    }

    /// Discards all except the last [`ENTRIES_MAX`] entries, to bound memory use.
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

    /// Returns the state of the current record's node before that record.
    fn own(&self) -> &NodeTrace {
        &self.nodes[&self.node]
    }

    /// Reports that the current record violates `invariant`.
    fn report(&mut self, invariant: Invariant, detail: String) {
        self.push_violation(self.violation(invariant, detail));
    }

    fn violation(&self, invariant: Invariant, detail: String) -> Violation {
        Violation {
            invariant,
            node: self.node,
            at: self.at,
            detail,
        }
    }

    fn push_violation(&mut self, violation: Violation) {
        if self.violations.len() < FINDINGS_MAX {
            self.violations.push(violation);
        }
    }

    fn check_disk(&mut self, state: HardStateView) {
        let known = self.own().disk_state;
        let is_other_vote =
            state.term == known.term && known.vote.is_some() && state.vote != known.vote;
        if state.term < known.term || is_other_vote {
            let (state, known) = (describe::hard_state(state), describe::hard_state(known));
            let detail = format!("persists {state} after it had persisted {known}");
            self.report(Invariant::Monotonic, detail);
        }
    }

    /// Checks that a restarted node, whose log ends at `found`, has all entries that it had
    /// persisted.
    fn check_durable(&mut self, found: LogId) {
        if let Some(lost) = self.own().last_durable_after(found.index) {
            let (lost, last) = (describe::entry(lost), found.index);
            let detail = format!(
                "restarts with a log that ends at index {last}, although it had persisted {lost}"
            );
            self.report(Invariant::DurableStays, detail);
        }
    }

    fn check_new_leader(&mut self, term: Term) {
        let first = *self.leaders.entry(term).or_insert(self.node);
        if first != self.node {
            let detail = format!(
                "becomes the leader of term {term}, in which node {first} was already elected"
            );
            return self.report(Invariant::ElectionSafety, detail);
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
            let entry = describe::entry(id);
            let detail = format!("becomes the leader of term {term} without the committed {entry}");
            self.report(Invariant::LeaderCompleteness, detail);
        }
    }

    fn check_matching(&mut self, prev: LogId, entries: &[TracedEntry]) {
        let mut before = prev;
        for entry in entries {
            let id = LogId::new(entry.term, entry.index);
            let (payload, prior) = *self.entries.entry(id).or_insert((entry.payload, before));
            // Term 0 marks a predecessor whose term the node no longer knew.
            let is_known = prior.term > 0 && before.term > 0;
            if payload != entry.payload {
                let (id, found) = (describe::entry(id), entry.payload);
                let detail = format!(
                    "appends {id} with payload hash {found}, but another log has it with {payload}"
                );
                self.report(Invariant::LogMatching, detail);
            } else if is_known && prior != before {
                let [id, before, prior] = [id, before, prior].map(describe::entry);
                let detail =
                    format!("appends {id} after {before}, but another log has it after {prior}");
                self.report(Invariant::LogMatching, detail);
            }
            if id.term < before.term {
                let [id, before] = [id, before].map(describe::entry);
                let detail = format!("appends {id} after {before}, which has a higher term");
                self.report(Invariant::TermsRise, detail);
            }
            before = id;
        }
    }

    fn check_truncation(&mut self, from: Index) {
        if self.own().is_leader() {
            let detail = format!("truncates its log from index {from} while it is the leader");
            self.report(Invariant::LeaderAppendOnly, detail);
        }
        self.check_kept(from);
    }

    /// Checks that the entries discarded from index `from` were not acknowledged in the current
    /// term.
    fn check_kept(&mut self, from: Index) {
        let Some(matched) = self.own().acknowledged() else {
            return;
        };
        if from <= matched {
            let detail = format!(
                "truncates its log from index {from} after acknowledging index {matched} in the \
                 same term"
            );
            self.report(Invariant::KeepAcknowledged, detail);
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
            return self.report(kind.invariant(), lapse.to_string());
        }
        if clients::KINDS.contains(&kind) {
            return self.check_client_record(to, kind, LogId::new(term, matched.unwrap_or(0)));
        }
        self.audit.promises += 1;
        let Some(matched) = matched else {
            let candidate = if kind == "vote" { self.node } else { to };
            return self.promise_vote(candidate, term);
        };
        let (node, upto) = (self.own(), LogId::new(term, matched));
        if !node.has_durable(matched) && !node.had_durable(upto) {
            let detail = format!("acknowledges index {matched} before persisting it");
            self.report(Invariant::PersistBeforePromise, detail);
        }
        self.check_acknowledged(to, upto);
    }

    /// Checks that the entry that a follower acknowledges matches its leader's entry at that index.
    fn check_acknowledged(&mut self, leader: NodeId, upto: LogId) {
        let (node, Some(leader)) = (self.own(), self.nodes.get(&leader)) else {
            return;
        };
        let is_leader = leader.is_leader() && leader.term == upto.term && node.term == upto.term;
        let (own, leaders_entry) = (node.entry_at(upto.index), leader.entry_at(upto.index));
        if let (true, Some(own), Some(leaders_entry)) = (is_leader, own, leaders_entry)
            && own.term > 0
            && leaders_entry.term > 0
            && own != leaders_entry
        {
            let [own, leaders_entry] = [own, leaders_entry].map(describe::entry);
            let detail = format!("acknowledges {own}, but its leader has {leaders_entry}");
            self.report(Invariant::AcknowledgeTheSame, detail);
        }
    }

    /// Checks that a leader commits only an entry of its own term that a majority has persisted.
    fn check_commit(&mut self, index: Index) {
        let node = self.own();
        let (true, Some(id)) = (node.is_leader(), node.entry_at(index)) else {
            return;
        };
        if id.term != node.term {
            // A new leader may have learned this commit index from a peer, as late as in the vote
            // response that elected it. It then did not commit by counting replicas.
            if id.term > 0 && !node.is_just_elected {
                let (entry, term) = (describe::entry(id), node.term);
                let detail = format!(
                    "commits the earlier {entry} by counting replicas as the leader of term {term}"
                );
                self.report(Invariant::CommitOwnTerm, detail);
            }
            return;
        }
        let holders = self.nodes.iter().filter(|(_, node)| node.has_on_disk(id));
        let holders: BTreeSet<NodeId> = holders.map(|(&node, _)| node).collect();
        self.audit.commits += 1;
        let Some((count, size)) = self
            .own()
            .voter_sets()
            .find_map(|voters| lacks_majority(voters, &holders))
        else {
            return;
        };
        let entry = describe::entry(id);
        let detail = format!("commits {entry}, which only {count} of {size} voters have persisted");
        let violation = self.violation(Invariant::CommitOnQuorum, detail);
        self.unsettled
            .insert(self.node, UnsettledCommit { holders, violation });
    }

    /// Resolves the node's [`UnsettledCommit`], if any, using `event`, the node's next record.
    fn settle(&mut self, event: &Event) {
        if matches!(event, Event::Persisted { .. }) {
            // The log writer thread emits these records independently of the commit.
            return;
        }
        let Some(UnsettledCommit { holders, violation }) = self.unsettled.remove(&self.node) else {
            return;
        };
        let is_allowed = match event {
            Event::Configuration { voters, outgoing } => [voters, outgoing]
                .into_iter()
                .all(|set| set.is_empty() || lacks_majority(set, &holders).is_none()),
            _ => false,
        };
        if !is_allowed {
            self.push_violation(violation);
        }
    }

    fn apply(&mut self, id: LogId, payload: Digest, state: StateHash) {
        self.audit.applied += 1;
        let node = self.own();
        if let Some(expected) = node.next_to_apply().filter(|&next| next != id.index) {
            let detail = format!(
                "applies {} out of order, when index {expected} is next",
                describe::entry(id)
            );
            self.report(Invariant::StateMachineSafety, detail);
        }
        if !self.own().has_durable(id.index) {
            let detail = format!("applies {} before persisting it", describe::entry(id));
            self.report(Invariant::PersistBeforeApply, detail);
        }
        self.check_denied(id);
        let by = self.own().term;
        let known = self.applied.entry(id.index);
        let (first, first_payload, first_state, _) = *known.or_insert((id, payload, state, by));
        let conflict = if first != id {
            format!("another node applied {}", describe::entry(first))
        } else if first_payload != payload {
            format!("its payload hash is {payload} instead of {first_payload}")
        } else if first_state != state {
            format!(
                "reaches a different state: {}",
                describe::difference(state, first_state)
            )
        } else {
            return;
        };
        let detail = format!("applies {}, but {conflict}", describe::entry(id));
        self.report(Invariant::StateMachineSafety, detail);
    }

    fn check_snapshot(&mut self, last: LogId, state: StateHash) {
        let Some((id, _, reached, _)) = self.applied.get(&last.index).copied() else {
            return;
        };
        let conflict = if id != last {
            format!("{} was applied at that index", describe::entry(id))
        } else if reached != state {
            format!(
                "its state differs: {}",
                describe::difference(state, reached)
            )
        } else {
            return;
        };
        let detail = format!(
            "has a snapshot at {}, but {conflict}",
            describe::entry(last)
        );
        self.report(Invariant::StateMachineSafety, detail);
    }
}

/// Returns `None` if `holders` includes a majority of `voters`. Otherwise returns the
/// number of voters that are holders, and the number of voters.
fn lacks_majority(voters: &[NodeId], holders: &BTreeSet<NodeId>) -> Option<(usize, usize)> {
    let count = voters.iter().filter(|node| holders.contains(node)).count();
    (count <= voters.len() / 2).then_some((count, voters.len()))
}

#[cfg(test)]
mod tests;
