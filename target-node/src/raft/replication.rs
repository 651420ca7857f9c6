//! Replication: the leader's appends and heartbeats, the follower's answers (Raft paper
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

/// What a leader keeps.
#[derive(Debug, Default)]
pub(super) struct Leader {
    /// The progress of everyone else who gets the log.
    pub(super) progress: BTreeMap<NodeId, Progress>,
    /// Ticks since it last spoke to all.
    heartbeat_elapsed: u32,
    /// Reads that wait for a proof that it still leads.
    pub(super) reads: LeaderReads,
    /// Who has said anything in this term since the quorum was last checked.
    pub(super) heard: BTreeSet<NodeId>,
    /// To whom it is handing over.
    pub(super) transfer: Option<Transfer>,
    /// Who is out of the configuration, and for how many ticks yet it gets the log all the same.
    pub(super) departing: BTreeMap<NodeId, u32>,
}

// The leader's side.
impl Raft {
    /// Puts an entry of this term at the end of the leader's log.
    pub(super) fn push(&mut self, payload: Payload) -> LogId {
        let id = LogId::new(self.term(), self.log.last().index + 1);
        let entry = Entry { id, payload };
        self.log.push(entry.clone());
        self.note_appended(&entry);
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

    /// Speaks to all followers. The commit index told is never beyond what the follower is known
    /// to hold: its log may have a foreign tail there.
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
            self.say(peer, Body::Heartbeat { commit, round });
        }
    }

    /// Sends every append that is due. Called once an output, so that everything proposed since
    /// the last one travels together.
    pub(super) fn flush_appends(&mut self) {
        let State::Leader(leader) = &self.state else {
            return;
        };
        let listeners: Vec<NodeId> = leader.progress.keys().copied().collect();
        for peer in listeners {
            while let Some(body) = self.next_append(peer) {
                self.say(peer, body);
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
            progress.begin_snapshot(snapshot.expect("only a snapshot lets entries be dropped"));
        }
        if let Some(chunk) = progress.take_chunk(chunk_bytes) {
            return Some(chunk);
        }
        let before = progress.next_index() - 1;
        let term = self
            .log
            .term_at(before)
            .expect("next is neither beyond the end nor before the base");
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
                self.bears(Breach::NeverSent {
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
        progress.answered_heartbeat(last);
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
        if self.is_out_of_sight(prev) {
            return;
        }
        let (defects, own) = (self.config.defects, self.log.last().index);
        let is_taken = prev.index <= own && defects.carries(SeededDefect::NoPrevTermCheck);
        let outcome = if prev.index < self.log.base().index {
            // It speaks of what this node has long had committed, and has dropped.
            AppendOutcome::Accepted {
                matched: self.log.commit,
            }
        } else if self.log.contains(prev) || is_taken {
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
            // The refused entry cannot match, so the leader need not try it again; but without
            // the cap the answer about a short log could name an entry above the one refused.
            let hint = self.log.last_possible_match(prev);
            AppendOutcome::Rejected {
                at: prev.index,
                hint,
            }
        };
        self.say(leader, Body::AppendResponse(outcome));
    }

    /// Appends what is new. An existing entry is dropped only where it conflicts with a new one:
    /// an append that is late and short proves nothing against what stands behind it. False where
    /// that one is committed.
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
            if index <= commit && !self.bears(replaced) {
                return false;
            }
            if index <= self.log.last().index {
                self.truncate(index);
            }
            self.log.push(entry.clone());
            self.note_appended(&entry);
        }
        true
    }

    fn truncate(&mut self, from: Index) {
        self.log.truncate_from(from, &mut self.output);
        self.note_truncated(from);
        // What was taken since the last output is on no disk yet, and will never be. The leader who
        // sent it is deposed, so nobody waits for the answer.
        self.output
            .send_durable
            .retain(|message| match message.body {
                Body::AppendResponse(AppendOutcome::Accepted { matched }) => matched < from,
                _ => true,
            });
    }

    pub(super) fn handle_heartbeat(&mut self, leader: NodeId, commit: Index, round: u64) {
        self.learn_commit(commit);
        self.say(leader, Body::HeartbeatResponse { round });
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::ChaCha8Rng;

    use super::super::{Config, Message, Recovered, Term};
    use super::*;

    #[test]
    fn what_was_never_on_the_disk_is_not_acknowledged() {
        let config = Config::new(1, [1, 2, 3].into());
        let rng = ChaCha8Rng::seed_from_u64(1);
        let mut raft = Raft::new(config, Recovered::default(), rng).unwrap();
        let append = |from, term: Term, indexes: std::ops::RangeInclusive<Index>| {
            let entry = |index| Entry {
                id: LogId::new(term, index),
                payload: Payload::Noop,
            };
            Message {
                from,
                to: 1,
                term,
                body: Body::Append {
                    prev: LogId::ZERO,
                    entries: indexes.map(entry).collect(),
                    commit: 0,
                },
            }
        };
        // Both are there when the node wakes, and it takes them in one turn.
        raft.step(append(2, 1, 1..=3));
        raft.step(append(3, 2, 1..=1));
        let promises = raft.take_output().send_durable.into_iter();
        let promises: Vec<(NodeId, Term)> = promises.map(|said| (said.to, said.term)).collect();
        assert_eq!(promises, [(3, 2)]);
    }
}
