//! Log replication: the leader's appends and heartbeats, and the follower's responses (Raft paper
//! section 5.3).

use std::collections::{BTreeMap, BTreeSet};

use super::Raft;
use super::breach::Breach;
use super::entry::{Entry, Index, LogId, NodeId, Payload};
use super::message::{AppendOutcome, Body};
use super::progress::Progress;
use super::read::LeaderReads;
use super::role::State;
use super::transfer::Transfer;
use crate::defect::SeededDefect;

/// The state that exists only while a node is the leader.
#[derive(Debug, Default)]
pub(super) struct Leader {
    /// The replication progress of every other node that receives the log.
    pub(super) progress: BTreeMap<NodeId, Progress>,
    /// The number of ticks since the last periodic heartbeat.
    heartbeat_elapsed: u32,
    /// The reads that wait for confirmation of this node's leadership.
    pub(super) reads: LeaderReads,
    /// The nodes that have sent a message in this term since the last quorum check.
    pub(super) heard: BTreeSet<NodeId>,
    /// The leadership transfer in progress, if any.
    pub(super) transfer: Option<Transfer>,
    /// The removed nodes that still receive the log, each with its remaining grace period in ticks.
    pub(super) departing: BTreeMap<NodeId, u32>,
}

// The leader's side.
impl Raft {
    /// Appends an entry with the current term to the leader's log and returns its ID.
    pub(super) fn push(&mut self, payload: Payload) -> LogId {
        let id = LogId::new(self.term(), self.log.last().index + 1);
        let entry = Entry { id, payload };
        self.log.push(entry.clone());
        self.on_appended(&entry);
        id
    }

    pub(super) fn tick_leader(&mut self) {
        self.tick_heartbeat();
        self.tick_transfer();
        self.tick_departing();
        self.tick_quorum();
    }

    fn tick_heartbeat(&mut self) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        leader.heartbeat_elapsed += 1;
        if leader.heartbeat_elapsed >= self.config.heartbeat_ticks {
            leader.heartbeat_elapsed = 0;
            if self.config.has_leases() {
                leader.reads.rounds.begin_empty(self.now);
            }
            leader
                .progress
                .values_mut()
                .for_each(Progress::begin_interval);
            self.repeat_transfer();
            self.broadcast_heartbeat();
        }
    }

    /// Sends a heartbeat to every follower. The commit index is capped at the follower's match
    /// index, because its log may diverge after that.
    pub(super) fn broadcast_heartbeat(&mut self) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let round = leader.reads.rounds.latest();
        let commit = self.log.commit;
        let defects = self.config.defects;
        let known = |progress: &Progress| {
            if defects.carries(SeededDefect::HeartbeatCommitBeyondMatch) {
                commit
            } else {
                commit.min(progress.match_index())
            }
        };
        let heartbeats: Vec<_> = leader
            .progress
            .iter()
            .map(|(&peer, progress)| (peer, known(progress)))
            .collect();
        for (peer, commit) in heartbeats {
            self.send(peer, Body::Heartbeat { commit, round });
        }
    }

    /// Sends all appends that are due. Called once per output, so that all proposals since the
    /// previous output are batched.
    pub(super) fn flush_appends(&mut self) {
        let State::Leader(leader) = &self.state else {
            return;
        };
        let peers: Vec<NodeId> = leader.progress.keys().copied().collect();
        for peer in peers {
            while let Some(body) = self.next_append(peer) {
                self.send(peer, body);
            }
        }
    }

    fn next_append(&mut self, peer: NodeId) -> Option<Body> {
        let chunk_bytes = self.chunk_bytes();
        let State::Leader(leader) = &mut self.state else {
            return None;
        };
        let progress = leader.progress.get_mut(&peer)?;
        if !progress.is_due(
            self.log.last().index,
            self.log.commit,
            self.config.in_flight_max,
        ) {
            return None;
        }
        if progress.is_behind(self.log.base().index) {
            let snapshot = self.log.snapshot.clone();
            progress.begin_snapshot(snapshot.expect("a compacted log has a snapshot"));
        }
        if let Some(chunk) = progress.take_chunk(chunk_bytes) {
            return Some(chunk);
        }
        let before = progress.next_index() - 1;
        let term = self
            .log
            .term_at(before)
            .expect("the entry before the next index is within the log");
        let entries = self
            .log
            .batch_after(before, self.config.append_bytes_max)
            .to_vec();
        let last = entries.last().map_or(before, |entry| entry.id.index);
        progress.sent(last, self.log.commit);
        Some(Body::Append {
            prev: LogId::new(term, before),
            entries,
            commit: self.log.commit,
        })
    }

    pub(super) fn progress_of(&mut self, follower: NodeId) -> Option<&mut Progress> {
        let State::Leader(leader) = &mut self.state else {
            return None;
        };
        leader.progress.get_mut(&follower)
    }

    pub(super) fn handle_append_response(&mut self, follower: NodeId, outcome: AppendOutcome) {
        let last = self.log.last().index;
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(progress) = leader.progress.get_mut(&follower) else {
            return;
        };
        match outcome {
            AppendOutcome::Accepted { matched } if matched <= last => {
                progress.accepted(matched);
                self.advance_commit();
            }
            AppendOutcome::Accepted { matched } => {
                self.tolerates(Breach::NeverSent {
                    follower,
                    matched,
                    last,
                });
            }
            AppendOutcome::Rejected { at, hint } => {
                let defects = self.config.defects;
                if hint == LogId::ZERO && defects.carries(SeededDefect::WipedNodeRejoins) {
                    *progress = Progress::new(0);
                }
                progress.rejected(at, self.log.last_possible_match(hint).index);
                if defects.carries(SeededDefect::MatchFromRefusal) && hint.index <= last {
                    progress.accepted(hint.index);
                    self.advance_commit();
                }
            }
        }
    }

    pub(super) fn handle_heartbeat_response(&mut self, follower: NodeId, round: u64) {
        let last = self.log.last().index;
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(progress) = leader.progress.get_mut(&follower) else {
            return;
        };
        progress.heartbeat_acknowledged(last);
        leader.reads.rounds.answer(follower, round);
        if self.config.defects.carries(SeededDefect::HeartbeatIsAck) {
            progress.accepted(last);
            self.advance_commit();
        }
    }
}

// The follower's side.
impl Raft {
    pub(super) fn handle_append(
        &mut self,
        leader: NodeId,
        prev: LogId,
        entries: Vec<Entry>,
        commit: Index,
    ) {
        if self.exceeds_backtrack_limit(prev) {
            return;
        }
        let (defects, own) = (self.config.defects, self.log.last().index);
        let skips_term_check = prev.index <= own && defects.carries(SeededDefect::NoPrevTermCheck);
        let outcome = if prev.index < self.log.base().index {
            // `prev` has been compacted, so it is committed. Report the commit index instead.
            AppendOutcome::Accepted {
                matched: self.log.commit,
            }
        } else if self.log.contains(prev) || skips_term_check {
            let matched = entries.last().map_or(prev.index, |entry| entry.id.index);
            let suffix = self.stale_suffix(matched);
            if !self.take_entries(leader, entries) {
                return;
            }
            self.keep_suffix(suffix);
            let own = self.log.last().index;
            if matched < own && defects.carries(SeededDefect::TruncateOnAnyAppend) {
                self.truncate(matched + 1);
            }
            self.learn_commit(if defects.carries(SeededDefect::CommitWithoutMin) {
                commit
            } else {
                commit.min(matched)
            });
            let matched = if defects.carries(SeededDefect::AckBeyondAppend) {
                own
            } else {
                matched
            };
            AppendOutcome::Accepted { matched }
        } else {
            // The hint never exceeds `prev.index`, even if this log is longer, so that the leader
            // does not retry at or above the rejected index.
            let hint = self.log.last_possible_match(prev);
            AppendOutcome::Rejected {
                at: prev.index,
                hint,
            }
        };
        self.send(leader, Body::AppendResponse(outcome));
    }

    /// Appends the `entries` that are not in the log yet. Truncates the log only at a conflicting
    /// entry, because a short, delayed append does not invalidate the entries after it. Returns
    /// false if the conflicting entry is committed.
    fn take_entries(&mut self, leader: NodeId, entries: Vec<Entry>) -> bool {
        for entry in entries {
            if self.log.contains(entry.id) {
                continue;
            }
            let (index, commit) = (entry.id.index, self.log.commit);
            let replaced = Breach::CommittedReplaced {
                leader,
                term: self.term(),
                index,
                commit,
            };
            if index <= commit && !self.tolerates(replaced) {
                return false;
            }
            if index <= self.log.last().index {
                self.truncate(index);
            }
            self.log.push(entry.clone());
            self.on_appended(&entry);
        }
        true
    }

    fn truncate(&mut self, from: Index) {
        self.log.truncate_from(from, &mut self.output);
        self.on_truncated(from);
        // Withdraw queued acknowledgments of truncated entries: those received since the last
        // output will never reach the disk. Their leader is deposed and needs no response.
        self.output
            .send_durable
            .retain(|message| match message.body {
                Body::AppendResponse(AppendOutcome::Accepted { matched }) => matched < from,
                _ => true,
            });
    }

    pub(super) fn handle_heartbeat(&mut self, leader: NodeId, commit: Index, round: u64) {
        self.learn_commit(commit);
        self.send(leader, Body::HeartbeatResponse { round });
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::ChaCha8Rng;

    use super::super::{Config, Message, Recovered, Term};
    use super::*;

    #[test]
    fn entries_truncated_before_persisting_are_not_acknowledged() {
        let config = Config::new(1, [1, 2, 3].into());
        let rng = ChaCha8Rng::seed_from_u64(1);
        let mut raft = Raft::new(config, Recovered::default(), rng).unwrap();
        let append = |from, terms: &[Term]| Message {
            from,
            to: 1,
            term: terms[0],
            body: Body::Append {
                prev: LogId::ZERO,
                entries: Recovered::of_terms(LogId::ZERO, terms).entries,
                commit: 0,
            },
        };
        // The core processes both appends before its output is taken.
        raft.step(append(2, &[1, 1, 1]));
        raft.step(append(3, &[2]));
        let promises = raft.take_output().send_durable.into_iter();
        let promises: Vec<(NodeId, Term)> =
            promises.map(|message| (message.to, message.term)).collect();
        assert_eq!(promises, [(3, 2)]);
    }
}
