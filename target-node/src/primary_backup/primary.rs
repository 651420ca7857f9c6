//! Primary logic: commits writes and replicates the log to the backups.

use std::collections::BTreeMap;

use super::PrimaryBackup;
use super::config::Acknowledge;
use super::follower::Follower;
use super::message::Body;
use crate::raft::read_round::ReadRounds;
use crate::raft::{Event, Index, LogId, NodeId};

/// State that only a primary has.
#[derive(Debug)]
pub(super) struct Primary {
    pub(super) backups: BTreeMap<NodeId, Follower>,
    /// The last log index when this node became primary. Until that index is committed, the primary
    /// does not know which writes were acknowledged earlier.
    start_index: Index,
    heartbeat_elapsed: u32,
    /// The number of ticks for which durable entries have waited without the commit index
    /// advancing.
    waited_ticks: u32,
    /// While `semisync` has fallen back to asynchronous replication, the primary's durable index at
    /// the last heartbeat. `None` otherwise.
    fallback_index: Option<Index>,
    pub(super) rounds: ReadRounds,
}

impl PrimaryBackup {
    pub(super) fn become_primary(&mut self) {
        let last = self.log.last().index;
        let backups = self.peers().into_iter();
        self.primary = Some(Primary {
            backups: backups.map(|peer| (peer, Follower::new(last))).collect(),
            start_index: last,
            heartbeat_elapsed: 0,
            waited_ticks: 0,
            fallback_index: None,
            rounds: ReadRounds::default(),
        });
        self.adopt_reads();
    }

    /// Returns true once the epoch and the log that the primary started with are durable. Until
    /// then a crash could undo the promotion, so the primary sends no appends or heartbeats.
    fn is_established(&self, primary: &Primary) -> bool {
        self.log.durability.durable() >= primary.start_index
    }

    /// Returns true if this node is the primary and its commit index covers every entry in its log
    /// that may have been acknowledged.
    pub(super) fn is_commit_current(&self) -> bool {
        let primary = self.primary.as_ref();
        primary.is_some_and(|primary| self.log.commit >= primary.start_index)
    }

    /// Returns true if this node is a `semisync` primary that has timed out waiting for its backups
    /// and fallen back to asynchronous replication.
    #[must_use]
    pub fn is_alone(&self) -> bool {
        self.primary
            .as_ref()
            .is_some_and(|primary| primary.fallback_index.is_some())
    }

    pub(super) fn tick_primary(&mut self) {
        let resend_ticks = self.config.resend_ticks;
        let own = self.log.durability.durable();
        let Some(primary) = &mut self.primary else {
            return;
        };
        for follower in primary.backups.values_mut() {
            follower.tick(resend_ticks);
        }
        primary.heartbeat_elapsed += 1;
        if primary.heartbeat_elapsed >= self.config.heartbeat_ticks {
            primary.heartbeat_elapsed = 0;
            if let Some(mark) = &mut primary.fallback_index {
                *mark = own;
            }
            self.broadcast_heartbeat();
        }
        self.tick_semisync_timeout();
    }

    /// In `semisync` mode, falls back to asynchronous replication if no backup has acknowledged the
    /// pending entries within the timeout.
    fn tick_semisync_timeout(&mut self) {
        let Acknowledge::One { patience_ticks } = self.config.acknowledge else {
            return;
        };
        let (term, own, last) = (self.term(), self.durable(), self.last());
        let Some(primary) = &mut self.primary else {
            return;
        };
        if primary.fallback_index.is_some() || self.log.commit >= own {
            primary.waited_ticks = 0;
            return;
        }
        primary.waited_ticks += 1;
        if primary.waited_ticks < patience_ticks {
            return;
        }
        primary.fallback_index = Some(own);
        self.record(Event::WentAlone { term, last });
        self.advance_commit();
    }

    /// Advances the commit index to the highest entry that is durable on all nodes that the mode
    /// requires. Only committed entries are applied and acknowledged.
    pub(super) fn advance_commit(&mut self) {
        let own = self.log.durability.durable();
        self.rejoin();
        let Some(primary) = &mut self.primary else {
            return;
        };
        let matched = primary
            .backups
            .values()
            .map(|follower| follower.match_index);
        let agreed = match self.config.acknowledge {
            Acknowledge::All => matched.min().unwrap_or(own).min(own),
            Acknowledge::One { .. } if primary.fallback_index.is_none() => {
                matched.max().unwrap_or(0).min(own)
            }
            Acknowledge::One { .. } | Acknowledge::Own => own,
        };
        if agreed > self.log.commit {
            self.log.commit = agreed;
            primary.waited_ticks = 0;
        }
    }

    /// Ends the `semisync` fallback once a backup has all entries that were durable on the primary
    /// at the last heartbeat. The current durable index is not used, because under load it keeps
    /// advancing and a backup would never reach it.
    fn rejoin(&mut self) {
        let term = self.term();
        let Some(primary) = &mut self.primary else {
            return;
        };
        let mut backups = primary.backups.values();
        let has_caught_up = primary
            .fallback_index
            .is_some_and(|mark| backups.any(|follower| follower.match_index >= mark));
        if has_caught_up {
            primary.fallback_index = None;
            primary.waited_ticks = 0;
            self.record(Event::Accompanied { term });
        }
    }

    /// Sends a heartbeat to every backup, with the commit index capped at that backup's match
    /// index.
    pub(super) fn broadcast_heartbeat(&mut self) {
        let Some(primary) = self.primary.as_ref() else {
            return;
        };
        if !self.is_established(primary) {
            return;
        }
        let round = primary.rounds.latest();
        let known = primary.backups.iter();
        let heartbeats: Vec<_> = known
            .map(|(&peer, follower)| (peer, self.log.commit.min(follower.match_index)))
            .collect();
        for (peer, commit) in heartbeats {
            self.send(peer, Body::Heartbeat { commit, round });
        }
    }

    /// Sends each backup the entries or the snapshot chunk that it needs next.
    pub(super) fn flush_appends(&mut self) {
        let primary = self.primary.as_ref();
        if !primary.is_some_and(|primary| self.is_established(primary)) {
            return;
        }
        for peer in self.peers() {
            if let Some(body) = self.next_append(peer) {
                self.send(peer, body);
            }
        }
    }

    /// Returns the next append or snapshot chunk for `peer`, if one is due.
    ///
    /// Only durable entries are sent. A crashed primary restarts in the same epoch, so it would
    /// reuse the ID of an entry that it had sent but not persisted.
    fn next_append(&mut self, peer: NodeId) -> Option<Body> {
        let (term, own, commit) = (self.term(), self.log.durability.durable(), self.log.commit);
        let follower = self.primary.as_mut()?.backups.get_mut(&peer)?;
        let needs_state = follower.is_diverged || follower.next_index <= self.log.base().index;
        if needs_state {
            let snapshot = self.log.snapshot.as_ref()?;
            if follower.is_diverged && snapshot.last.term != term {
                return None;
            }
            follower.begin_snapshot(snapshot);
            return follower.chunk(self.config.chunk_bytes_max);
        }
        if !follower.is_due(own, commit) {
            return None;
        }
        let before = follower.next_index - 1;
        let prev = LogId::new(self.log.term_at(before)?, before);
        let entries = self.log.batch_after(before, self.config.append_bytes_max);
        let durable = entries.iter().take_while(|entry| entry.id.index <= own);
        let entries: Vec<_> = durable.cloned().collect();
        follower.sent(commit);
        Some(Body::Append {
            prev,
            entries,
            commit,
        })
    }

    /// Returns true if the driver should take a snapshot, because a diverged backup needs one from
    /// the current epoch and none exists.
    #[must_use]
    pub fn wants_snapshot(&self) -> bool {
        let Some(primary) = &self.primary else {
            return false;
        };
        let term = self.term();
        let newest = self.log.snapshot.as_ref();
        let newest = newest.map(|snapshot| snapshot.last.term);
        let is_applied = self.log.term_at(self.log.applied) == Some(term);
        let mut backups = primary.backups.values();
        newest != Some(term) && is_applied && backups.any(|follower| follower.is_diverged)
    }

    pub(super) fn handle_response(&mut self, peer: NodeId, answer: &Body) {
        let Some(primary) = &mut self.primary else {
            return;
        };
        let Some(follower) = primary.backups.get_mut(&peer) else {
            return;
        };
        match *answer {
            // Only durable entries are sent, so a valid acknowledgement cannot exceed them.
            Body::Accepted { matched } if matched <= self.log.durability.durable() => {
                follower.accepted(matched);
                self.advance_commit();
            }
            Body::Rejected { at, hint } => {
                follower.rejected(at, self.log.last_possible_match(hint).index);
            }
            Body::Diverged => follower.diverge(),
            Body::Received { last, received } => follower.received(last, received),
            Body::HeartbeatAnswer { round } => primary.rounds.answer(peer, round),
            _ => {}
        }
    }
}
