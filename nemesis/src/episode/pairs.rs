//! Combines the choices of a round, so that an episode has every pair of their alternatives.
//!
//! Suppose that a round chooses one of four conditions, one of four faults and one of three
//! sequels. That gives 48 combinations, but 16 rounds suffice for each condition to meet each fault
//! and each sequel, and for each fault to meet each sequel. Other seeds play other combinations.

use std::collections::BTreeSet;

/// One alternative of one of a round's choices.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pick {
    /// The position of the choice among those of the round.
    pub(super) choice: usize,
    pub(super) alternative: usize,
}

/// The pairs that an episode has yet to play.
pub(super) struct Pairs {
    /// The alternatives that the target supports, as far as that is known.
    possible: BTreeSet<Pick>,
    /// In each pair, the pick of the earlier choice comes first.
    open: BTreeSet<(Pick, Pick)>,
    of_round: Vec<Pick>,
}

impl Pairs {
    /// Starts an episode whose rounds make choices with these numbers of alternatives.
    pub(super) fn new(counts: &[usize]) -> Self {
        let mut possible = BTreeSet::new();
        for (choice, count) in counts.iter().enumerate() {
            possible.extend((0..*count).map(|alternative| Pick {
                choice,
                alternative,
            }));
        }

        let mut open = BTreeSet::new();
        for earlier in &possible {
            let later = possible.iter().filter(|it| it.choice > earlier.choice);
            open.extend(later.map(|later| (*earlier, *later)));
        }
        Self {
            possible,
            open,
            of_round: Vec::new(),
        }
    }

    pub(super) fn begin_round(&mut self) {
        self.of_round.clear();
    }

    /// Returns the alternatives of `choice` that complete the most pairs in this round. Among
    /// equals, it prefers those that the later choices have met least.
    pub(super) fn most_useful(&self, choice: usize) -> Vec<usize> {
        let usefulness = |pick: &Pick| {
            let completes = |earlier: &&Pick| self.open.contains(&(**earlier, *pick));
            let awaited = self.open.iter().filter(|(earlier, _)| earlier == pick);
            (
                self.of_round.iter().filter(completes).count(),
                awaited.count(),
            )
        };

        let picks = self.possible.iter().filter(|pick| pick.choice == choice);
        let most = picks.clone().map(usefulness).max();
        let best = picks.filter(|pick| Some(usefulness(pick)) == most);
        best.map(|pick| pick.alternative).collect()
    }

    /// Records that the current round has `pick`.
    pub(super) fn play(&mut self, pick: Pick) {
        for earlier in &self.of_round {
            self.open.remove(&(*earlier, pick));
        }
        self.of_round.push(pick);
    }

    /// Records that the target does not support `pick`.
    pub(super) fn rule_out(&mut self, pick: Pick) {
        self.possible.remove(&pick);
        self.open
            .retain(|(earlier, later)| *earlier != pick && *later != pick);
    }

    pub(super) fn are_complete(&self) -> bool {
        self.open.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays rounds until `pairs` are complete, and returns the alternatives of each round.
    fn rounds(mut pairs: Pairs) -> Vec<[usize; 3]> {
        let mut rounds = Vec::new();
        while !pairs.are_complete() {
            pairs.begin_round();
            rounds.push([0, 1, 2].map(|choice| {
                let alternative = pairs.most_useful(choice)[0];
                pairs.play(Pick {
                    choice,
                    alternative,
                });
                alternative
            }));
        }
        rounds
    }

    fn pairs_of(rounds: &[[usize; 3]], first: usize, second: usize) -> usize {
        BTreeSet::from_iter(rounds.iter().map(|round| (round[first], round[second]))).len()
    }

    #[test]
    fn few_rounds_have_every_pair() {
        let rounds = rounds(Pairs::new(&[4, 5, 3]));
        let pairs = [(0, 1), (0, 2), (1, 2)].map(|(a, b)| pairs_of(&rounds, a, b));
        assert_eq!(pairs, [20, 12, 15]);
        assert!(rounds.len() <= 22, "{rounds:?}");
    }

    #[test]
    fn unsupported_alternative_is_never_offered_or_awaited() {
        let mut pairs = Pairs::new(&[2, 3, 2]);
        pairs.rule_out(Pick {
            choice: 1,
            alternative: 0,
        });
        let rounds = rounds(pairs);
        assert!(rounds.iter().all(|round| round[1] != 0));
        assert_eq!(pairs_of(&rounds, 0, 1), 4);
    }
}
