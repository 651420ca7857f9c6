//! Formats log entries and node state for the descriptions of violations.

use crate::protocol::StateHash;
use crate::raft::LogId;
use crate::trace::event::HardStateView;

/// Returns a phrase such as `entry 5 (term 2)`.
pub(super) fn entry(id: LogId) -> String {
    format!("entry {} (term {})", id.index, id.term)
}

/// Returns a phrase such as `term 2 and a vote for node 3`.
pub(super) fn hard_state(HardStateView { term, vote }: HardStateView) -> String {
    match vote {
        Some(candidate) => format!("term {term} and a vote for node {candidate}"),
        None => format!("term {term} and no vote"),
    }
}

/// Returns the first component in which `found` differs from `expected`, with both values.
pub(super) fn difference(found: StateHash, expected: StateHash) -> String {
    let hashes = [
        ("data", found.state, expected.state),
        ("session", found.sessions, expected.sessions),
        ("log", found.chain, expected.chain),
    ];
    match hashes.iter().find(|(_, found, expected)| found != expected) {
        Some((name, found, expected)) => format!("{name} hash {found} instead of {expected}"),
        None => format!("index {} instead of {}", found.index, expected.index),
    }
}
