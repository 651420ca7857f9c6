//! Tests the audit on a valid synthetic trace and on variations that each violate one rule.

mod invariants;
mod messages;

use super::*;
use crate::trace::{HardStateView, SnapshotSource, TracedEntry};

/// Builds a trace of several nodes, with records one nanosecond apart.
#[derive(Default)]
struct TraceBuilder {
    records: Vec<Record>,
    seqs: BTreeMap<NodeId, u64>,
}

impl TraceBuilder {
    fn push(&mut self, node: NodeId, event: Event) -> &mut Self {
        let seq = self.seqs.entry(node).or_default();
        *seq += 1;
        let record = Record {
            seq: *seq,
            time_ns: self.records.len() as u64,
            node,
            boot: 1,
            event,
        };
        self.records.push(record);
        self
    }

    fn violated_rules(&self) -> Vec<Rule> {
        let findings = audit(self.records.clone()).findings;
        findings.iter().map(|finding| finding.rule).collect()
    }

    /// Returns the invariants that the trace violates, in order.
    fn violated(&self) -> Vec<Invariant> {
        let mut auditor = Auditor::default();
        self.records.iter().for_each(|record| auditor.take(record));
        let violations = auditor.finish().1.into_iter();
        violations.map(|violation| violation.invariant).collect()
    }
}

fn start() -> Event {
    restart(0, None, LogId::ZERO)
}

fn restart(term: Term, vote: Option<NodeId>, last: LogId) -> Event {
    Event::Start {
        cluster: "c".to_owned(),
        hard_state: HardStateView { term, vote },
        base: LogId::ZERO,
        last,
        voters: vec![1, 2, 3],
        defects: Vec::new(),
    }
}

fn configuration(voters: &[NodeId]) -> Event {
    Event::Configuration {
        voters: voters.to_vec(),
        outgoing: Vec::new(),
    }
}

fn restored(last: LogId) -> Event {
    Event::Snapshot {
        last,
        source: SnapshotSource::Restored,
        state: Some(StateHash::default()),
    }
}

fn lead(term: Term) -> Event {
    role(Role::Leader, term)
}

fn role(role: Role, term: Term) -> Event {
    Event::Role {
        role,
        term,
        leader: None,
    }
}

fn append(prev: LogId, term: Term, payload: u64) -> Event {
    let entry = TracedEntry {
        index: prev.index + 1,
        term,
        payload: Digest(payload),
    };
    Event::Append {
        prev,
        entries: vec![entry],
    }
}

fn persisted(term: Term, vote: Option<NodeId>, last: Option<LogId>) -> Event {
    Event::Persisted {
        batch: 1,
        hard_state: Some(HardStateView { term, vote }),
        truncated: None,
        installed: None,
        last,
    }
}

fn promise(kind: &str, to: NodeId, term: Term, matched: Option<Index>) -> Event {
    Event::Promise {
        to,
        kind: kind.to_owned(),
        term,
        matched,
    }
}

fn apply(id: LogId, state: u64) -> Event {
    let state = StateHash {
        index: id.index,
        chain: Digest(1),
        state: Digest(state),
        sessions: Digest(0),
    };
    Event::Apply {
        id,
        payload: Digest(7),
        state,
    }
}

/// Returns a valid trace in which three nodes elect node 1, which then commits one entry.
fn valid_trace() -> TraceBuilder {
    let mut trace = TraceBuilder::default();
    let first = LogId::new(1, 1);
    for node in 1..=3 {
        trace.push(node, start());
    }
    trace
        .push(1, Event::Term { term: 1 })
        .push(1, persisted(1, Some(1), None))
        .push(1, promise("vote", 2, 1, None))
        .push(2, persisted(1, Some(1), None))
        .push(2, promise("vote_response", 1, 1, None))
        .push(1, lead(1))
        .push(1, append(LogId::ZERO, 1, 7))
        .push(2, append(LogId::ZERO, 1, 7))
        .push(2, persisted(1, Some(1), Some(first)))
        .push(2, promise("append_response", 1, 1, Some(1)))
        .push(1, persisted(1, Some(1), Some(first)))
        .push(1, Event::Commit { index: 1 })
        .push(1, apply(first, 5))
        .push(2, Event::Term { term: 1 })
        .push(2, apply(first, 5));
    trace
}

/// Returns the rules that the valid trace violates if `event` follows on `node`.
fn rules_after(node: NodeId, event: Event) -> Vec<Rule> {
    valid_trace().push(node, event).violated_rules()
}

#[test]
fn valid_trace_has_no_findings() {
    let audit = audit(valid_trace().records);
    assert_eq!(audit.findings, []);
    let counts = (audit.lives, audit.leaders, audit.commits, audit.applied);
    assert_eq!(counts, (3, 1, 1, 2));
    assert_eq!(audit.promises, 3);
}

#[test]
fn detects_second_leader_and_second_vote() {
    assert_eq!(rules_after(3, lead(1)), [Rule::ElectionSafety]);
    let votes = rules_after(2, promise("vote_response", 3, 1, None));
    assert_eq!(votes, [Rule::PersistBeforePromise, Rule::OneVote]);
}

#[test]
fn detects_acknowledgement_before_persisting() {
    let ahead = valid_trace()
        .push(3, append(LogId::ZERO, 1, 7))
        .push(3, promise("append_response", 1, 1, Some(1)))
        .violated_rules();
    assert_eq!(ahead, [Rule::PersistBeforePromise]);
}

#[test]
fn allows_late_acknowledgement_of_overwritten_entry() {
    let late = |term| {
        let replaced = Event::Persisted {
            batch: 3,
            hard_state: None,
            truncated: Some(2),
            installed: None,
            last: None,
        };
        valid_trace()
            .push(2, append(LogId::new(1, 1), 1, 8))
            .push(2, Event::Term { term: 2 })
            .push(2, persisted(2, None, Some(LogId::new(1, 2))))
            .push(2, Event::Truncate { from: 2 })
            .push(2, replaced)
            .push(2, promise("append_response", 1, term, Some(2)))
            .violated_rules()
    };
    assert_eq!(late(1), []);
    assert_eq!(late(2), [Rule::PersistBeforePromise]);
}

#[test]
fn detects_log_mismatch() {
    let other = rules_after(3, append(LogId::ZERO, 1, 8));
    assert_eq!(other, [Rule::LogMatching]);
}

#[test]
fn detects_leader_missing_a_committed_entry() {
    let lost = rules_after(3, lead(2));
    assert_eq!(lost, [Rule::LeaderCompleteness]);
    let fine = rules_after(2, lead(2));
    assert_eq!(fine, []);
}

#[test]
fn detects_divergent_or_out_of_order_applies() {
    for (node, event) in [
        (3, apply(LogId::new(2, 1), 5)),
        (3, apply(LogId::new(1, 1), 6)),
        (2, apply(LogId::new(1, 3), 5)),
        (3, restored(LogId::new(1, 1))),
    ] {
        let (mut trace, case) = (valid_trace(), format!("{event:?}"));
        for node in 2..=3 {
            trace.push(node, persisted(1, Some(1), Some(LogId::new(1, 5))));
        }
        let violated = trace.push(node, event).violated_rules();
        assert_eq!(violated, [Rule::StateMachineSafety], "{case}");
    }
}

#[test]
fn detects_leader_committing_alone_or_truncating() {
    let alone = valid_trace()
        .push(1, append(LogId::new(1, 1), 1, 9))
        .push(1, persisted(1, Some(1), Some(LogId::new(1, 2))))
        .push(1, Event::Commit { index: 2 })
        .push(1, Event::Term { term: 1 })
        .violated_rules();
    assert_eq!(alone, [Rule::CommitOnQuorum]);
    let cut = rules_after(1, Event::Truncate { from: 1 });
    assert_eq!(cut, [Rule::LeaderAppendOnly]);
}

#[test]
fn allows_commit_under_the_configuration_it_activates() {
    let commits = |voters: &[NodeId]| {
        let joint = Event::Configuration {
            voters: voters.to_vec(),
            outgoing: vec![1, 2, 3],
        };
        let mut trace = valid_trace();
        trace
            .push(1, joint)
            .push(1, append(LogId::new(1, 1), 1, 9))
            .push(1, persisted(1, Some(1), Some(LogId::new(1, 2))))
            .push(1, Event::Commit { index: 2 })
            .push(1, configuration(voters));
        trace.violated_rules()
    };
    assert_eq!(commits(&[1]), []);
    assert_eq!(commits(&[1, 2]), [Rule::CommitOnQuorum]);
}

#[test]
fn detects_changed_vote_and_missing_record() {
    let back = rules_after(1, persisted(1, Some(2), None));
    assert_eq!(back, [Rule::Monotonic]);
    let mut trace = valid_trace();
    trace.records.remove(5);
    assert!(trace.violated_rules().contains(&Rule::Complete));
}

#[test]
fn detects_persisted_entries_lost_on_restart() {
    let again = |last| valid_trace().push(2, restart(1, Some(1), last)).violated();
    assert_eq!(again(LogId::new(1, 1)), []);
    assert_eq!(again(LogId::ZERO), [Invariant::DurableStays]);
}

/// Returns a valid trace in which nodes 1 and 2 persist and apply `entries` entries.
fn long_trace(entries: u64) -> TraceBuilder {
    let mut trace = valid_trace();
    for index in 2..=entries {
        let id = LogId::new(1, index);
        for node in 1..=2 {
            trace
                .push(node, append(LogId::new(1, index - 1), 1, 7))
                .push(node, persisted(1, Some(1), Some(id)))
                .push(node, apply(id, 5));
        }
    }
    trace
}

#[test]
fn audit_still_works_after_discarding_old_entries() {
    let entries = 2 * ENTRIES_MAX + 10;
    let mut trace = long_trace(entries);
    let mut auditor = Auditor::default();
    trace.records.iter().for_each(|record| auditor.take(record));
    assert_eq!(auditor.audit.findings, []);
    let kept = (auditor.applied.len() as u64, auditor.entries.len() as u64);
    assert!(kept.0 < entries && kept.1 < entries, "{kept:?}");

    // A node with the full log can replay it from the start and become leader.
    trace.push(2, restart(1, Some(1), LogId::new(1, entries)));
    for index in 1..=entries {
        trace.push(2, apply(LogId::new(1, index), 5));
    }
    assert_eq!(trace.push(2, lead(2)).violated_rules(), []);
    // A node with an empty log cannot become leader.
    assert_eq!(
        trace.push(3, lead(3)).violated_rules(),
        [Rule::LeaderCompleteness]
    );
}

/// A corrupted record can contain such numbers.
#[test]
fn extreme_numbers_are_reported_as_gaps() {
    let mut trace = valid_trace();
    let far = LogId::new(1, Index::MAX);
    trace
        .push(2, persisted(1, Some(1), Some(far)))
        .push(2, apply(far, 5))
        .push(2, Event::Commit { index: 2 });
    let last = trace.records.last_mut().unwrap();
    last.seq = u64::MAX;
    trace.push(2, start());
    assert!(trace.violated_rules().contains(&Rule::Complete));
}
