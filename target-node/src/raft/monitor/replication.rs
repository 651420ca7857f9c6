//! Checks a leader's progress tracking for one follower, and the messages that it sends to that
//! follower (Raft paper sections 5.3 and 7).

use super::LapseKind::{
    AnswerIgnored, CommitBehind, FollowerNeglected, MatchUnacknowledged, SentOtherLog,
};
use super::transition::Transition;
use crate::raft::{AppendOutcome, Body, Index, LogId, NodeId, Role};

/// The number of consecutive times that a leader may fail to send the data that a follower needs
/// before the monitor reports a violation. Some slack is necessary because requests and responses
/// cross in flight.
const MISSES_MAX: u32 = 2;

/// The monitor's record of one follower in one term. Times are in ticks.
#[derive(Debug, Default)]
pub(super) struct ReplicationRules {
    pub(super) heard_at: Option<u64>,
    pub(super) heartbeat_at: u64,
    pub(super) acknowledged: Index,
    /// The leader's match index, next index and send state after the previous input.
    progress: Option<(Index, Index, &'static str)>,
    /// The number of heartbeat intervals in which the follower responded and was lagging but was
    /// sent no data, and the tick of the last one.
    starved: (u32, u64),
    /// The snapshot and byte count that the follower last reported, and the number of chunks sent
    /// at other offsets since then.
    received: Option<((LogId, u64), u32)>,
}

impl ReplicationRules {
    pub(super) fn check(&mut self, step: &Transition<'_>, peer: NodeId) {
        if let Some((_, body)) = step.received().filter(|(from, _)| *from == peer) {
            self.record_response(step, peer, body);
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
        let is_served = step.output().is_none() || self.starved.0 <= MISSES_MAX;
        step.require(is_served, FollowerNeglected, peer, matched);
    }

    fn record_response(&mut self, step: &Transition<'_>, peer: NodeId, body: &Body) {
        let interval = u64::from(step.raft.config.heartbeat_ticks);
        match *body {
            Body::PreVote { .. } | Body::PreVoteResponse { .. } => return,
            Body::AppendResponse(outcome) => self.check_progress(step, peer, outcome),
            Body::HeartbeatResponse { .. } if step.tick >= self.starved.1 + interval => {
                self.starved = (self.starved.0 + 1, step.tick);
            }
            Body::SnapshotResponse { last, received } => {
                self.received
                    .take_if(|(reported, _)| *reported != (last, received));
                self.received.get_or_insert(((last, received), 0));
            }
            _ => {}
        }
        // The vote that elects this node does not count as contact with it as the leader.
        self.heard_at = (step.prior.role == Role::Leader).then_some(step.tick);
    }

    /// Checks that an acceptance raises the match index, a current rejection lowers the next index,
    /// and a stale response undoes no progress.
    fn check_progress(&mut self, step: &Transition<'_>, peer: NodeId, outcome: AppendOutcome) {
        if let AppendOutcome::Accepted { matched } = outcome {
            self.acknowledged = self.acknowledged.max(matched);
        }
        let Some(((old_match, old_next, mode), (new_match, next, _))) =
            self.progress.zip(step.raft.progress(peer))
        else {
            return;
        };
        let (is_updated, index) = match outcome {
            AppendOutcome::Accepted { matched } => (new_match >= matched, matched),
            AppendOutcome::Rejected { at, .. } => {
                let is_fresh = at > old_match
                    && (mode == "replicate" || mode == "probe" && at + 1 == old_next);
                (!is_fresh || next <= at, at)
            }
        };
        let is_ordered = new_match >= old_match && (new_match < next || mode == "snapshot");
        step.require(is_updated && is_ordered, AnswerIgnored, peer, index);
    }

    fn check_sent(&mut self, step: &Transition<'_>, peer: NodeId, body: &Body, matched: Index) {
        let log = step.raft.log();
        let (is_consistent, index) = match body {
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
                let following = log.range(prev.index + 1, prev.index + entries.len().max(1) as u64);
                let ids = following.iter().map(|entry| entry.id);
                let is_next = ids.eq(entries.iter().map(|entry| entry.id));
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
                if let Some(((snapshot, bytes), misses)) = &mut self.received {
                    *misses = if snapshot == last && bytes != offset {
                        *misses + 1
                    } else {
                        0
                    };
                    step.require(*misses <= MISSES_MAX, AnswerIgnored, peer, last.index);
                }
                step.require(matched < last.index, AnswerIgnored, peer, matched);
                let is_own = log.snapshot.as_ref().is_some_and(|newest| {
                    last.index < newest.last.index
                        || (last, members) == (&newest.last, &newest.members)
                });
                (is_own, last.index)
            }
            _ => return,
        };
        step.require(is_consistent, SentOtherLog, peer, index);
    }
}
