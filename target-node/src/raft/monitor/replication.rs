//! What a leader believes of one follower, and what it sends to it (Raft paper sections 5.3 and 7).

use super::LapseKind::{
    AnswerIgnored, CommitBehind, FollowerNeglected, MatchUnacknowledged, SentOtherLog,
};
use super::transition::Transition;
use crate::raft::{AppendOutcome, Body, Index, LogId, NodeId, Role};

/// So often in a row a leader may pass over what a follower needs: answers and messages cross.
const PASSES_MAX: u32 = 2;

/// Of one follower in one term. Times are ticks.
#[derive(Debug, Default)]
pub(super) struct ReplicationRules {
    pub(super) heard_at: Option<u64>,
    pub(super) heartbeat_at: u64,
    pub(super) acknowledged: Index,
    /// The leader's view after the last input: match index, next index, and how it sends.
    progress: Option<(Index, Index, &'static str)>,
    /// In how many heartbeat intervals it has answered, was behind, and got nothing; and when last.
    starved: (u32, u64),
    /// How much it has of which snapshot, and how many other chunks it was sent since it said so.
    received: Option<((LogId, u64), u32)>,
}

impl ReplicationRules {
    pub(super) fn check(&mut self, step: &Transition<'_>, peer: NodeId) {
        if let Some((_, body)) = step.received().filter(|(from, _)| *from == peer) {
            self.take_answer(step, peer, body);
        }
        self.progress = step.raft.progress(peer);
        let (matched, _, mode) = self.progress.unwrap_or_default();
        step.require(
            matched <= self.acknowledged,
            MatchUnacknowledged,
            peer,
            matched,
        );
        self.received.take_if(|_| mode != "snapshot");
        for message in step.sent().filter(|message| message.to == peer) {
            self.check_sent(step, peer, &message.body, matched);
        }
        if matched == step.raft.last().index || self.progress.is_none() {
            self.starved.0 = 0;
        }
        let is_fed = step.output().is_none() || self.starved.0 <= PASSES_MAX;
        step.require(is_fed, FollowerNeglected, peer, matched);
    }

    fn take_answer(&mut self, step: &Transition<'_>, peer: NodeId, body: &Body) {
        let interval = u64::from(step.raft.config.heartbeat_ticks);
        match *body {
            Body::PreVote { .. } | Body::PreVoteResponse { .. } => return,
            Body::AppendResponse(outcome) => self.check_heeded(step, peer, outcome),
            Body::HeartbeatResponse { .. } if step.tick >= self.starved.1 + interval => {
                self.starved = (self.starved.0 + 1, step.tick);
            }
            Body::SnapshotResponse { last, received } => {
                self.received.take_if(|(told, _)| *told != (last, received));
                self.received.get_or_insert(((last, received), 0));
            }
            _ => {}
        }
        // The vote that elects it is no answer to a leader.
        self.heard_at = (step.prior.role == Role::Leader).then_some(step.tick);
    }

    /// An acceptance raises the match index, a fresh refusal lowers the next index, and a late
    /// answer takes nothing back.
    fn check_heeded(&mut self, step: &Transition<'_>, peer: NodeId, outcome: AppendOutcome) {
        if let AppendOutcome::Accepted { matched } = outcome {
            self.acknowledged = self.acknowledged.max(matched);
        }
        let Some(((had, tried, mode), (has, next, _))) =
            self.progress.zip(step.raft.progress(peer))
        else {
            return;
        };
        let (is_heeded, index) = match outcome {
            AppendOutcome::Accepted { matched } => (has >= matched, matched),
            AppendOutcome::Rejected { at, .. } => {
                let is_fresh =
                    at > had && (mode == "replicate" || mode == "probe" && at + 1 == tried);
                (!is_fresh || next <= at, at)
            }
        };
        let is_ordered = has >= had && (has < next || mode == "snapshot");
        step.require(is_heeded && is_ordered, AnswerIgnored, peer, index);
    }

    fn check_sent(&mut self, step: &Transition<'_>, peer: NodeId, body: &Body, matched: Index) {
        let log = step.raft.log();
        let (is_true, index) = match body {
            &Body::Heartbeat { commit, .. } => {
                self.heartbeat_at = step.tick;
                let known = step.prior.commit.min(matched);
                step.require(commit >= known, CommitBehind, peer, known);
                (commit <= log.commit.min(self.acknowledged), commit)
            }
            Body::Append {
                prev,
                entries,
                commit,
            } => {
                self.starved.0 = 0;
                let behind = log.range(prev.index + 1, prev.index + entries.len().max(1) as u64);
                let names = behind.iter().map(|entry| entry.id);
                let is_next = names.eq(entries.iter().map(|entry| entry.id));
                (
                    log.contains(*prev) && is_next && *commit <= log.commit,
                    prev.index,
                )
            }
            Body::Snapshot {
                last,
                members,
                offset,
                ..
            } => {
                self.starved.0 = 0;
                if let Some(((of, has), passes)) = &mut self.received {
                    *passes = if of == last && has != offset {
                        *passes + 1
                    } else {
                        0
                    };
                    step.require(*passes <= PASSES_MAX, AnswerIgnored, peer, last.index);
                }
                step.require(matched < last.index, AnswerIgnored, peer, matched);
                let is_its = log.snapshot.as_ref().is_some_and(|newest| {
                    last.index < newest.last.index
                        || (last, members) == (&newest.last, &newest.members)
                });
                (is_its, last.index)
            }
            _ => return,
        };
        step.require(is_true, SentOtherLog, peer, index);
    }
}
