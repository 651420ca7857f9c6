//! Quorum calculations for elections, commits and reads.

use std::collections::{BTreeMap, BTreeSet};

use super::entry::NodeId;
use super::members::Members;

/// The quorum rule of a configuration: a majority of the voters, and during joint consensus also a
/// majority of the outgoing voters (Raft paper section 6).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Quorum {
    /// The voters, followed by the outgoing voters if the configuration is joint.
    halves: Vec<BTreeSet<NodeId>>,
}

/// The state of an election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tally {
    /// A quorum has granted its vote.
    Won,
    /// The election is undecided.
    Pending,
    /// Too many voters have rejected the candidate for it to reach a quorum.
    Lost,
}

/// Returns the size of a majority of `voters`: for example, 3 of 4 or 3 of 5.
fn threshold(voters: usize) -> usize {
    voters / 2 + 1
}

impl Quorum {
    pub(super) fn new(members: &Members) -> Self {
        let mut halves = vec![members.voters.clone()];
        halves.extend(members.is_joint().then(|| members.outgoing.clone()));
        Self { halves }
    }

    /// Returns true if `property` holds for a majority of each half of the configuration.
    pub(super) fn has(&self, property: impl Fn(NodeId) -> bool) -> bool {
        let count = |half: &BTreeSet<NodeId>| half.iter().filter(|&&id| property(id)).count();
        self.halves
            .iter()
            .all(|half| count(half) >= threshold(half.len()))
    }

    /// Counts `votes`, ignoring those of non-voters. An election that is lost in either half of a
    /// joint configuration is lost.
    pub(super) fn tally(&self, votes: &BTreeMap<NodeId, bool>) -> Tally {
        if self.has(|id| votes.get(&id) == Some(&true)) {
            Tally::Won
        } else if !self.has(|id| votes.get(&id) != Some(&false)) {
            Tally::Lost
        } else {
            Tally::Pending
        }
    }

    /// Returns the highest value that a majority of each half of the configuration has reached.
    /// `reached` returns each voter's value.
    ///
    /// ```text
    /// reached   9  7  7  4  2      5 voters, threshold 3
    /// sorted    ^  ^  ^            the third highest: three voters have 7 or more
    /// ```
    pub(super) fn agreed(&self, reached: impl Fn(NodeId) -> u64) -> u64 {
        self.reached_by(threshold, reached)
    }

    /// Returns the highest value reached by one voter fewer than a majority. Only seeded defects
    /// use this.
    pub(super) fn agreed_by_half(&self, reached: impl Fn(NodeId) -> u64) -> u64 {
        self.reached_by(|voters| threshold(voters) - 1, reached)
    }

    /// Returns the highest value that `count(half.len())` voters of each half have reached.
    fn reached_by(&self, count: impl Fn(usize) -> usize, reached: impl Fn(NodeId) -> u64) -> u64 {
        let of_half = |half: &BTreeSet<NodeId>| {
            let mut values: Vec<u64> = half.iter().map(|&id| reached(id)).collect();
            values.sort_unstable_by(|a, b| b.cmp(a));
            let position = count(half.len()).max(1) - 1;
            values.get(position).copied().unwrap_or(0)
        };
        self.halves.iter().map(of_half).min().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn majority(n: u64) -> Quorum {
        Quorum::new(&Members::of((1..=n).collect()))
    }

    #[test]
    fn half_of_even_cluster_is_not_a_majority() {
        let half = BTreeMap::from([(1, true), (2, true)]);
        assert_eq!(majority(4).tally(&half), Tally::Pending);
        assert_eq!(majority(3).tally(&half), Tally::Won);
        let against = BTreeMap::from([(1, true), (3, false), (4, false)]);
        assert_eq!(majority(4).tally(&against), Tally::Lost);
    }

    #[test]
    fn votes_from_non_members_are_ignored() {
        assert_eq!(
            majority(3).tally(&BTreeMap::from([(1, true), (9, true)])),
            Tally::Pending
        );
    }

    #[test]
    fn joint_quorum_requires_both_majorities() {
        let quorum = Quorum::new(&Members {
            voters: [3, 4, 5].into(),
            outgoing: [1, 2, 3].into(),
            ..Members::default()
        });
        let of = |yes: &[NodeId], no: &[NodeId]| {
            let yes = yes.iter().map(|&id| (id, true));
            quorum.tally(&yes.chain(no.iter().map(|&id| (id, false))).collect())
        };
        assert_eq!(of(&[3, 4, 5], &[]), Tally::Pending);
        assert_eq!(of(&[1, 2, 3], &[]), Tally::Pending);
        assert_eq!(of(&[1, 3, 4], &[]), Tally::Won);
        assert_eq!(of(&[3, 4, 5], &[1, 2]), Tally::Lost);
        // A simple majority of all five nodes would have reached 7.
        let reached = [9, 9, 3, 7, 3];
        let at = |id: NodeId| reached[usize::try_from(id).unwrap() - 1];
        assert_eq!(quorum.agreed(at), 3);
        assert!(!quorum.has(|id| id > 2) && quorum.has(|id| id != 1 && id != 5));
    }

    proptest! {
        #[test]
        fn agreed_is_highest_value_reached_by_majority(
            values in proptest::collection::vec(0_u64..20, 1..8)
        ) {
            let majority = majority(values.len() as u64);
            let reached = |id: NodeId| values[usize::try_from(id).unwrap() - 1];
            let holders = |floor: u64| values.iter().filter(|&&value| value >= floor).count();
            let agreed = majority.agreed(reached);
            prop_assert!(holders(agreed) >= threshold(values.len()));
            prop_assert!(holders(agreed + 1) < threshold(values.len()));
        }
    }
}
