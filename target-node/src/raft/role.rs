//! The roles of a Raft node.

use super::election::{Candidate, PreCandidate};
use super::replication::Leader;

/// The role of a Raft node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Accepts entries from a leader.
    Follower,
    /// Runs a pre-vote to check whether it could win an election.
    PreCandidate,
    /// Requests votes in an election.
    Candidate,
    /// Accepts proposals and replicates them.
    Leader,
}

/// A role together with its volatile state, which is discarded when the role changes.
#[derive(Debug)]
pub(super) enum State {
    Follower,
    PreCandidate(PreCandidate),
    Candidate(Candidate),
    Leader(Box<Leader>),
}

impl State {
    pub(super) fn role(&self) -> Role {
        match self {
            Self::Follower => Role::Follower,
            Self::PreCandidate(_) => Role::PreCandidate,
            Self::Candidate(_) => Role::Candidate,
            Self::Leader(_) => Role::Leader,
        }
    }
}
