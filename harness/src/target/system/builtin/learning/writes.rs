//! The first experiment: writes to every node, and reads of them from every node.

use super::super::response::Response;
use super::super::table::Purpose;
use super::bench::{Bench, Trial, describe};
use super::laboratory::{Laboratory, LearningError};
use std::collections::BTreeSet;

/// Rounds of writes, one to each node.
pub(super) struct Writes(Vec<Vec<Trial>>);

impl Writes {
    /// Collects three rounds in which some write succeeded. The second overwrites the keys of the
    /// first, because a system may answer that differently.
    pub(super) async fn sample(
        bench: &mut Bench,
        laboratory: &dyn Laboratory,
    ) -> Result<Self, LearningError> {
        let mut rounds: Vec<Vec<Trial>> = Vec::new();
        let mut spare_attempts = 3;
        while rounds.len() < 3 {
            let mut arguments = Vec::from_iter(bench.nodes().map(|node| (node, bench.fresh())));
            if let [first] = rounds.as_slice() {
                for ((_, fresh), earlier) in arguments.iter_mut().zip(first) {
                    fresh.key.clone_from(&earlier.arguments.key);
                }
            }
            let mut round = bench.try_each(Purpose::Write, arguments).await;
            bench.read_back(&mut round).await;

            if successes(&round).next().is_some() {
                rounds.push(round);
            } else if laboratory.is_overdue() && spare_attempts == 0 {
                let problem = explain_unreadable(&round);
                let problem =
                    format!("one write became readable, but later ones did not: {problem}");
                return Err(LearningError::Unclear(problem));
            } else if laboratory.is_overdue() {
                spare_attempts -= 1;
            } else {
                laboratory.report_wait(&explain_unreadable(&round));
            }
        }
        Ok(Writes(rounds))
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Trial> {
        self.0.iter().flatten()
    }

    pub(super) fn successes(&self) -> impl Iterator<Item = (&Trial, &Response)> {
        self.0.iter().flat_map(|round| successes(round))
    }

    /// Returns the nodes whose writes took effect in the last round. There is at least one.
    pub(super) fn writers(&self) -> BTreeSet<usize> {
        let successes = successes(self.last_round());
        successes.map(|(trial, _)| trial.node).collect()
    }

    /// Returns true if the writes of several nodes took effect in the same round.
    pub(super) fn has_many_writers(&self) -> bool {
        self.0.iter().any(|round| successes(round).count() > 1)
    }

    /// Replaces the reads of the write that [`Writes::present`] returns with the `later` ones.
    pub(super) fn update_present(&mut self, later: Trial) {
        let last_round = self.0.last_mut().expect("there are three rounds");
        let earlier = last_round[later.node].hits().count();
        if later.hits().count() > earlier {
            last_round[later.node].reads = later.reads;
        }
    }

    fn last_round(&self) -> &[Trial] {
        self.0.last().expect("there are three rounds")
    }

    /// Returns a write of the last round that took effect.
    pub(super) fn present(&self) -> &Trial {
        let success = successes(self.last_round()).next();
        success.expect("every round has a success").0
    }
}

/// Returns the writes of `round` that took effect, with their responses.
fn successes(round: &[Trial]) -> impl Iterator<Item = (&Trial, &Response)> {
    // A replica may accept a write and keep it to itself, while the primary's reach the others.
    let has_spread = |trial: &Trial| trial.hits().any(|(node, _)| node != trial.node);
    let must_spread = round.iter().any(|trial| trial.hits().count() > 1);

    round.iter().filter_map(move |trial| {
        let response = trial.answer.as_ref().ok().filter(|it| !it.is_error())?;
        let took_effect = trial.is_readable() && (has_spread(trial) || !must_spread);
        took_effect.then_some((trial, response))
    })
}

/// Describes the one of `trials` that came closest to a success.
pub(super) fn explain_unreadable(trials: &[Trial]) -> String {
    let progress = |trial: &&Trial| trial.answer.as_ref().ok().map(|it| !it.is_error());
    let trial = trials.iter().rev().max_by_key(progress);
    let trial = trial.expect("a cluster has a node");
    format!(
        "on n{}, `write` got {}, and `read` then got {} without the value {}",
        trial.node + 1,
        describe(&trial.answer),
        describe(&trial.reads[trial.node]),
        trial.arguments.value,
    )
}
