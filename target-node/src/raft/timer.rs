//! When to campaign.

use rand::RngExt;

use super::Raft;
use super::config::{Config, Jitter};
use super::entry::Term;
use crate::defect::SeededDefect;

/// Counts the ticks in which no leader was heard.
#[derive(Debug)]
pub(super) struct ElectionTimer {
    pub(super) elapsed: u32,
    /// When to campaign: drawn so that split votes do not repeat.
    pub(super) timeout: u32,
    /// For how many ticks yet a leader may count on this node: a lease may rest on an answer of it.
    pub(super) promised: u32,
}

impl ElectionTimer {
    /// Who has a past may have answered a leader right before, whose lease runs on; the answer is
    /// forgotten, but holds.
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

    /// From now on a leader may count on this node for an election timeout.
    pub(super) fn promise(&mut self, config: &Config) {
        if config.has_leases() {
            self.promised = config.election_ticks;
        }
    }

    /// A tick has passed, whatever the node plays.
    pub(super) fn pass(&mut self) {
        self.promised = self.promised.saturating_sub(1);
    }
}

impl Raft {
    /// The election timer begins again, with a new timeout: see [`Jitter`].
    pub(super) fn restart_timer(&mut self) {
        let base = self.config.election_ticks;
        let timeout = match self.config.jitter {
            _ if self.carries(SeededDefect::NoJitter) => base,
            Jitter::Etcd => self.rng.random_range(base..2 * base),
            // Drawn once `base` has passed.
            Jitter::Sofa => 2 * base,
            Jitter::None => base,
        };
        self.timer.elapsed = 0;
        self.timer.timeout = timeout;
    }

    /// The election timer begins again, with the timeout it had. Only for what proves that an
    /// election is not needed: a word of the current leader, or a vote given.
    pub(super) fn quiet_timer(&mut self) {
        self.timer.elapsed = 0;
    }

    /// True while a lease may rest on an answer of this node. Until then its vote is nobody's, not
    /// even its own, and whoever orders it to campaign: see [`ReadMode::Lease`](super::ReadMode).
    /// It lasts when the node comes to a higher term, where that leader means nothing to it: the
    /// leader need not know of that term.
    pub(super) fn is_bound(&self) -> bool {
        self.timer.promised > 0
    }
}
