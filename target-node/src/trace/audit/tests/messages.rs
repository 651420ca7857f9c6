//! Pins the wording of the audit's violations, which appears in verdicts.

use super::*;
use clients::{ACKNOWLEDGEMENT, ANSWER, DENIAL, QUESTION};

/// The name of a case, and the records that it adds to the valid trace.
type Case = (&'static str, Vec<(NodeId, Event)>);

const FIRST: LogId = LogId::new(1, 1);

/// Returns each case's name followed by its findings, one per line.
fn render(cases: Vec<Case>) -> String {
    let mut lines = Vec::new();
    for (name, events) in cases {
        let mut trace = valid_trace();
        for (node, event) in events {
            trace.push(node, event);
        }
        let findings = audit(trace.records).findings;
        assert!(!findings.is_empty(), "{name}");
        lines.push(name.to_owned());
        lines.extend(findings.iter().map(|finding| format!("  => {finding}")));
    }
    lines.join("\n")
}

#[test]
fn election_violation_messages() {
    let vote = |term, candidate| Event::Vote { term, candidate };
    let outdated_candidate = vec![
        (2, configuration(&[1, 2, 3])),
        (3, configuration(&[1, 2, 3])),
        (3, vote(2, 3)),
        (3, role(Role::Candidate, 2)),
        (3, lead(2)),
        (2, vote(2, 3)),
        (2, persisted(2, Some(3), None)),
        (2, promise("vote_response", 3, 2, None)),
    ];
    let new_leader = vec![
        (1, role(Role::Candidate, 2)),
        (1, lead(2)),
        (1, append(FIRST, 2, 9)),
        (1, Event::Commit { index: 1 }),
        (1, configuration(&[1, 4, 5])),
    ];
    let cases = vec![
        ("second leader", vec![(3, lead(1))]),
        (
            "second vote",
            vec![(2, promise("vote_response", 3, 1, None))],
        ),
        ("overwritten vote", vec![(1, persisted(1, None, None))]),
        (
            "lost term and log",
            vec![(2, restart(0, None, LogId::ZERO))],
        ),
        ("lost vote", vec![(2, restart(1, None, FIRST))]),
        ("outdated candidate", outdated_candidate),
        ("new leader acts too early", new_leader),
    ];
    insta::assert_snapshot!(render(cases));
}

#[test]
fn log_violation_messages() {
    let acknowledge = |index| promise("append_response", 1, 1, Some(index));
    let divergent = vec![
        (1, append(FIRST, 1, 9)),
        (2, append(FIRST, 2, 9)),
        (2, acknowledge(2)),
        (3, append(LogId::new(3, 1), 2, 9)),
    ];
    let lone_commit = vec![
        (1, append(FIRST, 1, 9)),
        (1, persisted(1, Some(1), Some(LogId::new(1, 2)))),
        (1, Event::Commit { index: 2 }),
        (1, Event::Term { term: 1 }),
    ];
    let cases = vec![
        ("different payload", vec![(3, append(LogId::ZERO, 1, 8))]),
        ("divergent logs", divergent),
        ("leader truncates", vec![(1, Event::Truncate { from: 1 })]),
        ("follower truncates", vec![(2, Event::Truncate { from: 1 })]),
        ("commit without a majority", lone_commit),
    ];
    insta::assert_snapshot!(render(cases));
}

#[test]
fn state_and_client_violation_messages() {
    let other_payload = Event::Apply {
        id: FIRST,
        payload: Digest(8),
        state: StateHash::default(),
    };
    let stale_read = vec![
        (3, promise(QUESTION, 9, 1, None)),
        (3, promise(ANSWER, 9, 1, Some(0))),
    ];
    let respond = |kind, term, index| vec![(1, promise(kind, 0, term, Some(index)))];
    let cases = vec![
        ("different entry", vec![(2, apply(LogId::new(2, 1), 5))]),
        ("different payload", vec![(3, other_payload)]),
        ("different state", vec![(3, apply(FIRST, 6))]),
        ("snapshot state", vec![(3, restored(FIRST))]),
        ("snapshot entry", vec![(3, restored(LogId::new(2, 1)))]),
        ("stale read", stale_read),
        ("unapplied write", respond(ACKNOWLEDGEMENT, 1, 2)),
        ("replaced write", respond(ACKNOWLEDGEMENT, 2, 1)),
        ("applied write reported as failed", respond(DENIAL, 1, 1)),
    ];
    insta::assert_snapshot!(render(cases));
}
