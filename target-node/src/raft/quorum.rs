//! Majorities: who won, and how far a majority agrees.

use std::collections::{BTreeMap, BTreeSet};

use super::entry::NodeId;
use super::members::Members;

/// Those who decide: a majority, or while a change is under way a majority of each configuration
/// (joint consensus, Raft paper section 6).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Quorum {
    /// The voters, and behind them the outgoing ones of a joint configuration.
    halves: Vec<BTreeSet<NodeId>>,
}

/// How an election stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tally {
    /// A majority said yes.
    Won,
    /// Neither yet.
    Open,
    /// No majority can say yes any more.
    Lost,
}

/// How many of so many voters make a majority: of 4 it is 3, of 5 also 3.
fn threshold(voters: usize) -> usize {
    voters / 2 + 1
}

impl Quorum {
    pub(super) fn new(members: &Members) -> Self {
        let mut halves = vec![members.voters.clone()];
        halves.extend(members.is_joint().then(|| members.outgoing.clone()));
        Self { halves }
    }

    /// True where a majority of each half has the property.
    pub(super) fn has(&self, property: impl Fn(NodeId) -> bool) -> bool {
        let count = |half: &BTreeSet<NodeId>| half.iter().filter(|&&id| property(id)).count();
        self.halves
            .iter()
            .all(|half| count(half) >= threshold(half.len()))
    }

    /// How an election stands: lost in one half is lost. Votes of strangers do not count.
    pub(super) fn tally(&self, votes: &BTreeMap<NodeId, bool>) -> Tally {
        if self.has(|id| votes.get(&id) == Some(&true)) {
            Tally::Won
        } else if !self.has(|id| votes.get(&id) != Some(&false)) {
            Tally::Lost
        } else {
            Tally::Open
        }
    }

    /// The highest value that a majority of each half has reached, where `reached` tells each
    /// voter's.
    ///
    /// ```text
    /// reached   9  7  7  4  2      5 voters, threshold 3
    /// sorted    ^  ^  ^            the third from the top: three have 7 or more
    /// ```
    pub(super) fn agreed(&self, reached: impl Fn(NodeId) -> u64) -> u64 {
        self.reached_by(threshold, reached)
    }

    /// The same of one less than a majority: only a seeded defect asks for it.
    pub(super) fn agreed_by_half(&self, reached: impl Fn(NodeId) -> u64) -> u64 {
        self.reached_by(|voters| threshold(voters) - 1, reached)
    }

    /// The highest value that `count(size)` voters of each half have reached.
    fn reached_by(&self, count: impl Fn(usize) -> usize, reached: impl Fn(NodeId) -> u64) -> u64 {
        let of_half = |half: &BTreeSet<NodeId>| {
            let mut values: Vec<u64> = half.iter().map(|&id| reached(id)).collect();
            values.sort_unstable_by(|a, b| b.cmp(a));
            let place = count(half.len()).max(1) - 1;
            values.get(place).copied().unwrap_or(0)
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
    fn half_of_an_even_cluster_is_no_majority() {
        let half = BTreeMap::from([(1, true), (2, true)]);
        assert_eq!(majority(4).tally(&half), Tally::Open);
        assert_eq!(majority(3).tally(&half), Tally::Won);
        let against = BTreeMap::from([(1, true), (3, false), (4, false)]);
        assert_eq!(majority(4).tally(&against), Tally::Lost);
    }

    #[test]
    fn a_strangers_vote_does_not_count() {
        assert_eq!(
            majority(3).tally(&BTreeMap::from([(1, true), (9, true)])),
            Tally::Open
        );
    }

    #[test]
    fn while_a_change_is_under_way_both_majorities_decide() {
        let quorum = Quorum::new(&Members {
            voters: [3, 4, 5].into(),
            outgoing: [1, 2, 3].into(),
            ..Members::default()
        });
        let of = |yes: &[NodeId], no: &[NodeId]| {
            let yes = yes.iter().map(|&id| (id, true));
            quorum.tally(&yes.chain(no.iter().map(|&id| (id, false))).collect())
        };
        assert_eq!(of(&[3, 4, 5], &[]), Tally::Open);
        assert_eq!(of(&[1, 2, 3], &[]), Tally::Open);
        assert_eq!(of(&[1, 3, 4], &[]), Tally::Won);
        assert_eq!(of(&[3, 4, 5], &[1, 2]), Tally::Lost);
        // A majority of all five would have agreed on 7.
        let reached = [9, 9, 3, 7, 3];
        let at = |id: NodeId| reached[usize::try_from(id).unwrap() - 1];
        assert_eq!(quorum.agreed(at), 3);
        assert!(!quorum.has(|id| id > 2) && quorum.has(|id| id != 1 && id != 5));
    }

    proptest! {
        #[test]
        fn what_is_agreed_was_reached_by_a_majority_and_nothing_higher_was(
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
