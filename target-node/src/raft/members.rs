//! A cluster configuration: the voters and learners.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::entry::NodeId;

/// A cluster configuration: the voters and learners.
///
/// During *joint consensus* (Raft paper section 6), a quorum needs both a majority of `voters` and
/// a majority of `outgoing`. A voter that is being demoted is in both `outgoing` and `learners`
/// until the change completes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members {
    /// The voting members. In a joint configuration, these are the new voters.
    pub voters: BTreeSet<NodeId>,
    /// The old voters of a joint configuration. Empty otherwise.
    pub outgoing: BTreeSet<NodeId>,
    /// The members that receive the log but do not vote.
    pub learners: BTreeSet<NodeId>,
}

impl Members {
    /// Returns a configuration with the given `voters` and no learners.
    #[must_use]
    pub fn of(voters: BTreeSet<NodeId>) -> Self {
        Self {
            voters,
            ..Self::default()
        }
    }

    /// Returns true if this is a joint configuration.
    #[must_use]
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Returns true if `id` is a voter in either half of the configuration.
    #[must_use]
    pub fn is_voter(&self, id: NodeId) -> bool {
        self.voters.contains(&id) || self.outgoing.contains(&id)
    }

    /// Returns true if `id` is a voter or a learner.
    #[must_use]
    pub fn contains(&self, id: NodeId) -> bool {
        self.is_voter(id) || self.learners.contains(&id)
    }

    /// Returns all voters and learners.
    #[must_use]
    pub fn all(&self) -> BTreeSet<NodeId> {
        let voters = self.voters.union(&self.outgoing).copied();
        voters.chain(self.learners.iter().copied()).collect()
    }

    /// Returns the configuration that follows this joint one, without the outgoing voters.
    #[must_use]
    pub fn settled(&self) -> Self {
        Self {
            outgoing: BTreeSet::new(),
            ..self.clone()
        }
    }

    /// Encodes the configuration as three length-prefixed lists of little-endian `u64` values.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for list in [&self.voters, &self.outgoing, &self.learners] {
            bytes.extend_from_slice(&(list.len() as u64).to_le_bytes());
            for id in list {
                bytes.extend_from_slice(&id.to_le_bytes());
            }
        }
        bytes
    }

    /// Decodes the output of [`Members::encode`]. Returns `None` for any other input.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut rest = bytes;
        let mut number = || {
            let (number, tail) = rest.split_first_chunk()?;
            rest = tail;
            Some(u64::from_le_bytes(*number))
        };
        let mut list = || {
            let length = number()?;
            let mut ids = BTreeSet::new();
            for _ in 0..length {
                // Require strictly increasing IDs, so that each list has exactly one encoding.
                let id = number().filter(|id| ids.last().is_none_or(|last| last < id))?;
                ids.insert(id);
            }
            Some(ids)
        };
        let members = Self {
            voters: list()?,
            outgoing: list()?,
            learners: list()?,
        };
        rest.is_empty().then_some(members)
    }
}

/// Formats the voters, then any outgoing voters after `/`, then any learners after `~`: `1,2,3`,
/// `1,2,4/1,2,3` or `1,2,3~4`.
impl fmt::Display for Members {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |ids: &BTreeSet<NodeId>| {
            let ids: Vec<String> = ids.iter().map(NodeId::to_string).collect();
            ids.join(",")
        };
        write!(f, "{}", list(&self.voters))?;
        for (mark, ids) in [("/", &self.outgoing), ("~", &self.learners)] {
            if !ids.is_empty() {
                write!(f, "{mark}{}", list(ids))?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn joint() -> Members {
        Members {
            voters: BTreeSet::from([1, 2, 4]),
            outgoing: BTreeSet::from([1, 2, 3]),
            learners: BTreeSet::from([3, 5]),
        }
    }

    #[test]
    fn decode_accepts_only_valid_encodings() {
        let bytes = joint().encode();
        assert_eq!(Members::decode(&bytes), Some(joint()));
        assert_eq!(Members::decode(&[]), None);
        assert_eq!(Members::decode(&[&bytes[..], &[0]].concat()), None);
        for length in 0..bytes.len() {
            assert_eq!(Members::decode(&bytes[..length]), None, "{length}");
        }
        let duplicate_id: Vec<u8> = [2_u64, 7, 7, 0, 0]
            .iter()
            .flat_map(|n| n.to_le_bytes())
            .collect();
        assert_eq!(Members::decode(&duplicate_id), None);
    }

    #[test]
    fn display_separates_outgoing_voters_and_learners() {
        assert_eq!(joint().to_string(), "1,2,4/1,2,3~3,5");
        assert_eq!(joint().settled().to_string(), "1,2,4~3,5");
        assert!(!joint().settled().contains(6) && joint().contains(5) && !joint().is_voter(5));
    }

    proptest! {
        #[test]
        fn decode_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..80)) {
            let _ = Members::decode(&bytes);
        }
    }
}
