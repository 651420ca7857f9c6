//! Checks how a follower updates its log in response to the leader (Raft paper, figures 2 and 13).

use super::LapseKind::{
    AcknowledgedUncompared, CommitBehind, CommittedUncompared, SnapshotDiffers, Unanswered,
    WrongAnswer, WrongLog,
};
use super::transition::{Input, Transition};
use crate::raft::{AppendOutcome, Body, Index, LogId, Message, Raft, Role, Term};

#[derive(Debug, Default)]
pub(super) struct FollowerRules {
    expected: Option<Expectation>,
    /// The snapshot being received: the leader's term, the last entry, and the bytes so far.
    snapshot: (Term, LogId, Vec<u8>),
}

/// The expected state and response of a follower after a message from the current leader.
#[derive(Debug)]
struct Expectation {
    last: LogId,
    commit: Index,
    /// The expected response, or `None` for a rejection, whose hint the follower may choose.
    response: Option<Body>,
    installs: bool,
}

impl FollowerRules {
    /// Computes the expected result of `message`. Must be called before the core processes it.
    pub(super) fn predict(&mut self, raft: &Raft, message: &Message) {
        if message.term < raft.term() {
            return;
        }
        let (log, mut end, mut installs) = (raft.log(), raft.last(), false);
        let accept = |matched| Some(Body::AppendResponse(AppendOutcome::Accepted { matched }));
        let (commit, response) = match &message.body {
            &Body::Heartbeat { commit, round } => (
                commit.min(end.index),
                Some(Body::HeartbeatResponse { round }),
            ),
            Body::Append { prev, .. } if prev.index < log.base().index => (0, accept(log.commit)),
            Body::Append { prev, .. } if !log.contains(*prev) => (0, None),
            Body::Append {
                prev,
                entries,
                commit,
            } => {
                let compared = entries.last().map_or(*prev, |entry| entry.id);
                if !log.contains(compared) {
                    end = compared;
                }
                (compared.index.min(*commit), accept(compared.index))
            }
            Body::Snapshot { last, .. } if last.index <= log.commit => {
                self.snapshot = Default::default();
                (0, accept(log.commit))
            }
            &Body::Snapshot {
                last,
                total,
                offset,
                ref chunk,
                ..
            } => {
                let received = self.take_chunk((message.term, last), offset, chunk.as_bytes());
                installs = received >= total && !log.contains(last);
                end = if installs { last } else { end };
                if received < total {
                    (0, Some(Body::SnapshotResponse { last, received }))
                } else {
                    (last.index, accept(last.index))
                }
            }
            _ => return,
        };
        let commit = commit.max(log.commit);
        self.expected = Some(Expectation {
            last: end,
            commit,
            response,
            installs,
        });
    }

    /// Adds `chunk` to the snapshot identified by `id` and returns the number of contiguous bytes
    /// received.
    fn take_chunk(&mut self, id: (Term, LogId), offset: u64, chunk: &[u8]) -> u64 {
        let (term, last, bytes) = &mut self.snapshot;
        if (*term, *last) != id {
            ((*term, *last), *bytes) = (id, Vec::new());
        }
        if offset == bytes.len() as u64 {
            bytes.extend_from_slice(chunk);
        }
        bytes.len() as u64
    }

    pub(super) fn check(&mut self, step: &Transition<'_>) {
        let (raft, commit) = (step.raft, step.raft.commit());
        step.require(
            commit >= step.prior.commit,
            CommitBehind,
            0,
            step.prior.commit,
        );
        let Input::Message(message) = step.input else {
            return;
        };
        let from = message.from;
        let Some(expected) = self.expected.take() else {
            let announced = message.body.committed();
            let is_announced = commit == announced.index && raft.log().contains(announced);
            let counts = step.is_leader() && step.prior.role == Role::Leader;
            let is_known = commit <= step.prior.commit || is_announced || counts;
            return step.require(is_known, CommittedUncompared, from, commit);
        };
        step.require(
            raft.last() == expected.last,
            WrongLog,
            from,
            expected.last.index,
        );
        step.require(commit <= expected.commit, CommittedUncompared, from, commit);
        step.require(
            commit >= expected.commit,
            CommitBehind,
            from,
            expected.commit,
        );
        if let (true, Body::Snapshot { members, .. }) = (expected.installs, &message.body) {
            let (_, last, bytes) = std::mem::take(&mut self.snapshot);
            let is_same = raft.snapshot().is_some_and(|stored| {
                stored.last == last
                    && stored.members == *members
                    && stored.state.as_bytes() == bytes
            });
            step.require(is_same, SnapshotDiffers, from, last.index);
        }
        check_response(step, message, expected.response.as_ref());
    }
}

fn check_response(step: &Transition<'_>, message: &Message, expected: Option<&Body>) {
    // Skip the `ReadIndex` requests that a follower resends to a new leader.
    let mut sent = step.sent().map(|response| &response.body);
    let response = sent.find(|body| !matches!(body, Body::ReadIndex { .. }));
    let acknowledged = |body: Option<&Body>| match body {
        Some(Body::AppendResponse(AppendOutcome::Accepted { matched })) => *matched,
        _ => 0,
    };
    let matched = acknowledged(response);
    let (holds, kind) = match (response, &message.body) {
        (None, _) => (false, Unanswered),
        _ if matched > acknowledged(expected) => (false, AcknowledgedUncompared),
        (
            Some(Body::AppendResponse(AppendOutcome::Rejected { at, .. })),
            Body::Append { prev, .. },
        ) => (expected.is_none() && *at == prev.index, WrongAnswer),
        _ => (response == expected, WrongAnswer),
    };
    step.require(holds, kind, message.from, matched);
}
