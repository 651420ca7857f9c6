//! Divides the time of a run among its episodes, by the measured length of their rounds.
//!
//! A *round* is one repetition of an episode's steps. A run is undecided if its time limit cuts off
//! a *required* episode. The plan is based only on the target's timeouts, whereas the first rounds
//! show the system's real pace. Optional rounds are skipped if that pace leaves too little time.
//!
//! An episode is *extended* if it gets more generated rounds than the plan lists.

use std::time::Duration;

use super::{
    packer::ROUNDS_MIN,
    round::{Episode, Round},
};

/// The factor by which a required round may be longer than the mean of the rounds so far.
const MARGIN: f64 = 1.5;
/// The share of a limit after which no episode is extended. The later episodes and the run's
/// closing steps get the rest.
const EXTENSIBLE_SHARE: f64 = 0.75;

/// The measured pace of a run.
pub(super) struct Pace {
    limit: Option<Duration>,
    /// The time after which no episode is extended.
    extensions_end: Duration,
    start_ns: u64,
    /// The number of rounds that have ended.
    rounds: u32,
    longest_round: Duration,
    /// The total length of the generated rounds.
    generated: Duration,
    /// The number of rounds that the episodes after the current one must get.
    reserved_rounds: u32,
}

impl Pace {
    /// Starts measuring a run that began at `start_ns`. `limit` is the plan's time limit, within
    /// which the required episodes must fit. `cutoff` is a limit on the whole run. It excuses the
    /// episodes that it cuts off, so it affects only extensions.
    pub(super) fn new(limit: Option<Duration>, cutoff: Option<Duration>, start_ns: u64) -> Self {
        let end = limit.into_iter().chain(cutoff).min();
        Self {
            limit,
            extensions_end: end.map_or(Duration::MAX, |end| end.mul_f64(EXTENSIBLE_SHARE)),
            start_ns,
            rounds: 0,
            longest_round: Duration::ZERO,
            generated: Duration::ZERO,
            reserved_rounds: 0,
        }
    }

    pub(super) fn note_round(&mut self, round: &Round, length: Duration) {
        if round.terms.is_some() {
            self.generated += length;
        }
        self.rounds += 1;
        self.longest_round = self.longest_round.max(length);
    }

    /// Reserves time for the required episodes among the `later` ones.
    pub(super) fn reserve_for(&mut self, later: &[Episode]) {
        let required = later.iter().filter(|episode| episode.required);
        let rounds = required.map(|episode| episode.rounds.len().min(ROUNDS_MIN));
        self.reserved_rounds = rounds.sum::<usize>().try_into().unwrap_or(u32::MAX);
    }

    /// Returns true if the round `number` of `episode`, counted from 1, should begin at `now_ns`.
    pub(super) fn admits(&self, episode: &Episode, number: usize, now_ns: u64) -> bool {
        let elapsed = Duration::from_nanos(now_ns - self.start_ns);

        // Generated rounds are added until they have had as much time as all others.
        let is_extension = number > episode.rounds.len();
        if is_extension && (self.generated >= elapsed / 2 || elapsed >= self.extensions_end) {
            return false;
        }

        let Some(limit) = self.limit else {
            return true;
        };
        let is_required = episode.required && number <= ROUNDS_MIN;
        if is_required || self.rounds == 0 || self.reserved_rounds == 0 {
            return true;
        }

        // An optional round must leave time for the reserved ones. Assume that it is as long as the
        // longest round so far, and that they have the mean length, including the recoveries
        // between episodes.
        let reserved = (elapsed / self.rounds * self.reserved_rounds).mul_f64(MARGIN);
        elapsed + self.longest_round + reserved <= limit
    }
}
