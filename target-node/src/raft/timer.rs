//! The election timer.

use rand::RngExt;

use super::Raft;
use super::config::{Config, Jitter};
use super::entry::Term;
use crate::defect::SeededDefect;

/// Counts the ticks since the last contact with a leader.
#[derive(Debug)]
pub(super) struct ElectionTimer {
    pub(super) elapsed: u32,
    /// The value of `elapsed` at which the node campaigns, randomized to avoid repeated split
    /// votes.
    pub(super) timeout: u32,
    /// The remaining ticks during which a leader's lease may depend on a response from this node.
    pub(super) promised: u32,
}

impl ElectionTimer {
    /// Creates the timer of a node that starts in `term`. If `term` is not 0, the node may have
    /// acknowledged a heartbeat just before it restarted, so it must honor that leader's lease.
    pub(super) fn new(config: &Config, term: Term) -> Self {
        let mut timer = Self {
            elapsed: 0,
            timeout: config.election_ticks,
            promised: 0,
        };
        if term > 0 {
            timer.promise(config);
        }
        timer
    }

    /// Withholds this node's vote for one election timeout, if leases are enabled.
    pub(super) fn promise(&mut self, config: &Config) {
        if config.has_leases() {
            self.promised = config.election_ticks;
        }
    }

    /// Counts down the period in which the vote is withheld. Called on every tick, in every role.
    pub(super) fn pass(&mut self) {
        self.promised = self.promised.saturating_sub(1);
    }
}

impl Raft {
    /// Restarts the election timer with a new random timeout. See [`Jitter`].
    pub(super) fn restart_timer(&mut self) {
        let base = self.config.election_ticks;
        let timeout = match self.config.jitter {
            _ if self.has_defect(SeededDefect::NoJitter) => base,
            Jitter::Etcd => self.rng.random_range(base..2 * base),
            // The random timeout is picked once `base` ticks have elapsed.
            Jitter::Sofa => 2 * base,
            Jitter::None => base,
        };
        self.timer.elapsed = 0;
        self.timer.timeout = timeout;
    }

    /// Resets the election timer and keeps its timeout. Call this only if no election is needed,
    /// such as after a message from the current leader or after granting a vote.
    pub(super) fn reset_timer(&mut self) {
        self.timer.elapsed = 0;
    }

    /// Returns true while a leader's lease may depend on a response from this node. Until then, the
    /// node must not vote for any candidate, including itself after a forced campaign (see
    /// [`ReadMode::Lease`](super::ReadMode)). This holds even after the node moves to a higher
    /// term, because the leader may not know of that term.
    pub(super) fn is_bound_by_lease(&self) -> bool {
        self.timer.promised > 0
    }
}
